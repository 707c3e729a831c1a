//! Simulated trials.

mod liveness;
mod shrink;
mod swarm;

use crate::common::Store as Folder;
use crate::common::live::signal;
use crate::common::sample::size;
use crate::common::{expect_code, program_command, text};
use nix::sys::signal::Signal;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

fn files(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found =
        vec![(PathBuf::from("history.jsonl"), std::fs::read(folder.join("history.jsonl")).unwrap())];
    for entry in std::fs::read_dir(folder.join("trace")).unwrap() {
        let path = entry.unwrap().path();
        found.push((path.file_name().unwrap().into(), std::fs::read(path).unwrap()));
    }
    found.sort();
    found
}

#[test]
fn a_simulated_trial_is_valid_under_all_faults_and_repeats_exactly() {
    let folder = Folder::new("again");
    let load = size("--nemesis all --time-limit 15s --rate 40", "--nemesis all --time-limit 60s --rate 150");
    let flags = format!("{load} --seed 5");
    let (code, said) = folder.run(&format!("test --sim {flags}"));
    assert_eq!(code, Some(0), "{said}");
    let latest = folder.0.join("store/latest").canonicalize().unwrap();
    let first = files(&latest);
    assert_eq!(first.len(), 6, "a history and five traces");
    assert!(first.iter().all(|(_, bytes)| bytes.len() > 10_000));
    let (code, said) = folder.run(&format!("replay {}", latest.display()));
    assert!(code == Some(0) && said.contains("identical"), "{said}");
    let (code, said) = folder.run(&format!("replay {flags}"));
    assert!(code == Some(0) && said.contains("identical"), "{said}");
    folder.run(&format!("test --sim {load} --seed 6"));
    let other = files(&folder.0.join("store/latest").canonicalize().unwrap());
    assert_ne!(first, other);
}

#[test]
fn a_store_with_compare_and_set_runs_the_decide_workload() {
    let (code, said) =
        Folder::new("decide").run("test --sim -w decide --nemesis none --time-limit 3s --seed 1");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn replay_detects_a_changed_history() {
    let folder = Folder::new("forged");
    let (code, said) = folder.run("test --sim --time-limit 2s --nemesis none --seed 1");
    assert_eq!(code, Some(0), "{said}");
    let latest = folder.0.join("store/latest").canonicalize().unwrap();
    let history = latest.join("history.jsonl");
    let text = std::fs::read_to_string(&history).unwrap();
    std::fs::write(&history, text.replacen("\"type\":\"ok\"", "\"type\":\"info\"", 1)).unwrap();
    let (code, said) = folder.run(&format!("replay {}", latest.display()));
    assert!(code == Some(255) && said.contains("differs") && said.contains("history.jsonl"), "{said}");
}

#[test]
fn a_replay_removes_its_temporary_directory_even_if_it_is_interrupted() {
    let temporary = Folder::new("replay-scratch");
    let entries = || std::fs::read_dir(&temporary.0).expect("our own directory").flatten();
    let replay = |time_limit| {
        let mut command = program_command();
        command.args(["replay", "--seed", "5", "--time-limit", time_limit]).env("TMPDIR", &temporary.0);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program starts")
    };
    let output = replay("2s").wait_with_output().expect("it ends");
    assert!(text(&output.stdout).contains("identical"), "{}", text(&output.stderr));
    assert_eq!(entries().count(), 0);

    let mut child = replay("3600s");
    while !entries().any(|entry| entry.path().join("first/history.jsonl").exists()) {
        assert!(child.try_wait().expect("our own child").is_none(), "it ended before it was interrupted");
        std::thread::sleep(Duration::from_millis(10));
    }
    signal(child.id(), Signal::SIGINT);
    expect_code(&child.wait_with_output().expect("it ends"), 255);
    assert_eq!(entries().count(), 0);
}

#[test]
fn a_campaign_resumes_and_its_shards_are_joined() {
    let folder = Folder::new("campaign");
    let flags = "campaign --sim --seed 3 --count 3 --time-limit 4s --nemesis-interval 1s --nodes 3 --rate 30 --workloads register,set --nemeses all --nemeses none";
    let (code, whole) = folder.run(flags);
    assert_eq!(code, Some(0), "{whole}");
    assert!(whole.contains("12 trials"), "{whole}");
    let (code, again) = folder.run(flags);
    assert!(code == Some(0) && again.contains("12 already done"), "{again}");
    let kept = std::fs::read_dir(folder.0.join("store/register/campaign-3")).unwrap().count();
    assert_eq!(kept, 3, "valid trials are in the results, the coverage and the index, and have no folder");

    for shard in ["1/2", "2/2"] {
        let (code, said) = folder.run(&format!("{flags} --shard {shard}"));
        assert_eq!(code, Some(0), "{said}");
    }
    let at = "store/register/campaign-3";
    let (code, said) = folder.run(&format!("merge {at}-1of2 {at}-2of2"));
    assert!(code == Some(0) && said.contains("12 of 12"), "{said}");
    let new_states = |shards: &str| {
        let (_, rows) = folder.run(&format!("merge --json {shards}"));
        let count = |row| serde_json::from_str::<serde_json::Value>(row).unwrap()["new-states"].clone();
        rows.lines().map(count).collect::<Vec<_>>()
    };
    assert_eq!(new_states(&format!("{at}-2of2 {at}-1of2")), new_states(at));
    std::fs::create_dir_all(folder.0.join("downloaded/register")).unwrap();
    let shard = folder.0.join(format!("{at}-2of2"));
    std::os::unix::fs::symlink(shard, folder.0.join("downloaded/register/campaign-3-2of2")).unwrap();
    let (code, said) = folder.run(&format!("merge {at}-1of2 downloaded"));
    assert!(code == Some(0) && said.contains("12 of 12"), "a store stands for its shards: {said}");
    let (code, said) = folder.run(&format!("merge {at}-1of2"));
    assert!(
        code == Some(2) && said.contains("missing from these shards"),
        "an incomplete campaign is unknown: {said}"
    );
}

#[test]
fn a_simulated_bug_is_found_and_its_folder_kept() {
    let folder = Folder::new("bug");
    let (code, said) = folder
        .run("campaign --sim --bug ack-before-commit --seed 1 --count 20 --time-limit 10s --rate 100 --jobs 1 --stop-at-first");
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("Invalid seed") && said.contains("--bug ack-before-commit"), "{said}");
    let at = folder.0.join("store/register/campaign-1");
    let kept =
        std::fs::read_dir(&at).unwrap().filter(|entry| entry.as_ref().unwrap().path().is_dir()).count();
    assert!(kept >= 1, "the folder of an invalid trial is kept");
}

