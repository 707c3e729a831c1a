//! The protocol cores under schedules that the simulator hardly ever draws, and after the loss of a leader.

mod cluster;
mod failover;
mod late_messages;
mod multi_paxos;
mod raft;
#[path = "../../../tests/common/sample.rs"]
mod sample;
mod zab;

use elenchus_core::random::Seed;
use elenchus_reference::protocol::{Peer, Replica};
use elenchus_reference::protocols::{NodeSettings, Protocol};
use elenchus_reference::sim::Simulation;
use sample::seeds;

/// What the replicas of a cluster are made from.
#[derive(Clone, Copy)]
struct Setup {
    protocol: &'static Protocol,
    nodes: u16,
    bug: Option<&'static str>,
    seed: u64,
    simulation: Simulation,
}

impl Setup {
    fn new(protocol: &'static Protocol, nodes: u16) -> Setup {
        Setup { protocol, nodes, bug: None, seed: 7, simulation: Simulation::default() }
    }

    fn replica(&self, me: Peer) -> Box<dyn Replica> {
        let settings = NodeSettings {
            common: self.simulation.settings(me, self.nodes, Seed(self.seed)),
            bugs: self.bug.into_iter().map(str::to_owned).collect(),
            quorums: None,
            options: Vec::new(),
        };
        (self.protocol.make)(&settings).expect("the settings are valid")
    }
}
