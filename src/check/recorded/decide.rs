//! Runs the checkers of the candidate models on a recorded history, and decides which result counts.

use super::input::{self, Input};
use super::model::{self, Candidate, NoModel};
use super::readings::{self, Readings};
use super::{flags, jepsen_store, maelstrom, statuses, suggestions, unused, zero_values};
use crate::check::job::{Job, Judged, LintMessage};
use crate::check::process::partial_results;
use crate::check::{conclude, nodes};
use elenchus_checkers::recorder::saved_verdict;
use elenchus_checkers::{check_all, check_all_watched, lint};
use elenchus_core::budget::Budget;
use elenchus_core::event::Kind;
use elenchus_core::format::Format;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeSet;
use std::time::Duration;

/// The verdicts on a file. With `has_parent`, partial results are sent meanwhile.
pub fn judged(job: &Job, input: &Input, budget: &Budget, has_parent: bool) -> Result<Judged, String> {
    if input.recording.history.invocations().next().is_none() && saved_verdict(&input.recording).is_none() {
        let what = if input.format == Format::JepsenLog { "the run recorded" } else { "the history has" };
        return Ok(unclear(format!("{what} no operations")));
    }
    let mut judged = match (statuses::lost_reads(job, input), readings::of(job, input)) {
        (Some(how), _) => without_reads(job, input, budget, &how)?,
        (None, Ok(readings)) if readings.all.is_empty() => by_one_reading(job, input, budget, has_parent)?,
        (None, Ok(readings)) => by_all_readings(job, input, &readings, budget)?,
        (None, Err(why)) => unclear(why),
    };
    let unused = input
        .mapping
        .unused()
        .map(|rule| flags::no_effect(&format!("--map {rule}"), "the file has no such name or value"));
    judged.notes.extend(unused);
    Ok(judged)
}

/// A file whose mapping has left no read cannot pass. Its updates may still show a violation.
fn without_reads(job: &Job, input: &Input, budget: &Budget, how: &str) -> Result<Judged, String> {
    let has_one_reading = readings::of(job, input).is_ok_and(|readings| readings.all.is_empty());
    if has_one_reading {
        let judged = by_one_reading(job, input, budget, false)?;
        if Verdict::merge(&judged.verdicts) != Validity::Valid {
            return Ok(judged);
        }
    }
    let advice = suggestions::for_lost_reads(job, input).unwrap_or_default();
    Ok(unclear(format!("no read is left to check, since {how}{advice}")))
}

/// The verdicts on which the readings agree, or else how they differ.
fn by_all_readings(job: &Job, input: &Input, readings: &Readings, budget: &Budget) -> Result<Judged, String> {
    let mut results: Vec<Result<Judged, String>> = Vec::new();
    let validity =
        |result: &Result<Judged, String>| result.as_ref().ok().map(|judged| Verdict::merge(&judged.verdicts));
    for reading in &readings.all {
        let left = (readings.all.len() - results.len()) as u32;
        // Only the last reading, which assumes the least, is shown as a violation.
        let mut share = if left > 1 { budget.clone().with_evidence(Duration::ZERO) } else { budget.clone() };
        if let Some(time) = budget.remaining() {
            share = share.within(time / left.min(2));
        }
        // If the process were killed, a partial result by one reading would count as a violation.
        let result =
            reading.applied(job, input).and_then(|(job, input)| by_one_reading(&job, &input, &share, false));
        results.push(result);
        if readings.first_implies_all && validity(&results[0]) == Some(Validity::Valid) {
            break;
        }
    }
    let subjects = readings.subjects.join(", and ");
    let found: BTreeSet<Validity> = results.iter().filter_map(validity).collect();
    let is_refused_by_one = results.iter().any(Result::is_err);
    let shown = match Vec::from_iter(found)[..] {
        [] => return results.swap_remove(0),
        [Validity::Invalid] if !is_refused_by_one => results.pop(),
        [Validity::Valid | Validity::Unknown] => results.into_iter().find(Result::is_ok),
        _ => {
            let outcome = |(reading, result): (&readings::Reading, _)| {
                let word = validity(result).map_or("malformed", elenchus_report::validity_name);
                format!("{word} with {}", reading.flags.join(" "))
            };
            let outcomes: Vec<String> = readings.all.iter().zip(&results).map(outcome).collect();
            return Ok(unclear(format!(
                "the verdict depends on {subjects}: the history is {}",
                outcomes.join("; ")
            )));
        }
    };
    let mut judged = shown.expect("a reading has this verdict")?;
    judged.notes.push(format!("the file does not say {subjects}, but the verdict is the same either way"));
    Ok(judged)
}

