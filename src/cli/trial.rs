//! `elenchus trial`: the hidden command that runs one live trial for its parent process.

use super::exit::Exit;
use super::{broken, usage};
use crate::check::verdicts;
use crate::registry::Registry;
use crate::run::launch::process;
use clap::Args;
use elenchus_host::signals::depend_on;
use std::path::PathBuf;

/// Arguments of the hidden command `trial`.
#[derive(Debug, Args)]
pub struct TrialArgs {
    /// The trial's folder, with its plan
    folder: PathBuf,
    /// The process that waits for the trial; the trial ends when it does
    #[arg(long, value_name = "PID")]
    parent: i32,
}

/// Runs the trial of a folder, and writes the result for the parent process.
pub fn run(args: &TrialArgs, registry: &Registry) -> Exit {
    if let Err(why) = depend_on(args.parent) {
        return usage(&format!("`trial` is an internal command: {why}"));
    }
    match verdicts::plan(&args.folder) {
        Ok(plan) => {
            output!("{}", process::run(registry, &plan, &args.folder));
            Exit::Valid
        }
        Err(error) => broken(&error.to_string()),
    }
}
