//! Where the clients send their requests, and as which statements: the values of the keys `route` and `statements`.

use super::description::Protocol;
use serde::{Deserialize, Serialize};

/// Where the clients send their requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Route {
    /// To the client's own node.
    #[default]
    Node,
    /// To a node that accepts writes.
    Primary,
    /// The same, but read-only requests go to the client's own node.
    ReplicaReads,
}

impl Route {
    /// Whether every request goes to the client's own node.
    pub fn is_node(&self) -> bool {
        *self == Route::Node
    }
}

/// A way to write a request in SQL. `docs/reference/sql.md` has the statements and the sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the manual has a row for each")]
pub enum Form {
    Upsert,
    Insert,
    UpdateInsert,
    DeleteInsert,
    IndexUpdate,
    ForUpdate,
    Savepoint,
    Autocommit,
}

impl Form {
    /// Whether it has the guarantees of the level that a session runs at.
    pub fn is_safe(self, protocol: Protocol, level: &str) -> bool {
        match (self, protocol) {
            (Form::Upsert | Form::Insert | Form::UpdateInsert | Form::Autocommit, _) => true,
            // Dirty reads would see the write that is rolled back, and miss a row while it moves.
            (Form::IndexUpdate | Form::Savepoint, _) => level != "read-uncommitted",
            // A statement that has waited for the deleted row does not see the inserted one.
            (Form::DeleteInsert, Protocol::Postgres) => ["repeatable-read", "serializable"].contains(&level),
            (Form::DeleteInsert, Protocol::Mysql) => level == "serializable",
            (Form::ForUpdate, Protocol::Postgres) => true,
            // A locking read returns the latest version, not that of the snapshot.
            (Form::ForUpdate, Protocol::Mysql) => level != "repeatable-read",
        }
    }
}
