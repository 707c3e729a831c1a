//! What a release stored opens in this version. `tests/released/COMMIT.tar.gz` has trials and a campaign that the
//! program of that commit wrote, without their reports and with some of the nodes' traces left out.

use crate::common::needs::lacks_fuse;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, expect_code, json, program, text};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// A release, and what its store holds.
struct Release {
    commit: &'static str,
    /// The trials, each with its exit code.
    trials: &'static [(&'static str, i32)],
    /// The number of trials of the campaign.
    count: usize,
    /// The flags of the campaign beside those of its first trial.
    flags: &'static str,
    /// Whether the campaign names the build whose bundled cluster it tested. Another build then starts afresh.
    names_build: bool,
}

const RELEASES: [Release; 6] = [
    Release {
        commit: "baa6c8e",
        trials: &[
            ("live-valid", 0),
            ("live-invalid2", 1),
            ("sim-valid", 0),
            ("sim-invalid", 1),
            ("sim-set", 0),
            ("sim-bank", 0),
            ("sim-counter", 0),
        ],
        count: 6,
        flags: "",
        names_build: false,
    },
    Release {
        commit: "5cf4355",
        trials: &[
            ("live-append", 0),
            ("memory-skew", 1),
            ("postgres", 0),
            ("sim-invalid", 1),
            ("sim-multi-raft", 0),
            ("sim-pbft", 0),
        ],
        count: 4,
        flags: "--search guided",
        names_build: false,
    },
    Release {
        commit: "cdf05a8",
        trials: &[
            ("broadcast", 0),
            ("etcd", 0),
            ("kafka", 0),
            ("postgres-write-skew", 1),
            ("redis", 0),
            ("redis-sentinel", 1),
            ("sim-invalid", 1),
            ("sim-swarm", 0),
        ],
        count: 3,
        flags: "",
        names_build: false,
    },
    Release {
        commit: "9c007d9",
        trials: &[
            ("etcd-revisions", 1),
            ("lease", 0),
            ("nats-log", 0),
            ("postgres-predicate", 0),
            ("sim-invalid", 1),
        ],
        count: 2,
        flags: "",
        names_build: true,
    },
    Release {
        commit: "d1d9e27",
        trials: &[
            ("etcd-stop", 0),
            ("etcd-strict", 0),
            ("etcd-threads", 0),
            ("panic", 1),
            ("sim-invalid", 1),
        ],
        count: 3,
        flags: "",
        names_build: true,
    },
    Release {
        commit: "42bf5a9",
        trials: &[("call-fault", 1), ("command", 0), ("sim-invalid", 1)],
        count: 3,
        flags: "",
        names_build: true,
    },
];

/// Runs a test with the store of each release, unpacked into a temporary directory.
fn for_each_release(test: impl Fn(&Release, &Store, &Path)) {
    for release in &RELEASES {
        let store = unpack(release.commit);
        test(release, &store, &store.0.join("store"));
    }
}

