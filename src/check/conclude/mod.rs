//! The one place that changes verdicts after a check has returned them.
//!
//! [`trial`] is the whole answer to why a trial passed or failed. The other modules only return values: verdicts,
//! excuses and remarks.

#[cfg(test)]
mod tests;

use super::checks::audit::{self, NodeFailures};
use super::checks::{self, Check, maelstrom};
use super::confirmation::Confirmation;
use super::signature::{self, Acceptance};
use super::trial::{BUILT_IN_PREFIX, RecordedTrial};
use super::{excuses, remarks};
use crate::plan::TrialSpec;
use elenchus_checkers::{exercised, linearizability, power_failures, recovery};
use elenchus_core::figure;
use elenchus_core::history::History;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_nemeses::FaultKind;
use elenchus_report::cause::CLIENT_DOUBT;
use serde_json::{Map, Value};

/// The verdicts of a trial, from those on its history and those of its checker programs.
pub(super) fn trial(
    trial: &RecordedTrial<'_>,
    of_history: Vec<Verdict>,
    of_programs: Vec<Verdict>,
) -> Vec<Verdict> {
    let verdicts = with_checks(checks::BEFORE_FAILURES, trial, of_history);
    let verdicts = with_node_failures(trial, verdicts);
    let mut verdicts = with_checks(checks::AFTER_FAILURES, trial, verdicts);
    amend(trial, &mut verdicts);
    free_names(trial, &mut verdicts);
    verdicts.extend(of_programs);

    // Excuses come first, since a violation that is not proven needs neither a remark nor acceptance.
    excuse(trial, &mut verdicts);
    add_remarks(trial, &mut verdicts);
    for verdict in &mut verdicts {
        if maelstrom::overlooks(trial, verdict) {
            waive(verdict);
        }
        accept(&trial.plan.accept, verdict);
    }
    // Only now is it known whether the trial passes.
    drop_advice_unless_valid(&mut verdicts);
    // This is last, so that it does the same to the verdicts that were stored before the trial ran again.
    if let Some(confirmation) = trial.confirmation {
        confirm(confirmation, &mut verdicts);
    }

    verdicts.iter_mut().for_each(elenchus_secrets::hide_in_verdict);
    verdicts
}

fn with_checks(checks: &[Check], trial: &RecordedTrial<'_>, mut verdicts: Vec<Verdict>) -> Vec<Verdict> {
    for check in checks {
        verdicts.extend(check(trial, &verdicts));
    }
    verdicts
}

/// Takes `crashes` and `recovery` from the audit, which has seen both the history's verdicts and the logs.
pub(super) fn with_node_failures(trial: &RecordedTrial<'_>, earlier: Vec<Verdict>) -> Vec<Verdict> {
    let Some(NodeFailures { mut exits, mut recovery, of_logs }) = audit::failures(trial, &earlier) else {
        return earlier;
    };
    let audited = |verdict: Verdict| match verdict.checker.as_str() {
        _ if audit::is_of_exits(&verdict) => exits.take(),
        // A workload's own checker may have the same name, and must not lose its verdict.
        recovery::NAME => recovery.take().or(Some(verdict)),
        _ => Some(verdict),
    };
    earlier.into_iter().filter_map(audited).chain(of_logs).collect()
}

fn amend(trial: &RecordedTrial<'_>, verdicts: &mut [Verdict]) {
    for verdict in verdicts {
        for amendment in checks::AMENDMENTS {
            if let Some(amended) = amendment(trial, verdict) {
                *verdict = amended;
            }
        }
    }
}

/// Renames the built-in verdicts whose names the campaign's programs have. They still count.
fn free_names(trial: &RecordedTrial<'_>, built_in: &mut [Verdict]) {
    for verdict in built_in {
        if trial.has_program(&verdict.checker) {
            verdict.checker.insert_str(0, BUILT_IN_PREFIX);
        }
    }
}

