//! The sources that are being compiled: a checkout, or an unpacked crate or archive.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, io};

/// The environment variable with which a packager names the commit.
pub const COMMIT_VARIABLE: &str = "ELENCHUS_BUILD_COMMIT";

pub struct Sources {
    pub root: PathBuf,
}

impl Sources {
    /// The sources of the package that calls the macro.
    pub fn of_caller() -> Sources {
        Sources { root: env::var_os("CARGO_MANIFEST_DIR").expect("Cargo sets it").into() }
    }

    /// The commit that the packager names, that of the checkout, or the one that `cargo package` has recorded.
    pub fn commit(&self) -> Option<String> {
        if let Ok(commit) = env::var(COMMIT_VARIABLE) {
            return Some(commit);
        }
        let hash = self.git(&["rev-parse", "HEAD"]).or_else(|| self.packaged_commit())?;
        Some(hash.get(..12)?.to_owned())
    }

    fn packaged_commit(&self) -> Option<String> {
        let recorded = fs::read_to_string(self.root.join(".cargo_vcs_info.json")).ok()?;
        Some(recorded.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
    }

    /// The files of git that change with the commit.
    pub fn commit_files(&self) -> Vec<PathBuf> {
        // A branch may be packed instead of being a file, but then the reflog changes.
        let branch = self.git(&["symbolic-ref", "--quiet", "HEAD"]);
        let names = ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref());
        let paths = names.filter_map(|name| self.git(&["rev-parse", "--git-path", name]));
        paths.map(|path| self.root.join(path)).filter(|path| path.is_file()).collect()
    }

    /// The files of the manual and the examples, relative to the root. A new file is noticed with its commit.
    pub fn manual(&self) -> io::Result<Vec<String>> {
        let mut files = [self.files("docs")?, self.files("examples")?].concat();
        // A checkout may hold files that must not be shipped, such as the credentials for an example.
        if let Some(tracked) = self.git(&["ls-files", "docs", "examples", "clients"]) {
            // Examples link to the client libraries.
            let real = |name: &str| self.root.join(name).canonicalize().ok();
            let tracked = Vec::from_iter(tracked.lines().filter_map(real));
            files.retain(|file| real(file).is_some_and(|file| tracked.contains(&file)));
        }
        Ok(files)
    }

    /// The files at or below `name`, except those of crates, which need the workspace.
    fn files(&self, name: &str) -> io::Result<Vec<String>> {
        let path = self.root.join(name);
        let is_output = ["__pycache__", "store"].iter().any(|output| path.ends_with(output));
        if is_output || path.join("Cargo.toml").exists() || !path.exists() {
            return Ok(Vec::new());
        }
        if !path.is_dir() {
            return Ok(vec![name.to_owned()]);
        }
        let mut found = Vec::new();
        for entry in fs::read_dir(path)? {
            found.extend(self.files(&format!("{name}/{}", entry?.file_name().display()))?);
        }
        found.sort();
        Ok(found)
    }

    fn git(&self, arguments: &[&str]) -> Option<String> {
        // Otherwise git would describe any repository that the sources were copied into.
        if !self.root.join(".git").exists() {
            return None;
        }
        let output = Command::new("git").args(arguments).current_dir(&self.root).output().ok()?;
        if !output.status.success() {
            return None;
        }
        Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
    }
}
