//! The order of each client's sends and polls.

use super::step_table::{Marker, Step};
use super::steps::{has, is_aborted, is_committed, keys, polled, rebalanced, rewinds, sends};
use super::syntax::{ASSIGN, SEEK, SUBSCRIBE, TXN};
use crate::messages::log::rules::{self, Key, Logs};
use crate::recorded::{Findings, Op, json};
use elenchus_core::process::Process;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::collections::hash_map::Entry;

#[derive(Default)]
struct Consumer<'r, 'h> {
    /// The last offset that it has polled of each partition, if it must continue there.
    positions: FxHashMap<Key<'h>, (i64, &'r Op<'h>)>,
    is_subscribed: bool,
}

/// Finds polls that go back, or pass over a message.
pub(crate) fn check_polls<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    let mut consumers: FxHashMap<Process, Consumer<'r, 'h>> = FxHashMap::default();
    for op in &findings.recorded.ops {
        let assigns = matches!(op.call.f, ASSIGN | SEEK | SUBSCRIBE) && !op.has_failed();
        if !assigns && !has(op, Marker::Poll) && !rewinds(op) {
            continue;
        }
        let Consumer { positions, is_subscribed } = consumers.entry(op.call.process).or_default();
        if assigns {
            *is_subscribed = op.call.f == SUBSCRIBE;
            positions.retain(|key, _| keys(op.call.value).any(|assigned| assigned == *key));
        }
        let moved = if op.steps.has_records() { Vec::from_iter(rebalanced(op)) } else { Vec::new() };
        for step in op.steps.iter() {
            // A rebalance may move any position.
            if *is_subscribed && matches!(step, Step::Marker(Marker::Poll)) {
                positions.clear();
            }
            let Some((key, records)) = step.polled().filter(|(key, _)| !moved.contains(key)) else {
                continue;
            };
            let Some(log) = logs.get(&key) else { continue };
            let mut polled = records.iter().map(|(offset, _)| (offset, op));
            let position = match positions.entry(key) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => {
                    let Some(first) = polled.next() else { continue };
                    unknown.insert(first)
                }
            };
            for next in polled {
                rules::check_next(findings, log, *position, next);
                *position = next;
            }
        }
        // An abort leaves it to the application whether to rewind (KAFKA-17582).
        let may_rewind =
            !is_committed(op) && (op.call.f == TXN && has(op, Marker::Poll) || op.steps.has_records());
        if may_rewind || *is_subscribed || rewinds(op) {
            positions.clear();
        }
        if !moved.is_empty() {
            polled(op).filter(|(key, _)| moved.contains(key)).for_each(|(key, _)| _ = positions.remove(&key));
        }
    }
}

/// A partition has the messages of one producer in the order in which they were sent. Others may lie between them.
pub(super) fn check_sends<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    let mut latest = FxHashMap::default();
    for op in findings.recorded.ops.iter().filter(|op| !is_aborted(op)) {
        for sent in sends(op) {
            let log = &logs[&sent.key];
            let Some((offset, _)) = log.get(sent.record).seen else { continue };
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
    let mut rewound: FxHashMap<Process, BTreeSet<Key<'h>>> = FxHashMap::default();
    for op in &findings.recorded.ops {
        if let Some(unread) = rewound.get_mut(&op.call.process) {
            for (key, records) in polled(op).filter(|(key, _)| unread.remove(key)) {
                let Some((first, _)) = records.iter().next() else { continue };
                rules::check_first(findings, &logs[&key], op, 0, first);
            }
            if may_move(op) {
                unread.clear();
            }
        }
        if op.ok().is_some() && rewinds(op) {
            rewound.entry(op.call.process).or_default().extend(keys(op.call.value));
        }
    }
}

/// Whether the consumer may be anywhere afterwards. A poll that fails may have consumed messages.
pub(super) fn may_move(op: &Op<'_>) -> bool {
    matches!(op.call.f, ASSIGN | SEEK | SUBSCRIBE) || has(op, Marker::Poll) && !is_committed(op)
}
