//! The sweep of a suite with several tests, which runs only a few of them for each fault.

use super::Project;
use super::sweeps::counter;
use serde_json::Value;
use std::process::Command;

/// A Git repository with `refunds.py` and its tests.
fn shop() -> Option<Project> {
    let project = counter()?;
    project.write("refunds.py", include_str!("refunds.py"));
    project.write("test_refunds.py", include_str!("test_refunds.py"));
    let commit = "git init -q && git add . && git -c user.name=a -c user.email=a@localhost commit -qm shop";
    let status = Command::new("sh").args(["-c", commit]).current_dir(project.directory()).status();
    assert!(status.expect("there is a shell").success());
    Some(project)
}

/// The tests that ran in each trial with a fault at this call.
fn scopes_of(said: &str, call: &str) -> Vec<String> {
    let rows = said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let at_call = rows.filter(|row| row["sweep"]["faults"][0]["call"] == call);
    let mut scopes = Vec::from_iter(at_call.map(|row| row["sweep"]["scope"]["tests"].to_string()));
    scopes.dedup();
    scopes
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_fault_runs_the_cheapest_test_with_those_that_it_needs_and_no_broken_one() {
    let Some(project) = shop() else { return };
    let hunt =
        project.run("hunt campaign.toml --json -- env RETRIES=1 BROKEN=1 python3 -m unittest test_refunds");
    hunt.expect(
        1,
        &["duplicate-write", "refunded twice", "are not known: `test_refunds.Shop.test_b_broken`"],
    );
    assert_eq!(scopes_of(&hunt.said, "POST /orders/#"), [r#"["test_refunds.Shop.test_c_order"]"#]);
    let with_order = r#"["test_refunds.Shop.test_c_order","test_refunds.Shop.test_d_refund"]"#;
    assert_eq!(scopes_of(&hunt.said, "POST /refunds/#"), [with_order]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_correct_suite_is_valid_and_only_its_changed_function_gets_faults() {
    let Some(project) = shop() else { return };
    let hunt = "hunt campaign.toml --changed-since HEAD -- python3 -m unittest test_refunds";
    project.run(hunt).expect(0, &["no fault was tried"]);
    project.run(&hunt.replacen(" -- ", " --json -- ", 1)).expect(0, &["no fault was tried"]);
    project.write("refunds.py", &include_str!("refunds.py").replace("\"RETRIES\"", "\"RETRY\""));
    let changed = project.run(hunt);
    changed.expect(0, &["recorded 1 distinct call,", "command: POST /refunds/#", "0 unknown"]);
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_the_same_lines_get_a_fault_with_each_driver() {
    let Some(project) = counter() else { return };
    project.write("ledger.py", "def refund(driver, number):\n    driver.refund(number)\n");
    project.write("test_drivers.py", include_str!("test_drivers.py"));
    std::fs::create_dir(project.directory().join("site-packages")).expect("our own directory");
    let driver = include_str!("refunds.py");
    project.write("site-packages/careful.py", &driver.replace("RETRIES", "NEVER"));
    project.write("site-packages/eager.py", driver);
    let hunt = |variables: &str| {
        project.run(&format!("hunt campaign.toml -- env {variables} python3 -m unittest test_drivers"))
    };
    hunt("RETRIES=1").expect(1, &["duplicate-write", "test_slower_driver"]);
    hunt("").expect(0, &["0 unknown"]);
}

#[test]
fn a_revision_that_git_does_not_know_is_refused() {
    let Some(project) = shop() else { return };
    let hunt = project.run("hunt campaign.toml --changed-since=--output=x -- true");
    hunt.expect(254, &["--changed-since: git says", "fetch its history"]);
    assert!(!project.directory().join("x").exists());
}
