//! Trials with failing disks: synced data is kept, and systems that do not sync are found to lose data.
//!
//! The tests need `/dev/fuse` and the right to mount, and are skipped without them; `fuse` in
//! `ELENCHUS_REQUIRE` makes a skip a failure.
#![cfg(target_os = "linux")]

use crate::cluster::short_detached;
use crate::common::live::{self, Turn};
use crate::common::parallel::side_by_side;
use crate::common::steps::{self, WRITES, words};
use crate::common::verdicts::Verdicts;
use crate::common::{
    Store, detached, elenchus, expect_code, is_here, processes_naming, program, proofs, skip, text,
    unscheduled_detached,
};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, SFlag, mknod};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output};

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

/// The same for a trial whose nodes are written in Python.
fn turn_with_python() -> Option<Turn> {
    if is_here("python3") { turn() } else { None }
}

fn run(store: &Store, arguments: &[&str]) -> Output {
    let output = elenchus(&[&["test", "--store", store.0.to_str().expect("text")], arguments].concat());
    let left = processes_naming(store.0.to_str().expect("text"));
    assert_eq!(left, Vec::<String>::new(), "something is left of the trial");
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").expect("/proc");
    assert!(!mounts.contains(store.0.to_str().expect("text")), "a mount is left of the trial");
    output
}

