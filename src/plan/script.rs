//! All operations and faults of a simulated trial, each at its time.
//!
//! A script in a plan replaces the workload's generator and the nemesis. The script of a recorded trial repeats it; with some
//! items removed it is a smaller trial. A shrunk violation is stored as a script, and can be kept as a regression test.

use crate::plan::TrialSpec;
use elenchus_checkers::{convergence, durability, recovery};
use elenchus_core::fault::{Cut, Fault, FaultAction, FaultId, Proof, Target};
use elenchus_core::fault_log::{self, Span};
use elenchus_core::history::{EventRef, History};
use elenchus_core::note::NoteKind;
use elenchus_core::plain::{from_json, to_json};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use serde::{Deserialize, Serialize};

/// All operations and faults of a simulated trial. Some keys are written under their released names, and read
/// under either name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Script {
    /// The violation that it shows.
    #[serde(rename(serialize = "sought"), alias = "sought")]
    pub violation: ViolationKind,
    /// Selects the random choices of the network: latencies and losses. An even number selects other election timeouts too;
    /// 0 keeps those of the original trial.
    #[serde(default, rename(serialize = "luck"), alias = "luck")]
    pub variant: u64,
    /// The node of each slot.
    #[serde(rename(serialize = "seats"), alias = "seats")]
    pub slot_nodes: Vec<NodeId>,
    /// How long the trial lasts at least, in nanoseconds.
    pub until_ns: u64,
    /// When the last operations begin, in nanoseconds. They wait until all faults are healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_ns: Option<u64>,
    /// The faults.
    #[serde(rename(serialize = "strikes"), alias = "strikes")]
    pub faults: Vec<ScriptedFault>,
    /// The operations.
    pub operations: Vec<ScriptedOperation>,
}

/// A violation, which a smaller script must still show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ViolationKind {
    /// The checker that found it.
    pub checker: String,
    /// The class of the violation.
    pub class: String,
}

/// An operation at its time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ScriptedOperation {
    /// When it is invoked, in nanoseconds; later if the slot is busy.
    pub at_ns: u64,
    /// In which slot.
    pub slot: u32,
    /// The function, as in the history.
    pub f: String,
    /// The key, as in the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<serde_json::Value>,
    /// The arguments, as in the history.
    pub value: serde_json::Value,
}

/// A fault at its time, with its nodes named.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ScriptedFault {
    /// The number of the fault, which selects its random choices.
    pub id: FaultId,
    /// When it is injected, in nanoseconds.
    pub at_ns: u64,
    /// When it is healed, in nanoseconds; at the end of the trial if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heal_ns: Option<u64>,
    /// Whether it waits until the cluster has a leader, as a fault does whose target is the leader.
    #[serde(rename(serialize = "once-led", deserialize = "wait-for-leader"), alias = "once-led")]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_leader: bool,
    /// The fault.
    pub fault: Fault,
}

impl Script {
    /// The script of a recorded trial. An error names the event that has no JSON form.
    pub fn recorded(plan: &TrialSpec, history: &History, violation: ViolationKind) -> Result<Script, String> {
        let slots = plan.concurrency;
        let calls = history.invocations().map(|index| history.event(index));
        let operations = calls.map(|call| step(&call, slots)).collect::<Result<_, _>>()?;
        let end = history.events().map(|event| event.time.0).max().unwrap_or(0);
        let phase =
            |event: &EventRef<'_>| event.f == NoteKind::Phase.name() && event.process == Process::NEMESIS;
        let nodes = plan.nodes.len();
        let mut script = Script {
            violation,
            variant: 0,
            slot_nodes: (0..slots as usize).map(|slot| plan.nodes[slot % nodes].clone()).collect(),
            until_ns: end,
            final_ns: history.events().find(phase).map(|event| event.time.0),
            faults: fault_log::spans(history).iter().filter_map(scripted_fault).collect(),
            operations,
        };
        if script.ends_with_workload()
            && let Some(healed) = script.final_ns.take()
        {
            script.operations.retain(|step| step.at_ns < healed);
            script.until_ns = healed;
        }
        Ok(script)
    }