/// Makes each violation `unknown` for which something other than the system may be to blame.
fn excuse(trial: &RecordedTrial<'_>, verdicts: &mut [Verdict]) {
    for search in excuses::ALL {
        if Verdict::merge(verdicts) != Validity::Invalid {
            return;
        }
        let found = search(trial, verdicts);
        for verdict in verdicts.iter_mut() {
            if let Some(excuse) = found.iter().find(|excuse| excuse.covers(verdict, trial)) {
                verdict.validity = Validity::Unknown;
                verdict.why = format!("not proven, because {}: {}", excuse.reason, verdict.why);
            }
        }
    }
}

fn add_remarks(trial: &RecordedTrial<'_>, verdicts: &mut [Verdict]) {
    for violation in verdicts.iter_mut().filter(|verdict| verdict.validity == Validity::Invalid) {
        for remark in remarks::ALL {
            if let Some(clause) = remark(trial, violation) {
                violation.why += &format!("; {clause}");
            }
        }
    }
}

/// Turns a verdict into a warning, and records what it would be with `maelstrom test --strict`.
fn waive(verdict: &mut Verdict) {
    let warning = format!("{}: {}", verdict.checker, verdict.why);
    let why = "see the warning, which counts only with --strict";
    let figures = std::mem::take(&mut verdict.figures);
    *verdict = Verdict { figures, ..Verdict::new(&verdict.checker, Validity::Valid, why) }
        .with(figure::WARNINGS, vec![warning])
        .with(maelstrom::STRICT, verdict.validity);
}

/// Lets the violations with these signatures pass. They stay in their verdict, and become warnings.
fn accept(accepted: &[String], verdict: &mut Verdict) {
    let Acceptance { known, new, too_vague } = Acceptance::of(verdict, accepted);
    if !known.is_empty() {
        if let Some(first) = new.first() {
            lead_with(first, verdict);
        } else if let Some(gap) = figure::NOT_SEARCHED.of(verdict).unwrap_or_default().first() {
            // The violation no longer outweighs what could not be examined.
            verdict.validity = Validity::Unknown;
            verdict.why = format!("{gap}; {}", verdict.why);
        } else {
            verdict.validity = Validity::Valid;
        }
        let mut warnings = figure::WARNINGS.of(verdict).unwrap_or_default();
        warnings.push(format!("known findings occurred, which the campaign accepts: {}", known.join(", ")));
        *verdict = verdict.clone().with(figure::WARNINGS, warnings).with(figure::ACCEPTED, known);
    }
    if let Some(first) = too_vague.first() {
        verdict.why += &format!(
            "; `accept` has {}, which can stand for several bugs in one function: if this is the known one, accept {} \
             instead",
            signature::short(first),
            too_vague.join(" or ")
        );
    }
}

/// Makes a verdict's reason and class those of its anomaly with this signature.
fn lead_with(signature: &str, verdict: &mut Verdict) {
    if let Some(anomaly) = signature::anomaly(verdict, signature).cloned() {
        verdict.why = anomaly.sentence;
        verdict.class = Some(anomaly.class);
    }
}

/// Adds what further runs of the trial have shown to its decisive verdicts.
pub(super) fn confirm(confirmation: Confirmation, verdicts: &mut [Verdict]) {
    let worst = Verdict::merge(verdicts).max(Validity::Unknown);
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.validity == worst) {
        verdict.why = confirmation.qualify(&verdict.why);
        if confirmation.doubt().is_some() {
            verdict.validity = Validity::Unknown;
        }
    }
}

/// The warnings about what a trial did not exercise qualify a pass. Otherwise another verdict has their cause.
fn drop_advice_unless_valid(verdicts: &mut [Verdict]) {
    if Verdict::merge(verdicts) == Validity::Valid {
        return;
    }
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.checker == exercised::NAME) {
        verdict.figures.remove(figure::WARNINGS.name());
    }
}

// The rest runs in the child process, which has the history.

/// Notes the node of each operation that a verdict shows. `locate` returns those by the positions of their calls.
pub(super) fn add_nodes(verdicts: &mut [Verdict], locate: impl Fn(&Verdict) -> Map<String, Value>) {
    for verdict in verdicts {
        let nodes = locate(verdict);
        if !nodes.is_empty() {
            verdict.figures.insert(Verdict::NODES_FIGURE.into(), nodes.into());
        }
    }
}

