//! PostgreSQL's protocol and dialect: <https://www.postgresql.org/docs/15/errcodes-appendix.html>.
//!
//! A pool in transaction mode gives each transaction any of its server connections, so nothing here outlives a
//! transaction: each one sets what it needs in the message that begins it, and no statement is prepared by name.

use super::console::Rows;
use super::description::{Isolation, Protocol};
use super::log::Recorder;
use super::session::{
    Effect, Error, Inspection, OpenError, REPLICA_ADVICE, Scope, Session, Settings, Sql, Statement,
};
use crate::tls;
use postgres_native_tls::MakeTlsConnector;
use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::{DbError, Severity};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{
    AsyncMessage, Client, Config, Connection, NoTls, SimpleQueryMessage, SimpleQueryRow, Socket,
};

/// The version, the isolation level and the schema of a transaction. YugabyteDB reports the level that was asked
/// for, and the one that it runs in a setting of its own.
const INSPECT: &str = "SELECT version(), \
    coalesce(current_setting('yb_effective_transaction_isolation_level', true), \
             current_setting('transaction_isolation')), \
    quote_ident(current_schema())";

/// A connection to a database that speaks the protocol.
pub(super) struct Postgres {
    pub client: Client,
    settings: Rc<Settings>,
    /// The statements that begin each transaction.
    begin: String,
    isolation: Isolation,
    is_cockroach: bool,
    driver: JoinHandle<()>,
    /// Whether the server has warned that a commit is on no standby.
    is_unreplicated: Rc<Cell<bool>>,
    recorder: Recorder,
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // The driver would otherwise wait for the answer of a server that hangs, with the locks still held.
        self.driver.abort();
    }
}

impl Session for Postgres {
    const PROTOCOL: Protocol = Protocol::Postgres;

    async fn open(settings: &Rc<Settings>) -> Result<Postgres, OpenError> {
        let session = Postgres::log_in(settings).await?;
        for statement in &settings.description.session {
            let sent = session.client.batch_execute(statement).await;
            sent.map_err(|error| OpenError::during(&format!("`{statement}` failed"), error.into()))?;
        }
        if settings.autocommit {
            session.check_default_level().await?;
        }
        Ok(session)
    }

    async fn inspect(&mut self) -> Result<Inspection, Error> {
        let (description, schema) = (&self.settings.description, &self.settings.schema);
        // The index of the last table is created last.
        let query = format!(
            "{}; {INSPECT}, (SELECT count(*) FROM pg_indexes \
             WHERE schemaname = current_schema() AND indexname = 'elenchus_{}_i'); ROLLBACK",
            self.begin,
            description.tables - 1
        );
        let answer = self.client.simple_query(&query).await?;
        let row = rows(&answer).next().ok_or_else(|| Error::indeterminate("the server has no version"))?;
        if let Some(current) = row.try_get(2)? {
            schema.get_or_init(|| current.to_owned());
        }
        let version = row.try_get(0)?.unwrap_or_default();
        let isolation = match row.try_get(1)?.unwrap_or_default() {
            // PostgreSQL accepts and reports this level, but runs the next one.
            "read uncommitted" => "read committed",
            level => level,
        };
        let inspection = Inspection {
            version: product(version).to_owned(),
            isolation: isolation.to_owned(),
            has_tables: row.try_get(3)? == Some("1"),
        };
        self.begin = begin(&self.settings, self.isolation.sql(), self.is_cockroach);
        Ok(inspection)
    }

    fn adapt_to_replica(&mut self) {
        if self.isolation == Isolation::Serializable {
            self.isolation = Isolation::RepeatableRead;
            self.begin = begin(&self.settings, self.isolation.sql(), self.is_cockroach);
        }
    }

