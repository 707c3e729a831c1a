//! Reads the values of RESP2 and RESP3, and keeps what names and effects need of them.

use super::super::Undecodable;
use super::super::digest::Digest;
use super::super::pieces::{Piece, Want};

const DEPTH_MAX: usize = 32;
/// The words of a command up to the first stream of `XREADGROUP`.
const WORDS_KEPT: usize = 16;
/// How many commands of a transaction are matched with their replies.
pub(super) const ITEMS_MAX: usize = 16 << 10;
const LINE_END: usize = 2;

#[derive(Default)]
pub(super) struct Value {
    /// The first byte, which is its type.
    pub tag: Option<u8>,
    /// Its first strings.
    pub words: Vec<Vec<u8>>,
    /// Whether it has anything but empty strings, zeros and nulls.
    pub has_content: bool,
    /// Whether it is the error by which the server asks for the text of a script.
    pub asks_for_script: bool,
    /// For a command, without its verb and its first argument. For the reply to `EXEC`, `items` has it instead.
    pub summary: Summary,
    pub items: Vec<Summary>,
}

/// The strings and numbers in a value, however they are nested.
#[derive(Default)]
pub(super) struct Summary {
    pub is_error: bool,
    /// How many there are. A null is none.
    pub count: usize,
    pub has_positive_number: bool,
    pub digest: Digest,
}

/// What a value is read as.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    Command,
    Reply,
    /// The reply to `EXEC`, which has an item for each command.
    Replies,
}

/// What is known about the value that is being read.
#[derive(Default)]
pub(super) struct Reader {
    /// How many items each open array still lacks.
    open: Vec<usize>,
    /// The length of the string that comes next.
    string: Option<usize>,
    value: Value,
}

impl Reader {
    pub fn want(&self) -> Want {
        self.string.map_or(Want::Until(b'\n'), |length| Want::Bytes(length.saturating_add(LINE_END)))
    }

    pub fn is_within_value(&self) -> bool {
        self.value.tag.is_some()
    }

    /// Returns the value that this piece completes.
    pub fn take(&mut self, piece: Piece<'_>, reading: Reading) -> Result<Option<Value>, Undecodable> {
        if let Some(length) = self.string.take() {
            self.add_string(&piece.kept[..piece.kept.len().min(length)], piece.overflow, reading);
            return Ok(self.end_item(reading));
        }
        let (&tag, line) = piece.kept.trim_ascii_end().split_first().ok_or(Undecodable)?;
        self.value.asks_for_script = self.value.tag.is_none() && piece.kept.starts_with(b"-NOSCRIPT");
        self.value.tag.get_or_insert(tag);
        self.value.summary.is_error |= matches!(tag, b'-' | b'!');
        let count = || str::from_utf8(line).ok()?.parse::<u32>().ok().map(|count| count as usize);
        match tag {
            b'$' | b'*' if line == b"-1" => {}
            b'$' | b'=' | b'!' => {
                self.string = Some(count().ok_or(Undecodable)?);
                return Ok(None);
            }
            b'*' | b'~' | b'>' | b'%' if line != b"0" => {
                let items =
                    count().filter(|count| *count > 0 && self.open.len() < DEPTH_MAX).ok_or(Undecodable)?;
                self.open.push(if tag == b'%' { items.saturating_mul(2) } else { items });
                return Ok(None);
            }
            b'*' | b'~' | b'>' | b'%' | b'_' | b'-' => {}
            b'+' | b':' | b',' | b'(' | b'#' => self.add_line(tag, line),
            _ => return Err(Undecodable),
        }
        Ok(self.end_item(reading))
    }

    fn add_string(&mut self, string: &[u8], overflow: Option<u64>, reading: Reading) {
        let Value { words, has_content, summary, .. } = &mut self.value;
        *has_content |= !string.is_empty();
        summary.count += 1;
        // The verb may be in any case, and the first argument may be a script or its hash.
        if reading != Reading::Command || words.len() >= 2 {
            summary.digest.field(string);
        }
        summary.digest.overflow(overflow);
        if words.len() < WORDS_KEPT {
            words.push(string.to_vec());
        }
    }

    fn add_line(&mut self, tag: u8, line: &[u8]) {
        let Value { has_content, summary, .. } = &mut self.value;
        *has_content |= line != b"0" && line != b"f";
        summary.count += 1;
        summary.has_positive_number |= tag == b':' && matches!(line, [b'1'..=b'9', ..]);
        summary.digest.field(line);
    }

    fn end_item(&mut self, reading: Reading) -> Option<Value> {
        while let Some(depth) = self.open.len().checked_sub(1) {
            if depth == 0 && reading == Reading::Replies && self.value.items.len() < ITEMS_MAX {
                self.value.items.push(std::mem::take(&mut self.value.summary));
            }
            self.open[depth] -= 1;
            if self.open[depth] > 0 {
                return None;
            }
            self.open.pop();
        }
        Some(std::mem::take(&mut self.value))
    }
}
