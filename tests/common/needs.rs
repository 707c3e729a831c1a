//! Requirements of tests: programs, devices and privileges.
//!
//! A test is skipped if something is missing, with a message. The list `ELENCHUS_REQUIRE` (`etcd,sshd`) names
//! requirements whose absence is a failure instead.

#![allow(dead_code)] // Each test binary uses a part of this.

use std::ffi::OsString;
use std::io::Write;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// `PATH` with Python's interpreter before any wrapper of it. Trials start hundreds of clients, and a wrapper such as
/// pyenv's takes longer than the interpreter.
pub static DIRECT_PATH: LazyLock<Option<OsString>> = LazyLock::new(|| {
    let mut folders: Vec<PathBuf> = std::env::split_paths(&std::env::var_os("PATH")?).collect();
    let first = folders.iter().position(|folder| folder.join("python3").is_file())?;
    let said =
        Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output().ok()?.stdout;
    folders.insert(first, Path::new(str::from_utf8(&said).ok()?.trim_end()).parent()?.into());
    std::env::join_paths(folders).ok()
});

/// Whether a test that needs `what` must not be skipped.
pub fn required(what: &str) -> bool {
    std::env::var("ELENCHUS_REQUIRE").is_ok_and(|list| list.split(',').any(|item| item.trim() == what))
}

/// Prints that a test, or a part of it, is skipped because `what` is missing.
#[track_caller]
pub fn skip(what: &str, why: &str) {
    assert!(!required(what), "ELENCHUS_REQUIRE names {what}, but {why}");
    let thread = std::thread::current();
    let place = Location::caller().to_string();
    // Only libtest names its threads after the tests.
    print_skipped(thread.name().filter(|name| *name != "main").unwrap_or(&place), why);
}

/// Prints the line that `.ci/run` collects. libtest would hide the output of `println!`, since the test passes.
pub fn print_skipped(test: &str, why: &str) {
    let line = format!("SKIPPED {test}: {why}\n");
    let _ = std::io::stdout().write_all(line.as_bytes());
}

/// Prints the skips in the output of a child process that ran a part of `test`.
pub fn forward_skipped(test: &str, output: &str) {
    for (_, skip) in output.lines().filter_map(|line| line.split_once("SKIPPED ")) {
        print_skipped(test, skip.split_once(": ").map_or(skip, |(_, why)| why));
    }
}

/// The histories that other tools have recorded, which are next to the repository if they are anywhere.
#[track_caller]
pub fn recorded_histories() -> Option<PathBuf> {
    let above_crate = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().skip(1).take(2);
    let found =
        above_crate.map(|it| it.join("shared/histories")).find(|it| it.join("manifest.tsv").is_file());
    if found.is_none() {
        skip("histories", "there are no recorded histories in ../shared/histories");
    }
    found
}

/// Whether the planner's `error` is that this user cannot mount disks. If so, prints that `campaign` is skipped.
#[track_caller]
pub fn lacks_fuse(campaign: &str, error: &str) -> bool {
    let is_refused =
        error.contains("is not possible on this cluster") && error.to_lowercase().contains("fuse");
    if is_refused {
        skip("fuse", &format!("{campaign} needs FUSE"));
    }
    is_refused
}

/// Debian's driver for ZooKeeper, which the Java examples need in `CLASSPATH`.
pub const ZOOKEEPER_JAR: &str = "/usr/share/java/zookeeper.jar";

/// Whether this is the example whose plan compiles a Java program, and that cannot be done here. If so, prints that.
#[track_caller]
pub fn lacks_zookeeper_driver(campaign: &str) -> bool {
    if !campaign.contains("zookeeper-tree") {
        return false;
    }
    let has_jar = std::path::Path::new(ZOOKEEPER_JAR).exists();
    if !has_jar {
        skip("zookeeper", &format!("{campaign} needs {ZOOKEEPER_JAR}"));
    }
    !has_jar || !is_here("javac")
}

/// Whether the server `what` has these files and, for root, the user that must run it. Debian splits a server into
/// packages, so one of them does not imply the others. If not, prints that the caller's test is skipped.
#[track_caller]
pub fn has_server(what: &str, files: &[impl AsRef<Path>], user: &str) -> bool {
    if let Some(file) = files.iter().map(AsRef::as_ref).find(|file| !file.is_file()) {
        skip(what, &format!("{} is not there", file.display()));
        return false;
    }
    let id = |user: &[&str]| Command::new("id").arg("-u").args(user).output().expect("`id` starts");
    if id(&[]).stdout == b"0\n" && !id(&[user]).status.success() {
        skip(what, &format!("there is no user `{user}`"));
        return false;
    }
    true
}

/// The path of a program in `PATH`. If it is missing, prints that the caller's test is skipped.
#[track_caller]
pub fn find(program: &str) -> Option<PathBuf> {
    let found = in_path(program);
    if found.is_none() {
        skip(program, &format!("{program} is not in PATH"));
    }
    found
}

/// Whether a program is in `PATH`; see [`find`].
#[track_caller]
pub fn is_here(program: &str) -> bool {
    find(program).is_some()
}

/// The path of a program in `PATH`.
pub fn in_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|folder| folder.join(program)).find(|file| file.is_file())
}
