//! Decides what the runs of a command mean, given the faults that have hit its calls.

use super::super::runs::{is_surplus, shortfall};
use super::super::test_errors::Reason;
use super::Outcome;
use crate::check::checks::audit::message_identity;
use crate::run::application::runners::console::Summary;
use crate::settings::application::OUTAGE_TIME;
use crate::settings::quantity::Span;
use elenchus_core::application_call::{ApplicationCall, LOCAL_HTTP, Occurrence};
use elenchus_core::call_fault::{Action, Hit, Loss, Reply};
use elenchus_core::code_span::code;
use elenchus_core::command_run::{COMMAND, CommandRun, ErrorKind, Phase};
use elenchus_core::origin::{Origin, Role};
use elenchus_core::verdict::Validity;
use elenchus_systems::proxy::is_named;
use std::time::Duration;

/// A test that fails later than this into a fault may only have reached its deadline.
const PROMPT_MS: u64 = 1_500;
/// A run that takes this much longer than usual has waited for something.
const WAITING_MS: u64 = 2_000;
/// The class of a step that was not carried out, or whose result is missing. It cannot be accepted.
pub(super) const UNFINISHED: &str = "unfinished";
pub(super) const PATIENCE_ADVICE: &str =
    "to tell late work from lost work, run it again with `--set application.patience=3m`";

pub(super) struct Evidence<'e> {
    /// At least one.
    pub hits: &'e [Hit],
    /// The first is the one with the faults.
    pub runs: &'e [CommandRun],
    /// Those of all runs.
    pub calls: &'e [ApplicationCall],
    /// How many of the faults have hit once more in the control run.
    pub control_hits: usize,
    pub is_repeatable: Option<bool>,
    /// A run with fewer tests has not passed.
    pub tests_min: u64,
    pub has_workers: bool,
    /// Whether the campaign says how much more time the workers get, even if that is none.
    pub has_patience: bool,
    pub may_end_early: bool,
}

/// What the run with the faults shows, or the runs after healing.
pub(super) struct Judgement<'e> {
    pub validity: Validity,
    pub class: &'static str,
    pub sentence: String,
    /// What the trials with the same cause share.
    pub identity: String,
    /// The run whose error it is about.
    pub run: &'e CommandRun,
}

/// How a run has failed, as a predicate; `None` if it passed.
pub(super) fn failure(run: &CommandRun) -> Option<String> {
    let how = run.failure.as_ref()?;
    Some(Reason::of(run).filter(|_| !run.has_hung).map_or(how.clone(), |reason| describe(run, &reason)))
}

/// The same for a run that has passed only because its runner has retried a test. A connection error is no failure then.
fn retried_failure(run: &CommandRun) -> Option<String> {
    let reason = Reason::of(run).filter(|reason| reason.error.kind == ErrorKind::Other)?;
    Some(format!("passed only at a retry, after it had {}", describe(run, &reason)))
}

fn describe(run: &CommandRun, reason: &Reason<'_>) -> String {
    let own = reason.failure.and_then(|failure| failure.test.as_ref());
    let test = match (own.or(run.failed_tests.first()), run.failed_tests.len()) {
        (None, _) => String::new(),
        (Some(test), ..=1) => format!(" in {test}"),
        (Some(test), 2) => format!(" in {test} and another test"),
        (Some(test), all) => format!(" in {test} and {} other tests", all - 1),
    };
    let line = reason.line().map(|line| format!(" at {line}")).unwrap_or_default();
    format!("failed{test} with {}{line}", code(&reason.error.message))
}

