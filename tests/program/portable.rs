//! What runs on macOS, with the features of Linux switched off.

use crate::common::live::{signal, turn};
use crate::common::{Store, is_here, processes_naming, program_command, text};
use nix::sys::signal::Signal;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

fn command(store: &Store, words: &str) -> Command {
    let mut command = program_command();
    command.args(words.split_whitespace()).current_dir(&store.0);
    command.env("ELENCHUS_TEST_PORTABLE", "1").env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

#[track_caller]
fn expect(store: &Store, words: &str, code: i32, part: &str) {
    let output = command(store, words).output().expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.code() == Some(code) && said.contains(part), "{words}: {}\n{said}", output.status);
}

#[test]
fn the_simulator_and_check_work() {
    let store = Store::new("portable");
    expect(&store, "test --sim --seed 1 --time-limit 3s --rate 30", 0, "Valid");
    expect(&store, "test --sim --seed 1 --time-limit 3s --bug follower-read", 1, "INVALID");
    expect(&store, "check store/latest/history.jsonl --report page", 1, "page");
    expect(&store, "doctor --sim", 0, "has everything it needs");
}

#[test]
fn maelstrom_nodes_run() {
    if is_here("python3") {
        let (store, _turn) = (Store::new("portable-maelstrom"), turn());
        expect(&store, "init examples/maelstrom", 0, "wrote");
        expect(&store, "maelstrom test -w echo --bin examples/maelstrom/echo.py --time-limit 1", 0, "valid");
    }
}

#[test]
fn what_needs_linux_names_the_alternative() {
    let store = Store::new("portable-refused");
    for (words, alternative) in [
        ("test", "simulate it with `test --sim`"),
        ("campaign --system etcd", "test a running cluster with `--at`"),
        ("hunt --system etcd --hosts 127.0.0.2,127.0.0.3,127.0.0.4", "test a running cluster with `--at`"),
        ("test --system etcd --image none", "test a running cluster with `--at`"),
    ] {
        expect(&store, words, 254, &format!("needs Linux; {alternative}"));
    }
    assert!(!store.0.join("store").exists());
    expect(&store, "doctor", 1, "needs Linux");
    expect(&store, "plan", 0, "bundled");
}

#[test]
fn a_trial_ends_with_the_program() {
    for end in [Signal::SIGINT, Signal::SIGKILL] {
        let store = Store::new("portable-end");
        let marker = store.0.to_str().expect("text");
        let mut command = command(&store, "test --system memory --rate 50 --time-limit 10m --store");
        let mut child =
            command.arg(marker).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        let wait_until = |is_done: &dyn Fn() -> bool| {
            let began = Instant::now();
            while !is_done() {
                assert!(began.elapsed() < Duration::from_secs(60), "{end}: {:?}", processes_naming(marker));
                std::thread::sleep(Duration::from_millis(20));
            }
        };
        let history = || std::fs::read_to_string(store.current()?.join("history.jsonl")).ok();
        wait_until(&|| history().is_some_and(|history| history.contains("\"ok\"")));
        signal(child.id(), end);
        wait_until(&|| processes_naming(marker).is_empty());
        assert_eq!(child.wait().expect("it ends").code(), (end == Signal::SIGINT).then_some(2));
    }
}
