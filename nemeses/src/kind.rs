//! What each fault's file defines: a constant `KIND`, which [`FaultKind::definition`] returns.

use crate::TimedFault;
use crate::draw::Drawer;
use crate::node_state::{Condition, Effect, Effects, NodeFault};
use crate::operator::Procedure;
use crate::target::Reach;
use crate::{Colours, FaultKind};
use elenchus_core::fault::{Fault, FaultAction};
use elenchus_core::process::NodeId;

/// A kind of fault.
pub struct Definition {
    /// The name of [`Fault::name`], which the command line and campaign files take.
    pub name: &'static str,
    /// How a trial gets it.
    pub selection: Selection,
    /// The keys of `[nemesis.KIND]`.
    pub keys: &'static [&'static str],
    /// The words that the key `modes` may list.
    pub(crate) modes: &'static [&'static str],
    /// Refuses a scheduled fault whose values are out of range.
    pub check: fn(&Fault) -> Result<(), String>,

    /// How many nodes a cluster must have.
    pub(crate) nodes_min: usize,
    /// The targets that it can be given.
    pub(crate) targets: &'static [Reach],
    /// Draws a fault with this target.
    pub(crate) draw: fn(&mut Drawer<'_>, &[NodeId], Reach) -> Fault,
    /// Draws all its faults with their times, if they do not simply recur.
    pub(crate) plan: Option<fn(&mut Drawer<'_>) -> Vec<TimedFault>>,
    /// Keeps a drawn fault that lasts so many milliseconds within the campaign's bounds.
    pub(crate) bound: fn(&mut Drawer<'_>, &mut Fault, u64),
    /// A drawn fault that leaves a majority lasts at least so long: less has no visible effect.
    pub(crate) duration_ms_min: u64,
    /// The least duration of this drawn fault, even if the system fails over at once.
    pub(crate) needs_ms: fn(&Fault) -> u64,
    /// Whether a drawn fault that leaves no majority can be short instead.
    pub(crate) can_be_short: bool,
    /// Whether a majority has to do without the affected nodes.
    pub(crate) disables_nodes: fn(&Fault) -> bool,
    /// Whether an affected leader loses leadership.
    pub(crate) deposes_leaders: bool,
    /// Whether the processes of an affected node end when a drawn fault is injected.
    pub ends_processes: bool,
    /// What a system must promise for it. A hunt that lacks such a fault suggests it.
    pub promise: Option<&'static str>,

    /// What the nemesis does.
    pub(crate) injection: Injection,
    /// What it does instead for a fault that has several steps.
    pub(crate) procedure: Option<Procedure>,
    /// Whether it affects whole nodes rather than instances, as all roles of a node share its network.
    pub(crate) is_per_node: bool,
    /// The text of the proof after its injection.
    pub(crate) injected: fn(&Fault, &Effects) -> String,
    /// The text of the proof after its healing, for one node.
    pub(crate) healed: fn(&Effect) -> String,

    /// How it is injected in a place; an error says why it is impossible there.
    pub support: fn(Place) -> Result<&'static str, &'static str>,
    /// Whether it is possible with `--isolation proxy`; an error says why not.
    pub without_namespaces: Result<(), &'static str>,
    /// Whether the nodes' machines inject it, rather than the controller with its own proxy or commands.
    pub is_on_machines: bool,
    /// What an SSH host needs for it, for `elenchus doctor`.
    pub remedy: &'static str,

    /// One line for `elenchus list`.
    pub(crate) description: &'static str,
    /// A fault's mode in words, if it has one.
    pub(crate) describe: fn(&Fault) -> Option<String>,
    /// Its colours in the report.
    pub(crate) colours: Option<Colours>,
}

/// The ways to select a fault. Each can also be named.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// By default and by `all`, where it is possible.
    Default,
    /// By `all`, where it is possible. Adding such a fault changes what each seed of `all` draws.
    All,
    /// Only by name, which may be added to `all`.
    Named,
    /// Only by name, because systems may assume that it never happens.
    BeyondAssumptions,
}

/// What the nemesis does to inject a fault.
pub(crate) enum Injection {
    /// It cuts links.
    Links,
    /// It runs the campaign's commands.
    Commands,
    /// It stops each node in this way; `None` if the fault has the wrong mode.
    Stop(fn(&Fault) -> Option<NodeFault>),
    /// It changes each node's clock.
    Clock,
    /// It sets a condition of each node.
    Condition(Condition),
}

/// What the nodes of a trial are, as far as that decides which faults are possible.
#[derive(Clone, Copy)]
pub enum Place {
    /// The bundled cluster in virtual time.
    Simulation,
    /// Processes whose messages Elenchus routes.
    Maelstrom,
    /// The bundled cluster on this machine.
    Bundled,
    /// Other processes on this machine.
    Local {
        /// Whether Elenchus runs as root.
        is_root: bool,
    },
    /// Processes on SSH hosts.
    Hosts,
    /// Systemd units on SSH hosts.
    Units,
    /// The containers of a compose file, or of images.
    Compose,
    /// The pods of a Kubernetes namespace.
    Kubernetes,
    /// A cluster that is already running.
    External,
    /// Any other system that no `[cluster]` table describes.
    Undescribed,
}

impl Place {
    /// Why a fault is impossible here, unless it has a reason of its own.
    pub(crate) fn refusal(self) -> &'static str {
        match self {
            Place::Maelstrom => "Maelstrom nodes have only partitions, kills, pauses and message faults",
            Place::External => "`cluster.control` has no commands for it; define a command fault instead",
            _ => "it is not supported here",
        }
    }
}

