//! When a quorum was up and connected, according to the faults in a history.

use super::Progress;
use crate::trial::final_phase;
use elenchus_core::event::Index;
use elenchus_core::fault::Link;
use elenchus_core::fault_log::{self, Mark, Noted, Span};
use elenchus_core::fault_traits::Trait;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use petgraph::algo::kosaraju_scc;
use petgraph::graph::UnGraph;
use std::collections::BTreeSet;
use std::time::Duration;

/// The notes after which a cluster gets the whole bound again: a simulated partition has moved, a node has
/// exited or was restarted, or the simulator has interfered with a message.
const CHANGES: [NoteKind; 4] = [NoteKind::Turn, NoteKind::Exit, NoteKind::Restart, NoteKind::MessageFault];

/// A stretch of the main phase in which a quorum is up and connected, and no fault begins or ends.
#[derive(Clone)]
pub(super) struct Period {
    pub from: Mark,
    pub until: Mark,
    pub quorum: Vec<NodeId>,
    /// The nodes whose clients must get answers.
    pub clients: Vec<NodeId>,
    /// The range whose writes must be answered; `None` if any write will do.
    pub range: Option<u32>,
    /// A description of each active fault.
    pub faults: Vec<String>,
}

impl Period {
    pub fn length(&self) -> Duration {
        self.until.1.since(self.from.1)
    }
}

/// The effect of the active faults at one point of the log.
#[derive(Default)]
struct Outage {
    down: BTreeSet<NodeId>,
    cut: BTreeSet<Link>,
    descriptions: Vec<String>,
}

/// All periods of a history. With small quorums, both sides of a partition may have one.
pub(super) fn of(history: &History, rules: &Progress) -> Vec<Period> {
    let Some(first) = history.events().next() else { return Vec::new() };
    let (spans, mut notes) = (fault_log::spans(history), fault_log::notes(history));
    notes.retain(|note| CHANGES.iter().any(|kind| note.is(*kind)));
    let end = final_phase(history).unwrap_or((history.len() as Index, history.latest_time()));
    let phases = spans.iter().flat_map(|span| [span.inject, span.injected, span.heal, span.healed]).flatten();
    let mut marks: Vec<Mark> = phases.chain(notes.iter().map(|note| (note.index, note.time))).collect();
    let message_faults: Vec<(Index, Mark)> =
        notes.iter().filter_map(|note| message_fault(history, note)).collect();
    marks.extend(message_faults.iter().map(|(_, until)| *until));
    marks.retain(|mark| mark.0 < end.0);
    marks.extend([(first.index, first.time), end]);
    marks.sort_unstable();
    let (mut periods, mut smaller) = (Vec::new(), Vec::new());
    for (&from, &until) in marks.iter().zip(&marks[1..]) {
        if message_faults.iter().any(|(began, ended)| (*began..ended.0).contains(&from.0)) {
            continue;
        }
        let Some(outage) = Outage::after(from.0, &spans, &notes, rules) else { continue };
        for quorum in outage.sides(&rules.nodes) {
            let is_tolerated = quorum.len() + rules.tolerates >= rules.nodes.len();
            let (clients, faults) = (quorum.clone(), outage.descriptions.clone());
            let period = Period { from, until, quorum, clients, range: None, faults };
            if is_tolerated { &mut periods } else { &mut smaller }.push(period);
        }
    }
    if let Some(ranges) = &rules.ranges {
        // Every placement survives a tolerated outage. Beyond that, it depends on where the replicas are.
        let of_range = |period: &Period, range| Period { range: Some(range), ..period.clone() };
        let tolerated: Vec<Period> = (1..=ranges.count)
            .flat_map(|range| periods.iter().map(move |all| of_range(all, range)))
            .collect();
        periods.extend(tolerated);
        periods.extend(ranges.periods(history, &smaller, &rules.slot_nodes));
    }
    periods
}

/// Where a message fault of the simulator began and ended.
fn message_fault(history: &History, note: &Noted) -> Option<(Index, Mark)> {
    if !note.is(NoteKind::MessageFault) {
        return None;
    }
    let lasts = note.field("lasts-ns")?.parse().ok()?;
    let until = Time(note.time.0.saturating_add(lasts));
    let end = history.len() as Index;
    Some((note.index, ((note.index..end).find(|index| history.time(*index) >= until).unwrap_or(end), until)))
}

