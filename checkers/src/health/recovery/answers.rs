//! When the last fault was healed, and when each node answered again.

use crate::trial::{Placement, calls_after};
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log::{self, Mark};
use elenchus_core::history::{EventRef, History};
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use elenchus_core::world::NOT_READY_FIELD;
use std::time::Duration;

/// A node that needs longer for its first final read was unavailable when the final phase began.
const FINAL_READ_MAX: Duration = Duration::from_secs(1);

/// The healing of the last faults. Without faults, the start of the final phase takes its place.
pub(super) struct Healing {
    /// When the healing of the last fault began. Recovery time counts from here, so that it
    /// includes restarts.
    began: Mark,
    /// Where the last healing ended. A node may still be restarted until then, so earlier answers
    /// do not count.
    ended: Index,
    pub final_phase: Mark,
    /// When the nodes were ready and their clients open, or else the start of the final phase.
    pub ready: Time,
    /// The nodes that were not ready by then.
    pub not_ready: Vec<String>,
    pub had_faults: bool,
    /// Whether every fault was healed successfully.
    pub is_complete: bool,
}

impl Healing {
    pub fn of(history: &History, final_phase: Mark) -> Healing {
        let spans = fault_log::spans(history);
        let began = spans.iter().filter_map(|span| span.heal).max();
        let ended = spans.iter().filter_map(|span| span.healed).max();
        let ready = fault_log::notes(history).into_iter().find(|note| note.is(NoteKind::NodesReady));
        let not_ready = ready.as_ref().and_then(|note| note.field(NOT_READY_FIELD)).unwrap_or_default();
        Healing {
            ready: ready.as_ref().map_or(final_phase.1, |note| note.time),
            not_ready: not_ready.split_whitespace().map(str::to_owned).collect(),
            began: began.unwrap_or(final_phase).min(final_phase),
            ended: ended.unwrap_or(final_phase).0,
            final_phase,
            had_faults: began.is_some(),
            is_complete: spans.iter().all(|span| span.proof_healed.is_some()),
        }
    }

    /// The time from healing until `time`.
    pub fn until(&self, time: Time) -> Duration {
        time.since(self.began.1)
    }
}

/// A successful operation.
#[derive(Clone, Copy)]
pub(super) struct Answer {
    /// When it completed.
    pub at: Time,
    /// How long the node had been sent no request when it was invoked. The node may have recovered
    /// at any moment of this pause.
    pub pause: Duration,
}

/// The first successful operations of a node.
#[derive(Clone, Copy, Default)]
pub(super) struct NodeAnswers {
    after_healing: Option<Answer>,
    pub in_final_phase: Option<Answer>,
    /// Whether any of its clients' final answers may be its own, and not that of another node.
    pub has_own: bool,
}

impl NodeAnswers {
    /// The answer that shows the node's recovery. An earlier one does not count if the node was
    /// unavailable again when the final phase began.
    pub fn recovered(&self, healing: &Healing) -> Option<Answer> {
        let last = self.in_final_phase?;
        let is_prompt = last.at.since(healing.final_phase.1) <= FINAL_READ_MAX;
        self.after_healing.filter(|_| is_prompt).or(Some(last))
    }
}

/// The answers of each node that has a client.
pub(super) fn by_node(
    history: &History,
    placement: &Placement,
    healing: &Healing,
    counts_refusals: bool,
) -> Vec<NodeAnswers> {
    let mut answers = vec![NodeAnswers::default(); placement.reachable()];
    let mut last_sent = vec![healing.began.1; answers.len()];
    for call in calls_after(history, healing.began.0) {
        let Some(node) = placement.node_of(call.invocation.process) else { continue };
        let sent = call.invocation.time;
        let pause = sent.since(std::mem::replace(&mut last_sent[node], sent));
        let is_answer = |done: &EventRef<'_>| done.kind == Kind::Ok || (counts_refusals && done.is_refusal());
        let Some(done) = call.completion.filter(is_answer) else { continue };
        let keep_first = |first: &mut Option<Answer>| {
            if first.is_none_or(|first| done.time < first.at) {
                *first = Some(Answer { at: done.time, pause });
            }
        };
        if done.index > healing.ended {
            keep_first(&mut answers[node].after_healing);
        }
        if call.invocation.index > healing.final_phase.0 {
            keep_first(&mut answers[node].in_final_phase);
            answers[node].has_own |=
                done.answered_by().is_none_or(|name| name == placement.nodes[node].as_str());
        }
    }
    answers
}
