//! What a strict disk has lost, and the usual one would have kept.

use serde::{Deserialize, Serialize};

/// The key of a campaign, and the action that asks a node's disk what it has lost.
pub const STRICT_DISK: &str = "strict-disk";

/// An operation that was lost because it was not synced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undone {
    /// In words, with `*` for the numbers in its paths.
    pub operation: String,
    /// Whether ext4 could lose it too.
    pub on_ext4: OnExt4,
}

/// What ext4 does with an operation under its default mount options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnExt4 {
    /// It can lose it too.
    AlsoLost,
    /// Its journal was probably committed, by its timer or for a sync of another file.
    Committed,
    /// It starts to write out a file that replaces another.
    WrittenOut,
    /// It keeps the name of a file that was synced, as XFS and Btrfs do.
    Kept,
    /// It depends on whether the program has called `sync` or `syncfs`, which could not be seen.
    Unknown,
}

impl OnExt4 {
    /// In words.
    pub fn describe(self) -> &'static str {
        match self {
            OnExt4::AlsoLost => "ext4 can lose that too",
            OnExt4::Committed => {
                "Btrfs can lose that; ext4's defaults usually hide it, by a later journal commit"
            }
            OnExt4::WrittenOut => "ext4's defaults usually hide that, by `auto_da_alloc`",
            OnExt4::Kept => "POSIX allows that, but ext4, XFS and Btrfs keep the name of a synced file",
            OnExt4::Unknown => "unless the server called `sync` or `syncfs`",
        }
    }
}
