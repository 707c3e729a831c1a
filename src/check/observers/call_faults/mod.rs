//! The verdict `command` of a trial with `application.call-faults`: what followed a fault at one call.
//!
//! A connection error is no violation, and neither is the error that a fault has injected.
//! `docs/reference/call-faults.md` has the rules as a table.

mod handling;
mod healing;
mod judgement;
mod swept;
#[cfg(test)]
mod tests;

pub(crate) use healing::brings_work;
pub use swept::{Outcome, Recording, Scope, Swept};

use super::idle_workers::IdleWorkers;
use super::runs::shortfall;
use super::test_errors::{Reason, mark_injected};
use crate::check::signature::{self, Finding};
use crate::check::symptom::is_test_failure;
use crate::plan::TrialSpec;
use crate::run::application::runners::FAILED_NAMES_MAX;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::budget::Budget;
use elenchus_core::call_fault::{Action, CallFault, CallFaultLog, Hit};
use elenchus_core::checker::Checker;
use elenchus_core::command_run::{COMMAND, CommandRun};
use elenchus_core::fault_log;
use elenchus_core::figure::{self, Figure, Trace};
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::test_report::{Failure, Source};
use elenchus_core::verdict::{Validity, Verdict};
use judgement::{Evidence, Judgement, PATIENCE_ADVICE, UNFINISHED};

/// What a sweep needs to know about one of its trials.
pub(crate) const SWEPT: Figure<Swept> = Figure::new("swept");
/// The signature of an error that is neither a violation nor known to be harmless.
pub(crate) const UNEXPLAINED: Figure<String> = Figure::new("unexplained_error");

pub(super) struct CallFaultVerdict {
    faults: Vec<CallFault>,
    is_repeatable: Option<bool>,
    tests_min: u64,
    has_workers: bool,
    has_patience: bool,
    may_end_early: bool,
    can_fail_over: bool,
    accepted: Vec<String>,
    idle_workers: IdleWorkers,
}

impl CallFaultVerdict {
    /// `None` if the plan does not have the key.
    pub fn of(plan: &TrialSpec) -> Option<CallFaultVerdict> {
        let application = plan.application.as_ref()?;
        Some(CallFaultVerdict {
            faults: application.call_faults.clone()?,
            is_repeatable: application.repeatable,
            tests_min: application.tests_min.unwrap_or(0),
            has_workers: !application.worker.is_empty(),
            has_patience: application.patience.is_some(),
            may_end_early: plan.may_end_early(),
            can_fail_over: plan.can_fail_over(),
            accepted: plan.accept.clone(),
            idle_workers: IdleWorkers::of(plan),
        })
    }

    fn of_recording(&self, runs: &[CommandRun], swept: &mut Swept) -> Verdict {
        let first = &runs[0];
        let mut recording = Recording { can_fail_over: self.can_fail_over, ..Recording::default() };
        swept.tests.clone_from(&first.tests.names);
        swept.gap = self.idle_workers.gap(&swept.calls);
        if first.failure.is_some() {
            swept.outcome = Outcome::FailedWithoutFault;
        }
        if has_failed_only_in_tests(first) {
            swept.failed_tests.clone_from(&first.failed_tests);
            swept.recording = (!swept.calls.is_empty()).then_some(recording);
        }
        if let Some(failure) = judgement::failure(first).or_else(|| shortfall(first, [])) {
            return unknown(format!("the command must first pass without faults, but it {failure}"));
        }
        if swept.calls.is_empty() {
            let advice = "make it use the variables that `elenchus up` prints";
            return unknown(format!("the command passed, but made no call to the cluster; {advice}"));
        }
        let mut why = format!("the command passed, and made {} distinct calls", swept.calls.len());
        if self.is_repeatable != Some(false) {
            let Some(second) = runs.get(1) else {
                return unknown("the command's second run did not end".into());
            };
            let flaw = judgement::failure(second).or_else(|| shortfall(second, runs));
            recording.is_repeatable = Some(flaw.is_none() && second.requests > 0);
            why = format!("{why}; run again, it {}", flaw.as_deref().unwrap_or("passed"));
        }
        swept.outcome = Outcome::Passed;
        swept.recording = Some(recording);
        Verdict::new(COMMAND, Validity::Valid, why)
    }

