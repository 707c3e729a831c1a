//! Names the commit for `--version`, and embeds `examples/` and `docs/` for `init`.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let commit = commit().unwrap_or_else(|| "unknown commit".into());
    println!("cargo::rustc-env=ELENCHUS_BUILD_COMMIT={commit}");
    let mut code = String::from("&[");
    for directory in ["docs", "examples"] {
        embed(directory, &mut code)?;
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
    // Otherwise git would describe any repository that the sources were copied into.
    let hash = if Path::new(".git").exists() {
        // A branch may be packed instead of being a file, but then the reflog changes.
        let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
        for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
            if let Some(path) =
                git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists())
            {
                println!("cargo::rerun-if-changed={path}");
            }
        }
        git(&["rev-parse", "HEAD"])?
    } else {
        let recorded = fs::read_to_string(".cargo_vcs_info.json").ok()?;
        recorded.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned()
    };
    Some(hash.get(..12)?.to_owned())
}

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// Adds the files below `path`, except crates, which need the workspace, and what running an example leaves.
fn embed(path: &str, code: &mut String) -> io::Result<()> {
    let name = path.rsplit('/').next().unwrap_or(path);
    let is_output = name.starts_with('.') || name.ends_with('~') || ["__pycache__", "store"].contains(&name);
    if is_output || Path::new(path).join("Cargo.toml").exists() {
        return Ok(());
    }
    if Path::new(path).is_file() {
        // Watching the directories would also see every trial's store. A new file is noticed with the next commit.
        println!("cargo::rerun-if-changed={path}");
        let _ = write!(
            code,
            "({path:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?}))),"
        );
    } else if Path::new(path).is_dir() {
        let mut names =
            fs::read_dir(path)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        names.sort();
        for name in names {
            embed(&format!("{path}/{}", name.display()), code)?;
        }
    }
    Ok(())
}
