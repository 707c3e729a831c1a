//! Checks that transactions which commit the group's offsets consume each message exactly once (KIP-447).

use super::steps::{Step, each, has, is_aborted, is_committed, keys, polled};
use super::syntax::SUBSCRIBE;
use crate::messages::log::rules::{Key, Log, Logs};
use crate::recorded::{Findings, Op, count, json};
use elenchus_core::event::Index;
use elenchus_core::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The committed transaction that has consumed each offset.
type Consumed<'r, 'h> = BTreeMap<i64, &'r Op<'h>>;

/// Returns what was verified, or why that is unknown; `None` if there are no such transactions.
pub(super) fn check<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    logs: &Logs<'r, 'h>,
) -> Result<Option<String>, String> {
    let all = Vec::from_iter(findings.recorded.ops.iter().filter(|op| has(op, Step::CommitOffsets)));
    let mut consumed: BTreeMap<Key<'h>, Consumed<'r, 'h>> = BTreeMap::new();
    for &op in all.iter().filter(|op| is_committed(op)) {
        for (key, records) in polled(op) {
            for (offset, message) in each(records) {
                let earlier = consumed.entry(key).or_default().insert(offset, op);
                let Some(earlier) = earlier.filter(|earlier| !std::ptr::eq(*earlier, op)) else { continue };
                logs[&key].report(findings, "consumed-twice", &[earlier, op], || {
                    format!("two transactions polled message {} at offset {offset}, and both committed the group's offsets", json(message))
                });
            }
        }
    }
    let indeterminate = Indeterminate::of(&findings.recorded.ops);
    consumed.iter().for_each(|(key, consumed)| check_gaps(findings, &logs[key], consumed, &indeterminate));
    match consumed.values().map(Consumed::len).sum() {
        0 if all.is_empty() => Ok(None),
        0 => Err("the consumer group committed no offsets, so it was not checked; raise --time-limit".into()),
        total => Ok(Some(format!("the group consumed {} exactly once", count(total, "message")))),
    }
}

/// What the indeterminate transactions may have consumed.
#[derive(Default)]
struct Indeterminate<'h> {
    polled: BTreeSet<(Key<'h>, i64)>,
    /// Where each poll without a result began, with its subscription if that is known. It excuses one gap in each of
    /// those partitions.
    unanswered: Vec<(Index, Option<&'h Value>)>,
}

impl<'h> Indeterminate<'h> {
    fn of(ops: &[Op<'h>]) -> Self {
        let mut all = Indeterminate::default();
        let mut subscriptions = BTreeMap::new();
        for op in ops.iter().filter(|op| !is_aborted(op)) {
            if op.call.f == SUBSCRIBE {
                subscriptions.insert(op.call.process, op.call.value);
            } else if op.ok().is_none() && has(op, Step::CommitOffsets) {
                all.add(op, subscriptions.get(&op.call.process).copied());
            }
        }
        all
    }

    fn excuses(&self, key: Key<'h>) -> impl Iterator<Item = &Index> {
        let has_key = move |subscription| keys(subscription).any(|own| own == key);
        self.unanswered
            .iter()
            .filter(move |(_, subscription)| subscription.is_none_or(has_key))
            .map(|(began, _)| began)
    }

    fn add(&mut self, op: &Op<'h>, subscription: Option<&'h Value>) {
        self.polled.extend(
            polled(op).flat_map(|(key, records)| each(records).map(move |(offset, _)| (key, offset))),
        );
        self.unanswered.extend(
            op.steps.iter().filter(|step| **step == Step::Unanswered).map(|_| (op.call.index, subscription)),
        );
    }
}

fn check_gaps<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    log: &Log<'r, 'h>,
    consumed: &Consumed<'r, 'h>,
    indeterminate: &Indeterminate<'h>,
) {
    let mut excuses = indeterminate.excuses(log.key).peekable();
    let mut gap = None;
    for (offset, (message, witness)) in &log.entries {
        let Some(&op) = consumed.get(offset) else {
            if !indeterminate.polled.contains(&(log.key, *offset)) {
                gap.get_or_insert((offset, message, *witness));
            }
            continue;
        };
        let Some((skipped, message, witness)) = gap.take() else { continue };
        if excuses.next_if(|began| op.done.is_some_and(|done| **began < done.index)).is_none() {
            log.report(findings, "never-consumed", &[witness, op], || {
                format!("the group went on at offset {offset}, but no committed transaction polled message {} at offset {skipped}", json(message))
            });
        }
    }
}