impl<'e> Evidence<'e> {
    /// The faults, and what the proxy saw of their effects.
    pub fn story(&self) -> String {
        let of_hit = |hit: &Hit| {
            let mut clauses = vec![hit.fault.to_string()];
            clauses.extend(hit.origin.own_frames().first().map(|line| format!("the call came from {line}")));
            clauses
                .extend((!hit.detail.is_empty()).then(|| format!("the script calls {}", code(&hit.detail))));
            clauses.extend(hit.overtaken_by.iter().map(|next| {
                format!(
                    "the caller gave up and sent {} on the same connection, where the late reply came first",
                    code(next)
                )
            }));
            clauses.extend(hit.raced_write.iter().map(|write| {
                format!(
                    "another connection committed {} meanwhile, and then the caller did so too",
                    code(write)
                )
            }));
            clauses.extend(self.duplicate_after(hit).map(|write| {
                let write = if write == hit.fault.call { "it".into() } else { code(write) };
                format!("the caller sent {write} again, and the server ran it twice")
            }));
            clauses.extend(
                hit.resent_write
                    .iter()
                    .filter(|_| hit.repeated_write.is_none())
                    .map(|_| "the server had run it, and the caller sent it again".to_owned()),
            );
            clauses.join("; ")
        };
        Vec::from_iter(self.hits.iter().map(of_hit)).join("; then ")
    }

