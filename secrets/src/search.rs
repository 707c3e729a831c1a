//! Finds known secrets in a text, however they are encoded or cut.

use super::decode::View;
use super::sources::Found;
use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use elenchus_core::sorting::OrderBy;
use memchr::memmem::{self, Finder};
use std::collections::BTreeSet;
use std::ops::Range;

/// A shorter secret is hidden only where it is recognised, because other words contain it by chance.
pub(super) const CHARS_MIN: usize = 5;
/// A longer word or number does not occur by chance.
const ORDINARY_MAX: usize = 10;
/// Passwords and settings that protect nothing, and that sentences need. They are hidden only where they are recognised.
const COMMON_WORDS: &str = "password secret default postgres mysql mariadb redis valkey kafka cassandra rabbitmq \
    guest yugabyte elenchus debug trace error warning valid invalid unknown broken";

/// What marks the place at which a text was shortened.
const ELLIPSIS: &[u8] = "…".as_bytes();
/// The shortest part of a secret that is recognised next to an ellipsis, and how far from it the text is searched.
const PART_MIN: usize = 4;
const PART_REACH: usize = 512;
/// The most bytes that nested escapes make of one.
const ESCAPED_MAX: usize = 16;
/// How much of a text is decoded at once, which bounds the memory for that.
const WINDOW_MAX: usize = 32 << 10;
/// How far the Base64 around a secret is hidden with it. That of a login is shorter.
const BASE64_REACH: usize = 64;

/// What happens to a secret that is also an ordinary word or number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Words {
    /// It is hidden where it stands alone, as it can be in prose.
    Hidden,
    /// It stays, because it may be a keyword, a name or a number.
    Kept,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Unmistakable,
    Ordinary,
    /// The characters of Base64 that only the secret determines.
    Base64,
}

/// One spelling of a secret.
#[derive(Clone, Debug)]
pub(super) struct Needle {
    whole: Finder<'static>,
    /// Its longest run of letters and digits, which no escaping changes.
    anchor: Finder<'static>,
    form: Form,
}

/// Whether a secret is an ordinary word or a number, which other text may have by chance.
pub(super) fn is_ordinary(secret: &str) -> bool {
    let is_word = secret.bytes().all(|byte| byte.is_ascii_lowercase());
    secret.len() <= ORDINARY_MAX && (is_word || secret.bytes().all(|byte| byte.is_ascii_digit()))
}

fn is_public(found: &Found, secret: &str) -> bool {
    found.public.contains(secret) || COMMON_WORDS.split_whitespace().any(|word| word == secret)
}

/// Whether every occurrence of a secret can be taken for that secret.
pub(super) fn is_unmistakable(found: &Found, secret: &str) -> bool {
    secret.len() >= CHARS_MIN && !is_ordinary(secret) && !is_public(found, secret)
}

/// The spellings of these secrets that decoding a text does not cover.
pub(super) fn needles(found: &Found) -> Vec<Needle> {
    let mut spellings = BTreeSet::new();
    for secret in found.secrets.iter().filter(|secret| secret.len() >= CHARS_MIN) {
        spellings.extend(in_base64(secret));
        if is_public(found, secret) {
            continue;
        }
        let form = if is_ordinary(secret) { Form::Ordinary } else { Form::Unmistakable };
        // A form has `+` for a space. The shell and SQL have their own ways to quote an apostrophe.
        let quoted = ["'", r"'\''", r#"'"'"'"#, "''"].map(|apostrophe| secret.replace('\'', apostrophe));
        spellings.extend(quoted.into_iter().chain([secret.replace(' ', "+")]).map(|text| (text, form)));
    }
    let needle = |(text, form): (String, Form)| {
        let anchor = text.split(|c: char| !c.is_ascii_alphanumeric()).max_by_key(|run| run.len());
        let anchor = Finder::new(anchor.unwrap_or_default()).into_owned();
        Needle { whole: Finder::new(&text).into_owned(), anchor, form }
    };
    spellings.into_iter().map(needle).collect()
}

/// Base64 encodes three bytes at a time, so a secret has three spellings in each alphabet, by what comes before it.
fn in_base64(secret: &str) -> impl Iterator<Item = (String, Form)> {
    (0..3_usize).flat_map(|before| {
        let encoded = BASE64_STANDARD_NO_PAD.encode(" ".repeat(before) + secret);
        let length = before + secret.len();
        let standard = &encoded[(before * 8).div_ceil(6)..length * 8 / 6];
        [standard.to_owned(), standard.replace('+', "-").replace('/', "_")].map(|text| (text, Form::Base64))
    })
}

/// Where a text has these secrets. The ranges are in no order, and may overlap.
pub(super) fn find(needles: &[Needle], text: &[u8], words: Words) -> Vec<Range<usize>> {
    let needles = needles.iter().filter(|needle| needle.form != Form::Ordinary || words == Words::Hidden);
    let mut ranges = Vec::new();
    for window in windows(needles.clone(), text) {
        for view in View::all(&text[window.clone()]) {
            let cuts = Vec::from_iter(memmem::find_iter(&view.bytes, ELLIPSIS));
            for needle in needles.clone() {
                let parts = cuts.iter().flat_map(|cut| needle.parts_around(&view.bytes, *cut));
                let found = needle.occurrences(&view.bytes).chain(parts).map(|range| view.original(range));
                ranges.extend(found.map(|range| window.start + range.start..window.start + range.end));
            }
        }
    }
    ranges
}

/// The parts of a text that are worth decoding. Most texts have none.
fn windows<'n>(needles: impl Iterator<Item = &'n Needle>, text: &[u8]) -> Vec<Range<usize>> {
    let around = |at: usize, reach: usize| at.saturating_sub(reach)..text.len().min(at + reach);
    let mut needles = needles.peekable();
    if needles.peek().is_none() {
        return Vec::new();
    }
    let mut windows = Vec::from_iter(memmem::find_iter(text, ELLIPSIS).map(|at| around(at, PART_REACH)));
    for needle in needles {
        let reach = needle.whole.needle().len() * ESCAPED_MAX;
        windows.extend(needle.anchor.find_iter(text).map(|at| around(at, reach)));
    }
    windows.order_by_key(|window| window.start);
    windows.dedup_by(|next, last| {
        let joins = next.start < last.end && next.end < last.start + WINDOW_MAX;
        if joins {
            last.end = last.end.max(next.end);
        }
        joins
    });
    windows
}

