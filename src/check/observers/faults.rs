//! The verdict `faults` of a trial: that of the checker [`Faults`], with what only the plan can add.

use super::timing::{Stopwatch, TIMING};
use super::{crash_points, scenarios};
use crate::plan::{Testbed, TrialSpec};
use elenchus_checkers::Faults;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::command_run::{CommandRun, Phase};
use elenchus_core::fault::{FaultId, liars_max};
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::{fault_log, figure};
use elenchus_nemeses::scenario::ScenarioPlan;
use elenchus_nemeses::{FaultKind, Selection};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const IDLE_STRICT_DISK: &str =
    "`strict-disk` has no effect without the fault `power`, `disk` or `crash-point`";

pub(super) struct TrialFaults {
    faults: Faults,
    scenarios: Option<ScenarioPlan>,
    /// Whether the verdict is `unknown` if no scenario hit.
    must_hit: bool,
    /// Whether it is `unknown` if no client noticed a kill of all servers.
    must_be_noticed: bool,
    has_idle_strict_disk: bool,
    has_application: bool,
    /// The workers that are containers, if the trial has faults on their connections.
    tapped_services: Vec<NodeId>,
    /// Whether the faults wait until an application's command has passed.
    follows_command: bool,
    stopwatch: Option<Stopwatch>,
}

impl TrialFaults {
    pub fn of(plan: &TrialSpec, history: &History) -> TrialFaults {
        let requested = plan.named_faults().map(ToString::to_string).collect();
        let written = plan.schedule.iter().map(|scheduled| scheduled.fault.clone());
        let has_call_faults =
            plan.application.as_ref().is_some_and(|application| application.call_faults.is_some());
        let affects_calls = has_call_faults || plan.has_fault(FaultKind::Connections);
        TrialFaults {
            faults: Faults::new(requested)
                .with_written(written)
                .beyond(beyond_assumptions(plan, history))
                .at_calls(has_call_faults)
                .with_serving(plan.client_instances()),
            scenarios: plan.scenarios.clone(),
            // In a swarm, the other faults of a trial may keep every scenario from finishing.
            must_hit: plan.message_faults.is_none(),
            // In a pod, the user chooses the container that a kill hits, and may choose the wrong one.
            must_be_noticed: plan.testbed() == Testbed::Kubernetes,
            has_idle_strict_disk: !plan.strict_disk.is_lenient() && !plan.needs_disks(),
            has_application: plan.application.is_some(),
            tapped_services: if affects_calls { plan.worker_services() } else { Vec::new() },
            follows_command: plan.application.is_some() && plan.has_faults(),
            stopwatch: Stopwatch::of(plan),
        }
    }

    fn with_scenarios(&self, verdict: Verdict, history: &History) -> Verdict {
        let Some(plan) = &self.scenarios else { return verdict };
        let runs = scenarios::runs(history);
        let left_out: BTreeMap<_, _> = plan.left_out.iter().cloned().collect_map();
        let shortfall = scenarios::shortfall(plan, &runs, self.must_hit);
        let validity =
            if shortfall.is_some() { verdict.validity.max(Validity::Unknown) } else { verdict.validity };
        let mut parts = Vec::from_iter(shortfall);
        if figure::INJECTED.of(&verdict) != Some(0) {
            parts.push(verdict.why.clone());
        }
        if !runs.is_empty() {
            parts.push(format!("scenarios: {}", scenarios::summary(&runs)));
        }
        if !left_out.is_empty() {
            let names = Vec::from_iter(plan.left_out.iter().map(|(name, _)| name.as_str()));
            parts.push(format!("unsupported scenarios: {}", names.join(", ")));
        }
        let why = if parts.is_empty() { verdict.why.clone() } else { parts.join("; ") };
        Verdict { validity, why, ..verdict }
            .with_figure(figure::SCENARIOS.name(), json!(runs))
            .with(figure::SCENARIOS_LEFT_OUT, left_out)
    }

    /// Faults on connections test nothing of services that all reach their database in another way. It is only a warning,
    /// because they may be idle tools, beside a command that is the whole application.
    fn with_unseen_services(&self, verdict: Verdict, history: &History) -> Verdict {
        let calls = ApplicationCall::all(history);
        let is_seen = |service: &NodeId| calls.iter().any(|call| call.caller == service.as_str());
        if self.tapped_services.is_empty() || self.tapped_services.iter().any(is_seen) {
            return verdict;
        }
        let names = Vec::from_iter(self.tapped_services.iter().map(NodeId::as_str)).join(", ");
        let mut warnings = figure::WARNINGS.of(&verdict).unwrap_or_default();
        warnings.push(format!(
            "no call of {names} passed through the proxy, so no fault could affect one; a service must connect to a \
             node by its name over IPv4, and not to a published port"
        ));
        verdict.with(figure::WARNINGS, warnings)
    }

    fn with_warnings(&self, verdict: Verdict) -> Verdict {
        // The only warning of the checker is that of a kill which no client noticed.
        let mut warnings = figure::WARNINGS.of(&verdict).unwrap_or_default();
        if self.must_be_noticed && !warnings.is_empty() && verdict.validity == Validity::Valid {
            let why = format!(
                "{}, but no client noticed a kill of all servers: check `container` in [cluster.kubernetes]",
                verdict.why
            );
            return Verdict { validity: Validity::Unknown, why, ..verdict };
        }
        if !self.has_idle_strict_disk {
            return verdict;
        }
        warnings.push(IDLE_STRICT_DISK.into());
        verdict.with(figure::WARNINGS, warnings)
    }
}

