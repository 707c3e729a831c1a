//! The verdict `command`: whether an application's command passed before its faults, and again after them.
//!
//! A test cannot be expected to pass while its database is down. So a failure during a fault is a violation only if an
//! assertion has failed, and the proxy has seen why.

use super::faults::{first_refusal, requested};
use super::idle_workers::IdleWorkers;
use super::runs::{is_surplus, shortfall};
use super::test_errors::Reason;
use crate::check::signature;
use crate::plan::TrialSpec;
use crate::terminal::shortened;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::code_span::code;
use elenchus_core::command_run::{COMMAND, CommandRun, ErrorKind, Phase};
use elenchus_core::fault_log::{self, Span};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::program::one_line;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use elenchus_workloads::command::Runs;
use std::collections::BTreeMap;

/// How many characters of a run's last line are quoted.
const QUOTED_MAX: usize = 200;
/// How many kinds of failure during faults are listed.
const WARNINGS_MAX: usize = 8;
const FAULTS_MAX: usize = 4;

pub(super) struct CommandVerdict {
    /// The command, for people; empty for `elenchus up`.
    command: String,
    has_faults: bool,
    idle_workers: IdleWorkers,
}

/// A run that has ended, with its operation.
struct Run {
    details: CommandRun,
    operation: Operation<i64, Value>,
}

/// A fault that was injected.
struct Fault {
    span: Span,
    text: String,
    is_requested: bool,
}

impl CommandVerdict {
    pub fn of(plan: &TrialSpec) -> CommandVerdict {
        let words = plan.application.iter().flat_map(|application| &application.command);
        let command = Vec::from_iter(words.map(|word| elenchus_host::shell::quoted(word))).join(" ");
        CommandVerdict {
            command: shortened(&command).into_owned(),
            has_faults: plan.has_faults(),
            idle_workers: IdleWorkers::of(plan),
        }
    }

    /// `has_refusal`: whether the command has asked for a fault in vain, which may be why it failed.
    fn verdict(&self, runs: &[Run], faults: &[Fault], has_refusal: bool) -> Verdict {
        let unknown = |why: String| Verdict::new(COMMAND, Validity::Unknown, why);
        let Some(first) = runs.first() else {
            return unknown(
                if self.command.is_empty() {
                    "no command was run"
                } else {
                    "no run of the command has ended"
                }
                .into(),
            );
        };
        let own_faults =
            Vec::from_iter(faults.iter().filter(|it| it.is_requested && it.overlaps(first) && it.span.hit()));
        if first.has_failed() && !own_faults.is_empty() && !has_refusal {
            let sentence = format!(
                "{} {}, with the faults that it requested: {}",
                code(&self.command),
                first.failure(),
                list(&own_faults)
            );
            return violation("fails-with-requested-faults", sentence, &[first]);
        }
        if first.has_failed() {
            return unknown(format!(
                "{} must first pass without faults, but it {}",
                code(&self.command),
                first.failure_with_output()
            ));
        }
        if let Some(shortfall) = shortfall(&first.details, []) {
            return unknown(format!("{} {shortfall}, so nothing was checked", code(&self.command)));
        }
        let drawn = Vec::from_iter(faults.iter().filter(|fault| !fault.is_requested));
        let is_undisturbed = |run: &&Run| !drawn.iter().any(|fault| fault.precedes_end_of(run));
        if let Some(again) = runs.iter().filter(is_undisturbed).find(|run| run.has_failed()) {
            return unknown(format!(
                "the command passed once, but run {} {} before any fault; it must be repeatable against the same cluster",
                again.details.number,
                again.failure_with_output()
            ));
        }
        if runs.iter().all(|run| run.details.requests == 0) {
            return unknown(
                "the command passed, but sent nothing to the cluster; make it use the variables that `elenchus up` prints".into(),
            );
        }
        if !self.has_faults {
            return Verdict::new(
                COMMAND,
                Validity::Valid,
                format!("{} passed in {}", code(&self.command), first.seconds()),
            );
        }
        let verdict = match self.after_healing(runs, &drawn) {
            healed if healed.validity == Validity::Invalid => healed,
            healed => duplicate_writes(runs, &drawn).unwrap_or(healed),
        };
        match warnings(runs, &drawn) {
            warnings if warnings.is_empty() => verdict,
            warnings => verdict.with(figure::WARNINGS, warnings),
        }
    }

