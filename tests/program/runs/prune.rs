//! `elenchus store prune`.

use super::{QUIET, links, trial, write};
use crate::common::Store;
use nix::fcntl::{Flock, FlockArg};
use std::fs::{self, File};
use std::os::unix::fs::symlink;

/// The trials that a dry run with these flags would remove.
#[track_caller]
fn selected(store: &Store, flags: &str) -> Vec<String> {
    let (code, said) = store.run(&format!("store prune --dry-run --json {flags}"));
    assert_eq!(code, Some(0), "{said}");
    let folder =
        |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["folder"].as_str().unwrap().into();
    said.lines().map(folder).collect()
}

#[test]
fn the_oldest_valid_trials_go_by_age_count_or_size() {
    let store = Store::new("prune-limits");
    for (path, day) in [("a/1", 3), ("b/1", 1), ("c/1/7", 2)] {
        write(trial(&store, path, "valid", day, "a").join("history.jsonl"), noise(1 << 20));
    }
    let recent = trial(&store, "d/1", "valid", 4, "a").join("trial.json");
    write(&recent, fs::read_to_string(&recent).unwrap().replace("2020", "2999"));
    assert_eq!(selected(&store, "--older-than 30d"), ["store/b/1", "store/c/1/7", "store/a/1"]);
    assert_eq!(selected(&store, "--older-than 99999999w"), [""; 0]);
    assert_eq!(selected(&store, "--max-count 3"), ["store/b/1"]);
    assert_eq!(selected(&store, "--max-size 1.9MiB --max-count 3"), ["store/b/1", "store/c/1/7"]);
    let (code, said) = store.run("store prune --max-count 2");
    assert!(code == Some(0) && said.contains("removed 2 of 4 trials"), "{said}");
    let exists = ["a/1", "b/1", "c/1", "d/1"].map(|path| store.0.join("store").join(path).exists());
    assert_eq!(exists, [true, false, false, true]);
    for flags in ["", "--older-than 30", "--older-than 1.5x", "--max-count 1 --store missing"] {
        assert_eq!(store.run(&format!("store prune {flags}")).0, Some(254), "{flags}");
    }
}

/// Bytes that a file system cannot compress.
fn noise(length: usize) -> Vec<u8> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(1), next).take(length).map(|state| (state >> 56) as u8).collect()
}

#[test]
fn only_trials_that_are_certainly_valid_and_finished_are_removed() {
    let store = Store::new("prune-kept");
    let valid = |name: &str| trial(&store, &format!("a/{name}"), "valid", 1, "a");
    let edit = |name: &str, file: &str, from: &str, to: &str| {
        let path = valid(name).join(file);
        write(&path, fs::read_to_string(&path).unwrap().replacen(from, to, 1));
    };
    trial(&store, "a/invalid", "invalid", 1, "a");
    trial(&store, "a/unknown", "unknown", 1, "a");
    edit("killed", "trial.json", "completed", "running");
    edit("broken", "trial.json", "completed", "broken");
    edit("damaged", "plan.json", "{", "");
    edit("newer", "verdicts.json", "\"version\":1", "\"version\":2");
    edit("contradictory", "verdicts.json", "\"valid\",\"why\"", "\"invalid\",\"why\"");
    write(valid("processes").join("journal.jsonl"), "{\"trial\":{}}\n");
    write(valid("hosts").join("hosts.json"), "{}");
    write(valid("commands").join("undo.jsonl"), "?\n");
    write(valid("parent").join("shrunk/plan.json"), "{}");
    symlink(valid("latest"), store.0.join("store/latest")).unwrap();
    let running =
        Flock::lock(File::open(valid("running").join("plan.json")).unwrap(), FlockArg::LockExclusive);
    let outside = trial(&store, "../outside/1", "valid", 1, "a");
    symlink(&outside, store.0.join("store/a/link")).unwrap();
    symlink(outside.parent().unwrap(), store.0.join("store/b")).unwrap();
    symlink(&outside, valid("plain").join("data")).unwrap();

    let (code, said) = store.run("store prune --max-size 0");
    assert!(said.starts_with("removed store/a/plain (") && said.contains("removed 1 of 14 trials"), "{said}");
    assert!(code == Some(2) && said.contains("over --max-size"), "{said}");
    assert!(outside.join("plan.json").is_file() && store.0.join("store/latest/plan.json").is_file());
    drop(running);
    assert_eq!(selected(&store, "--max-count 0"), ["store/a/running"]);
}

#[test]
fn a_pruned_campaign_has_no_dead_links_and_is_still_complete() {
    let store = Store::new("prune-campaign");
    let (words, directory) =
        (format!("{QUIET} --count 2 --keep all"), store.0.join("store/register/campaign-1"));
    assert_eq!(store.run(&words).0, Some(0));
    assert_eq!(store.run("merge store").0, Some(0));
    assert_eq!(links(&directory.join("index.html")).len(), 2);
    let running = Flock::lock(File::open(directory.join("results.jsonl")).unwrap(), FlockArg::LockExclusive);
    assert_eq!(selected(&store, "--max-count 0"), [""; 0], "a running campaign is left alone");
    drop(running);
    let (code, said) = store.run("store prune --max-count 1");
    assert!(code == Some(0) && said.contains("removed store/register/campaign-1/00000-"), "{said}");
    assert_eq!(links(&directory.join("index.html")).len(), 1);
    assert_eq!(links(&directory.join("merged/index.html")), ["../index.html"]);
    let (code, said) = store.run(&words);
    assert!(code == Some(0) && said.contains("2 already done"), "{said}");
    assert!(store.run("merge store").1.contains("2 of 2 trials"));
}

#[test]
fn a_trial_that_the_user_has_linked_or_added_to_stays() {
    let store = Store::new("prune-marked");
    let valid = |name: &str| trial(&store, name, "valid", 1, "a");
    symlink(valid("a/linked"), store.0.join("store/baseline")).unwrap();
    symlink(valid("a/file-linked").join("verdicts.json"), store.0.join("store/a/good.json")).unwrap();
    symlink(valid("b/1/7").parent().unwrap(), store.0.join("beside-the-store")).unwrap();
    write(valid("a/noted").join("NOTES.md"), "mine");
    write(valid("a/nested").join("report/screenshot.png"), "mine");
    let (unplanned, collected) = (valid("a/unplanned"), valid("a/among-logs"));
    fs::rename(unplanned.join("plan.json"), unplanned.join("history.jsonl")).unwrap();
    write(collected.join("logs.json"), "{}");
    File::open(collected.join("logs.json")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    write(collected.join("logs/n1/why.txt"), "mine");
    write(valid("a/plain").join("logs/n1/output.log"), "");
    assert_eq!(selected(&store, "--max-count 0"), ["store/a/plain"]);
}
