//! The known systems against their real servers, a file each.
//!
//! A test is skipped if its system is not installed, unless `ELENCHUS_REQUIRE` has the system's name.

#![allow(dead_code)] // Not every system needs every helper.

mod cassandra;
mod consul;
mod distributed_sql;
mod etcd;
mod galera;
mod kafka;
mod leftovers;
mod mechanism;
mod mongodb;
mod mysql;
mod nats;
mod patroni;
mod postgres;
mod rabbitmq;
mod redis;
mod s3;
mod seaweedfs;
mod zookeeper;

use crate::common::live::{User, alone, command, nothing_left, turn};
use crate::common::{Store, elenchus, in_path, skip, text};
use serde_json::Value;
use std::path::PathBuf;
use std::sync::LazyLock;

/// The known systems, as `list --json` describes them.
static KNOWN: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let list: Value = serde_json::from_slice(&elenchus(&["list", "--json"]).stdout).expect("JSON");
    list["known systems"].as_array().expect("a list").clone()
});

/// The program of an installed system. If it is missing, prints that the caller's test is skipped.
#[track_caller]
pub fn binary(system: &str) -> Option<PathBuf> {
    let status = KNOWN.iter().find(|status| status["name"] == system).expect("a known system");
    if let Some(why) = status["missing"].as_str() {
        skip(system, why);
        return None;
    }
    let binary = PathBuf::from(status["binary"].as_str()?);
    // Debian's `mariadb-server-core` has the server, but cannot create its data without a tool of the client.
    if binary.ends_with("sbin/mariadbd") && in_path("my_print_defaults").is_none() {
        skip(system, "my_print_defaults is not in PATH");
        return None;
    }
    Some(binary)
}

/// Runs `test --system SYSTEM` with these flags, and checks its exit code. Returns its output, or
/// `None` if the test is skipped.
#[track_caller]
pub fn run(user: User, system: &str, flags: &[&str], code: i32) -> Option<String> {
    binary(system)?;
    let store = Store::new(system);
    let arguments = ["test", "--system", system, "--store", store.0.to_str().expect("text")];
    let said = output(user, &[&arguments[..], flags].concat(), code);
    nothing_left(&store);
    said
}

/// Runs one trial, which must be valid and name the server's version.
#[track_caller]
pub fn trial(system: &str, flags: &[&str]) -> Option<String> {
    let said = run(User::Myself, system, flags, 0)?;
    assert!(said.contains("\nserver: "), "{said}");
    Some(said)
}

/// Runs all variants, which must be as documented.
#[track_caller]
pub fn expected(user: User, system: &str) -> Option<String> {
    run(user, system, &["--expected"], 0)
}

/// Runs `client check`, which must pass.
#[track_caller]
pub fn client_check(system: &str) -> Option<String> {
    binary(system)?;
    output(User::Myself, &["client", "check", "--system", system], 0)
}

/// Runs a command that must succeed, for a system that no package installs.
#[track_caller]
fn from_jars(system: &str, words: &str) -> Option<String> {
    let jars = jars(system)?;
    let store = Store::new(system);
    let mut arguments = Vec::from_iter(words.split(' ').chain(["--system", system, "--binary", &jars]));
    if arguments[0] == "test" {
        arguments.extend(["--store", store.0.to_str().expect("text")]);
    }
    output(User::Myself, &arguments, 0)
}

/// The directory with the jars of Kafka or Cassandra. Without it, the test is skipped.
pub fn jars(system: &str) -> Option<String> {
    let variable = format!("ELENCHUS_{}", system.to_uppercase());
    let jars = std::env::var(&variable).ok();
    if jars.is_none() {
        skip(system, &format!("{variable} does not name its jars; see .ci/server"));
    }
    jars
}

#[track_caller]
fn output(user: User, arguments: &[&str], code: i32) -> Option<String> {
    // Three nodes of these fill two cores when they start or recover.
    let is_heavy = ["mongodb", "rabbitmq"].iter().any(|system| arguments.contains(system));
    let has_jvms = ["kafka", "cassandra"].iter().any(|system| arguments.contains(system));
    let _turn = if has_jvms || is_heavy && arguments.contains(&"--expected") { alone() } else { turn() };
    let output = command(user, arguments).output().expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    if said.contains("no isolation") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    assert_eq!(output.status.code(), Some(code), "{said}");
    Some(said)
}
