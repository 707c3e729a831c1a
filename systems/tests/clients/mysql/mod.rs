//! The client of MySQL's protocol with a real MariaDB on loopback: what errors mean.
//!
//! Skipped if MariaDB is not installed, unless `ELENCHUS_REQUIRE` names it.

mod replicas;
mod sessions;

use crate::described::try_connect;
use crate::requests::{append, assert_not_done, cas, connect, get, no_connection, put, refused, value_of};
use crate::{certificates, cut, needs, ports};
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::NodeId;
use elenchus_core::value::Value;
use elenchus_systems::sql::SqlConnector;
use elenchus_systems::sql::description::{Protocol, SqlDescription};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Uid, User};
use serde_json::json;
use std::os::unix::fs::chown;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;
use tokio::task::LocalSet;

const INSTALL: &str = "/usr/bin/mariadb-install-db";
const SERVER: &str = "/usr/sbin/mariadbd";
/// [`INSTALL`] needs it, but it is in the package of the client.
const PRINT_DEFAULTS: &str = "/usr/bin/my_print_defaults";

/// A server that is shut down at the end of the test.
struct Server {
    process: Child,
    folder: TempDir,
    port: u16,
}

/// A program of MariaDB, as its own user where this process is root's.
fn program(path: &str) -> Command {
    if !Uid::effective().is_root() {
        return Command::new(path);
    }
    let mut command = Command::new("setpriv");
    command.args(["--reuid=mysql", "--regid=mysql", "--clear-groups", path]);
    command
}

impl Server {
    /// `None` if MariaDB is not installed.
    fn start() -> Option<Server> {
        Server::start_with(|_| Some(Vec::new()))
    }

    /// Starts it with the arguments that `prepare` returns for its directory; `None`: something is missing.
    fn start_with(prepare: impl FnOnce(&Path) -> Option<Vec<String>>) -> Option<Server> {
        if !needs::has_server("mariadb", &[SERVER, INSTALL, PRINT_DEFAULTS], "mysql") {
            return None;
        }
        let folder = TempDir::with_prefix("elenchus-my-").expect("a temporary directory");
        if Uid::effective().is_root() {
            let user = User::from_name("mysql").expect("the list of users").expect("the server's user");
            chown(folder.path(), Some(user.uid.as_raw()), None).expect("root may do that");
        }
        let data = format!("--datadir={}", folder.path().join("data").display());
        let users = folder.path().join("users.sql");
        let statements = "CREATE USER elenchus@'%';\nGRANT ALL ON *.* TO elenchus@'%' WITH GRANT OPTION;\n\
                          CREATE USER encrypted@'%' REQUIRE SSL;\nGRANT ALL ON *.* TO encrypted@'%';\n";
        std::fs::write(&users, statements).expect("a file");
        // Servers that share a directory for temporary tables delete each other's tables.
        let temporary = folder.path();
        let made = program(INSTALL)
            .env("TMPDIR", temporary)
            .args(["--no-defaults", "--auth-root-authentication-method=normal", &data])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        assert!(made.expect("the program starts").success());
        let arguments = prepare(folder.path())?;
        let port = ports::listener().local_addr().expect("bound").port();
        let process = program(SERVER)
            .env("TMPDIR", temporary)
            .args(["--no-defaults", &data, "--bind-address=127.0.0.1", &format!("--port={port}")])
            .arg(format!("--socket={}", folder.path().join("socket").display()))
            .arg(format!("--init-file={}", users.display()))
            .args(["--innodb-flush-log-at-trx-commit=0", "--innodb-lock-wait-timeout=1"])
            // With names, clients on this machine are a user without a name, who needs no encryption.
            .arg("--skip-name-resolve")
            .args(arguments)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("MariaDB starts");
        Some(Server { process, folder, port })
    }

    fn connector(&self, isolation: &str) -> SqlConnector {
        self.described(json!({ "isolation": isolation, "user": "elenchus" }))
    }

    fn described(&self, keys: serde_json::Value) -> SqlConnector {
        self.described_at("127.0.0.1", keys)
    }

    fn described_at(&self, host: &str, keys: serde_json::Value) -> SqlConnector {
        let description: SqlDescription = serde_json::from_value(keys).expect("keys");
        let address = format!("{host}:{}", self.port);
        SqlConnector::new(Protocol::Mysql, &description, None, [(NodeId::new("n1"), address)])
    }

