//! The order of each client's sends and polls.

use super::steps::{Step, each, has, is_aborted, is_committed, keys, polled, rewinds, sends, was_rebalanced};
use super::syntax::{ASSIGN, SEEK, SUBSCRIBE, TXN};
use crate::messages::log::rules::{self, Key, Logs};
use crate::recorded::{Findings, Op, json};
use elenchus_core::process::Process;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
struct Consumer<'r, 'h> {
    /// The last offset that it has polled of each partition, if it must continue there.
    positions: BTreeMap<Key<'h>, (i64, &'r Op<'h>)>,
    is_subscribed: bool,
}

/// Finds polls that go back, or pass over a message.
pub(crate) fn check_polls<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    let mut consumers: BTreeMap<Process, Consumer<'r, 'h>> = BTreeMap::new();
    for op in &findings.recorded.ops {
        let Consumer { positions, is_subscribed } = consumers.entry(op.call.process).or_default();
        if matches!(op.call.f, ASSIGN | SEEK | SUBSCRIBE) && !op.has_failed() {
            *is_subscribed = op.call.f == SUBSCRIBE;
            positions.retain(|key, _| keys(op.call.value).any(|assigned| assigned == *key));
        }
        for step in op.steps {
            // A rebalance may move any position.
            if *is_subscribed && *step == Step::Poll {
                positions.clear();
            }
            let Some((key, records)) = step.polled().filter(|(key, _)| !was_rebalanced(op, *key)) else {
                continue;
            };
            let Some(log) = logs.get(&key) else { continue };
            for (offset, _) in each(records) {
                let Some(before) = positions.insert(key, (offset, op)) else { continue };
                rules::check_next(findings, log, before, (offset, op));
            }
        }
        // An abort leaves it to the application whether to rewind (KAFKA-17582).
        let may_rewind =
            !is_committed(op) && (op.call.f == TXN && has(op, Step::Poll) || polled(op).next().is_some());
        if may_rewind || *is_subscribed || rewinds(op) {
            positions.clear();
        }
        polled(op)
            .filter(|(key, _)| was_rebalanced(op, *key))
            .for_each(|(key, _)| _ = positions.remove(&key));
    }
}

/// A partition has the messages of one producer in the order in which they were sent. Others may lie between them.
pub(super) fn check_sends<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    let mut latest = BTreeMap::new();
    for op in findings.recorded.ops.iter().filter(|op| !is_aborted(op)) {
        for sent in sends(op) {
            let log = &logs[&sent.key];
            let Some((offset, _)) = log.get(sent.message).seen else { continue };
            let Some((before, first, earlier)) =
                latest.insert((op.call.process, sent.key), (offset, sent.message, op))
            else {
                continue;
            };
            if offset <= before {
                let class =
                    if std::ptr::eq(earlier, op) { "int-nonmonotonic-send" } else { "nonmonotonic-send" };
                log.report(findings, class, &[earlier, op], || {
                    format!(
                        "a producer sent message {} and then {}, but they have offsets {before} and {offset}",
                        json(first),
                        json(sent.message)
                    )
                });
            }
        }
    }
}

/// A consumer that has rewound begins with the first message of each partition.
pub(super) fn check_starts<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    let mut rewound: BTreeMap<Process, BTreeSet<Key<'h>>> = BTreeMap::new();
    for op in &findings.recorded.ops {
        let unread = rewound.entry(op.call.process).or_default();
        for (key, records) in polled(op).filter(|(key, _)| unread.remove(key)) {
            rules::check_first(findings, &logs[&key], op, 0, records[0].0);
        }
        if may_move(op) {
            unread.clear();
        }
        if op.ok().is_some() && rewinds(op) {
            unread.extend(keys(op.call.value));
        }
    }
}

/// Whether the consumer may be anywhere afterwards. A poll that fails may have consumed messages.
pub(super) fn may_move(op: &Op<'_>) -> bool {
    matches!(op.call.f, ASSIGN | SEEK | SUBSCRIBE) || has(op, Step::Poll) && !is_committed(op)
}
