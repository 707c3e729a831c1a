//! The client with real servers on loopback. Skipped without `redis-server`.

#[path = "../../tests/clients/cut.rs"]
mod cut;

use super::*;
use crate::sql::tests::{needs, ports};
use elenchus_core::value::Value;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::LocalSet;

struct Server {
    process: Child,
    address: String,
    _data: TempDir,
}

impl Server {
    async fn start(options: &[&str]) -> Server {
        let data = TempDir::with_prefix("elenchus-redis-").unwrap();
        let address = ports::listener().local_addr().unwrap();
        let process = Command::new("redis-server")
            .args(["--bind", "127.0.0.1", "--port", &address.port().to_string(), "--save", ""])
            .args(options)
            .current_dir(data.path())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        // A process that another test is just starting may still hold the listener, which accepts and then resets.
        let answers = async || {
            let mut stream = TcpStream::connect(address).await?;
            stream.write_all(b"PING\r\n").await?;
            stream.read_u8().await
        };
        while answers().await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Server { process, address: address.to_string(), _data: data }
    }

    async fn run(&self, command: &str) {
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        stream.write_all(format!("{command}\r\n").as_bytes()).await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'+', "{command}");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn with_redis(test: impl Future<Output = ()>) {
    if needs::in_path("redis-server").is_none() {
        return needs::skip("redis", "redis-server is not in PATH");
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let limited = async { tokio::time::timeout(Duration::from_secs(120), test).await };
    LocalSet::new().block_on(&runtime, limited).expect("the test hangs");
}

#[test]
fn a_server_that_could_evict_other_keys_is_refused() {
    with_redis(async {
        let server = Server::start(&["--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lfu"]).await;
        let spares = async |may_evict| {
            let nodes = [(NodeId::new("n1"), Endpoint::direct(server.address.clone()))].into();
            RedisConnector { nodes, login: None, may_evict }.spares_other_keys("qa/").await
        };
        server.run("SET qa/0123456789ab/r0 1").await;
        assert_eq!(spares(false).await, Ok(()));
        server.run("SET qa/mine 1").await;
        assert!(spares(false).await.is_err());
        server.run("RENAME qa/mine basket").await;
        assert!(spares(false).await.is_err_and(|why| why.0.contains("allkeys-lfu")));
        assert_eq!(spares(true).await, Ok(()));
        server.run("CONFIG SET maxmemory-policy noeviction").await;
        assert_eq!(spares(false).await, Ok(()));
        server.run("ACL SETUSER default -info").await;
        assert!(spares(false).await.is_err_and(|why| why.0.contains("may evict")));
    });
}

/// A client of the first of these nodes.
async fn connect(addresses: &[&str], login: Option<Login>) -> Result<Box<dyn Client>, Cause> {
    let node = |address: &&str| (NodeId::new(address), Endpoint::direct(address.to_string()));
    let connector = RedisConnector {
        nodes: addresses.iter().map(node).collect(),
        login: login.map(Rc::new),
        may_evict: false,
    };
    connector.connect(&NodeId::new(addresses[0]), Process(0)).await
}

fn get(key: &str) -> Request {
    Request::Get { key: key.into() }
}

fn append(key: &str, text: &str) -> Request {
    Request::Append { key: key.into(), text: text.into() }
}

fn cas(key: &str, from: Value, to: Value) -> Request {
    Request::Cas { key: key.into(), from, to }
}

fn found(value: Value) -> Outcome<Response> {
    Outcome::Ok(Response::Value(value))
}

#[track_caller]
fn assert_not_done(outcome: Outcome<Response>, reason: &str) {
    assert!(
        matches!(&outcome, Outcome::Fail(Failure::NotDone(why)) if why.0.contains(reason)),
        "{outcome:?}"
    );
}

#[test]
fn a_transaction_sees_its_own_writes_and_a_refused_one_changes_nothing() {
    with_redis(async {
        let server = Server::start(&[]).await;
        let mut client = connect(&[&server.address], None).await.unwrap();
        let (empty, xy) = (Value::str(""), Value::str("xy"));
        let steps =
            vec![get("a"), append("a", "x"), append("a", "y"), get("a"), cas("b", Value::Nil, empty.clone())];
        let (read, done) = (Response::Value, || Response::Done);
        let responses = vec![read(Value::Nil), done(), done(), read(xy.clone()), done()];
        assert_eq!(client.call(&Request::Txn(steps)).await, Outcome::Ok(Response::Txn(responses)));

        // Empty text is not an absent key.
        let steps = vec![Request::Delete { key: "a".into() }, cas("b", Value::Nil, Value::Int(1))];
        assert_eq!(
            client.call(&Request::Txn(steps)).await,
            Outcome::Fail(Failure::Refused(Some(read(empty))))
        );
        assert_eq!(client.call(&cas("a", xy, Value::Nil)).await, Outcome::Ok(Response::Done));
        assert_eq!(client.call(&get("a")).await, found(Value::Nil));
    });
}

#[test]
fn a_write_that_is_cut_is_indeterminate_and_not_repeated() {
    with_redis(async {
        let server = Server::start(&[]).await;
        let port = server.address.rsplit_once(':').unwrap().1.parse().unwrap();
        let client = async |port: u16| connect(&[&format!("127.0.0.1:{port}")], None).await.unwrap();
        cut::in_mid_write(port, "EVAL", client).await;
    });
}

#[test]
fn a_replica_is_never_read() {
    with_redis(async {
        let (old, new) = (Server::start(&[]).await, Server::start(&[]).await);
        let nodes = [old.address.as_str(), &new.address];
        let (mut reader, mut writer) =
            (connect(&nodes, None).await.unwrap(), connect(&nodes, None).await.unwrap());
        assert!(writer.call(&append("k", "stale")).await.is_ok());
        // A primary that never replies, so that the replica keeps its data.
        let silent = ports::listener();
        old.run(&format!("REPLICAOF 127.0.0.1 {}", silent.local_addr().unwrap().port())).await;

        assert_not_done(reader.call(&get("k")).await, "has become a replica");
        assert_not_done(writer.call(&cas("new", Value::Nil, Value::Int(1))).await, "READONLY");
        let mut reader = connect(&nodes, None).await.unwrap();
        assert_eq!(reader.call(&get("k")).await, found(Value::Nil));
        let alone = connect(&nodes[..1], None).await.err().unwrap();
        assert!(alone.0.contains("is a replica"), "{alone}");

        old.run("REPLICAOF NO ONE").await;
        tokio::time::sleep(REDIRECT_MAX).await;
        assert_eq!(reader.call(&get("k")).await, found(Value::str("stale")), "it returns to its own node");
    });
}

#[test]
fn only_errors_before_the_first_write_are_failures() {
    with_redis(async {
        let server = Server::start(&[]).await;
        server.run("ACL SETUSER tester on >secret ~* +@all -@dangerous -del").await;
        let login = |password: &str| Some(Login { user: Some("tester".into()), password: password.into() });
        let wrong = connect(&[&server.address], login("guess")).await.err().unwrap();
        assert!(wrong.0.starts_with("WRONGPASS"), "{wrong}");

        let mut client = connect(&[&server.address], login("secret")).await.unwrap();
        let halfway =
            client.call(&Request::Txn(vec![append("a", "x"), Request::Delete { key: "b".into() }])).await;
        assert!(halfway.is_info(), "{halfway:?}");
        server.run("CONFIG SET min-replicas-to-write 1").await;
        assert_not_done(client.call(&append("a", "y")).await, "NOREPLICAS");
        assert_not_done(client.call(&Request::Txn(vec![append("a", "z")])).await, "NOREPLICAS");
        assert_eq!(client.call(&get("a")).await, found(Value::str("x")));
    });
}
