//! The machine of a node, local or remote: its files, and commands beside the node's process.
//!
//! Systems use this interface and need not know the directories of a trial or connections. Deliberately
//! absent: starting nodes and injecting faults, which the world does.

pub mod destination;
mod isolation;

pub use isolation::IsolationRequest;

use crate::LocalFuture;
use crate::outcome::Cause;
use std::path::Path;
use std::time::Duration;

/// A script that runs its arguments under `timeout`, which kills their process group after `$0` seconds. The limit
/// then holds on any host and after the controller has died, and the output so far still arrives.
pub const LIMITED: &str =
    r#"if command -v timeout >/dev/null; then exec timeout -s KILL "$0" "$@"; fi; exec "$@""#;

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ran {
    /// Whether its exit status is 0.
    pub is_success: bool,
    /// How it ended, for people: `exit status: 1`.
    pub ending: String,
    /// Its standard output.
    pub stdout: Vec<u8>,
    /// Its standard error.
    pub stderr: Vec<u8>,
}

/// A machine on which nodes run. After an error it is unknown whether the request was executed.
pub trait Host {
    /// Runs a program with arguments in a directory, until it ends or the time limit is reached.
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>>;

    /// As [`Host::run`], with additional environment variables, by name and value.
    ///
    /// The values may be secrets, so a host should keep them out of the arguments of every process. The default
    /// cannot: it passes them to `env`.
    fn run_with_env<'a>(
        &'a self,
        argv: &'a [String],
        env: &'a [(String, String)],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        let variables = env.iter().map(|(name, value)| format!("{name}={value}"));
        let words = ["env".into(), "--".into()].into_iter().chain(variables).chain(argv.iter().cloned());
        let words: Vec<String> = words.collect();
        Box::pin(async move { self.run(&words, folder, limit).await })
    }

    /// Writes a file, and creates its parent directories.
    fn write<'a>(&'a self, path: &'a Path, text: &'a str) -> LocalFuture<'a, Result<(), Cause>>;

    /// Copies a file or a directory from this machine, and creates the parent directories.
    fn put<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, Result<(), Cause>>;

    /// Creates a directory and its parents.
    fn folder<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, Result<(), Cause>>;
}
