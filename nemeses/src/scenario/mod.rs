//! Scenarios: short sequences of faults with shared targets, timed by the cluster's own failovers.
//!
//! A [`Scenario`] is data. A [`FaultSchedule`](crate::FaultSchedule) runs one after the other, and injects
//! their steps as ordinary faults on named nodes. `docs/reference/scenarios.md` is the manual.

mod execution;
mod interval;
mod player;
mod targets;

#[cfg(test)]
mod tests;

pub use interval::Interval;
pub(crate) use player::{Cue, Player};
pub use targets::{OTHERS, PLACEHOLDERS, Targets};

use crate::kind::{Definition, Selection};
use elenchus_core::fault::Fault;
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Scenarios are selected like a fault.
pub(crate) const KIND: Definition = Definition {
    name: "scenarios",
    description: "sequences of faults, timed by elections and writes",
    selection: Selection::Named,
    keys: &[],
    support: |_| Ok("each step is checked as a fault of its own"),
    is_on_machines: false,
    ..Definition::USUAL
};

/// The scenarios of a trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct ScenarioPlan {
    /// The scenarios to choose from.
    pub scenarios: Vec<Scenario>,
    /// The names of those that must each hit once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub required: Vec<String>,
    /// The scenarios that the cluster does not support, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<(String, String)>,
    /// The failover time to assume until one is observed.
    pub failover: Span,
    /// Whether that time is known. Quicker failovers, such as those after a crash, then do not shorten it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub knows_failover: bool,
}

/// A sequence of steps. Faults that are still active after the last one are healed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct Scenario {
    /// Its name.
    pub name: String,
    /// Its steps.
    pub steps: Vec<Step>,
    /// How many rounds of the steps it has. The new leader of one round is the leader of the next.
    pub repeat: usize,
}

/// One step. The next one begins when it has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Step {
    /// Injects a fault.
    Inject {
        /// The fault is drawn from these. Their nodes may be [`PLACEHOLDERS`].
        one_of: Vec<FaultTemplate>,
        /// If given, the step also waits this long and heals the fault.
        lasts: Option<Interval>,
    },
    /// Heals faults of this scenario.
    Heal {
        /// The oldest fault of this kind; `None` heals all.
        kind: Option<String>,
        /// Waits first until the fault has been active for this long.
        after: Option<Interval>,
    },
    /// Lets time pass.
    Sleep(Interval),
    /// Waits for an event. If it does not happen in time, the scenario ends.
    Wait {
        /// The event.
        event: Awaited,
        /// How long to wait; the default depends on the failover time.
        timeout: Option<Interval>,
    },
}

/// A fault whose nodes and delay are chosen when it is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct FaultTemplate {
    /// The fault.
    pub fault: Fault,
    /// Replaces the delay of a packet fault. Each packet gets its own delay from this range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Interval>,
    /// The time in which the delay grows from nothing to its full length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ramp: Option<Interval>,
}

/// An event that a step can wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Awaited {
    /// Another node becomes the leader.
    NewLeader,
    /// This many writes are acknowledged.
    Writes(u64),
    /// A node logs a line.
    Log {
        /// A regular expression.
        pattern: String,
        /// The node, or a placeholder; `None` is any node.
        node: Option<NodeId>,
    },
    /// A node, or a placeholder, answers its clients again after a fault.
    Rejoin(NodeId),
}

impl ScenarioPlan {
    /// A plan without scenarios.
    pub fn new(failover: Span) -> ScenarioPlan {
        ScenarioPlan {
            scenarios: Vec::new(),
            required: Vec::new(),
            left_out: Vec::new(),
            failover,
            knows_failover: false,
        }
    }

    /// About how long one run of each scenario takes in all, if a write is acknowledged every `per_write`.
    pub fn length(&self, per_write: Duration) -> Duration {
        self.lengths(per_write).sum()
    }

    /// The same for the longest scenario.
    pub fn longest(&self, per_write: Duration) -> Duration {
        self.lengths(per_write).max().unwrap_or_default()
    }