    /// The write that has taken effect more often than it does without faults.
    pub fn duplicate(&self) -> Option<&'e str> {
        self.hits.iter().find_map(|hit| self.duplicate_after(hit))
    }

    fn duplicate_after<'h>(&self, hit: &'h Hit) -> Option<&'h str> {
        hit.repeated_write.as_deref().filter(|write| is_surplus(write, &self.runs[0], self.runs))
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

    pub(super) fn judged(
        &self,
        run: &'e CommandRun,
        validity: Validity,
        class: &'static str,
        sentence: String,
    ) -> Judgement<'e> {
        Judgement { validity, class, sentence, identity: self.identity(run, validity), run }
    }

    /// A failure is known by its test and its line. Without a line, a violation is known by the call of its fault, since a
    /// message may have random data. An error that the user may allow keeps its message, so that no other passes for it.
    fn identity(&self, run: &CommandRun, validity: Validity) -> String {
        let reason = Reason::of(run).filter(|_| !run.has_hung);
        let place = reason.as_ref().and_then(Reason::place);
        let test = run.failed_tests.first().map_or("", String::as_str);
        let fault = &self.hits[self.hits.len() - 1].fault;
        match (validity, place, reason) {
            (Validity::Invalid, Some(place), _) => place,
            (Validity::Invalid, None, _) | (_, _, None) => {
                format!("{test}\n{}\n{}", fault.caller, fault.call)
            }
            (_, Some(place), Some(reason)) => format!("{place}\n{}", reason.type_name()),
            (_, None, Some(reason)) => format!("{test}\n{}", message_identity(&reason.error.message)),
        }
    }

    fn with_fault(&self) -> (Judgement<'e>, Outcome) {
        let run = &self.runs[0];
        let unfinished =
            |sentence| (self.judged(run, Validity::Unknown, UNFINISHED, sentence), Outcome::Undecided);
        if let Some(shortfall) = shortfall(run, self.runs) {
            return unfinished(format!("the command {shortfall}"));
        }
        if run.failure.is_none() && run.tests.ran < self.tests_min {
            return unfinished(format!(
                "the command ran only {} of its {} tests",
                run.tests.ran, self.tests_min
            ));
        }
        let Some(failure) = failure(run).or_else(|| retried_failure(run)) else {
            let outcome =
                if self.hits.iter().any(has_no_timeout) { Outcome::NoTimeout } else { Outcome::Passed };
            return (self.judged(run, Validity::Valid, "", "the command passed".into()), outcome);
        };
        let (judgement, outcome) = self.of_failure(format!("the command {failure}"));
        let has_hit_fixture = self.hits.iter().any(|hit| hit.origin.role() == Role::Fixture);
        if judgement.validity == Validity::Invalid && has_hit_fixture {
            let sentence = judgement.sentence;
            return unfinished(format!(
                "{sentence}, but the fault hit a fixture; name a test with the fault's key `test`"
            ));
        }
        (judgement, outcome)
    }

    /// The run with the faults has `failed`.
    fn of_failure(&self, failed: String) -> (Judgement<'e>, Outcome) {
        let run = &self.runs[0];
        let judged = |validity, class, sentence| self.judged(run, validity, class, sentence);
        let violation = |class, outcome| (judged(Validity::Invalid, class, failed.clone()), outcome);
        let doubt = |sentence, outcome| (judged(Validity::Unknown, "error", sentence), outcome);
        let allowed = |outcome| (judged(Validity::Valid, "", format!("{failed}, which is allowed")), outcome);
        let error = Reason::of(run).map(|reason| reason.error);
        let kind = error.as_ref().map_or(ErrorKind::Other, |error| error.kind);
        let message = error.map(|error| error.message).unwrap_or_default();
        let or_late = if self.has_workers { Outcome::FailedOrLate } else { Outcome::Failed };
        let kept_waiting = self.hits.iter().any(has_no_timeout);
        let has_duplicate = self.duplicate().is_some();

        let handling = self.handling(kind);
        let after_handling = |handling| doubt(format!("{failed}, but {handling}"), Outcome::Undecided);

        match kind {
            ErrorKind::Programming if let Some(handling) = handling => after_handling(handling),
            ErrorKind::Programming if !run.has_hung => violation("programming-error", Outcome::Failed),
            // The test has died before it could notice the duplicate, and the write may be safe to repeat.
            ErrorKind::Connection if has_duplicate => doubt(failed, Outcome::Undecided),
            ErrorKind::Timeout if has_duplicate && (kept_waiting || self.explains_timeout()) => {
                doubt(failed, Outcome::Undecided)
            }
            ErrorKind::Connection | ErrorKind::Timeout if kept_waiting => allowed(Outcome::NoTimeout),
            _ if kept_waiting && run.has_hung => allowed(Outcome::NoTimeout),
            // The work may only be overdue, or another worker may have done it a second time.
            _ if kept_waiting => doubt(
                format!("{failed}, after the caller had kept waiting for its reply"),
                Outcome::NoTimeout,
            ),
            ErrorKind::Connection if !run.has_hung && !self.hits.iter().any(has_broken_connection) => {
                doubt(format!("{failed}, although no connection was broken"), Outcome::Undecided)
            }
            ErrorKind::Connection if !run.has_hung => allowed(Outcome::Allowed(message)),
            ErrorKind::Timeout if !run.has_hung && self.explains_timeout() => {
                allowed(Outcome::Allowed(message))
            }
            // A test runner may stay alive after an error, because the test has not closed its connections.
            ErrorKind::Connection => {
                doubt(format!("{failed}, after an error with {}", code(&message)), Outcome::Undecided)
            }
            _ if run.has_hung => violation("hang", or_late),
            ErrorKind::Assertion | ErrorKind::Timeout if let Some(downtime) = self.awaited_downtime() => {
                let sentence =
                    format!("{failed}, after the workers had been held up for {downtime}; {PATIENCE_ADVICE}");
                (judged(Validity::Unknown, UNFINISHED, sentence), or_late)
            }
            _ if self.has_outlasted_run() => {
                let outcome = if self.has_workers { Outcome::FailedOrLate } else { Outcome::Undecided };
                doubt(format!("{failed}, while the fault was still in force"), outcome)
            }
            _ if self.has_held_up_background() => doubt(
                format!(
                    "{failed}, but the fault hit work in its own process, which may be late rather than lost; to tell, \
                     raise the test's deadline, or start that work with --worker"
                ),
                Outcome::Undecided,
            ),
            _ if has_duplicate => violation("duplicate-write", or_late),
            ErrorKind::Assertion | ErrorKind::Other if self.hits.iter().any(has_repeated_to_stub) => doubt(
                format!(
                    "{failed}, after a harmless retry, which a stub with scripted answers may not expect"
                ),
                Outcome::Undecided,
            ),
            ErrorKind::Other if self.has_false_error() => violation("false-error", Outcome::Failed),
            ErrorKind::Assertion if self.hits.iter().any(|hit| hit.overtaken_by.is_some()) => {
                violation("foreign-reply", or_late)
            }
            ErrorKind::Assertion if self.hits.iter().any(|hit| self.has_replaced_error(hit)) => doubt(
                format!(
                    "{failed}, but that call fails anyway, so the test may only have expected another error"
                ),
                Outcome::Undecided,
            ),
            ErrorKind::Assertion if let Some(handling) = handling => after_handling(handling),
            ErrorKind::Assertion if self.has_only_cost_time() => doubt(
                format!(
                    "{failed}, after it had waited for that reply, which may have outlasted a deadline or a lease (allow 15 s)"
                ),
                Outcome::Undecided,
            ),
            ErrorKind::Assertion if self.may_be_of_clock() => doubt(
                format!(
                    "{failed}, after it had waited for the server, and no run shows that it can bear that much delay"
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

    /// Whether a write has succeeded, its repetition was refused, and the same test has failed with an error of its own.
    fn has_false_error(&self) -> bool {
        let reason = Reason::of(&self.runs[0]).filter(|reason| reason.is_own_error);
        let Some(failure) = reason.and_then(|reason| reason.failure) else { return false };
        let is_refused = |hit: &&Hit| hit.resent_write.is_some() && hit.repeated_write.is_none();
        self.hits
            .iter()
            .filter(is_refused)
            .any(|hit| hit.fault.caller == COMMAND && hit.origin.test == failure.test)
    }

    /// Whether the command has got a connection's error where it otherwise gets the server's.
    fn has_replaced_error(&self, hit: &Hit) -> bool {
        let is_hit =
            |call: &&ApplicationCall| call.caller == COMMAND && is_named(&hit.fault.call, &call.name);
        let always_fails = |call: &ApplicationCall| call.errors > 0 && call.values + call.empty == 0;
        let is_at_error =
            hit.fault.reply == Some(Reply::Error) || self.calls.iter().find(is_hit).is_some_and(always_fails);
        is_at_error && hit.fault.caller == COMMAND && has_broken_connection(hit)
    }

    /// What the failures that follow from one kind of retry or one lossy line share, at whatever calls and tests they show.
    pub fn family(&self) -> Option<String> {
        let [hit] = self.hits else { return None };
        match hit.origin.own_frames().first() {
            _ if hit.resent_write.is_some() => Some(format!("resent by {}", hit.fault.caller)),
            Some(line) if hit.loss == Loss::Item => Some(format!("removed at {line}")),
            _ => None,
        }
    }

    /// Whether the run has waited for a fault to end, and has failed first.
    fn has_outlasted_run(&self) -> bool {
        self.hits.iter().any(|hit| hit.lasted_ms.is_none() && hit.before_end_ms > PROMPT_MS)
    }

    /// Whether the command has waited for its own reply, or has timed out and retried, and no other connection has raced
    /// with it. The test's own clock then explains its failure. A lost reply shows what the retry alone does.
    fn has_only_cost_time(&self) -> bool {
        let has_retried =
            |hit: &Hit| hit.has_given_up && hit.retried_after_ms.is_some() || hit.resent_write.is_some();
        let has_waited = |hit: &Hit| match hit.fault.action {
            Action::DelayReply => !hit.has_given_up || has_retried(hit),
            Action::Silence => has_retried(hit),
            _ => false,
        };
        self.hits
            .iter()
            .any(|hit| hit.fault.caller == COMMAND && has_waited(hit) && hit.raced_write.is_none())
    }

    /// Whether a fault has hit work that runs beside the failed test, and has stopped the server, made the test wait, or
    /// interrupted a job. No pause can give such work more time, since it runs in the command's own process.
    fn has_held_up_background(&self) -> bool {
        let Some(failure) = Reason::of(&self.runs[0]).and_then(|reason| reason.failure) else { return false };
        let is_background =
            |hit: &&Hit| hit.fault.caller == COMMAND && hit.origin.is_apart_from(&failure.frames);
        let has_stopped = |hit: &Hit| hit.fault.action.stops_server() && self.duplicate().is_none();
        let has_put_off_job = |hit: &Hit| {
            let has_worse_effect = self.duplicate().is_some()
                || hit.resent_write.is_some()
                || hit.overtaken_by.is_some()
                || hit.raced_write.is_some();
            !has_worse_effect && self.is_of_worker_thread(&hit.origin)
        };
        let is_held_up =
            |hit: &Hit| has_stopped(hit) || has_put_off_job(hit) || self.waited_ms(hit) > WAITING_MS;
        self.hits.iter().filter(is_background).any(is_held_up)
    }

    /// Whether its thread polls for work: it repeats a write that mostly finds nothing to take. A thread that serves the
    /// test's requests does not. A stack that begins in the same file is taken for the same thread.
    fn is_of_worker_thread(&self, origin: &Origin) -> bool {
        let mut polls = self.calls.iter().filter(|call| call.caller == COMMAND && call.empty > call.values);
        let is_taken_by_thread = |call: &ApplicationCall| {
            // A commit has no value either, but it takes nothing. Any reply to a script counts as a write.
            let takes = |first: &Occurrence| {
                first.is_write() && (first.reply == Some(Reply::Value) || !call.detail.is_empty())
            };
            let mut takers = call.senders.iter().filter(|it| it.firsts.iter().any(takes));
            takers.any(|taker| taker.role == Role::Application && origin.begins_like(&taker.frames))
        };
        polls.any(is_taken_by_thread)
    }

    /// How much longer than usual the run has gone on after a fault was over.
    fn waited_ms(&self, hit: &Hit) -> u64 {
        let usual =
            self.runs.iter().find(|run| run.failure.is_none()).map(|run| run.took).unwrap_or_default();
        let surplus_ms = self.runs[0].took.saturating_sub(usual).as_millis() as u64;
        hit.lasted_ms.map_or(0, |lasted| surplus_ms.min(hit.before_end_ms).saturating_sub(lasted))
    }

    /// Whether a stopped server has cost the command time, and no control run has passed after waiting as long.
    fn may_be_of_clock(&self) -> bool {
        let has_passed = |run: &CommandRun| run.phase == Phase::Control && run.failure.is_none();
        let Some(stop) = self.hits.iter().position(|hit| hit.held_up_ms().is_some()) else { return false };
        self.control_hits <= stop || !self.runs.iter().any(has_passed)
    }

    /// No worker can finish anything while it or its server is down, so a test with a short deadline fails whatever they
    /// do. A container can take seconds to restart.
    fn awaited_downtime(&self) -> Option<Span> {
        if !self.has_workers || self.has_patience || self.duplicate().is_some() {
            return None;
        }
        let of_hit = |hit: &Hit| match (hit.fault.action, hit.lasted_ms) {
            (Action::Outage, _) => Some(OUTAGE_TIME),
            (action, Some(ms)) if action.stops_work() && 2 * ms > hit.before_end_ms => {
                Some(Duration::from_millis(ms))
            }
            _ => None,
        };
        self.hits.iter().filter(|hit| hit.before_end_ms > PROMPT_MS).find_map(of_hit).map(Span)
    }

    fn explains_timeout(&self) -> bool {
        let holds_reply = |hit: &Hit| matches!(hit.fault.action, Action::DelayReply | Action::Silence);
        let has_just_ended =
            |hit: &Hit| hit.lasted_ms.is_none_or(|lasted| hit.before_end_ms < lasted + PROMPT_MS);
        self.hits.iter().any(|hit| has_just_ended(hit) || holds_reply(hit) && hit.fault.caller == COMMAND)
    }
}

/// Whether the caller has waited on a silent connection, for longer than it would need to notice.
fn has_no_timeout(hit: &Hit) -> bool {
    hit.fault.action == Action::Silence && !hit.has_given_up && hit.before_end_ms > PROMPT_MS
}

/// Whether an HTTP service of the tests has got a request twice. It may count its requests, or have only one answer.
fn has_repeated_to_stub(hit: &Hit) -> bool {
    let is_stub = hit.fault.server.as_deref() == Some(LOCAL_HTTP);
    is_stub && !hit.fault.action.is_at_request() && hit.retried_after_ms.is_some()
}

/// A delay leaves its connection intact, unless the caller closes it. A worker's trouble may reach the test in any form.
pub(super) fn has_broken_connection(hit: &Hit) -> bool {
    hit.fault.action != Action::DelayReply
        || hit.has_given_up
        || hit.lasted_ms.is_none()
        || hit.fault.caller != COMMAND
}