    fn after_healing(&self, runs: &[Run], faults: &[&Fault]) -> Verdict {
        let unknown = |why: String| Verdict::new(COMMAND, Validity::Unknown, why);
        let in_phase = |phase| Vec::from_iter(runs.iter().filter(|run| run.details.phase == phase));
        let under_faults = in_phase(Phase::Faults);
        match in_phase(Phase::Healed)[..] {
            [last] if let Some(shortfall) = shortfall(&last.details, runs.iter().map(|run| &run.details)) => {
                unknown(format!("after healing, the command {shortfall}"))
            }
            [last] if !last.has_failed() && last.details.requests == 0 => unknown(
                "the command passed after healing, but sent nothing to the cluster; turn off the cache of its test runner".into(),
            ),
            [last] if !last.has_failed() => {
                let failed = under_faults.iter().filter(|run| run.has_failed()).count();
                let why = format!(
                    "{} passed before the faults and after healing; {failed} of {} runs in between failed",
                    code(&self.command),
                    under_faults.len()
                );
                Verdict::new(COMMAND, Validity::Valid, why)
            }
            [first, second] if !second.has_failed() => unknown(format!(
                "after healing, the command {}, but then passed; it is flaky, or something recovers slowly",
                first.failure_with_output()
            )),
            [first, second] if faults.iter().all(|fault| fault.span.proof_healed.is_some()) => {
                // The failures may have begun long before the end.
                let last_pass = runs.iter().rposition(|run| !run.has_failed()).unwrap_or_default();
                let first_failure = &runs[last_pass + 1];
                let sentence = format!(
                    "{} {}, and again when it was repeated; it has not passed since run {}, and first failed {}",
                    code(&self.command),
                    first.failure_with_output(),
                    runs[last_pass].details.number,
                    circumstances(first_failure, faults)
                );
                let class = if first.details.has_hung { "hangs-after-healing" } else { "fails-after-healing" };
                violation(class, sentence, &[&runs[last_pass], first_failure, first])
                    .with_figure("repeated_run", second.details.number)
            }
            [_, _] => unknown("the command failed in the end, but a fault was not healed".into()),
            _ => unknown("the command's last run, after healing, did not end".into()),
        }
    }
}

impl Checker for CommandVerdict {
    fn name(&self) -> &str {
        COMMAND
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let mut details =
            BTreeMap::from_iter(CommandRun::all(history).into_iter().map(|(run, _)| (run.number, run)));
        let run = |operation: Operation<i64, Value>| {
            Some(Run { details: details.remove(&operation.op.unsigned_abs())?, operation })
        };
        let runs = Vec::from_iter(history.operations(&Runs)?.into_iter().filter_map(run));
        let requested = requested(history);
        let fault =
            |span: Span| Fault { text: describe(&span), is_requested: requested.contains(&span.id), span };
        let faults = Vec::from_iter(fault_log::spans(history).into_iter().map(fault));
        let mut verdict = self.verdict(&runs, &faults, first_refusal(history).is_some());
        if self.has_faults
            && verdict.validity == Validity::Valid
            && let Some(why) = self.idle_workers.gap(&ApplicationCall::all(history))
        {
            verdict = Verdict { validity: Validity::Unknown, why, ..verdict };
        }
        Ok(verdict.with_figure("runs", runs.len()))
    }
}

impl Run {
    fn has_failed(&self) -> bool {
        self.details.failure.is_some()
    }

    fn failure(&self) -> String {
        self.details.summary().unwrap_or_else(|| "passed".into())
    }

    /// The same, with its last words unless it has named its failed tests.
    fn failure_with_output(&self) -> String {
        match self.details.last_lines.lines().next_back() {
            Some(last) if self.details.failed_tests.is_empty() => {
                format!("{} (its output ends with {})", self.failure(), code(&one_line(last, QUOTED_MAX)))
            }
            _ => self.failure(),
        }
    }

    fn seconds(&self) -> String {
        format!("{:.2} s", self.details.took.as_secs_f64())
    }
}

impl Fault {
    fn precedes_end_of(&self, run: &Run) -> bool {
        self.span.inject.is_some_and(|(index, _)| index < run.operation.done)
    }

    fn overlaps(&self, run: &Run) -> bool {
        self.precedes_end_of(run) && self.span.healed.is_none_or(|(index, _)| index > run.operation.call)
    }
}

/// `kill n1`, with the nodes that were hit.
fn describe(span: &Span) -> String {
    let nodes = span.proof_injected.iter().flat_map(|proof| &proof.nodes);
    let nodes = Vec::from_iter(nodes.map(|node| node.as_str())).join(", ");
    match &span.target {
        Some(spec) if nodes.is_empty() || spec.partition().is_some() => {
            format!("{} ({})", span.fault, elenchus_nemeses::describe(spec))
        }
        _ => format!("{} {nodes}", span.fault),
    }
}

