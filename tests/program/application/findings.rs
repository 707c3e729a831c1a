//! What becomes of an application's violation: its confirmation, its cause, and the test of its fix.

use super::sweeps::{LOST_REPLY, counter};
use super::{CAMPAIGN, Ended, Project};
use crate::common::live::command;
use crate::common::verdicts::Verdicts;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const SUITE: &str = r#"
import os, sys, unittest
sys.argv[1:] = ["test", "fails"]
import counter

class Orders(unittest.TestCase):
    def test_a_read(self):
        self.assertEqual(counter.call("GET", "/nothing"), b"0")

    def test_b_order(self):
        counter.test(open("mode").read())
"#;

impl Project {
    /// Runs a command that has no `--store`.
    fn on_trial(&self, subcommand: &str, trial: &Path, flags: &[&str]) -> Ended {
        Ended::of(command(self.user, &[subcommand]).arg(trial).args(flags).current_dir(self.directory()))
    }

    fn write_program(&self, name: &str, script: &str) {
        self.write(name, &format!("#!/bin/sh\n{script}\n"));
        fs::set_permissions(self.directory().join(name), fs::Permissions::from_mode(0o755))
            .expect("it is ours");
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_violation_that_does_not_recur_is_unknown_in_its_own_directory_too() {
    let Some(project) = counter() else { return };
    fs::create_dir(project.directory().join("state")).expect("it is ours");
    project.write("state/mode", "retries");
    // The bug is gone once it has shown.
    let once = "python3 counter.py test $(cat state/mode) 2> log && exit\n\
                grep -q \"2 orders\" log && echo fails > state/mode; cat log; exit 1";
    let flags = "--budget 30s --jobs 1 --set application.shared-paths=state";
    let hunt = project.run(&format!("hunt campaign.toml {flags} -- sh -c '{once}'"));
    hunt.expect(2, &["findings: 0;"]);

    let report = hunt.said.lines().find_map(|line| line.strip_prefix("  report: ")).expect("a report");
    let trial = Path::new(report).ancestors().nth(2).expect("it is in its trial");
    let stored = fs::read_to_string(trial.join("confirmation.json")).expect("it is stored");
    assert!(stored.contains("not-recurred"), "{stored}");
    assert!(fs::read_to_string(report).expect("it exists").contains("not confirmed"));
    Verdicts::of(trial).expect("command", "unknown");
    project.on_trial("check", trial, &[]).expect(2, &["not confirmed"]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_finding_shrinks_to_its_fault_and_test_and_is_retested_with_another_server() {
    let Some(project) = counter() else { return };
    project.write("test_orders.py", SUITE);
    project.write("counter.py", &include_str!("counter.py").replace("else:\n    test(argument)", ""));
    project.write("mode", "retries");
    project.write_program("server", r#"exec python3 "$(dirname "$0")/counter.py" server "$1""#);
    project.write_program("broken", "exit 3");
    let campaign = CAMPAIGN.replace(r#""python3", "{campaign}/jobs.py", "server""#, r#""{binary}""#);
    project.write("campaign.toml", &(campaign + "[about]\nprogram = ['./server']"));
    project.with_call_faults(LOST_REPLY, "-- python3 -m unittest").expect(1, &["2 orders"]);

    let trial = project.store.latest().canonicalize().expect("it exists");
    project.on_trial("shrink", &trial, &["--repeat", "3", "--jobs", "2"]).expect(0, &[]);
    let cause = crate::common::json(&trial.join("shrunk/cause.json"));
    assert_eq!(cause["needs"], serde_json::json!(["lose-reply"]), "{cause}");
    let reduced = fs::read_to_string(trial.join("shrunk/shrunk.toml")).expect("it is written");
    assert!(reduced.contains(r#"tests = ["test_orders.Orders.test_b_order"]"#), "{reduced}");

    let retest = |flags: &str| project.run(&format!("retest {} {flags}", trial.display()));
    retest("").expect(1, &["2 orders"]);
    project.write("mode", "checks");
    retest("--jobs 2").expect(0, &["5 trials in a row passed"]);
    retest("--binary ./broken").expect(255, &["code 3"]);
}
