//! What the final polls lack.
//!
//! A driver's empty poll does not mean that the log has ended. A message is therefore lost only if a consumer that
//! began at the first offset has got past it, and unseen if that consumer has waited for the loss timeout.

use super::order::may_move;
use super::step_table::Marker;
use super::steps::{has, is_aborted, is_committed, keys, polled, rewinds};
use super::transactions::first_visible;
use crate::messages::log::rules::{Key, Logs, Message};
use crate::recorded::{Findings, Op, Recorded, count, json};
use elenchus_checkers::losses::{By, Losses, Row};
use elenchus_core::event::Index;
use elenchus_core::process::Process;
use elenchus_core::time::Time;

use std::collections::BTreeMap;
use std::time::Duration;

/// The final polls of one partition. All fields but the first are about consumers that began at its first offset.
#[derive(Default)]
struct Partition<'r, 'h> {
    /// Whether each message of the log was returned.
    returned: Vec<bool>,

    /// The polls that got further than all before them, each with its last offset.
    pages: Vec<(i64, &'r Op<'h>)>,
    /// Where the latest send began whose message was returned, with that poll.
    newest: Option<(Index, &'r Op<'h>)>,
    /// The last poll after the loss timeout without a message.
    stalled: Option<&'r Op<'h>>,
}

/// For each partition of such a consumer: since when it has been waiting.
type Pass<'h> = BTreeMap<Key<'h>, Time>;

pub(super) struct FinalReads<'r, 'h> {
    partitions: BTreeMap<Key<'h>, Partition<'r, 'h>>,
    timeout: Duration,
}

impl<'r, 'h> FinalReads<'r, 'h> {
    pub fn of(recorded: &'r Recorded<'h>, logs: &Logs<'r, 'h>, timeout: Duration) -> Self {
        let partitions = logs.iter().map(|(key, log)| {
            (*key, Partition { returned: vec![false; log.messages.len()], ..Partition::default() })
        });
        let mut reads = FinalReads { partitions: partitions.collect(), timeout };
        let mut passes: BTreeMap<Process, Pass<'h>> = BTreeMap::new();
        let mut last_polls = BTreeMap::new();
        for op in recorded.ops.iter().filter(|op| op.is_final) {
            let pass = passes.entry(op.call.process).or_default();
            if may_move(op) {
                reads.end(std::mem::take(pass), last_polls.remove(&op.call.process));
            } else if has(op, Marker::Poll) {
                last_polls.insert(op.call.process, op);
            }
            if let Some(done) = op.ok().filter(|_| rewinds(op)) {
                pass.extend(keys(op.call.value).map(|key| (key, done.time)));
            }
            reads.add(op, pass, logs);
        }
        passes.into_iter().for_each(|(process, pass)| reads.end(pass, last_polls.remove(&process)));
        reads
    }

    fn add(&mut self, poll: &'r Op<'h>, pass: &mut Pass<'h>, logs: &Logs<'r, 'h>) {
        for (key, records) in polled(poll) {
            let log = &logs[&key];
            let partition = self.partitions.entry(key).or_default();
            records.ids().for_each(|record| partition.returned[log.place_of(record)] = true);

            let Some(since) = pass.get_mut(&key) else { continue };
            *since = poll.last_time();

            let end = records.iter().map(|(offset, _)| offset).max();
            if end > partition.pages.last().map(|(end, _)| *end) {
                partition.pages.extend(end.zip(Some(poll)));
            }
            let newest = records.ids().filter_map(|record| Some(log.get(record).append?.call.index)).max();
            if newest > partition.newest.map(|(began, _)| began) {
                partition.newest = newest.zip(Some(poll));
            }
        }
    }

    fn end(&mut self, pass: Pass<'h>, last_poll: Option<&'r Op<'h>>) {
        let Some(poll) = last_poll else { return };
        for (key, _) in pass.into_iter().filter(|(_, since)| poll.call.time.since(*since) >= self.timeout) {
            let stalled = &mut self.partitions.entry(key).or_default().stalled;
            *stalled = stalled.filter(|other| other.call.index > poll.call.index).or(Some(poll));
        }
    }

