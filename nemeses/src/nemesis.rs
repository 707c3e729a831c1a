//! Injects faults into a running cluster, many at a time, and heals each of them.
//!
//! Futures of this type may be dropped (a deadline has passed): what was begun stays recorded, and
//! [`Nemesis::heal`] or [`Nemesis::heal_all`] still undo it. An abandoned future must be dropped before its
//! fault is healed, or it may continue to inject afterwards.

use crate::kind::{Definition, Injection};
use crate::node_state::{Effect, Effects, NodeFault, NodeStates};
use crate::operator::{Operator, Procedure};
use crate::partition::{self, LinkCut};
use crate::{clock, command, target, wording};
use elenchus_core::cluster::{Cluster, FaultPhase};
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use futures_util::future::join_all;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// Injects and heals faults. Its methods may run concurrently; calls on one node are made one after the
/// other.
#[derive(Debug)]
pub struct Nemesis {
    nodes: NodeStates,
    in_force: RefCell<BTreeMap<FaultId, (Fault, Affected)>>,
    /// The phases of command faults during which their instances are down.
    restarts: Vec<(String, FaultPhase)>,
}

/// What a fault affects, recorded from before its injection until it is undone.
#[derive(Clone, Debug)]
enum Affected {
    Links(LinkCut),
    Nodes(Vec<NodeId>, NodeFault),
    /// The instances for which a command runs.
    Command(Vec<NodeId>),
    Steps(Vec<NodeId>, &'static Procedure),
}

impl Nemesis {
    /// A nemesis of these nodes, which run, are connected and have correct clocks.
    pub fn new(nodes: &[NodeId]) -> Nemesis {
        Nemesis { nodes: NodeStates::new(nodes), in_force: RefCell::default(), restarts: Vec::new() }
    }

    /// As [`Nemesis::new`], for all nodes and instances of a cluster.
    pub fn of(cluster: &dyn Cluster) -> Nemesis {
        Nemesis::new(&[cluster.nodes(), cluster.instances()].concat())
    }

    /// The same nemesis, which kills an instance before these phases of command faults and starts it afterwards.
    #[must_use]
    pub fn restarting(self, restarts: Vec<(String, FaultPhase)>) -> Nemesis {
        Nemesis { restarts, ..self }
    }

    /// Injects a fault and returns the proof of its effect. After an error it may be in force in part, and
    /// must be healed as well.
    pub async fn inject(&self, cluster: &dyn Cluster, id: FaultId, fault: &Fault) -> Result<Proof, Cause> {
        if self.in_force.borrow().contains_key(&id) {
            return Err(format!("fault {} is already active", id.0).into());
        }
        let affected = resolve(cluster, fault).await?;
        self.in_force.borrow_mut().insert(id, (fault.clone(), affected.clone()));
        let proof = match affected {
            Affected::Links(cut) => partition::inject(cluster, id, &cut).await?,
            Affected::Steps(targets, procedure) => {
                Operator::new(&self.nodes, cluster, id, fault, &targets).run(procedure.inject).await?
            }
            Affected::Nodes(nodes, node_fault) => {
                let effects = self.inject_into_nodes(cluster, id, &nodes, &node_fault).await?;
                proof(&effects, (Definition::of(fault).injected)(fault, &effects))
            }
            Affected::Command(instances) => {
                self.run_command(cluster, (id, fault.name(), FaultPhase::Inject), &instances).await?
            }
        };
        Ok(cluster.confirm(id, fault, FaultPhase::Inject, proof).await)
    }

