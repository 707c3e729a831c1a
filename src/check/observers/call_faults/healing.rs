//! Decides what the runs after healing mean: whether the application has recovered from its call faults.

use super::super::runs::shortfall;
use super::judgement::{Evidence, Judgement, UNFINISHED, failure};
use elenchus_core::call_fault::needs_no_comparison;
use elenchus_core::code_span::code;
use elenchus_core::command_run::{CommandRun, Phase, WorkerCall};
use elenchus_core::verdict::Validity;

impl<'e> Evidence<'e> {
    /// `None` if the command cannot be repeated, or need not be.
    pub(super) fn after_healing(&self) -> Option<Judgement<'e>> {
        if self.is_repeatable == Some(false) {
            return None;
        }
        let in_phase = |phase| Vec::from_iter(self.runs.iter().filter(|run| run.phase == phase));
        let healed = in_phase(Phase::Healed);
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
        Some(match in_phase(Phase::NewWorkers).first() {
            Some(last) if last.failure.is_none() => {
                let sentence = format!("{failed}; it passed once the workers were restarted");
                stall(judged(Validity::Invalid, "stall", sentence), ceased_call(&healed, last))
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
}

/// The first call that a new worker has made, and the old one no longer made. One that occurred only once may be a late
/// part of its start.
fn ceased_call<'r>(healed: &[&CommandRun], with_new_workers: &'r CommandRun) -> Option<&'r WorkerCall> {
    let earlier = Vec::from_iter(healed.iter().flat_map(|run| &run.worker_calls));
    let has_ceased =
        |new: &&WorkerCall| earlier.iter().all(|old| (&old.worker, &old.call) != (&new.worker, &new.call));
    with_new_workers.worker_calls.iter().filter(has_ceased).min_by_key(|call| call.values == 1)
}

/// A stall is known by the call that has ceased, whichever test notices it.
fn stall<'e>(judgement: Judgement<'e>, ceased: Option<&WorkerCall>) -> Judgement<'e> {
    let Some(WorkerCall { worker, call, .. }) = ceased else { return judgement };
    let subject = if worker == "worker" { "the worker".into() } else { format!("the worker `{worker}`") };
    let sentence = format!("{subject} no longer got anything from {}; {}", code(call), judgement.sentence);
    Judgement { sentence, identity: format!("{worker}\n{call}"), ..judgement }
}
