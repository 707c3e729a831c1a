//! Finds the long parts of a known secret that are left when a test runner shortens a value or compares two.
//!
//! A secret such as `shop-staging-password` shares its words with innocent text. How long a part must be therefore
//! depends on how likely it is to occur by chance.

use memchr::memmem::Finder;
use std::ops::Range;

/// A secret is searched by pieces of this length. Its beginning, its end and any part of 7 bytes contain one.
const PIECE_BYTES: usize = 4;
/// The shortest part that is hidden: the beginning or the end of a secret, next to a cut…
const END_MIN: usize = 6;
/// …a part that looks random…
const RANDOM_MIN: usize = 10;
/// …words that are next to a cut…
const WORDS_MIN: usize = 12;
/// …and any other part.
const ANY_MIN: usize = 20;

/// How pytest, Jest, unittest and testify begin their mark for text that they leave out, and how they end it.
const CUT_STARTS: [&str; 4] = ["...", "…", " [truncated]", "<... "];
const CUT_ENDS: [&str; 3] = ["...", "…", " chars]"];

#[derive(Clone, Debug)]
pub(super) struct Fragments {
    secret: Vec<u8>,
    /// Each has its offset in the secret.
    pieces: Vec<(usize, Finder<'static>)>,
}

impl Fragments {
    /// `None` for a URL or an object. Most of it is public, and its password is a secret of its own.
    pub fn of(secret: &str) -> Option<Fragments> {
        if secret.len() <= END_MIN || secret.contains("://") || secret.starts_with('{') {
            return None;
        }
        let secret = secret.as_bytes();
        let last = secret.len() - PIECE_BYTES;
        let piece = |at: usize| (at, Finder::new(&secret[at..at + PIECE_BYTES]).into_owned());
        let pieces = (0..last).step_by(PIECE_BYTES).chain([last]).map(piece).collect();
        Some(Fragments { secret: secret.into(), pieces })
    }

    /// Where a text has such parts. The ranges are in no order, and may overlap.
    pub fn find(&self, text: &[u8]) -> Vec<Range<usize>> {
        let mut ranges = Vec::new();
        for (offset, piece) in &self.pieces {
            for at in piece.find_iter(text) {
                let before = common_length(text[..at].iter().rev(), self.secret[..*offset].iter().rev());
                let after = common_length(text[at..].iter(), self.secret[*offset..].iter());
                let part = at - before..at + after;
                let hidden = without_signs(text, part.clone());
                let in_secret = offset - before..offset + after;
                if hidden.len() >= END_MIN && hidden.len() >= self.length_min(text, part, in_secret) {
                    ranges.push(hidden);
                }
            }
        }
        ranges
    }

    /// The length from which this part of a text is no coincidence.
    fn length_min(&self, text: &[u8], part: Range<usize>, in_secret: Range<usize>) -> usize {
        let precedes_cut = starts_with_cut(&text[part.end..]);
        let follows_cut = CUT_ENDS.iter().any(|end| text[..part.start].ends_with(end.as_bytes()));
        if precedes_cut && in_secret.start == 0 || follows_cut && in_secret.end == self.secret.len() {
            END_MIN
        } else if looks_random(&text[part]) {
            RANDOM_MIN
        } else if precedes_cut || follows_cut {
            WORDS_MIN
        } else {
            ANY_MIN
        }
    }
}

fn common_length<'t>(one: impl Iterator<Item = &'t u8>, other: impl Iterator<Item = &'t u8>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

/// The range from the first letter or digit of a part to its last one. That never splits a character.
fn without_signs(text: &[u8], part: Range<usize>) -> Range<usize> {
    let start = part.clone().find(|at| text[*at].is_ascii_alphanumeric()).unwrap_or(part.end);
    let end = part.rev().find(|at| text[*at].is_ascii_alphanumeric()).map_or(start, |last| last + 1);
    start..end
}

fn starts_with_cut(text: &[u8]) -> bool {
    // unittest writes `[23 chars]`.
    let is_count = |rest: &[u8]| {
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        rest[digits..].starts_with(b" chars]")
    };
    CUT_STARTS.iter().any(|start| text.starts_with(start.as_bytes()))
        || text.strip_prefix(b"[").is_some_and(is_count)
}

/// Whether digits and capitals are mixed into it more often than into a name such as `OrderService2`.
fn looks_random(part: &[u8]) -> bool {
    const CHANGES_MIN: usize = 3;
    let is_change = |pair: &&[u8]| {
        let has_digit_and_letter =
            pair.iter().any(u8::is_ascii_digit) && pair.iter().any(u8::is_ascii_alphabetic);
        has_digit_and_letter || pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase()
    };
    part.windows(2).filter(is_change).count() >= CHANGES_MIN
}
