//! The faults `stop`, `upgrade`, `membership` and `threads`, with the service of `examples/go-service`.
#![cfg(target_os = "linux")]

use crate::audit::go_service;
use crate::common::Store;
use crate::common::live::turn;
use std::fs;

const EXAMPLE: &str = include_str!("../../examples/go-service/campaign.toml");

/// One scheduled fault on the example.
struct Case<'s> {
    store: &'s Store,
    campaign: String,
    seconds: u32,
}

fn case<'s>(store: &'s Store, fault: &str, seconds: u32) -> Case<'s> {
    let campaign = format!("schedule = [{{ at = '1s', for = '{seconds}s', fault.{fault} }}]\n{EXAMPLE}");
    Case { store, campaign, seconds }
}

impl Case<'_> {
    fn edit(mut self, old: &str, new: &str) -> Self {
        assert!(self.campaign.contains(old), "{old}");
        self.campaign = self.campaign.replacen(old, new, 1);
        self
    }

    #[track_caller]
    fn expect(&self, flags: &str, code: i32, words: &[&str]) {
        let _turn = turn();
        fs::write(self.store.0.join("c.toml"), &self.campaign).unwrap();
        let command = format!("test c.toml --nemesis none --json --time-limit {}s {flags}", self.seconds + 4);
        let (ended, said) = self.store.run(command.trim());
        assert!(ended == Some(code) && words.iter().all(|word| said.contains(word)), "{ended:?}\n{said}");
    }
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_a_shutdown_must_neither_crash_nor_hang() {
    let Some(store) = go_service(&[]) else { return };
    case(&store, "stop = { nodes = 'all', mode = 'rolling' }", 1)
        .edit("command = [", "command = ['sh', '-c', '\"$@\" | cat', 'sh',")
        .expect("", 0, &["n3: exited with code 0"]);
    let followers = case(&store, "stop = { nodes = ['n2', 'n3'], mode = 'rolling' }", 1);
    followers.edit("command = [", "command = ['bash', '-c', 'trap : EXIT; \"$@\"', 'bash',").expect(
        "--variant early-close",
        1,
        &["while it was shutting down"],
    );
    case(&store, "stop.nodes = 'n2'", 1).expect("--variant stuck-shutdown", 1, &["shutdown/hang"]);
    case(&store, "stop.nodes = ['n2', 'n3']", 2).expect(
        "--variant stuck-shutdown",
        0,
        &["no violation because"],
    );
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_an_upgrade_must_keep_the_data_and_change_the_version() {
    let Some(store) = go_service(&[]) else { return };
    let upgrade = || case(&store, "upgrade.nodes = 'n2'", 1);
    upgrade().edit("rollback = true", "finalize = 'touch {campaign}/finalized'").expect(
        "",
        0,
        &["n1, n2, n3 went from `release 1` to `release 2`"],
    );
    assert!(store.0.join("finalized").exists());
    upgrade().expect("--variant old-entries --audit false", 1, &["linearizability"]);
    upgrade().edit("--release=2", "--release=01").expect("", 2, &["before and after its upgrade"]);
    case(&store, "upgrade = { nodes = 'n2', mode = 'rollback' }", 1).expect(
        "",
        0,
        &["`release 2`, and back"],
    );
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_member_lists_must_agree() {
    let Some(store) = go_service(&[]) else { return };
    case(&store, "membership = { nodes = ['n2', 'n3'], mode = 'resize' }", 1).expect(
        "",
        0,
        &["the same members"],
    );
    let replace = case(&store, "membership = { nodes = 'n2', mode = 'replace' }", 1);
    replace.expect("--variant ghost-member", 1, &["according to n2, n3, but not n1"]);
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_holds_open_a_narrow_race_in_a_stripped_go_program() {
    let Some(store) = go_service(&["-ldflags=-s", "-buildmode=pie"]) else { return };
    case(&store, "threads.nodes = 'all'", 4).expect("", 0, &["at main.", "(2)"]);
    case(&store, "threads.nodes = 'all'", 120).expect(
        "--variant unlocked-swap --fail-fast",
        1,
        &["linearizability"],
    );
    case(&store, "threads = { nodes = 'n1', mode.functions = 'typo' }", 2).expect(
        "",
        2,
        &["no function has `typo`"],
    );
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_a_node_must_run_the_new_binary() {
    let Some(store) = go_service(&[]) else { return };
    fs::copy(store.0.join("go-service"), store.0.join("new")).unwrap();
    let upgrade =
        || case(&store, "upgrade.nodes = 'n2'", 1).edit("[about]", "[about]\nprogram = ['./go-service']");
    upgrade().expect("--upgrade-to new", 2, &["still ran the old binary"]);
    upgrade().edit("{campaign}/go-service", "{binary}").expect("--upgrade-to new", 0, &["to `release 2`"]);
}

#[test]
fn impossible_operations_are_refused() {
    let store = Store::new("operations");
    let upgrade = || case(&store, "upgrade = { nodes = 'n2', mode = 'rollback' }", 1);
    for (case, words) in [
        (upgrade().edit("rollback = true", ""), "needs `rollback = true`"),
        (upgrade().edit("[[\"--release=1", "[[\"release=1"), "no node would change"),
        (upgrade().edit("=2\"]]", "=2\"], ['typo', 'x']]"), "is `typo`"),
        (upgrade().edit("version =", "# version ="), "prints a node's version"),
        (upgrade().edit("[cluster]", "[cluster]\nstop-signal = 'KILL'"), "one of SIGTERM"),
        (case(&store, "stop = { nodes = 'n1', mode = 'roll' }", 1), "`at-once` or `rolling`"),
        (case(&store, "threads = { nodes = 'n1', mode.time = '2s' }", 1), "1ms to 1s"),
    ] {
        fs::write(store.0.join("c.toml"), case.campaign).unwrap();
        let (code, said) = store.run("plan c.toml");
        assert!(code != Some(0) && said.contains(words), "{said}");
    }
}