    fn of_faults(
        &self,
        runs: &[CommandRun],
        calls: &[ApplicationCall],
        (hits, control_hits): (&[Hit], usize),
        swept: &mut Swept,
    ) -> Verdict {
        if let Some(missed) = self.faults.get(hits.len()) {
            let call = format!(
                "{} did not reach {}, so its fault was not tested",
                missed.subject(),
                missed.object()
            );
            return match judgement::failure(&runs[0]) {
                Some(failure) if hits.is_empty() => {
                    swept.outcome = Outcome::FailedWithoutFault;
                    unknown(format!("{call}; without any fault, the command {failure}"))
                }
                _ => {
                    swept.outcome = Outcome::NotReached;
                    let may_lack_caller = self.has_workers && missed.caller == COMMAND;
                    let advice =
                        if may_lack_caller { ", and `caller` names the worker that makes one" } else { "" };
                    unknown(format!("{call}; the report lists the calls that were made{advice}"))
                }
            };
        }
        let mut runs = runs.to_vec();
        mark_injected(&mut runs[0], &Vec::from_iter(hits.iter().map(|hit| hit.fault.action)));
        let evidence = Evidence {
            hits,
            runs: &runs,
            calls,
            control_hits,
            is_repeatable: self.is_repeatable,
            tests_min: self.tests_min,
            has_workers: self.has_workers,
            has_patience: self.has_patience,
            may_end_early: self.may_end_early,
        };
        let (judgements, outcome) = evidence.judge();
        let may_be_late = outcome == Outcome::FailedOrLate && !self.has_patience;
        swept.outcome = outcome;
        swept.is_proven =
            judgements.iter().all(|it| it.class == healing::STALL) && evidence.has_proven_stall();
        swept.repeated_write = evidence.duplicate().map(Into::into);
        let mut verdict = self.verdict(&evidence.story(), judgements);
        if may_be_late && verdict.validity == Validity::Invalid && swept.repeated_write.is_none() {
            verdict =
                verdict.with(figure::WARNINGS, vec![format!("the work may only be late; {PATIENCE_ADVICE}")]);
        }
        let Some(family) = evidence.family().filter(|_| verdict.validity == Validity::Invalid) else {
            return verdict;
        };
        let of_tests = signature::of(&verdict).into_iter().filter(|signature| is_test_failure(signature));
        let families = of_tests.map(|signature| (signature, family.clone())).collect();
        verdict.with(signature::FAMILIES, families)
    }

    /// `story` says what happened up to the end of the faults.
    fn verdict(&self, story: &str, judgements: Vec<Judgement<'_>>) -> Verdict {
        let mut findings = Vec::new();
        let mut doubts = Vec::new();
        let mut traces = Vec::new();
        let mut accepted = Vec::new();
        let mut unexplained = None;
        for Judgement { validity, class, sentence, identity, run } in &judgements {
            // A bug in the recovery may look like one that a single fault shows, and must not hide behind it.
            let needs_recovery = *validity == Validity::Invalid && self.faults.len() > 1;
            let identity = identity.clone() + if needs_recovery { "\nin the recovery" } else { "" };
            let signature = signature::new(COMMAND, class, &identity);
            match validity {
                Validity::Valid => continue,
                Validity::Invalid => {
                    let sentence = format!("{story}; {sentence}");
                    findings.push(Finding { signature: signature.clone(), class: (*class).into(), sentence });
                }
                Validity::Unknown if *class == UNFINISHED => doubts.push(sentence.clone()),
                Validity::Unknown if self.accepted.contains(&signature) => {
                    accepted.push(signature);
                    continue;
                }
                Validity::Unknown => {
                    doubts.push(format!("{sentence}; if that is allowed, add `{signature}` to `accept`"));
                    unexplained.get_or_insert(signature.clone());
                }
            }
            let source = format!("logs/{COMMAND}/output.log, run {}", run.number);
            traces.extend(Reason::of(run).map(|reason| Trace {
                signature,
                source,
                lines: reason.error.trace,
            }));
        }
        let all = Vec::from_iter(judgements.iter().map(|judgement| judgement.sentence.clone()));
        let why = match findings.first() {
            Some(first) => first.sentence.clone(),
            None if doubts.is_empty() => format!("{story}; {}", all.join("; ")),
            None => format!("{story}; {}", doubts.join("; ")),
        };
        let validity = if doubts.is_empty() { Validity::Valid } else { Validity::Unknown };
        let mut verdict = Verdict::new(COMMAND, validity, why)
            .with(figure::TRACES, traces)
            .with(figure::NOT_SEARCHED, doubts);
        if !accepted.is_empty() {
            verdict = verdict.with(figure::ACCEPTED, accepted);
        }
        if let Some(signature) = unexplained {
            verdict = verdict.with(UNEXPLAINED, signature);
        }
        signature::with_findings(verdict, findings)
    }
}

