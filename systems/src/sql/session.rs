//! What the clients need of a connection, whatever its protocol.

use super::console::Rows;
use super::description::{Protocol, SqlDescription};
use super::log::Recorder;
use super::tls::Encryption;
use crate::proxy::Endpoint;
use elenchus_core::outcome::Cause;
use std::cell::OnceCell;
use std::net::SocketAddr;
use std::rc::Rc;

/// Follows the error of a server that is read-only.
pub(super) const REPLICA_ADVICE: &str =
    "; if this node is a replica, pass `--route primary` or set `route = \"primary\"` in [cluster.client]";

/// Where and as what clients connect.
pub(super) struct Settings {
    pub host: String,
    pub port: u16,
    pub endpoint: Endpoint,
    pub password: Option<String>,
    pub description: SqlDescription,
    /// Whether MySQL's statements are prepared, or sent as text.
    pub prepare: bool,
    /// Whether PostgreSQL's single statements are sent without `BEGIN`, as MySQL's always are.
    pub autocommit: bool,
    pub encryption: Rc<Encryption>,
    /// PostgreSQL's schema with the tables, quoted. The first connection to the node determines it.
    pub schema: OnceCell<String>,
}

impl Settings {
    /// The proxy to connect to, if there is one. The certificate is still verified for `host`.
    pub async fn proxy(&self) -> Result<Option<SocketAddr>, Error> {
        self.endpoint.dial().await.map_err(|error| Error::indeterminate(error.to_string()))
    }
}

/// Why a connection could not be opened.
#[derive(Debug)]
pub(super) struct OpenError {
    pub text: String,
    /// Whether the server refused the login, so that trying again is useless.
    pub is_refused: bool,
}

impl OpenError {
    pub fn refused(user: &str, error: &Error) -> OpenError {
        let text = format!(
            "the server refused the login of user `{user}` ({}); check `user`, `password` and `database` \
             in the campaign's client, or --client-user, --password-env and --database",
            error.text
        );
        OpenError { text, is_refused: true }
    }

    /// An error that occurred while doing `what`.
    pub fn during(what: &str, error: Error) -> OpenError {
        OpenError { text: format!("{what}: {}", error.text), is_refused: false }
    }
}

impl From<Error> for OpenError {
    fn from(error: Error) -> OpenError {
        OpenError { text: error.text, is_refused: false }
    }
}

impl From<OpenError> for Cause {
    fn from(error: OpenError) -> Cause {
        error.text.into()
    }
}

/// What the server reports about a session.
pub(super) struct Inspection {
    /// The product and its version.
    pub version: String,
    /// The isolation level that transactions run at, in the server's spelling.
    pub isolation: String,
    pub has_tables: bool,
}

/// The transaction that a statement belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// Its own, which commits with it.
    Alone,
    /// The one that [`Session::begin`] opened.
    Transaction,
}

/// An error of the database or of the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Error {
    /// What the database said, with its code.
    pub text: String,
    /// Whether the statement, or the transaction that was to be committed, has certainly changed nothing.
    pub is_certain: bool,
}

impl Error {
    /// An error that proves nothing about the outcome.
    pub fn indeterminate(text: impl Into<String>) -> Error {
        Error { text: text.into(), is_certain: false }
    }
}

