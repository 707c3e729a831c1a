//! Which checkers judge a trial, and the file with their verdicts.
//!
//! The checkers run in a child process, which `check::judge` starts.

use crate::check::observers::conditional_writes::ConditionalWrites;
use crate::check::observers::faults::WithScenarios;
use crate::check::observers::timing;
use crate::check::trace::Traces;
use crate::files::{self, ReadError, TrialEnd, TrialRecord, file, read_json};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::settings::OnCrash;
use elenchus_checkers::exercised::{self, Exercised};
use elenchus_checkers::faults::{UNFIT_FIGURE, UNHEALED_FIGURE};
use elenchus_checkers::{
    Availability, Convergence, Crashes, Evidence, Faults, Perf, Progress, Recovery, Stats,
};
use elenchus_core::checker::Checker;
use elenchus_core::fault::{UNFIT, liars_max};
use elenchus_core::fault_log;
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::store::history_file::HistoryError;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_nemeses::{FaultKind, FaultName, Selection};
use elenchus_reference::multi_raft;
use elenchus_systems::described::client::{self, MissingKind};
use elenchus_workloads::properties::{Data, Races};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// `verdicts.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verdicts {
    /// The version of this format.
    pub version: u32,
    /// The worst of all.
    pub validity: Validity,
    /// One a checker.
    pub verdicts: Vec<Verdict>,
}

impl Verdicts {
    /// The verdicts with their merge.
    pub fn of(verdicts: Vec<Verdict>) -> Verdicts {
        Verdicts { version: 1, validity: Verdict::merge(&verdicts), verdicts }
    }

    /// Whether the trial is unknown only because it could not have shown a stall. Among several trials, it is enough
    /// that one could.
    pub(crate) fn lacks_only_progress(&self) -> bool {
        let mut open = self.verdicts.iter().filter(|verdict| verdict.validity != Validity::Valid);
        let is_unchecked = |verdict: &Verdict| {
            verdict.checker == elenchus_checkers::progress::NAME
                && verdict.figures.contains_key(elenchus_checkers::progress::UNCHECKED_FIGURE)
        };
        self.validity == Validity::Unknown && open.all(is_unchecked)
    }
}

/// A directory that cannot be checked. This says nothing about the system.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// A file cannot be read.
    #[error(transparent)]
    File(#[from] ReadError),
    /// The history is malformed.
    #[error("{}: {malformed}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// Where and what.
        malformed: Malformed,
    },
    /// The plan names a workload of another version or program.
    #[error("this program does not know the trial's workload `{0}`")]
    Workload(String),
    /// The plan names a client kind of another version or program.
    #[error(transparent)]
    Client(#[from] MissingKind),
    /// The verdicts could not be kept.
    #[error("cannot write {}: {error}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        error: std::io::Error,
    },
}

/// The files of a trial that the checkers need.
pub struct RecordedTrial {
    /// What was planned.
    pub plan: TrialSpec,
    /// What happened.
    pub history: History,
    folder: PathBuf,
    path: PathBuf,
}

impl RecordedTrial {
    /// Reads a directory.
    pub fn read(folder: &Path) -> Result<RecordedTrial, JudgeError> {
        let (plan, read) = (plan(folder)?, files::read_history(&folder.join(file::HISTORY)));
        Ok(RecordedTrial::of(folder, plan, read.map_err(|error| unreadable(folder, error))?.history))
    }

    /// The trial of a directory whose history was read.
    pub(crate) fn of(folder: &Path, plan: TrialSpec, history: History) -> RecordedTrial {
        RecordedTrial { plan, history, folder: folder.into(), path: folder.join(file::HISTORY) }
    }

    /// The checkers of the workload's guarantee.
    pub fn checkers(&self, registry: &Registry) -> Result<Vec<Box<dyn Checker>>, JudgeError> {
        checkers(&self.plan, registry)
    }