impl Checker for CallFaultVerdict {
    fn name(&self) -> &str {
        COMMAND
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let runs = Vec::from_iter(CommandRun::all(history).into_iter().map(|(run, _)| run));
        let notes = fault_log::notes(history);
        let error =
            notes.iter().filter(|note| note.is(NoteKind::CallFault)).find_map(|note| note.field("error"));
        let mut swept = Swept {
            faults: self.faults.clone(),
            run_ms: runs.first().map_or(0, |run| run.took.as_millis() as u64),
            tests_ran: runs.first().map_or(0, |run| run.tests.ran),
            ..Swept::default()
        };
        let verdict = match (CallFaultLog::of(history), error) {
            (_, Some(why)) => unknown(format!("a fault could not be carried out: {why}")),
            (Some(_), _) if self.faults.is_empty() && !runs.is_empty() => {
                swept.calls = ApplicationCall::all(history);
                self.of_recording(&runs, &mut swept)
            }
            (Some(log), _) if !runs.is_empty() => {
                swept.calls = log.recovery;
                swept.lulls = log.lulls;
                // The log ends with the first run, but every fault that hits leaves a note.
                let all_hits =
                    notes.iter().filter(|note| note.is(NoteKind::CallFault) && note.field("what").is_some());
                let control_hits = all_hits.count().saturating_sub(log.hits.len());
                let calls = ApplicationCall::all(history);
                let verdict = self.of_faults(&runs, &calls, (&log.hits, control_hits), &mut swept);
                let is_impossible = log.is_next_impossible && swept.outcome == Outcome::NotReached;
                match self.faults.get(log.hits.len()) {
                    Some(next) if is_impossible => unknown(impossibility(next)),
                    _ => verdict,
                }
            }
            _ => unknown("no run of the command has ended".into()),
        };
        Ok(verdict.with(SWEPT, swept).with_figure("runs", runs.len()))
    }
}

/// Whether a plugin has named each failed test, and nothing else has gone wrong. The other tests can then run without them.
fn has_failed_only_in_tests(run: &CommandRun) -> bool {
    let is_of_test = |failure: &Failure| failure.source == Source::Runner && failure.test.is_some();
    let failures = &run.tests.failures;
    let has_all_names = (1..FAILED_NAMES_MAX).contains(&run.failed_tests.len());
    !run.has_hung && has_all_names && !failures.is_empty() && failures.iter().all(is_of_test)
}

/// Why a refusal was not injected at its call.
fn impossibility(fault: &CallFault) -> String {
    let places = match fault.action {
        Action::Conflict => {
            "a write or a locking read in PostgreSQL or MySQL, or the commit of a serializable transaction in PostgreSQL"
        }
        Action::ReadOnly => {
            "a write in MySQL or Redis, a commit in MySQL, or the first write of a transaction in PostgreSQL"
        }
        _ => "a request of HTTP/1.1 outside a pipeline",
    };
    format!(
        "`{}` cannot hit {}, so it was not tested; it can hit {places}",
        fault.action.name(),
        fault.object()
    )
}

fn unknown(why: String) -> Verdict {
    Verdict::new(COMMAND, Validity::Unknown, why)
}
