//! A fault at one call, and the hunt that injects one at each.

use super::{CAMPAIGN, Ended, Project};
use crate::common::is_here;
use crate::common::live::User;
use crate::common::parallel::side_by_side;

/// A project whose server counts orders.
pub(super) fn counter() -> Option<Project> {
    counter_of(User::Myself)
}

fn counter_of(user: User) -> Option<Project> {
    let project = Project::new(user)?;
    project.write("counter.py", include_str!("counter.py"));
    project.write("campaign.toml", &CAMPAIGN.replace("jobs.py", "counter.py"));
    Some(project)
}

/// A project whose server hands a job out again if it is not finished after so many seconds. Its test waits for three.
fn leases(seconds: &str) -> Option<Project> {
    let project = Project::new(User::Myself)?;
    project.write("leases.py", include_str!("leases.py"));
    let arguments = format!(r#"leases.py", "server", "{{ip}}", "{seconds}""#);
    project.write("campaign.toml", &CAMPAIGN.replace(r#"jobs.py", "server", "{ip}""#, &arguments));
    Some(project)
}

const WORKER: &str = "--worker 'python3 leases.py worker'";

impl Project {
    /// Runs a trial with these items of `application.call-faults`. `rest` has further flags, and the command.
    pub(super) fn with_call_faults(&self, faults: &str, rest: &str) -> Ended {
        self.run(&format!("test campaign.toml --set 'application.call-faults=[{faults}]' {rest}"))
    }
}

pub(super) const LOST_REPLY: &str = r#"{ action = "lose-reply", call = "POST /orders/#" }"#;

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
fn a_pipeline_does_not_hide_a_failed_test_and_a_retry_accuses_nobody() {
    let suite = "import os, subprocess, unittest\n\
                 class Orders(unittest.TestCase):\n    \
                     def test_once(self):\n        \
                         test = ['python3', 'counter.py', 'test', os.environ['MODE']]\n        \
                         self.assertFalse(b'AssertionError' in subprocess.run(test, capture_output=True).stderr)";
    let piped = "python3 -m unittest 2>&1 | tee log";
    let retried = "python3 -m unittest || python3 -m unittest";
    let restart = r#"{ action = "restart", call = "GET /orders/#" }"#;
    let warning = "the script hides the exit code";
    let cases = [
        (LOST_REPLY, "retries", piped, 1, [warning, "failed in test_orders.Orders.test_once"]),
        (LOST_REPLY, "checks", piped, 0, [warning, "the command passed"]),
        (restart, "waits", retried, 2, ["failed in test_orders.Orders.test_once", "if that is allowed"]),
    ];
    side_by_side(cases, |(fault, mode, script, code, said)| {
        let Some(project) = counter() else { return };
        project.write("test_orders.py", suite);
        project
            .with_call_faults(fault, &format!("-- sh -c 'export MODE={mode}; {script}'"))
            .expect(code, &said);
    });
}

#[test]
fn a_bug_in_the_recovery_needs_a_second_fault() {
    let Some(project) = counter() else { return };
    let command = "-- python3 counter.py test checks";
    project.with_call_faults(LOST_REPLY, command).expect(0, &[]);
    let both = format!(r#"{LOST_REPLY}, {{ action = "lose-request", call = "GET /orders/#" }}"#);
    project.with_call_faults(&both, command).expect(1, &["; then ", "2 orders"]);
}

fn a_server_that_forgets_is_found_by(action: &str) {
    let fault = format!(r#"{{ action = "{action}", call = "GET /orders/#" }}"#);
    side_by_side([("waits", 1, "0 orders"), ("fails", 0, "which is allowed")], |(mode, code, said)| {
        let Some(project) = counter() else { return };
        project.with_call_faults(&fault, &format!("-- python3 counter.py test {mode}")).expect(code, &[said]);
    });
}

#[test]
fn a_restart_at_a_call_shows_a_server_that_forgets() {
    a_server_that_forgets_is_found_by("restart");
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_an_outage_at_a_call_shows_a_server_that_forgets() {
    a_server_that_forgets_is_found_by("outage");
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_a_failover_at_a_call_replaces_the_leader() {
    if !is_here("etcd") {
        return;
    }
    let Some(project) = Project::new(User::Myself) else { return };
    let ask = "import json, os, urllib.request\n\
               url = os.environ['ETCD_ENDPOINTS'].split(',')[0] + '/v3/maintenance/status'\n\
               leader = lambda: json.load(urllib.request.urlopen(url, b'{}'))['leader']\n\
               print(leader(), file=open('leaders', 'a'))\n\
               leader()";
    project.write("ask.py", ask);
    let fault = r#"{ action = "failover", call = "POST /v3/maintenance/status", nth = 2 }"#;
    let flags = format!("--system etcd --nodes 3 --set 'application.call-faults=[{fault}]'");
    project.run(&format!("test {flags} -- python3 ask.py")).expect(0, &[]);
    let leaders = std::fs::read_to_string(project.directory().join("leaders")).expect("the command has run");
    assert_ne!(leaders.lines().next(), leaders.lines().last());
}

#[test]
fn a_restart_while_a_worker_starts_has_hit() {
    let Some(project) = leases("10") else { return };
    project.write("work.sh", "python3 leases.py test 2> /dev/null; echo up; exec python3 leases.py worker");
    let restart = r#"{ action = "restart", caller = "worker", call = "POST /put/#" }"#;
    let flags = r#"--set 'application.worker.worker={ command = "sh work.sh", ready.log = "up" }'"#;
    project
        .with_call_faults(restart, &format!("{flags} -- python3 leases.py test"))
        .expect(0, &["1 of 1 fault hit"]);
}

#[test]
fn a_killed_worker_loses_its_job_unless_its_lease_ends_in_time() {
    let kill = r#"{ action = "kill-caller", caller = "worker", call = "POST /take", reply = "value" }"#;
    let patient = "--set 'application.patience=\"14s\"'";
    let cases = [("10", "", 1), ("10", patient, 0), ("inf", patient, 1)];
    side_by_side(cases, |(lease, flags, code)| {
        let Some(project) = leases(lease) else { return };
        project
            .with_call_faults(kill, &format!("{flags} {WORKER} -- python3 leases.py test"))
            .expect(code, &["killed", if flags.is_empty() { "may only be late" } else { "" }]);
    });
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_a_hunt_tells_a_late_job_from_a_lost_one() {
    side_by_side([("8", "findings: 0;"), ("inf", "the job was not done")], |(lease, said)| {
        let Some(project) = leases(lease) else { return };
        let hunt = |budget| {
            let flags = format!("--budget {budget} --seed 1 --jobs 8 --resume {WORKER}");
            project.run(&format!("hunt campaign.toml {flags} -- python3 leases.py hasty-test"))
        };
        hunt("30s").expect(2, &["findings: 0;", "unconfirmed: "]);
        let hunt = hunt("5m");
        hunt.expect(if lease == "inf" { 1 } else { 2 }, &[said]);
    });
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_complete_hunt_of_a_correct_application_is_valid_without_privileges() {
    let Some(project) = counter_of(User::Nobody) else { return };
    let hunt = project.run("hunt campaign.toml --jobs 4 -- python3 counter.py test fails");
    hunt.expect(0, &["died of the fault", "findings: 0;"]);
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
    stalled
        .expect(1, &["the worker no longer got anything from", "it passed once the workers were restarted"]);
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
    hunt.expect(2, &["findings: 0;", "not tried", "incomplete: ", "and about --budget "]);
}

#[test]
fn a_hunt_ends_if_the_command_fails_without_faults() {
    let Some(project) = counter() else { return };
    let hunt = project.run("hunt campaign.toml -- sh -c 'echo no such table; exit 1'");
    hunt.expect(2, &["must first pass without faults", "no such table"]);
}
