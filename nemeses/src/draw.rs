//! Draws one fault: the role that it aims at, its nodes, and its parameters within the campaign's bounds.

use crate::mix::Aim;
use crate::options::FaultSettings;
use crate::plan::{DrawOptions, Role};
use crate::target::minority;
use crate::{FaultKind, partition};
use elenchus_core::fault::{Cut, Fault, FaultAction};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

/// Draws the faults of one kind.
pub(crate) struct Drawer<'o> {
    pub kind: FaultKind,
    pub options: &'o DrawOptions,
    pub settings: &'o FaultSettings,
    pub rng: Rng,
    /// The modes that have not had their turn yet, so that a short trial has different ones.
    modes_left: Vec<&'static str>,
}

impl<'o> Drawer<'o> {
    pub fn new(kind: &FaultKind, options: &'o DrawOptions, settings: &'o FaultSettings) -> Drawer<'o> {
        let rng = options.seed.stream("nemesis").stream(kind.as_str()).rng();
        Drawer { kind: kind.clone(), options, settings, rng, modes_left: Vec::new() }
    }

    /// The fault at `now`, and how many nodes a majority has to do without while it lasts. `room`: how many more
    /// it can do without.
    pub fn draw(&mut self, aim: Aim, now: u64, room: usize) -> (Fault, usize) {
        let role = self.role(aim);
        let all = &self.options.nodes;
        let nodes = match role {
            Some(role) if !self.settings.roles.is_empty() => &role.nodes,
            _ if self.kind == FaultKind::Connections => &self.options.client_nodes,
            _ => all,
        };
        let (mut fault, load) = match aim {
            Aim::Shape(shape) => {
                let (fault, load) = limited(partition::draw(&mut self.rng, nodes, shape), nodes.len(), room);
                let mode = self.options.seed.stream("manner").nth(now);
                let resets = self.options.resets && mode.rng().chance(1, 4);
                (if resets { partition::with_resets(fault) } else { fault }, load)
            }
            Aim::Target(reach) => {
                let definition = self.kind.definition();
                let candidates = self.candidates(nodes);
                let fault = (definition.draw)(self, &candidates, reach);
                let load = if (definition.disables_nodes)(&fault) { reach.size(nodes.len()) } else { 0 };
                (fault, load)
            }
        };
        fault.roles.extend(role.map(|role| role.name.clone()));
        fault.files.clone_from(&self.settings.files);
        // One node of a role with three weighs as much as two of five.
        (fault, (load * all.len()).div_ceil(nodes.len()))
    }

    /// The nodes that a fault may affect. Damage adds up, so it stays on one minority.
    fn candidates(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let mut candidates = nodes.to_vec();
        if self.options.confines_damage && self.kind == FaultKind::Damage {
            self.options.seed.stream("damaged").rng().shuffle(&mut candidates);
            candidates.truncate(minority(nodes.len()).max(1));
        }
        candidates
    }

    /// One of the selected roles. A fault at the leaders always has one, because the leaders of all roles
    /// together may be a majority of the nodes.
    fn role(&mut self, aim: Aim) -> Option<&'o Role> {
        let selected = &self.settings.roles;
        let fits = |role: &&Role| match selected.is_empty() {
            true => aim.is_at_leaders() && role.has_leader,
            false => selected.contains(&role.name) && (role.has_leader || !aim.is_at_leaders()),
        };
        let roles: Vec<&Role> = self.options.roles.iter().filter(fits).collect();
        (!roles.is_empty()).then(|| *self.rng.pick(&roles))
    }

    /// The next of the selected modes.
    pub fn mode(&mut self) -> &'static str {
        if self.modes_left.is_empty() {
            let (known, selected) = (self.kind.modes(), &self.settings.modes);
            self.modes_left.extend(known.iter().filter(|mode| selected.iter().any(|word| word == *mode)));
            if self.modes_left.is_empty() {
                self.modes_left.extend(known);
            }
            self.rng.shuffle(&mut self.modes_left);
        }
        self.modes_left.pop().expect("only kinds with modes draw one")
    }
}

