//! The versions of a server that have a known bug, or that were tested.

use serde::Deserialize;

/// One version with its patch releases, such as `3.8`, or the range `FIRST..FIXED`, in which either may be absent.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Versions {
    first: Vec<u64>,
    /// Empty if there is no fix; `None` if this is no range.
    fixed: Option<Vec<u64>>,
}

impl Versions {
    /// The version in a text such as `MariaDB 10.11`.
    pub fn named_in(text: &str) -> Option<Versions> {
        Some(Versions { first: version_in(text)?, fixed: None })
    }

    pub fn contains(&self, version: &[u64]) -> bool {
        match &self.fixed {
            None => version.starts_with(&self.first),
            Some(fixed) => *version >= *self.first && (fixed.is_empty() || *version < **fixed),
        }
    }
}

impl TryFrom<String> for Versions {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Versions, Self::Error> {
        let end = |text: &str| if text.trim().is_empty() { Some(Vec::new()) } else { numbers(text) };
        let versions = match text.split_once("..") {
            Some((first, fixed)) => end(first).zip(end(fixed).map(Some)),
            None => numbers(&text).zip(Some(None)),
        };
        let expected =
            "expected a version such as \"3.8\", or FIRST..FIXED, such as \"3.9..3.9.2\" or \"..3.8.5\"";
        versions.map(|(first, fixed)| Versions { first, fixed }).ok_or(expected)
    }
}

/// The version in what a server prints: the first number with a dot, or else the first one. A path has none.
pub(crate) fn version_in(text: &str) -> Option<Vec<u64>> {
    let words = text.split_whitespace().filter(|word| !word.contains('/'));
    let pieces = words.flat_map(|word| word.split(|c: char| !c.is_ascii_digit() && c != '.'));
    let mut all = pieces.filter_map(|piece| numbers(piece.trim_matches('.')));
    all.clone().find(|numbers| numbers.len() > 1).or_else(|| all.next())
}

/// Whether a version is of a later series than all that were tested. The last number of those counts patches.
pub(crate) fn is_newer(version: &str, tested: &[String]) -> bool {
    let Some(version) = version_in(version).filter(|_| !tested.is_empty()) else { return false };
    tested.iter().filter_map(|text| version_in(text)).all(|tested| {
        let series = &tested[..(tested.len() - 1).max(1)];
        *version > *series && !version.starts_with(series)
    })
}

pub(super) fn numbers(text: &str) -> Option<Vec<u64>> {
    text.trim().trim_start_matches('v').split('.').map(|number| number.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (versions, printed, is_affected) in [
            ("1.7", "Server v1.7.3", true),
            ("1.7", "Server v1.70.0", false),
            ("..3.8.5", "s3 server, version 3.8.4-c0ffee, built on 1.2.2024", true),
            ("..3.8.5", "version 3.8.5", false),
            ("..3.8.5", "version 3.10.0", false),
            ("3.9..3.9.2", "version 3.8.9", false),
            ("10..", "/opt/db-9.6/server  Ver 10.11.2", true),
        ] {
            let versions = Versions::try_from(versions.to_owned()).unwrap();
            assert_eq!(versions.contains(&version_in(printed).unwrap()), is_affected, "{printed}");
        }
        assert!(
            ["", "<3", "3.x", "1..2..3"].iter().all(|text| Versions::try_from(text.to_string()).is_err())
        );
    }

    #[test]
    fn only_a_later_series_is_newer() {
        let tested = ["3.4.23".to_owned(), "3.7.4".to_owned()];
        assert_eq!(
            ["3.5.1", "3.7.9", "3.10.0", "4", "none"].map(|it| is_newer(it, &tested)),
            [false, false, true, true, false]
        );
    }
}
