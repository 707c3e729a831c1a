//! What a trial expects of liveness: how many nodes may fail, and how soon the rest must answer.

use super::TrialSpec;
use crate::settings::Tolerates;
use crate::settings::quantity::Span;
use elenchus_core::process::NodeId;
use elenchus_reference::protocol::Peer;
use elenchus_reference::sim::Simulation;
use serde::{Deserialize, Serialize};

/// The settings of the progress check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct ProgressSpec {
    /// What the campaign states. If absent, the protocol's quorums apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerates: Option<Tolerates>,
    /// The bound.
    pub within: Span,
    /// Whether a stall is a violation.
    pub required: bool,
    /// Why a correct system could stall in this trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
}

impl Tolerates {
    /// How many of so many nodes may fail.
    pub(crate) fn of(self, nodes: usize) -> usize {
        let others = nodes.saturating_sub(1);
        match self {
            Tolerates::Minority => others / 2,
            Tolerates::Nodes(count) => count.min(others / 2),
            Tolerates::AllButOne => others,
        }
    }
}

impl TrialSpec {
    /// How many of its nodes may fail, if the campaign or the protocol says so. It is derived on demand, because
    /// shrinking removes nodes.
    pub(crate) fn tolerates(&self, stated: Option<Tolerates>) -> Option<usize> {
        match stated {
            Some(stated) => Some(stated.of(self.nodes.len())),
            None if self.testbed().can().protocols => {
                let common = Simulation::default().settings(Peer(0), self.nodes.len() as u16, self.seed);
                self.protocol().ok()?.tolerates(&self.node_settings(common))
            }
            None => None,
        }
    }

    /// The node of each client slot.
    pub(crate) fn slot_nodes(&self) -> Vec<NodeId> {
        match &self.script {
            Some(script) => script.slot_nodes.clone(),
            None => self.client_nodes().into_iter().cycle().take(self.concurrency as usize).collect(),
        }
    }
}
