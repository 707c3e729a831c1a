//! Cuts a stream into pieces, however its bytes arrive.

use super::digest::Digest;

/// How much of one piece is kept. That is enough for a name, and for the hash of almost any script.
pub(super) const KEPT_MAX: usize = 64 << 10;

/// What a decoder needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Want {
    /// Up to and including this byte.
    Until(u8),
    Bytes(usize),
    /// So many bytes, of which only the first few matter.
    Skim(usize),
}

/// How much [`Want::Skim`] keeps.
const SKIMMED_BYTES: usize = 64;

#[derive(Clone, Copy)]
pub(super) struct Piece<'p> {
    /// Its bytes, or their beginning if it is very long or was skimmed.
    pub kept: &'p [u8],
    pub length: usize,
    /// The digest of the other bytes, unless it was skimmed.
    pub overflow: Option<u64>,
}

#[derive(Default)]
pub(super) struct Pieces {
    kept: Vec<u8>,
    overflow: Option<Box<Digest>>,
    /// The length of the current piece so far; `None` between two pieces.
    length: Option<usize>,
}

impl Pieces {
    /// Consumes `bytes` up to the end of the piece, and returns it if it is now complete.
    pub fn next(&mut self, want: Want, bytes: &mut &[u8]) -> Option<Piece<'_>> {
        if self.length.is_none() {
            self.kept.clear();
        }
        let before = self.length.unwrap_or(0);
        let end = self.end(want, bytes);
        let (used, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
        *bytes = rest;
        self.keep(want, used);
        let length = before.saturating_add(used.len());
        if end.is_none() {
            self.length = Some(length);
            return None;
        }
        self.length = None;
        let overflow = self.overflow.take().map(|digest| digest.finish());
        Some(Piece { kept: &self.kept, length, overflow })
    }

    /// Where the piece ends in these bytes, if it does.
    pub fn end(&self, want: Want, bytes: &[u8]) -> Option<usize> {
        match want {
            Want::Until(last) => bytes.iter().position(|byte| *byte == last).map(|at| at + 1),
            Want::Bytes(length) | Want::Skim(length) => {
                Some(length.saturating_sub(self.length.unwrap_or(0))).filter(|end| *end <= bytes.len())
            }
        }
    }

    /// Whether it has a part of the next piece.
    pub fn has_begun(&self) -> bool {
        self.length.is_some_and(|length| length > 0)
    }

    fn keep(&mut self, want: Want, bytes: &[u8]) {
        let is_skimmed = matches!(want, Want::Skim(_));
        let limit = if is_skimmed { SKIMMED_BYTES } else { KEPT_MAX };
        let (kept, others) = bytes.split_at(bytes.len().min(limit.saturating_sub(self.kept.len())));
        self.kept.extend_from_slice(kept);
        if !is_skimmed && !others.is_empty() {
            self.overflow.get_or_insert_default().extend(others);
        }
    }
}

/// The big-endian number in the first four bytes.
pub(super) fn big_endian(bytes: &[u8]) -> Option<usize> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?) as usize)
}
