//! Puts the outcomes of an investigation into words. It names a fault as the cause only if a control lacks the violation.

use super::candidate::Candidate;
use super::experiment::Purpose;
use super::investigation::Investigation;
use super::needs;
use super::reductions::{FINAL_RESTART_NAME, STRICT_DISK_NAME};
use super::runs::{Outcome, Record, Tally};
use super::search::{Found, MISSES_WITHOUT_SETTING};
use crate::check::log_kinds::{self, Kind, Line};
use crate::check::report::cause::{Cause, RUNS, Rate, VERSION, client_doubts};
use crate::check::report::folder::Folder;
use crate::check::report::{escape, faults, timeline};
use crate::check::symptom;
use elenchus_core::code_span::code;
use elenchus_core::crash_point::CRASH_POINT;
use elenchus_core::fault_log;
use elenchus_core::fault_traits::Trait;
use elenchus_core::note::NoteKind;
use elenchus_core::threads::THREADS;
use elenchus_core::time::Time;
use elenchus_nemeses::{FaultKind, Selection, describe};
use std::collections::BTreeSet;
use std::path::Path;

const TIMELINE_LINES_MAX: usize = 12;
const LOG_LINES_MAX: usize = 3;
const LOG_CHARS_MAX: usize = 160;
/// So many failing runs, and so many passing ones, must have logs to compare.
const COMPARED_MIN: usize = 2;
/// A fault also causes harmless lines, so those with one of these words go first.
const ALARMING_WORDS: &str =
    "panic fatal error warn fail skip discard drop ignor truncat corrupt invalid missing";

/// What an investigation has shown so far.
pub(super) fn of(investigation: &Investigation, found: &Found) -> Cause {
    let original = &investigation.original;
    let measured = investigation.measured(&found.best);
    let controls =
        Vec::from_iter(found.best.controls().iter().map(|control| investigation.measured(control)));
    let has_all_runs = |tally: &Tally| tally.runs >= investigation.repetitions(found);
    // A result that has never reproduced needs no control.
    let are_controls_done = measured.reproduced == 0 || controls.iter().all(has_all_runs);
    let mut cause = Cause {
        version: VERSION,
        signature: original.leading_signature.clone(),
        family: original.family.clone(),
        symptoms: symptoms(investigation, &found.best),
        is_finished: found.is_complete && has_all_runs(&measured) && are_controls_done,
        reduced: measured.rate(),
        controls: controls.iter().map(Tally::rate).collect(),
        needed_settings: needed_settings(investigation, found),
        ..Cause::default()
    };
    let without_faults = investigation.without_faults();
    let measured_needs = needs::of(&found.best, cause.reduced, &cause.controls);
    // One run without faults is proof, even if the violation is too rare for the measured runs to show it.
    let rests_on_search = measured_needs.is_none() && without_faults.reproduced > 0;
    cause.needs = if rests_on_search { Some(Vec::new()) } else { measured_needs };
    let is_final_restart = |name: &String| name == FINAL_RESTART_NAME;
    let has_restart = investigation.template.reductions().iter().any(is_final_restart)
        && !investigation.has_reproduced_before_restart()
        && (rests_on_search || !found.best.dropped.iter().any(is_final_restart));
    cause.needs_restart = match cause.needs.as_deref() {
        Some([]) if cause.needed_settings.iter().any(is_final_restart) => Some(true),
        Some([]) if !has_restart => Some(false),
        _ => None,
    };
    cause.headline = headline(&cause, &original.active_kinds(), has_restart);
    cause.doubts = [original.doubts.clone(), doubts(&cause)].concat();
    if measured.runs > 0 {
        cause.sentences.push(counts_of(&found.best, &cause));
    }
    if rests_on_search {
        let Rate { reproduced, runs } = without_faults.rate();
        cause.sentences.push(format!("Of all {runs} experiments without faults, {reproduced} showed it."));
    }
    cause.sentences.extend(settings(&cause, &found.best, &original.active_kinds(), has_restart));
    if cause.needs.as_ref().is_some_and(|needs| !needs.is_empty()) {
        cause.sentences.extend(untried_restart(investigation, &found.best));
    }
    if let Some(example) = &measured.example {
        add_example(&mut cause, investigation, &found.best, example);
    }
    cause
}

