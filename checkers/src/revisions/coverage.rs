//! The verdict of a history without a violation: `valid` only if everything that was tried also worked.

use super::log::{Log, reported};
use super::watches::Watch;
use super::{Decoded, NAME, Operation, operations};
use crate::exhibits::count;
use elenchus_core::coordination::{Commit, Message, Op, Range, Reply, Revision};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeSet;

/// Whether an operation is an attempt at something, and how many of it the operation achieved.
type Measure = fn(&Decoded) -> (bool, usize);

const MEASURES: [(&str, Measure); 10] = [
    ("put", |it| write(it, |commit| !commit.is_delete())),
    ("delete", |it| write(it, Commit::is_delete)),
    ("conditional write", |it| write(it, |commit| commit.if_revision.is_some())),
    ("multi-key write", |it| write(it, |commit| commit.writes.len() > 1)),
    ("transactional read", |it| write(it, |commit| commit.read.is_some())),
    ("range read", |it| read(it, |range| range.revision.is_none())),
    ("historical read", |it| read(it, |range| range.revision.is_some())),
    ("compaction", |it| answered(it, matches!(it.op, Op::Compact(_)))),
    ("watch event", |it| {
        (matches!(it.op, Op::OpenStream(_)), messages(it).iter().map(|it| it.changes().len()).sum())
    }),
    ("progress notification", |it| {
        let received = messages(it).iter().filter(|message| matches!(message, Message::Progress(_)));
        (matches!(&it.op, Op::PollStream(poll) if poll.progress), received.count())
    }),
];

fn answered(operation: &Decoded, is_attempt: bool) -> (bool, usize) {
    (is_attempt, usize::from(is_attempt && operation.outcome.is_ok()))
}

fn write(operation: &Decoded, is_meant: fn(&Commit) -> bool) -> (bool, usize) {
    // A refusal is checked too.
    answered(operation, matches!(&operation.op, Op::Commit(commit) if is_meant(commit)))
}

fn read(operation: &Decoded, is_meant: fn(&Range) -> bool) -> (bool, usize) {
    answered(operation, matches!(&operation.op, Op::ReadRange(range) if is_meant(range)))
}

fn messages(operation: &Decoded) -> &[Message] {
    if let Outcome::Ok(Reply::Messages(messages)) = &operation.outcome { messages } else { &[] }
}

/// For each measure the index of its last attempt, and its total.
#[derive(Default)]
pub(super) struct Tallies([(Option<usize>, usize); MEASURES.len()]);

impl Tallies {
    pub fn add(&mut self, index: usize, operation: &Decoded) {
        for ((_, measure), (last, total)) in MEASURES.iter().zip(&mut self.0) {
            let (is_attempt, achieved) = measure(operation);
            *last = is_attempt.then_some(index).or(*last);
            *total += achieved;
        }
    }
}

