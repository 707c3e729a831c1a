//! Chooses the checkers of a trial's history that its workload does not bring. They say what happened, whether the
//! cluster recovered, and whether enough was examined.
//!
//! | module | what it does |
//! |---|---|
//! | `command`, `call_faults` | the verdict on an application's command; the same after a fault at one call |
//! | `test_errors`, `runs`, `idle_workers` | their parts: why a run failed; how it differs from the others; untested workers |
//! | `containment` | what that verdict says of the servers outside the trial, and of output that was not kept |
//! | `faults` | the verdict on whether the faults hit |
//! | `scenarios`, `crash_points`, `timing` | its parts: which of those hit, and how fast the system was |
//! | `conditional_writes` | notices that compare-and-set has stopped working |
//! | `unsent_operations` | notices an operation whose `result-of` never had a result |

pub(crate) mod call_faults;
mod command;
mod conditional_writes;
pub(crate) mod containment;
pub(crate) mod crash_points;
pub(crate) mod faults;
mod idle_workers;
mod runs;
mod scenarios;
mod test_errors;
pub(crate) mod timing;
mod unsent_operations;

use crate::files::{TrialEnd, TrialRecord};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::settings::OnCrash;
use call_faults::CallFaultVerdict;
use command::CommandVerdict;
use conditional_writes::ConditionalWrites;
use elenchus_checkers::exercised::Exercised;
use elenchus_checkers::{Availability, Convergence, Crashes, Evidence, Perf, Progress, Recovery, Stats};
use elenchus_core::checker::Checker;
use elenchus_core::history::History;
use elenchus_nemeses::FaultKind;
use elenchus_reference::multi_raft;
use elenchus_workloads::properties::{Data, Races};
use faults::TrialFaults;
use unsent_operations::UnsentOperation;

/// The observers of a trial, in the order of their verdicts.
pub(crate) fn of(
    plan: &TrialSpec,
    record: Option<&TrialRecord>,
    history: &History,
    registry: &Registry,
) -> Vec<Box<dyn Checker>> {
    if plan.script.is_some() {
        // A script shows one violation only. It need not examine anything else.
        let statistics: [Box<dyn Checker>; 2] = [Box::new(Availability::new()), Box::new(Perf::new())];
        return statistics.into_iter().chain(script_checker(plan)).collect();
    }
    if plan.application.is_some() {
        return of_application(plan, history);
    }
    let mut observers: Vec<Box<dyn Checker>> = vec![
        Box::new(Stats::new(plan.client_nodes(), plan.concurrency)),
        Box::new(evidence(plan, record, history)),
        Box::new(Availability::new()),
        Box::new(Perf::new()),
        Box::new(TrialFaults::of(plan, history)),
    ];
    let workload = registry.workload_info(&plan.workload);
    if !workload.is_some_and(|workload| workload.has_own_ending) {
        observers.push(recovery(plan, workload.is_some_and(|workload| workload.drain_time.is_some())));
    }
    if plan.exercised {
        observers.push(Box::new(exercised(plan)));
    }

    // The others have a verdict only if there is something to say, which is rare.
    let has_own_registers = plan.cluster.is_some() && plan.workload_properties().data == Data::Registers;
    if plan.exercised
        && has_own_registers
        && let Some(broken) = ConditionalWrites::of(history, plan.concurrency)
    {
        observers.push(Box::new(broken));
    }
    if let Some(unsent) = plan.custom_workload.as_ref().and_then(|spec| UnsentOperation::of(spec, history)) {
        observers.push(Box::new(unsent));
    }
    if Crashes::has_any(history) {
        observers.push(Box::new(Crashes::new(plan.on_crash == OnCrash::Fail)));
    }
    let convergence = convergence(plan);
    if plan.converges && convergence.finds_any(history) {
        observers.push(Box::new(convergence));
    }
    // A check that nobody asked for must not make a trial `unknown`.
    let is_required = plan.progress.as_ref().is_some_and(|spec| spec.required);
    if let Some(progress) = progress(plan, record.map(|record| record.prefix.clone()))
        && (is_required || progress.applies_to(history))
    {
        observers.push(Box::new(progress));
    }
    observers
}

/// A command has no operations that could be counted or compared.
fn of_application(plan: &TrialSpec, history: &History) -> Vec<Box<dyn Checker>> {
    let command: Box<dyn Checker> = match CallFaultVerdict::of(plan) {
        Some(after_call_faults) => Box::new(after_call_faults),
        None => Box::new(CommandVerdict::of(plan)),
    };
    let mut observers = vec![containment::around(command)];
    // The verdict on the command says whether a call fault has hit.
    if !plan.has_call_faults()
        || !faults::requested(history).is_empty()
        || faults::first_refusal(history).is_some()
    {
        observers.push(Box::new(TrialFaults::of(plan, history)));
    }
    if Crashes::has_any(history) {
        observers.push(Box::new(Crashes::new(plan.on_crash == OnCrash::Fail)));
    }
    observers
}

/// The checker of whether the trial did enough work for a pass to mean something.
fn evidence(plan: &TrialSpec, record: Option<&TrialRecord>, history: &History) -> Evidence {
    let length = match plan.soft_time_limit {
        Some(soft) => timing::main_phase(history).max(soft.0).min(plan.time_limit.0),
        None => plan.time_limit.0,
    };
    // Such a trial is never valid, and did not request the rest of its operations.
    let has_ended_early = record.is_some_and(|it| it.end == TrialEnd::Completed && it.why.is_some());
    let requested = if has_ended_early { None } else { plan.requested_in(length) };
    Evidence::new(requested).with_limits(plan.ok_min.0, plan.silence_max.0).with_time_limit(length)
}

/// The checker of whether the healed cluster answers. A workload that `drains` repeats each of its operations.
fn recovery(plan: &TrialSpec, drains: bool) -> Box<dyn Checker> {
    let recovery = Recovery::new(plan.client_nodes(), plan.concurrency, plan.require_recovery)
        .with_writes(plan.writes.clone());
    if plan.custom_workload.as_ref().is_some_and(|workload| workload.uses_replies()) {
        return Box::new(recovery.with_every_tried_operation());
    }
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
        .with_lasting_fault(FaultKind::Damage.as_str());
    // The bundled nodes forward writes, and adjust their timers when a clock is set back. Other programs may not.
    if !plan.testbed().can().protocols {
        return Some(progress.with_lasting_fault(FaultKind::Clock.as_str()).without_forwarding());
    }
    let has_ranges = spec.tolerates.is_none() && plan.protocol().ok()?.name == multi_raft::PROTOCOL.name;
    if !has_ranges {
        return Some(progress);
    }
    Some(match prefix.zip(plan.workload_properties().key_stem) {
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