/// Notes that the time limit was reached, so that other violations may be behind those that were found.
pub(super) fn mark_unfinished(verdicts: &mut [Verdict]) {
    for violation in verdicts.iter_mut().filter(|verdict| verdict.validity == Validity::Invalid) {
        if figure::NOT_SEARCHED.of(violation).is_none() {
            let gap = "the time limit was reached before everything was examined (raise --check-timeout)";
            *violation = violation.clone().with(figure::NOT_SEARCHED, vec![gap.into()]);
        }
    }
}

/// Begins the reason of each violation with the doubt about its client, if there is one.
pub(super) fn doubt_client(verdicts: &mut [Verdict], doubt_about: impl Fn(&Verdict) -> Option<String>) {
    for violation in verdicts.iter_mut().filter(|verdict| verdict.validity == Validity::Invalid) {
        if let Some(doubt) = doubt_about(violation) {
            violation.why = format!("{doubt}; {}", violation.why);
            *violation = violation.clone().with(CLIENT_DOUBT, doubt);
        }
    }
}

/// Says so where an acknowledged write is missing after a power failure.
pub(super) fn name_power_failures(verdicts: &mut [Verdict], history: &History, plan: &TrialSpec) {
    if plan.has_fault(FaultKind::Power) {
        power_failures::describe_instances(history, &plan.instances(), verdicts);
    }
}

/// What qualifies the verdicts on a recorded history, which has no plan.
pub(super) struct RecordedFile {
    /// An operation that is missing in the file, and may explain any violation.
    pub gap: Option<String>,
    /// Whether an operation succeeded.
    pub has_success: bool,
    /// Whether the user named a built-in model or a table.
    pub has_named_model: bool,
}

/// The verdicts of a recorded history. `advice` may have a clause to add to a verdict.
pub(super) fn recorded(
    history: &RecordedFile,
    verdicts: &mut [Verdict],
    advice: impl Fn(&Verdict) -> Option<&'static str>,
) {
    for verdict in verdicts {
        if let Some(gap) = &history.gap
            && verdict.validity == Validity::Invalid
        {
            let why = format!("{gap} may explain this: {}", verdict.why);
            *verdict = Verdict::new(&verdict.checker, Validity::Unknown, why);
        }
        if let Some(clause) = advice(verdict) {
            verdict.why += &format!("; {clause}");
        }
        if !history.has_success && verdict.validity == Validity::Valid {
            verdict.why = "no operation succeeded, so nothing was checked".to_owned();
            verdict.validity = Validity::Unknown;
            // Knossos and Porcupine answer this one question with yes, so their users may wonder.
            if history.has_named_model && verdict.checker == linearizability::NAME {
                verdict.why += ": the history is trivially linearizable and says nothing about the system";
            }
        }
    }
}

/// Says which model was detected, if several fit. `model` has its article.
pub(super) fn name_model(verdicts: &mut [Verdict], model: &str) {
    for verdict in verdicts {
        verdict.why += &format!(" (checked as {model}; choose another model with --model)");
    }
}

/// Says in the first passing verdict that a recorded part of the history was not checked.
pub(super) fn qualify(verdicts: &mut [Verdict], warning: &str) {
    if let Some(verdict) = verdicts.iter_mut().find(|verdict| verdict.validity == Validity::Valid) {
        verdict.why += &format!("; {warning}");
    }
}

/// Begins each reason with the likely mistake of the recording that concerns it.
pub(super) fn warn_of_mistakes(verdicts: &mut [Verdict], warning: impl Fn(&Verdict) -> Option<String>) {
    for verdict in verdicts {
        // Some checkers have added the warning themselves.
        if let Some(warning) = warning(verdict).filter(|warning| !verdict.why.contains(warning)) {
            verdict.why = format!("{warning}; {}", verdict.why);
        }
    }
}

/// Checkers name the flags of a trial in their advice. Those of `elenchus check` have other names.
pub(super) fn rename_limits(verdicts: &mut [Verdict]) {
    for verdict in verdicts {
        verdict.why =
            verdict.why.replace("--check-timeout", "--timeout").replace("--check-memory", "--memory");
    }
}
