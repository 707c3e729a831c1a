//! MySQL's protocol and dialect.
//!
//! The settings are those of the session. MySQL has no `BEGIN` that takes an isolation level, and a proxy that shares
//! server connections, such as ProxySQL, restores a session's settings on each of them.

use super::console::Rows;
use super::description::Protocol;
use super::log::Recorder;
use super::replicas::Replication;
use super::session::{
    Effect, Error, Inspection, OpenError, REPLICA_ADVICE, Scope, Session, Settings, Sql, Statement,
    table_names,
};
use crate::tls;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, Row, Value};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Sent before the user's statements, which may change them. Without a strict mode, a value that is too long is
/// truncated or emptied with only a warning.
const DEFAULTS: &str = "SET NAMES utf8mb4, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'";
/// Sent after the user's statements, because the recorded outcomes depend on them: a single statement commits, and a
/// `SELECT` returns its row.
const REQUIRED: &str = "SET autocommit = 1, sql_select_limit = 18446744073709551615";
/// With `completion_type`, a plain `COMMIT` or `ROLLBACK` may begin the next transaction or close the connection.
const COMMIT: &str = "COMMIT AND NO CHAIN NO RELEASE";
const ROLLBACK: &str = "ROLLBACK AND NO CHAIN NO RELEASE";

/// MariaDB before 11.1 has only `tx_isolation`, MySQL since 8.0 only `transaction_isolation`.
const VARIABLES: &str = "SHOW SESSION VARIABLES WHERE Variable_name IN \
    ('version', 'transaction_isolation', 'tx_isolation', 'tidb_txn_mode', 'wsrep_on', 'wsrep_sync_wait')";
/// MySQL alone has `super_read_only`.
const REPLICATION_VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
    ('server_id', 'read_only', 'super_read_only', 'innodb_read_only')";
/// Lists the sources of a replica: in MariaDB, in MySQL since 8.0.22, and before that.
const REPLICA_STATUS: [&str; 3] = ["SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS", "SHOW SLAVE STATUS"];
/// The tables in the user's database, each with its storage engine and whether that has transactions.
const TABLES: &str = "SELECT t.TABLE_NAME, t.ENGINE, e.TRANSACTIONS FROM information_schema.TABLES t \
    LEFT JOIN information_schema.ENGINES e ON e.ENGINE = t.ENGINE \
    WHERE t.TABLE_SCHEMA = DATABASE() AND t.TABLE_NAME LIKE 'elenchus%'";

/// Whether an error with this code proves that a statement of its own, or a transaction that was to be
/// committed, has changed nothing. All others are indeterminate, among them 1180: MariaDB reports it after a
/// rollback, but also where "data may be inconsistent" (`ha_commit_trans()` in `sql/handler.cc`).
///
/// So is 3101, although its text says that the transaction was rolled back. Group Replication returns it for a
/// conflict, but also for each transaction that still waits for certification when the member leaves the group
/// (`unblock_waiting_transactions()` in `plugin/group_replication/src/plugin_utils.cc`). Such a transaction has been
/// sent to the group, and the other members may commit it.
///
/// On Galera even these codes need a second look: see [`Mysql::confirmed`].
fn is_certain(code: u16) -> bool {
    match code {
        // A deadlock, or a conflict with another node of Galera: the transaction is rolled back.
        1213 => true,
        // A lock was not free in time. This takes back one statement only; the client then rolls back the
        // transaction.
        1205 => true,
        // The row has changed since the snapshot: MariaDB rolls back the transaction, as after a deadlock
        // (`convert_error_code_to_mysql()` in `storage/innobase/handler/ha_innodb.cc`).
        1020 => true,
        // A node of Galera that is not synchronised executes nothing (`mysql_execute_command()` in
        // `sql/sql_parse.cc`). The transaction stays open; the client then rolls it back.
        1047 => true,
        // The server (1290) or the transaction (1792) is read-only. That is tested before a statement runs, and once
        // more at the start of the commit, which then rolls back before anything is prepared, logged or replicated
        // (`ha_commit_trans()` in `sql/handler.cc`, in MySQL and in MariaDB).
        1290 | 1792 => true,
        // TiDB, https://docs.pingcap.com/tidb/stable/error-codes: conflicts of writes, a commit that failed and
        // was rolled back, a table whose schema has changed, and a transaction that was aborted.
        8002 | 8005 | 8022 | 8028 | 8147 | 9007 => true,
        // The statement or a value is not accepted.
        1062 | 1064 | 1142 | 1146 | 1366 | 1406 => true,
        _ => false,
    }
}