    /// A poll that got past a message: past its offset, or to a message that was sent after `witness` had ended.
    pub fn passed(&self, key: Key<'h>, offset: Option<i64>, witness: &Op<'_>) -> Option<&'r Op<'h>> {
        let Partition { pages, newest, .. } = &self.partitions[&key];
        let by_offset = offset.and_then(|offset| pages.get(pages.partition_point(|(end, _)| *end < offset)));
        let by_time = newest.filter(|(began, _)| witness.done.is_some_and(|done| done.index < *began));
        by_offset.map(|(_, poll)| *poll).or(by_time.map(|(_, poll)| poll))
    }

    /// Returns what was verified, or why that is unknown.
    pub fn check(
        &self,
        findings: &mut Findings<'r, 'h>,
        logs: &Logs<'r, 'h>,
    ) -> (Result<String, String>, Losses) {
        let mut rows = Vec::new();
        let mut due = 0;
        let mut unchecked = 0;
        for (key, log) in logs {
            let mut expected = Vec::new();
            for (message, is_returned) in log.messages.iter().zip(&self.partitions[key].returned) {
                let Some(witness) = witness(message) else {
                    // The rest of an indeterminate transaction is owed once a part of it is visible.
                    let is_owed = message
                        .append
                        .is_some_and(|send| !is_aborted(send) && first_visible(send, logs).is_some());
                    due += usize::from(is_owed);
                    unchecked += usize::from(is_owed);
                    continue;
                };
                let absence = if *is_returned { None } else { self.absence(*key, message, witness) };
                if let Some((class, poll, how)) = &absence {
                    log.report(findings, class, &[witness, poll], || {
                        format!(
                            "{}, but a consumer that read from the beginning {how}",
                            introduce(message, witness)
                        )
                    });
                }
                unchecked += usize::from(!is_returned && absence.is_none());
                expected.push((message.value, witness.call.time, absence.is_some()));
            }
            due += expected.len();
            rows.extend(Some(Row::of(key.to_string(), expected.into_iter())).filter(|row| row.missing > 0));
        }
        rows.truncate(ROWS_MAX);

        let has_send = logs
            .values()
            .flat_map(|log| &log.messages)
            .any(|message| message.append.is_some_and(is_committed));
        let whole = match unchecked {
            _ if !has_send => Err("no send succeeded, so nothing was checked".into()),
            _ if !findings.recorded.has_final_phase() => {
                Err("the history ends before the final polls".into())
            }
            0 => Ok(format!(
                "the final polls returned all {} of {}, in one order",
                count(due, "message"),
                count(logs.len(), "partition")
            )),
            _ => Err(format!(
                "the final polls did not reach {unchecked} of {}, which may have been lost",
                count(due, "message")
            )),
        };
        (whole, Losses { by: By::Partition, rows })
    }

    /// The class, the poll and the words for a message that no final poll returned, if that proves anything.
    fn absence(
        &self,
        key: Key<'h>,
        message: &Message<'r, 'h>,
        witness: &Op<'_>,
    ) -> Option<(&'static str, &'r Op<'h>, String)> {
        if let Some(poll) = self.passed(key, message.seen.map(|(offset, _)| offset), witness) {
            return Some(("lost-write", poll, "got later messages without it".into()));
        }
        let poll = self.partitions[&key].stalled?;
        let has_waited = poll.call.time.since(witness.done?.time) >= self.timeout;
        has_waited.then(|| {
            (
                "unseen",
                poll,
                format!("waited {:?} for it; it is lost, or behind a hanging transaction", self.timeout),
            )
        })
    }
}

/// Jepsen's histories have thousands of partitions.
const ROWS_MAX: usize = 12;

/// The operation after which a message must be in the log.
fn witness<'r, 'h>(message: &Message<'r, 'h>) -> Option<&'r Op<'h>> {
    let send = message.append.filter(|send| !is_aborted(send))?;
    if send.ok().is_some() { Some(send) } else { message.read }
}

fn introduce(message: &Message<'_, '_>, witness: &Op<'_>) -> String {
    let how = if message.append.is_some_and(|send| send.call.index == witness.call.index) {
        "acknowledged"
    } else {
        "polled"
    };
    let place = message.seen.map(|(offset, _)| format!(" at offset {offset}")).unwrap_or_default();
    format!("message {} was {how}{place}", json(message.value))
}
