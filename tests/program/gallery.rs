//! The gallery with few seeds: it finds bugs that appear early, and no violation in the correct build.

use crate::common::Store as Folder;
use crate::common::live::turn;
use crate::runs::{Process, wait_until};
use nix::sys::signal::Signal;

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_early_bugs_are_found_and_the_correct_build_is_valid() {
    let (_turn, folder) = (turn(), Folder::new("short"));
    let bugs = "ack-before-commit,follower-read,vote-twice,commit-minority,append-skips-prev-check,restart-skips-entry";
    let (code, said) = folder.run(&format!(
        "gallery --bugs {bugs} --seeds 40 --finds 1 --correct 50 --time-limit 15s --markdown page.md"
    ));
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("6 of 6 bugs were found"), "{said}");
    assert!(
        said.contains("The correct build ran 50 trials: 0 invalid") && said.contains("0 broken"),
        "{said}"
    );
    let page = std::fs::read_to_string(folder.0.join("page.md")).unwrap();
    assert!(bugs.split(',').all(|bug| page.contains(&format!("\n| {bug} |"))), "{page}");
    let left = std::fs::read_dir(folder.0.join("store")).unwrap().count();
    assert_eq!(left, 0, "folders of trials are not kept");
}

#[test]
fn the_printed_command_repeats_a_violation() {
    let folder = Folder::new("again");
    let (code, said) = folder
        .run("gallery --bugs follower-read --seeds 40 --finds 1 --correct 1 --shrink 0s --time-limit 4s");
    assert_eq!(code, Some(0), "{said}");
    let again = said.lines().find_map(|line| line.split_once("  elenchus ")).expect("a command").1;
    assert!(again.contains("--vary") && again.contains("--bug follower-read"), "{again}");
    let (code, said) = folder.run(again);
    assert_eq!(code, Some(1), "{said}");
}

#[test]
fn a_bug_that_is_not_found_is_listed_and_fails_the_gallery() {
    let flags = "--bugs commit-old-term --seed 7 --seeds 1 --finds 1 --correct 1 --time-limit 1s --shrink 0s";
    let (code, said) = Folder::new("missed").run(&format!("gallery {flags}"));
    assert!(code == Some(2) && said.contains("Not found: commit-old-term"), "{said}");
}

#[test]
fn an_interrupted_command_says_which_results_are_kept() {
    for (words, said, leaves) in [
        ("gallery --seeds 1000", "no table", 0),
        ("campaign --sim --nemesis all --count 1000 --seed 1", "the same command resumes the campaign", 1),
    ] {
        let folder = Folder::new("interrupted");
        let (mut program, store) = (Process::start(&folder, words), folder.0.join("store"));
        wait_until(words, || std::fs::read_dir(&store).is_ok_and(|mut entries| entries.next().is_some()));
        let (code, errors) = (program.end(Signal::SIGTERM), program.errors());
        assert!(code == Some(255) && errors.contains("interrupted") && errors.contains(said), "{errors}");
        assert_eq!(std::fs::read_dir(&store).unwrap().count(), leaves, "{words}");
    }
}

#[test]
fn one_command_writes_the_page_of_several_protocols() {
    let folder = Folder::new("all");
    let words = "--seeds 10 --finds 1 --correct 1 --shrink 0s --time-limit 3s --markdown page.md";
    let (code, said) =
        folder.run(&format!("gallery --protocol all --bugs follower-read,skip-discovery {words}"));
    assert!(code == Some(0) && said.contains("--require-progress"), "{said}");
    let page = std::fs::read_to_string(folder.0.join("page.md")).unwrap();
    let headings: Vec<&str> = page.lines().filter(|line| line.starts_with("##")).collect();
    assert_eq!(headings, ["## Method", "## raft", "## zab"]);
    let (raft, zab) = page.split_once("## zab").unwrap();
    assert!(raft.contains("\n| follower-read |") && zab.contains("\n| skip-discovery |"), "{page}");
}

#[test]
fn a_gallery_without_trials_is_refused() {
    let folder = Folder::new("nothing");
    for flags in ["--seeds 0", "--finds 0", "--jobs 0", "--bugs no-such-bug", "--time-limit 1ms"] {
        let (code, said) = folder.run(&format!("gallery {flags}"));
        assert_eq!(code, Some(254), "{flags}: {said}");
    }
}