/// Says so if the time ran out before a milder fault was tried, because the cause may then name more than is needed.
fn untried_restart(investigation: &Investigation, best: &Candidate) -> Option<String> {
    let milder = best.milder(&investigation.original.plan.nodes)?;
    let kinds = list(&quoted(&milder.kinds()));
    let sentence =
        format!("There was no time to try {kinds} instead; `elenchus shrink` on the trial does that.");
    (investigation.all_of(&milder).runs == 0).then_some(sentence)
}

/// The settings without which the violation did not occur, unless chance explains that.
fn needed_settings(investigation: &Investigation, found: &Found) -> Vec<String> {
    if !needs::is_setting_needed(investigation.all_of(&found.best).rate(), MISSES_WITHOUT_SETTING) {
        return Vec::new();
    }
    let is_ruled_out =
        |name: &String| name == FINAL_RESTART_NAME && investigation.has_reproduced_before_restart();
    found.needed.iter().filter(|name| !is_ruled_out(name)).cloned().collect()
}

/// The investigated signature, and those that the reduced campaign has too and its controls lack.
fn symptoms(investigation: &Investigation, best: &Candidate) -> Vec<String> {
    let own = &investigation.original.leading_signature;
    let measured = |candidate: &Candidate| investigation.recorded(&Purpose::of_measurement(candidate));
    let controls = Vec::from_iter(best.controls().iter().flat_map(measured));
    let occurs_alone = |other: &String| {
        controls.iter().any(|run| !investigation.is_reproduction(run) && run.signatures.contains(other))
    };
    let mut symptoms = vec![own.clone()];
    for run in measured(best).filter(|run| investigation.is_reproduction(run)) {
        for other in &run.signatures {
            if symptom::may_accompany(own, other, run.is_node_down)
                && !occurs_alone(other)
                && !symptoms.contains(other)
            {
                symptoms.push(other.clone());
            }
        }
    }
    symptoms
}

/// `has_restart` says whether the audit's restart of every node may have preceded each reproduction.
fn headline(cause: &Cause, active: &[String], has_restart: bool) -> String {
    let clause = symptom::clause(&cause.symptoms);
    match cause.needs.as_deref() {
        Some([]) if cause.needs_restart == Some(true) => {
            format!("{clause} after a restart. It needs no fault besides {FINAL_RESTART_NAME}.")
        }
        Some([]) if has_restart => {
            format!("{clause}. It needs no fault, except perhaps {FINAL_RESTART_NAME}.")
        }
        Some([]) => format!("{clause}. It needs no fault."),
        Some([kind]) => format!("{clause} after the fault `{kind}`."),
        Some(kinds) => format!("{clause} after the faults {}.", list(&quoted(kinds))),
        None if active.is_empty() => format!("{clause}. The trial had no fault."),
        None => format!("{clause}. The cause is not established; the trial had {}.", list(&quoted(active))),
    }
}

fn counts_of(best: &Candidate, cause: &Cause) -> String {
    let count = |rate: &Rate| format!("{} of {}", rate.reproduced, rate.runs);
    let reduced = count(&cause.reduced);
    let names = best.fault_names();
    let faults = match &names[..] {
        [] => return format!("It occurred in {reduced} runs without any fault."),
        [(one, _)] => format!("one `{one}`"),
        many => format!("{} faults", many.len()),
    };
    let controls = match (&names[..], &cause.controls[..]) {
        (_, [first, ..]) if first.runs == 0 => String::new(),
        ([_], [control]) => format!("; without it, in {}", count(control)),
        (_, [control]) => format!("; without them, in {}", count(control)),
        ([(one, one_at), (other, other_at)], [without_one, without_other]) => {
            let order = if one_at <= other_at { ["earlier", "later"] } else { ["later", "earlier"] };
            format!(
                "; without the {} (`{one}`), in {}; without the {} (`{other}`), in {}",
                order[0],
                count(without_one),
                order[1],
                count(without_other)
            )
        }
        _ => String::new(),
    };
    format!("With {faults}, it occurred in {reduced} runs{controls}.")
}

