//! The verdict `command` of a trial with `application.call-faults`: what followed a fault at one call.
//!
//! A connection error is no violation. `docs/reference/call-faults.md` has the rules as a table.

mod healing;
mod judgement;
#[cfg(test)]
mod tests;

use super::idle_workers::IdleWorkers;
use super::runs::shortfall;
use super::test_errors::Reason;
use crate::check::signature::{self, Finding};
use crate::check::symptom::is_test_failure;
use crate::plan::TrialSpec;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::budget::Budget;
use elenchus_core::call_fault::{CallFault, CallFaultLog, Hit, Lull};
use elenchus_core::checker::Checker;
use elenchus_core::code_span::code;
use elenchus_core::command_run::{COMMAND, CommandRun};
use elenchus_core::fault_log;
use elenchus_core::figure::{self, Figure, Trace};
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Validity, Verdict};
use judgement::{Evidence, Judgement, UNFINISHED};
use serde::{Deserialize, Serialize};

/// What a sweep needs to know about one of its trials.
pub(crate) const SWEPT: Figure<Swept> = Figure::new("swept");
/// The signature of an error that is neither a violation nor known to be harmless.
pub(crate) const UNEXPLAINED: Figure<String> = Figure::new("unexplained_error");

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Swept {
    /// None in a recording.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<CallFault>,
    pub outcome: Outcome,
    /// Those of a recording's first run, or those after the first fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<ApplicationCall>,
    /// The results of a sweep do not keep them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lulls: Vec<Lull>,
    /// The write that the server ran twice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated_write: Option<String>,
    /// The servers outside the trial that the application has reached.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub destinations: Vec<String>,
    /// How long the command's first run took.
    pub run_ms: u64,
    /// How many tests that run has passed or failed.
    pub tests_ran: u64,
    /// Only in a recording: why the sweep cannot be valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
    /// Only in a recording.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recording: Option<Recording>,
    /// Whether its violation has recurred in a run of this very trial.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_recurred: bool,
    /// Whether the sweep has nothing left to try.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Recording {
    /// Whether the command passed a second time against the same cluster.
    pub is_repeatable: bool,
    pub can_fail_over: bool,
    /// Whether it passed beside another trial.
    pub is_parallel: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The trial says nothing about the call.
    #[default]
    Undecided,
    NotReached,
    Passed,
    /// The command failed with this connection error, which is allowed.
    Allowed(String),
    /// The caller kept waiting on a silent connection.
    NoTimeout,
    /// The command failed, but passed when it was given more time.
    Late,
    Failed,
    /// The command failed in its run with the fault, and more time for the workers might have helped.
    FailedOrLate,
    /// The command failed, although no fault has hit.
    FailedWithoutFault,
}

pub(super) struct CallFaultVerdict {
    faults: Vec<CallFault>,
    is_repeatable: Option<bool>,
    has_workers: bool,
    has_patience: bool,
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
            has_workers: !application.worker.is_empty(),
            has_patience: application.patience.is_some(),
            can_fail_over: plan.can_fail_over(),
            accepted: plan.accept.clone(),
            idle_workers: IdleWorkers::of(plan),
        })
    }

    fn of_recording(&self, runs: &[CommandRun], swept: &mut Swept) -> Verdict {
        let first = &runs[0];
        if let Some(failure) = judgement::failure(first).or_else(|| shortfall(first, [])) {
            return unknown(format!("the command must first pass without faults, but it {failure}"));
        }
        if swept.calls.is_empty() {
            let advice = "make it use the variables that `elenchus up` prints";
            return unknown(format!("the command passed, but made no call to the cluster; {advice}"));
        }
        let Some(second) = runs.get(1) else { return unknown("the command's second run did not end".into()) };
        swept.outcome = Outcome::Passed;
        swept.recording = Some(Recording {
            is_repeatable: second.failure.is_none()
                && second.requests > 0
                && shortfall(second, runs).is_none(),
            can_fail_over: self.can_fail_over,
            is_parallel: false,
        });
        swept.gap = self.idle_workers.gap(&swept.calls);
        let again = judgement::failure(second).or_else(|| shortfall(second, runs)).unwrap_or("passed".into());
        let why = format!(
            "the command passed, and made {} distinct calls; run again, it {again}",
            swept.calls.len()
        );
        Verdict::new(COMMAND, Validity::Valid, why)
    }

    fn of_faults(&self, runs: &[CommandRun], hits: &[Hit], swept: &mut Swept) -> Verdict {
        if let Some(missed) = self.faults.get(hits.len()) {
            let call = format!(
                "{} did not reach {}, so its fault was not tested",
                missed.subject(),
                code(&missed.call)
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
        let evidence = Evidence {
            hits,
            runs,
            is_repeatable: self.is_repeatable,
            has_workers: self.has_workers,
            has_patience: self.has_patience,
        };
        let (judgements, outcome) = evidence.judge();
        swept.outcome = outcome;
        swept.repeated_write = evidence.duplicate().map(Into::into);
        let verdict = self.verdict(&evidence.story(), judgements);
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
                self.of_faults(&runs, &log.hits, &mut swept)
            }
            _ => unknown("no run of the command has ended".into()),
        };
        Ok(verdict.with(SWEPT, swept).with_figure("runs", runs.len()))
    }
}

fn unknown(why: String) -> Verdict {
    Verdict::new(COMMAND, Validity::Unknown, why)
}
