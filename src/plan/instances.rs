//! What runs on the nodes of a trial, and which of them clients use.

use super::TrialSpec;
use elenchus_core::process::NodeId;

impl TrialSpec {
    /// The instances, such as `n1/pd`, node by node. Without roles they are the nodes.
    pub fn instances(&self) -> Vec<NodeId> {
        self.cluster.as_ref().map_or_else(|| self.nodes.clone(), |cluster| cluster.instances(&self.nodes))
    }

    /// The nodes that clients connect to: slot `i` uses the one at `i` modulo their number.
    pub fn client_nodes(&self) -> Vec<NodeId> {
        self.cluster.as_ref().map_or_else(|| self.nodes.clone(), |cluster| cluster.client_nodes(&self.nodes))
    }

    /// Those of them that have a slot.
    pub(crate) fn served_nodes(&self) -> Vec<NodeId> {
        self.client_nodes().into_iter().take(self.concurrency as usize).collect()
    }

    /// The instances that clients connect to.
    pub(crate) fn client_instances(&self) -> Vec<NodeId> {
        let has_clients =
            |instance: &NodeId| self.cluster.as_ref().is_none_or(|cluster| cluster.has_clients(instance));
        self.instances().into_iter().filter(has_clients).collect()
    }

    /// The instances, grouped by the stage in which they start.
    pub(crate) fn stages(&self) -> Vec<Vec<NodeId>> {
        self.cluster.as_ref().map_or_else(|| vec![self.nodes.clone()], |cluster| cluster.stages(&self.nodes))
    }

    /// Whether its cluster has roles.
    pub(crate) fn has_roles(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| !cluster.role.is_empty())
    }
}
