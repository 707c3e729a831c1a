//! Each test runner, with its real program and a real driver. The sample suites have one test for each outcome.

use super::{Ended, Project};
use crate::common::live::User;
use crate::common::{events, is_here, skip};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

/// A project with the sample suites of one language.
fn samples(language: &str) -> Option<Project> {
    let project = Project::new(User::Myself).filter(|_| is_here("redis-server"))?;
    let samples =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/application/runners").join(language);
    let copy = Command::new("cp").arg("-R").arg(samples.join(".")).arg(project.directory()).status();
    assert!(copy.is_ok_and(|status| status.success()));
    Some(project)
}

pub(super) fn has_modules(modules: &str) -> bool {
    let import = Command::new("python3").args(["-c", &format!("import {modules}")]).output();
    let has_them = import.is_ok_and(|output| output.status.success());
    if !has_them {
        skip("pytest", &format!("Python lacks one of {modules}"));
    }
    has_them
}

fn python(modules: &str) -> Option<Project> {
    if has_modules(modules) { samples("python") } else { None }
}

fn node() -> Option<Project> {
    let Some(modules) = std::env::var_os("ELENCHUS_TEST_NODE_MODULES") else {
        skip("node", "ELENCHUS_TEST_NODE_MODULES does not name the samples' packages");
        return None;
    };
    let project = samples("node")?;
    std::os::unix::fs::symlink(modules, project.directory().join("node_modules")).expect("our own directory");
    Some(project)
}

/// The field with JSON of each note of one kind in the latest trial, after the note's `name`.
pub(super) fn notes(project: &Project, kind: &str, field: &str) -> Vec<(String, Value)> {
    let notes = events(&project.store.latest()).into_iter().filter(|event| event["f"] == kind);
    let read = |note: Value| {
        let json = serde_json::from_str(note["value"][field].as_str().expect("a field")).expect("JSON");
        (note["value"]["name"].as_str().unwrap_or_default().to_owned(), json)
    };
    notes.map(read).collect()
}

/// A sample suite that has run once without faults.
struct Sample {
    project: Project,
    command: String,
    results: Value,
    calls: Vec<(String, Value)>,
}

impl Sample {
    fn run(project: Project, command: &str) -> Sample {
        project
            .run(&format!("test --system redis -- {command}"))
            .expect(2, &["must first pass without faults"]);
        let (_, results) = notes(&project, "run-ended", "results").remove(0);
        let calls = notes(&project, "application-call", "senders");
        Sample { project, command: command.into(), results, calls }
    }

    /// The failure of the test with these words in its name, however its language joins them.
    fn failure(&self, words: &str) -> &Value {
        let letters = |name: &str| name.to_lowercase().replace([' ', '_'], "");
        let is_named = |failure: &&Value| {
            failure["test"].as_str().is_some_and(|it| letters(it).contains(&letters(words)))
        };
        let failures = self.results["failures"].as_array().expect("a list");
        failures.iter().find(is_named).unwrap_or_else(|| panic!("no {words} in {}", self.results))
    }

    /// The name and the first sender of the call with this key.
    fn call(&self, key: &str) -> (&str, &Value) {
        let call = self.calls.iter().find(|(name, _)| name.ends_with(&format!(" {key}")));
        call.map(|(name, senders)| (name.as_str(), &senders[0])).expect("the test's call")
    }