/// Writes a campaign, and runs it with these flags.
fn run_campaign(store: &Store, campaign: &str, flags: &str) -> Output {
    let file = store.0.join("campaign.toml");
    std::fs::write(&file, campaign).expect("our own directory");
    run(store, &[&[file.to_str().expect("text")], &words(flags)[..]].concat())
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_bundled_cluster_is_valid_under_power_and_disk_faults() {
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
#[ignore = "slow: the full suite runs it"]
fn full_only_etcd_without_fsync_loses_acknowledged_writes() {
    let Some(_turn) = turn() else { return };
    if !is_here("etcd") {
        return;
    }
    let campaign = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/etcd-power/unsafe-no-fsync.toml");
    let store = Store::new("power-etcd");
    let blackout = steps::fault("power = { nodes = 'all', loss = 'unsynced' }");
    let flags = steps::flags(&[WRITES, &blackout]);
    let output = run(&store, &[&[campaign.to_str().expect("text")], &words(&flags)[..]].concat());
    expect_code(&output, 1);
    let verdicts = Verdicts::of(&store.latest());
    let anomalies =
        verdicts.expect("linearizability", "invalid")["anomalies"].as_array().into_iter().flatten();
    let lost = anomalies.filter_map(|anomaly| anomaly["sentence"].as_str()).any(|sentence| {
        sentence.starts_with("write lost to a power failure") && sentence.contains("was acknowledged")
    });
    assert!(lost, "{}", text(&output.stdout));
    assert!(text(&output.stdout).contains("was acknowledged"), "{}", text(&output.stdout));
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_etcd_with_fsync_loses_nothing() {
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
    let store = Store::new("power-detached");
    let power = steps::fault("power = { nodes = 'n1', loss = 'unsynced' }");
    // The trial ends with the fault, so that no write hides the loss from the final reads.
    let output = run_campaign(&store, &unscheduled_detached("forget"), &steps::flags(&[WRITES, &power]));
    expect_code(&output, 1);
    let proofs = proofs(&store.latest(), "power");
    assert!(proofs.iter().any(|(text, hit)| *hit && text.contains("python3 (2)")), "{proofs:?}");
}

#[test]
fn a_power_failure_interrupts_a_slow_sync_and_a_kill_completes_it() {
    let cases =
        [("power = { nodes = 'n1', loss = 'unsynced' }", "unsynced bytes"), ("kill.nodes = 'n1'", "n1")];
    side_by_side(cases, |(fault, proof)| {
        let Some(_turn) = turn() else { return };
        let store = Store::new("power-slow-sync");
        let slow_sync = "{ fault.disk = { nodes = 'n1', mode.slow-sync = '60s' } }";
        let steps =
            [WRITES, slow_sync, "{ sleep = '1s' }", &steps::fault(fault), "{ heal = 'disk' }", WRITES];
        let output = run_campaign(&store, "nodes = 1\nrate = 200\nok-min = '1%'", &steps::flags(&steps));
        expect_code(&output, 0);
        let said = text(&output.stdout);
        let verdicts = Verdicts::of(&store.latest());
        assert!(verdicts.find("crashes").is_none_or(|it| it["figures"]["crashes"].is_null()), "{said}");
        let kind = fault.split([' ', '.']).next().expect("a name");
        assert!(proofs(&store.latest(), kind)[0].0.contains(proof), "{said}");
        let events = crate::common::events(&store.latest());
        let at = |kind: &str, phase: &str| {
            events.iter().position(|it| it["f"] == kind && it["value"]["phase"] == phase)
        };
        assert!(
            at(kind, "injected").expect("it ends") < at("disk", "healed").expect("it ends"),
            "it has waited"
        );
    });
}

#[test]
fn disk_faults_are_refused_without_namespaces() {
    let output = elenchus(&["plan", "--nemesis", "power", "--isolation", "proxy"]);
    expect_code(&output, 254);
    assert!(text(&output.stderr).contains("namespaces"), "{}", text(&output.stderr));
}

/// Gives `/dev/fuse` these permissions, in the mount namespace of this thread only, and runs `elenchus
/// doctor` as an unprivileged user. Returns whether disk faults are possible there, with the reason. `None`:
/// this cannot be tested here.
fn unprivileged(folder: &Path, mode: Mode) -> Option<(bool, String)> {
    let device = folder.join(format!("fuse-{:o}", mode.bits()));
    let number = std::fs::metadata("/dev/fuse").ok()?.rdev();
    mknod(&device, SFlag::S_IFCHR, mode, number).ok()?;
    // The umask must not apply.
    std::fs::set_permissions(&device, std::fs::Permissions::from_mode(mode.bits())).expect("our own file");
    mount(Some(&device), "/dev/fuse", None::<&str>, MsFlags::MS_BIND, None::<&str>).ok()?;
    let mut doctor = Command::new(program());
    let output =
        doctor.args(["doctor", "--json"]).uid(65534).gid(65534).output().expect("the program starts");
    let output: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let all = output["findings"].as_array().expect("a list");
    let find = |what: &str| {
        let found =
            all.iter().find(|finding| finding["what"].as_str().is_some_and(|name| name.contains(what)));
        found.unwrap_or_else(|| panic!("no finding about {what}: {output}"))
    };
    (find("user namespace")["ok"] == true)
        .then(|| (find("FUSE")["ok"] == true, find("FUSE")["why"].as_str().expect("a reason").to_owned()))
}

#[test]
fn disk_faults_need_access_to_the_device() {
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let folder = temporary.path();
    let own = || -> nix::Result<()> {
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
        mount(Some("none"), folder, Some("tmpfs"), MsFlags::empty(), None::<&str>)
    };
    let asked = own().ok().and_then(|()| {
        let all = Mode::from_bits_truncate(0o666);
        let root = Mode::from_bits_truncate(0o600);
        Some((unprivileged(folder, all)?, unprivileged(folder, root)?))
    });
    let _ = umount2(folder, MntFlags::MNT_DETACH);
    let Some(((open, how), (closed, why))) = asked else {
        return skip("privileges", "needs root, /dev/fuse, and user namespaces for every user");
    };
    assert!(open && how.contains("user namespace"), "{how}");
    assert!(!closed && why.contains("no permission to open /dev/fuse"), "{why}");
}

/// Runs `detached.py` with a crash point that begins at 1 s and lasts so many seconds. The trial ends 1 s later.
fn with_crash_point(store: &Store, mode: &str, option: &str, seconds: u32) -> Output {
    let fault = format!("crash-point = {{ nodes = 'n1', files = 'log', mode = {{ {mode} }} }}");
    let text = short_detached(&fault, option, &format!("{}s", seconds + 2));
    let campaign = store.0.join("campaign.toml");
    std::fs::write(&campaign, text.replace("200ms", &format!("{seconds}s"))).expect("our own directory");
    run(store, &[campaign.to_str().expect("text")])
}

#[test]
fn a_crash_point_loses_only_what_a_store_has_not_made_durable() {
    let cases = [
        ("action = 'kill', after = 'truncate'", "compact", 1, "n1: after truncate log"),
        ("action = 'power', before = 'sync'", "sync", 0, "n1: before sync log"),
    ];
    side_by_side(cases, |(mode, option, code, point)| {
        let Some(_turn) = turn_with_python() else { return };
        let store = Store::new("crash-point");
        let output = with_crash_point(&store, mode, option, 2);
        expect_code(&output, code);
        assert_eq!(proofs(&store.latest(), "crash-point")[1], (point.into(), true));
        assert!(text(&output.stdout).contains("crash points covered: 1 of"));
    });
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_each_action_of_a_crash_point_has_its_effect() {
    let Some(_turn) = turn_with_python() else { return };
    for (mode, option, code) in [
        ("action = 'kill'", "", 0),
        ("action = 'stall'", "", 0),
        ("action = 'power'", "", 1),
        ("action = 'kill', before = 'rename'", "", 2),
        ("action = 'fail', after = 'sync'", "", 254),
    ] {
        expect_code(&with_crash_point(&Store::new("crash-point"), mode, option, 3), code);
    }
    let flags =
        ["--nemesis", "crash-point,disk,kill,pause", "--nemesis-interval", "1s", "--time-limit", "40s"];
    expect_code(&run(&Store::new("crash-point"), &flags), 0);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_random_crash_points_find_an_unsafe_compaction() {
    let Some(_turn) = turn_with_python() else { return };
    let store = Store::new("crash-points");
    let until_found = "--nemesis crash-point --time-limit 4m --fail-fast";
    expect_code(&run_campaign(&store, &unscheduled_detached("compact"), until_found), 1);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_node_that_exits_just_after_a_disk_fault_is_restarted() {
    let Some(_turn) = turn_with_python() else { return };
    let (store, text) = (Store::new("late-exit"), detached("disk = { nodes = 'n1', mode = 'full' }", ""));
    std::fs::write(store.0.join("c.toml"), text.replace("200ms", "500ms")).expect("our own directory");
    let (code, said) = store.run("test c.toml --require-recovery");
    assert!(code == Some(0) && said.contains("n1 exited"), "{said}");
}
