//! A fault at one call, and the hunt that injects one at each.

use super::{CAMPAIGN, Ended, Project};
use crate::common::live::User;

/// A project whose server counts orders.
fn counter() -> Option<Project> {
    let project = Project::new(User::Myself)?;
    project.write("counter.py", include_str!("counter.py"));
    project.write("campaign.toml", &CAMPAIGN.replace("jobs.py", "counter.py"));
    Some(project)
}

impl Project {
    /// Runs a trial with these items of `application.call-faults`. `rest` has further flags, and the command.
    fn with_call_faults(&self, faults: &str, rest: &str) -> Ended {
        self.run(&format!("test campaign.toml --set 'application.call-faults=[{faults}]' {rest}"))
    }
}

const LOST_REPLY: &str = r#"{ action = "lose-reply", call = "POST /orders/#" }"#;

#[test]
fn a_lost_reply_is_a_violation_only_if_the_write_is_then_repeated() {
    let Some(project) = counter() else { return };
    let twice = project.with_call_faults(LOST_REPLY, "-- python3 counter.py test retries");
    twice.expect(
        1,
        &["the reply to the command's `POST /orders/#` was lost", "the server ran it twice", "2 orders"],
    );
    let page = std::fs::read_to_string(project.store.latest().join("report/index.html")).expect("a report");
    assert!(page.contains("Sequence diagram") && page.contains("assert count == 1"));
    project.with_call_faults(LOST_REPLY, "-- python3 counter.py test fails").expect(0, &["which is allowed"]);
}

#[test]
fn a_fault_that_cannot_hit_is_not_valid() {
    let Some(project) = counter() else { return };
    let command = "-- python3 counter.py test fails";
    project
        .with_call_faults(r#"{ action = "reset", call = "PUT /" }"#, command)
        .expect(2, &["did not reach `PUT /`"]);
    for (fault, why) in [
        (r#"{ action = "kill-caller", call = "a" }"#, "only a worker"),
        (r#"{ action = "reset", call = "a", caller = "api" }"#, "`api` is neither"),
        (r#"{ action = "restart", call = "a", reply = "value" }"#, "remove `reply`"),
        (r#"{ action = "drop", call = "a" }"#, "lose-request"),
    ] {
        project.with_call_faults(fault, command).expect(254, &[why]);
    }
    project.with_call_faults(LOST_REPLY, &format!("--nemesis kill {command}")).expect(254, &["other faults"]);
}

#[test]
fn a_worker_may_exit_after_a_call_fault_but_not_of_a_mistake() {
    let Some(project) = Project::new(User::Myself) else { return };
    let fault = r#"{ action = "lose-request", caller = "worker", call = "exchange 2" }"#;
    let with = |mode| {
        project.with_call_faults(
            fault,
            &format!("--worker 'python3 jobs.py worker {mode}' -- python3 jobs.py test"),
        )
    };
    with("raises").expect(0, &[]);
    with("blunders").expect(1, &["TypeError", "after the worker's `exchange 2` was lost"]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_worker_that_stalls_after_a_call_fault_is_a_violation() {
    let Some(project) = Project::new(User::Myself) else { return };
    let fault = r#"{ action = "lose-request", caller = "worker", call = "exchange 2" }"#;
    let stalled =
        project.with_call_faults(fault, "--worker 'python3 jobs.py worker stalls' -- python3 jobs.py test");
    stalled.expect(1, &["stall", "it passed once the workers were restarted"]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_hunt_finds_the_repeated_write_and_its_command_repeats_it() {
    let Some(project) = counter() else { return };
    // The server keeps its orders in memory.
    project
        .write("counter.py", &include_str!("counter.py").replace("assert count == 1", "assert count <= 1"));
    let hunt =
        project.run("hunt campaign.toml --seed 1 --junit hunt.junit -- python3 counter.py test retries");
    hunt.expect(
        1,
        &["recorded 2 distinct calls", "findings: 1;", "command/duplicate-write-", "allowed error: "],
    );
    assert!(!hunt.said.contains("not tried"), "{}", hunt.said);
    let again = hunt.said.lines().find_map(|line| line.strip_prefix("  elenchus ")).expect("a command");
    project.run(again).expect(1, &["ran it twice"]);

    let signature =
        hunt.said.split_whitespace().find(|word| word.starts_with("command/")).expect("a signature");
    project.run(&again.replacen("test ", &format!("test --accept {signature} "), 1)).expect(0, &["accepted"]);
    let resumed = project.run("hunt campaign.toml --seed 1 --resume -- python3 counter.py test retries");
    resumed.expect(1, &["trials already done", "findings: 1;"]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_hunt_accuses_no_test_that_shares_a_file_and_calls_nothing_valid_that_it_has_not_tried() {
    let Some(project) = counter() else { return };
    let hunt = project.run("hunt campaign.toml --budget 20s -- python3 counter.py test shares");
    hunt.expect(2, &["findings: 0;", "not tried", "incomplete: "]);
}

#[test]
fn a_hunt_ends_if_the_command_fails_without_faults() {
    let Some(project) = counter() else { return };
    let hunt = project.run("hunt campaign.toml -- sh -c 'echo no such table; exit 1'");
    hunt.expect(2, &["must first pass without faults", "no such table"]);
}
