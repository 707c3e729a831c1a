//! What a transaction promises to consumers with `read_committed`: all of its messages or none, and none before its
//! commit (KIP-98, "Transactional Guarantees").
//!
//! Writers are not isolated from each other, so cycles with write-write edges are legal. A consumer may also get the
//! partitions of a transaction at different times.

use super::losses::FinalReads;
use super::step_table::{Marker, Sent};
use super::steps::{has, is_aborted, polled, sends};
use super::story::fate;
use crate::messages::log::rules::{self, Log, Logs};
use crate::recorded::{Findings, Op, json};

use petgraph::algo::{astar, kosaraju_scc};
use petgraph::graph::{DiGraph, NodeIndex};
use std::collections::BTreeMap;

/// The send of an operation that was polled first, with that poll.
pub(super) fn first_visible<'r, 'h>(op: &Op<'h>, logs: &Logs<'r, 'h>) -> Option<(Sent<'h>, &'r Op<'h>)> {
    let visible = sends(op).filter_map(|sent| Some((sent, logs[&sent.key].get(sent.record).read?)));
    visible.min_by_key(|(_, poll)| poll.done.map(|done| done.index))
}

/// The offset of a send, or else that of a later one of its transaction in the same partition.
pub(super) fn offset_bound(op: &Op<'_>, sent: Sent<'_>, logs: &Logs<'_, '_>) -> Option<i64> {
    let mut later =
        sends(op).filter(|other| other.key == sent.key).skip_while(|other| other.message != sent.message);
    sent.offset.or_else(|| later.find_map(|other| Some(logs[&other.key].get(other.record).seen?.0)))
}

/// An indeterminate transaction has committed if one of its messages was polled. Its offsets then count.
pub(super) fn infer_commits<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &mut Logs<'r, 'h>) {
    for op in &findings.recorded.ops {
        if op.ok().is_some() || is_aborted(op) || first_visible(op, logs).is_none() {
            continue;
        }
        for sent in sends(op) {
            if let Some((offset, log)) = sent.offset.zip(logs.get_mut(&sent.key)) {
                log.see(findings, op, offset, log.place_of(sent.record));
            }
        }
    }
}

/// Finds transactions of which consumers got only a part, and those that a fenced producer could commit.
pub(super) fn check_atomicity<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    logs: &Logs<'r, 'h>,
    finals: &FinalReads<'r, 'h>,
) {
    for op in &findings.recorded.ops {
        if has(op, Marker::Unfenced) {
            findings.add("unfenced-producer", &[op], || "a producer committed after another one had called initTransactions() with its transactional.id".into());
        }
        let is_unread = |sent: &Sent<'_>| logs[&sent.key].get(sent.record).read.is_none();
        if !op.steps.has_several_sends() || !sends(op).any(|sent| is_unread(&sent)) {
            continue;
        }
        let Some((visible, first)) = first_visible(op, logs) else { continue };
        // A send that an aborted transaction gave up on may never have reached the log.
        let written = sends(op).filter(|sent| sent.offset.is_some() || !is_aborted(op));
        let mut unread = written.filter(is_unread);
        let Some((missing, last)) = unread
            .find_map(|sent| Some((sent, finals.passed(sent.key, offset_bound(op, sent, logs), first)?)))
        else {
            continue;
        };
        findings.add("torn-transaction", &[op, first, last], || {
            format!(
                "consumers got message {} in {}, but never message {} in {}, which the same transaction sent; {}",
                json(visible.message), visible.key, json(missing.message), missing.key, fate(op)
            )
        });
    }
}

/// Finds messages that were polled although they were aborted, or not sent yet.
pub(super) fn check_origins(findings: &mut Findings<'_, '_>, log: &Log<'_, '_>) {
    for message in &log.messages {
        match (message.append, message.read) {
            (Some(send), Some(poll)) if is_aborted(send) => {
                log.report(findings, "G1a", &[send, poll], || {
                    format!("a consumer got message {}, although {}", json(message.value), fate(send))
                })
            }
            _ => rules::check_origin(findings, log, message),
        }
    }
}