    /// A connection without a client of Elenchus.
    async fn connection(&self) -> Conn {
        let address = format!("mysql://elenchus@127.0.0.1:{}/test?prefer_socket=false", self.port);
        Conn::from_url(&address).await.expect("a connection")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = kill(Pid::from_raw(self.process.id() as i32), Signal::SIGKILL);
        let _ = self.process.wait();
    }
}

fn with_server(body: impl AsyncFnOnce(&Server)) {
    with(Server::start(), body);
}

fn with(server: Option<Server>, body: impl AsyncFnOnce(&Server)) {
    let Some(server) = server else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    LocalSet::new().block_on(&runtime, async {
        drop(connect(&server.connector("serializable")).await);
        body(&server).await;
    });
}

async fn assert_effects(client: &mut dyn Client) {
    let done = Outcome::Ok(Response::Done);
    let value = |value| Outcome::Ok(Response::Value(value));
    for (request, expected) in [
        (get("a"), value(Value::Nil)),
        (put("a", 1), done.clone()),
        (put("a", 1), done.clone()),
        (get("a"), value(Value::Int(1))),
        (get("A"), value(Value::Nil)),
        (cas("a", Value::Int(2), Value::Int(3)), refused(Value::Int(1))),
        (cas("a", Value::Int(1), Value::Int(1)), done.clone()),
        (cas("a", Value::Int(1), Value::Int(3)), done.clone()),
        (cas("a", Value::Nil, Value::Int(4)), refused(Value::Int(3))),
        (cas("a", Value::Int(3), Value::Nil), done.clone()),
        (cas("a", Value::Nil, Value::Nil), done.clone()),
        (cas("a", Value::Nil, Value::Int(5)), done.clone()),
        (Request::Delete { key: "a".into() }, done.clone()),
        (get("a"), value(Value::Nil)),
        (append("a'; --", "1 "), done.clone()),
        (append("a'; --", "2 "), done.clone()),
        (get("a'; --"), value(Value::str("1 2 "))),
        (append("?", ""), done.clone()),
        (append("?", r"\' ? $1 é😀"), done),
        (get("?"), value(Value::str(r"\' ? $1 é😀"))),
    ] {
        assert_eq!(client.call(&request).await, expected, "{request:?}");
    }
    // A refusal takes back what was done before it.
    let some = Request::Txn(vec![put("b", 2), cas("c", Value::Int(1), Value::Int(2))]);
    assert_eq!(client.call(&some).await, refused(Value::Nil));
    assert_eq!(value_of(client, "b").await, Value::Nil);
}

#[test]
fn requests_have_the_effects_that_they_name() {
    with_server(async |server| assert_effects(&mut *connect(&server.connector("serializable")).await).await);
}

#[test]
fn statements_are_prepared_unless_the_campaign_says_otherwise() {
    let server = Server::start_with(|_| Some(vec!["--max-prepared-stmt-count=0".into()]));
    with(server, async |server| {
        let connect = async |keys| try_connect("mysql", server.port, keys).await.expect("a client");
        let outcome = connect("user = 'elenchus'").await.call(&get("a")).await;
        assert!(format!("{outcome:?}").contains("max_prepared_stmt_count"), "{outcome:?}");
        assert_effects(&mut *connect("user = 'elenchus'\nprepare = false").await).await;
    });
}

#[test]
fn a_connection_that_breaks_during_the_commit_leaves_the_outcome_in_doubt() {
    with_server(async |server| {
        let description: SqlDescription =
            serde_json::from_value(json!({ "user": "elenchus" })).expect("keys");
        let connect = async |port| {
            let node = (NodeId::new("n1"), format!("127.0.0.1:{port}"));
            connect(&SqlConnector::new(Protocol::Mysql, &description, None, [node])).await
        };
        cut::in_mid_write(server.port, "COMMIT", connect).await;
    });
}

#[test]
fn a_transaction_that_ends_in_a_deadlock_is_not_done() {
    with_server(async |server| {
        let connector = server.connector("repeatable-read");
        let (mut one, mut other) = (connect(&connector).await, connect(&connector).await);
        for round in 0..200 {
            let [x, y] = ["x", "y"].map(|name| format!("{name}{round}"));
            assert!(one.call(&Request::Txn(vec![put(&x, 0), put(&y, 0)])).await.is_ok());
            let first = Request::Txn(vec![put(&x, 1), put(&y, 1)]);
            let second = Request::Txn(vec![put(&y, 2), put(&x, 2)]);
            let (first, second) = tokio::join!(one.call(&first), other.call(&second));
            let Some(aborted) = [&first, &second].into_iter().find(|outcome| !outcome.is_ok()) else {
                continue;
            };
            assert_not_done(aborted, "1213");
            let winner = Value::Int(if first.is_ok() { 1 } else { 2 });
            assert_eq!(
                [value_of(&mut *one, &x).await, value_of(&mut *one, &y).await],
                [winner.clone(), winner]
            );
            return;
        }
        panic!("no deadlock in 200 rounds");
    });
}

