//! Each test runner, with its real program and a real driver. The sample suites have one test for each outcome.

use super::Project;
use crate::common::live::User;
use crate::common::{events, is_here, skip};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

const LOST_REPLY: &str = r#"--set 'application.call-faults=[{ action = "lose-reply", call = "CALL" }]'"#;

/// A project with the sample suites of one language.
fn samples(language: &str) -> Option<Project> {
    let project = Project::new(User::Myself).filter(|_| is_here("redis-server"))?;
    let samples =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/application/runners").join(language);
    let copy = Command::new("cp").arg("-R").arg(samples.join(".")).arg(project.directory()).status();
    assert!(copy.is_ok_and(|status| status.success()));
    Some(project)
}

fn python(modules: &str) -> Option<Project> {
    let import = Command::new("python3").args(["-c", &format!("import {modules}")]).output();
    if !import.is_ok_and(|output| output.status.success()) {
        skip("pytest", &format!("Python lacks one of {modules}"));
        return None;
    }
    samples("python")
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
fn notes(project: &Project, kind: &str, field: &str) -> Vec<(String, Value)> {
    let notes = events(&project.store.latest()).into_iter().filter(|event| event["f"] == kind);
    let read = |note: Value| {
        let json = serde_json::from_str(note["value"][field].as_str().expect("a field")).expect("JSON");
        (note["value"]["name"].as_str().unwrap_or_default().to_owned(), json)
    };
    notes.map(read).collect()
}

/// `mistake` is the type of the suite's programming error.
fn is_observed(project: Option<Project>, command: &str, mistake: &str) {
    let Some(project) = project else { return };
    let run = |flags: &str| project.run(&format!("test --system redis {flags} -- {command}"));

    run("").expect(2, &["must first pass without faults"]);
    let (_, results) = notes(&project, "run-ended", "results").remove(0);
    assert_eq!((&results["ran"], &results["skipped"]), (&4.into(), &1.into()), "{results}");
    let failures = results["failures"].as_array().expect("a list");
    let failure = |word: &str| {
        let is_named =
            |failure: &&Value| failure["test"].as_str().is_some_and(|it| it.to_lowercase().contains(word));
        failures.iter().find(is_named).unwrap_or_else(|| panic!("no {word} in {results}"))
    };
    assert!(failure("programming")["chain"].to_string().contains(mistake), "{results}");

    let calls = notes(&project, "application-call", "senders");
    let (call, senders) = calls.iter().find(|(name, _)| name.ends_with(" lost")).expect("the test's call");
    assert_eq!(senders[0]["role"], "application");
    assert!(
        senders[0]["line"].as_str().is_some_and(|line| line.to_lowercase().contains("shop.")),
        "{senders}"
    );

    let loses_connection = &senders[0]["firsts"][0]["in-test"][0];
    let fails_assertion = &failure("assertion")["test"];
    let with_fault = |tests: &str| {
        let fault = LOST_REPLY.replace("CALL", call);
        run(&format!("{fault} --set application.repeatable=false --set 'application.tests=[{tests}]'"))
    };
    with_fault(&loses_connection.to_string()).expect(0, &["which is allowed"]);
    with_fault(&format!("{fails_assertion}, {loses_connection}")).expect(1, &["command/assertion-"]);
}

#[test]
fn pytest_is_observed() {
    is_observed(python("pytest, redis"), "python3 -m pytest with_pytest.py", "TypeError");
}

#[test]
fn unittest_is_observed() {
    is_observed(python("redis"), "python3 -m unittest with_unittest", "TypeError");
}

#[test]
fn django_is_observed() {
    is_observed(
        python("django, redis"),
        "python3 -m django test --settings settings with_django",
        "TypeError",
    );
}

#[test]
fn the_runner_of_node_js_is_observed() {
    is_observed(node(), "node --test node.test.mjs", "TypeError");
}

#[test]
fn jest_is_observed() {
    is_observed(node(), "node_modules/.bin/jest", "TypeError");
}

#[test]
fn vitest_is_observed() {
    is_observed(
        node(),
        "node_modules/.bin/vitest run --no-cache --configLoader native vitest.test.mjs",
        "TypeError",
    );
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_go_test_is_observed() {
    is_observed(is_here("go").then(|| samples("go")).flatten(), "go test .", "runtime.Error");
}

/// `variable` names the directory with the libraries that the `program` needs.
fn junit_is_observed(program: &str, variable: &str, flags: &str) {
    let Ok(libraries) = std::env::var(variable) else {
        return skip(program, &format!("{variable} does not name the sample's libraries"));
    };
    is_observed(samples("java"), &format!("{program} {flags}{libraries} test"), "NullPointerException");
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
