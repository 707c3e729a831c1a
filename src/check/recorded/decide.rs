//! Runs the checkers of the candidate models on a recorded history, and decides which result counts.

use super::input::{self, Input};
use super::model::{self, Candidate, NoModel};
use super::{flags, jepsen_store, maelstrom, unused};
use crate::check::job::{Job, Judged, LintMessage};
use crate::check::process::partial_results;
use elenchus_checkers::recorder::saved_verdict;
use elenchus_checkers::{check_all, check_all_watched, lint};
use elenchus_core::budget::Budget;
use elenchus_core::event::Kind;
use elenchus_core::verdict::{Validity, Verdict};

/// The verdicts on a file. With `has_parent`, partial results are sent meanwhile.
pub fn judged(job: &Job, input: &Input, budget: &Budget, has_parent: bool) -> Result<Judged, String> {
    let (job, note) = jepsen_store::with_logged_levels(job, input);
    let (job, workload) = maelstrom::with_workload(job, input);
    let misreading = unused::misreading(&job, input);
    // A partial result would count even if its verdict is withdrawn.
    let mut judged = verdicts(&job, input, budget, has_parent && misreading.is_none())?;
    judged.notes.extend(workload.into_iter().chain(note));
    unused::warn(input, &mut judged);
    if let Some(why) = misreading {
        judged.verdicts = unclear(why).verdicts;
    }
    judged.verdicts.extend(maelstrom::operations(&job, input));
    for verdict in &mut judged.verdicts {
        flags::rename_limits(verdict);
        input.gap().into_iter().for_each(|gap| to_unknown(&gap, verdict));
        if judged.model.as_deref() == Some("set") && is_only_stale(verdict) {
            verdict.why += "; if reads may lag behind, as in Jepsen's set-full, use --model set-full";
        }
    }
    let (history, header) = (&input.recording.history, &input.recording.header);
    let (slots, nodes) = header.as_ref().map_or((0, &[][..]), |header| (header.concurrency, &header.nodes));
    crate::check::nodes::add(&mut judged.verdicts, history, slots, nodes);
    if !history
        .invocations()
        .filter_map(|call| history.partner(call))
        .any(|done| history.kind(done) == Kind::Ok)
    {
        judged.verdicts.iter_mut().for_each(|verdict| without_success(&job, verdict));
    }
    Ok(judged)
}

fn is_only_stale(verdict: &Verdict) -> bool {
    verdict.checker == elenchus_checkers::set_full::NAME && verdict.class.as_deref() == Some("stale")
}

/// Rewrites a pass for a history in which no operation succeeded. It is `unknown`, except where the user asks
/// whether the history is linearizable under a given model: Knossos and Porcupine answer that with yes.
fn without_success(job: &Job, verdict: &mut Verdict) {
    if verdict.validity != Validity::Valid {
        return;
    }
    verdict.why = "no operation succeeded, so nothing was checked".to_owned();
    match job.model.is_some() && verdict.checker == model::LINEARIZABILITY {
        true => verdict.why += ": the history is trivially linearizable and says nothing about the system",
        false => verdict.validity = Validity::Unknown,
    }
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
                let place = input.whole.then(|| input::place(job, input.format, &malformed)).flatten();
                let place = place.map(|place| format!("{place}: ")).unwrap_or_default();
                let path = std::path::Path::new(&job.path).display();
                let why = format!("{malformed} (as {})", with_article(&name));
                first_error.get_or_insert(format!("{path}: {place}{why}"));
            }
        }
    }
    match refuted {
        Some((name, verdicts, notes)) => {
            let named = with_model(&name, verdicts);
            Ok(Judged { notes, ..with_lints(input, name, named) })
        }
        None => Err(refusal.or(first_error).expect("there is a candidate, and none decodes the history")),
    }
}

/// Turns a violation into `unknown`, since the operation that is missing in the file may explain it.
fn to_unknown(gap: &str, verdict: &mut Verdict) {
    if verdict.validity == Validity::Invalid {
        let why = format!("{gap} may explain this: {}", verdict.why);
        *verdict = Verdict::new(&verdict.checker, Validity::Unknown, why);
    }
}

/// No verdict, for this reason.
fn unclear(why: String) -> Judged {
    let verdict = Verdict::new("check", Validity::Unknown, why);
    Judged { verdicts: vec![verdict], ..Judged::default() }
}

/// Adds the detected model to the reasons of the verdicts.
fn with_model(name: &str, mut verdicts: Vec<Verdict>) -> Vec<Verdict> {
    let detected = format!(" (checked as {}; choose another model with --model)", with_article(name));
    verdicts.iter_mut().for_each(|verdict| verdict.why.push_str(&detected));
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
    for verdict in &mut verdicts {
        // Some checkers have added the warning themselves.
        if let Some(warning) = lint::warning(history, &lints, verdict).filter(|w| !verdict.why.contains(w)) {
            verdict.why = format!("{warning}; {}", verdict.why);
        }
    }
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
