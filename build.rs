//! Names the commit for `--version`, and embeds `examples/` and `docs/` for `init`.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let commit = commit().unwrap_or_else(|| "unknown commit".into());
    println!("cargo::rustc-env=ELENCHUS_BUILD_COMMIT={commit}");
    // A checkout may hold files that must not be shipped, such as the credentials for an example.
    let tracked = git(&["ls-files", "docs", "examples"]);
    let is_tracked =
        |path: &&String| tracked.as_ref().is_none_or(|all| all.lines().any(|line| line == *path));
    let mut code = String::from("&[");
    for path in [files("docs")?, files("examples")?].concat().iter().filter(is_tracked) {
        // Watching the directories would also see every trial's store. A new file is noticed with its commit.
        println!("cargo::rerun-if-changed={path}");
        let _ = write!(
            code,
            "({path:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?}))),"
        );
    }
    let out = env::var_os("OUT_DIR").expect("Cargo sets it");
    fs::write(Path::new(&out).join("manual.rs"), code + "]")
}

/// The commit that the packager names, that of the checkout, or the one that `cargo package` has recorded.
fn commit() -> Option<String> {
    println!("cargo::rerun-if-env-changed=ELENCHUS_BUILD_COMMIT");
    if let Ok(commit) = env::var("ELENCHUS_BUILD_COMMIT") {
        return Some(commit);
    }
    let hash = if let Some(hash) = git(&["rev-parse", "HEAD"]) {
        // A branch may be packed instead of being a file, but then the reflog changes.
        let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
        for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
            if let Some(path) =
                git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists())
            {
                println!("cargo::rerun-if-changed={path}");
            }
        }
        hash
    } else {
        let recorded = fs::read_to_string(".cargo_vcs_info.json").ok()?;
        recorded.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned()
    };
    Some(hash.get(..12)?.to_owned())
}

fn git(arguments: &[&str]) -> Option<String> {
    // Otherwise git would describe any repository that the sources were copied into.
    if !Path::new(".git").exists() {
        return None;
    }
    let output =
        Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// The files at or below `path`, except those of crates, which need the workspace.
fn files(path: &str) -> io::Result<Vec<String>> {
    let is_skipped = ["__pycache__", "store"].iter().any(|output| Path::new(path).ends_with(output));
    if is_skipped || Path::new(path).join("Cargo.toml").exists() || !Path::new(path).exists() {
        return Ok(Vec::new());
    }
    if !Path::new(path).is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(path)? {
        found.extend(files(&format!("{path}/{}", entry?.file_name().display()))?);
    }
    found.sort();
    Ok(found)
}
