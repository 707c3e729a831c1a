//! Runs planned trials: simulated ones in this process, each live one in a new process.
//!
//! A live trial forks its supervisor and its controller. A fork copies only the calling thread, so that a
//! lock held by another thread at that moment stays locked for ever in the copy. Therefore `local::run_trial`
//! refuses a process with several threads. The command that plans, judges and reports many trials has such
//! threads, so it starts each live trial in a new process of this program, which also leaves nothing behind
//! for the next trial.

pub(crate) mod process;

use crate::files::{TrialEnd, TrialRecord, file};
use crate::plan::TrialSpec;
use crate::registry::{Registry, fresh_prefix};
use crate::run::TestbedChoice;
use crate::run::application::workspace::Workspace;
use crate::run::finding::{CONTAINER_REMEDY, USER_NAMESPACES_REMEDY};
use elenchus_core::host::IsolationRequest;
use elenchus_host::local::{self, Status, TestbedRequest};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

static PREVIOUS_ISOLATION: Mutex<Option<String>> = Mutex::new(None);

/// How the previous trial of this command isolated its nodes. A trial reports its isolation only if it differs.
pub(crate) fn previous_isolation() -> Option<String> {
    // Trials that start together would all report the usual one.
    let usual = || crate::terminal::is_shared().then(|| "namespaces".into());
    PREVIOUS_ISOLATION.lock().unwrap_or_else(PoisonError::into_inner).clone().or_else(usual)
}

/// See [`previous_isolation`].
pub(crate) fn set_previous_isolation(means: Option<String>) {
    *PREVIOUS_ISOLATION.lock().unwrap_or_else(PoisonError::into_inner) = means;
}

/// Whether the trial of this process is one of many, as in a hunt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Company {
    Alone,
    Series,
}

static IS_IN_SERIES: AtomicBool = AtomicBool::new(false);

pub(crate) fn company() -> Company {
    if IS_IN_SERIES.load(Ordering::Relaxed) { Company::Series } else { Company::Alone }
}

pub(crate) fn join_series() {
    IS_IN_SERIES.store(true, Ordering::Relaxed);
}

/// Runs a planned trial; `folder` has its plan, and receives its output. An error says why the trial failed;
/// the history up to then can still be judged.
pub(crate) fn carry_out(registry: &Registry, trial: &TrialSpec, folder: &Path) -> Result<(), String> {
    carry_out_traced(registry, trial, folder, true)
}

/// The same; a simulated trial writes its nodes' traces only if `traced`.
pub(crate) fn carry_out_traced(
    registry: &Registry,
    trial: &TrialSpec,
    folder: &Path,
    traced: bool,
) -> Result<(), String> {
    if !trial.testbed().can().virtual_time {
        // A cluster that is left running must end with its terminal.
        let ended = process::start(folder, &[], trial.leave_running || trial.only_stays_up());
        // The process may have died before it could do this.
        return ended.inspect_err(|_| super::redact::trial(trial, folder));
    }
    carry_out_here(registry, trial, folder, traced)
}

fn carry_out_here(registry: &Registry, trial: &TrialSpec, folder: &Path, traced: bool) -> Result<(), String> {
    // A simulation has no data of earlier trials, and must not differ from one run to the next.
    let prefix = if trial.testbed().can().replay {
        String::new()
    } else {
        trial.key_prefix.clone().unwrap_or_default() + &fresh_prefix()
    };
    let erased = registry
        .workload_of(trial, &prefix)
        .ok_or_else(|| format!("unknown workload `{}`", trial.workload))?;
    let run = |testbed| erased.run_trial(trial, &prefix, testbed, folder).map_err(|error| error.to_string());
    on_testbed(registry, trial, folder, traced, run)
}

/// Calls `run` with the testbed of a plan: for local nodes, in a fork of this process, which must have one thread.
pub(crate) fn on_testbed(
    registry: &Registry,
    trial: &TrialSpec,
    folder: &Path,
    traced: bool,
    run: impl FnOnce(TestbedChoice) -> Result<(), String>,
) -> Result<(), String> {
    let workspace = Workspace::create(trial, folder).map_err(|error| error.to_string())?;
    let outside = workspace.as_ref().map(|workspace| &workspace.request);
    if let Some(outside) = outside
        && trial.testbed().is_in_docker()
    {
        let body = |outside| run(TestbedChoice::ComposeWithApplication(outside));
        let supervised = local::outside::supervise(outside, folder, body);
        return supervised.map_err(|error| with_remedy(&error, trial))?;
    }
    if let Some(testbed) = TestbedChoice::without_fork(trial.testbed(), traced) {
        return run(testbed);
    }
    trial.testbed().check_platform().map_err(|error| error.to_string())?;
    let body = |testbed| match run(TestbedChoice::Local(Box::new(testbed), registry.maker_of(trial))) {
        Ok(()) => 0,
        Err(why) => {
            // The reason is in the trial's record, unless the record could not be written.
            if recorded(folder).is_none() {
                message!("\nelenchus: {why}");
            }
            1
        }
    };
    let request = TestbedRequest {
        isolation: trial.isolation,
        nodes: &trial.nodes,
        limits_resources: trial.has_fault(elenchus_nemeses::FaultKind::Resources),
        port_base: trial.port_base,
        has_other_users: trial.has_other_users(),
        outside,
    };
    let ended = local::run_trial(request, folder, body).map_err(|error| with_remedy(&error, trial))?;
    if !ended.left.is_empty() {
        message!("elenchus: cannot kill the processes {:?}; run `elenchus heal` later", ended.left);
    }
    match ended.controller {
        Some(Status::Exited(0)) => Ok(()),
        Some(status) => {
            Err(recorded(folder).unwrap_or_else(|| format!("the trial failed: its controller {status}")))
        }
        None => Err("the trial was killed".into()),
    }
}

/// Why the trial failed, according to its record.
fn recorded(folder: &Path) -> Option<String> {
    let record: TrialRecord = serde_json::from_slice(&std::fs::read(folder.join(file::TRIAL)).ok()?).ok()?;
    record.why.filter(|_| record.end == TrialEnd::Broken)
}

/// This program, even if its file was replaced while it runs.
pub(crate) fn program() -> std::io::Result<PathBuf> {
    let own = PathBuf::from("/proc/self/exe");
    if elenchus_host::platform::is_linux() && own.exists() { Ok(own) } else { std::env::current_exe() }
}

/// Says how to get the namespaces that the kernel has refused.
fn with_remedy(error: &local::HostError, trial: &TrialSpec) -> String {
    if !matches!(error, local::HostError::Refused(_)) || trial.isolation != IsolationRequest::Namespaces {
        return error.to_string();
    }
    // The nodes of a `[cluster]` find each other by address, so no proxy can come between them.
    let proxy = if trial.cluster.is_none() { "use `--isolation proxy`, " } else { "" };
    if elenchus_host::platform::is_in_container() {
        let on_host =
            format!("if that is not enough, allow user namespaces on the host ({USER_NAMESPACES_REMEDY})");
        return format!("{error}; {proxy}{CONTAINER_REMEDY}; {on_host}");
    }
    format!(
        "{error}; {proxy}run as root, or allow user namespaces ({USER_NAMESPACES_REMEDY}); see `elenchus doctor`"
    )
}
