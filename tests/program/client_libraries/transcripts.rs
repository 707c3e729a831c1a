//! Plays `clients/transcripts` to the fixture of each library.

use super::{has_toolchain, source};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// It includes compiling the fixture on a busy machine.
const LINE_MAX: Duration = Duration::from_secs(180);

fn play(command: &mut Command, transcript: &str) {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    let output = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || output.filter(|line| !line.is_empty()).try_for_each(|line| sender.send(line)));
    let next = || serde_json::from_str::<Value>(&lines.recv_timeout(LINE_MAX).unwrap()).unwrap();

    assert_eq!(lines.recv_timeout(LINE_MAX).as_deref(), Ok("starting"), "{command:?}");
    let requests = ["cas", "describe-node", "echo", "get", "leader", "lock", "not-json", "put", "txn"];
    assert_eq!(next(), json!({"multiplex": true, "requests": requests}));
    for line in transcript.lines() {
        if let Some(request) = line.strip_prefix("> ") {
            writeln!(input, "{request}").unwrap();
        } else if let Some(expected) = line.strip_prefix("< ") {
            let expected: Value = serde_json::from_str(expected).unwrap();
            let mut response = next();
            for (name, value) in response.as_object_mut().unwrap() {
                if expected[name] == "*" && value.is_string() {
                    *value = "*".into();
                }
            }
            assert_eq!(response, expected);
        }
    }
    drop(input);
    assert_eq!(lines.recv_timeout(LINE_MAX), Err(RecvTimeoutError::Disconnected));
    assert!(child.wait().unwrap().success());
}

fn play_all(language: &str, command: &[&str]) {
    if !has_toolchain(language) {
        return;
    }
    let mut fixture = Command::new(command[0]);
    // The protocol is UTF-8 in any locale.
    fixture.args(&command[1..]).current_dir(source("clients").join(language)).env("LC_ALL", "C");
    for file in source("clients/transcripts").read_dir().unwrap() {
        play(&mut fixture, &std::fs::read_to_string(file.unwrap().path()).unwrap());
    }
}

#[test]
fn python() {
    play_all("python", &["python3", "-B", "fixture.py"]);
}

#[test]
fn go() {
    play_all("go", &["go", "run", "./internal/fixture"]);
}

#[test]
fn java() {
    play_all("java", &["sh", "run.sh", "Fixture"]);
}