fn by_one_reading(job: &Job, input: &Input, budget: &Budget, has_parent: bool) -> Result<Judged, String> {
    let zero = zero_values::initial(job, input);
    let job = &Job { initial: job.initial.clone().or(zero.as_ref().map(ToString::to_string)), ..job.clone() };
    let (job, note) = jepsen_store::with_logged_levels(job, input);
    let (job, workload) = maelstrom::with_workload(job, input);
    let misreading = unused::misreading(&job, input);
    // A partial result would count even if its verdict is withdrawn.
    let mut judged = verdicts(&job, input, budget, has_parent && misreading.is_none())?;
    judged.notes.extend(workload.into_iter().chain(note));
    judged.notes.extend(
        zero.map(|zero| format!("keys start as {zero}, Go's zero value; use --initial for another value")),
    );
    unused::warn(input, &mut judged);
    if let Some(why) = misreading {
        judged.verdicts = unclear(why).verdicts;
    }
    judged.verdicts.extend(maelstrom::operations(&job, input));

    let history = &input.recording.history;
    let mut completions = history.invocations().filter_map(|call| history.partner(call));
    let recorded = conclude::RecordedFile {
        gap: input.gap(),
        has_success: completions.any(|done| history.kind(done) == Kind::Ok),
        has_named_model: job.model.is_some() && job.model_program().is_none(),
    };
    let model = judged.model.as_deref();
    conclude::rename_limits(&mut judged.verdicts);
    conclude::recorded(&recorded, &mut judged.verdicts, |verdict| weaker_model(model, verdict));
    let header = input.recording.header.as_ref();
    let (slots, names) = header.map_or((0, &[][..]), |header| (header.concurrency, &header.nodes));
    conclude::add_nodes(&mut judged.verdicts, |verdict| nodes::of(verdict, history, slots, names));
    Ok(judged)
}

/// Suggests the model that would allow a violation.
fn weaker_model(model: Option<&str>, verdict: &Verdict) -> Option<&'static str> {
    let is_only_stale =
        verdict.checker == elenchus_checkers::set_full::NAME && verdict.class.as_deref() == Some("stale");
    (model == Some("set") && is_only_stale)
        .then_some("if reads may lag behind, as in Jepsen's set-full, use --model set-full")
}

