//! What a transaction promises to consumers with `read_committed`: all of its messages or none, and none before its
//! commit (KIP-98, "Transactional Guarantees").
//!
//! Writers are not isolated from each other, so cycles with write-write edges are legal. A consumer may also get the
//! partitions of a transaction at different times.

use super::losses::FinalReads;
use super::steps::{Sent, Step, each, has, is_aborted, polled, sends};
use super::story::fate;
use crate::messages::log::rules::{self, Log, Logs};
use crate::recorded::{Findings, Op, json};

use petgraph::algo::{astar, kosaraju_scc};
use petgraph::graph::{DiGraph, NodeIndex};

/// The send of an operation that was polled first, with that poll.
pub(super) fn first_visible<'r, 'h>(op: &Op<'h>, logs: &Logs<'r, 'h>) -> Option<(Sent<'h>, &'r Op<'h>)> {
    let visible = sends(op).filter_map(|sent| Some((sent, logs[&sent.key].get(sent.message).read?)));
    visible.min_by_key(|(_, poll)| poll.done.map(|done| done.index))
}

/// The offset of a send, or else that of a later one of its transaction in the same partition.
pub(super) fn offset_bound(op: &Op<'_>, sent: Sent<'_>, logs: &Logs<'_, '_>) -> Option<i64> {
    let mut later =
        sends(op).filter(|other| other.key == sent.key).skip_while(|other| other.message != sent.message);
    sent.offset.or_else(|| later.find_map(|other| Some(logs[&other.key].get(other.message).seen?.0)))
}

/// An indeterminate transaction has committed if one of its messages was polled. Its offsets then count.
pub(super) fn infer_commits<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &mut Logs<'r, 'h>) {
    for op in &findings.recorded.ops {
        if op.ok().is_some() || is_aborted(op) || first_visible(op, logs).is_none() {
            continue;
        }
        for sent in sends(op) {
            if let Some((offset, log)) = sent.offset.zip(logs.get_mut(&sent.key)) {
                log.see(findings, op, offset, sent.message);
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
        if has(op, Step::Unfenced) {
            findings.add("unfenced-producer", &[op], || "a producer committed after another one had called initTransactions() with its transactional.id".into());
        }
        let Some((visible, first)) = sends(op).nth(1).and_then(|_| first_visible(op, logs)) else { continue };
        // A send that an aborted transaction gave up on may never have reached the log.
        let written = sends(op).filter(|sent| sent.offset.is_some() || !is_aborted(op));
        let mut unread = written.filter(|sent| logs[&sent.key].get(sent.message).read.is_none());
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
    let is_mixed = |op: &&Op<'_>| sends(op).next().is_some() && polled(op).next().is_some();
    let mixed = Vec::from_iter(findings.recorded.ops.iter().filter(is_mixed));
    let calls = Vec::from_iter(mixed.iter().map(|op| op.call.index));
    let mut edges = Vec::new();
    for (reader, &op) in mixed.iter().enumerate() {
        for (key, records) in polled(op) {
            let log = &logs[&key];
            for (_, message) in each(records) {
                let Some(send) = log.get(message).append else { continue };
                match calls.binary_search(&send.call.index) {
                    Ok(writer) if writer == reader => {
                        log.report(findings, "precommitted-read", &[op], || {
                            format!(
                                "a transaction polled its own message {} before it had committed",
                                json(message)
                            )
                        })
                    }
                    Ok(writer) => edges.push((writer as u32, reader as u32)),
                    Err(_) => {}
                }
            }
        }
    }
    // No cycle leads only forwards.
    if edges.iter().all(|(writer, reader)| writer < reader) {
        return;
    }
    let graph = DiGraph::<(), ()>::from_edges(edges);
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

fn shortest_cycle(graph: &DiGraph<(), ()>, start: NodeIndex) -> Option<Vec<NodeIndex>> {
    astar(graph, start, |node| graph.contains_edge(node, start), |_| 1, |_| 0).map(|(_, path)| path)
}
