//! The fixtures of the three libraries, in `examples/your-tests`.

use super::{Ended, has_namespaces};
use crate::common::{Store, is_here, program, skip};
use std::path::Path;
use std::process::Command;

const JUNIT: &str = "/usr/share/java/junit-platform-console-standalone.jar";

/// Runs the isolated-leader test of this language with its defect, and without.
fn catches_the_stale_read(language: &str, command: &[&str], failure: &str) {
    if !is_here("etcd") || !has_namespaces() {
        return;
    }
    let store = Store::new("fixtures");
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/your-tests").join(language);
    let copied = Command::new("cp").arg("-RL").arg(example.join(".")).arg(&store.0).status();
    assert!(copied.expect("cp starts").success());
    let run = |defect: &str| {
        let mut tests = Command::new("env");
        tests.args(command).current_dir(&store.0).env("ELENCHUS", program());
        Ended::of(tests.env("SERIALIZABLE_READS", defect))
    };
    run("1").expect(1, &[failure]);
    run("0").expect(0, &[]);
}

#[test]
fn pytest_catches_a_stale_read_of_an_isolated_leader() {
    let import = Command::new("python3").args(["-c", "import pytest"]).output();
    if !import.is_ok_and(|output| output.status.success()) {
        return skip("pytest", "pytest is not installed");
    }
    catches_the_stale_read("python", &["python3", "-m", "pytest"], "assert 'red' != 'red'");
}

#[test]
fn go_catches_a_stale_read_of_an_isolated_leader() {
    if is_here("go") {
        catches_the_stale_read("go", &["go", "test", "-count=1"], "the isolated leader returned \"red\"");
    }
}

#[test]
fn junit_catches_a_stale_read_of_an_isolated_leader() {
    if !Path::new(JUNIT).exists() {
        return skip("junit", "junit5 is not installed");
    }
    if is_here("javac") {
        catches_the_stale_read("java", &["./test.sh"], "Optional[red]");
    }
}