/// MariaDB takes back only the statement that waited too long (1205). What the transaction did before must not
/// be committed by a later one of the same connection.
#[test]
fn a_transaction_that_waits_too_long_for_a_lock_leaves_nothing() {
    with_server(async |server| {
        let connector = server.connector("repeatable-read");
        let (mut client, mut observer) = (connect(&connector).await, connect(&connector).await);
        assert!(client.call(&put("locked", 0)).await.is_ok());
        let mut holder = server.connection().await;
        holder.query_drop("START TRANSACTION").await.expect("a transaction");
        for table in 0..3 {
            holder.query_drop(format!("UPDATE elenchus_{table} SET v = 7")).await.expect("a lock");
        }
        let waits = Request::Txn(vec![put("before", 1), put("locked", 1)]);
        assert_not_done(&client.call(&waits).await, "1205");
        holder.query_drop("ROLLBACK").await.expect("the lock is released");
        assert!(client.call(&Request::Txn(vec![put("after", 1)])).await.is_ok());
        let seen = [value_of(&mut *observer, "before").await, value_of(&mut *observer, "after").await];
        assert_eq!(seen, [Value::Nil, Value::Int(1)]);
    });
}

/// MariaDB takes back the whole transaction, so that a COMMIT after the error commits nothing.
#[test]
fn a_row_that_has_changed_since_the_snapshot_ends_the_transaction() {
    with_server(async |server| {
        let (mut one, mut other) = (server.connection().await, server.connection().await);
        for statement in [
            "CREATE TABLE t (k INT PRIMARY KEY, v INT)",
            "INSERT INTO t VALUES (1, 1)",
            "SET SESSION innodb_snapshot_isolation = ON",
            "START TRANSACTION",
            "INSERT INTO t VALUES (2, 1)",
            "SELECT v FROM t",
        ] {
            one.query_drop(statement).await.expect(statement);
        }
        other.query_drop("UPDATE t SET v = 2 WHERE k = 1").await.expect("no lock is held");
        match one.query_drop("UPDATE t SET v = 3 WHERE k = 1").await {
            Err(Error::Server(error)) => assert_eq!(error.code, 1020, "{error}"),
            other => panic!("{other:?}"),
        }
        one.query_drop("COMMIT").await.expect("there is no transaction");
        let rows: Vec<(i64, i64)> = other.query("SELECT k, v FROM t").await.expect("the table");
        assert_eq!(rows, [(1, 2)]);
    });
}

#[test]
fn encrypted_connections_check_what_they_are_told_to() {
    let server = Server::start_with(|folder| {
        let file = |option: &str, name: &str| format!("--ssl-{option}={}", folder.join(name).display());
        certificates::create(folder).then(|| vec![file("cert", "server.pem"), file("key", "server.key")])
    });
    with(server, async |server| {
        let (ca, other) = (server.folder.path().join("ca.pem"), server.folder.path().join("other.pem"));
        // This user is refused over a connection that is not encrypted.
        assert!(no_connection(&server.described(json!({ "user": "encrypted" }))).await.contains("1045"));
        for keys in [
            json!({ "user": "encrypted", "tls": "require" }),
            json!({ "user": "encrypted", "tls": "verify", "tls-ca": ca }),
        ] {
            let mut client = connect(&server.described(keys)).await;
            assert!(client.call(&put("a", 1)).await.is_ok());
        }
        for (host, ca, expected) in [
            ("127.0.0.1", json!(other), "certificate was rejected: unable to get"),
            ("127.0.0.1", json!(null), "certificate was rejected: unable to get"),
            ("localhost", json!(ca), "certificate was rejected: hostname mismatch"),
        ] {
            let keys = json!({ "user": "encrypted", "tls": "verify", "tls-ca": ca });
            let why = no_connection(&server.described_at(host, keys)).await;
            assert!(why.contains(expected), "{why}");
        }
    });
}

#[test]
fn a_server_without_tls_is_refused_if_tls_is_required() {
    with_server(async |server| {
        let why = no_connection(&server.described(json!({ "user": "elenchus", "tls": "require" }))).await;
        assert!(why.starts_with("the server does not support TLS"), "{why}");
    });
}