fn list(faults: &[&Fault]) -> String {
    let mut texts = Vec::from_iter(faults.iter().map(|fault| fault.text.as_str()));
    texts.sort_unstable();
    texts.dedup();
    let more = if texts.len() > FAULTS_MAX { " and others" } else { "" };
    texts.truncate(FAULTS_MAX);
    texts.join(" and ") + more
}

/// The faults that were in force during a run, or else the last one before it.
fn circumstances(run: &Run, faults: &[&Fault]) -> String {
    let during = Vec::from_iter(faults.iter().copied().filter(|fault| fault.overlaps(run)));
    let before =
        faults.iter().filter(|fault| fault.precedes_end_of(run)).max_by_key(|fault| fault.span.healed);
    match (&during[..], before) {
        ([], Some(last)) => format!("after {}", last.text),
        ([], None) => "before any fault".into(),
        _ => format!("during {}", list(&during)),
    }
}

/// The runs that failed while faults were injected, by those faults.
fn warnings(runs: &[Run], faults: &[&Fault]) -> Vec<String> {
    let mut groups: Vec<(String, Vec<&Run>)> = Vec::new();
    for run in runs.iter().filter(|run| run.details.phase == Phase::Faults && run.has_failed()) {
        let when = circumstances(run, faults);
        match groups.iter_mut().find(|(known, _)| *known == when) {
            Some((_, others)) => others.push(run),
            None => groups.push((when, vec![run])),
        }
    }
    let sentence = |(when, runs): &(String, Vec<&Run>)| {
        let count = if runs.len() == 1 { "1 run".into() } else { format!("{} runs", runs.len()) };
        format!("{count} failed {when}: run {} {}", runs[0].details.number, runs[0].failure_with_output())
    };
    let mut warnings = Vec::from_iter(groups.iter().take(WARNINGS_MAX).map(sentence));
    warnings
        .extend((groups.len() > WARNINGS_MAX).then(|| "the report lists the other failed runs".to_owned()));
    warnings
}

/// The runs in which an assertion has failed after a write had lost its reply and taken effect again; one for each cause.
fn duplicate_writes(runs: &[Run], faults: &[&Fault]) -> Option<Verdict> {
    const CLASS: &str = "duplicate-write";
    let of_run = |run: &Run| {
        let reason = Reason::of(&run.details).filter(|reason| reason.error.kind == ErrorKind::Assertion)?;
        let mut repeated = run.details.repetitions.iter().filter(|write| write.has_lost_reply);
        let write = repeated
            .find(|write| is_surplus(&write.call, &run.details, runs.iter().map(|run| &run.details)))?;
        let sentence = format!(
            "{}, the reply to {} was lost, and the server ran it twice; run {} failed with {}",
            circumstances(run, faults),
            code(&write.call),
            run.details.number,
            code(&reason.error.message)
        );
        let identity = reason.place().unwrap_or_else(|| write.call.clone());
        Some((signature::new(COMMAND, CLASS, &identity), violation(CLASS, sentence, &[run])))
    };
    let under_faults = runs.iter().filter(|run| run.details.phase == Phase::Faults);
    // The earliest run of each cause is inserted last.
    let causes = BTreeMap::from_iter(under_faults.rev().filter_map(of_run));
    let anomalies = causes.values().flat_map(|verdict| verdict.anomalies.clone()).collect();
    let first = causes.values().next()?.clone();
    Some(Verdict { anomalies, ..first }.with(figure::SIGNATURES, causes.into_keys().collect()))
}

/// A violation whose last run is to blame.
fn violation(class: &str, sentence: String, runs: &[&Run]) -> Verdict {
    let exhibit =
        |run: &&Run| Exhibit::of(&run.operation, format!("run {} {}", run.details.number, run.failure()));
    let mut operations = Vec::from_iter(runs.iter().map(exhibit));
    operations.dedup_by_key(|exhibit| exhibit.call);
    operations.last_mut().into_iter().for_each(|last| last.guilty = true);
    let anomaly = Anomaly {
        class: class.into(),
        key: None,
        sentence: sentence.clone(),
        operations,
        context: Vec::new(),
    };
    Verdict {
        class: Some(class.into()),
        anomalies: vec![anomaly],
        ..Verdict::new(COMMAND, Validity::Invalid, sentence)
    }
}