/// Whether an error of a new connection means that the user is not accepted: no access to the database, a wrong
/// password, a host that is blocked or not allowed, another way to authenticate, an expired password, a locked account.
fn refuses_login(error: &mysql_async::Error) -> bool {
    const CODES: [u16; 10] = [1044, 1045, 1129, 1130, 1251, 1698, 1820, 1862, 3118, 4151];
    matches!(error, mysql_async::Error::Server(said) if CODES.contains(&said.code))
}

/// A connection to a database that speaks the protocol.
pub(super) struct Mysql {
    connection: Conn,
    tables: u32,
    prepare: bool,
    galera: Option<Galera>,
    is_closed: bool,
    recorder: Recorder,
}

/// A session on a Galera node, as it was when it began.
struct Galera {
    /// The number of the cluster's configuration, which changes with its members.
    configuration: Option<String>,
    /// The session's `wsrep_sync_wait`.
    sync_wait: u32,
}

impl Session for Mysql {
    const PROTOCOL: Protocol = Protocol::Mysql;

    async fn open(settings: &Rc<Settings>) -> Result<Mysql, OpenError> {
        let (mut session, description) = (Mysql::log_in(settings, true).await?, &settings.description);
        let level = description.isolation.sql();
        let level = level.map(|level| format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}"));
        let own = description.session.iter().map(String::as_str);
        for statement in [DEFAULTS].into_iter().chain(level.as_deref()).chain(own).chain([REQUIRED]) {
            let sent = session.send(statement).await;
            sent.map_err(|error| OpenError::during(&format!("`{statement}` failed"), error))?;
        }
        Ok(session)
    }

    async fn inspect(&mut self) -> Result<Inspection, Error> {
        self.begin().await?;
        let variables: Vec<(String, String)> = self.connection.query(VARIABLES).await?;
        self.send(ROLLBACK).await?;
        let variables = BTreeMap::from_iter(variables);
        let variable = |name: &str| variables.get(name).map(String::as_str);
        if variable("wsrep_on") == Some("ON") {
            let sync_wait = variable("wsrep_sync_wait").and_then(|mask| mask.parse().ok()).unwrap_or(0);
            self.galera = Some(Galera { configuration: self.configuration().await?, sync_wait });
        }
        let found: Vec<(String, Option<String>, Option<String>)> = self.connection.query(TABLES).await?;
        let mut has_tables = true;
        for table in table_names(self.tables) {
            match found.iter().find(|(name, ..)| *name == table) {
                None => has_tables = false,
                Some((_, Some(engine), Some(transactions))) if transactions == "NO" => {
                    return Err(Error::indeterminate(format!(
                        "the table {table} uses the storage engine {engine}, which has no transactions: \
                         drop it, or choose another `database`"
                    )));
                }
                Some(_) => {}
            }
        }
        let level = variable("transaction_isolation").or(variable("tx_isolation")).unwrap_or_default();
        Ok(Inspection {
            version: product(variable("version").unwrap_or_default()),
            isolation: effective(level, variable("tidb_txn_mode")).to_owned(),
            has_tables,
        })
    }

