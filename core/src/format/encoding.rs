//! Decodes the text of files that people save. Every reader of such a file calls this first.
//!
//! Windows saves text in UTF-16 or with a byte-order mark, and ends lines with a carriage return and a line
//! feed. Readers see UTF-8 without a mark, and line feeds. Nearly all files already have this form; they are
//! borrowed, not copied.
//!
//! Deliberately absent: legacy code pages, which a file does not name. Their characters are errors with a
//! line and a column.

use super::text::{ParseError, ReadError};
use std::borrow::Cow;
use std::io;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// The text of a file as UTF-8 without a byte-order mark, its lines ended by line feeds. Readers check
/// that UTF-8 is valid where they need text; [`decode_text`] checks the whole file.
pub fn decode<'a>(bytes: impl Into<Cow<'a, [u8]>>) -> Result<Cow<'a, [u8]>, ReadError> {
    let bytes = bytes.into();
    if bytes.starts_with(b"\xff\xfe\0\0") || bytes.starts_with(b"\0\0\xfe\xff") {
        return Err(ReadError::at(b"", 0, "expected UTF-8 or UTF-16, found UTF-32: save the file as UTF-8"));
    }
    let text = match utf16_unit(&bytes) {
        Some(unit) => Cow::Owned(from_utf16(&bytes, unit)?),
        None => without_mark(bytes),
    };
    Ok(with_line_feeds(text))
}

/// The same, as a string.
pub fn decode_text(bytes: Vec<u8>) -> Result<String, ReadError> {
    String::from_utf8(decode(bytes)?.into_owned())
        .map_err(|error| not_utf8(error.as_bytes(), error.utf8_error()))
}

/// The error of a text that is in a legacy code page, or damaged.
pub fn not_utf8(text: &[u8], error: std::str::Utf8Error) -> ReadError {
    let error = ParseError::not_utf8(text, error.valid_up_to());
    ReadError::at(text, error.at, error.what)
}

