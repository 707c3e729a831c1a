//! Decides what the runs of a command mean, given the faults that have hit its calls.

use super::Outcome;
use crate::run::application::first_error::Summary;
use crate::settings::application::OUTAGE_TIME;
use crate::settings::quantity::Span;
use elenchus_core::call_fault::{Action, Hit};
use elenchus_core::code_span::code;
use elenchus_core::command_run::{COMMAND, CommandRun, ErrorKind, Phase};
use elenchus_core::verdict::Validity;
use elenchus_systems::proxy::adds_data;

/// A test that fails later than this into a fault may only have reached its deadline.
const PROMPT_MS: u64 = 1_500;
/// The class of a step that was not carried out, or whose result is missing. It cannot be accepted.
pub(super) const UNFINISHED: &str = "unfinished";

pub(super) struct Evidence<'e> {
    /// At least one.
    pub hits: &'e [Hit],
    /// The first is the one with the faults.
    pub runs: &'e [CommandRun],
    pub is_repeatable: Option<bool>,
    pub has_workers: bool,
    /// Whether the campaign says how much more time the workers get, even if that is none.
    pub has_patience: bool,
}

/// What the run with the faults shows, or the runs after healing.
pub(super) struct Judgement<'e> {
    pub validity: Validity,
    pub class: &'static str,
    pub sentence: String,
    /// The run whose error it is about.
    pub run: &'e CommandRun,
}

/// How a run has failed, as a predicate; `None` if it passed.
pub(super) fn failure(run: &CommandRun) -> Option<String> {
    let how = run.failure.as_ref()?;
    let test = match &run.failed_tests[..] {
        [] => String::new(),
        [only] => format!(" in {only}"),
        [one, other] => format!(" in {one} and {other}"),
        [first, others @ ..] => format!(" in {first} and {} other tests", others.len()),
    };
    Some(match &run.error {
        Some(error) if !run.has_hung => format!("failed{test} with {}", code(&error.message)),
        _ => how.clone(),
    })
}

impl<'e> Evidence<'e> {
    /// The faults, and what the proxy saw of their effects.
    pub fn story(&self) -> String {
        let of_hit = |hit: &Hit| {
            let mut clauses = vec![hit.fault.to_string()];
            clauses.extend(hit.overtaken_by.iter().map(|next| {
                format!(
                    "the caller gave up and sent {} on the same connection, where the late reply came first",
                    code(next)
                )
            }));
            clauses.extend(hit.repeated_write.iter().map(|write| {
                let write = if *write == hit.fault.call { "it".into() } else { code(write) };
                format!("the caller sent {write} again, and the server ran it twice")
            }));
            clauses.join("; ")
        };
        Vec::from_iter(self.hits.iter().map(of_hit)).join("; then ")
    }

    pub fn judge(&self) -> (Vec<Judgement<'e>>, Outcome) {
        let (with_fault, outcome) = self.with_fault();
        match self.after_healing() {
            None => (vec![with_fault], outcome),
            Some(healed) if healed.validity == Validity::Valid => (vec![with_fault, healed], outcome),
            // The stall is also why the first run has failed.
            Some(healed) if healed.validity == Validity::Invalid && outcome != Outcome::Failed => {
                (vec![healed], Outcome::Failed)
            }
            Some(_) if with_fault.validity == Validity::Invalid => (vec![with_fault], outcome),
            Some(healed) => (vec![with_fault, healed], Outcome::Undecided),
        }
    }

    fn with_fault(&self) -> (Judgement<'e>, Outcome) {
        let run = &self.runs[0];
        let judged = |validity, class, sentence| Judgement { validity, class, sentence, run };
        let kept_waiting = self.hits.iter().any(has_no_timeout);
        let Some(failure) = failure(run) else {
            let outcome = if kept_waiting { Outcome::NoTimeout } else { Outcome::Passed };
            return (judged(Validity::Valid, "", "the command passed".into()), outcome);
        };
        let failed = format!("the command {failure}");
        let violation = |class, outcome| (judged(Validity::Invalid, class, failed.clone()), outcome);
        let doubt = |sentence, outcome| (judged(Validity::Unknown, "error", sentence), outcome);
        let allowed = |outcome| (judged(Validity::Valid, "", format!("{failed}, which is allowed")), outcome);
        let message = run.error.as_ref().map(|error| error.message.clone()).unwrap_or_default();
        let or_late = if self.has_workers { Outcome::FailedOrLate } else { Outcome::Failed };

        match run.error.as_ref().map_or(ErrorKind::Other, |error| error.kind) {
            ErrorKind::Programming if !run.has_hung => violation("programming-error", Outcome::Failed),
            ErrorKind::Connection | ErrorKind::Timeout if kept_waiting => allowed(Outcome::NoTimeout),
            _ if kept_waiting && run.has_hung => allowed(Outcome::NoTimeout),
            // The work may only be overdue, or another worker may have done it a second time.
            _ if kept_waiting => doubt(
                format!("{failed}, after the caller had kept waiting for its reply"),
                Outcome::NoTimeout,
            ),
            ErrorKind::Connection if !run.has_hung => allowed(Outcome::Allowed(message)),
            ErrorKind::Timeout if !run.has_hung && self.explains_timeout() => {
                allowed(Outcome::Allowed(message))
            }
            // A test runner may stay alive after an error, because the test has not closed its connections.
            ErrorKind::Connection => {
                doubt(format!("{failed}, after printing {}", code(&message)), Outcome::Undecided)
            }
            _ if run.has_hung => violation("hang", or_late),
            ErrorKind::Assertion | ErrorKind::Timeout if self.may_have_waited_through_outage() => {
                let advice =
                    "to tell late work from lost work, run it again with `--set application.patience=1m`";
                let sentence = format!("{failed}, after an outage of {}; {advice}", Span(OUTAGE_TIME));
                (judged(Validity::Unknown, UNFINISHED, sentence), or_late)
            }
            _ if self.has_outlasted_run() => {
                let outcome = if self.has_workers { Outcome::FailedOrLate } else { Outcome::Undecided };
                doubt(format!("{failed}, while the fault was still in force"), outcome)
            }
            _ if self.hits.iter().any(|hit| hit.repeated_write.is_some()) => {
                violation("duplicate-write", or_late)
            }
            ErrorKind::Assertion if self.hits.iter().any(|hit| hit.overtaken_by.is_some()) => {
                violation("foreign-reply", or_late)
            }
            ErrorKind::Assertion if self.may_have_spent_deadline() => doubt(
                format!(
                    "{failed}, after it had waited for that reply, which may have used up its deadline (allow 15 s)"
                ),
                Outcome::Undecided,
            ),
            ErrorKind::Assertion => violation("assertion", or_late),
            // The test has waited in vain for a worker.
            ErrorKind::Timeout if self.has_workers => violation("assertion", or_late),
            _ if Summary::of(&message) == Summary::Failed => {
                let sentence =
                    format!("{failed}, but its output does not show why; let it print the tests' errors");
                (judged(Validity::Unknown, UNFINISHED, sentence), Outcome::Undecided)
            }
            _ => doubt(failed, Outcome::Undecided),
        }
    }

