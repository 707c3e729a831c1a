//! Summarises a trial as a row of results.

use super::examine::Trial;
use crate::check::checks::audit::{self, down_nodes};
use crate::check::checks::log_patterns;
use crate::check::observers::call_faults::{Outcome, SWEPT, UNEXPLAINED};
use crate::check::observers::containment::DESTINATIONS;
use crate::check::observers::crash_points;
use crate::check::observers::timing::TIMING;
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::files::{self, Coverage, file};
use crate::plan::TrialSpec;
use crate::reproduce::shrink::seen_at;
use crate::store::listing::kinds_that_hit;
use crate::store::results::{Details, Ending, Found, Row, UNNAMED};
use elenchus_checkers::{availability, consensus, faults, progress, stats};
use elenchus_core::call_fault::CallFault;
use elenchus_core::figure;
use elenchus_core::figure::Caveat;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeMap;

/// The result of a trial that may have had a `failure`, without its duration.
pub(super) fn of(trial: &Trial, verdicts: &Result<Verdicts, String>, failure: Option<&str>) -> Row {
    let Trial { number, plan, directory, .. } = trial;
    let reached: Coverage = files::read_json(&directory.join(file::STATES)).unwrap_or_default();
    let mut row = Row {
        events: log_patterns::events(directory, plan),
        states: reached.states.len(),
        reached,
        ..Row::broken(*number, plan, nemesis(plan))
    };
    match (verdicts, failure) {
        (Ok(verdicts), _) if failure.is_none() || verdicts.validity == Validity::Invalid => {
            summarize(&mut row, verdicts);
            row.details = details(verdicts);
        }
        (_, Some(why)) => row.why = why.into(),
        (checked, None) => row.why.extend(checked.as_ref().err().cloned()),
    }
    if let Some(faults) = plan.application.as_ref().and_then(|application| application.call_faults.as_ref()) {
        add_call_faults(&mut row, faults);
    }
    row
}

fn nemesis(plan: &TrialSpec) -> String {
    if plan.message_faults.is_some() {
        // Each seed has its own subset, which would give each trial its own line in the summary.
        "swarm".into()
    } else if plan.nemesis.is_empty() {
        "none".into()
    } else {
        Vec::from_iter(plan.nemesis.iter().map(ToString::to_string)).join("+")
    }
}

/// Adds them even if the trial has no verdict.
fn add_call_faults(row: &mut Row, faults: &[CallFault]) {
    let swept = row.sweep.get_or_insert_default();
    swept.faults = faults.to_vec();
    let names = Vec::from_iter(faults.iter().map(|fault| fault.action.name().to_owned()));
    if !names.is_empty() {
        row.nemesis = names.join("+");
    }
    let has_hit = row.end != Ending::Broken
        && !matches!(swept.outcome, Outcome::NotReached | Outcome::FailedWithoutFault);
    row.hit = if has_hit { names } else { Vec::new() };
    row.hit.dedup();
}

fn details(Verdicts { validity, verdicts, .. }: &Verdicts) -> Details {
    let lets_failure_pass =
        |verdict: &&Verdict| matches!(verdict.caveat(), Some(Caveat::Warning | Caveat::Accepted));
    let crashes = verdicts.iter().filter(lets_failure_pass).map(|verdict| verdict.why.clone());
    let warnings = verdicts.iter().filter_map(|verdict| figure::WARNINGS.of(verdict)).flatten();
    let remarks = crashes.chain(warnings.map(|warning| format!("warning: {warning}")));
    let reasons =
        verdicts.iter().filter(|verdict| verdict.validity == *validity || lets_failure_pass(verdict));
    let reasons = reasons.map(|verdict| format!("{}: {}", verdict.checker, verdict.why));
    Details {
        reasons: if *validity == Validity::Valid {
            String::new()
        } else {
            Vec::from_iter(reasons).join("; ")
        },
        remarks: Vec::from_iter(remarks).join("; "),
        signatures: signature::of_trial(verdicts),
    }
}

