//! Faults by command on SSH hosts.

use super::testbed::{Testbed, eventually};
use super::trials::{begin_with, has_etcd, heal};
use crate::common::proofs;
use std::fs;

super::on_hosts! {
    command_fault_runs_on_its_host_and_is_healed_after_kill_9 => killed_and_healed, hosts = 2;
}

fn killed_and_healed(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper(1..=2, "root", elenchus_host::ssh::FOLDER);
    let example = include_str!("etcd.toml");
    let example =
        example.lines().filter(|line| !line.starts_with("nemesis =")).collect::<Vec<_>>().join("\n");
    let tables = r#"
[nemesis]
faults = "none"
[nemesis.flag]
inject = "touch /etc/flag-{node}"
proof = "test -e /etc/flag-{node}"
heal = "rm /etc/flag-{node}"
[[schedule]]
at = "100ms"
fault = { flag = { nodes = "n2" } }"#;
    let campaign = testbed.folder.join("flag.toml");
    fs::write(&campaign, example + tables).expect("our own directory");
    let mut trial = begin_with(testbed, campaign.to_str().expect("text"), "flag", &["--nodes", "n1,n2"]);
    trial.wait_for_operations();
    let folder = trial.folder().expect("it runs");
    let history = folder.join("history.jsonl");
    eventually("the fault is injected", || {
        fs::read_to_string(&history).is_ok_and(|text| text.contains("`proof`"))
    });
    trial.child.kill().and_then(|()| trial.child.wait()).expect("a child process");
    let is_raised = |host| testbed.shell(host, "test -e /etc/flag-n2").status.success();
    assert_eq!([1, 2].map(is_raised), [false, true]);
    assert!(proofs(&folder, "flag")[0].1);
    let healed = heal(testbed, &folder);
    assert!(healed.contains("heal flag (fault 0) on n2") && healed.contains("nothing is left"), "{healed}");
    assert!(!is_raised(2));
}