    /// Whether the run has waited for a fault to end, and has failed first.
    fn has_outlasted_run(&self) -> bool {
        self.hits.iter().any(|hit| hit.lasted_ms.is_none() && hit.before_end_ms > PROMPT_MS)
    }

    /// Whether the test may have been polling for a worker's result when its own reply was delayed. That reply is stale
    /// when it arrives, so the test fails at once, however much time the workers are given. Further tests may keep the
    /// run going, and the worker may be one of the command's threads.
    fn may_have_spent_deadline(&self) -> bool {
        let was_awaited = |hit: &&Hit| {
            hit.fault.action == Action::DelayReply && hit.fault.caller == COMMAND && !hit.has_given_up
        };
        let has_just_arrived =
            |hit: &Hit| hit.lasted_ms.is_some_and(|lasted| hit.before_end_ms < lasted + PROMPT_MS);
        let mut awaited = self.hits.iter().filter(was_awaited);
        awaited.any(|hit| may_be_poll(hit) || self.has_workers && has_just_arrived(hit))
    }

    /// No worker can finish anything during an outage, so a test with a shorter deadline fails whatever they do.
    fn may_have_waited_through_outage(&self) -> bool {
        let is_outage = |hit: &Hit| hit.fault.action == Action::Outage && hit.before_end_ms > PROMPT_MS;
        let has_duplicate = self.hits.iter().any(|hit| hit.repeated_write.is_some());
        self.has_workers && !self.has_patience && !has_duplicate && self.hits.iter().any(is_outage)
    }

    fn explains_timeout(&self) -> bool {
        let holds_reply = |hit: &Hit| matches!(hit.fault.action, Action::DelayReply | Action::Silence);
        let has_just_ended =
            |hit: &Hit| hit.lasted_ms.is_none_or(|lasted| hit.before_end_ms < lasted + PROMPT_MS);
        self.hits.iter().any(|hit| has_just_ended(hit) || holds_reply(hit) && hit.fault.caller == COMMAND)
    }

    /// `None` if the command cannot be repeated.
    fn after_healing(&self) -> Option<Judgement<'e>> {
        if self.is_repeatable == Some(false) {
            return None;
        }
        let in_phase = |phase| Vec::from_iter(self.runs.iter().filter(|run| run.phase == phase));
        let healed = in_phase(Phase::Healed);
        let run = healed.first().copied().unwrap_or(&self.runs[0]);
        let judged = |validity, class, sentence| Some(Judgement { validity, class, sentence, run });
        let unfinished = || judged(Validity::Unknown, UNFINISHED, "a run after healing did not end".into());
        let failure = match healed[..] {
            [] => return unfinished(),
            [.., last] if last.failure.is_none() && last.requests == 0 => {
                let sentence =
                    "after healing, the command sent nothing; turn off the cache of its test runner";
                return judged(Validity::Unknown, UNFINISHED, sentence.into());
            }
            [.., last] if last.failure.is_none() => {
                return judged(Validity::Valid, "", "it passed after healing".into());
            }
            [_] => return unfinished(),
            [first, ..] => failure(first)?,
        };
        let failed = format!("after healing, the command {failure}, and again when it was repeated");
        match in_phase(Phase::NewWorkers).first() {
            Some(last) if last.failure.is_none() => judged(
                Validity::Invalid,
                "stall",
                format!("{failed}; it passed once the workers were restarted"),
            ),
            None if self.has_workers => unfinished(),
            _ if self.is_repeatable == Some(true) && self.runs[0].failure.is_none() => judged(
                Validity::Invalid,
                if run.has_hung { "hangs-after-healing" } else { "fails-after-healing" },
                failed,
            ),
            _ => judged(
                Validity::Unknown,
                "leftovers",
                format!("{failed}; its first run may have left data behind"),
            ),
        }
    }
}

/// Whether the caller has waited on a silent connection, for longer than it would need to notice.
fn has_no_timeout(hit: &Hit) -> bool {
    hit.fault.action == Action::Silence && !hit.has_given_up && hit.before_end_ms > PROMPT_MS
}

/// Whether the call may only have asked for a result.
fn may_be_poll(hit: &Hit) -> bool {
    !hit.is_at_commit || !adds_data(&hit.fault.call)
}
