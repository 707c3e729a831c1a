//! Reads the logs of nodes, and matches patterns against their lines.

mod escapes;
mod lines;
mod pattern;

pub(crate) use escapes::Escapes;
pub(crate) use lines::{Lines, PIECE_MAX, decompressed, is_compressed};
pub(crate) use pattern::{LongLine, Pattern, Undecided};