impl Outage {
    /// The outage just after the event `at`; `None` if a fault excuses any silence.
    fn after(at: Index, spans: &[Span], notes: &[Noted], rules: &Progress) -> Option<Outage> {
        let is_past = |mark: Option<Mark>| mark.is_some_and(|(index, _)| index <= at);
        let notes = &notes[..notes.partition_point(|note| note.index <= at)];
        let mut outage = Outage::default();
        for span in spans.iter().filter(|span| is_past(span.inject.or(span.injected))) {
            let is_healed = is_past(span.healed) && span.proof_healed.is_some();
            let is_settled = is_past(span.injected) && !is_past(span.heal);
            match (span.fault.as_str(), &span.proof_injected) {
                (kind, _) if rules.lasting.iter().any(|lasting| lasting == kind) => return None,
                // A node that has lied once counts as faulty from then on.
                ("byzantine", Some(proof)) if is_healed => outage.stop("earlier lies", &proof.nodes),
                _ if is_healed => {}
                (kind @ ("kill" | "pause"), Some(proof)) if is_settled => outage.stop(kind, &proof.nodes),
                ("partition", Some(proof)) if is_settled && !proof.links.is_empty() => {
                    outage.cut(moved(span, notes, &rules.nodes).unwrap_or_else(|| proof.links.clone()));
                }
                _ => return None,
            }
        }
        for exit in notes.iter().filter(|note| note.is(NoteKind::Exit)) {
            let node = NodeId::new(exit.field("node")?);
            let is_since = |index: Index| exit.index < index && index <= at;
            let restarts = |note: &Noted| {
                note.is(NoteKind::Restart)
                    && note.field("node") == exit.field("node")
                    && note.field("error").is_none()
            };
            let heals = |span: &Span| {
                span.has_trait(Trait::Restarts)
                    && span.healed.is_some_and(|(index, _)| is_since(index))
                    && span.proof_healed.as_ref().is_some_and(|proof| proof.nodes.contains(&node))
            };
            if !notes.iter().any(|note| is_since(note.index) && restarts(note)) && !spans.iter().any(heals) {
                outage.stop("crash", &[node]);
            }
        }
        Some(outage)
    }

    /// A node counts as down if any of its roles is.
    fn stop(&mut self, kind: &str, instances: &[NodeId]) {
        self.down.extend(instances.iter().map(NodeId::node));
        self.descriptions.push(format!("{kind} of {}", names(instances)));
    }

    fn cut(&mut self, links: Vec<Link>) {
        let side: BTreeSet<&NodeId> =
            links.iter().filter(|link| link.to == links[0].to).map(|link| &link.from).collect();
        let other: BTreeSet<&NodeId> =
            links.iter().map(|link| &link.from).filter(|node| !side.contains(node)).collect();
        self.descriptions.push(match links.len() == 2 * side.len() * other.len() {
            true => format!("partition of {} from {}", names(other), names(side)),
            false => format!("partition of {} links", links.len()),
        });
        self.cut.extend(links);
    }

    /// The running nodes of each side. A side must be clean: its nodes all reach each other,
    /// and exchange nothing with the rest. One-way and partial links can stall correct protocols.
    fn sides(&self, nodes: &[NodeId]) -> Vec<Vec<NodeId>> {
        let works =
            |from: &NodeId, to: &NodeId| !self.cut.contains(&Link { from: from.clone(), to: to.clone() });
        let mut graph = UnGraph::<&NodeId, ()>::default();
        for node in nodes {
            let added = graph.add_node(node);
            for other in graph.node_indices().filter(|other| *other != added) {
                if works(node, graph[other]) || works(graph[other], node) {
                    graph.add_edge(added, other, ());
                }
            }
        }
        let running = |mut side: Vec<_>| {
            side.sort_unstable();
            let side: Vec<&NodeId> = side.into_iter().map(|index| graph[index]).collect();
            let is_clean = side.iter().all(|from| side.iter().all(|to| works(from, to)));
            let up: Vec<NodeId> =
                side.into_iter().filter(|node| !self.down.contains(node)).cloned().collect();
            (is_clean && !up.is_empty()).then_some(up)
        };
        kosaraju_scc(&graph).into_iter().filter_map(running).collect()
    }
}

/// The links of a simulated partition that has moved with the leader since it was injected.
fn moved(span: &Span, notes: &[Noted], nodes: &[NodeId]) -> Option<Vec<Link>> {
    let id = span.id.0.to_string();
    let is_own = |note: &&Noted| {
        note.is(NoteKind::Turn)
            && note.field("fault") == Some(&id)
            && span.inject.is_some_and(|(at, _)| at < note.index)
    };
    let side: Vec<&str> = notes.iter().rfind(is_own)?.field("apart")?.split(", ").collect();
    let pairs = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (from, to)));
    let crossing = pairs.filter(|(from, to)| side.contains(&from.as_str()) != side.contains(&to.as_str()));
    Some(crossing.map(|(from, to)| Link { from: from.clone(), to: to.clone() }).collect())
}

fn names<'n>(nodes: impl IntoIterator<Item = &'n NodeId>) -> String {
    nodes.into_iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}