    /// The checkers that report what happened, and whether enough was examined. That of the traces is not among them.
    pub fn observers(&self, registry: &Registry) -> Vec<Box<dyn Checker>> {
        let plan = &self.plan;
        let nodes = plan.client_nodes();
        let asked: Vec<String> = plan.named_faults().map(ToString::to_string).collect();
        let written = plan.schedule.iter().map(|scheduled| scheduled.fault.clone());
        let beyond =
            FaultKind::builtin().filter(|kind| kind.definition().selection == Selection::BeyondAssumptions);
        let beyond = beyond.filter(|kind| plan.has_fault(kind.clone()));
        let beyond = beyond.map(|kind| kind.to_string()).chain(self.too_many_liars()).collect();
        if plan.script.is_some() {
            // A script shows one violation only. It need not examine anything else.
            let mut observers: Vec<Box<dyn Checker>> =
                vec![Box::new(Availability::new()), Box::new(Perf::new())];
            observers.extend(script_checker(plan));
            return observers;
        }
        let record = read_json::<TrialRecord>(&self.folder.join(file::TRIAL)).ok();
        // Such a trial is never valid, and did not request the rest of its operations.
        let has_ended_early =
            record.as_ref().is_some_and(|it| it.end == TrialEnd::Completed && it.why.is_some());
        let length = match plan.soft_time_limit {
            Some(soft) => timing::main_phase(&self.history).max(soft.0).min(plan.time_limit.0),
            None => plan.time_limit.0,
        };
        let requested = plan.requested_in(length).filter(|_| !has_ended_early);
        let mut observers: Vec<Box<dyn Checker>> = vec![
            Box::new(Stats::new(nodes, plan.concurrency)),
            Box::new(
                Evidence::new(requested)
                    .with_limits(plan.ok_min.0, plan.silence_max.0)
                    .with_time_limit(length),
            ),
            Box::new(Availability::new()),
            Box::new(Perf::new()),
            Box::new(WithScenarios {
                faults: Faults::new(asked)
                    .with_written_specs(written)
                    .beyond(beyond)
                    .with_serving(plan.client_instances()),
                plan: plan.scenarios.clone(),
                // In a swarm, the other faults of a trial may keep every scenario from finishing.
                must_hit: plan.message_faults.is_none(),
                stopwatch: timing::Stopwatch::of(plan),
            }),
        ];
        let workload = registry.workload_info(&plan.workload);
        let (has_own_ending, drains) =
            workload.map_or((false, false), |it| (it.has_own_ending, it.drain_time.is_some()));
        observers.extend((!has_own_ending).then(|| recovery(plan, drains)));
        observers.extend(plan.exercised.then(|| Box::new(exercised(plan)) as _));
        if plan.exercised && plan.workload_properties().data == Data::Registers && plan.cluster.is_some() {
            observers
                .extend(ConditionalWrites::of(&self.history, plan.concurrency).map(|it| Box::new(it) as _));
        }
        // Nearly no trial has a crash, and then there is nothing to say.
        if Crashes::has_any(&self.history) {
            observers.push(Box::new(Crashes::new(plan.on_crash == OnCrash::Fail)));
        }
        let convergence = convergence(plan);
        if plan.converges && convergence.finds_any(&self.history) {
            observers.push(Box::new(convergence));
        }
        // A check that nobody asked for must not make a trial `unknown`.
        let is_required = plan.progress.as_ref().is_some_and(|spec| spec.required);
        let prefix = record.map(|record| record.prefix);
        if let Some(progress) =
            progress(plan, prefix).filter(|check| is_required || check.applies_to(&self.history))
        {
            observers.push(Box::new(progress));
        }
        observers
    }

    /// Says so if more nodes lied in the trial than any protocol tolerates.
    fn too_many_liars(&self) -> Option<String> {
        if !self.plan.has_fault(FaultName::Byzantine) {
            return None;
        }
        let lies = fault_log::spans(&self.history)
            .into_iter()
            .filter(|span| span.fault == FaultName::Byzantine.as_str());
        let liars: BTreeSet<NodeId> =
            lies.filter_map(|span| span.proof_injected).flat_map(|proof| proof.nodes).collect();
        let (nodes, tolerated) = (self.plan.nodes.len(), liars_max(self.plan.nodes.len()));
        (liars.len() > tolerated)
            .then(|| format!("{} nodes lied, but a cluster of {nodes} tolerates {tolerated}", liars.len()))
    }

    /// The checker of the nodes' traces, if the bundled cluster has written any.
    pub fn traces(&self) -> Option<Traces> {
        Traces::of(&self.folder, &self.plan)
            .filter(|traces| self.plan.script.is_none() && traces.folder.is_dir())
    }

    /// The size of the nodes' traces, in bytes.
    pub fn trace_bytes(&self) -> usize {
        self.traces().map_or(0, |traces| usize::try_from(Traces::size(&traces.folder)).unwrap_or(usize::MAX))
    }

    /// The error for a history that the checkers cannot read.
    pub fn malformed(&self, malformed: Malformed) -> JudgeError {
        JudgeError::Malformed { path: self.path.clone(), malformed }
    }
}

/// The line about the parts of the campaign that the trial's testbed does not allow.
pub(crate) fn not_run(plan: &TrialSpec) -> Option<Verdict> {
    let parts = Vec::from_iter(plan.server.as_ref()?.left_out().map(String::as_str));
    if parts.is_empty() {
        return None;
    }
    Some(Verdict::new("not-run", Validity::Valid, parts.join("; ")).with(figure::UNCHECKED, true))
}

