//! Reasons why a cluster that does not answer may still be correct.

use super::answers::Healing;
use crate::trial::{Placement, calls_after, rejects_all_values};
use elenchus_core::fault::{DiskFault, Fault};
use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::fault_traits::{self, Trait};
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::unsent::Unsent;

/// A cluster that has not recovered.
pub(super) struct Outage<'a> {
    pub history: &'a History,
    pub placement: &'a Placement,
    pub healing: &'a Healing,
    /// The nodes that served no final read. Without any, only writes have failed.
    pub silent: Vec<usize>,
}

impl Outage<'_> {
    /// Why it proves no violation, if it does not. `writes` are the functions that the workload declares as writes.
    pub fn doubt(&self, writes: Option<&[String]>) -> Option<String> {
        let spans = fault_log::spans(self.history);
        let mut exits = fault_log::notes(self.history);
        exits.retain(|note| note.is(NoteKind::Exit));
        if self.silent_nodes().any(|node| is_down(node, &spans, &exits)) {
            return None;
        }
        self.rejected_writes(writes)
            .or_else(|| self.starting_clients())
            .or_else(|| self.fail_stop(&spans, &exits))
    }

    fn silent_nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.silent.iter().map(|node| &self.placement.nodes[*node])
    }

    /// A store that never accepted our writes has nothing to recover from.
    fn rejected_writes(&self, writes: Option<&[String]>) -> Option<String> {
        let is_rejected = self.silent.is_empty() && rejects_all_values(self.history, writes);
        is_rejected.then(|| "no write succeeded earlier either".into())
    }

    /// A client program that does not answer `open` may be waiting for its node, or just be slow.
    fn starting_clients(&self) -> Option<String> {
        let mut calls = vec![0; self.placement.nodes.len()];
        let mut starting = calls.clone();
        for call in calls_after(self.history, self.healing.final_phase.0) {
            let Some(node) = self.placement.node_of(call.invocation.process) else { continue };
            calls[node] += 1;
            starting[node] +=
                u32::from(Unsent::of(self.history, call.invocation.index) == Some(Unsent::Starting));
        }
        let are_ready = self.silent_nodes().all(|node| !self.healing.not_ready.contains(&node.to_string()));
        let are_starting = self.silent.iter().all(|node| 2 * starting[*node] > calls[*node]);
        (!self.silent.is_empty() && are_ready && are_starting).then(|| "the clients had not started".into())
    }

    /// After a failed write or fsync, a careful server refuses all work until an operator restarts it.
    fn fail_stop(&self, spans: &[Span], exits: &[Noted]) -> Option<String> {
        for span in spans.iter().filter(|span| is_disk_error(span) && span.hit()) {
            let (since, _) = span.inject?;
            let has_ended = |instance: &NodeId| {
                let mut kills = spans.iter().filter(|span| fault_traits::kills(&span.fault));
                kills.any(|kill| kill.inject > span.heal && targets(kill).contains(instance))
                    || exits
                        .iter()
                        .any(|exit| exit.index > since && exit.field("node") == Some(instance.as_str()))
            };
            let is_suspect =
                |node: NodeId| self.silent.is_empty() || self.silent_nodes().any(|it| *it == node);
            if let Some(instance) = targets(span).iter().find(|it| is_suspect(it.node()) && !has_ended(it)) {
                return Some(format!(
                    "{instance} was not restarted after a disk error, and may have stopped on purpose"
                ));
            }
        }
        None
    }
}

fn is_disk_error(span: &Span) -> bool {
    matches!(span.target.as_ref().and_then(Fault::mode), Some(DiskFault::Full | DiskFault::Failing))
}

fn targets(span: &Span) -> &[NodeId] {
    span.proof_injected.as_ref().map_or(&[], |proof| &proof.nodes)
}

/// Whether a process of the node has exited since healing last started it.
fn is_down(node: &NodeId, spans: &[Span], exits: &[Noted]) -> bool {
    exits.iter().any(|exit| {
        let Some(instance) = exit.field("node").map(NodeId::new).filter(|it| it.node() == *node) else {
            return false;
        };
        let mut starts = spans.iter().filter(|span| span.has_trait(Trait::Restarts));
        !starts.any(|span| targets(span).contains(&instance) && span.heal > Some((exit.index, exit.time)))
    })
}
