//! Trials with failing disks: synced data is kept, and systems that do not sync are found to lose data.
//!
//! The tests need `/dev/fuse` and the right to mount, and are skipped without them; `fuse` in
//! `ELENCHUS_REQUIRE` makes a skip a failure.
#![cfg(target_os = "linux")]

use crate::common::live::{self, Turn};
use crate::common::{Store, detached, elenchus, expect_code, is_here, processes_naming, proofs, skip, text};
use std::path::Path;
use std::process::Output;

/// The permission to run a live trial; `None` if disks cannot be made to fail.
fn turn() -> Option<Turn> {
    match elenchus_host::local::disk::probe() {
        Ok(_) => Some(live::turn()),
        Err(why) => {
            skip("fuse", &why.to_string());
            None
        }
    }
}

fn run(store: &Store, arguments: &[&str]) -> Output {
    let output = elenchus(&[&["test", "--store", store.0.to_str().expect("text")], arguments].concat());
    let left = processes_naming(store.0.to_str().expect("text"));
    assert_eq!(left, Vec::<String>::new(), "something is left of the trial");
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").expect("/proc");
    assert!(!mounts.contains(store.0.to_str().expect("text")), "a mount is left of the trial");
    output
}

#[test]
fn the_bundled_cluster_is_valid_under_power_and_disk_faults() {
    let Some(_turn) = turn() else { return };
    let store = Store::new("power-bundled");
    let flags = ["--nemesis", "power,kill,disk", "--time-limit", "15s", "--rate", "200", "--seed", "4"];
    let output = run(&store, &flags);
    expect_code(&output, 0);
    let folder = store.latest();
    let power = proofs(&folder, "power");
    assert!(power.iter().any(|(text, hit)| *hit && text.contains("power off")), "{power:?}");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_etcd_without_fsync_loses_acknowledged_writes() {
    let Some(_turn) = turn() else { return };
    if !is_here("etcd") {
        return;
    }
    let campaign = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/etcd-power/unsafe-no-fsync.toml");
    for seed in ["1", "2", "3"] {
        let store = Store::new("power-etcd");
        let flags = [campaign.to_str().expect("text"), "--time-limit", "20s", "--seed", seed];
        let output = run(&store, &flags);
        if output.status.code() == Some(1) {
            assert!(text(&output.stdout).contains("was acknowledged"), "{}", text(&output.stdout));
            return;
        }
    }
    panic!("nothing was lost in three trials");
}

#[test]
fn etcd_with_fsync_loses_nothing() {
    let Some(_turn) = turn() else { return };
    if !is_here("etcd") {
        return;
    }
    let campaign = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/etcd-power/campaign.toml");
    let store = Store::new("power-etcd-safe");
    let output = run(&store, &[campaign.to_str().expect("text"), "--time-limit", "20s", "--seed", "2"]);
    expect_code(&output, 0);
    assert!(proofs(&store.latest(), "power").iter().any(|(_, hit)| *hit));
}

#[test]
fn a_power_failure_kills_a_worker_in_a_session_of_its_own() {
    let Some(_turn) = turn() else { return };
    if !is_here("python3") {
        return;
    }
    for seed in ["1", "2", "3", "4"] {
        let store = Store::new("power-detached");
        let campaign = store.0.join("campaign.toml");
        let fault = "power = { nodes = \"n1\", loss = \"unsynced\" }";
        std::fs::write(&campaign, detached(fault, "forget")).expect("our own folder");
        let output = run(&store, &[campaign.to_str().expect("text"), "--seed", seed]);
        let proofs = proofs(&store.latest(), "power");
        assert!(proofs.iter().any(|(text, hit)| *hit && text.contains("python3 (2)")), "{proofs:?}");
        if output.status.code() == Some(1) {
            return;
        }
    }
    panic!("nothing was lost in four trials");
}

#[test]
fn disk_faults_are_refused_without_namespaces() {
    let output = elenchus(&["plan", "--nemesis", "power", "--isolation", "proxy"]);
    expect_code(&output, 254);
    assert!(text(&output.stderr).contains("namespaces"), "{}", text(&output.stderr));
}