/// Fills in the row from the verdicts.
fn summarize(row: &mut Row, verdicts: &Verdicts) {
    row.lacks_progress = verdicts.lacks_only_progress();
    row.end = match verdicts.validity {
        _ if row.lacks_progress => Ending::Valid,
        Validity::Valid => Ending::Valid,
        Validity::Unknown => Ending::Unknown,
        Validity::Invalid => Ending::Invalid,
    };
    let named = |checker: &str| verdicts.verdicts.iter().find(|verdict| verdict.checker == checker);
    let faults = named(faults::NAME);
    row.sweep = verdicts.verdicts.iter().find_map(|verdict| SWEPT.of(verdict));
    if let Some(swept) = &mut row.sweep {
        swept.destinations = verdicts.verdicts.iter().find_map(|it| DESTINATIONS.of(it)).unwrap_or_default();
    }
    // A checker that was stopped has no figures.
    row.operations = named(availability::NAME).and_then(|it| figure::OPERATIONS.of(it)).unwrap_or(0);
    row.ok = named(stats::NAME).and_then(|it| figure::OK.of(it)).unwrap_or(0);
    row.terms = named(consensus::NAME).and_then(|it| figure::TERMS.of(it));
    row.hit = kinds_that_hit(faults.and_then(|it| figure::BY_KIND.of(it)).as_ref());
    row.crash_points =
        faults.and_then(|it| figure::Figure::new(crash_points::FIGURE).of(it)).unwrap_or_default();
    row.crash_point_actions = faults.and_then(|it| crash_points::ACTIONS.of(it)).unwrap_or_default();
    row.timing = faults.and_then(|it| TIMING.of(it));
    if row.end == Ending::Invalid && row.timing.is_some() {
        row.also_injected = faults.map(injected_kinds).unwrap_or_default();
        row.also_injected.retain(|kind| !row.hit.contains(kind));
    }
    let hit_count = faults.and_then(|it| figure::Figure::new("hit").of(it));
    row.faults = if row.timing.is_some() { hit_count } else { None };
    let violations = verdicts.verdicts.iter().filter(|verdict| verdict.validity == Validity::Invalid);
    let runs = faults.and_then(|it| figure::SCENARIOS.of(it)).unwrap_or_default();
    row.scenarios = scenarios(&runs, violations.filter_map(first_seen).min().map(Time));
    verdicts.verdicts.iter().for_each(|verdict| summarize_audit(row, verdict));
    if row.has_caveat {
        return;
    }
    if row.end == Ending::Valid {
        let warning = |verdict: &Verdict| figure::WARNINGS.of(verdict)?.into_iter().next();
        let stall = named(progress::NAME).and_then(warning);
        row.has_stall = stall.is_some();
        row.why
            .extend(stall.or_else(|| faults.and_then(warning)).map(|warning| format!("warning: {warning}")));
        return;
    }
    let decided = verdicts.verdicts.iter().filter(|v| v.validity == verdicts.validity);
    row.why = decided.clone().map(|v| format!("{}: {}", v.checker, v.why)).collect::<Vec<_>>().join("; ");
    for verdict in decided {
        let class = verdict.class.clone().unwrap_or_else(|| UNNAMED.into());
        row.has_node_down |= verdict.figures.contains_key(down_nodes::FIGURE);
        let first_ns = first_seen(verdict);
        let signature = if row.end == Ending::Unknown { UNEXPLAINED.of(verdict) } else { None };
        let whole =
            Found { checker: verdict.checker.clone(), class, first_ns, why: None, signature, family: None };
        let families = signature::FAMILIES.of(verdict).unwrap_or_default();
        let separate = signature::separate(verdict);
        if separate.is_empty() {
            row.found.push(whole.clone());
        }
        row.found.extend(separate.into_iter().map(|(signature, anomaly)| Found {
            class: anomaly.class.clone(),
            why: Some(anomaly.sentence.clone()),
            family: families.get(&signature).cloned(),
            signature: Some(signature).filter(|it| *it != format!("{}/{}", verdict.checker, anomaly.class)),
            ..whole.clone()
        }));
        row.first_ns = [row.first_ns, first_ns].into_iter().flatten().min();
    }
}

fn injected_kinds(faults: &Verdict) -> Vec<String> {
    let by_kind = figure::BY_KIND.of(faults).unwrap_or_default();
    let kinds = by_kind.as_object().into_iter().flatten();
    kinds.filter(|(_, kind)| kind["injected"].as_u64() > Some(0)).map(|(name, _)| name.clone()).collect()
}

/// Whether each scenario hit. The run that led to the first violation counts, even if that ended it early.
fn scenarios(runs: &[serde_json::Value], violation: Option<Time>) -> BTreeMap<String, bool> {
    let violation_s = violation.map(Time::as_secs_f64);
    let culprit = runs.iter().rposition(|run| run["from_s"].as_f64() <= violation_s);
    let mut scenarios = BTreeMap::new();
    for (at, run) in runs.iter().enumerate() {
        let name = run["name"].as_str().unwrap_or_default();
        *scenarios.entry(name.to_owned()).or_default() |= run["missed"].is_null() || Some(at) == culprit;
    }
    scenarios
}

/// Notes what a verdict has skipped, reached or let pass.
fn summarize_audit(row: &mut Row, verdict: &Verdict) {
    for (event, is_reached) in audit::EVENTS.of(verdict).unwrap_or_default() {
        *row.events.entry(event).or_default() |= is_reached;
    }
    for signature in figure::ACCEPTED.of(verdict).unwrap_or_default() {
        if !row.accepted.contains(&signature) {
            row.accepted.push(signature);
        }
    }
    let caveat = verdict.caveat();
    let is_skipped = caveat == Some(Caveat::Skipped);
    // A trial that fails skips what would only repeat that.
    if audit::CHECKERS.contains(&&*verdict.checker) && (!is_skipped || row.end == Ending::Valid) {
        row.audited.insert(verdict.checker.clone(), is_skipped.then(|| verdict.why.clone()));
    }
    if row.end == Ending::Valid
        && caveat == Some(Caveat::Warning)
        && audit::EXPECTED.of(verdict) != Some(true)
    {
        row.has_caveat = true;
        row.why = format!("{}: {}", verdict.checker, verdict.why);
    }
}

/// When a verdict's first anomaly became visible.
fn first_seen(verdict: &Verdict) -> Option<u64> {
    let traced = figure::FIRST_NS.of(verdict);
    verdict.anomalies.iter().filter_map(seen_at).map(|at| at.0).chain(traced).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_scenario_that_a_violation_cut_short_was_tested() {
        let run = |name, from_s| serde_json::json!({ "name": name, "from_s": from_s, "missed": "it ended" });
        let runs = [run("a", 1.0), run("b", 5.0), run("c", 9.0)];
        let hit = |violation| Vec::from_iter(scenarios(&runs, violation).into_values());
        assert_eq!(hit(Some(Duration::from_secs(6).into())), [false, true, false]);
        assert_eq!(hit(None), [false; 3]);
    }
}