impl Needle {
    fn occurrences(&self, text: &[u8]) -> impl Iterator<Item = Range<usize>> {
        self.whole.find_iter(text).filter_map(|start| {
            let end = start + self.whole.needle().len();
            match self.form {
                Form::Unmistakable => Some(start..end),
                Form::Ordinary => stands_alone(text, start..end).then_some(start..end),
                Form::Base64 => Some(whole_base64(text, start..end)),
            }
        })
    }

    /// Its beginning before the ellipsis at `cut`, and its end after it. The checkers and clients shorten what they
    /// quote, and know no secrets.
    fn parts_around(&self, text: &[u8], cut: usize) -> Vec<Range<usize>> {
        if self.form == Form::Ordinary {
            return Vec::new();
        }
        let secret = self.whole.needle();
        let lengths = || (PART_MIN..secret.len()).rev();
        let beginning = |end: usize| {
            // Most ellipses are not preceded by it, and this test is quicker than trying each length.
            memmem::find(&text[end.saturating_sub(secret.len())..end], &secret[..PART_MIN])?;
            lengths().find(|length| text[..end].ends_with(&secret[..*length])).map(|length| end - length..cut)
        };
        // The cut may have split an escape.
        let escape = (cut.saturating_sub(6)..cut).rfind(|at| b"\\%&".contains(&text[*at]));
        let after = cut + ELLIPSIS.len();
        let ending = || {
            memmem::find(secret, text.get(after..after + PART_MIN)?)?;
            let fits = |length: &usize| text[after..].starts_with(&secret[secret.len() - length..]);
            lengths().find(fits).map(|length| after..after + length)
        };
        [beginning(cut), escape.and_then(beginning), ending()].into_iter().flatten().collect()
    }
}

/// The word of Base64 around a secret, whose nearest characters have some of its bits.
fn whole_base64(text: &[u8], secret: Range<usize>) -> Range<usize> {
    // Farther away, a sign is more likely to separate the parts of a path or a URL.
    let is_digit = |(distance, byte): &(usize, &u8)| {
        byte.is_ascii_alphanumeric() || *distance == 0 && b"+/-_".contains(byte)
    };
    let before =
        text[..secret.start].iter().rev().take(BASE64_REACH).enumerate().take_while(is_digit).count();
    let after = text[secret.end..].iter().take(BASE64_REACH).enumerate().take_while(is_digit).count();
    let start = secret.start - before;
    let end = secret.end + after;
    // The first letter may belong to an escape such as `\n`, which must not be split.
    let backslashes = text[..start].iter().rev().take_while(|byte| **byte == b'\\').count();
    let padding = text[end..].iter().take(2).take_while(|byte| **byte == b'=').count();
    start - backslashes..end + padding
}

/// Whether an ordinary word or number is no part of a longer one, of a path, or of a decimal fraction.
fn stands_alone(text: &[u8], at: Range<usize>) -> bool {
    let is_alike = if text[at.start].is_ascii_digit() { u8::is_ascii_digit } else { u8::is_ascii_lowercase };
    let continues_before = match &text[..at.start] {
        // A flag or an escape, such as `-p` or `\n`, may come directly before it.
        [.., b'-' | b'\\', _] => false,
        [.., last, b'.'] | [.., last] if is_alike(last) => true,
        _ => false,
    };
    let continues_after = match &text[at.end..] {
        [b'.', next, ..] | [next, ..] if is_alike(next) => true,
        [next, ..] => *next == b'/',
        [] => false,
    };
    !continues_before && !continues_after
}
