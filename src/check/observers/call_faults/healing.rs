//! Decides what the runs after healing mean: whether the application has recovered from its call faults.

use super::super::runs::shortfall;
use super::judgement::{Evidence, Judgement, UNFINISHED, failure};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::call_fault::{Action, needs_no_comparison};
use elenchus_core::code_span::code;
use elenchus_core::command_run::{CommandRun, Phase, WorkerCall};
use elenchus_core::verdict::Validity;

pub(super) const STALL: &str = "stall";

impl<'e> Evidence<'e> {
    /// `None` if the command cannot be repeated, or need not be.
    pub(super) fn after_healing(&self) -> Option<Judgement<'e>> {
        if self.is_repeatable == Some(false) {
            return None;
        }
        let healed = self.in_phase(Phase::Healed);
        if healed.is_empty() && self.may_end_early && needs_no_comparison(&self.runs[0], self.hits) {
            return None;
        }
        let run = healed.first().copied().unwrap_or(&self.runs[0]);
        let judged = |validity, class, sentence| self.judged(run, validity, class, sentence);
        let unfinished = |why: &str| Some(judged(Validity::Unknown, UNFINISHED, why.into()));
        let failure = match healed[..] {
            [.., last] if let Some(shortfall) = shortfall(last, self.runs) => {
                return unfinished(&format!("after healing, the command {shortfall}"));
            }
            [.., last] if last.failure.is_none() && last.requests == 0 => {
                return unfinished(
                    "after healing, the command sent nothing; turn off the cache of its test runner",
                );
            }
            [.., last] if last.failure.is_none() => {
                return Some(judged(Validity::Valid, "", "it passed after healing".into()));
            }
            [] | [_] => return unfinished("a run after healing did not end"),
            [first, ..] => failure(first)?,
        };
        let failed = format!("after healing, the command {failure}, and again when it was repeated");
        Some(match self.in_phase(Phase::NewWorkers).first() {
            Some(last) if last.failure.is_none() => {
                let sentence = format!("{failed}; it passed once the workers were restarted");
                // A call that occurred only once may be a late part of the new worker's start.
                let ceased = ceased_calls(&healed, last).min_by_key(|call| call.values == 1);
                stall(judged(Validity::Invalid, STALL, sentence), ceased)
            }
            None if self.has_workers => return unfinished("a run after healing did not end"),
            _ if self.is_repeatable == Some(true) && self.runs[0].failure.is_none() => {
                let class = if run.has_hung { "hangs-after-healing" } else { "fails-after-healing" };
                judged(Validity::Invalid, class, failed)
            }
            _ => judged(
                Validity::Unknown,
                "leftovers",
                format!("{failed}; its first run may have left data behind"),
            ),
        })
    }

    /// Whether its stall needs no second trial. The command has sent the same calls to the old workers, twice, as to the
    /// new ones, so no flaky test explains why only the new ones got their work. A busy machine could slow down the start
    /// of a killed worker, but would not silence a running one for so long.
    pub(super) fn has_proven_stall(&self) -> bool {
        let healed = self.in_phase(Phase::Healed);
        let [renewed] = self.in_phase(Phase::NewWorkers)[..] else { return false };
        let has_sent_as_much =
            |run: &&CommandRun| renewed.own_calls.iter().all(|it| run.own_calls.contains(it));
        let has_asked_alike = !renewed.own_calls.is_empty() && healed.iter().all(has_sent_as_much);
        let has_killed = self.hits.iter().any(|hit| hit.fault.action == Action::KillCaller);
        // The late calls of a new worker's start seem to have ceased too.
        let takes_work = |ceased: &WorkerCall| {
            let is_same = |call: &&ApplicationCall| call.caller == ceased.worker && call.name == ceased.call;
            self.calls.iter().find(is_same).is_some_and(brings_work)
        };
        let has_left_work = ceased_calls(&healed, renewed).any(takes_work);
        renewed.failure.is_none() && has_asked_alike && has_left_work && !has_killed
    }

    fn in_phase(&self, phase: Phase) -> Vec<&'e CommandRun> {
        self.runs.iter().filter(|run| run.phase == phase).collect()
    }
}

/// Whether its caller waits or polls for its values, or is sent them.
pub(crate) fn brings_work(call: &ApplicationCall) -> bool {
    let ApplicationCall { requests, values, empty, errors, pushes, .. } = *call;
    let waits_or_polls = requests > values + empty + errors || empty > 0;
    pushes > 0 || values > 0 && waits_or_polls
}

/// The calls that a new worker has made, and the old one no longer made.
fn ceased_calls<'r>(
    healed: &[&CommandRun],
    with_new_workers: &'r CommandRun,
) -> impl Iterator<Item = &'r WorkerCall> {
    let earlier = Vec::from_iter(healed.iter().flat_map(|run| &run.worker_calls));
    let has_ceased = move |new: &&WorkerCall| {
        earlier.iter().all(|old| (&old.worker, &old.call) != (&new.worker, &new.call))
    };
    with_new_workers.worker_calls.iter().filter(has_ceased)
}

/// A stall is known by the call that has ceased, whichever test notices it.
fn stall<'e>(judgement: Judgement<'e>, ceased: Option<&WorkerCall>) -> Judgement<'e> {
    let Some(WorkerCall { worker, call, .. }) = ceased else { return judgement };
    let subject = if worker == "worker" { "the worker".into() } else { format!("the worker `{worker}`") };
    let sentence = format!("{subject} no longer got anything from {}; {}", code(call), judgement.sentence);
    Judgement { sentence, identity: format!("{worker}\n{call}"), ..judgement }
}
