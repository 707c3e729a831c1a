//! The calls of real clients, as the history and the report list them.

use super::{Ended, Project};
use crate::common::live::User;
use crate::common::{events, is_here};

/// The calls of the latest trial, each as `caller: name, requests, replies with a value`.
fn calls(project: &Project) -> Vec<String> {
    let mut notes = events(&project.store.latest());
    notes.retain(|event| event["f"] == "application-call");
    let line = |note: &serde_json::Value| {
        let [caller, name, requests, values] = ["caller", "name", "requests", "values"]
            .map(|field| note["value"][field].as_str().expect("a field"));
        format!("{caller}: {name}, {requests}, {values}")
    };
    notes.iter().map(line).collect()
}

#[test]
fn the_calls_of_a_command_and_its_worker_are_told_apart_and_have_no_values() {
    let Some(project) = Project::new(User::Myself).filter(|_| is_here("redis-server")) else { return };
    let mut trial = project
        .command("test --system redis --worker 'redis-cli -u $REDIS_URL blpop jobs 0; sleep 600' -- sh -c");
    trial.arg(
        "for n in 1 2; do redis-cli -u $REDIS_URL set order:$n hunter$n; done; redis-cli -u $REDIS_URL lpush jobs hunter3; \
         until redis-cli -u $REDIS_URL llen jobs | grep -qx 0; do sleep 0.1; done",
    );
    Ended::of(&mut trial).expect(0, &[]);
    let calls = calls(&project);
    assert_eq!(calls[..2], ["command: SET order:#, 2, 2", "command: LPUSH jobs, 1, 1"]);
    assert_eq!(calls.last().expect("a call"), "worker: BLPOP jobs, 1, 1");
    let page = std::fs::read_to_string(project.store.latest().join("report/index.html")).expect("a report");
    assert!(page.contains("<code>SET order:#</code>"));
}

#[test]
fn an_unknown_protocol_is_listed_as_exchanges() {
    let Some(project) = Project::new(User::Myself) else { return };
    project.test("", "python3 jobs.py ask 'put hunter'").expect(0, &[]);
    assert_eq!(calls(&project), ["command: exchange 1, 1, 1"]);
    let page = std::fs::read_to_string(project.store.latest().join("report/index.html")).expect("a report");
    assert!(page.contains("TLS or an unknown protocol"));
}
