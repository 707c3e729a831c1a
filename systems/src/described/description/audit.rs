//! `[cluster.audit]`: what the audit needs to know about a system (`docs/guides/audit.md`).

use crate::described::command::UserCommand;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};

/// The keys of `[cluster.audit]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table `[cluster.audit]`")]
#[non_exhaustive]
pub struct Audit {
    /// Prints the position of a node's own copy, and then its digest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<UserCommand>,
    /// Prints the members that a node knows, one per line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<UserCommand>,
    /// Fails if the data directory of a stopped node is damaged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_check: Option<UserCommand>,
    /// The role for which they run; by default the one that has clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The time limit of each.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// Regular expressions for what a node logs when it stops on purpose.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub expected_exits: Vec<String>,
}