    async fn query(&mut self, sql: &str) -> Result<(Rows, u64), Error> {
        let answer = self.connection.query(sql).await;
        let rows: Vec<Row> = self.checked(answer)?;
        let count = if rows.is_empty() { self.connection.affected_rows() } else { rows.len() as u64 };
        // The text protocol sends every other value as bytes.
        let cell = |value: Value| match value {
            Value::Bytes(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
            _ => None,
        };
        Ok((rows.into_iter().map(|row| row.unwrap().into_iter().map(cell).collect()).collect(), count))
    }

    async fn replication(&mut self) -> Option<Replication> {
        let variables: Vec<(String, String)> = self.connection.query(REPLICATION_VARIABLES).await.ok()?;
        let variables = BTreeMap::from_iter(variables);
        let is_on = |name: &str| variables.get(name).is_some_and(|value| value != "OFF");
        let mut channels: Vec<Row> = Vec::new();
        for statement in REPLICA_STATUS {
            if let Ok(rows) = self.connection.query(statement).await {
                channels = rows;
                break;
            }
        }
        let column =
            |row: &Row, names: [&str; 2]| names.iter().find_map(|name| row.get_opt::<String, _>(*name)?.ok());
        let is_running =
            |row: &&Row| column(row, ["Replica_SQL_Running", "Slave_SQL_Running"]).as_deref() == Some("Yes");
        let sources = channels.iter().filter(is_running);
        Some(Replication {
            server_id: variables.get("server_id")?.clone(),
            sources: sources
                .filter_map(|row| column(row, ["Source_Server_Id", "Master_Server_Id"]))
                .collect(),
            is_read_only: is_on("read_only"),
            refuses_everybody: is_on("super_read_only") || is_on("innodb_read_only"),
        })
    }

    async fn create(&mut self, statements: Vec<String>) -> Result<(), Error> {
        // The default engine may be the one to test (MyRocks, NDB), or one that cannot roll back (MyISAM).
        let transactional = "SELECT 1 FROM information_schema.ENGINES \
                             WHERE ENGINE = @@default_storage_engine AND TRANSACTIONS = 'YES'";
        let transactional: Option<i64> = self.connection.query_first(transactional).await?;
        let engine = if transactional.is_some() { "" } else { " ENGINE = InnoDB" };
        for create in statements {
            self.send(&(create + engine)).await?;
        }
        Ok(())
    }

    fn create_table(table: &str) -> Vec<String> {
        vec![format!(
            "CREATE TABLE IF NOT EXISTS {table} \
             (k VARCHAR(200) COLLATE utf8mb4_bin PRIMARY KEY, i VARCHAR(200) COLLATE utf8mb4_bin NOT NULL, \
             v LONGTEXT COLLATE utf8mb4_bin NOT NULL, INDEX (i)) CHARACTER SET utf8mb4"
        )]
    }

    fn recorder(&mut self) -> &mut Recorder {
        &mut self.recorder
    }

    fn is_closed(&self) -> bool {
        self.is_closed
    }

    fn sql<'s>(table: &str, statement: Statement<'s>) -> Sql<'s> {
        let put = format!("INSERT INTO {table} (k, i, v) VALUES (?, ?, ?) ON DUPLICATE KEY UPDATE");
        let update =
            |appends| format!("UPDATE {table} SET v = {}", if appends { "CONCAT(v, ?)" } else { "?" });
        let (text, parameters) = match statement {
            Statement::SelectForUpdate { key } => {
                (format!("SELECT v FROM {table} WHERE k = ? FOR UPDATE"), vec![key])
            }
            Statement::SelectMoved { places } => {
                (format!("SELECT v FROM {table} WHERE i IN (?, ?, ?)"), places.into())
            }
            Statement::Create { key, value } => {
                (format!("INSERT INTO {table} (k, i, v) VALUES (?, ?, ?)"), vec![key, key, value])
            }
            Statement::Modify { key, value, appends } => (update(appends) + " WHERE k = ?", vec![value, key]),
            Statement::Move { places, to, value, appends } => {
                (update(appends) + ", i = ? WHERE i IN (?, ?, ?)", [&[value, to], &places[..]].concat())
            }
            Statement::Select { column, key } => {
                (format!("SELECT v FROM {table} WHERE {column} = ?"), vec![key])
            }
            Statement::Put { key, value } => (format!("{put} v = VALUES(v)"), vec![key, key, value]),
            Statement::Append { key, text } => {
                (format!("{put} v = CONCAT(v, VALUES(v))"), vec![key, key, text])
            }
            // A row that exists is left as it is: no row counts as affected. TiDB needs a FROM before a WHERE.
            Statement::Insert { key, value } => (
                format!(
                    "INSERT INTO {table} (k, i, v) SELECT ?, ?, ? FROM DUAL \
                     WHERE NOT EXISTS (SELECT 1 FROM {table} WHERE k = ?)"
                ),
                vec![key, key, value, key],
            ),
            Statement::Update { key, from, to } => {
                (format!("UPDATE {table} SET v = ? WHERE k = ? AND v = ?"), vec![to, key, from])
            }
            Statement::Delete { key } => (format!("DELETE FROM {table} WHERE k = ?"), vec![key]),
            Statement::DeleteIf { key, from } => {
                (format!("DELETE FROM {table} WHERE k = ? AND v = ?"), vec![key, from])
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
        let sql = Mysql::sql(table, statement);
        self.recorder.sent(&sql.typed());
        let values = if self.prepare {
            self.connection.exec(sql.text.as_str(), sql.parameters.clone()).await
        } else {
            self.connection.query(sql.inlined(literal)).await
        };
        if sql.text.starts_with("SELECT") {
            return Ok(Effect::of(self.checked(values)?));
        }
        match self.checked(values) {
            Ok(_) => Ok(Effect { value: None, has_changed: self.connection.affected_rows() > 0 }),
            Err(error) if scope == Scope::Alone => Err(self.confirmed(error).await),
            Err(error) => Err(error),
        }
    }

    async fn begin(&mut self) -> Result<(), Error> {
        self.send("START TRANSACTION").await
    }

    async fn commit(&mut self) -> Result<(), Error> {
        let Err(error) = self.send(COMMIT).await else { return Ok(()) };
        Err(self.confirmed(error).await)
    }

    async fn roll_back(&mut self) {
        // A transaction that may still be open ends with its connection.
        self.is_closed |= self.send(ROLLBACK).await.is_err();
    }
}

impl Mysql {
    async fn log_in(settings: &Settings, creates_database: bool) -> Result<Mysql, OpenError> {
        let Settings { host, port, password, description, encryption, .. } = settings;
        let (user, database) = Protocol::Mysql.defaults();
        let user = description.user.as_deref().unwrap_or(user);
        let proxy = settings.proxy().await?;
        let options = OptsBuilder::from_opts(encryption.mysql.clone())
            .ip_or_hostname(host.clone())
            .resolved_ips(proxy.map(|proxy| [proxy.ip()]))
            .tcp_port(proxy.map_or(*port, |proxy| proxy.port()))
            .user(Some(user))
            .pass(password.clone())
            .prefer_socket(false)
            // An update that leaves the value as it was has found its row.
            .client_found_rows(true);
        let database = description.database.as_deref().unwrap_or(database);
        let connection = connect(options, database, creates_database).await;
        let connection = connection.map_err(|error| match refuses_login(&error) {
            true => OpenError::refused(user, &error.into()),
            false => Error::from(error).into(),
        })?;
        let (tables, prepare, recorder) = (description.tables, settings.prepare, Recorder::default());
        Ok(Mysql { connection, tables, prepare, galera: None, is_closed: false, recorder })
    }