    fn lengths(&self, per_write: Duration) -> impl Iterator<Item = Duration> {
        self.scenarios
            .iter()
            .map(move |scenario| player::expected_length(scenario, self.failover.0, per_write))
    }

    /// The distinct regular expressions that steps wait for.
    pub fn log_patterns(&self) -> Vec<&str> {
        let mut patterns: Vec<&str> = self.scenarios.iter().flat_map(Scenario::log_patterns).collect();
        patterns.sort_unstable();
        patterns.dedup();
        patterns
    }
}

impl FaultTemplate {
    /// A fault, with the range of its delay if it delays packets.
    pub fn new(fault: Fault, delay: Option<Interval>) -> FaultTemplate {
        FaultTemplate { fault, delay, ramp: None }
    }
}

impl Scenario {
    /// A scenario with `repeat` rounds of these steps.
    pub fn new(name: &str, steps: Vec<Step>, repeat: usize) -> Scenario {
        Scenario { name: name.to_owned(), steps, repeat }
    }

    /// Every fault that it may inject.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.steps.iter().flat_map(Step::faults)
    }

    /// The regular expressions that it waits for.
    pub fn log_patterns(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| match step {
            Step::Wait { event: Awaited::Log { pattern, .. }, .. } => Some(pattern.as_str()),
            _ => None,
        })
    }

    /// Whether it can only run on a cluster whose leader is known.
    pub fn needs_leader(&self) -> bool {
        self.has_failover() || self.names(targets::LEADER)
    }

    /// The smallest cluster that has a node for each of its placeholders.
    pub fn nodes_min(&self) -> usize {
        match self.names(targets::OTHER_FOLLOWER) {
            true => 3,
            false if self.has_failover() || self.names(targets::FOLLOWER) => 2,
            false => 1,
        }
    }

    fn has_failover(&self) -> bool {
        self.steps.iter().any(Step::awaits_leader)
    }

    fn names(&self, placeholder: &str) -> bool {
        self.steps.iter().any(|step| step.names(placeholder))
    }

    /// Checks that each step can follow those before it. An error has the index of the step.
    pub fn check_order(&self) -> Result<(), (usize, String)> {
        // The kinds that each active fault may have.
        let mut active: Vec<Vec<&str>> = Vec::new();
        for (at, step) in self.steps.iter().enumerate() {
            if step.names(targets::NEW_LEADER) && !self.steps[..at].iter().any(Step::awaits_leader) {
                return Err((at, "`new-leader` is only known after a step `wait = \"new-leader\"`".into()));
            }
            match step {
                Step::Inject { lasts: None, .. } => active.push(step.faults().map(Fault::name).collect()),
                Step::Heal { kind: None, .. } => active.clear(),
                Step::Heal { kind: Some(kind), .. } => {
                    let oldest = active.iter().position(|kinds| kinds.iter().all(|other| other == kind));
                    active.remove(oldest.ok_or_else(|| (at, format!("no `{kind}` is active at this step")))?);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Step {
    /// The faults that it may inject.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        let templates = if let Step::Inject { one_of, .. } = self { &one_of[..] } else { &[] };
        templates.iter().map(|template| &template.fault)
    }

    /// How long its delay grows, if it does.
    pub fn ramp(&self) -> Option<Interval> {
        if let Step::Inject { one_of, .. } = self { one_of.first()?.ramp } else { None }
    }

    fn awaits_leader(&self) -> bool {
        matches!(self, Step::Wait { event: Awaited::NewLeader, .. })
    }

    fn names(&self, placeholder: &str) -> bool {
        let is_it = |node: &NodeId| node.as_str() == placeholder;
        match self {
            Step::Wait { event: Awaited::Log { node: Some(node), .. } | Awaited::Rejoin(node), .. } => {
                is_it(node)
            }
            _ => self.faults().flat_map(targets::named).any(is_it),
        }
    }
}