pub(super) fn verdict(
    log: &Log<'_>,
    watches: &[Watch<'_>],
    Tallies(tallies): Tallies,
    has_final_phase: bool,
) -> Verdict {
    let mut verdict = Verdict::new(NAME, Validity::Unknown, "").with_figure("revisions", log.entries.len());
    let (mut checked, mut untried, mut missing) = (Vec::new(), Vec::new(), Vec::new());
    for ((name, _), (last, total)) in MEASURES.into_iter().zip(tallies) {
        verdict = verdict.with_figure(&format!("{}s", name.replace([' ', '-'], "_")), total);
        match last.map(|last| log.decoded(&log.operations[last]).outcome) {
            _ if total > 0 => checked.push(count(total, name)),
            None => untried.push(format!("{name}s")),
            Some(Outcome::Info(why) | Outcome::Fail(Failure::NotDone(why))) => {
                missing.push(format!(
                    "no {name} could be checked (last error: {})",
                    crate::trial::quoted(&why.0)
                ));
            }
            Some(_) => missing.push(format!("no {name} arrived")),
        }
    }
    // A trial ends with a write that every node must show. A recorded history may end anywhere.
    let mut written = log.answers.iter().filter_map(|answer| answer.applied_at());
    match if has_final_phase { written.max() } else { written.next() } {
        Some(revision) => missing.extend(unseen(log, watches, revision)),
        None => missing.insert(0, crate::vacuity::no_update("write")),
    }
    missing.extend(evaded(log, watches));
    missing.extend(silent(log, watches));
    if !missing.is_empty() {
        return Verdict { why: missing.join("; "), ..verdict };
    }
    let untried =
        if untried.is_empty() { String::new() } else { format!("; not tested: {}", untried.join(", ")) };
    let why = format!(
        "one order of {} explains {}{untried}",
        count(log.entries.len(), "revision"),
        checked.join(", ")
    );
    Verdict { validity: Validity::Valid, why, ..verdict }
}

/// Names a node whose reads or watches never reached this revision.
fn unseen(log: &Log<'_>, watches: &[Watch<'_>], revision: Revision) -> Option<String> {
    let placement = &log.checker.0;
    (0..placement.reachable().max(1)).find_map(|node| {
        let is_here = |it: &Operation| placement.node_of(it.process).is_none_or(|own| own == node);
        let place = placement.nodes.get(node).map(|name| format!(" on {name}")).unwrap_or_default();
        let mut reads = log
            .answers
            .iter()
            .rev()
            .filter(|it| matches!(log.request(it), Op::ReadRange(Range { revision: None, .. })));
        if !reads.any(|it| is_here(it) && reported(it) >= Some(revision)) {
            return Some(format!("no range was read{place} after the write of revision {revision}"));
        }
        let has_arrived =
            watches.is_empty() || watches.iter().any(|it| is_here(it.open) && it.delivered >= revision);
        (!has_arrived)
            .then(|| format!("no watch{place} reached revision {revision}: its events are late or lost"))
    })
}

/// Servers have separate code for watches that must catch up, and for those that must wait. One of them may be late,
/// but if none of a kind ever fires, that code was not checked.
fn silent(log: &Log<'_>, watches: &[Watch<'_>]) -> Option<String> {
    const STREAMS_MIN: usize = 5;
    // By how far a watch starts ahead of its server. A recent revision may still be in a buffer.
    let kinds = [("a past", i64::MIN..=-8), ("the next", 1..=1), ("a future", 2..=i64::MAX)];
    let was_due = |watch: &&Watch<'_>| {
        let first = log.entries.range(watch.start..).next();
        !watch.is_compacted
            && first
                .is_some_and(|(_, entry)| entry.proof().into_iter().any(|it| it.done < watch.last_poll.call))
    };
    kinds.into_iter().find_map(|(name, distances)| {
        let own =
            || watches.iter().filter(|watch| distances.contains(&watch.start.saturating_sub(watch.created)));
        if own().any(|watch| watch.delivered > 0) {
            return None;
        }
        let streams = BTreeSet::from_iter(own().filter(was_due).map(|watch| watch.open.call)).len();
        (streams >= STREAMS_MIN).then(|| {
            format!(
                "no watch from {name} revision delivered an event, although one was due on {streams} streams"
            )
        })
    })
}

/// A server may end any watch, so it could avoid the events that it gets wrong.
fn evaded(log: &Log<'_>, watches: &[Watch<'_>]) -> Option<String> {
    watches.iter().find_map(|watch| match watch.messages.last()?.1 {
        operations::Message::Compacted { revision, .. } if *revision <= watch.start => Some(format!(
            "the watch on {} from revision {} was ended for a compaction at {revision}, which does not affect it",
            log.checker.who(watch.open),
            watch.start
        )),
        _ => None,
    }).or_else(|| {
        let first = watches.iter().map(|watch| watch.start).min()?;
        let has_delete = log.entries.range(first..).any(|(_, entry)| entry.writes()[0].1.is_none());
        let has_event = watches.iter().flat_map(Watch::events).any(|(_, change)| change.value.is_none());
        (has_delete && !has_event).then(|| "no watch delivered a delete".into())
    })
}