/// Finds transactions that polled their own messages, or each other's.
pub(super) fn check_cycles<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    let is_mixed = |op: &&Op<'_>| op.steps.has_send() && op.steps.has_records();
    let mixed = Vec::from_iter(findings.recorded.ops.iter().filter(is_mixed));
    let reads = ReadsFrom::of(findings, logs, &mixed);
    // The general graph takes several times the time and memory.
    if !reads.has_cycle() {
        return;
    }
    let graph = DiGraph::<(), ()>::from_edges(reads.edges());
    let component =
        kosaraju_scc(&graph).into_iter().filter(|component| component.len() > 1).min_by_key(Vec::len);
    let Some(cycle) = component.and_then(|component| shortest_cycle(&graph, component[0])) else { return };
    let ops = Vec::from_iter(cycle.iter().map(|node| mixed[node.index()]));
    findings.add("G1c", &ops, || {
        format!(
            "each of {} transactions polled a message of another, so none of them can have committed first",
            ops.len()
        )
    });
}

/// Which transactions polled the messages of which others. They are numbered in the order of their calls.
struct ReadsFrom {
    /// The sender of each polled message, reader by reader.
    writers: Vec<u32>,
    /// Where those of each reader begin, and where the last ones end.
    starts: Vec<usize>,
}

impl ReadsFrom {
    /// Also finds the transactions that polled their own messages.
    fn of<'r, 'h>(
        findings: &mut Findings<'r, 'h>,
        logs: &Logs<'r, 'h>,
        transactions: &[&'r Op<'h>],
    ) -> ReadsFrom {
        let mut numbers_by_call = vec![None; findings.recorded.events()];
        for (op, number) in transactions.iter().zip(0..) {
            numbers_by_call[op.call.index as usize] = Some(number);
        }
        // Each message is polled many times, and looking at its send would mostly miss the cache.
        let writers_in = |log: &Log<'_, '_>| {
            Vec::from_iter(
                log.messages.iter().map(|message| numbers_by_call[message.append?.call.index as usize]),
            )
        };
        let by_key = BTreeMap::from_iter(logs.iter().map(|(key, log)| (*key, (log, writers_in(log)))));
        drop(numbers_by_call);

        let mut reads = ReadsFrom { writers: Vec::new(), starts: vec![0] };
        for (&op, reader) in transactions.iter().zip(0..) {
            for (key, records) in polled(op) {
                let (log, writers) = &by_key[&key];
                for record in records.ids() {
                    match writers[log.place_of(record)] {
                        Some(writer) if writer == reader => {
                            log.report(findings, "precommitted-read", &[op], || {
                                format!(
                                    "a transaction polled its own message {} before it had committed",
                                    json(log.get(record).value)
                                )
                            })
                        }
                        Some(writer) => reads.writers.push(writer),
                        None => {}
                    }
                }
            }
            reads.starts.push(reads.writers.len());
        }
        reads
    }

    fn count(&self) -> usize {
        self.starts.len() - 1
    }

    fn writers_of(&self, reader: usize) -> &[u32] {
        &self.writers[self.starts[reader]..self.starts[reader + 1]]
    }

    /// From writers to readers.
    fn edges(&self) -> impl Iterator<Item = (u32, u32)> {
        (0..self.count())
            .flat_map(|reader| self.writers_of(reader).iter().map(move |writer| (*writer, reader as u32)))
    }

    /// Removes each transaction that has no reader left (Kahn's algorithm). Only a cycle keeps any.
    fn has_cycle(&self) -> bool {
        let mut readers = vec![0_u32; self.count()];
        self.writers.iter().for_each(|writer| readers[*writer as usize] += 1);
        let mut unread = Vec::from_iter((0..self.count()).filter(|number| readers[*number] == 0));
        while let Some(reader) = unread.pop() {
            for writer in self.writers_of(reader) {
                let left = &mut readers[*writer as usize];
                *left -= 1;
                if *left == 0 {
                    unread.push(*writer as usize);
                }
            }
        }
        readers.iter().any(|left| *left > 0)
    }
}

fn shortest_cycle(graph: &DiGraph<(), ()>, start: NodeIndex) -> Option<Vec<NodeIndex>> {
    astar(graph, start, |node| graph.contains_edge(node, start), |_| 1, |_| 0).map(|(_, path)| path)
}
