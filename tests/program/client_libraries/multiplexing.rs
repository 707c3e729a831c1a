//! Elenchus's side of a program that serves many connections.

use super::{has_toolchain, source};
use elenchus_core::client::{Client, Connector, Request, Response};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_systems::exec::{ExecConnector, Node, Program};
use std::time::Duration;
use tokio::time::timeout;

/// `get` evaluates its key.
const CLIENT: &str = "
import os, sys, threading
sys.path.append(sys.argv[1])
import elenchus
gate = threading.Event()
class Evaluator(elenchus.Client):
    survives_info = True
    def get(self, key): return eval(key)
    def lock(self, key, ttl, wait): return 1
elenchus.serve(Evaluator)";

fn with_connector(test: impl AsyncFnOnce(ExecConnector)) {
    if !has_toolchain("python") {
        return;
    }
    let command = ["python3", "-Bc", CLIENT, source("clients/python").to_str().unwrap()].map(String::from);
    let node = Node { name: "n1".into(), ip: "127.0.0.1".into(), addresses: Default::default() };
    let connector =
        ExecConnector::new(vec![Program { command: command.into(), node, log: None }], Vec::new());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(test(connector.with_start_limit(Duration::from_secs(60))));
}

async fn open(connector: &ExecConnector) -> Box<dyn Client> {
    connector.connect(&NodeId::new("n1"), Process(0)).await.unwrap()
}

async fn evaluate(client: &mut Box<dyn Client>, code: &str) -> Outcome<Response> {
    client.call(&Request::Get { key: code.into() }).await
}

async fn give_up(client: &mut Box<dyn Client>, code: &str) {
    assert!(timeout(Duration::from_millis(200), evaluate(client, code)).await.is_err());
}

#[test]
fn connections_that_open_at_once_share_a_process() {
    with_connector(async |connector| {
        let process = async |_| evaluate(&mut open(&connector).await, "os.getpid()").await;
        let mut processes = futures_util::future::join_all((0..50).map(process)).await;
        processes.dedup();
        assert!(matches!(processes[..], [Outcome::Ok(_)]), "{processes:?}");
    });
}

#[test]
fn a_late_answer_is_credited_to_no_other_request() {
    with_connector(async |connector| {
        let mut slow = open(&connector).await;
        give_up(&mut slow, "gate.wait() and 1").await;
        let mut other = open(&connector).await;
        let answers = tokio::join!(evaluate(&mut slow, "2"), evaluate(&mut other, "gate.set() or 3"));
        assert_eq!(answers, [2, 3].map(|it| Outcome::Ok(Response::Value(Value::Int(it)))).into());
    });
}

#[test]
fn all_open_operations_of_a_process_that_dies_are_indeterminate() {
    with_connector(async |connector| {
        let mut waiting = open(&connector).await;
        let mut dying = open(&connector).await;
        let (first, second) =
            tokio::join!(evaluate(&mut waiting, "gate.wait()"), evaluate(&mut dying, "os._exit(3)"));
        assert!(first.is_info() && second.is_info() && !waiting.survives_info(), "{first:?} {second:?}");
        assert!(evaluate(&mut open(&connector).await, "1").await.is_ok());
    });
}

#[test]
fn a_process_that_is_stuck_as_a_whole_is_replaced() {
    with_connector(async |connector| {
        let Outcome::Ok(Response::Value(Value::Int(process))) =
            evaluate(&mut open(&connector).await, "os.getpid()").await
        else {
            panic!("no process id")
        };
        crate::common::live::signal(process as u32, nix::sys::signal::Signal::SIGSTOP);
        let impatient = connector.clone().with_start_limit(Duration::from_millis(100));
        assert!(impatient.connect(&NodeId::new("n1"), Process(1)).await.is_err());
        assert!(evaluate(&mut open(&connector).await, "1").await.is_ok());
    });
}

#[test]
fn a_connection_survives_info_unless_it_may_hold_a_lock() {
    with_connector(async |connector| {
        let mut client = open(&connector).await;
        assert!(evaluate(&mut client, "1 / 0").await.is_info() && client.survives_info());
        assert!(
            client
                .call(&Request::Lock { key: "l".into(), ttl: Duration::ZERO, wait: Duration::ZERO })
                .await
                .is_ok()
        );
        assert!(evaluate(&mut client, "1 / 0").await.is_info() && !client.survives_info());
    });
}
