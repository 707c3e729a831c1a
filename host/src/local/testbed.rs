//! The testbed that the controller of a local trial uses, for every isolation method.

use super::addresses::Addresses;
use super::handle::SupervisorSocket;
use super::interrupts::Interrupts;
use super::isolation::Isolation;
use super::links::Links;
use super::network::Network;
use super::outside::Outside;
use super::packets::Packets;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;

/// Everything that a controller needs to run nodes and to inject faults.
#[derive(Debug)]
pub struct LocalTestbed {
    /// How nodes are isolated, and why so.
    pub isolation: Isolation,
    /// A string that no other trial has; it is part of the names of all resources that must be found again.
    pub token: String,
    /// The addresses of the nodes.
    pub addresses: Addresses,
    /// The links between the nodes.
    pub links: Links,
    /// The packets between the nodes.
    pub packets: Packets,
    /// The connection to the supervisor, which starts and ends nodes; to be connected inside a tokio runtime.
    pub supervisor: SupervisorSocket,
    /// The signals by which the user stops the trial.
    pub interrupts: Interrupts,
    /// The network namespace of each node, if nodes have one.
    pub networks: BTreeMap<NodeId, Network>,
    /// The processes outside these networks, if any were requested.
    pub outside: Option<Outside>,
}