    /// Undoes a fault as far as no other fault asks for the same, and returns the proof that it had an
    /// effect. If no such fault is in force, this does nothing. After an error it can be tried again.
    pub async fn heal(&self, cluster: &dyn Cluster, id: FaultId) -> Result<Proof, Cause> {
        let Some((fault, affected)) = self.in_force.borrow().get(&id).cloned() else {
            return Ok(Proof {
                nodes: vec![],
                links: vec![],
                hit: false,
                text: "the fault was not active".into(),
            });
        };
        let proof = match affected {
            Affected::Links(cut) => partition::heal(cluster, id, &cut).await?,
            Affected::Steps(targets, procedure) => {
                Operator::new(&self.nodes, cluster, id, &fault, &targets).run(procedure.heal).await?
            }
            Affected::Nodes(nodes, node_fault) => {
                let effects = self.heal_nodes(cluster, id, &nodes, &node_fault).await?;
                let fits = effects.iter().all(|(_, effect)| effect.last_reading.is_ok());
                let proof = proof(&effects, wording::each(&effects, Definition::of(&fault).healed));
                Proof { hit: proof.hit && fits, ..proof }
            }
            Affected::Command(instances) => {
                self.run_command(cluster, (id, fault.name(), FaultPhase::Heal), &instances).await?
            }
        };
        self.in_force.borrow_mut().remove(&id);
        Ok(cluster.confirm(id, &fault, FaultPhase::Heal, proof).await)
    }

    /// Undoes all faults at the end of a trial, also when some cannot be undone. Returns the result for each
    /// fault that was in force. Those that failed stay in force, and a second call tries them again.
    pub async fn heal_all(&self, cluster: &dyn Cluster) -> Vec<(FaultId, Result<Proof, Cause>)> {
        let ids = self.in_force();
        let proofs = join_all(ids.iter().map(|&id| self.heal(cluster, id))).await;
        // An abandoned injection may have left a node in another state than the one recorded, though its
        // fault is healed.
        join_all(self.nodes.names().map(|node| self.nodes.reconcile(cluster, node))).await;
        ids.into_iter().zip(proofs).collect()
    }

    /// The faults that are in force, completely or in part.
    pub fn in_force(&self) -> Vec<FaultId> {
        self.in_force.borrow().keys().copied().collect()
    }

    async fn run_command(
        &self,
        cluster: &dyn Cluster,
        step @ (_, name, phase): (FaultId, &str, FaultPhase),
        instances: &[NodeId],
    ) -> Result<Proof, Cause> {
        let restarts = self.restarts.iter().any(|restart| restart.0 == name && restart.1 == phase);
        let run = |instance| command::run((&self.nodes, cluster), step, instance, restarts);
        collect(instances, join_all(instances.iter().map(run)).await).map(command::proof)
    }

    async fn inject_into_nodes(
        &self,
        cluster: &dyn Cluster,
        id: FaultId,
        nodes: &[NodeId],
        fault: &NodeFault,
    ) -> Result<Vec<(NodeId, Effect)>, Cause> {
        let inject = |node| async move {
            let mut effect = self.nodes.add(cluster, node, id, fault).await?;
            if let NodeFault::Clock(skew) = fault {
                clock::confirm_injection(&self.nodes, cluster, node, (id, skew), &mut effect).await?;
            }
            Ok(effect)
        };
        collect(nodes, join_all(nodes.iter().map(inject)).await)
    }