impl Checker for TrialFaults {
    fn name(&self) -> &str {
        self.faults.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        if self.follows_command
            && CommandRun::all(history).iter().all(|(run, _)| run.phase == Phase::Before)
            && fault_log::spans(history).is_empty()
        {
            let why = "none was injected, because the command must first pass twice, and reach the cluster";
            return Ok(Verdict::new(self.name(), Validity::Unknown, why.to_owned()));
        }
        let mut verdict = with_crash_points(self.faults.check(history, budget)?, history);
        if self.has_application {
            verdict = with_missed_requests(verdict, history);
        }
        if let Some(stopwatch) = &self.stopwatch {
            verdict = verdict.with(TIMING, stopwatch.measure(history));
        }
        let verdict = self.with_warnings(self.with_scenarios(verdict, history));
        Ok(self.with_unseen_services(verdict, history))
    }
}

/// The faults that `elenchus fault` has asked for.
pub(crate) fn requested(history: &History) -> BTreeSet<FaultId> {
    let notes = fault_log::notes(history).into_iter().filter(|note| note.is(NoteKind::Requested));
    notes.filter_map(|note| note.field("fault")?.parse().ok().map(FaultId)).collect()
}

/// Why `elenchus fault` has refused a request, if it has.
pub(super) fn first_refusal(history: &History) -> Option<String> {
    let mut requests = fault_log::notes(history).into_iter().filter(|note| note.is(NoteKind::Requested));
    requests.find_map(|note| note.field("refused").map(str::to_owned))
}

/// Each fault that was requested must have hit, in at least one run of the command.
fn with_missed_requests(verdict: Verdict, history: &History) -> Verdict {
    if let Some(why) = first_refusal(history) {
        let why = format!("a requested fault was refused: {why}");
        return Verdict { validity: verdict.validity.max(Validity::Unknown), why, ..verdict };
    }
    let requested = requested(history);
    if requested.is_empty() {
        return verdict;
    }
    let mut spans = fault_log::spans(history);
    spans.retain(|span| requested.contains(&span.id));
    let hits = Vec::from_iter(spans.iter().filter(|span| span.hit()).map(|span| &span.target));
    let Some(missed) = spans.iter().find(|span| !hits.contains(&&span.target)) else { return verdict };
    let reason =
        missed.injection_error().or(missed.proof().map(|proof| proof.text.as_str())).unwrap_or("no proof");
    let why = format!(
        "the requested fault {} ({}) never hit ({reason}); {}",
        missed.id.0, missed.fault, verdict.why
    );
    Verdict { validity: verdict.validity.max(Validity::Unknown), why, ..verdict }
}

fn with_crash_points(verdict: Verdict, history: &History) -> Verdict {
    let (points, actions) = crash_points::of(history);
    let Some(coverage) = crash_points::coverage(points.iter()) else { return verdict };
    let clauses =
        [verdict.why.clone(), coverage].into_iter().chain(crash_points::never_passed(history, &points));
    let why = Vec::from_iter(clauses).join("; ");
    let verdict = Verdict { why, ..verdict }.with_figure(crash_points::FIGURE, json!(points));
    if actions.is_empty() { verdict } else { verdict.with(crash_points::ACTIONS, actions) }
}

/// What the trial did that the system is not made to survive.
fn beyond_assumptions(plan: &TrialSpec, history: &History) -> Vec<String> {
    let is_beyond = |kind: &FaultKind| kind.definition().selection == Selection::BeyondAssumptions;
    let kinds = FaultKind::builtin().filter(is_beyond).filter(|kind| plan.has_fault(kind.clone()));
    kinds.map(|kind| kind.to_string()).chain(too_many_liars(plan, history)).collect()
}

/// Says so if more nodes lied than any protocol tolerates.
fn too_many_liars(plan: &TrialSpec, history: &History) -> Option<String> {
    if !plan.has_fault(FaultKind::Byzantine) {
        return None;
    }
    let lies =
        fault_log::spans(history).into_iter().filter(|span| span.fault == FaultKind::Byzantine.as_str());
    let liars: BTreeSet<NodeId> =
        lies.filter_map(|span| span.proof_injected).flat_map(|proof| proof.nodes).collect();
    let nodes = plan.nodes.len();
    let tolerated = liars_max(nodes);
    (liars.len() > tolerated)
        .then(|| format!("{} nodes lied, but a cluster of {nodes} tolerates {tolerated}", liars.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kill_that_nobody_noticed_in_pods_is_no_pass() {
        let in_pods = TrialFaults {
            tapped_services: Vec::new(),
            has_application: false,
            follows_command: false,
            faults: Faults::new(Vec::new()),
            scenarios: None,
            must_hit: false,
            must_be_noticed: true,
            has_idle_strict_disk: false,
            stopwatch: None,
        };
        let noticed = Verdict::new("faults", Validity::Valid, "1 of 1 faults hit");
        let unnoticed = noticed.clone().with(figure::WARNINGS, vec!["disturbed no operation".into()]);
        let results = [noticed, unnoticed].map(|verdict| in_pods.with_warnings(verdict).validity);
        assert_eq!(results, [Validity::Valid, Validity::Unknown]);
    }
}