    /// Loses the reply to the call with this key. It runs the test of that call, and the named tests that always fail.
    fn with_lost_reply(&self, key: &str, failing: &[&str]) -> Ended {
        let (call, sender) = self.call(key);
        let failing = failing.iter().map(|words| self.failure(words)["test"].clone());
        let tests = Value::from_iter(failing.chain([sender["firsts"][0]["in-test"][0].clone()]));
        let fault =
            format!(r#"--set 'application.call-faults=[{{ action = "lose-reply", call = "{call}" }}]'"#);
        let selection = format!("--set application.repeatable=false --set 'application.tests={tests}'");
        self.project.run(&format!("test --system redis {fault} {selection} -- {}", self.command))
    }
}

/// `ran` counts the suite's tests that are not skipped, and `mistake` is the type of its programming error.
fn is_observed(project: Option<Project>, command: &str, ran: u64, mistake: &str) -> Option<Sample> {
    let sample = Sample::run(project?, command);
    let results = &sample.results;
    assert_eq!((&results["ran"], &results["skipped"]), (&ran.into(), &1.into()), "{results}");
    assert!(sample.failure("programming")["chain"].to_string().contains(mistake), "{results}");
    assert_eq!(sample.failure("server error")["chain"][0]["http_status"], 503, "{results}");
    assert_eq!(sample.failure("wrong amount")["chain"][0]["http_status"], Value::Null, "{results}");

    let (_, sender) = sample.call("lost");
    assert_eq!(sender["role"], "application");
    let line = sender["frames"][0].as_str();
    assert!(line.is_some_and(|line| line.to_lowercase().contains("shop.")), "{sender}");
    assert!(sender["library"].as_str().is_some_and(|library| library.contains("redis")), "{sender}");

    sample.with_lost_reply("lost", &[]).expect(0, &["which is allowed"]);
    sample.with_lost_reply("lost", &["assertion"]).expect(1, &["command/assertion-"]);
    Some(sample)
}

fn node_is_observed(command: &str) -> Option<Sample> {
    let sample = is_observed(node(), command, 11, "TypeError")?;
    let results = &sample.results;
    assert_eq!(sample.failure("driver timeout")["chain"][0]["is_from_timer"], true, "{results}");
    assert_eq!(sample.failure("own timer")["chain"][0]["is_from_timer"], Value::Null, "{results}");
    for (test, is_timeout) in [("slow test", true), ("slow hook", true), ("thrown text", false)] {
        assert_eq!(sample.failure(test)["chain"][0]["types"][0] == "TimeoutError", is_timeout, "{results}");
    }
    Some(sample)
}

#[test]
fn pytest_is_observed() {
    is_observed(python("pytest, redis"), "python3 -m pytest with_pytest.py", 6, "TypeError");
}

#[test]
fn unittest_is_observed() {
    is_observed(python("redis"), "python3 -m unittest with_unittest", 6, "TypeError");
}

#[test]
fn django_is_observed() {
    is_observed(
        python("django, redis"),
        "python3 -m django test --settings settings with_django",
        6,
        "TypeError",
    );
}

#[test]
fn the_runner_of_node_js_is_observed() {
    let Some(sample) = node_is_observed("node --test node.test.mjs") else { return };
    sample.with_lost_reply("lost", &["driver timeout"]).expect(0, &["another test", "which is allowed"]);
    sample.with_lost_reply("lost", &["own timer"]).expect(2, &["the hold timed out", "command/error-"]);
}

#[test]
fn node_js_runs_without_the_plugin_under_its_permission_model() {
    let Some(project) = node() else { return };
    project.write("idle.js", "");
    let node = "node --allow-fs-read=. idle.js";
    for flags in [
        format!("--set application.env.NODE_OPTIONS=--permission -- {node}"),
        format!("-- {}", node.replace("node", "node --permission")),
    ] {
        project
            .run(&format!("test --system redis {flags}"))
            .expect(2, &["cannot load Elenchus's plugin", "sent nothing"]);
    }
}

#[test]
fn the_start_of_another_name_selects_no_test() {
    let Some(project) = python("redis") else { return };
    let tests = r#"["with_unittest.Shop.test_pass", "with_unittest.Shop.test_pas"]"#;
    project
        .run(&format!(
            "test --system redis --set 'application.tests={tests}' -- python3 -m unittest with_unittest"
        ))
        .expect(2, &["did not run"]);
}

#[test]
fn a_selected_test_runs_in_one_process_and_without_the_other_files() {
    let Some(project) = python("pytest, redis, xdist") else { return };
    project.write("test_other.py", "raise RuntimeError('imported')");
    project.write(
        "test_own.py",
        "import os, shop, unittest\n\
         class Own(unittest.TestCase):\n    \
             def test_it(self):\n        \
                 assert shop.count(shop.connect(), 'visits') and 'PYTEST_XDIST_WORKER' not in os.environ",
    );
    for (test, runner) in [("test_own.py::Own::test_it", "pytest -n 2"), ("test_own.Own.test_it", "unittest")]
    {
        let selection = format!(r#"--set 'application.tests=["{test}"]'"#);
        project.run(&format!("test --system redis {selection} -- python3 -m {runner}")).expect(0, &[]);
    }
}

#[test]
fn jest_is_observed() {
    node_is_observed("node_modules/.bin/jest");
}

#[test]
fn vitest_is_observed() {
    node_is_observed("node_modules/.bin/vitest run --no-cache --configLoader native vitest.test.mjs");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_go_test_is_observed() {
    let project = is_here("go").then(|| samples("go")).flatten();
    // The command does not name its runner.
    project.iter().for_each(|project| project.write("test.sh", "exec go test ."));
    let Some(sample) = is_observed(project, "sh test.sh", 10, "runtime.Error") else { return };
    let results = &sample.results;
    assert!(sample.failure("bad connection")["chain"].to_string().contains("driver.ErrBadConn"), "{results}");
    assert!(sample.failure("text of error")["chain"][1].is_object(), "{results}");
    sample.with_lost_reply("hidden", &[]).expect(0, &["no luck", "which is allowed"]);
    sample.with_lost_reply("lost", &["own error"]).expect(2, &["its customers", "command/error-"]);
    sample.with_lost_reply("lost", &["wrong amount"]).expect(1, &["command/assertion-"]);
}

/// `variable` names the directory with the libraries that the `program` needs.
fn junit_is_observed(program: &str, variable: &str, flags: &str) {
    let Ok(libraries) = std::env::var(variable) else {
        return skip(program, &format!("{variable} does not name the sample's libraries"));
    };
    is_observed(samples("java"), &format!("{program} {flags}{libraries} test"), 6, "NullPointerException");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_junit_is_observed_under_maven() {
    junit_is_observed("mvn", "ELENCHUS_TEST_MAVEN_REPOSITORY", "--batch-mode --offline -Dmaven.repo.local=");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_junit_is_observed_under_gradle() {
    junit_is_observed("gradle", "ELENCHUS_TEST_GRADLE_HOME", "--offline --gradle-user-home ");
}