    async fn query(&mut self, sql: &str) -> Result<(Rows, u64), Error> {
        let answer = self.client.simple_query(sql).await?;
        let row = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|at| row.try_get(at).ok().flatten().map(str::to_owned)).collect())
            }
            _ => None,
        };
        let count = answer.iter().find_map(|message| match message {
            SimpleQueryMessage::CommandComplete(count) => Some(*count),
            _ => None,
        });
        Ok((answer.iter().filter_map(row).collect(), count.unwrap_or(0)))
    }

    async fn create(&mut self, statements: Vec<String>) -> Result<(), Error> {
        let create = statements.join("; ");
        let transaction = format!("{}; {create}; COMMIT", begin(&self.settings, None, self.is_cockroach));
        let created = self.client.simple_query(&transaction).await;
        self.roll_back_on_error(created).await?;
        // It says nothing about the next commit.
        self.is_unreplicated.set(false);
        Ok(())
    }

    fn create_table(table: &str) -> Vec<String> {
        vec![
            format!(
                "CREATE TABLE IF NOT EXISTS {table} (k TEXT PRIMARY KEY, i TEXT NOT NULL, v TEXT NOT NULL)"
            ),
            format!("CREATE INDEX IF NOT EXISTS {table}_i ON {table} (i)"),
        ]
    }

    fn recorder(&mut self) -> &mut Recorder {
        &mut self.recorder
    }

    fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    fn sql<'s>(table: &str, statement: Statement<'s>) -> Sql<'s> {
        let put = format!("INSERT INTO {table} AS old (k, i, v) VALUES ($1, $1, $2) ON CONFLICT (k) DO");
        let update = |appends| format!("UPDATE {table} SET v = {}$1", if appends { "v || " } else { "" });
        let (text, parameters) = match statement {
            Statement::SelectForUpdate { key } => {
                (format!("SELECT v FROM {table} WHERE k = $1 FOR UPDATE"), vec![key])
            }
            Statement::SelectMoved { places } => {
                (format!("SELECT v FROM {table} WHERE i IN ($1, $2, $3)"), places.into())
            }
            Statement::Create { key, value } => {
                (format!("INSERT INTO {table} (k, i, v) VALUES ($1, $1, $2)"), vec![key, value])
            }
            Statement::Modify { key, value, appends } => {
                (update(appends) + " WHERE k = $2 RETURNING k", vec![value, key])
            }
            Statement::Move { places, to, value, appends } => (
                update(appends) + ", i = $2 WHERE i IN ($3, $4, $5) RETURNING k",
                [&[value, to], &places[..]].concat(),
            ),
            Statement::Select { column, key } => {
                (format!("SELECT v FROM {table} WHERE {column} = $1"), vec![key])
            }
            Statement::Put { key, value } => (format!("{put} UPDATE SET v = excluded.v"), vec![key, value]),
            Statement::Append { key, text } => {
                (format!("{put} UPDATE SET v = old.v || excluded.v"), vec![key, text])
            }
            Statement::Insert { key, value } => (format!("{put} NOTHING RETURNING k"), vec![key, value]),
            Statement::Update { key, from, to } => (
                format!("UPDATE {table} SET v = $3 WHERE k = $1 AND v = $2 RETURNING k"),
                vec![key, from, to],
            ),
            Statement::Delete { key } => (format!("DELETE FROM {table} WHERE k = $1"), vec![key]),
            Statement::DeleteIf { key, from } => {
                (format!("DELETE FROM {table} WHERE k = $1 AND v = $2 RETURNING k"), vec![key, from])
            }
        };
        Sql { text, parameters }
    }

    async fn execute(
        &mut self,
        table: &str,
        statement: Statement<'_>,
        scope: Scope,
    ) -> Result<Effect, Error> {
        let sql = Postgres::sql(table, statement);
        if scope == Scope::Alone && !self.settings.autocommit {
            // One message for the whole transaction, so that it takes one round trip and holds its locks no longer
            // than a plain statement. Such a message cannot have parameters.
            let transaction = format!("{}; {}; COMMIT", self.begin, sql.inlined(literal));
            self.recorder.sent(&transaction);
            let answer = self.client.simple_query(&transaction).await;
            let answer = self.roll_back_on_error(answer).await?;
            self.check_replication()?;
            let values = rows(&answer).map(|row| Ok(row.try_get(0)?.unwrap_or_default().to_owned()));
            return Ok(Effect::of(values.collect::<Result<_, Error>>()?));
        }
        let typed: Vec<(&(dyn ToSql + Sync), Type)> =
            sql.parameters.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)).collect();
        self.recorder.sent(&sql.typed());
        // Without a statement that is prepared first, this is one exchange of messages.
        let rows = self.client.query_typed(&sql.text, &typed).await?;
        if scope == Scope::Alone {
            self.check_replication()?;
        }
        Ok(Effect::of(rows.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?))
    }

    async fn begin(&mut self) -> Result<(), Error> {
        let begun = self.send(&self.begin).await;
        self.roll_back_on_error(begun).await
    }

    /// PostgreSQL answers the COMMIT of a failed transaction with ROLLBACK and without an error, so that it
    /// would count as committed. The SELECT before it is refused then, and the COMMIT is not executed.
    async fn commit(&mut self) -> Result<(), Error> {
        self.send("SELECT 1; COMMIT").await?;
        self.check_replication()
    }

    async fn roll_back(&mut self) {
        if self.send("ROLLBACK").await.is_err() {
            self.driver.abort();
        }
    }
}

