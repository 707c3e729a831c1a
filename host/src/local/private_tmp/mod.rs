//! A private `/tmp` for a node: an ordinary directory that is mounted over `/tmp`.
//!
//! Every start of an instance, and every command for it, mounts the directory in a new mount namespace. The
//! mounts end with those processes, so there is nothing to undo, and the files outlive them.

use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

#[cfg(target_os = "linux")]
mod mount;

/// The private `/tmp` of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateTmp {
    /// The directory with its files. It is created on first use, and its parent is closed to other users.
    pub directory: PathBuf,
    /// Paths that stay reachable, as do this program and the directories in `PATH`. For a path below
    /// `/tmp/NAME`, all of `/tmp/NAME` is shared with the machine.
    pub keep: Vec<PathBuf>,
}

impl PrivateTmp {
    /// The same host, but its commands see this `/tmp`. `program` is the path of Elenchus on the host.
    pub fn wrap(&self, host: Rc<dyn Host>, program: &str) -> Rc<dyn Host> {
        Rc::new(PrefixedHost { host, prefix: self.prefix(program) })
    }

    /// The words that make a command which follows them see this `/tmp`.
    pub fn prefix(&self, program: &str) -> Vec<String> {
        let mut prefix = [program, "agent", "private-tmp"].map(str::to_owned).to_vec();
        prefix.push(format!("--directory={}", self.directory.display()));
        prefix.extend(self.keep.iter().map(|path| format!("--keep={}", path.display())));
        prefix.push("--".into());
        prefix
    }
}

/// A host that runs each command through another one.
struct PrefixedHost {
    host: Rc<dyn Host>,
    prefix: Vec<String>,
}

impl Host for PrefixedHost {
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        self.run_with_env(argv, &[], folder, limit)
    }

    fn run_with_env<'a>(
        &'a self,
        argv: &'a [String],
        env: &'a [(String, String)],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        Box::pin(
            async move { self.host.run_with_env(&[&self.prefix, argv].concat(), env, folder, limit).await },
        )
    }

    fn write<'a>(&'a self, path: &'a Path, text: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        self.host.write(path, text)
    }

    fn put<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        self.host.put(from, to)
    }

    fn folder<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        self.host.folder(path)
    }
}
