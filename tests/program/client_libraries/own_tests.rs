//! The tests that the libraries have in their own languages, for models, generators and live checks.

use super::{has_toolchain, source};
use crate::common::text;
use std::process::Command;

fn passes(language: &str, command: &[&str]) {
    if !has_toolchain(language) {
        return;
    }
    let directory = source("clients").join(language);
    let output = Command::new(command[0]).args(&command[1..]).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}

#[test]
#[ignore = "slow"]
fn gate_only_go() {
    passes("go", &["go", "test", "./..."]);
}

#[test]
#[ignore = "slow"]
fn gate_only_java() {
    passes("java", &["sh", "run.sh", "Parts"]);
}
