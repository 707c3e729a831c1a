//! The mode of the `crash-point` fault, which `nemeses/` draws and `host/` carries out.

use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The name of the fault.
pub const CRASH_POINT: &str = "crash-point";

/// What happens at one file operation of a node. Without `before` and `after`, that can be any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { action = \"power\", before = \"sync\" }")]
pub struct CrashPoint {
    /// What happens there.
    pub action: Action,
    /// Only just before this operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<FileOperation>,
    /// Only just after this operation, before the node sees its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<FileOperation>,
    /// How long it may wait for a rare point. After that, it takes the next point that matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_ms: Option<u64>,
    /// The names of the points that it waits for. A node that has had no hit yet takes another in the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefer: Vec<String>,
}

impl CrashPoint {
    /// This action at the next file operation.
    pub const fn anywhere(action: Action) -> CrashPoint {
        CrashPoint { action, before: None, after: None, within_ms: Some(0), prefer: Vec::new() }
    }
}

/// The parts of a point's name, such as `after rename snap/*.db` or `kv: before sync wal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PointName<'n> {
    /// Whether the operation has just happened, or else is about to.
    pub is_after: bool,
    /// The call.
    pub operation: FileOperation,
    /// The path in the data directory, with `*` for its numbers.
    pub path: &'n str,
}

impl PointName<'_> {
    /// `None` if it is not the name of a point. A role in front of it is ignored.
    pub fn parse(name: &str) -> Option<PointName<'_>> {
        let (first, rest) = name.split_once(' ')?;
        let (side, rest) = if first.ends_with(':') { rest.split_once(' ')? } else { (first, rest) };
        let (operation, path) = rest.split_once(' ')?;
        let is_after = match side {
            "before" => false,
            "after" => true,
            _ => return None,
        };
        let operation = FileOperation::deserialize(StrDeserializer::<Error>::new(operation)).ok()?;
        Some(PointName { is_after, operation, path })
    }
}

/// What happens at a crash point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// The node is killed.
    Kill,
    /// It loses power, and all unsynced data.
    Power,
    /// It loses power, and some of its unsynced pages.
    Reorder,
    /// The call blocks until the fault heals.
    Stall,
    /// The call fails with `EIO`.
    Fail,
}

impl Action {
    /// The action that has this name in a campaign.
    pub fn named(name: &str) -> Option<Action> {
        Action::deserialize(StrDeserializer::<Error>::new(name)).ok()
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A call that changes the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum FileOperation {
    Create,
    Write,
    Sync,
    Truncate,
    Rename,
    Unlink,
}

impl fmt::Display for FileOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_a_side_an_operation_and_a_path() {
        let renamed = PointName { is_after: true, operation: FileOperation::Rename, path: "my db: *.snap" };
        assert_eq!(PointName::parse("after rename my db: *.snap"), Some(renamed));
        assert_eq!(PointName::parse("kv: after rename my db: *.snap"), Some(renamed));
        for name in ["", "after rename", "during sync wal", "before fsync wal", "wal"] {
            assert_eq!(PointName::parse(name), None, "{name}");
        }
    }
}
