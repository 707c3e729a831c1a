//! The lines that the nodes logged around an anomaly.
//!
//! Timestamps in logs have many formats, and clock faults falsify them. A trial therefore records the size of each
//! log as it grows, which gives every line its time in the history.

use crate::content::Content;
use crate::escape::shorten;
use crate::folder::output_path;
use crate::secrets;
use elenchus_core::verdict::Validity;
use regex_automata::meta::Regex;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// The file of those sizes. Each line is `[nanoseconds, instance, bytes]`.
pub const LOG_SIZES: &str = "log-sizes.jsonl";

/// How many lines are shown before the anomaly, and after it.
const LINES: (usize, usize) = (30, 10);
/// How much of a log is read on each side of the anomaly.
const BYTES_MAX: u64 = 256 << 10;
const CHARS_MAX: usize = 400;

/// A part of one instance's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt {
    /// Whose it is.
    pub instance: String,
    /// The time that it surrounds, in nanoseconds. `None`: it is the end of the log.
    pub around: Option<u64>,
    /// Its lines, each with the time by which it had been written, if that is known.
    pub lines: Vec<(Option<u64>, String)>,
}

/// The excerpts for the first anomaly of the trial in `directory`; none if it is valid.
pub fn excerpts(content: &Content, directory: &Path) -> Vec<Excerpt> {
    if content.validity == Validity::Valid || content.logs.is_empty() {
        return Vec::new();
    }
    let operations = content.anomalies.iter().take(1).flat_map(|shown| &shown.anomaly.operations);
    let seen = operations.map(|it| (it.guilty, it.ended.unwrap_or(it.called).0)).max().map(|(_, time)| time);
    let sizes = fs::read_to_string(directory.join(LOG_SIZES)).unwrap_or_default();
    let sizes: Vec<(u64, &str, u64)> = sizes.lines().flat_map(serde_json::from_str).collect();
    let colour = Regex::new(r"\x1b\[[0-9;]*m").expect("the expression is valid");
    let excerpt = |instance: &String| {
        let own = Vec::from_iter(sizes.iter().filter(|it| it.1 == instance).map(|it| (it.0, it.2)));
        let around = seen.filter(|_| !own.is_empty());
        let mut lines = read(&directory.join(output_path(instance)), &own, around).ok()?;
        for (_, line) in &mut lines {
            let plain: String = colour.split(line.as_str()).map(|span| &line[span.range()]).collect();
            *line = shorten(&secrets::hide_in_command(plain.trim_end()).replace('\t', "    "), CHARS_MAX);
        }
        (!lines.is_empty()).then(|| Excerpt { instance: instance.clone(), around, lines })
    };
    content.logs.iter().filter_map(excerpt).collect()
}

/// The lines around a time, given the log's `sizes` by time.
fn read(log: &Path, sizes: &[(u64, u64)], around: Option<u64>) -> io::Result<Vec<(Option<u64>, String)>> {
    let mut file = File::open(log)?;
    let middle = match around {
        Some(around) => sizes.iter().rfind(|(time, _)| *time <= around).map_or(0, |(_, size)| *size),
        None => file.metadata()?.len(),
    };
    let (start, mut bytes) = (file.seek(SeekFrom::Start(middle.saturating_sub(BYTES_MAX)))?, Vec::new());
    file.take(2 * BYTES_MAX).read_to_end(&mut bytes)?;
    let mut end = start;
    let with_end = |line| {
        end += <[u8]>::len(line) as u64;
        (end, line)
    };
    // The first line may be cut, even within a secret.
    let lines =
        Vec::from_iter(bytes.split_inclusive(|byte| *byte == b'\n').map(with_end).skip((start > 0).into()));
    let before = lines.partition_point(|(end, _)| *end <= middle);
    let shown = lines.iter().take(before + LINES.1).skip(before.saturating_sub(LINES.0));
    let time = |end| sizes.iter().find(|(_, size)| *size >= end).map(|(time, _)| *time);
    Ok(shown.map(|(end, line)| (time(*end), String::from_utf8_lossy(line).into_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_found_by_the_size_that_the_log_had() {
        let log = tempfile::NamedTempFile::new().unwrap();
        fs::write(&log, String::from_iter((100..200).map(|number| format!("{number}\n")))).unwrap();
        let ends = |around| {
            let lines = read(log.path(), &[(1, 40), (5, 200), (9, 300)], around).unwrap();
            format!("{:?} {:?}", lines[0], lines[lines.len() - 1])
        };
        assert_eq!(ends(Some(6)), r#"(Some(5), "120\n") (Some(9), "159\n")"#);
        assert_eq!(ends(Some(0)), r#"(Some(1), "100\n") (Some(1), "109\n")"#);
        assert_eq!(ends(None), r#"(Some(9), "170\n") (None, "199\n")"#);
    }
}
