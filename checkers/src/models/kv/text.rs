//! The text of a key. The search makes thousands of short ones, and these need no allocation.

use super::rope::Rope;
use std::fmt;

/// The most bytes of a short text.
const SHORT_MAX: usize = 15;

/// An immutable text. Its length determines the variant, so that equal texts are equal values.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Text {
    /// The bytes as digits to the base 256, after a leading 1.
    Short(u128),
    Long(Rope),
}

impl Text {
    pub(super) fn new(text: &str) -> Text {
        if text.len() <= SHORT_MAX {
            Text::Short(joined(1, text.as_bytes()))
        } else {
            Text::Long(Rope::new(text))
        }
    }

    /// This text with one more piece at its end.
    pub(super) fn appended(&self, piece: &str) -> Text {
        match self {
            Text::Short(digits) if length(*digits) + piece.len() <= SHORT_MAX => {
                Text::Short(joined(*digits, piece.as_bytes()))
            }
            Text::Short(_) => Text::Long(Rope::new(&format!("{self}{piece}"))),
            Text::Long(rope) => Text::Long(rope.appended(piece)),
        }
    }

    /// Whether it equals this text.
    pub(super) fn is(&self, text: &str) -> bool {
        match self {
            Text::Short(digits) => text.len() == length(*digits) && joined(1, text.as_bytes()) == *digits,
            Text::Long(rope) => rope.is(text),
        }
    }

    /// Whether `other` is a prefix of it.
    pub(super) fn starts_with(&self, other: &Text) -> bool {
        match (self, other) {
            (Text::Short(all), Text::Short(prefix)) => {
                all >> (8 * length(*all).saturating_sub(length(*prefix))) == *prefix
            }
            (Text::Short(_), Text::Long(_)) => false,
            // The first piece of a long text is long.
            (Text::Long(all), Text::Short(prefix)) => {
                joined(1, &all.first_piece().as_bytes()[..length(*prefix)]) == *prefix
            }
            (Text::Long(all), Text::Long(prefix)) => all.starts_with(prefix),
        }
    }

    /// Bytes on the heap that are not shared with earlier versions.
    pub(super) fn weight(&self) -> usize {
        match self {
            Text::Short(_) => 0,
            Text::Long(rope) => rope.weight(),
        }
    }
}

fn joined(digits: u128, bytes: &[u8]) -> u128 {
    bytes.iter().fold(digits, |digits, byte| digits << 8 | u128::from(*byte))
}

fn length(digits: u128) -> usize {
    digits.ilog2() as usize / 8
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Text::Short(digits) => f.write_str(&String::from_utf8_lossy(
                &digits.to_be_bytes()[size_of::<u128>() - length(*digits)..],
            )),
            Text::Long(rope) => rope.fmt(f),
        }
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    #[test]
    fn texts_of_any_length_compare_as_strings() {
        let (mut rng, mut all) = (Seed(1).rng(), vec![(Text::new(""), String::new())]);
        for _ in 0..400 {
            let (text, string) = rng.pick(&all).clone();
            let piece = *rng.pick(&["", "a", "\0", "\u{1}", "é", "aaaa", "aaaaaaa"]);
            all.push((text.appended(piece), string + piece));
        }
        assert!((14..=17).all(|length| all.iter().any(|(_, string)| string.len() == length)));
        for (text, string) in &all {
            assert_eq!((text, &text.to_string()), (&Text::new(string), string));
            for (other, other_string) in &all {
                assert_eq!([text == other, text.is(other_string)], [string == other_string; 2]);
                assert_eq!(text.starts_with(other), string.starts_with(other_string), "{text:?} {other:?}");
            }
        }
    }
}