impl Postgres {
    /// Logs in, and sends nothing else.
    pub async fn log_in(settings: &Rc<Settings>) -> Result<Postgres, OpenError> {
        let Settings { host, port, password, description, encryption, .. } = &**settings;
        let (user, database) = Protocol::Postgres.defaults();
        let user = description.user.as_deref().unwrap_or(user);
        let mut config = Config::new();
        match settings.proxy().await? {
            Some(proxy) => config.hostaddr(proxy.ip()).port(proxy.port()),
            None => config.port(*port),
        };
        config.host(host).application_name("elenchus").user(user);
        config.dbname(description.database.as_deref().unwrap_or(database));
        if let Some(level) = description.isolation.sql().filter(|_| settings.autocommit) {
            // Unlike `SET`, this cannot reach the other sessions of a pooler.
            config.options(format!(
                "-c default_transaction_isolation={}",
                level.to_lowercase().replace(' ', "\\ ")
            ));
        }
        if let Some(password) = password {
            config.password(password);
        }
        let session = match &encryption.postgres {
            None => config.connect(NoTls).await.map(|connected| Postgres::driven(connected, settings)),
            Some(tls) => {
                config.ssl_mode(SslMode::Require);
                let connected = config.connect(MakeTlsConnector::new(tls.clone())).await;
                connected.map(|connected| Postgres::driven(connected, settings))
            }
        };
        session.map_err(|error| match refuses_login(&error) {
            true => OpenError::refused(user, &error.into()),
            false => Error::from(error).into(),
        })
    }

    /// A statement at a weaker level than the transactions would cause anomalies by design.
    async fn check_default_level(&self) -> Result<(), OpenError> {
        const SHOW: &str = "SHOW transaction_isolation";
        let level = async |query: &str| -> Result<Option<String>, Error> {
            let answer = self.client.simple_query(query).await?;
            Ok(answer.iter().rev().find_map(|message| match message {
                SimpleQueryMessage::Row(row) => row.try_get(0).ok()?.map(str::to_owned),
                _ => None,
            }))
        };
        if level(SHOW).await? == level(&format!("{}; {SHOW}; ROLLBACK", self.begin)).await? {
            return Ok(());
        }
        let why =
            "single statements would run at another isolation level; remove it, or connect without a pooler";
        Err(OpenError::during("`autocommit` in `statements`", Error::indeterminate(why)))
    }

    /// Records and sends statements that return nothing of interest.
    async fn send(&self, statements: &str) -> Result<(), tokio_postgres::Error> {
        self.recorder.sent(statements);
        self.client.batch_execute(statements).await
    }

    /// A session over this connection, whose messages a task of its own receives.
    fn driven<T>(
        (client, mut connection): (Client, Connection<Socket, T>),
        settings: &Rc<Settings>,
    ) -> Postgres
    where
        T: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        let is_cockroach = connection.parameter("crdb_version").is_some();
        let is_unreplicated = Rc::new(Cell::new(false));
        let warned = is_unreplicated.clone();
        let driver = tokio::task::spawn_local(async move {
            // The request that waits for an answer gets the error that ends this.
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
                if let AsyncMessage::Notice(notice) = message {
                    warned.set(warned.get() || leaves_unreplicated(&notice));
                }
            }
        });
        let isolation = settings.description.isolation;
        let begin = begin(settings, isolation.sql(), is_cockroach);
        let (settings, recorder) = (settings.clone(), Recorder::default());
        Postgres { client, settings, begin, isolation, is_cockroach, driver, is_unreplicated, recorder }
    }

    /// Ends the failed transaction that an error in a message with `BEGIN` leaves open.
    async fn roll_back_on_error<T>(&mut self, answer: Result<T, tokio_postgres::Error>) -> Result<T, Error> {
        if answer.is_err() {
            self.roll_back().await;
        }
        Ok(answer?)
    }

    /// The warning arrives before the answer to the commit.
    fn check_replication(&self) -> Result<(), Error> {
        if !self.is_unreplicated.take() {
            return Ok(());
        }
        let text =
            "committed, but possibly not on any standby: the wait for synchronous replication was cancelled";
        Err(Error::indeterminate(text))
    }
}