    /// A connection for any statements, to a database that must exist.
    pub async fn console(settings: &Settings) -> Result<Mysql, OpenError> {
        let mut session = Mysql::log_in(settings, false).await?;
        session.send(REQUIRED).await?;
        Ok(session)
    }

    async fn send(&mut self, statement: &str) -> Result<(), Error> {
        self.recorder.sent(statement);
        let sent = self.connection.query_drop(statement).await;
        self.checked(sent)
    }

    /// The error of a commit, made indeterminate if a Galera node may have lost its cluster meanwhile.
    ///
    /// A node that loses the primary component after it has sent a write set cannot know whether the others commit
    /// it. It normally reports 1180 then, but 1213 if an applier has also aborted the transaction (`certify_commit()`
    /// in wsrep-lib's `src/transaction.cpp`, `replicate()` in Galera's `galera/src/replicator_smm.cpp`). The server may
    /// then retry a single statement and report the error of that attempt, so this holds for every code.
    async fn confirmed(&mut self, error: Error) -> Error {
        if !error.is_certain || self.has_kept_its_cluster().await == Ok(true) {
            return error;
        }
        // The next connection starts from the new configuration, and with the user's `wsrep_sync_wait`.
        self.is_closed = true;
        let why = "the Galera cluster has changed, so other nodes may have committed the transaction";
        Error::indeterminate(format!("{}; {why}", error.text))
    }

    /// Whether the server is no Galera node, or is in the same primary component as when the session began.
    async fn has_kept_its_cluster(&mut self) -> Result<bool, Error> {
        let Some(galera) = self.galera.take() else { return Ok(true) };
        self.send(ROLLBACK).await?;
        // The status lags behind the cluster. With this setting SHOW first catches up, or fails without a quorum.
        self.send("SET SESSION wsrep_sync_wait = 15").await?;
        let now = self.configuration().await?;
        self.send(&format!("SET SESSION wsrep_sync_wait = {}", galera.sync_wait)).await?;
        let is_same = now.is_some() && now == galera.configuration;
        self.galera = Some(galera);
        Ok(is_same)
    }

    async fn configuration(&mut self) -> Result<Option<String>, Error> {
        let status = self.connection.query_first("SHOW STATUS LIKE 'wsrep_cluster_conf_id'").await?;
        Ok(status.map(|(_, number): (String, String)| number))
    }