/// The error for a directory whose history cannot be read.
pub(crate) fn unreadable(folder: &Path, error: HistoryError) -> JudgeError {
    let path = folder.join(file::HISTORY);
    match error {
        HistoryError::Io(error) => ReadError::Read { path, error }.into(),
        HistoryError::Text(error) => ReadError::Format { path, what: error.to_string() }.into(),
    }
}

/// The checkers of a planned workload.
pub(crate) fn checkers(plan: &TrialSpec, registry: &Registry) -> Result<Vec<Box<dyn Checker>>, JudgeError> {
    let workload = registry.workload_of(plan, "");
    Ok(workload.ok_or_else(|| JudgeError::Workload(plan.workload.clone()))?.checkers())
}

/// The checker of whether the healed cluster answers. A workload that `drains` repeats each of its operations.
fn recovery(plan: &TrialSpec, drains: bool) -> Box<dyn Checker> {
    let recovery = Recovery::new(plan.client_nodes(), plan.concurrency, plan.require_recovery)
        .with_writes(plan.writes.clone());
    if drains || plan.custom_workload.is_some() {
        return Box::new(recovery.with_every_operation());
    }
    let recovery = if plan.exercised && plan.workload_properties().key_stem.is_some() {
        recovery.with_every_key()
    } else {
        recovery
    };
    Box::new(if plan.recovery_probe { recovery.with_write_probe() } else { recovery })
}

/// The checker of what the trial exercised. Only built-in workloads are known to aim at anything.
fn exercised(plan: &TrialSpec) -> Exercised {
    let workload = plan.workload_properties();
    let expects_races = workload.races != Races::None;
    Exercised {
        writes: plan.writes.clone(),
        has_pairs: workload.races == Races::OnPairs,
        expects_races,
        expects_deletes: workload.data == Data::Registers && plan.consistency.chosen().is_none(),
        expects_read_back: expects_races && (workload.data != Data::Accounts || plan.converges),
        expects_failover: plan.cluster.is_some() && plan.nodes.len() > 1,
    }
}

/// The checker of whether the nodes agree in the end. Trials that were stored before the durability check did
/// not compare the final reads of transactions, and keep their verdicts.
fn convergence(plan: &TrialSpec) -> Convergence {
    let convergence = Convergence::new(plan.client_nodes(), plan.concurrency);
    if plan.durability { convergence.with_transactions() } else { convergence }
}

/// The checker of whether a quorum answers, if the system states a tolerance. `prefix` is that of the trial's keys.
fn progress(plan: &TrialSpec, prefix: Option<String>) -> Option<Progress> {
    let spec = plan.progress.as_ref()?;
    let tolerates = plan.tolerates(spec.tolerates)?;
    let progress = Progress::new(plan.nodes.clone(), plan.slot_nodes(), tolerates, spec.within.0)
        .required(spec.required)
        .with_writes(plan.writes.clone())
        .with_doubt(spec.doubt.clone())
        .with_lasting_fault(FaultName::Damage.as_str());
    // The bundled nodes forward writes, and adjust their timers when a clock is set back. Other programs may not.
    if !plan.testbed().can().protocols {
        return Some(progress.with_lasting_fault(FaultName::Clock.as_str()).without_forwarding());
    }
    let has_ranges = spec.tolerates.is_none() && plan.protocol().ok()?.name == multi_raft::PROTOCOL.name;
    Some(match prefix.zip(plan.workload_properties().key_stem).filter(|_| has_ranges) {
        Some((prefix, stem)) => progress.with_ranges(multi_raft::RANGES, move |key| {
            multi_raft::range_of(&format!("{prefix}/{stem}{key}"))
        }),
        None => progress,
    })
}

/// The checker that a script needs for its violation, unless it is one of the workload's.
pub(crate) fn script_checker(plan: &TrialSpec) -> Option<Box<dyn Checker>> {
    match plan.script.as_ref()?.violation.checker.as_str() {
        elenchus_checkers::recovery::NAME => Some(recovery(plan, false)),
        elenchus_checkers::convergence::NAME => Some(Box::new(convergence(plan))),
        // Scripts are simulated, so their keys have no prefix.
        elenchus_checkers::progress::NAME => Some(Box::new(progress(plan, Some(String::new()))?)),
        _ => None,
    }
}

/// The plan of the trial in `folder`.
pub fn plan(folder: &Path) -> Result<TrialSpec, JudgeError> {
    let path = folder.join(file::PLAN);
    let plan = read_json::<TrialSpec>(&path);
    // A missing client kind is the better error, and a kind of the same name must not stand in for it.
    if !plan.as_ref().is_ok_and(|plan| plan.cluster.is_none())
        && let Ok(stored) = read_json::<serde_json::Value>(&path)
    {
        client::check_stored(&stored["cluster"]["client"])?;
    }
    Ok(plan.inspect(TrialSpec::learn_secrets)?)
}

