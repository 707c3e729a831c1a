//! Cuts a stream into pieces, however its bytes arrive.

/// How much of one piece is kept. That is enough for a name, and for the hash of almost any script.
pub(super) const KEPT_MAX: usize = 64 << 10;

/// What a decoder needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Want {
    /// Up to and including a line feed.
    Line,
    Bytes(usize),
    /// So many bytes, of which only the first few matter.
    Skim(usize),
}

/// How much [`Want::Skim`] keeps.
const SKIMMED_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct Pieces {
    kept: Vec<u8>,
    /// The length of the current piece so far; `None` between two pieces.
    length: Option<usize>,
}

impl Pieces {
    /// Consumes `bytes` up to the end of the piece, and returns its beginning if it is now complete.
    pub fn next(&mut self, want: Want, bytes: &mut &[u8]) -> Option<&[u8]> {
        if self.length.is_none() {
            self.kept.clear();
        }
        let before = self.length.unwrap_or(0);
        let end = match want {
            Want::Line => bytes.iter().position(|byte| *byte == b'\n').map(|at| at + 1),
            Want::Bytes(length) | Want::Skim(length) => {
                Some(length.saturating_sub(before)).filter(|end| *end <= bytes.len())
            }
        };
        let (used, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
        *bytes = rest;
        let limit = if matches!(want, Want::Skim(_)) { SKIMMED_BYTES } else { KEPT_MAX };
        self.kept.extend_from_slice(&used[..used.len().min(limit.saturating_sub(self.kept.len()))]);
        self.length = end.is_none().then(|| before.saturating_add(used.len()));
        end.map(|_| &self.kept[..])
    }
}

/// The big-endian number in the first four bytes.
pub(super) fn big_endian(bytes: &[u8]) -> Option<usize> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?) as usize)
}
