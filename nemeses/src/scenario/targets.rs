//! The targets that the steps of a scenario share, and the nodes that they stand for.

use elenchus_core::fault::{Cut, Fault, Link, Shape, Target};
use elenchus_core::process::NodeId;
use std::collections::BTreeSet;

pub(super) const LEADER: &str = "leader";
pub(super) const NEW_LEADER: &str = "new-leader";
pub(super) const FOLLOWER: &str = "follower";
pub(super) const OTHER_FOLLOWER: &str = "other-follower";

/// The names that each stand for one node.
pub const PLACEHOLDERS: [&str; 4] = [LEADER, NEW_LEADER, FOLLOWER, OTHER_FOLLOWER];
/// Stands for all nodes that a fault does not name otherwise.
pub const OTHERS: &str = "(others)";

/// The nodes that the placeholders stand for.
#[derive(Clone, Debug)]
pub struct Targets {
    /// All nodes, in the order in which followers are chosen.
    nodes: Vec<NodeId>,
    pub(super) leader: Option<NodeId>,
    pub(super) new_leader: Option<NodeId>,
}

impl Targets {
    pub(super) fn new(nodes: Vec<NodeId>, leader: Option<NodeId>) -> Targets {
        Targets { nodes, leader, new_leader: None }
    }

    /// One possible choice, for checking a scenario before the trial.
    pub fn example(nodes: &[NodeId]) -> Targets {
        Targets { nodes: nodes.to_vec(), leader: nodes.first().cloned(), new_leader: nodes.last().cloned() }
    }

    /// The node that a placeholder stands for. Any other name stands for itself.
    pub fn node(&self, name: &NodeId) -> NodeId {
        let leader = self.leader.as_ref().map(NodeId::node);
        let mut followers = self.nodes.iter().filter(|node| Some(*node) != leader.as_ref()).cloned();
        let node = match name.as_str() {
            LEADER => leader.clone(),
            NEW_LEADER => self.new_leader.as_ref().map(NodeId::node),
            FOLLOWER => followers.next(),
            OTHER_FOLLOWER => followers.nth(1),
            _ => None,
        };
        node.unwrap_or_else(|| name.clone())
    }

    /// The same fault, with nodes in place of the placeholders.
    pub fn bind(&self, template: &Fault) -> Fault {
        let taken: Vec<NodeId> = named(template).map(|name| self.node(name)).collect();
        let nodes = |name: &NodeId| match name.as_str() {
            OTHERS => self.nodes.iter().filter(|node| !taken.contains(node)).cloned().collect(),
            _ => vec![self.node(name)],
        };
        let mut fault = template.clone();
        if let Some(Target::Nodes(names)) = fault.nodes_mut() {
            *names = names.iter().flat_map(nodes).collect::<BTreeSet<_>>().into_iter().collect();
        }
        if let Some((shape, Cut::Links(links))) = fault.partition_mut() {
            let mut bound = BTreeSet::new();
            for link in links.iter() {
                for from in nodes(&link.from) {
                    // Two placeholders can stand for the same node, such as `follower` and `new-leader`.
                    let receivers = nodes(&link.to).into_iter().filter(|to| *to != from);
                    bound.extend(receivers.map(|to| Link { from: from.clone(), to }));
                }
            }
            if *shape == Shape::Halves && bound.len() == 2 * (self.nodes.len() - 1) {
                *shape = Shape::One;
            }
            *links = bound.into_iter().collect();
        }
        fault
    }
}

/// The nodes and placeholders that a fault names.
pub(super) fn named(fault: &Fault) -> impl Iterator<Item = &NodeId> {
    let (nodes, links): (&[NodeId], &[Link]) = match (fault.nodes(), fault.partition()) {
        (Some(Target::Nodes(nodes)), _) => (nodes, &[]),
        (_, Some((_, Cut::Links(links)))) => (&[], links),
        _ => (&[], &[]),
    };
    nodes.iter().chain(links.iter().flat_map(|link| [&link.from, &link.to]))
}