/// The statements that begin a transaction at this level, with all settings that it depends on.
fn begin(settings: &Settings, level: Option<&str>, is_cockroach: bool) -> String {
    let mut begin =
        level.map_or_else(|| "BEGIN".to_owned(), |level| format!("BEGIN ISOLATION LEVEL {level}"));
    for statement in settings.description.session.iter().filter(|statement| is_setting(statement)) {
        // The line break ends a comment.
        begin += &format!("; {statement}\n");
    }
    // Old versions of CockroachDB have no SET LOCAL, and no version has standbys to warn of.
    if is_cockroach {
        return begin;
    }
    if let Some(schema) = settings.schema.get() {
        begin += &format!("; SET LOCAL search_path = {schema}");
    }
    // The server reports a commit that is on no standby only by a warning.
    begin + "; SET LOCAL client_min_messages = warning"
}

/// Whether these statements only change settings of the session, so that each transaction can repeat them.
fn is_setting(statements: &str) -> bool {
    let statements = statements.to_ascii_lowercase();
    statements.split(';').all(|statement| {
        let mut words =
            statement.split(|c: char| c.is_whitespace() || c == '(').filter(|word| !word.is_empty());
        match (words.next(), words.next()) {
            // CockroachDB's SET CLUSTER SETTING is permanent, and not allowed in a transaction.
            (Some("set"), second) => second != Some("cluster"),
            (Some("select"), Some("set_config" | "pg_catalog.set_config")) | (None, _) => true,
            (Some(first), _) => first.starts_with("--") && !statement.trim().contains('\n'),
        }
    })
}

/// A string constant. This form does not depend on `standard_conforming_strings` or `backslash_quote`.
fn literal(text: &str) -> String {
    // A zero byte would end the message. As an escape it is refused by the server, like in a parameter.
    format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''").replace('\0', r"\000"))
}

/// The rows of the statement before the one that ends the transaction, from the last to the first.
fn rows(answer: &[SimpleQueryMessage]) -> impl Iterator<Item = &SimpleQueryRow> {
    // Each of the two statements ends with a message that says it is complete.
    answer.iter().rev().skip(2).map_while(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    })
}

/// The result of `version()` without the platform and the compiler.
fn product(version: &str) -> &str {
    let end = [" (", " on ", ", "].iter().filter_map(|rest| version.find(rest)).min();
    &version[..end.unwrap_or(version.len())]
}