/// What else it needs, and what the trial had besides.
fn settings(cause: &Cause, best: &Candidate, active: &[String], has_restart: bool) -> Vec<String> {
    let Some(needs) = &cause.needs else { return Vec::new() };
    // The final restart may have done what such a fault did in the trial.
    let may_rest_on_restart = has_restart && needs.is_empty();
    let is_unneeded =
        |kind: &&String| !needs.contains(kind) && !(may_rest_on_restart && Trait::Restarts.is_of(kind));
    let mut unneeded = quoted(&Vec::from_iter(active.iter().filter(is_unneeded).cloned()));
    unneeded.extend(
        best.dropped.iter().filter(|name| !may_rest_on_restart || *name != FINAL_RESTART_NAME).cloned(),
    );
    // The headline has named the restart then.
    let is_news = |name: &&String| !needs.is_empty() || *name != FINAL_RESTART_NAME;
    let needed = Vec::from_iter(cause.needed_settings.iter().filter(is_news).cloned());
    let lists = [("It needs", needed, "and"), ("It does not need", unneeded, "or")];
    let sentences = lists.into_iter().filter(|(_, names, _)| !names.is_empty());
    sentences.map(|(start, names, conjunction)| format!("{start} {}.", joined(&names, conjunction))).collect()
}

/// What it needs that a system may not have promised to tolerate.
fn doubts(cause: &Cause) -> Vec<String> {
    let is_beyond = |name: &&String| {
        let mut kinds = FaultKind::builtin().filter(|kind| kind.as_str() == *name);
        kinds.any(|kind| kind.definition().selection == Selection::BeyondAssumptions)
    };
    let faults = cause.needs.iter().flatten().filter(is_beyond).map(|kind| format!("the fault `{kind}`"));
    let disk = cause.needed_settings.iter().filter(|name| *name == STRICT_DISK_NAME).cloned();
    let doubt = |what| {
        format!("it needs {what}, which many systems do not promise to tolerate; check whether yours does")
    };
    faults.chain(disk).map(doubt).collect()
}

/// Adds what one run of the reduced campaign shows.
fn add_example(cause: &mut Cause, investigation: &Investigation, best: &Candidate, example: &Path) {
    let Ok(folder) = Folder::read(example) else { return };
    cause.example = example.file_name().map(|name| format!("{RUNS}/{}", name.display()));
    cause.timeline = timeline::of(&folder, TIMELINE_LINES_MAX);
    if investigation.original.doubts.is_empty() {
        cause.doubts.splice(..0, client_doubts(&folder.verdicts));
    }
    let aimed = faults::rows(&folder).into_iter().filter(|row| row.fault == THREADS);
    let place = |row: faults::FaultRow| {
        format!("In one run, `{}` did this: {}.", row.fault, escape::shorten(&row.proof, 2 * LOG_CHARS_MAX))
    };
    cause.sentences.extend(aimed.take(2).map(place));
    cause.sentences.extend(best.call_faults.iter().map(|fault| format!("In each run, {fault}.")));
    let points = best.faults.iter().filter(|timed| timed.fault.name() == CRASH_POINT).take(2);
    cause.sentences.extend(points.map(|timed| format!("The crash point: {}.", describe(&timed.fault))));

    let lines = telling_lines(investigation, best, example);
    let logged = lines.iter().filter_map(|line| Some((line.time?, line.instance.to_string())));
    if let Some((time, node)) = logged.chain(first_sign(&folder, &cause.signature)).min() {
        cause
            .sentences
            .push(format!("The first sign in one run is on {node}, at {:.1} s.", time.as_secs_f64()));
    }
    let quote = |line: &Line| format!("{} on {}", code(&excerpt(&line.text)), line.instance);
    if !lines.is_empty() {
        cause
            .sentences
            .push(format!("Only the failing runs log {}.", list(&Vec::from_iter(lines.iter().map(quote)))));
    }
}

