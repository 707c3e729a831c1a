//! The bug is only found under partitions, and shrinks to a few steps.

use std::process::Command;

fn run(folder: &str, words: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_own-protocol"));
    let output = command.args(words.split(' ')).current_dir(folder).output().expect("the program starts");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn the_mistake_is_found_made_small_and_explained() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let at = folder.path().to_str().expect("UTF-8");
    let test = "test --protocol primary-backup --sim --time-limit 10s --seed 1 --nemesis";
    let (code, said) = run(at, &format!("{test} none"));
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = run(at, &format!("{test} partition"));
    assert_eq!(code, Some(1), "{said}");
    let (code, said) = run(at, "shrink store/latest --runs 100 --time 600s");
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("becomes leader") && said.contains("contradicts"), "{said}");
}
