//! Runs one of many trials, judges it, and summarises it as a row of results.

use crate::check::checks::audit::{self, down_nodes};
use crate::check::checks::log_patterns;
use crate::check::judge::Judge;
use crate::check::observers::call_faults::{SWEPT, UNEXPLAINED};
use crate::check::observers::containment::DESTINATIONS;
use crate::check::observers::crash_points;
use crate::check::observers::timing::TIMING;
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::files::lock::Running;
use crate::files::{self, Coverage, file};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::shrink::seen_at;
use crate::reproduce::sql;
use crate::run::launch::carry_out_traced;
use crate::run::sharing::Watch;
use crate::store::listing::kinds_that_hit;
use crate::store::remove::{Kept, Part, remove};
use crate::store::results::{Ending, Found, Row, UNNAMED};
use elenchus_checkers::{availability, consensus, faults, progress, stats};
use elenchus_core::figure;
use elenchus_core::figure::Caveat;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// Which trials' folders are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Keep {
    /// None: the seed is enough to run a simulated trial again.
    #[value(skip)]
    Nothing,
    /// Only trials that are not valid.
    Bad,
    /// Every trial.
    All,
}

/// Runs one trial in a folder of its own, and judges it.
pub fn examine(
    registry: &Registry,
    trial: usize,
    plan: &TrialSpec,
    folder: &Path,
    judge: &mut Judge,
    keep: Keep,
) -> Row {
    examine_watched(registry, (trial, plan), folder, judge, keep, &mut Watch::default())
}

/// The same, while `watch` observes what it shares with other trials.
pub(super) fn examine_watched(
    registry: &Registry,
    (trial, plan): (usize, &TrialSpec),
    folder: &Path,
    judge: &mut Judge,
    keep: Keep,
    watch: &mut Watch,
) -> Row {
    let began = Instant::now();
    let outcome = verdicts(registry, plan, folder, judge, keep, watch);
    if let Some(verdicts) = outcome.as_ref().ok().filter(|_| keep != Keep::Nothing) {
        sql::after_trial(plan, folder, verdicts);
    }
    let nemesis = plan.nemesis.iter().map(ToString::to_string).collect::<Vec<_>>().join("+");
    let mut row = Row {
        trial,
        workload: plan.workload.clone(),
        nemesis: match nemesis {
            // Each seed has its own subset, which would give each trial its own line in the summary.
            _ if plan.message_faults.is_some() => "swarm".into(),
            nemesis if nemesis.is_empty() => "none".into(),
            nemesis => nemesis,
        },
        seed: plan.seed.0,
        end: Ending::Broken,
        found: Vec::new(),
        why: String::new(),
        first_ns: None,
        operations: 0,
        ok: 0,
        states: 0,
        new_states: 0,
        reached: Coverage::default(),
        parent: None,
        hit: Vec::new(),
        also_injected: Vec::new(),
        faults: None,
        timing: None,
        scenarios: BTreeMap::new(),
        events: log_patterns::events(folder, plan),
        crash_points: BTreeMap::new(),
        crash_point_actions: BTreeMap::new(),
        drawn: BTreeMap::new(),
        sweep: None,
        spent_ms: None,
        has_stall: false,
        has_caveat: false,
        accepted: Vec::new(),
        audited: BTreeMap::new(),
        has_node_down: false,
        terms: None,
        lacks_progress: false,
        ms: 0,
        again: plan.again.clone(),
    };
    match outcome {
        Ok(verdicts) => summarize(&mut row, &verdicts),
        Err(why) => row.why = why,
    }
    row.reached = files::read_json(&folder.join(file::STATES)).unwrap_or_default();
    row.states = row.reached.states.len();
    if keep == Keep::Nothing || (row.end == Ending::Valid && keep == Keep::Bad) {
        // Its seed or its plan is enough to run it again.
        let _ = remove(folder, Part::Whole);
    } else if let Err(e) = judge.report(&folder.canonicalize().unwrap_or_else(|_| folder.into()))
        && folder.join(file::HISTORY).exists()
    {
        message!("elenchus: {}: cannot build the report: {e}", folder.display());
    }
    crate::run::redact::data(folder);
    row.ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
    row
}

fn verdicts(
    registry: &Registry,
    plan: &TrialSpec,
    folder: &Path,
    judge: &mut Judge,
    keep: Keep,
    watch: &mut Watch,
) -> Result<Verdicts, String> {
    let at = |error: std::io::Error| format!("{}: {error}", folder.display());
    make_room(folder)?;
    fs::create_dir_all(folder).map_err(at)?;
    let folder: PathBuf = folder.canonicalize().map_err(at)?;
    crate::plan::store_plan(plan, &folder).map_err(at)?;
    let _running = Running::hold(&folder);
    // A checker program may read the traces.
    let is_traced = keep == Keep::All || !plan.checkers.is_empty();
    judge.begin(&folder, plan);
    let broken = watch.carry_out(registry, plan, &folder, is_traced).err();
    if let Some(why) = broken.as_ref().filter(|_| !folder.join(file::HISTORY).is_file()) {
        return Err(why.clone());
    }
    let verdicts = judge.trial(&folder, true)?;
    // The history of a trial that failed can prove a violation, but nothing else.
    if let Some(why) = broken.filter(|_| verdicts.validity != Validity::Invalid) {
        return Err(why);
    }
    if plan.testbed().can().replay
        && verdicts.validity != Validity::Valid
        && !verdicts.lacks_only_progress()
        && keep == Keep::Bad
        && !is_traced
    {
        // The same trial again, this time with its traces, which help to understand the violation.
        for name in [file::HISTORY, file::SETUP] {
            fs::remove_file(folder.join(name)).map_err(at)?;
        }
        carry_out_traced(registry, plan, &folder, true)?;
    }
    Ok(verdicts)
}

/// Removes what an earlier, interrupted or broken run of a trial has left. With a user's files it is moved aside.
fn make_room(folder: &Path) -> Result<(), String> {
    match remove(folder, Part::Whole) {
        Ok(()) => Ok(()),
        Err(why @ (Kept::Link | Kept::NotOurs | Kept::Foreign(_))) => {
            let names = (1..).map(|number| PathBuf::from(format!("{}.{number}", folder.display())));
            let aside = names.into_iter().find(|name| name.symlink_metadata().is_err()).unwrap_or_default();
            fs::rename(folder, &aside)
                .map_err(|error| format!("cannot move {}: {error}", folder.display()))?;
            message!("elenchus: moved {} to {}, because {why}", folder.display(), aside.display());
            Ok(())
        }
        Err(why) => Err(format!("cannot remove {}: {why}", folder.display())),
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
    row.faults = faults.filter(|_| row.timing.is_some()).and_then(|it| figure::Figure::new("hit").of(it));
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