#[test]
fn options_that_cannot_be_simulated_are_refused() {
    let folder = Folder::new("refused");
    for (flags, key) in [
        ("--nemesis resources", "resources"),
        ("--vary --nemesis resources", "resources"),
        ("--isolation proxy", "isolation"),
        ("--system memory", "sim"),
        ("--leave-running", "leave-running"),
        ("--priorities 0", "--priorities: "),
    ] {
        let (code, said) = folder.run(&format!("test --sim {flags}"));
        assert!(code == Some(254) && said.contains(key), "{flags}: {said}");
    }
    std::fs::write(folder.0.join("slow.toml"), "[cluster]\nkind = \"simulated\"\nelection-ms = 10\n")
        .unwrap();
    let (code, said) = folder.run("test slow.toml");
    assert!(code == Some(254) && said.contains("slow.toml: cluster: election-ms"), "{said}");
    let (code, said) = folder.run("test --vary");
    assert!(code == Some(254) && said.contains("--vary"), "{said}");
    let (code, said) = folder.run("test --swarm");
    assert!(code == Some(254) && said.contains("--swarm"), "{said}");
    let (code, said) = folder.run("campaign --jobs 2 --seed 1 --leave-running");
    assert!(code == Some(254) && said.contains("--jobs"), "{said}");
    let (code, said) = folder.run("campaign --sim --shard 3/2 --seed 1");
    assert!(code == Some(254) && said.contains("I/N"), "{said}");
    let (code, said) = folder.run("campaign --sim --shard 1/2");
    assert!(code == Some(254) && said.contains("--seed"), "{said}");
}

/// The rows of a campaign without their times.
fn rows(folder: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(folder.join("results.jsonl")).unwrap();
    let timeless = |line: &str| match (line.find("\"ms\":"), line.find(",\"again\"")) {
        (Some(from), Some(to)) => line[..from].to_owned() + &line[to..],
        _ => line.to_owned(),
    };
    text.lines().skip(1).map(timeless).collect()
}

#[test]
fn a_guided_campaign_has_the_trials_of_pct_and_resumes() {
    let (folder, other) = (Folder::new("guided"), Folder::new("pct"));
    let flags = "campaign --sim --search guided --nemesis all --seed 8 --count 6 --time-limit 10s --nodes 3 --rate 10";
    let (code, said) = folder.run(&format!("{flags} --jobs 1"));
    assert!(code == Some(0) && said.contains("abstract states"), "{said}");
    let at = folder.0.join("store/register/campaign-8");
    let whole = rows(&at);
    let coverage = std::fs::read(at.join("coverage.jsonl")).unwrap();
    other.run(&flags.replace("guided", "pct"));
    assert_eq!(rows(&other.0.join("store/register/campaign-8")), whole);

    // The last trials are removed from the results, and the first of them leaves an incomplete line.
    let results = std::fs::read_to_string(at.join("results.jsonl")).unwrap();
    let kept: usize = results.split_inclusive('\n').take(4).map(str::len).sum();
    std::fs::write(at.join("results.jsonl"), &results[..kept + 10]).unwrap();
    let (code, said) = folder.run(&format!("{flags} --jobs 3"));
    assert!(code == Some(0) && said.contains("3 already done"), "{said}");
    assert_eq!(rows(&at), whole);
    assert_eq!(std::fs::read(at.join("coverage.jsonl")).unwrap(), coverage);

    let (code, said) = folder.run("campaign --system memory --search guided");
    assert!(code == Some(254) && said.contains("guided"), "{said}");
}
