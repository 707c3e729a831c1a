//! Checks that transactions which commit the group's offsets consume each message exactly once (KIP-447).

use super::losses::FinalReads;
use super::step_table::{Marker, Step};
use super::steps::{has, is_aborted, is_committed, keys, polled, sends};
use super::syntax::SUBSCRIBE;
use super::transactions::first_visible;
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
    finals: &FinalReads<'r, 'h>,
) -> Result<Option<String>, String> {
    let ops = &findings.recorded.ops;
    if !ops.iter().any(|op| has(op, Marker::CommitOffsets)) {
        return Ok(None);
    }
    let committed = Vec::from_iter(ops.iter().filter(|op| has_committed_offsets(op, logs)));
    let consumed = check_repeats(findings, logs, &committed);

    let last_commit = committed.iter().copied().max_by_key(|op| op.done.map(|done| done.index));
    let indeterminate = Indeterminate::of(ops, |op| infer(op, last_commit.unwrap_or(op), logs, finals));
    for (key, consumed) in &consumed {
        check_gaps(findings, &logs[key], consumed, &indeterminate);
    }

    let total = consumed.values().map(Consumed::len).sum();
    if total == 0 {
        return Err(
            "the consumer group committed no offsets, so it was not checked; raise --time-limit".into()
        );
    }
    let mut verified = format!("the group consumed {} exactly once", count(total, "message"));
    if indeterminate.unchecked > 0 {
        verified += &format!(
            ", not counting {} whose input or outcome is unknown",
            count(indeterminate.unchecked, "transaction")
        );
    }
    Ok(Some(verified))
}

/// The offsets of a transaction commit if and only if its messages do, so one visible message proves that an
/// indeterminate transaction has consumed its input.
fn has_committed_offsets<'h>(op: &Op<'h>, logs: &Logs<'_, 'h>) -> bool {
    has(op, Marker::CommitOffsets)
        && !is_aborted(op)
        && (is_committed(op) || first_visible(op, logs).is_some())
}

/// What the consumers show about an indeterminate transaction.
enum Inferred {
    Committed,
    /// At least, it had not committed when the group's last commit ended, so it explains no gap.
    Aborted,
    Unknown,
}

fn infer<'r, 'h>(
    op: &Op<'h>,
    last_commit: &Op<'h>,
    logs: &Logs<'r, 'h>,
    finals: &FinalReads<'r, 'h>,
) -> Inferred {
    if first_visible(op, logs).is_some() {
        return Inferred::Committed;
    }
    // A commit waits for all sends, so its messages precede any that were sent after it.
    let is_passed = sends(op).any(|sent| finals.passed(sent.key, sent.offset, last_commit).is_some());
    if is_passed { Inferred::Aborted } else { Inferred::Unknown }
}

/// Finds messages that two of these committed transactions have polled, and returns all that they have polled.
fn check_repeats<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    logs: &Logs<'r, 'h>,
    committed: &[&'r Op<'h>],
) -> BTreeMap<Key<'h>, Consumed<'r, 'h>> {
    let mut consumed: BTreeMap<Key<'h>, Consumed<'r, 'h>> = BTreeMap::new();
    for &op in committed {
        for (key, records) in polled(op) {
            for (offset, message) in records.iter() {
                let earlier = consumed.entry(key).or_default().insert(offset, op);
                let Some(earlier) = earlier.filter(|earlier| !std::ptr::eq(*earlier, op)) else { continue };
                // The counterexample needs the poll that proves an indeterminate commit.
                let indeterminate = [earlier, op].into_iter().filter(|op| !is_committed(op));
                let proofs = Vec::from_iter(indeterminate.filter_map(|op| Some(first_visible(op, logs)?.1)));
                let how = match proofs[..] {
                    [] => "",
                    _ => " (a commit whose outcome was unknown counts, because its messages became visible)",
                };
                logs[&key].report(findings, "consumed-twice", &[&[earlier, op], &proofs[..]].concat(), || {
                    format!(
                        "two transactions polled message {} at offset {offset}, and both committed the group's offsets{how}",
                        json(message)
                    )
                });
            }
        }
    }
    consumed
}

/// What the indeterminate transactions may have consumed.
#[derive(Default)]
struct Indeterminate<'h> {
    polled: BTreeSet<(Key<'h>, i64)>,
    /// Where each poll without a result began, with its subscription if that is known. It excuses one gap in each of
    /// those partitions.
    unanswered: Vec<(Index, Option<&'h Value>)>,
    /// How many of them could hide a repeated or skipped message.
    unchecked: usize,
}

impl<'h> Indeterminate<'h> {
    fn of(ops: &[Op<'h>], outcome: impl Fn(&Op<'h>) -> Inferred) -> Self {
        let mut all = Indeterminate::default();
        let mut subscriptions = BTreeMap::new();
        for op in ops.iter().filter(|op| !is_aborted(op)) {
            if op.call.f == SUBSCRIBE {
                subscriptions.insert(op.call.process, op.call.value);
            } else if op.ok().is_none() && has(op, Marker::CommitOffsets) {
                match outcome(op) {
                    Inferred::Aborted => {}
                    Inferred::Committed if !has(op, Marker::Unanswered) => {}
                    _ => all.add(op, subscriptions.get(&op.call.process).copied()),
                }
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
        self.unchecked += 1;
        self.polled.extend(
            polled(op).flat_map(|(key, records)| records.iter().map(move |(offset, _)| (key, offset))),
        );
        let unanswered = op.steps.iter().filter(|step| matches!(step, Step::Marker(Marker::Unanswered)));
        self.unanswered.extend(unanswered.map(|_| (op.call.index, subscription)));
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
    for (offset, (message, witness)) in log.entries.iter() {
        let Some(&op) = consumed.get(&offset) else {
            if !indeterminate.polled.contains(&(log.key, offset)) {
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
