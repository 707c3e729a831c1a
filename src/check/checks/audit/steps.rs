//! The verdicts on what the audit did with the nodes: `replicas`, `members`, `restart` and `data-check`.

use super::cause::stable;
use super::{Trial, regex, skipped, summary};
use crate::check::signature::{self, Finding};
use crate::run::audit::record::{AuditRecord, DataCheck, Step};
use elenchus_checkers::{convergence, recovery};
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeSet;

pub(crate) const REPLICAS: &str = "replicas";
pub(crate) const RESTART: &str = "restart";
pub(crate) const MEMBERS: &str = "members";
pub(crate) const DATA_CHECK: &str = "data-check";

pub(super) fn verdicts(trial: &Trial<'_>, record: &AuditRecord, earlier: &[Verdict]) -> Vec<Verdict> {
    let plan = trial.plan;
    // A step that trouble has prevented must not pass if no other verdict reports that trouble.
    let is_unexplained = plan.requires_audit()
        && Verdict::merge(earlier) == Validity::Valid
        && matches!(record.replicas, Step::Prevented(_));
    let verdict = |checker: &str, step: &Step, undone: &str, stall_class: &str| {
        match step {
            Step::Passed(why) => Verdict::new(checker, Validity::Valid, why),
            Step::Prevented(why) if is_unexplained => {
                Verdict::new(checker, Validity::Unknown, format!("{undone}: {why}"))
            }
            Step::Skipped(why) | Step::Prevented(why) => skipped(checker, format!("{undone}: {why}")),
            // The node that is down is the finding.
            Step::Stalled(why) | Step::Undecided(why) if !record.down.is_empty() => {
                skipped(checker, format!("not finished: {why} (see `{}`)", recovery::NAME))
            }
            Step::Diverged(why) => violation(checker, &format!("diverged-{checker}"), why),
            Step::Stalled(why) if plan.require_recovery => violation(checker, stall_class, why),
            Step::Stalled(why) | Step::Undecided(why) => Verdict::new(checker, Validity::Unknown, why),
        }
    };
    let mut verdicts = Vec::new();
    if has_news_of_replicas(trial, &record.replicas, earlier) {
        verdicts.push(verdict(REPLICAS, &record.replicas, "not compared", "stuck-replica"));
    }
    if let Some(step) = &record.members {
        verdicts.push(verdict(MEMBERS, step, "not compared", "diverged-members"));
    }
    if plan.has_strict_audit() || plan.audit.as_ref().is_some_and(|audit| !audit.restart.is_empty()) {
        verdicts.push(verdict(RESTART, &record.restart, "not done", recovery::CLASS));
    }
    if plan.audit_table().is_some_and(|table| table.data_check.is_some()) {
        verdicts.push(data_check(trial, &record.data_checks));
    }
    verdicts
}

/// Whether there are replicas, and no other verdict already says as much about them.
fn has_news_of_replicas(trial: &Trial<'_>, step: &Step, verdicts: &[Verdict]) -> bool {
    match step {
        Step::Skipped(_) | Step::Prevented(_) => {
            // The traces of the bundled cluster show what each replica has applied.
            trial.plan.nodes.len() > 1
                && !trial.plan.testbed().can().protocols
                && verdicts.iter().all(|verdict| figure::COMPARED_REPLICAS.of(verdict) != Some(true))
        }
        _ => !verdicts.iter().any(|it| it.checker == convergence::NAME && it.validity == Validity::Invalid),
    }
}

fn violation(checker: &str, class: &str, why: &str) -> Verdict {
    let finding =
        Finding { signature: format!("{checker}/{class}"), class: class.into(), sentence: why.into() };
    signature::with_findings(Verdict::new(checker, Validity::Invalid, why), vec![finding])
}

fn data_check(trial: &Trial<'_>, checks: &[DataCheck]) -> Verdict {
    const CLASS: &str = "damaged-data";
    const QUOTED_LINES: usize = 3;
    let mut findings: Vec<Finding> = Vec::new();
    let mut traces = Vec::new();
    let mut passed = Vec::new();
    let mut doubts = Vec::from_iter(checks.is_empty().then(|| "the command did not run".to_owned()));
    // An interpreter that cannot find its script fails like any check, but on every node.
    let mistake =
        regex(&[r"(?i)no such file|no module named|^usage|unknown (option|flag|command)|permission denied"]);
    let is_mistaken =
        checks.iter().all(|it| it.code != Some(0) && it.output.iter().any(|line| mistake.is_match(line)));
    for DataCheck { instance, code, output } in checks {
        let last = output[output.len().saturating_sub(QUOTED_LINES)..].join("; ");
        let quote = if last.is_empty() { "no output".into() } else { trial.quoted(&last) };
        match code.filter(|_| !is_mistaken) {
            Some(0) => passed.push(instance.as_str()),
            None => doubts.push(format!("the command did not finish on {instance}: {quote}")),
            Some(_) if trial.was_damaged(instance) => {
                doubts.push(format!("a fault has damaged the files of {instance}: {quote}"))
            }
            Some(code) => {
                let kinds_of_line =
                    BTreeSet::from_iter(output.iter().map(|line| stable(line, &trial.plan.nodes)));
                let signature = signature::new(DATA_CHECK, CLASS, &Vec::from_iter(kinds_of_line).join("\n"));
                let sentence =
                    format!("the data of {instance} failed its check with exit code {code}: {quote}");
                traces.push(trial.trace(&signature, instance.as_str(), output));
                findings.push(Finding { signature, class: CLASS.into(), sentence });
            }
        }
    }
    let sentences = Vec::from_iter(findings.iter().map(|it| it.sentence.clone()).chain(doubts.clone()));
    if sentences.is_empty() {
        return Verdict::new(
            DATA_CHECK,
            Validity::Valid,
            format!("the data of {} passed its check", passed.join(", ")),
        );
    }
    let verdict = Verdict::new(DATA_CHECK, Validity::Unknown, summary(&sentences));
    signature::with_findings(
        verdict.with(figure::TRACES, traces).with(figure::NOT_SEARCHED, doubts),
        findings,
    )
}