/// Leaves `verdicts.json` in `folder`.
pub fn keep(folder: &Path, verdicts: &Verdicts) -> Result<(), JudgeError> {
    let path = folder.join(file::VERDICTS);
    files::write_json(&path, verdicts).map_err(|error| JudgeError::Write { path, error })
}

/// The verdict `unknown`, if the trial ended early: the rest was not examined.
pub fn cut_short(folder: &Path) -> Option<Verdict> {
    let record: TrialRecord = read_json(&folder.join(file::TRIAL)).ok()?;
    let why = record.why.unwrap_or_default();
    let why = match record.end {
        TrialEnd::Completed if why.is_empty() => return None,
        TrialEnd::Completed => why,
        TrialEnd::Interrupted => format!("the trial was interrupted: {why}"),
        TrialEnd::Broken => format!("the trial failed: {why}"),
        TrialEnd::Running => "the controller was killed during the trial".into(),
    };
    Some(Verdict::new("trial", Validity::Unknown, why))
}

/// Changes `invalid` to `unknown` where the trial is to blame. A program that a fault does not fit saw what no machine
/// shows it, so none of its answers prove a violation. A cluster with an unhealed fault need not recover.
pub fn discount_unfit(verdicts: &mut [Verdict]) {
    let has = |figure| verdicts.iter().any(|verdict| verdict.figures.contains_key(figure));
    let (is_unfit, is_unhealed) = (has(UNFIT_FIGURE), has(UNHEALED_FIGURE));
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.validity == Validity::Invalid) {
        let reason = match verdict.checker.as_str() {
            _ if is_unfit => UNFIT,
            "recovery" | "convergence" | "durability" if is_unhealed => "a fault was not healed",
            _ => continue,
        };
        verdict.validity = Validity::Unknown;
        verdict.why = format!("not proven, because {reason} (see `faults`): {}", verdict.why);
    }
}

/// Removes the warnings about what a trial did not exercise, unless it passed: another line then has the cause.
pub(super) fn drop_advice_unless_valid(verdicts: &mut [Verdict]) {
    if Verdict::merge(verdicts) != Validity::Valid {
        for verdict in verdicts.iter_mut().filter(|verdict| verdict.checker == exercised::NAME) {
            verdict.figures.remove(figure::WARNINGS.name());
        }
    }
}

/// Names the acknowledged writes that are missing after a power failure, if the trial is invalid and had one.
pub fn describe_power_failures(folder: &Path, plan: &TrialSpec, verdicts: &mut [Verdict]) {
    let is_invalid = verdicts.iter().any(|verdict| verdict.validity == Validity::Invalid);
    if !is_invalid || !plan.has_fault(FaultName::Power) {
        return;
    }
    // The checkers have read the same file: an error would have ended the trial before.
    if let Ok(trial) = RecordedTrial::read(folder) {
        elenchus_checkers::power_failures::describe_instances(&trial.history, &plan.instances(), verdicts);
    }
}

/// The verdict on the nodes' traces, if the trial was simulated and checked them while it ran.
pub fn consensus(folder: &Path) -> Result<Option<Verdict>, JudgeError> {
    let path = folder.join(file::CONSENSUS);
    if path.is_file() { Ok(Some(read_json(&path)?)) } else { Ok(None) }
}

/// A note if the cluster could have earlier data. It changes no verdict, because the keys of a trial have their own prefix.
pub fn unwiped(folder: &Path) -> Option<Verdict> {
    let record: TrialRecord = read_json(&folder.join(file::TRIAL)).ok()?;
    let why = "the cluster was not wiped before the trial; the trial used its own key prefix, so it read \
        no earlier data";
    (record.wiped == Some(false)).then(|| Verdict::new("wipe", Validity::Valid, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_does_not_fit_the_program_proves_no_violation() {
        let judged = |faults: Verdict| {
            let violation = Verdict::new("linearizability", Validity::Invalid, "stale read");
            let mut verdicts = vec![violation, Verdict::new("perf", Validity::Valid, "fast"), faults];
            discount_unfit(&mut verdicts);
            verdicts.into_iter().map(|verdict| (verdict.validity, verdict.why)).collect::<Vec<_>>()
        };
        let faults = Verdict::new("faults", Validity::Valid, "1 of 2 hit");
        assert_eq!(judged(faults.clone())[0], (Validity::Invalid, "stale read".into()));
        let judged = judged(faults.with_figure(UNFIT_FIGURE, 1));
        assert!(judged[0].0 == Validity::Unknown && judged[0].1.ends_with("stale read"), "{judged:?}");
        assert_eq!(judged[1].0, Validity::Valid);
    }
}