    /// Whether its violation is that the healed cluster does not answer, or accepts no write.
    pub(crate) fn tests_recovery(&self) -> bool {
        self.violation.checker == recovery::NAME
    }

    /// Whether the final phase is that of the workload, and not part of the script. That is so if the violation
    /// is something that did not happen in the final phase: a script without some reads would show it on a
    /// correct cluster too.
    pub(crate) fn ends_with_workload(&self) -> bool {
        [recovery::NAME, durability::NAME, convergence::NAME].contains(&self.violation.checker.as_str())
    }

    /// Applies `change` to every time.
    pub fn retime(&mut self, change: impl Fn(u64) -> u64) {
        let change = |at: &mut u64| *at = change(*at);
        self.operations.iter_mut().for_each(|ScriptedOperation { at_ns, .. }| change(at_ns));
        for ScriptedFault { at_ns, heal_ns, .. } in &mut self.faults {
            change(at_ns);
            heal_ns.iter_mut().for_each(change);
        }
        self.final_ns.iter_mut().for_each(change);
        change(&mut self.until_ns);
    }

    /// The number of faults, operations and nodes.
    pub fn size(&self, nodes: usize) -> usize {
        self.faults.len() + self.operations.len() + nodes
    }

    /// Whether a plan can follow it; an error says why not.
    pub fn fits(&self, plan: &TrialSpec) -> Result<(), String> {
        if !plan.testbed().can().replay {
            return Err("script: only simulated trials can run a script".into());
        }
        if !plan.checkers.is_empty() {
            return Err("script: checker programs do not run on scripts; remove `checkers`".into());
        }
        if self.slot_nodes.len() != plan.concurrency as usize {
            let (nodes, slots) = (self.slot_nodes.len(), plan.concurrency);
            return Err(format!(
                "script: `slot-nodes` (`seats`) must list a node for each of the {slots} slots, but lists {nodes}"
            ));
        }
        let named = plan.listed_message_faults().iter().flat_map(|fault| fault.nodes());
        if let Some(node) = self.slot_nodes.iter().chain(named).find(|node| !plan.nodes.contains(node)) {
            return Err(format!("script: {node} is not a node of the plan"));
        }
        match self.operations.iter().find(|step| step.slot >= plan.concurrency) {
            Some(step) => Err(format!("script: slot {} does not exist", step.slot)),
            None => Ok(()),
        }
    }
}

impl ScriptedOperation {
    /// The object, as a history has it.
    pub fn key(&self) -> Option<Value> {
        self.key.clone().map(from_json)
    }

    /// The arguments, as a history has them.
    pub fn value(&self) -> Value {
        from_json(self.value.clone())
    }
}

fn step(call: &EventRef<'_>, slots: u32) -> Result<ScriptedOperation, String> {
    let at = |what: String| format!("event {} cannot be written to a script: {what}", call.index);
    Ok(ScriptedOperation {
        at_ns: call.time.0,
        slot: call.process.0 % slots.max(1),
        f: call.f.into(),
        key: call.key.map(to_json).transpose().map_err(at)?,
        value: to_json(call.value).map_err(at)?,
    })
}

/// A fault with the targets that it had in the trial. An injection that timed out may have had an effect, so it is repeated.
fn scripted_fault(span: &Span) -> Option<ScriptedFault> {
    let aim = span.target.clone()?;
    let waits_for_leader = span.proof_injected.is_some() && aim.is_at_leaders();
    let fault = match &span.proof_injected {
        Some(proof) => resolved(aim, proof),
        None => aim,
    };
    Some(ScriptedFault {
        id: span.id,
        at_ns: span.inject?.1.0,
        heal_ns: span.heal.map(|(_, at)| at.0),
        waits_for_leader,
        fault,
    })
}

fn resolved(mut fault: Fault, proof: &Proof) -> Fault {
    if let FaultAction::Partition { cut, .. } = &mut fault.action {
        *cut = Cut::Links(proof.links.clone());
    }
    if let Some(nodes) = fault.nodes_mut() {
        *nodes = Target::Nodes(proof.nodes.clone());
    }
    fault
}
