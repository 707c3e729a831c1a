//! Undoes the escapes of a text, and remembers where each byte came from.
//!
//! A secret has too many spellings to list: each program escapes other characters, and one text may quote another.

use std::ops::Range;

/// How often a text may have been escaped, as in a URL in a JSON log that the JSON of a page quotes.
const DEPTH_MAX: usize = 4;

/// Reads the escape at the start of a text. Returns its length, and appends what it stands for.
type Decoder = fn(&[u8], &mut Vec<u8>) -> Option<usize>;

/// Each kind of escape, with its first byte.
const DECODERS: [(u8, Decoder); 3] = [(b'\\', backslash), (b'%', percent), (b'&', entity)];

/// A text with some of its escapes undone.
pub(super) struct View {
    pub bytes: Vec<u8>,
    /// The offset of each byte in the original text, and then that text's length.
    offsets: Vec<usize>,
}

impl View {
    /// The text as it is, and after each sequence of decoders that changes it.
    pub fn all(text: &[u8]) -> Vec<View> {
        let mut views = vec![View { bytes: text.into(), offsets: (0..=text.len()).collect() }];
        let mut latest = 0..1;
        for _ in 0..DEPTH_MAX {
            for at in latest.clone() {
                for (first, decoder) in DECODERS {
                    if let Some(view) = views[at].decoded(first, decoder)
                        && views.iter().all(|known| known.bytes != view.bytes)
                    {
                        views.push(view);
                    }
                }
            }
            latest = latest.end..views.len();
        }
        views
    }

    /// Where these bytes are in the original text.
    pub fn original(&self, range: Range<usize>) -> Range<usize> {
        self.offsets[range.start]..self.offsets[range.end]
    }

    fn decoded(&self, first: u8, decoder: Decoder) -> Option<View> {
        memchr::memchr(first, &self.bytes)?;
        let mut view = View { bytes: Vec::new(), offsets: Vec::new() };
        let mut at = 0;
        while let Some(&byte) = self.bytes.get(at) {
            let length = if byte == first { decoder(&self.bytes[at..], &mut view.bytes) } else { None };
            if length.is_none() {
                view.bytes.push(byte);
            }
            view.offsets.resize(view.bytes.len(), self.offsets[at]);
            at += length.unwrap_or(1);
        }
        view.offsets.push(self.offsets[at]);
        Some(view)
    }
}

/// The length of the backslash escape or the entity at the start of a text.
pub(super) fn escape_length(text: &[u8]) -> Option<usize> {
    match text.first()? {
        b'\\' => backslash(text, &mut Vec::new()).or(Some(text.len().min(2))),
        b'&' => entity(text, &mut Vec::new()),
        _ => None,
    }
}

/// A text without its percent escapes.
pub(super) fn without_percent(text: &str) -> Option<String> {
    let view = View { bytes: text.into(), offsets: (0..=text.len()).collect() };
    String::from_utf8(view.decoded(b'%', percent)?.bytes).ok()
}

/// The escapes of JSON, of the shell, and of string literals in most languages.
fn backslash(text: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    let byte = match *text.get(1)? {
        b'u' => return unicode(text, out),
        b'x' => {
            out.push(u8::try_from(number(text.get(2..4)?, 16)?).ok()?);
            return Some(4);
        }
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        byte if byte.is_ascii_punctuation() || byte == b' ' => byte,
        _ => return None,
    };
    out.push(byte);
    Some(2)
}

/// `\u00fc`, or two of those for one character.
fn unicode(text: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    let unit = |at: usize| u16::try_from(number(text.get(at..at + 6)?.strip_prefix(b"\\u")?, 16)?).ok();
    let character = char::decode_utf16([unit(0)?].into_iter().chain(unit(6))).next()?.ok()?;
    out.extend(character.encode_utf8(&mut [0; 4]).bytes());
    Some(6 * character.len_utf16())
}

fn percent(text: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    out.push(u8::try_from(number(text.get(1..3)?, 16)?).ok()?);
    Some(3)
}

fn entity(text: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    let end = text.iter().take("&#x10ffff;".len()).position(|byte| *byte == b';')?;
    let character = match &text[1..end] {
        b"amp" => '&',
        b"lt" => '<',
        b"gt" => '>',
        b"quot" => '"',
        b"apos" => '\'',
        [b'#', b'x' | b'X', digits @ ..] => char::from_u32(number(digits, 16)?)?,
        [b'#', digits @ ..] => char::from_u32(number(digits, 10)?)?,
        _ => return None,
    };
    out.extend(character.encode_utf8(&mut [0; 4]).bytes());
    Some(end + 1)
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    digits.iter().try_fold(0, |number, digit| Some(number * radix + char::from(*digit).to_digit(radix)?))
}