impl Definition {
    /// What most faults have in common. As it stands, it is a fault that is possible nowhere.
    pub(crate) const USUAL: Definition = Definition {
        name: "",
        selection: Selection::All,
        keys: &["targets", "roles", "max-duration"],
        modes: &[],
        check: |_| Ok(()),
        nodes_min: 1,
        targets: &Reach::ALL,
        draw: |drawer, _, _| unreachable!("`{}` is not drawn for targets", drawer.kind),
        plan: None,
        bound: |_, _, _| {},
        // The other nodes notice within so long that a node is dead.
        duration_ms_min: 1_500,
        needs_ms: |_| 0,
        can_be_short: true,
        disables_nodes: |_| true,
        deposes_leaders: false,
        ends_processes: false,
        promise: None,
        injection: Injection::Stop(|_| None),
        procedure: None,
        is_per_node: false,
        injected: |_, _| String::new(),
        healed: |_| String::new(),
        support: |place| Err(place.refusal()),
        without_namespaces: Ok(()),
        is_on_machines: true,
        remedy: "see the error",
        description: "",
        describe: |_| None,
        colours: None,
    };

    /// The definition of this fault's kind.
    pub fn of(fault: &Fault) -> &'static Definition {
        FaultKind::of(fault).definition()
    }

    /// The steps of this fault, if it has several.
    pub(crate) fn procedure_of(fault: &Fault) -> Option<&'static Procedure> {
        match fault.action {
            FaultAction::Membership { mode: None, .. } => None,
            _ => Definition::of(fault).procedure.as_ref(),
        }
    }

    /// Whether this fault goes from node to node, and so needs more time than others.
    pub fn has_steps(fault: &Fault) -> bool {
        Definition::procedure_of(fault).is_some()
    }

    /// Whether a fault replaces an earlier one of its kind on the same node, while both last.
    pub fn replaces_earlier(&self) -> bool {
        matches!(self.injection, Injection::Clock | Injection::Condition(_))
    }

    /// Whether its injection shows its effect. That of the others is counted when they are healed.
    pub fn hits_at_once(&self) -> bool {
        matches!(self.injection, Injection::Stop(_) | Injection::Commands)
    }
}

/// Refuses a share that is out of range.
pub(crate) fn check_percent(percent: u8) -> Result<(), String> {
    match percent {
        1..=100 => Ok(()),
        _ => Err(format!("{percent}% is not a valid percentage: use 1% to 100%")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::testing::{Trial, block_on, draw_options};
    use crate::{FaultKind, NemesisOptions, TimedFault};
    use elenchus_core::fault::FaultId;

    /// Some drawn faults of a kind.
    fn drawn(kind: &FaultKind) -> Vec<Fault> {
        let plan = |seed| {
            let mut options = draw_options(seed);
            options.faults = vec![kind.clone()];
            options.draw(&NemesisOptions::default(), true)
        };
        let faults: Vec<Fault> = (0..10).flat_map(plan).map(|TimedFault { fault, .. }| fault).collect();
        assert!(!faults.is_empty(), "{kind}");
        faults
    }

    #[test]
    fn every_definition_is_complete() {
        for kind in FaultKind::builtin() {
            let definition = kind.definition();
            assert_eq!(definition.name.parse(), Ok(kind.clone()), "its name is its own");
            assert!(!definition.description.is_empty() && definition.colours.is_some(), "{kind}");
            assert_eq!(definition.keys.contains(&"modes"), !definition.modes.is_empty(), "{kind}");
            let places = [Place::Simulation, Place::Bundled, Place::Hosts, Place::Compose, Place::Kubernetes];
            assert!(places.into_iter().any(|place| (definition.support)(place).is_ok()), "{kind}");
        }
    }

    #[test]
    fn every_drawn_fault_is_valid_and_survives_a_round_trip() {
        for kind in FaultKind::builtin() {
            for fault in drawn(&kind) {
                assert_eq!(fault.name(), kind.as_str());
                assert_eq!((kind.definition().check)(&fault), Ok(()), "{fault:?}");
                assert!(!crate::describe(&fault).is_empty(), "{fault:?}");
                let text = serde_json::to_string(&fault).expect("plain data");
                assert_eq!(serde_json::from_str::<Fault>(&text).expect("the same"), fault);
            }
        }
    }

    #[test]
    fn every_drawn_fault_is_injected_and_healed_with_a_proof() {
        for fault in FaultKind::builtin().flat_map(|kind| drawn(&kind)) {
            let trial = Trial::new();
            trial.cluster.set_leaders(&["n1"]);
            let injected = block_on(trial.nemesis.inject(&trial.cluster, FaultId(0), &fault));
            for proof in [injected.expect("it is possible"), trial.heal(0)] {
                assert!(!proof.text.is_empty() && !proof.text.ends_with(": "), "{fault:?}");
            }
            assert!(trial.cluster.is_healthy(), "{fault:?}");
        }
    }
}
