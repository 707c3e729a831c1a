//! The ZooKeeper client with a real server on loopback.
//!
//! Skipped without Debian's package, unless `ELENCHUS_REQUIRE` names `zookeeper`.

use crate::described::try_connect;
use crate::{needs, ports};
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use std::cell::{Cell, RefCell};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{LocalSet, spawn_local};

const JAR: &str = "/usr/share/java/zookeeper.jar";
/// Longer than any step takes on a loaded machine.
const LONG: Duration = Duration::from_secs(60);

/// A server that is killed at the end of the test.
struct Server {
    process: Child,
    _data: TempDir,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs `body` with the port of a new server.
fn with_server(body: impl AsyncFnOnce(u16)) {
    if !Path::new(JAR).exists() {
        return needs::skip("zookeeper", &format!("{JAR} is not installed"));
    }
    let data = TempDir::with_prefix("elenchus-zookeeper-").expect("a temporary directory");
    let port = ports::listener().local_addr().expect("bound").port();
    let config = format!(
        "dataDir=./data\nclientPortAddress=127.0.0.1\nclientPort={port}\nmaxSessionTimeout={}\nforceSync=no\n\
         tickTime=500\npreAllocSize=1024\nadmin.enableServer=false\n4lw.commands.whitelist=wchs\n",
        LONG.as_millis()
    );
    std::fs::write(data.path().join("zoo.cfg"), config).expect("the directory is writable");
    let process = Command::new("java")
        .args(["-cp", JAR, "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"])
        .args(["org.apache.zookeeper.server.ZooKeeperServerMain", "./zoo.cfg"])
        .current_dir(data.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("java starts");
    let _server = Server { process, _data: data };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    LocalSet::new().block_on(&runtime, body(port));
}

async fn connect(port: u16, keys: &str) -> Box<dyn Client> {
    let began = Instant::now();
    loop {
        match try_connect("zookeeper", port, keys).await {
            Ok(client) => return client,
            Err(why) => assert!(began.elapsed() < LONG, "no connection: {why}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn get(key: &str) -> Request {
    Request::Get { key: key.into() }
}

fn put(key: &str, value: Value) -> Request {
    Request::Put { key: key.into(), value }
}

fn cas(key: &str, from: Value, to: Value) -> Request {
    Request::Cas { key: key.into(), from, to }
}

fn saw(value: Value) -> Outcome<Response> {
    Outcome::Ok(Response::Value(value))
}

#[track_caller]
fn assert_not_done(outcome: &Outcome<Response>, reason: &str) {
    assert!(matches!(outcome, Outcome::Fail(Failure::NotDone(why)) if why.0.contains(reason)), "{outcome:?}");
}

/// What a relay does with the write that contains [`MARK`].
#[derive(Clone)]
enum Trap {
    LoseRequest,
    LoseReply,
    /// Lets another client execute these requests first.
    Overtake(Vec<Request>),
    /// Loses the reply to each request that names the first znode of a lock's queue, whatever [`MARK`] says.
    LoseWatch,
}

const MARK: &str = "marked";
const FIRST_CONTENDER: &str = "/n0000000000";

/// Relays connections to a server. Returns its port, and how many marked writes it has seen.
async fn relay(server: u16, trap: Trap) -> (u16, Rc<Cell<u32>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (port, count) = (listener.local_addr().expect("bound").port(), Rc::new(Cell::new(0)));
    let seen = count.clone();
    spawn_local(async move {
        while let Ok((client, _)) = listener.accept().await {
            spawn_local(forward(client, server, trap.clone(), seen.clone()));
        }
    });
    (port, count)
}

/// A request or a reply, with the length that precedes it.
async fn read_message(from: &mut OwnedReadHalf) -> std::io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    let mut message = [&length.to_be_bytes()[..], &vec![0; length as usize]].concat();
    from.read_exact(&mut message[4..]).await?;
    Ok(message)
}

/// The number of a request, which its reply repeats.
fn xid(message: &[u8]) -> i32 {
    i32::from_be_bytes(message[4..8].try_into().expect("four bytes"))
}

/// Cuts the connection only when the `lost` reply arrives: ZooKeeper drops the queued requests of a closed connection.
async fn forward_replies(
    mut from_server: OwnedReadHalf,
    mut to_client: OwnedWriteHalf,
    lost: Rc<Cell<Option<i32>>>,
) -> std::io::Result<()> {
    loop {
        let reply = read_message(&mut from_server).await?;
        if lost.get() == Some(xid(&reply)) {
            return Ok(());
        }
        to_client.write_all(&reply).await?;
    }
}

async fn forward(client: TcpStream, port: u16, trap: Trap, seen: Rc<Cell<u32>>) -> std::io::Result<()> {
    let (mut from_client, to_client) = client.into_split();
    let (from_server, mut to_server) = TcpStream::connect(("127.0.0.1", port)).await?.into_split();
    let lost = Rc::new(Cell::new(None));
    let replies = spawn_local(forward_replies(from_server, to_client, lost.clone()));
    let mark = if let Trap::LoseWatch = trap { FIRST_CONTENDER } else { MARK };
    while let Ok(request) = read_message(&mut from_client).await {
        if request.windows(mark.len()).any(|bytes| bytes == mark.as_bytes()) {
            seen.set(seen.get() + 1);
            match &trap {
                Trap::LoseRequest => break,
                Trap::LoseReply | Trap::LoseWatch => lost.set(Some(xid(&request))),
                Trap::Overtake(requests) => {
                    let mut other = connect(port, "").await;
                    for request in requests {
                        assert!(other.call(request).await.is_ok());
                    }
                }
            }
        }
        to_server.write_all(&request).await?;
    }
    replies.abort();
    Ok(())
}

#[test]
fn a_write_whose_connection_is_cut_is_indeterminate_and_sent_once() {
    with_server(async |server| {
        let (old, new) = (Value::Int(1), Value::str(MARK));
        for (trap, after) in [(Trap::LoseRequest, &old), (Trap::LoseReply, &new)] {
            for write in [put("k", new.clone()), cas("k", old.clone(), new.clone())] {
                assert!(connect(server, "").await.call(&put("k", old.clone())).await.is_ok());
                let (port, seen) = relay(server, trap.clone()).await;
                let mut client = connect(port, "").await;
                let outcome = client.call(&write).await;
                assert!(outcome.is_info(), "{outcome:?}");
                // The same client works again, once it has reconnected.
                let began = Instant::now();
                while client.call(&get("k")).await != saw(after.clone()) {
                    assert!(began.elapsed() < LONG, "the key is not {after}");
                }
                assert_eq!(seen.get(), 1);
            }
        }
    });
}

#[test]
fn a_cas_is_refused_only_with_a_value_that_differs() {
    with_server(async |server| {
        let (one, two) = (Value::Int(1), Value::Int(2));
        let overtaken = async |key, others| {
            assert!(connect(server, "").await.call(&put(key, one.clone())).await.is_ok());
            let (port, _) = relay(server, Trap::Overtake(others)).await;
            connect(port, "reads = 'plain'").await.call(&cas(key, one.clone(), Value::str(MARK))).await
        };
        let refused = Outcome::Fail(Failure::Refused(Some(Response::Value(two.clone()))));
        // If the znode were deleted, the new one would have the version that the CAS has read.
        let recreate = vec![Request::Delete { key: "a".into() }, put("a", two.clone())];
        assert_eq!(overtaken("a", recreate).await, refused);
        assert_not_done(&overtaken("b", vec![put("b", one.clone())]).await, "conflict");

        // A transaction also depends on the keys that it found absent.
        let (port, _) = relay(server, Trap::Overtake(vec![put("c", two.clone())])).await;
        let mut client = connect(port, "reads = 'sync'").await;
        assert_not_done(
            &client.call(&Request::Txn(vec![get("c"), put("d", Value::str(MARK))])).await,
            "conflict",
        );
        let read = client.call(&Request::Txn(["a", "b", "d"].map(get).into())).await;
        assert_eq!(read, Outcome::Ok(Response::Txn([two, one, Value::Nil].map(Response::Value).into())));
    });
}

#[test]
fn a_login_protects_its_znodes_and_a_lease_is_never_shortened() {
    with_server(async |server| {
        let login = |password: &str| format!("root = '/a/b'\nuser = 'u'\npassword = '{password}'");
        let mut client = connect(server, &login("right")).await;
        assert!(client.call(&put("k", Value::str(""))).await.is_ok());
        assert_eq!(client.call(&get("k")).await, saw(Value::str("")));
        for keys in [login("wrong"), "root = '/a/b'".into()] {
            let why = try_connect("zookeeper", server, &keys).await.err().expect("it is refused");
            assert_eq!(why.0, "/a/b: not authorized");
        }
        let lock = Request::Lock { key: "l".into(), ttl: 2 * LONG, wait: LONG };
        assert_not_done(&client.call(&lock).await, "maxSessionTimeout");
    });
}

#[test]
fn a_waiter_keeps_its_place_when_the_reply_to_its_watch_is_lost() {
    let lock = Request::Lock { key: "l".into(), ttl: LONG, wait: LONG };
    with_server(async |server| {
        let mut holder = connect(server, "").await;
        assert!(holder.call(&lock).await.is_ok());
        let (port, watches) = relay(server, Trap::LoseWatch).await;
        let mut waiter = connect(port, "").await;
        let release = async {
            while watches.get() < 2 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            assert!(holder.call(&Request::Unlock { key: "l".into() }).await.is_ok());
            std::future::pending().await
        };
        let granted = tokio::select! {
            granted = waiter.call(&lock) => granted,
            never = release => never,
        };
        assert!(granted.is_ok() && watches.get() >= 2, "{granted:?}");
    });
}

/// Waits until the server has a watch.
async fn await_watch(port: u16) {
    let began = Instant::now();
    loop {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the server runs");
        stream.write_all(b"wchs").await.expect("the server reads");
        let mut summary = String::new();
        stream.read_to_string(&mut summary).await.expect("the server answers");
        if summary.contains("Total watches:1") {
            return;
        }
        assert!(began.elapsed() < LONG, "{summary}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn a_lock_outlasts_its_connection_and_ends_with_its_session() {
    const TTL: Duration = Duration::from_secs(4);
    let lock = |wait| Request::Lock { key: "l".into(), ttl: TTL, wait };
    with_server(async |server| {
        let mut other = connect(server, "").await;
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        let links = Rc::new(RefCell::new(tokio::task::JoinSet::new()));
        let cut = || links.borrow_mut().abort_all();
        let accepted = links.clone();
        let relay = spawn_local(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                accepted.borrow_mut().spawn_local(async move {
                    let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
                    tokio::io::copy_bidirectional(&mut client, &mut server).await
                });
            }
        });
        let mut relayed = connect(port, "").await;

        // A waiter loses its watch with its connection, and must still notice the release.
        assert!(other.call(&lock(LONG)).await.is_ok());
        let (acquire, unlock) = (lock(LONG), Request::Unlock { key: "l".into() });
        let (granted, released) = tokio::join!(relayed.call(&acquire), async {
            await_watch(server).await;
            cut();
            other.call(&unlock).await
        });
        assert!(granted.is_ok() && released.is_ok(), "{granted:?}, {released:?}");

        cut();
        assert_not_done(&other.call(&lock(2 * TTL)).await, "not granted");

        relay.abort();
        cut();
        assert!(other.call(&lock(LONG)).await.is_ok());
        let late = relayed.call(&unlock).await;
        assert!(late.is_info(), "{late:?}");
    });
}