/// The verdicts by the model that the user named, or by the first one that fits. If several models fit, a
/// history is invalid only if none of them accepts it.
fn verdicts(job: &Job, input: &Input, budget: &Budget, has_parent: bool) -> Result<Judged, String> {
    if let Some(verdict) = saved_verdict(&input.recording).filter(|_| job.model.is_none()) {
        return Ok(Judged { verdicts: vec![verdict], ..Judged::default() });
    }
    let candidates = match model::candidates(job, input) {
        Ok(candidates) => candidates,
        Err(NoModel::Wrong(why)) => return Err(why),
        Err(NoModel::Unclear(why)) => return Ok(unclear(why)),
    };
    let history = &input.recording.history;
    let alone = candidates.len() == 1;
    let (mut refusal, mut first_error) = (None, None);
    let mut refuted: Option<(String, Vec<Verdict>, Vec<String>)> = None;
    for Candidate { name, checkers, is_lenient, doubt } in candidates {
        let notes = match flags::warnings(job, &name, history) {
            Ok(notes) => notes,
            Err(why) => {
                refusal.get_or_insert(why);
                continue;
            }
        };
        let plain = alone && doubt.is_none();
        let checked = if has_parent && plain && input.gap().is_none() {
            partial_results::watched(job, |watch| check_all_watched(checkers, history, budget, watch))
        } else {
            // If the process were killed, a partial result by one of several models would count as a
            // violation.
            check_all(checkers, history, budget)
        };
        match (checked, &refuted) {
            (Ok(verdicts), None) if doubt.is_some() && Verdict::merge(&verdicts) == Validity::Invalid => {
                return Ok(unclear(doubt.expect("there is one")));
            }
            (Ok(verdicts), None) if !plain && Verdict::merge(&verdicts) == Validity::Invalid => {
                refuted = Some((name, verdicts, notes));
            }
            (Ok(_), None) if is_lenient => {
                let why = format!(
                    "valid as a {name}; specify the actual number of permits with --model and --initial"
                );
                return Ok(unclear(why));
            }
            (Ok(verdicts), None) => {
                let named = if plain { verdicts } else { with_model(&name, verdicts) };
                return Ok(Judged { notes, ..with_lints(input, name, named) });
            }
            (Ok(verdicts), Some((first, ..))) => {
                let validity = Verdict::merge(&verdicts);
                if validity != Validity::Invalid {
                    let word = if validity == Validity::Valid { "valid" } else { "undecided" };
                    return Ok(unclear(format!(
                        "the model is ambiguous: the history is invalid as {} but {word} as {}; choose one with --model",
                        with_article(first),
                        with_article(&name),
                    )));
                }
            }
            (Err(_), Some(_)) => {}
            (Err(malformed), None) => {
                let place = input.whole.then(|| input::place(job, input, &malformed)).flatten();
                let place = place.map(|place| format!("{place}: ")).unwrap_or_default();
                let path = std::path::Path::new(&job.path).display();
                let why = format!("{malformed} (as {})", with_article(&name));
                first_error.get_or_insert((format!("{path}: {place}{why}"), name));
            }
        }
    }
    match refuted {
        Some((name, verdicts, notes)) => {
            let named = with_model(&name, verdicts);
            Ok(Judged { notes, ..with_lints(input, name, named) })
        }
        None => Err(refusal.unwrap_or_else(|| {
            let (error, name) = first_error.expect("there is a candidate, and none decodes the history");
            error + &suggestions::for_model(job, input, Some(&name)).unwrap_or_default()
        })),
    }
}

/// No verdict, for this reason.
fn unclear(why: String) -> Judged {
    let verdict = Verdict::new("check", Validity::Unknown, why);
    Judged { verdicts: vec![verdict], ..Judged::default() }
}

/// Adds the detected model to the reasons of the verdicts.
fn with_model(name: &str, mut verdicts: Vec<Verdict>) -> Vec<Verdict> {
    conclude::name_model(&mut verdicts, &with_article(name));
    verdicts
}

fn with_article(name: &str) -> String {
    let article = if name.starts_with(['a', 'e', 'i', 'o', 'u']) { "an" } else { "a" };
    format!("{article} {name}")
}

/// Adds likely mistakes of the recording. The reason of an invalid verdict begins with those that concern it.
fn with_lints(input: &Input, name: String, mut verdicts: Vec<Verdict>) -> Judged {
    // Such a file has no times, indeterminate operations or types to get wrong.
    if input.sessions.is_some() {
        return Judged { model: Some(name), verdicts, ..Judged::default() };
    }
    let history = &input.recording.history;
    let mut lints = lint::lint(history, lint::Habits::default());
    lint::sort_by_relevance(history, &mut lints, &verdicts);
    conclude::warn_of_mistakes(&mut verdicts, |verdict| lint::warning(history, &lints, verdict));
    let message = |lint: &lint::Lint| LintMessage {
        mistake: lint.mistake.name().into(),
        event: lint.event,
        sentence: lint.sentence(history),
    };
    let mismatches = verdicts.iter().find_map(|verdict| lint::type_mismatch(history, verdict));
    let mismatches = mismatches.into_iter().chain(lint::key_mismatch(history)).map(|mismatch| LintMessage {
        mistake: lint::TypeMismatch::NAME.into(),
        event: mismatch.event,
        sentence: mismatch.sentence(),
    });
    let lints = mismatches.chain(lints.iter().map(message)).collect();
    Judged { model: Some(name), verdicts, lints, notes: Vec::new() }
}
