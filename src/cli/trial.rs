//! `elenchus trial`: the hidden command that runs one live trial for its parent process.

use super::Ended;
use super::exit::Exit;
use super::{broken, usage};
use crate::check::verdicts;
use crate::registry::Registry;
use crate::reproduce::sql;
use crate::run::launch::{self, process};
use crate::terminal;
use clap::Args;
use elenchus_host::signals::depend_on;
use std::path::PathBuf;

/// Arguments of the hidden command `trial`.
#[derive(Debug, Args)]
pub struct TrialArgs {
    /// Trial directory that contains the plan
    folder: PathBuf,
    /// Parent process; the trial ends when it exits
    #[arg(long, value_name = "PID")]
    parent: i32,
    /// Text to show at the start of the status line
    #[arg(long, value_name = "TEXT", default_value = "")]
    status: String,
    /// Other trials use the terminal too
    #[arg(long)]
    shared: bool,
    /// The trial is one of many
    #[arg(long)]
    series: bool,
    /// Isolation that the previous trial has already reported
    #[arg(long, value_name = "MODE")]
    previous_isolation: Option<String>,
    /// Write the repro.sql of a trial that has ended, instead of running it
    #[arg(long)]
    repro: bool,
}

/// Runs the trial in a directory, and writes the result for the parent process.
pub fn run(args: &TrialArgs, registry: &Registry) -> Ended {
    depend_on(args.parent).map_err(|why| usage(format!("`trial` is an internal command: {why}")))?;
    terminal::set_status_prefix(args.status.clone());
    terminal::set_shared(args.shared);
    if args.series {
        launch::join_series();
    }
    launch::set_previous_isolation(args.previous_isolation.clone());
    let plan = verdicts::plan(&args.folder).map_err(broken)?;
    super::logging::set_trial(plan.seed);
    let report = match args.repro {
        true => process::report(sql::write(registry, &plan, &args.folder)),
        false => process::run(registry, &plan, &args.folder),
    };
    output!("{report}");
    Ok(Exit::Valid)
}
