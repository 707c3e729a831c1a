//! What runs on the nodes of a trial, and which of them clients use.

use super::TrialSpec;
use elenchus_core::process::NodeId;
use elenchus_systems::described::description::{Audit, ClusterDescription};

/// The nodes of a trial with their roles. The planner has this before it has a plan.
#[derive(Clone, Copy)]
pub(crate) struct Members<'p> {
    pub nodes: &'p [NodeId],
    pub cluster: Option<&'p ClusterDescription>,
}

impl<'p> Members<'p> {
    pub fn instances(self) -> Vec<NodeId> {
        self.cluster.map_or_else(|| self.nodes.to_vec(), |cluster| cluster.instances(self.nodes))
    }

    pub fn client_nodes(self) -> Vec<NodeId> {
        self.cluster.map_or_else(|| self.nodes.to_vec(), |cluster| cluster.client_nodes(self.nodes))
    }

    /// Those, and the nodes whose ports another role may connect to.
    pub fn called_nodes(self) -> Vec<NodeId> {
        let Some(cluster) = self.cluster.filter(|cluster| cluster.role.len() > 1) else {
            return self.client_nodes();
        };
        let is_called = |instance: &NodeId| {
            cluster.has_clients(instance) || !cluster.settings_of(instance).ports.is_empty()
        };
        let mut nodes =
            Vec::from_iter(self.instances().into_iter().filter(is_called).map(|instance| instance.node()));
        nodes.dedup();
        nodes
    }

    pub fn client_instances(self) -> Vec<NodeId> {
        let has_clients =
            |instance: &NodeId| self.cluster.is_none_or(|cluster| cluster.has_clients(instance));
        self.instances().into_iter().filter(has_clients).collect()
    }

    pub fn has_roles(self) -> bool {
        self.cluster.is_some_and(|cluster| !cluster.role.is_empty())
    }

    /// The table `[cluster.audit]`.
    pub fn audit_table(self) -> Option<&'p Audit> {
        self.cluster?.audit.as_ref()
    }

    /// The instances for which the commands of that table run.
    pub fn audited_instances(self) -> Vec<NodeId> {
        match self.audit_table().and_then(|table| table.role.as_deref()) {
            Some(role) => self.instances().into_iter().filter(|it| it.role() == Some(role)).collect(),
            None => self.client_instances(),
        }
    }
}

impl TrialSpec {
    pub(crate) fn members(&self) -> Members<'_> {
        Members { nodes: &self.nodes, cluster: self.cluster.as_ref() }
    }

    /// The instances, such as `n1/pd`, node by node. Without roles they are the nodes.
    pub fn instances(&self) -> Vec<NodeId> {
        self.members().instances()
    }

    /// The nodes that clients connect to: slot `i` uses the one at `i` modulo their number.
    pub fn client_nodes(&self) -> Vec<NodeId> {
        self.members().client_nodes()
    }

    /// Those of them that have a slot.
    pub(crate) fn served_nodes(&self) -> Vec<NodeId> {
        self.client_nodes().into_iter().take(self.concurrency as usize).collect()
    }

    /// The instances that clients connect to.
    pub(crate) fn client_instances(&self) -> Vec<NodeId> {
        self.members().client_instances()
    }

    /// The instances, grouped by the stage in which they start.
    pub(crate) fn stages(&self) -> Vec<Vec<NodeId>> {
        self.cluster.as_ref().map_or_else(|| vec![self.nodes.clone()], |cluster| cluster.stages(&self.nodes))
    }

    /// Whether its cluster has roles.
    pub(crate) fn has_roles(&self) -> bool {
        self.members().has_roles()
    }
}
