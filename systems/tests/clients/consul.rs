//! The Consul client with a real server on loopback, which requires TLS and an ACL token.
//!
//! Skipped if Consul is not installed, unless `ELENCHUS_REQUIRE` names it.

use crate::{certificates, needs, ports};
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::fault::ConnectionFault;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::random::Seed;
use elenchus_core::system::System;
use elenchus_core::value::Value;
use elenchus_systems::described::{DescribedSystem, LocalHost, Placement};
use elenchus_systems::proxy::ConnectionProxy;
use serde_json::json;
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::task::LocalSet;

const TOKEN: &str = "5c1bd1f4-6a3e-4d0a-9d52-0f6b7a1c2e33";

/// A server that is killed at the end of the test.
struct Server {
    process: Child,
    directory: TempDir,
    port: u16,
}

impl Server {
    /// `None` if a program is missing.
    fn start() -> Option<Server> {
        let program = needs::find("consul")?;
        let directory = TempDir::with_prefix("elenchus-consul-").unwrap();
        certificates::create(directory.path()).then_some(())?;
        let listeners = [(); 3].map(|()| ports::listener());
        let [port, server, gossip] = listeners.map(|listener| listener.local_addr().unwrap().port());
        let settings = json!({
            "ports": {
                "https": port, "server": server, "serf_lan": gossip,
                "http": -1, "serf_wan": -1, "dns": -1, "grpc": -1,
            },
            "cert_file": "server.pem",
            "key_file": "server.key",
            "acl": { "enabled": true, "default_policy": "deny", "tokens": { "master": TOKEN, "agent": TOKEN } },
            "connect": { "enabled": false },
            "disable_update_check": true,
        });
        std::fs::write(directory.path().join("consul.json"), settings.to_string()).unwrap();
        let mut command = Command::new(program);
        command.args(["agent", "-dev", "-node=n1", "-config-file=consul.json"]).current_dir(&directory);
        Some(Server { process: command.stdout(Stdio::null()).spawn().unwrap(), directory, port })
    }