/// Whether this error of a new connection means that the user, the password or the database is not accepted.
fn refuses_login(error: &tokio_postgres::Error) -> bool {
    let Some(said) = error.as_db_error() else {
        // The server asks for a password, and the campaign has none.
        return std::error::Error::source(error).is_some_and(|why| why.to_string() == "password missing");
    };
    match said.code().code() {
        // Invalid authorization, a wrong password, no such database, no right to connect to it.
        "28000" | "28P01" | "3D000" | "42501" => true,
        // PgBouncer has one code for all its errors.
        "08P01" => ["authentication failed", "no such"].iter().any(|text| said.message().contains(text)),
        _ => false,
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Error {
        let Some(said) = error.as_db_error() else {
            let source = std::error::Error::source(&error).map(ToString::to_string);
            return Error::indeterminate(tls::in_words(source.unwrap_or_else(|| error.to_string())));
        };
        let ends_session = matches!(said.parsed_severity(), Some(Severity::Fatal | Severity::Panic));
        let (code, message) = (said.code().code(), said.message());
        let mut text = format!("{code}: {message}");
        for (label, more) in [("DETAIL", said.detail()), ("HINT", said.hint())] {
            text.extend(more.map(|more| format!("; {label}: {more}")));
        }
        text.extend(
            (code == "25006" || code == "0A000" && message.contains("standby")).then_some(REPLICA_ADVICE),
        );
        Error { text, is_certain: !ends_session && is_certain(code, message, said.detail()) }
    }
}

/// Whether this warning says that a transaction was committed without its synchronous standby, so that a failover may
/// lose it. The text depends on the language of the server, the name of the function does not: `SyncRepWaitForLSN()`
/// in PostgreSQL's `src/backend/replication/syncrep.c`.
fn leaves_unreplicated(notice: &DbError) -> bool {
    notice.routine() == Some("SyncRepWaitForLSN")
}

/// Whether an error proves that the statement or the transaction changed nothing, and never will.
///
/// All others are indeterminate. So are a lost connection, every error that ends the session (`FATAL`: the
/// transaction may have been committed just before), and 40003, with which CockroachDB says that its result
/// is ambiguous.
fn is_certain(code: &str, message: &str, detail: Option<&str>) -> bool {
    // YugabyteDB says so, also with 40001, of transactions that it may have committed:
    // https://github.com/yugabyte/jepsen/pull/52, https://github.com/yugabyte/yugabyte-db/issues/29573
    let is_ambiguous = |text: &str| text.contains("expired") || text.contains("timed out");
    if is_ambiguous(message) || detail.is_some_and(is_ambiguous) {
        return false;
    }
    match code {
        // The transaction conflicts with another one, by a deadlock too.
        "40001" | "40P01" => true,
        // By class: a feature, a value or a statement that the database does not accept; a constraint, checked at
        // the latest before the commit; a transaction that had failed before or is read-only, as on a standby.
        _ => ["0A", "22", "42", "23", "25"].iter().any(|class| code.starts_with(class)),
    }
}

#[cfg(test)]
mod tests {
    use super::{is_certain, is_setting, product};

    #[test]
    fn only_settings_are_repeated_in_each_transaction() {
        for setting in [
            "SET synchronous_commit = remote_apply",
            " set\nrole bob; SET work_mem = '1MB'; -- why",
            "SELECT set_config('synchronous_commit', 'off', false)",
        ] {
            assert!(is_setting(setting), "{setting}");
        }
        for other in [
            "CREATE SCHEMA bob",
            "SET role bob; CREATE TEMPORARY TABLE t (a int)",
            "-- why\nCREATE SCHEMA bob",
            "SET CLUSTER SETTING kv.rangefeed.enabled = true",
            "SELECT pg_advisory_lock(1)",
        ] {
            assert!(!is_setting(other), "{other}");
        }
    }

    #[test]
    fn a_version_is_shown_without_its_platform() {
        for (version, shown) in [
            ("PostgreSQL 15.4 (Debian 15.4-1) on x86_64-pc-linux-gnu, compiled by gcc", "PostgreSQL 15.4"),
            ("PostgreSQL 11.2-YB-2.20.0.0-b0 on x86_64-pc-linux-gnu", "PostgreSQL 11.2-YB-2.20.0.0-b0"),
            ("CockroachDB CCL v25.2.0 (x86_64-pc-linux-gnu, built 2025/05/09)", "CockroachDB CCL v25.2.0"),
            ("Other", "Other"),
        ] {
            assert_eq!(product(version), shown);
        }
    }

    #[test]
    fn an_ambiguous_result_and_unknown_codes_are_in_doubt() {
        for code in ["40003", "08006", "08007", "57P01", "XX000", "58030", "53300", "57014", "YB001"] {
            assert!(!is_certain(code, "", None), "{code}");
        }
        for code in ["40001", "40P01", "23505", "25P02", "25006", "42P01"] {
            assert!(is_certain(code, "", None), "{code}");
        }
    }

    #[test]
    fn a_transaction_that_yugabytedb_calls_expired_is_in_doubt_whatever_the_code() {
        let expired = "Transaction 9653002f expired or aborted by a conflict";
        for (message, detail) in [
            (expired, None),
            ("Operation expired: Transaction expired or aborted by a conflict: 40001", None),
            ("current transaction is expired or aborted", Some(expired)),
            ("could not serialize access", Some(expired)),
            (
                "UpdateTransaction RPC (request call id 19635) to 192.168.122.15:9100 timed out after 5.000s",
                None,
            ),
        ] {
            assert!(!is_certain("40001", message, detail), "{message}");
        }
        for message in [
            "could not serialize access due to concurrent update",
            "Operation failed. Try again.: Conflicts with higher priority transaction",
            "Restart read required",
        ] {
            assert!(
                is_certain("40001", message, Some("Canceled on identification as a pivot.")),
                "{message}"
            );
        }
    }
}
