//! Django's test databases, and real commits.

use super::runners::{has_modules, notes};
use super::setup::{FAILS_AFTER_LOOKING, with_postgres};
use super::{Ended, Project};
use crate::common::live::User;
use std::path::Path;
use std::process::Command;

const RUNNER: &str = "python3 -m django test --settings settings";
const PYTEST: &str = "python3 -m pytest --ds settings";
const ORDER: &str = "INSERT INTO orders VALUES (?) ON CONFLICT DO NOTHING";
const PAYMENT: &str = "INSERT INTO payments VALUES (?)";

fn shop() -> Option<Project> {
    let project = with_postgres(User::Myself).filter(|_| has_modules("django, psycopg2, pytest_django"))?;
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/application/django/.");
    let copy = Command::new("cp").arg("-R").arg(sample).arg(project.directory()).status();
    assert!(copy.is_ok_and(|status| status.success()));
    Some(project)
}

fn with_lost_reply(project: &Project, call: &str, tests: &[&str], rest: &str) -> Ended {
    let fault = format!(r#"--set 'application.call-faults=[{{ action = "lose-reply", call = "{call}" }}]'"#);
    project.run(&format!("test --system postgres {fault} --set 'application.tests={tests:?}' {rest}"))
}

#[test]
fn real_commits_show_a_repeated_write() {
    let Some(project) = shop() else { return };
    let test = "shop/test_orders.py::Orders::test_payment";
    with_lost_reply(&project, PAYMENT, &[test], &format!("--set application.repeatable=false -- {PYTEST}"))
        .expect(1, &["command/duplicate-write-"]);
}

#[test]
fn every_test_and_every_run_finds_only_the_rows_of_the_migrations_and_of_its_class() {
    let Some(project) = shop() else { return };
    let tests = ["shop.test_orders.Orders.test_order", "shop.test_orders.Orders.test_payment"];
    // Its commit has hit the fault, so the run after healing needs a new database.
    let rest = format!("--set application.repeatable=true -- {RUNNER} --parallel 2");
    with_lost_reply(&project, ORDER, &tests, &rest).expect(0, &["Ran 2 tests"]);
    let calls = notes(&project, "application-call", "senders");
    assert!(calls.iter().all(|(name, _)| !name.contains("CREATE")), "{calls:?}");
}

#[test]
fn a_hunt_migrates_before_its_first_trial_and_real_commits_can_be_turned_off() {
    let Some(project) = shop() else { return };
    let selection = r#"--set 'application.tests=["shop.test_orders.Rollback.test_transaction"]'"#;
    project.write("look", &format!("{RUNNER} -v 2 > log/seen 2>&1"));
    let hunt = format!(
        "hunt --system postgres {selection} --set application.real-commits=false {FAILS_AFTER_LOOKING}"
    );
    // The name of this file tells the hunt that a script may run Django.
    project.write("manage.py", "");
    project.run(&hunt).expect(2, &["must first pass without faults"]);
    let seen = project.logged("seen");
    assert!(seen.contains("\nOK\n") && !seen.contains("Applying"), "{seen}");
}