    async fn heal_nodes(
        &self,
        cluster: &dyn Cluster,
        id: FaultId,
        nodes: &[NodeId],
        fault: &NodeFault,
    ) -> Result<Vec<(NodeId, Effect)>, Cause> {
        // A start may take minutes. These faults reach the new process only after that, when their time is over.
        let awaits_start = matches!(fault, NodeFault::Clock(_) | NodeFault::Pause);
        let too_late =
            &Vec::from_iter(nodes.iter().filter(|node| awaits_start && self.nodes.is_starting(node)));
        let readings = match fault {
            NodeFault::Clock(skew) => clock::last_readings(&self.nodes, cluster, nodes, (id, skew)).await,
            _ => vec![Ok(None); nodes.len()],
        };
        let heal = |(node, last_reading)| async move {
            let mut effect = self.nodes.remove(cluster, node, id).await?;
            effect.last_reading = last_reading;
            effect.hit &= !too_late.contains(&node);
            clock::confirm_correction(&self.nodes, cluster, node, &mut effect).await?;
            Ok(effect)
        };
        collect(nodes, join_all(nodes.iter().zip(readings).map(heal)).await)
    }
}

/// The links or nodes that a fault affects: leaders are looked up now.
async fn resolve(cluster: &dyn Cluster, fault: &Fault) -> Result<Affected, Cause> {
    if let Some(((_, cut), mode)) = fault.partition().zip(fault.mode()) {
        return Ok(Affected::Links(partition::resolve(cluster, cut, mode, &fault.roles).await?));
    }
    let unknown = || Cause::from(format!("the nemesis does not support the fault `{}`", fault.name()));
    let instances = target::instances(cluster, fault.nodes().ok_or_else(unknown)?, &fault.roles).await?;
    if let Some(procedure) = Definition::procedure_of(fault) {
        return Ok(Affected::Steps(instances, procedure));
    }
    let definition = Definition::of(fault);
    let node_fault = match &definition.injection {
        Injection::Links => None,
        Injection::Commands => return Ok(Affected::Command(instances)),
        Injection::Stop(node_fault) => node_fault(fault),
        Injection::Clock => fault.mode().map(NodeFault::Clock),
        Injection::Condition(condition) => Some(NodeFault::Condition(condition, fault.clone())),
    };
    let affected = if definition.is_per_node { target::nodes_of(&instances) } else { instances };
    Ok(Affected::Nodes(affected, node_fault.ok_or_else(unknown)?))
}

/// All results, or an error that names every node that failed.
fn collect<T>(nodes: &[NodeId], results: Vec<Result<T, Cause>>) -> Result<Vec<(NodeId, T)>, Cause> {
    let mut effects = Vec::new();
    let mut errors = Vec::new();
    for (node, result) in nodes.iter().zip(results) {
        match result {
            Ok(effect) => effects.push((node.clone(), effect)),
            Err(cause) => errors.push(format!("{node}: {cause}")),
        }
    }
    if errors.is_empty() { Ok(effects) } else { Err(errors.join("; ").into()) }
}

fn proof(effects: &Effects, text: String) -> Proof {
    let nodes = effects.iter().map(|(node, _)| node.clone()).collect();
    Proof { nodes, links: Vec::new(), hit: effects.iter().any(|(_, effect)| effect.hit), text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DOWN, Trial, UP, clock_jump, cut_links, kill, nodes, packet_fault, pause};
    use crate::{kill, pause};
    use elenchus_core::fault::{DiskFault, FaultAction, Limit, Loss, PacketFault, Shape, Target};
    use std::task::{Context, Waker};

    #[test]
    fn leaders_are_looked_up_when_the_fault_is_injected() {
        let trial = Trial::new();
        trial.cluster.set_leaders(&["n4"]);
        let proof = trial.inject(0, &FaultAction::Kill { nodes: Target::Primaries }.into());
        assert_eq!((target::names(&proof.nodes).as_str(), proof.hit), ("n4", true));
        trial.cluster.set_leaders(&["n2"]);
        assert_eq!(
            target::names(&trial.heal(0).nodes),
            "n4",
            "the injected nodes are healed, not the present leader"
        );
        trial.cluster.set_leaders(&[]);
        let no_leader = trial.try_inject(1, &FaultAction::Pause { nodes: Target::Primaries }.into());
        assert_eq!(no_leader, Err("no node reports that it is the leader".into()));
        trial.heal(1);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn kills_and_pauses_are_proven_at_once_and_undone() {
        let trial = Trial::new();
        let killed = trial.inject(0, &kill(&["n1", "n3"]));
        assert_eq!((killed.hit, killed.text.as_str()), (true, "n1, n3: process gone"));
        assert_eq!((trial.cluster.node("n1"), trial.cluster.node("n2")), (DOWN, UP));
        let paused = trial.inject(1, &pause(&["n2"]));
        assert_eq!((paused.hit, paused.text.as_str()), (true, "n2: paused"));
        assert_eq!(trial.heal(0).text, "n1: restarted; n3: restarted");
        assert_eq!(trial.heal(1).text, "n2: resumed");
        assert!(trial.cluster.is_healthy());
        assert_eq!(trial.nemesis.in_force(), []);
    }

    #[test]
    fn conditions_are_proven_when_they_heal() {
        let cases = [
            (packet_fault(&["n2"], PacketFault::Loss { percent: 20 }), "n2: 1,204 packets were affected"),
            (
                FaultAction::Disk { nodes: nodes(&["n2"]), ailment: DiskFault::SlowSync { ms: 9 } }.into(),
                "n2: 1,204 calls were affected",
            ),
            (
                FaultAction::Resources { nodes: nodes(&["n2"]), limit: Limit::Cpu { percent: 5 } }.into(),
                "n2: the limit was reached 1,204 times",
            ),
        ];
        for (fault, text) in cases {
            let trial = Trial::new();
            trial.cluster.affected.set(1204);
            assert!(!trial.inject(0, &fault).hit, "{fault:?}");
            assert!(!trial.cluster.is_healthy());
            let healed = trial.heal(0);
            assert_eq!((healed.hit, healed.text.as_str()), (true, text));
            assert!(trial.cluster.is_healthy());
            trial.cluster.affected.set(0);
            trial.inject(1, &fault);
            assert!(!trial.heal(1).hit, "nothing was affected by {fault:?}");
        }
    }

    #[test]
    fn a_proof_names_the_processes_that_were_killed_or_stopped() {
        let trial = Trial::new();
        let counts = [("postgres".to_owned(), 6), ("sh".to_owned(), 1)];
        *trial.cluster.processes.borrow_mut() = Some(counts.into());
        assert_eq!(trial.inject(0, &kill(&["n1", "n2"])).text, "n1, n2: process gone: postgres (6), sh");
        assert_eq!(trial.inject(1, &pause(&["n3"])).text, "n3: paused: postgres (6), sh");
        let power = Fault::from(FaultAction::Power { nodes: nodes(&["n4"]), loss: Loss::Unsynced });
        let proof = trial.inject(2, &power);
        assert!(proof.hit && proof.text.ends_with("; killed: postgres (6), sh"), "{}", proof.text);
        trial.heal_all();
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_failed_injection_is_reported_and_can_be_healed() {
        let trial = Trial::new();
        trial.cluster.fail("kill n3");
        let error = trial.try_inject(0, &kill(&["n1", "n3"])).expect_err("n3 cannot be killed");
        assert_eq!(error.0, "n3: cannot kill n3");
        assert_eq!(trial.cluster.node("n1"), DOWN);
        let healed = trial.heal(0);
        assert!(healed.hit, "n1 was killed");
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_fault_stays_in_force_until_it_is_healed() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1", "n2"]));
        trial.cluster.fail("start n2");
        assert_eq!(trial.try_heal(0), Err("n2: cannot start n2".into()));
        assert_eq!(
            (trial.cluster.node("n1"), trial.cluster.node("n2")),
            (UP, DOWN),
            "the other node is healed"
        );
        assert_eq!(trial.nemesis.in_force(), [FaultId(0)]);
        trial.cluster.recover();
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_fault_that_could_not_be_healed_does_not_prevent_healing_another() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1"]));
        trial.cluster.fail("start n1");
        assert!(trial.try_heal(0).is_err());
        trial.cluster.recover();
        trial.inject(1, &kill(&["n1"]));
        trial.heal(1);
        assert_eq!(trial.cluster.node("n1"), UP, "fault 0 is over, though its healing failed");
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_node_that_hangs_does_not_delay_the_others() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1", "n2", "n3"]));
        trial.cluster.hang("start n1");
        let mut heal = Box::pin(trial.nemesis.heal(&trial.cluster, FaultId(0)));
        for _ in 0..20 {
            assert!(heal.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        }
        drop(heal);
        assert_eq!(["n1", "n2", "n3"].map(|n| trial.cluster.node(n)), [DOWN, UP, UP]);
        trial.cluster.recover();
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn an_abandoned_injection_can_be_healed() {
        for (call, fault) in [
            ("kill n2", kill(&["n1", "n2"])),
            ("pause n2", pause(&["n1", "n2"])),
            ("skew n2", clock_jump(&["n1", "n2"], 900)),
            ("cut 0", cut_links(&[("n1", "n2")])),
        ] {
            let trial = Trial::new();
            trial.cluster.hang(call);
            trial.abandon(0, &fault);
            trial.cluster.recover();
            assert_eq!(trial.nemesis.in_force(), [FaultId(0)], "{call}");
            trial.heal(0);
            assert!(trial.cluster.is_healthy(), "{call}: {:?}", trial.cluster.states);
            assert_eq!(trial.nemesis.in_force(), []);
        }
    }

    #[test]
    fn heal_all_heals_every_fault_and_can_be_repeated() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1", "n2"]));
        trial.inject(1, &pause(&["n2", "n3"]));
        trial.inject(2, &clock_jump(&["n1", "n3", "n4"], 60_000));
        trial.inject(3, &cut_links(&[("n1", "n5")]));
        trial.cluster.fail("resume n3");
        let first = trial.heal_all();
        assert_eq!(
            first.iter().map(|(id, result)| (id.0, result.is_ok())).collect::<Vec<_>>(),
            [(0, true), (1, false), (2, true), (3, true)]
        );
        assert_eq!(trial.nemesis.in_force(), [FaultId(1)]);
        trial.cluster.recover();
        assert!(trial.heal_all().iter().all(|(_, result)| result.is_ok()));
        assert!(trial.cluster.is_healthy(), "{:?}", trial.cluster.states);
        trial.cluster.calls();
        assert_eq!(trial.heal_all(), []);
        assert_eq!(trial.cluster.calls(), Vec::<String>::new(), "nothing is left to do");
    }

    #[test]
    fn healing_an_unknown_fault_does_nothing() {
        let trial = Trial::new();
        assert!(!trial.heal(9).hit);
        trial.inject(0, &kill(&["n1"]));
        trial.heal(0);
        trial.cluster.calls();
        trial.heal(0);
        assert_eq!(trial.cluster.calls(), Vec::<String>::new());
    }

    #[test]
    fn unknown_nodes_and_reused_ids_are_refused() {
        let trial = Trial::new();
        assert_eq!(trial.try_inject(0, &kill(&["n9"])), Err("n9 is not a node of this cluster".into()));
        assert!(trial.try_inject(0, &cut_links(&[("n1", "n9")])).is_err());
        trial.inject(0, &kill(&["n1"]));
        assert!(trial.try_inject(0, &kill(&["n2"])).is_err());
        assert_eq!(trial.cluster.node("n2"), UP);
    }

    #[test]
    fn faults_in_any_order_can_all_be_healed() {
        use elenchus_core::random::Seed;
        for seed in 0..300 {
            let (trial, mut rng) = (Trial::new(), Seed(seed).rng());
            let all = NodeId::numbered(5);
            let mut open: Vec<u32> = Vec::new();
            for id in 0..30 {
                let (kinds, reach) = (
                    rng.below(4),
                    *rng.pick(&[target::Reach::One, target::Reach::Minority, target::Reach::All]),
                );
                let fault = match kinds {
                    0 => kill::draw(&mut rng, &all, reach),
                    1 => pause::draw(&mut rng, &all, reach),
                    2 => clock::draw(&mut rng, &all, reach),
                    _ => partition::draw(&mut rng, &all, Shape::Halves),
                };
                if rng.chance(1, 5) {
                    let call = format!(
                        "{} n{}",
                        rng.pick(&["kill", "start", "pause", "resume", "skew", "correct"]),
                        1 + rng.below(5)
                    );
                    trial.cluster.fail(&call);
                }
                let _ = trial.try_inject(id, &fault);
                open.push(id);
                while !open.is_empty() && rng.chance(1, 2) {
                    let healed = open.swap_remove(rng.below(open.len() as u64) as usize);
                    let _ = trial.try_heal(healed);
                }
                if rng.chance(1, 3) {
                    trial.cluster.recover();
                }
            }
            trial.cluster.recover();
            assert!(trial.heal_all().iter().all(|(_, result)| result.is_ok()), "seed {seed}");
            assert!(trial.cluster.is_healthy(), "seed {seed}: {:?}", trial.cluster.states);
        }
    }
}
