//! The keys of `client = { kind = "postgres" }` and `client = { kind = "mysql" }`.

use super::usage::{Form, Route};
use crate::described::client::default_address;
use crate::described::description::{InvalidDescription, Secret};
use crate::tls::TlsOptions;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// How clients connect to the database, and how their transactions are isolated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SqlDescription {
    /// Its address: `{ip}:{port.client}`.
    #[serde(default = "default_address")]
    pub address: String,
    /// The user of the clients; by default `postgres` or `root`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The user's password, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// The database in which the clients create their tables; by default `postgres` or `test`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The isolation level of all transactions.
    #[serde(default)]
    pub isolation: Isolation,
    /// The number of tables over which the keys are spread.
    #[serde(default = "tables")]
    pub tables: u32,
    /// Statements with which each connection begins, for settings of the session. With PostgreSQL's protocol, those
    /// that change a setting are repeated in each transaction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub session: Vec<String>,
    /// Whether connections are encrypted.
    #[serde(default, skip_serializing_if = "Tls::is_off")]
    pub tls: Tls,
    /// A PEM file with the certificates that `tls = "verify"` trusts, relative to the campaign's directory;
    /// by default those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_ca: Option<PathBuf>,
    /// Where the clients send their requests.
    #[serde(default, skip_serializing_if = "Route::is_node")]
    pub route: Route,
    /// The ways in which they write requests in SQL.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<Form>,
    /// Whether the MySQL client prepares statements, or sends them as text.
    #[serde(default = "prepare", skip_serializing_if = "is_true")]
    pub prepare: bool,
}

fn prepare() -> bool {
    true
}

fn is_true(value: &bool) -> bool {
    *value
}

/// Whether connections are encrypted, and what is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tls {
    /// They are not.
    #[default]
    Off,
    /// They are, with any certificate.
    Require,
    /// They are, with a trusted certificate for the host of the address.
    Verify,
}

impl Tls {
    pub(crate) fn is_off(&self) -> bool {
        *self == Tls::Off
    }
}

/// A protocol between clients and databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// PostgreSQL's, version 3.
    Postgres,
    /// MySQL's.
    Mysql,
}

impl Protocol {
    /// The user and the database where none are described.
    pub(super) fn defaults(self) -> (&'static str, &'static str) {
        match self {
            Protocol::Postgres => ("postgres", "postgres"),
            Protocol::Mysql => ("root", "test"),
        }
    }
}

/// An isolation level of SQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// What the server is configured to give.
    Server,
    /// Transactions may read what is not committed.
    ReadUncommitted,
    /// Each statement reads what was committed before it.
    ReadCommitted,
    /// Each transaction reads one snapshot.
    RepeatableRead,
    /// As if transactions were executed one after the other. Most workloads need it, and many servers give less
    /// unless they are asked.
    #[default]
    Serializable,
}

impl Isolation {
    /// The level in SQL, if one is to be set.
    pub fn sql(self) -> Option<&'static str> {
        match self {
            Isolation::Server => None,
            Isolation::ReadUncommitted => Some("READ UNCOMMITTED"),
            Isolation::ReadCommitted => Some("READ COMMITTED"),
            Isolation::RepeatableRead => Some("REPEATABLE READ"),
            Isolation::Serializable => Some("SERIALIZABLE"),
        }
    }
}

/// More tables take too long to create.
const TABLES_MAX: u32 = 100;

impl SqlDescription {
    /// Checks the values that their types allow.
    pub fn check(&self) -> Result<(), InvalidDescription> {
        if !(1..=TABLES_MAX).contains(&self.tables) {
            let what = format!("must be between 1 and {TABLES_MAX}");
            return Err(InvalidDescription { key: "client.tables".into(), what });
        }
        self.tls_options().check()
    }

    pub(crate) fn tls_options(&self) -> TlsOptions {
        TlsOptions { tls: self.tls, tls_ca: self.tls_ca.clone(), ..TlsOptions::default() }
    }

    /// The values that may be secrets, each with its key.
    pub(crate) fn secrets(&self) -> Vec<(String, &Secret)> {
        self.password.iter().map(|password| ("password".to_owned(), password)).collect()
    }
}

fn tables() -> u32 {
    3
}
