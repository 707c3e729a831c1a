//! A connection that runs any statement, like `psql` or `mysql`.

use super::description::Protocol;
use super::mysql::Mysql;
use super::postgres::Postgres;
use super::session::{Session, Settings};
use elenchus_core::outcome::Cause;
use std::rc::Rc;

/// The rows of a result. `None` is NULL.
pub type Rows = Vec<Vec<Option<String>>>;

/// A connection without the tables, the isolation level and the `session` statements of the clients. Dropping it
/// closes it.
pub struct Console(Connection);

enum Connection {
    Postgres(Box<Postgres>),
    Mysql(Box<Mysql>),
}

/// An error of the database or of the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryError {
    /// What the database said, with its code.
    pub text: String,
    /// Whether the database refused the statement to keep transactions isolated.
    pub is_conflict: bool,
}

/// The serialization failures and deadlocks of PostgreSQL, MySQL and TiDB. A lock timeout is not among them: it may
/// only mean that the holder was slow.
const CONFLICTS: [&str; 8] = ["40001", "40P01", "1020", "1213", "3101", "8002", "8022", "9007"];

impl Console {
    pub(super) async fn open(protocol: Protocol, settings: &Rc<Settings>) -> Result<Console, Cause> {
        Ok(Console(match protocol {
            Protocol::Postgres => Connection::Postgres(Box::new(Postgres::log_in(settings).await?)),
            Protocol::Mysql => Connection::Mysql(Box::new(Mysql::console(settings).await?)),
        }))
    }

    pub(super) async fn is_primary(&mut self) -> bool {
        let answer = match &mut self.0 {
            Connection::Postgres(session) => session.is_primary().await,
            Connection::Mysql(session) => session.is_primary().await,
        };
        answer == Ok(true)
    }

    /// Sends one statement as it is, and waits for its rows without a time limit.
    pub async fn query(&mut self, sql: &str) -> Result<Rows, QueryError> {
        Ok(self.execute(sql).await?.0)
    }

    /// As [`Console::query`], and also returns how many rows the statement returned or changed.
    pub async fn execute(&mut self, sql: &str) -> Result<(Rows, u64), QueryError> {
        let rows = match &mut self.0 {
            Connection::Postgres(session) => session.query(sql).await,
            Connection::Mysql(session) => session.query(sql).await,
        };
        rows.map_err(|error| QueryError {
            is_conflict: error.text.split_once(':').is_some_and(|(code, _)| CONFLICTS.contains(&code)),
            text: error.text,
        })
    }
}