/// The function that decodes a unit of two bytes, if this is UTF-16. Without a mark it is recognised by its
/// first character, which is ASCII in every format: one of its two bytes is zero.
fn utf16_unit(bytes: &[u8]) -> Option<fn([u8; 2]) -> u16> {
    match bytes {
        [0xff, 0xfe, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] => Some(u16::from_be_bytes),
        [1..=0x7f, 0, ..] => Some(u16::from_le_bytes),
        [0, 1..=0x7f, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Vec<u8>, ReadError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    let mut characters = char::decode_utf16(pairs.iter().copied().map(unit)).peekable();
    while let Some(character) = characters.next() {
        match character {
            Ok('\u{feff}') if text.is_empty() => {}
            Ok(character) => text.push(character),
            // The file ends in the middle of a character: the reader decides what to do with the line.
            Err(_) if characters.peek().is_none() => text.push(char::REPLACEMENT_CHARACTER),
            Err(_) => {
                let what = "invalid UTF-16: unpaired surrogate";
                return Err(ReadError::at(text.as_bytes(), text.len(), what));
            }
        }
    }
    if !rest.is_empty() {
        text.push(char::REPLACEMENT_CHARACTER);
    }
    Ok(text.into_bytes())
}

fn without_mark(bytes: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    if !bytes.starts_with(UTF8_MARK) {
        return bytes;
    }
    match bytes {
        Cow::Borrowed(bytes) => Cow::Borrowed(&bytes[UTF8_MARK.len()..]),
        Cow::Owned(mut bytes) => {
            bytes.drain(..UTF8_MARK.len());
            Cow::Owned(bytes)
        }
    }
}

fn with_line_feeds(mut text: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    if has_returns(&text) {
        let kept = replace_returns(text.to_mut(), &mut false);
        text.to_mut().truncate(kept);
    }
    text
}

/// The first line end determines how the file ends its lines: if it is a line feed, nothing changes.
fn has_returns(text: &[u8]) -> bool {
    memchr::memchr2(b'\r', b'\n', text).is_some_and(|at| text[at] == b'\r')
}

/// Ends each line with only a line feed, and returns the new length. `returned` is whether the last byte so far
/// was a carriage return.
fn replace_returns(text: &mut [u8], returned: &mut bool) -> usize {
    let (mut kept, mut at) = (0, 0);
    while at < text.len() {
        at += usize::from(*returned && text[at] == b'\n');
        let found = memchr::memchr(b'\r', &text[at..]).inspect(|length| text[at + length] = b'\n');
        let end = found.map_or(text.len(), |length| at + length + 1);
        text.copy_within(at..end, kept);
        (kept, at, *returned) = (kept + end - at, end, found.is_some());
    }
    kept
}

/// Decodes the rest of a long file in UTF-8 while it is read. UTF-16 passes through unchanged.
pub(crate) struct Decoding<R> {
    source: R,
    /// As in [`replace_returns`]; `None` if lines end with line feeds.
    returned: Option<bool>,
}

impl<R> Decoding<R> {
    /// Also decodes the beginning that was read from the source.
    pub fn after(beginning: &mut Vec<u8>, source: R) -> Decoding<R> {
        *beginning = without_mark(std::mem::take(beginning).into()).into_owned();
        let mut returned = (utf16_unit(beginning).is_none() && has_returns(beginning)).then_some(false);
        if let Some(returned) = &mut returned {
            let kept = replace_returns(beginning, returned);
            beginning.truncate(kept);
        }
        Decoding { source, returned }
    }
}

impl<R: io::Read> io::Read for Decoding<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.source.read(buffer)?;
            let kept = self.returned.as_mut().map_or(count, |it| replace_returns(&mut buffer[..count], it));
            if kept > 0 || count == 0 {
                return Ok(kept);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_end_may_be_split_between_two_reads() {
        use std::io::Read;
        let bytes = b"\xef\xbb\xbfa\r\n\r\nb\r\rc\n\r\nd";
        for at in 5..bytes.len() {
            let mut text = bytes[..at].to_vec();
            Decoding::after(&mut text, bytes[at..=at].chain(&bytes[at + 1..]))
                .read_to_end(&mut text)
                .unwrap();
            assert_eq!(text, b"a\n\nb\n\nc\n\nd", "{at}");
        }
    }

    const TEXT: &str = "one ä\ntwo 😀\n\nlast";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        for text in [TEXT.to_owned(), TEXT.replace('\n', "\r\n"), TEXT.replace('\n', "\r")] {
            let marked = format!("\u{feff}{text}");
            for bytes in [
                text.clone().into_bytes(),
                marked.clone().into_bytes(),
                utf16(&text, u16::to_le_bytes),
                utf16(&text, u16::to_be_bytes),
                utf16(&marked, u16::to_le_bytes),
                utf16(&marked, u16::to_be_bytes),
            ] {
                assert_eq!(decode(&bytes).unwrap(), TEXT.as_bytes(), "{bytes:?}");
                assert_eq!(decode_text(bytes).unwrap(), TEXT);
            }
        }
        assert_eq!(decode(b"".as_slice()).unwrap(), b"".as_slice());
    }

    #[test]
    fn plain_text_is_not_copied() {
        for plain in ["", "one\ntwo\r\nthree\r", "one"] {
            let text = decode(plain.as_bytes()).unwrap();
            assert!(matches!(text, Cow::Borrowed(text) if text == plain.as_bytes()), "{plain:?}");
        }
    }

    #[test]
    fn bytes_that_are_no_text_are_refused_with_line_and_column() {
        let refused = |bytes: &[u8]| decode_text(bytes.to_vec()).unwrap_err().to_string();
        assert_eq!(
            refused(b"a\r\nb\xe4c"),
            "line 2, column 2: expected UTF-8, found byte 0xe4: save the file as UTF-8"
        );
        assert_eq!(
            refused(b"\xff\xfe\0\0a\0\0\0"),
            "line 1, column 1: expected UTF-8 or UTF-16, found UTF-32: save the file as UTF-8"
        );
        assert_eq!(
            refused(b"\xff\xfea\0\n\0\x3d\xd8b\0"),
            "line 2, column 1: invalid UTF-16: unpaired surrogate"
        );
    }

    #[test]
    fn a_character_that_is_cut_off_at_the_end_is_replaced() {
        let cut = |bytes: &[u8]| decode_text(bytes.to_vec()).unwrap();
        assert_eq!(cut(b"\xff\xfea\0\n"), "a\u{fffd}");
        assert_eq!(cut(b"\xff\xfea\0\x3d\xd8"), "a\u{fffd}");
    }
}
