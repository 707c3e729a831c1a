//! Runs the checker programs that query the nodes (`live = true`, `docs/guides/live-checks.md`).
//!
//! They run after the final operations, and before the audit, whose restarts could repair what they look for. This
//! module only records what they print. `src/check/checks/programs/` turns that into verdicts.

pub(crate) mod record;

use super::Failed;
use super::any_workload::AnyWorkload;
use super::checker_process::{self, Launch};
use super::context::Trial;
use super::event_loop::{End, Runner};
use crate::plan::CheckerProgram;
use elenchus_systems::described::reachable::ReachableNodes;
use record::{LiveCheckRecord, Run};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::oneshot;

/// Runs the trial's live checks one after the other, and writes their record.
pub(super) fn run(trial: &Trial<'_>, runner: &mut Runner<'_, AnyWorkload>) -> Result<End, Failed> {
    if !trial.plan.has_live_checks() {
        return Ok(End::Completed);
    }
    let mut runs = BTreeMap::new();
    for program in trial.plan.checkers.iter().filter(|program| program.live) {
        let run = match obstacle(trial, runner) {
            Some(why) => Some(Run::failed(format!("not run, because {why}"))),
            None => run_one(program, trial, runner)?,
        };
        let Some(run) = run else { return Ok(End::Interrupted) };
        runs.insert(program.name.clone(), run);
    }
    LiveCheckRecord::new(runs).write(trial.folder)?;
    Ok(End::Completed)
}

/// Why a program would blame the system for the state in which it finds the nodes.
fn obstacle(trial: &Trial<'_>, runner: &Runner<'_, AnyWorkload>) -> Option<&'static str> {
    if trial.early_end.get().is_some() || runner.lost_host.is_some() {
        Some("the trial ended early")
    } else if !runner.has_no_faults() {
        Some("a fault was not healed")
    } else {
        None
    }
}

/// `None` if the user interrupts the trial.
fn run_one(
    program: &CheckerProgram,
    trial: &Trial<'_>,
    runner: &mut Runner<'_, AnyWorkload>,
) -> Result<Option<Run>, Failed> {
    let unusable = |error| Failed::Folder { path: trial.folder.into(), error };
    let directory = trial.folder.canonicalize().map_err(unusable)?;
    let command = match checker_process::command(program, &directory) {
        Ok(command) => command,
        Err(why) => return Ok(Some(Run::failed(why))),
    };
    let is_cancelled = AtomicBool::new(false);
    let launch = Launch {
        command,
        timeout: program.timeout,
        input: Some(input(program, &trial.reachable, &trial.record.prefix)),
        redirects: trial.reachable.redirects.clone(),
        is_cancelled: &is_cancelled,
    };
    runner.announce(&format!("running the live check `{}` for up to {}", program.name, program.timeout))?;
    // The event loop goes on meanwhile, since it records exits, restarts nodes, and notices Ctrl-C.
    let (sender, receiver) = oneshot::channel();
    let ran = std::thread::scope(|scope| {
        scope.spawn(|| drop(sender.send(checker_process::run(launch))));
        let ran = runner.await_task(async { receiver.await.ok() });
        is_cancelled.store(true, Ordering::Relaxed);
        ran
    })?;
    Ok(ran.flatten().map(Run::from))
}

/// The line on a program's standard input.
fn input(program: &CheckerProgram, reachable: &ReachableNodes, prefix: &str) -> String {
    let nodes = reachable.nodes.iter();
    let nodes = nodes.map(|node| json!({ "node": node.name, "ip": node.ip, "addresses": node.addresses }));
    let timeout_ms = program.timeout.0.as_millis() as u64;
    let started_ms = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let nodes = Vec::from_iter(nodes);
    format!(
        "{}\n",
        json!({ "nodes": nodes, "prefix": prefix, "started_ms": started_ms, "timeout_ms": timeout_ms })
    )
}