/// When and where the history shows the violation: a wrong answer, or an exit.
fn first_sign(folder: &Folder, signature: &str) -> Option<(Time, String)> {
    let verdict = folder.verdicts.iter().find(|verdict| verdict.checker == symptom::checker(signature))?;
    let blamed = verdict.anomalies.iter().flat_map(|anomaly| &anomaly.operations).filter(|it| it.guilty);
    let answers = blamed.filter_map(|it| Some((it.ended?, verdict.node_of(it)?.to_owned())));
    let notes = fault_log::notes(&folder.history);
    let failures = notes.iter().filter(|note| note.is(NoteKind::Exit) || note.is(NoteKind::ShutdownHang));
    answers
        .min()
        .or_else(|| failures.filter_map(|note| Some((note.time, note.field("node")?.to_owned()))).next())
}

/// The first lines of those kinds that every reproduction of the reduced campaign has logged, and no passing run.
fn telling_lines(investigation: &Investigation, best: &Candidate, example: &Path) -> Vec<Line> {
    let kinds = |run: &Record| run.log_kinds.clone().map(BTreeSet::<Kind>::from_iter);
    let measured = investigation.recorded(&Purpose::of_measurement(best));
    let failing = Vec::from_iter(measured.filter(|run| investigation.is_reproduction(run)).filter_map(kinds));
    let has_passed =
        |run: &&Record| run.outcome == Outcome::NotReproduced && !investigation.is_reproduction(run);
    let passing = Vec::from_iter(investigation.records().filter(has_passed).filter_map(kinds));
    if failing.len() < COMPARED_MIN || passing.len() < COMPARED_MIN {
        return Vec::new();
    }
    let mut lines =
        log_kinds::of(example, &investigation.original.plan.instances_and_workers()).unwrap_or_default();
    lines.retain(|kind, _| {
        failing.iter().all(|run| run.contains(kind)) && !passing.iter().any(|run| run.contains(kind))
    });
    let is_harmless =
        |line: &Line| !ALARMING_WORDS.split(' ').any(|word| line.text.to_lowercase().contains(word));
    let mut lines = Vec::from_iter(lines.into_values());
    if !lines.iter().all(is_harmless) {
        lines.retain(|line| !is_harmless(line));
    }
    lines.sort_by_key(|line| (line.time.is_none(), line.time, line.offset));
    lines.truncate(LOG_LINES_MAX);
    lines
}

/// A node may log a secret that the campaign does not have.
fn excerpt(line: &str) -> String {
    escape::shorten(&elenchus_secrets::hide_in_command(line), LOG_CHARS_MAX)
}

fn quoted(names: &[String]) -> Vec<String> {
    names.iter().map(|name| format!("`{name}`")).collect()
}

fn list(items: &[String]) -> String {
    joined(items, "and")
}

fn joined(items: &[String], conjunction: &str) -> String {
    match items {
        [others @ .., last] if !others.is_empty() => format!("{} {conjunction} {last}", others.join(", ")),
        _ => items.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_line_has_no_password_that_only_the_node_knew() {
        let quoted = excerpt("cannot run backup --password tr0ub4dor --port 5432");
        assert!(!quoted.contains("tr0ub4dor") && quoted.contains("--port 5432"), "{quoted}");
    }

    #[test]
    fn a_kill_is_not_ruled_out_while_the_final_restart_may_stand_in_for_it() {
        let without_faults = Cause { needs: Some(Vec::new()), ..Cause::default() };
        let active = ["kill".into(), "pause".into()];
        let said = |has_restart| settings(&without_faults, &Candidate::new(1_000, []), &active, has_restart);
        assert_eq!(said(true), ["It does not need `pause`."]);
        assert_eq!(said(false), ["It does not need `kill` or `pause`."]);
    }

    #[test]
    fn the_final_restart_is_named_until_it_is_ruled_out() {
        let without_faults =
            Cause { needs: Some(Vec::new()), symptoms: vec!["durability".into()], ..Cause::default() };
        assert_eq!(headline(&without_faults, &[], false), "Acknowledged writes are lost. It needs no fault.");
        assert!(headline(&without_faults, &[], true).contains("except perhaps"));
        let restarted = Cause { needs_restart: Some(true), ..without_faults };
        assert!(headline(&restarted, &[], true).starts_with("Acknowledged writes are lost after a restart."));
    }
}