/// The same partition with its load. If there is no room for all companions of the leaders, some are left
/// out.
fn limited(mut fault: Fault, nodes: usize, room: usize) -> (Fault, usize) {
    let load = match &mut fault.action {
        FaultAction::Partition { cut: Cut::Primaries { companions }, .. } => {
            companions.truncate(room.saturating_sub(1));
            companions.len() + 1
        }
        FaultAction::Partition { shape, .. } => partition::load(*shape, nodes),
        _ => 0,
    };
    (fault, load)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::draw_options;
    use crate::{NemesisOptions, TimedFault};
    use elenchus_core::fault::{ClockFault, ConnectionFault, PacketFault, Target};
    use elenchus_core::process::NodeId;

    /// The faults of one kind in 100 plans. `pd` runs on three of five nodes and has a leader; `kv` runs on all.
    fn drawn(kind: &str, settings: &str) -> Vec<TimedFault> {
        let allowed: NemesisOptions = serde_json::from_str(&format!(r#"{{"{kind}": {settings}}}"#)).unwrap();
        let instances =
            ["n1/pd", "n2/pd", "n3/pd", "n1/kv", "n2/kv", "n3/kv", "n4/kv", "n5/kv"].map(NodeId::new);
        let plan = |seed| {
            let mut options = draw_options(seed);
            options.faults = vec![kind.parse().unwrap()];
            options.roles = vec![Role::of("pd", &instances, true), Role::of("kv", &instances, false)];
            options.client_nodes.truncate(2);
            options.draw(&allowed, true)
        };
        let faults: Vec<TimedFault> = (0..100).flat_map(plan).collect();
        assert!(faults.len() > 200, "{}", faults.len());
        faults
    }

    fn is_within(fault: &Fault, count: usize) -> bool {
        let nodes = NodeId::numbered(count);
        match (fault.nodes(), fault.partition()) {
            (Some(Target::Nodes(named)), _) => named.iter().all(|node| nodes.contains(node)),
            (_, Some((_, Cut::Links(links)))) => {
                links.iter().all(|link| nodes.contains(&link.from) && nodes.contains(&link.to))
            }
            _ => true,
        }
    }

    #[test]
    fn a_fault_at_a_role_chooses_among_the_nodes_that_run_it() {
        for kind in ["kill", "partition", "compact"] {
            for TimedFault { fault, .. } in drawn(kind, r#"{"roles": ["pd"]}"#) {
                assert!(fault.roles == ["pd"] && is_within(&fault, 3), "{fault:?}");
            }
        }
        assert!(drawn("connections", "{}").iter().all(|timed| is_within(&timed.fault, 2)));
    }

    #[test]
    fn a_majority_of_a_role_is_down_only_briefly() {
        let kills = drawn("kill", r#"{"roles": ["pd"], "targets": ["majority"]}"#);
        assert!(kills.iter().all(|timed| timed.lasts_ms <= 800));
    }

    #[test]
    fn a_fault_at_the_leaders_picks_a_role_that_has_one() {
        for (settings, otherwise) in [("{}", 0), (r#"{"roles": ["pd", "kv"]}"#, 1)] {
            for TimedFault { fault, .. } in drawn("pause", settings) {
                let fits = if fault.is_at_leaders() {
                    fault.roles == ["pd"]
                } else {
                    fault.roles.len() == otherwise
                };
                assert!(fits, "{fault:?}");
            }
        }
    }

    #[test]
    fn drawn_values_reach_their_bound_and_never_exceed_it() {
        let size = |timed: &TimedFault| match (timed.fault.mode(), timed.fault.mode(), timed.fault.mode()) {
            (Some(skew), _, _) => match skew {
                ClockFault::Bump { delta_ms } | ClockFault::Strobe { delta_ms, .. } => {
                    delta_ms.unsigned_abs()
                }
                ClockFault::Drift { rate_ppm } => rate_ppm.unsigned_abs() * timed.lasts_ms / 1_000_000,
            },
            (_, Some(packets), _) => match packets {
                PacketFault::Delay { ms, jitter_ms } => ms + jitter_ms,
                PacketFault::Reorder { ms, .. } => ms,
                PacketFault::Rate { .. } => 1_000,
                _ => 0,
            },
            (_, _, Some(ConnectionFault::DelayRequest { ms, .. })) => ms,
            (_, _, Some(_)) => u64::MAX,
            _ => timed.lasts_ms,
        };
        for (kind, settings, bound) in [
            ("clock", r#"{"max-skew": "250ms"}"#, 250),
            ("clock", r#"{"max-skew": "100ms"}"#, 100),
            ("packets", r#"{"max-delay": "30ms"}"#, 30),
            ("packets", r#"{"max-delay": "3s"}"#, 3_000),
            ("connections", r#"{"max-delay": "50ms", "modes": ["delay-request"]}"#, 50),
            ("partition", r#"{"max-duration": "700ms"}"#, 700),
        ] {
            let largest = drawn(kind, settings).iter().map(size).max().unwrap();
            assert!((bound * 9 / 10..=bound).contains(&largest), "{kind} {settings}: {largest}");
        }
    }
}
