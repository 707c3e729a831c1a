//! Which ranges of a Multi-Raft cluster must answer, according to the `replica` notes of a history.
//!
//! A note has a node's own view of a range's voters, and views can be stale. But if a majority of some voters all
//! have those same voters, no later configuration is committed, and they can elect a leader among themselves.

use super::periods::Period;
use super::silence;
use elenchus_core::event::Index;
use elenchus_core::fault_log::{self, Mark, Noted};
use elenchus_core::history::{EventRef, History};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::value::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

type RangeOfKey = dyn Fn(&Value) -> u32 + Send + Sync + std::panic::RefUnwindSafe;

/// How keys are divided into ranges, which are numbered from 1.
#[derive(Clone)]
pub(super) struct Ranges {
    pub count: u32,
    pub of_key: Arc<RangeOfKey>,
}

impl fmt::Debug for Ranges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ranges", self.count)
    }
}

/// The replicas at one point of the history.
#[derive(Default)]
struct Placement<'n> {
    /// The latest note of each range and node.
    replicas: BTreeMap<(u32, &'n str), &'n Noted>,
    /// The first note of each range.
    created: BTreeMap<u32, Index>,
    /// The current boot of each node, and its first note.
    boots: BTreeMap<&'n str, (&'n str, Index)>,
}

impl Ranges {
    pub fn of(&self, event: &EventRef<'_>) -> Option<u32> {
        event.key.map(|key| (self.of_key)(key))
    }

    /// The periods of each range within `sides`, whose nodes are connected but too few for every placement.
    pub fn periods(&self, history: &History, sides: &[Period], slot_nodes: &[NodeId]) -> Vec<Period> {
        let mut notes = fault_log::notes(history);
        notes.retain(|note| note.is(NoteKind::Replica));
        let mut periods = Vec::new();
        for side in sides {
            let (before, after) = notes.split_at(notes.partition_point(|note| note.index <= side.from.0));
            let during = &after[..after.partition_point(|note| note.index < side.until.0)];
            for range in 1..=self.count {
                let mut placement = Placement::default();
                before.iter().for_each(|note| placement.apply(note));
                let routed = self.routed(history, side, range, &placement, slot_nodes);
                let mut changes: Vec<(Mark, Vec<NodeId>)> =
                    vec![(side.from, placement.served(range, &side.quorum, &routed))];
                for note in during {
                    placement.apply(note);
                    changes.push(((note.index, note.time), placement.served(range, &side.quorum, &routed)));
                }
                changes.dedup_by(|later, earlier| later.1 == earlier.1);
                let ends = changes.iter().skip(1).map(|(at, _)| *at).chain([side.until]);
                for ((from, clients), until) in changes.iter().zip(ends) {
                    if !clients.is_empty() {
                        let (from, clients) = (*from, clients.clone());
                        periods.push(Period { from, until, clients, range: Some(range), ..side.clone() });
                    }
                }
            }
        }
        periods
    }

    /// The nodes of a side that have a route to `range`: it has answered them since they last started.
    fn routed(
        &self,
        history: &History,
        side: &Period,
        range: u32,
        placement: &Placement<'_>,
        slot_nodes: &[NodeId],
    ) -> Vec<NodeId> {
        let Some(&created) = placement.created.get(&range) else { return Vec::new() };
        let has_route = |node: &&NodeId| {
            let Some(&(_, booted)) = placement.boots.get(node.as_str()) else { return false };
            let since = created.max(booted);
            (since..side.from.0).rev().map(|index| history.event_without_value(index)).any(|event| {
                silence::node_of(&event, slot_nodes) == Some(*node)
                    && silence::is_answer(&event)
                    && history.partner(event.index).is_some_and(|call| call > since)
                    && self.of(&event) == Some(range)
            })
        };
        side.quorum.iter().filter(has_route).cloned().collect()
    }
}

impl<'n> Placement<'n> {
    fn apply(&mut self, note: &'n Noted) {
        let range = note.field("range").and_then(|range| range.parse::<u32>().ok());
        let Some((range, node)) = range.zip(note.field("node")) else { return };
        if let Some(boot) = note.field("boot")
            && self.boots.get(node).is_none_or(|(known, _)| *known != boot)
        {
            // A replica that was not durable yet is gone.
            self.replicas.retain(|(_, holder), _| *holder != node);
            self.boots.insert(node, (boot, note.index));
        }
        self.replicas.insert((range, node), note);
        self.created.entry(range).or_insert(note.index);
    }

    /// The nodes of `up` whose writes to `range` must be answered. A node without a route may have to ask every
    /// lower range, and one of those holds the keys until `range` is split off.
    fn served(&self, range: u32, up: &[NodeId], routed: &[NodeId]) -> Vec<NodeId> {
        let mut path = self.created.range(..=range).map(|(range, _)| *range).chain([1]);
        if path.all(|range| self.has_quorum(range, up)) {
            up.to_vec()
        } else if self.has_quorum(range, up) {
            routed.to_vec()
        } else {
            Vec::new()
        }
    }

    /// Whether the nodes of `up` that agree on a configuration of `range` are a quorum of it.
    fn has_quorum(&self, range: u32, up: &[NodeId]) -> bool {
        let view = |node: &str| {
            let note =
                self.replicas.get(&(range, node)).filter(|_| up.iter().any(|up| up.as_str() == node))?;
            Some((note.field("voters")?, note.field("outgoing").unwrap_or_default()))
        };
        up.iter().filter_map(|node| view(node.as_str())).any(|(voters, outgoing)| {
            let has_majority = |names: &str| {
                let agreeing = names.split(", ").filter(|node| view(node) == Some((voters, outgoing)));
                2 * agreeing.count() > names.split(", ").count()
            };
            has_majority(voters) && (outgoing.is_empty() || has_majority(outgoing))
        })
    }
}