fn unpack(commit: &str) -> Store {
    let store = Store::new(commit);
    let archive = format!("{}/tests/released/{commit}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let archive = flate2::read::GzDecoder::new(fs::File::open(archive).expect("the release has a store"));
    tar::Archive::new(archive).unpack(&store.0).expect("a writable directory");
    store
}

/// The only trial of this name.
fn trial(folder: &Path, name: &str) -> PathBuf {
    let mut trials = fs::read_dir(folder.join(name)).expect("the archive has it");
    trials.next().expect("there is a trial").expect("it can be read").path()
}

fn run(command: &str, path: &Path) -> Output {
    Command::new(program()).arg(command).arg(path).output().expect("the program starts")
}

#[test]
fn stored_trials_keep_their_verdicts_and_get_a_report() {
    for_each_release(|release, _, folder| {
        for &(name, code) in release.trials {
            let trial = trial(folder, name);
            let before = json(&trial.join("verdicts.json"))["validity"].clone();
            expect_code(&run("check", &trial), code);
            assert_eq!(json(&trial.join("verdicts.json"))["validity"], before, "{name}");
            expect_code(&run("report", &trial), 0);
            assert!(trial.join("report/index.html").is_file(), "{name}");
        }
    });
}

#[test]
fn a_released_fingerprint_still_accepts_its_crash() {
    let store = unpack("d1d9e27");
    let trial = trial(&store.0.join("store"), "panic");
    let mut plan = json(&trial.join("plan.json"));
    plan["accept"] = ["crashes/panic-afc0fa8d"].into();
    fs::write(trial.join("plan.json"), plan.to_string()).expect("it is ours");
    expect_code(&run("check", &trial), 0);
}

#[test]
fn options_about_the_model_replace_the_plan_of_a_trial() {
    for_each_release(|_, _, folder| {
        let trial = trial(folder, "sim-invalid");
        let output = Command::new(program())
            .args(["check", "--json", "--condition", "sequential"])
            .arg(&trial)
            .output()
            .expect("the program starts");
        let verdicts = Verdicts::printed(&output.stdout);
        assert!(verdicts.find("sequential").is_some(), "{}", verdicts.0);
        assert_eq!(verdicts.find("linearizability"), None);
    });
}

#[test]
fn a_stored_script_shows_its_violation_again() {
    for_each_release(|_, _, folder| {
        let output = run("replay", &trial(folder, "sim-invalid").join("shrunk/shrunk.json"));
        expect_code(&output, 1);
        assert!(text(&output.stdout).contains("linearizability"), "{}", text(&output.stdout));
        assert!(text(&output.stderr).contains("another version"), "{}", text(&output.stderr));
    });
}

#[test]
fn a_stored_simulation_is_run_and_checked_with_a_note() {
    for_each_release(|release, _, folder| {
        let &(name, code) = release.trials.last().expect("a simulation");
        let trial = trial(folder, name);
        // As if the simulator had changed since.
        fs::write(trial.join("history.jsonl"), "").expect("it is ours");
        let output = run("replay", &trial);
        expect_code(&output, code);
        let said = text(&output.stderr);
        assert!(said.contains("another version") && said.contains("history differs"), "{said}");
    });
}

#[test]
fn a_stored_campaign_is_merged_and_continued() {
    for_each_release(|&Release { count, flags, names_build, .. }, store, folder| {
        let results = trial(folder, "campaign").join("results.jsonl");
        let output = run("merge", &results);
        expect_code(&output, 0);
        assert!(
            text(&output.stdout).contains(&format!("{count} of {count} trials")),
            "{}",
            text(&output.stdout)
        );
        // As if the campaign had been interrupted with two trials to go.
        let whole = fs::read_to_string(&results).expect("it is there");
        let begun: String = whole.split_inclusive('\n').take(count - 1).collect();
        fs::write(&results, &begun).expect("it is ours");
        let first = &whole.lines().next().expect("a head");
        let first: serde_json::Value = serde_json::from_str(first).expect("a line of JSON");
        let command = first["first"].as_str().expect("a command").replace("elenchus test", "campaign");
        // No argument has a space, so the shell's quotes can go.
        let command = command.replace('\'', "");
        let (code, said) = store.run(&format!("{command} --count {count} {flags} --store store"));
        assert_eq!(code, Some(0), "{said}");
        let after = fs::read_to_string(&results).expect("it is there");
        if names_build {
            assert!(said.contains("it differs in this program; starting afresh"), "{said}");
            assert_eq!(after, begun);
            return;
        }
        assert!(said.contains(&format!("{count} trials, {} already done", count - 2)), "{said}");
        assert!(said.contains("warning: an earlier release"), "{said}");
        assert_eq!(after.lines().count(), count + 1, "{after}");
    });
}

#[test]
fn a_stored_trial_is_listed_with_its_verdict_and_only_valid_ones_are_pruned() {
    for_each_release(|release, store, folder| {
        let server = crate::runs::Server::start(store);
        let (valid, invalid) = (server.page("/?verdict=valid"), server.page("/?verdict=invalid"));
        let campaign = trial(folder, "campaign").file_name().expect("a name").to_string_lossy().into_owned();
        assert!(server.page(&format!("/files/campaign/{campaign}/index.html")).contains("<title>Valid"));
        assert_eq!(store.run("store prune --max-count 0").0, Some(0));
        for &(name, code) in release.trials {
            let list = if code == 0 { &valid } else { &invalid };
            assert!(list.contains(&format!("title=\"{name}/")), "{name}");
            assert_eq!(fs::read_dir(folder.join(name)).expect("it stays").count(), code as usize, "{name}");
        }
    });
}

#[test]
fn stored_settings_plan_the_same_trial() {
    let with_settings = RELEASES.iter().skip_while(|release| release.commit != "9c007d9");
    for (commit, name) in with_settings.flat_map(|it| it.trials.iter().map(|(name, _)| (it.commit, name))) {
        let store = unpack(commit);
        let trial = trial(&store.0.join("store"), name);
        // The settings name the files of a known system by the path at which the store was written.
        let settings = trial.join("settings.toml");
        let written = fs::read_to_string(&settings).expect("it is there");
        fs::write(&settings, written.replace("/srv/demo", &store.0.to_string_lossy())).expect("it is ours");
        let output = run("plan", &settings);
        if lacks_fuse(name, &text(&output.stderr)) {
            continue;
        }
        expect_code(&output, 0);
        let planned: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a plan");
        let stored = json(&trial.join("plan.json"));
        for key in ["workload", "seed", "nodes", "nemesis", "rate", "concurrency"] {
            assert!(!stored[key].is_null(), "{name}: {key}");
            assert_eq!(planned["trials"][0][key], stored[key], "{name}: {key}");
        }
    }
}

#[test]
fn a_stored_hunt_is_merged_with_a_shard_of_this_version() {
    for (commit, hunt, version, trials) in
        [("9c007d9", "hunt-1", "0.1.0", 2), ("d1d9e27", "hunt-4", "0.2.0", 1)]
    {
        let store = unpack(commit);
        let hunt = format!("store/hunt/{hunt}");
        let stored = fs::read_to_string(store.0.join(&hunt).join("results.jsonl")).expect("it is there");
        let newer = stored.replace(version, env!("CARGO_PKG_VERSION"));
        fs::write(store.0.join("results.jsonl"), newer).expect("it is ours");
        let (code, said) = store.run(&format!("merge {hunt} results.jsonl"));
        assert_eq!(code, Some(0), "{said}");
        assert!(said.contains(&format!("trials: {trials} valid")), "{said}");
        assert!(said.contains(&format!("by {version}")), "{said}");
    }
}

#[test]
fn a_stored_sweep_keeps_its_table() {
    let (code, said) = unpack("42bf5a9").run("merge store/sweep/hunt-1");
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("command: PING") && said.contains("trials: 9 valid"), "{said}");
}