    /// Notes that the connection is lost if the server did not answer.
    fn checked<T>(&mut self, answer: mysql_async::Result<T>) -> Result<T, Error> {
        answer.map_err(|error| {
            self.is_closed |= !matches!(error, mysql_async::Error::Server(_));
            Error::from(error)
        })
    }
}

/// A string in hexadecimal, because the way to escape a quoted one depends on the session's `sql_mode`.
fn literal(text: &str) -> String {
    let digits: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("_utf8mb4 X'{digits}'")
}

/// Connects and selects the database. With `creates`, it is created if it does not exist.
async fn connect(options: OptsBuilder, database: &str, creates: bool) -> mysql_async::Result<Conn> {
    const UNKNOWN_DATABASE: u16 = 1049;
    let mut connection = Conn::new(options).await?;
    let name = database.replace('`', "``");
    let select = format!("USE `{name}`");
    match connection.query_drop(&select).await {
        Err(mysql_async::Error::Server(said)) if creates && said.code == UNKNOWN_DATABASE => {
            connection.query_drop(format!("CREATE DATABASE IF NOT EXISTS `{name}`")).await?;
            connection.query_drop(&select).await?;
        }
        selected => selected?,
    }
    Ok(connection)
}

/// The product and its version, from the variable `version`.
fn product(version: &str) -> String {
    match (version.split_once("-MariaDB"), version.split_once("-TiDB-")) {
        (Some((number, _)), _) => format!("MariaDB {number}"),
        (_, Some((_, number))) => format!("TiDB {number}"),
        _ => format!("MySQL {version}"),
    }
}

/// The level that runs when the session's is `level`. TiDB can report any level, but has only READ COMMITTED, in
/// pessimistic transactions, and REPEATABLE READ: <https://docs.pingcap.com/tidb/stable/transaction-isolation-levels>.
fn effective<'l>(level: &'l str, tidb_mode: Option<&str>) -> &'l str {
    match tidb_mode {
        None => level,
        Some(mode) if level == "READ-COMMITTED" && mode.eq_ignore_ascii_case("pessimistic") => level,
        Some(_) => "REPEATABLE-READ",
    }
}

impl From<mysql_async::Error> for Error {
    fn from(error: mysql_async::Error) -> Error {
        match error {
            mysql_async::Error::Server(said) => {
                let advice = if [1290, 1792, 1836].contains(&said.code) { REPLICA_ADVICE } else { "" };
                Error {
                    text: format!("{}: {}{advice}", said.code, said.message),
                    is_certain: is_certain(said.code),
                }
            }
            // The library repeats the kind of the error before its text.
            other => {
                let text = other.to_string().trim_start_matches("Input/output error: ").to_owned();
                Error::indeterminate(tls::in_words(text))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{effective, is_certain, product};

    #[test]
    fn versions_name_their_product() {
        assert_eq!(product("10.11.6-MariaDB-0+deb12u1"), "MariaDB 10.11.6");
        assert_eq!(product("8.0.11-TiDB-v7.5.0"), "TiDB v7.5.0");
        assert_eq!(product("9.6.0"), "MySQL 9.6.0");
    }

    #[test]
    fn tidb_runs_only_the_levels_that_it_has() {
        assert_eq!(effective("SERIALIZABLE", None), "SERIALIZABLE");
        assert_eq!(effective("SERIALIZABLE", Some("pessimistic")), "REPEATABLE-READ");
        assert_eq!(effective("READ-COMMITTED", Some("optimistic")), "REPEATABLE-READ");
        assert_eq!(effective("READ-COMMITTED", Some("pessimistic")), "READ-COMMITTED");
    }

    #[test]
    fn errors_that_do_not_say_what_happened_are_in_doubt() {
        // During the commit, during the rollback, a shutdown, an interruption, Group Replication's rollback,
        // TiDB's outdated schema and timeouts.
        for code in [1180, 1181, 1053, 1317, 1105, 2013, 3101, 8027, 9001, 9002, 9003, 9004, 9005] {
            assert!(!is_certain(code), "{code}");
        }
    }

    #[test]
    fn conflicts_and_refusals_are_certain_failures() {
        for code in [1213, 1205, 1020, 1047, 1062, 1290, 1792, 8002, 8005, 8022, 8028, 8147, 9007] {
            assert!(is_certain(code), "{code}");
        }
    }
}
