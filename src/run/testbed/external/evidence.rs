//! The proofs of faults that control commands inject.
//!
//! A nemesis takes a successful kill for a hit. A command may succeed without doing anything, so these
//! proofs are replaced by what was observed.

use elenchus_core::cluster::FaultPhase;
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_nemeses::Definition;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Instant;

/// An observation, and whether it shows that a fault had an effect.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub hit: bool,
    pub text: String,
}

impl Seen {
    pub fn hit(text: impl Into<String>) -> Seen {
        Seen { hit: true, text: text.into() }
    }

    pub fn miss(text: impl Into<String>) -> Seen {
        Seen { hit: false, text: text.into() }
    }

    /// The result of a proof command.
    pub fn of_proof(ran: Result<String, Cause>) -> Seen {
        match ran {
            Ok(_) => Seen::hit("the proof command succeeded"),
            Err(why) => Seen::miss(format!("not proven: {why}")),
        }
    }
}

/// What was observed during a trial.
#[derive(Default)]
pub(super) struct Evidence {
    /// The last observation of each node that no fault has claimed yet, with the name of the fault's kind.
    of_nodes: RefCell<BTreeMap<NodeId, BTreeMap<&'static str, Seen>>>,
    of_faults: RefCell<BTreeMap<FaultId, Seen>>,
    /// When a fault of each node last ended.
    changed: RefCell<BTreeMap<NodeId, Instant>>,
    /// The nodes of the command faults that are in force.
    commands: RefCell<BTreeMap<FaultId, Vec<NodeId>>>,
}

impl Evidence {
    pub fn saw(&self, kind: &'static str, node: &NodeId, seen: Seen) {
        self.of_nodes.borrow_mut().entry(node.clone()).or_default().insert(kind, seen);
    }

    pub fn saw_partition(&self, id: FaultId, seen: Seen) {
        self.of_faults.borrow_mut().insert(id, seen);
    }

    /// Notes that a fault of this node has ended.
    pub fn changed(&self, node: &NodeId) {
        self.changed.borrow_mut().insert(node.clone(), Instant::now());
    }

    /// Whether any fault of this node has ended.
    pub fn had_fault(&self, node: &NodeId) -> bool {
        self.changed.borrow().contains_key(node)
    }

    /// Whether a command fault is in force on the node, or any of its faults has ended since then.
    pub fn was_affected(&self, node: &NodeId, since: Instant) -> bool {
        self.changed.borrow().get(node).is_some_and(|at| *at >= since)
            || self.commands.borrow().values().any(|nodes| nodes.contains(node))
    }

    /// Replaces the proof of a fault that control commands inject. Other faults have their own evidence.
    pub fn confirm(&self, id: FaultId, fault: &Fault, phase: FaultPhase, proof: Proof) -> Proof {
        let is_healed = phase == FaultPhase::Heal;
        if fault.is_command() {
            proof.nodes.iter().for_each(|node| self.changed(node));
            match is_healed {
                true => self.commands.borrow_mut().remove(&id),
                false => self.commands.borrow_mut().insert(id, proof.nodes.clone()),
            };
        }
        if !Definition::of(fault).is_on_machines {
            return proof;
        }
        let is_partition = fault.nodes().is_none();
        let mut of_faults = self.of_faults.borrow_mut();
        if !is_partition && is_healed {
            // Healing may have put an older fault back in force. That proves nothing for the next one.
            self.of_nodes.borrow_mut().retain(|node, _| !proof.nodes.contains(node));
        } else if !is_partition {
            of_faults.insert(id, self.claim(fault.name(), &proof.nodes));
        }
        let seen = if is_healed { of_faults.remove(&id) } else { of_faults.get(&id).cloned() };
        let Seen { hit, text } = seen.unwrap_or_else(|| Seen::miss("the injection had failed"));
        let text = if is_partition {
            let nodes: Vec<&str> = proof.nodes.iter().map(NodeId::as_str).collect();
            format!("`cut` ran for {} links at {}; {text}", proof.links.len(), nodes.join(", "))
        } else if is_healed {
            format!("{text}; {}", proof.text)
        } else {
            text
        };
        Proof { hit, text, ..proof }
    }

    /// Takes the observations of a fault that was just injected into these nodes.
    fn claim(&self, kind: &str, nodes: &[NodeId]) -> Seen {
        let mut of_nodes = self.of_nodes.borrow_mut();
        let (mut hit, mut texts) = (false, Vec::new());
        for node in nodes {
            let seen = of_nodes.get_mut(node).and_then(|kinds| kinds.remove(kind));
            let seen = seen.unwrap_or_else(|| Seen::miss("no command ran, because of another fault"));
            hit |= seen.hit;
            texts.push(format!("{node}: {}", seen.text));
        }
        Seen { hit, text: texts.join("; ") }
    }
}