    fn system(&self, token: &str) -> DescribedSystem {
        let directory = self.directory.path();
        let client = json!({ "kind": "consul", "password": token, "tls": "verify", "tls-ca": directory.join("ca.pem") });
        let description =
            json!({ "command": ["consul"], "ports": { "client": self.port }, "client": client });
        let placement = Placement {
            node: n1(),
            address: "127.0.0.1".into(),
            host: Rc::new(LocalHost),
            folder: directory.into(),
            output: directory.join("output.log"),
            client_log: directory.join("client.log"),
        };
        DescribedSystem::from_description(serde_json::from_value(description).unwrap(), vec![placement])
            .unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs `body` with a client of a server that grants locks, which is the last thing it becomes able to do.
fn with_consul(body: impl AsyncFnOnce(&mut dyn Client, &Server)) {
    let Some(server) = Server::start() else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let (system, began) = (server.system(TOKEN), Instant::now());
        for attempt in 0.. {
            let last = match system.connector().connect(&n1(), Process(0)).await {
                Ok(mut client) => match client.call(&lock(&format!("ready{attempt}"), 60, 5)).await {
                    Outcome::Ok(_) => return body(&mut *client, &server).await,
                    other => format!("{other:?}"),
                },
                Err(why) => why.to_string(),
            };
            assert!(began.elapsed() < Duration::from_secs(60), "Consul is not ready: {last}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
}

fn n1() -> NodeId {
    NodeId::new("n1")
}

async fn connect(system: &DescribedSystem) -> Box<dyn Client> {
    system.connector().connect(&n1(), Process(1)).await.unwrap()
}

fn get(key: &str) -> Request {
    Request::Get { key: key.into() }
}

fn put(key: &str, n: i64) -> Request {
    Request::Put { key: key.into(), value: Value::Int(n) }
}

fn lock(key: &str, ttl_s: u64, wait_s: u64) -> Request {
    Request::Lock { key: key.into(), ttl: Duration::from_secs(ttl_s), wait: Duration::from_secs(wait_s) }
}

#[track_caller]
fn assert_not_done(outcome: Outcome<Response>, reason: &str) {
    match outcome {
        Outcome::Fail(Failure::NotDone(why)) => assert!(why.to_string().contains(reason), "{why}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_transaction_is_atomic_and_sees_only_its_own_keys() {
    with_consul(async |client, _| {
        let cas = |key: &str, from, to| Request::Cas { key: key.into(), from, to };
        let (one, nil) = (Response::Value(Value::Int(1)), Response::Value(Value::Nil));
        let txn = Request::Txn(vec![put("a b?", 1), cas("ab", Value::Nil, Value::str("")), get("a b?")]);
        let answers = vec![Response::Done, Response::Done, one.clone()];
        assert_eq!(client.call(&txn).await, Outcome::Ok(Response::Txn(answers)));

        let txn = Request::Txn(vec![put("a b?", 9), cas("ab", Value::Nil, Value::Int(9))]);
        let empty = Response::Value(Value::str(""));
        assert_eq!(client.call(&txn).await, Outcome::Fail(Failure::Refused(Some(empty))));
        assert_eq!(client.call(&get("a b?")).await, Outcome::Ok(one.clone()));

        let txn = Request::Txn(vec![get("a"), get("a b?")]);
        assert_eq!(client.call(&txn).await, Outcome::Ok(Response::Txn(vec![nil.clone(), one])));
        assert!(client.call(&cas("a b?", Value::Int(1), Value::Nil)).await.is_ok());
        assert_eq!(client.call(&get("a b?")).await, Outcome::Ok(nil));

        let txn = Request::Txn((0..129).map(|n| put(&format!("many{n}"), n)).collect());
        assert_not_done(client.call(&txn).await, "too many operations");
    });
}

#[test]
fn refusals_of_the_server_are_failures_with_their_reason() {
    with_consul(async |client, server| {
        assert_not_done(client.call(&lock("short", 2, 30)).await, "session_ttl_min");
        assert!(client.call(&lock("held", 60, 30)).await.is_ok());
        let mut second = connect(&server.system(TOKEN)).await;
        assert!(matches!(second.call(&lock("held", 60, 1)).await, Outcome::Fail(_) | Outcome::Info(_)));

        assert!(client.call(&put("k", 1)).await.is_ok());
        for (token, reason) in [("", "Permission denied"), ("wrong", "ACL not found")] {
            let mut stranger = connect(&server.system(token)).await;
            assert_not_done(stranger.call(&put("k", 2)).await, reason);
            // A key that the token may not read must not look absent.
            assert_not_done(stranger.call(&get("k")).await, reason);
            assert_not_done(stranger.call(&Request::Txn(vec![get("k"), get("l")])).await, reason);
        }
    });
}

#[test]
fn a_write_whose_connection_is_cut_is_indeterminate_and_not_sent_again() {
    with_consul(async |reader, server| {
        let proxy = ConnectionProxy::start(Seed(1)).unwrap();
        let system = server.system(TOKEN).with_proxy(&proxy).unwrap();
        let keys: Vec<String> = (0..12).map(|n| format!("cut{n}")).collect();
        for (n, key) in keys.iter().enumerate() {
            let mut client = connect(&system).await;
            assert!(client.call(&get(key)).await.is_ok());
            proxy.disrupt(&n1(), Some(ConnectionFault::Reset { percent: 100 })).await;
            let write = match n % 2 {
                0 => put(key, 1),
                _ => Request::Txn(vec![put(key, 1), put("other", 1)]),
            };
            let outcome = client.call(&write).await;
            assert!(outcome.is_info(), "{outcome:?}");
            assert_eq!(proxy.disrupt(&n1(), None).await.count, 1, "requests that the proxy saw");
        }
        // The proxy delivers half of the requests before it resets the connection.
        let (all, began) = (Request::Txn(keys.iter().map(|key| get(key)).collect()), Instant::now());
        let written = Response::Value(Value::Int(1));
        while !matches!(reader.call(&all).await, Outcome::Ok(Response::Txn(seen)) if seen.contains(&written))
        {
            assert!(began.elapsed() < Duration::from_secs(30), "no write took effect");
        }
    });
}
