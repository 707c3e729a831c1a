//! Installs the program as users do: from packaged crates, and from a git repository. Builds the example that is no
//! part of the workspace.
//!
//! Each builds the whole workspace, so only `.ci/full install` runs them.

use crate::common::{Store, in_path, skip, text};
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCE: &str = env!("CARGO_MANIFEST_DIR");

/// Runs a command that must succeed, and returns its output.
#[track_caller]
fn succeeds(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn cargo(subcommand: &str, folder: &Path, target: &Path) -> Command {
    let mut command = Command::new(env!("CARGO"));
    // Cargo drops a `--config` before the subcommand if another one follows it.
    command.arg(subcommand).current_dir(folder).env("CARGO_TARGET_DIR", target);
    // These tests look for missing files and dependencies, so optimising would only take longer.
    command.env("CARGO_PROFILE_DEV_OPT_LEVEL", "0");
    command
}

/// Runs a default trial with the installed program, outside of the source folder.
fn works(root: &Path, store: &Store) {
    let program = root.join("bin/elenchus");
    let version = succeeds(Command::new(&program).arg("--version"));
    assert!(version.starts_with(concat!("elenchus ", env!("CARGO_PKG_VERSION"), " (")), "{version}");
    assert_eq!(version.contains("unknown"), !Path::new(SOURCE).join(".git").exists(), "{version}");
    succeeds(Command::new(&program).args(["init", "examples/image"]).current_dir(&store.0));
    succeeds(Command::new(&program).args(["test", "--time-limit", "5s"]).current_dir(&store.0));
}

/// Packages all crates of the workspace, and unpacks them into the store.
fn unpacked(target: &Path, store: &Store) -> Vec<PathBuf> {
    succeeds(cargo("package", Path::new(SOURCE), target).args([
        "--workspace",
        "--no-verify",
        "--allow-dirty",
    ]));
    let mut crates = Vec::new();
    for entry in std::fs::read_dir(target.join("package")).expect("packed crates").flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|end| end == "crate") {
            succeeds(Command::new("tar").arg("-xzf").arg(&path).arg("-C").arg(&store.0));
            crates.push(store.0.join(path.file_stem().expect("a name")));
        }
    }
    crates
}

#[test]
#[ignore = "builds the whole workspace twice"]
fn the_program_can_be_installed_from_crates_and_from_git() {
    let (store, target) = (Store::new("install"), Path::new(env!("CARGO_TARGET_TMPDIR")).join("install"));
    let crates = unpacked(&target, &store);
    let version = concat!("-", env!("CARGO_PKG_VERSION"));
    let name = |folder: &Path| {
        let name = folder.file_name().and_then(|name| name.to_str()).expect("text");
        name.trim_end_matches(version).to_owned()
    };
    let program = crates.iter().find(|folder| name(folder) == "elenchus").expect("the program's own crate");
    let mut install = cargo("install", &store.0, &target);
    install.args(["--debug", "--locked", "--root", "packed", "--path"]).arg(program);
    for folder in crates.iter().filter(|folder| name(folder).starts_with("elenchus-")) {
        // These crates are not published yet.
        let patch = format!("patch.crates-io.{}.path={:?}", name(folder), folder.display().to_string());
        install.args(["--config", &patch]);
    }
    succeeds(&mut install);
    works(&store.0.join("packed"), &store);

    if in_path("git").is_none() || !Path::new(SOURCE).join(".git").exists() {
        return skip("git", "the source is no git checkout");
    }
    let address = format!("file://{SOURCE}");
    let mut install = cargo("install", &store.0, &target);
    succeeds(install.args(["--debug", "--locked", "--root", "fetched", "--git", &address, "elenchus"]));
    works(&store.0.join("fetched"), &store);
}

#[test]
#[ignore = "builds the whole workspace, and the library of TiKV"]
fn the_raft_of_tikv_is_valid_and_a_seed_repeats_its_trial() {
    let (store, target) = (Store::new("raft-rs"), Path::new(env!("CARGO_TARGET_TMPDIR")).join("install"));
    let mut run = cargo("run", &store.0, &target);
    run.args(["--locked", "--manifest-path"]).arg(Path::new(SOURCE).join("examples/raft-rs/Cargo.toml"));
    let output =
        succeeds(run.args(["--", "replay", "--protocol", "raft-rs", "--seed", "5", "--nemesis", "all"]));
    assert!(output.contains("identical") && output.contains("Valid"), "{output}");
}