/// A statement on the row of one key. The table is given by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Statement<'s> {
    /// The value, found by one of the columns with the key.
    Select { column: &'s str, key: &'s str },
    /// The value, with a lock on its row.
    SelectForUpdate { key: &'s str },
    /// The value, found by any of the texts that its indexed column can have. The first is the key.
    SelectMoved { places: [&'s str; 3] },
    /// Adds the row, and fails if it exists.
    Create { key: &'s str, value: &'s str },
    /// Sets the value of a row that exists, or adds to its end.
    Modify { key: &'s str, value: &'s str, appends: bool },
    /// The same through the indexed column, which it changes too.
    Move { places: [&'s str; 3], to: &'s str, value: &'s str, appends: bool },
    /// Sets the value.
    Put { key: &'s str, value: &'s str },
    /// Adds to the end of the value.
    Append { key: &'s str, text: &'s str },
    /// Sets the value if there is none.
    Insert { key: &'s str, value: &'s str },
    /// Sets the value if it is `from`.
    Update { key: &'s str, from: &'s str, to: &'s str },
    /// Removes the row.
    Delete { key: &'s str },
    /// Removes the row if its value is `from`.
    DeleteIf { key: &'s str, from: &'s str },
}

impl<'s> Statement<'s> {
    pub fn key(&self) -> &'s str {
        match self {
            Statement::Select { key, .. }
            | Statement::SelectForUpdate { key }
            | Statement::SelectMoved { places: [key, ..] }
            | Statement::Create { key, .. }
            | Statement::Modify { key, .. }
            | Statement::Move { places: [key, ..], .. }
            | Statement::Put { key, .. }
            | Statement::Append { key, .. }
            | Statement::Insert { key, .. }
            | Statement::Update { key, .. }
            | Statement::Delete { key }
            | Statement::DeleteIf { key, .. } => key,
        }
    }
}

/// A statement in the dialect of a database, with the values of its parameters.
pub(super) struct Sql<'s> {
    pub text: String,
    pub parameters: Vec<&'s str>,
}

impl Sql<'_> {
    /// The statement as a reader would type it.
    pub fn typed(&self) -> String {
        self.inlined(|text| format!("'{}'", text.replace('\'', "''")))
    }

    /// The statement with each parameter replaced by its `literal`.
    pub fn inlined(&self, literal: impl Fn(&str) -> String) -> String {
        let literal = |at: usize| literal(self.parameters.get(at).unwrap_or(&""));
        // A parameter is `?`, in their order, or `$1`, by its number.
        let (mut inlined, mut next, mut rest) = (String::new(), 0, self.text.chars().peekable());
        while let Some(char) = rest.next() {
            match (char, rest.peek().and_then(|digit| digit.to_digit(10))) {
                ('$', Some(number)) => {
                    rest.next();
                    inlined.push_str(&literal(number as usize - 1));
                }
                ('?', _) => {
                    inlined.push_str(&literal(next));
                    next += 1;
                }
                _ => inlined.push(char),
            }
        }
        inlined
    }
}

/// What a statement did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Effect {
    /// The value that was selected. If a key has several rows, their values are joined, so that checkers notice.
    pub value: Option<String>,
    /// Whether a row was changed, where the statement has a condition.
    pub has_changed: bool,
}

impl Effect {
    /// That of a statement that returned these values.
    pub fn of(values: Vec<String>) -> Effect {
        Effect { has_changed: !values.is_empty(), value: values.into_iter().reduce(|all, next| all + &next) }
    }
}

/// An open connection. It is closed when dropped, and the server then rolls back what is not committed.
pub(super) trait Session: Sized + 'static {
    const PROTOCOL: Protocol;

    /// Logs in and applies the settings that the client needs, and those of the user.
    async fn open(settings: &Rc<Settings>) -> Result<Self, OpenError>;

    /// Asks the server about the session, inside a transaction that begins like all others.
    async fn inspect(&mut self) -> Result<Inspection, Error>;

    /// Lowers the isolation level to one that a replica has.
    fn adapt_to_replica(&mut self) {}

    /// Sends statements that create tables and indexes.
    async fn create(&mut self, statements: Vec<String>) -> Result<(), Error>;

    /// Sends any statement without recording it. Returns its rows, and how many it returned or changed.
    async fn query(&mut self, sql: &str) -> Result<(Rows, u64), Error>;

    /// Whether the server accepts writes.
    async fn is_primary(&mut self) -> Result<bool, Error> {
        let query = match Self::PROTOCOL {
            Protocol::Postgres => "SHOW transaction_read_only",
            Protocol::Mysql => "SELECT @@read_only, @@innodb_read_only",
        };
        Ok(self
            .query(query)
            .await?
            .0
            .iter()
            .flatten()
            .flatten()
            .all(|it| it == "0" || it.eq_ignore_ascii_case("off")))
    }

    /// Its part in replication, if a replica of this database can accept writes and the server answers.
    async fn replication(&mut self) -> Option<super::replicas::Replication> {
        None
    }

    /// The statements that create one table, without a choice of storage engine.
    fn create_table(table: &str) -> Vec<String>;

    /// Where the statements of requests and transactions are recorded.
    fn recorder(&mut self) -> &mut Recorder;

    /// Whether the connection is known to be closed.
    fn is_closed(&self) -> bool;

    /// The statement in the dialect of the database.
    fn sql<'s>(table: &str, statement: Statement<'s>) -> Sql<'s>;

    async fn execute(&mut self, table: &str, statement: Statement<'_>, scope: Scope)
    -> Result<Effect, Error>;

    /// Begins a transaction. After an error there is none.
    async fn begin(&mut self) -> Result<(), Error>;

    /// Commits the transaction. Without an error it has been committed.
    async fn commit(&mut self) -> Result<(), Error>;

    /// Ends a transaction without a commit. If that fails, the connection is not used again.
    async fn roll_back(&mut self);
}

/// The tables of the clients: `elenchus_0`…
pub(super) fn table_names(count: u32) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("elenchus_{number}"))
}
