//! Runs the commands of the faults that a campaign defines.

use super::proof::{self, PAUSE};
use super::{Place, Undo, UndoJournal};
use crate::plan::hosts::accesses;
use crate::plan::{CommandFault, TrialSpec};
use crate::run::private_tmp;
use elenchus_core::cluster::FaultPhase;
use elenchus_core::fault::{FaultId, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::NOT_RUNNING;
use elenchus_host::kubernetes::PodMachines;
use elenchus_host::sidecar::Command;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::command::{UserCommand, one_line};
use futures_util::future::join_all;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// How many characters of a successful command's output its proof shows.
const SHOWN_MAX: usize = 200;
/// How long after the call a command may begin in a pod.
const EXEC_DELAY: Duration = Duration::from_secs(2);

/// The command faults of a trial.
pub(crate) struct CommandFaults {
    definitions: BTreeMap<String, CommandFault>,
    system: Rc<DescribedSystem>,
    journal: Rc<UndoJournal>,
    /// Where `elenchus heal` must run the commands of each node.
    places: BTreeMap<NodeId, Place>,
    /// The pods, whose sidecars run those commands if the lease expires.
    lease: Option<Rc<PodMachines>>,
    /// For each of those: until when its `inject` may run. A command in a pod goes on without its caller.
    injecting: RefCell<BTreeMap<String, Instant>>,
    /// What gives those commands the private `/tmp` of their instance.
    prefixes: BTreeMap<NodeId, Vec<String>>,
    /// The faults whose `heal` could not run, because their container was down or paused.
    deferred: RefCell<BTreeSet<(FaultId, String, NodeId)>>,
    /// For each lasting fault and instance that it has affected: whether its proof failed beforehand, for each injection
    /// that is not healed yet.
    failed_before: RefCell<BTreeMap<(String, NodeId), Injections>>,
}

type Injections = BTreeMap<FaultId, bool>;

impl CommandFaults {
    /// The command faults of this plan.
    pub fn new(
        plan: &TrialSpec,
        system: Rc<DescribedSystem>,
        journal: Rc<UndoJournal>,
    ) -> Result<Self, String> {
        let can = plan.testbed().can();
        let places = match plan.cluster.as_ref().filter(|_| can.ssh) {
            Some(cluster) => {
                let sudo = cluster.ssh.as_ref().is_some_and(|ssh| ssh.sudo);
                let accesses = accesses(cluster, &plan.nodes)?.into_iter();
                accesses
                    .map(|access| (access.node.clone(), Place::Host { access: access.into(), sudo }))
                    .collect()
            }
            None => {
                let place = if can.local_processes { Place::TrialNetwork } else { Place::ThisMachine };
                plan.nodes.iter().map(|node| (node.clone(), place.clone())).collect()
            }
        };
        let prefixes = private_tmp::journal_prefixes(plan, &*system)?;
        Ok(CommandFaults {
            definitions: plan.command_faults.clone(),
            system,
            journal,
            places,
            lease: None,
            injecting: RefCell::default(),
            prefixes,
            deferred: RefCell::default(),
            failed_before: RefCell::default(),
        })
    }

    /// The same faults, whose nodes are in these places.
    pub fn with_places(self, places: Vec<(NodeId, Place)>) -> Self {
        CommandFaults { places: places.into_iter().collect(), ..self }
    }

    /// The same faults, which these pods heal by themselves if the controller is gone.
    pub fn with_lease(self, pods: Rc<PodMachines>) -> Self {
        CommandFaults { lease: Some(pods), ..self }
    }

    /// Has the pod run `undo` if the lease expires. `is_injecting`: only after the `inject` that is about to begin.
    async fn arm(&self, instance: &NodeId, undo: &Undo, is_injecting: bool) -> Result<(), Cause> {
        let Some(pods) = &self.lease else { return Ok(()) };
        let ((argv, env), limit) = (undo.command.resolved(undo.limit.0)?, undo.limit.0);
        let delay = if is_injecting { limit + EXEC_DELAY } else { Duration::ZERO };
        self.injecting.borrow_mut().insert(undo.description.clone(), Instant::now() + delay);
        pods.undo_on_expiry(instance, &undo.description, Some(Command { argv, env, delay, limit })).await
    }

    async fn close(&self, instance: &NodeId, description: &str) -> Result<(), Cause> {
        self.journal.close(description)?;
        let Some(pods) = &self.lease else { return Ok(()) };
        pods.undo_on_expiry(instance, description, None).await
    }

    /// The phases during which instances are down, by fault.
    pub fn restarts(&self) -> Vec<(String, FaultPhase)> {
        let definitions = self.definitions.iter();
        definitions.flat_map(|(name, fault)| fault.restarts().map(|phase| (name.clone(), phase))).collect()
    }

    /// As [`Cluster::run_command`](elenchus_core::cluster::Cluster::run_command).
    pub async fn run(
        &self,
        id: FaultId,
        name: &str,
        instance: &NodeId,
        phase: FaultPhase,
    ) -> Result<Proof, Cause> {
        let fault = self.definitions.get(name).ok_or_else(|| format!("the plan does not define `{name}`"))?;
        let description = format!("heal {name} (fault {}) on {instance}", id.0);
        let proof = |hit, text| Proof { nodes: vec![instance.clone()], links: Vec::new(), hit, text };
        if phase == FaultPhase::Inject {
            let mut recorded = None;
            if let Some(heal) = &fault.heal {
                let prefix = self.prefixes.get(instance).map_or(&[][..], Vec::as_slice);
                let undo = Undo {
                    description: description.clone(),
                    command: self.system.invocation(heal, instance, &[], &fault.env)?.prefixed(prefix),
                    directory: self.system.machine(instance).1.into(),
                    limit: fault.timeout,
                    place: self
                        .places
                        .get(instance)
                        .or(self.places.get(&instance.node()))
                        .cloned()
                        .ok_or("its host is unknown")?,
                };
                self.journal.record(undo.clone())?;
                self.arm(instance, recorded.insert(undo), true).await?;
            }
            let ran = self.command(fault, ("inject", &fault.inject), instance, fault.timeout.0).await;
            if let Some(undo) = &recorded {
                self.arm(instance, undo, false).await?;
            }
            return match ran {
                Err(why) if why.0.ends_with(NOT_RUNNING) => {
                    self.close(instance, &description).await.map(|()| proof(false, NOT_RUNNING.into()))
                }
                ran => Ok(proof(fault.proof.is_none(), ran?)),
            };
        }
        if let Some(active) = self.failed_before.borrow_mut().get_mut(&(name.into(), instance.clone())) {
            active.remove(&id);
        }
        // Without an entry, `inject` never ran here or an earlier attempt has healed it.
        let Some(heal) = fault.heal.as_ref().filter(|_| self.journal.is_pending(&description)) else {
            return Ok(proof(false, "nothing to undo".into()));
        };
        let injecting = self.injecting.borrow_mut().remove(&description);
        if let Some(until) = injecting {
            sleep_until(until).await;
        }
        match self.command(fault, ("heal", heal), instance, fault.timeout.0).await {
            Err(why) if why.0.ends_with(NOT_RUNNING) => {
                self.deferred.borrow_mut().insert((id, name.to_owned(), instance.clone()));
                Ok(proof(false, format!("{NOT_RUNNING}; `heal` runs as soon as it does")))
            }
            ran => {
                let text = ran?;
                self.close(instance, &description).await.map(|()| proof(false, text))
            }
        }
    }

    /// Runs the `heal` commands that have waited for this container, which runs again.
    pub async fn catch_up(&self, instance: &NodeId) -> Result<(), Cause> {
        // A command that has succeeded is no longer pending in the journal, and does not run again.
        let deferred = self.deferred.borrow().clone();
        for (id, name, _) in deferred.iter().filter(|(.., of)| of == instance) {
            self.run(*id, name, instance, FaultPhase::Heal).await.map_err(|why| format!("{name}: {why}"))?;
        }
        Ok(())
    }

    /// Runs the `proof` command of a lasting fault that is about to be injected. A fault without `heal` is exempt: its
    /// proof may still hold from the last injection, or need what `inject` leaves behind.
    pub async fn try_proof(&self, id: FaultId, name: &str, instance: &NodeId) {
        let Some(fault) = self.definitions.get(name).filter(|fault| fault.heal.is_some()) else { return };
        let Some(command) = &fault.proof else { return };
        let key = (name.to_owned(), instance.clone());
        let earlier = self.failed_before.borrow().get(&key).map(|active| active.values().next().copied());
        let fails = match earlier {
            // The same fault is in force here, so its proof holds for a reason.
            Some(Some(failed)) => failed,
            _ => {
                let run = async || self.command(fault, ("proof", command), instance, fault.timeout.0).await;
                proof::fails(earlier.is_some(), run).await
            }
        };
        self.failed_before.borrow_mut().entry(key).or_default().insert(id, fails);
    }

    /// Runs the `proof` command of a fault that was just injected, if it has one.
    pub async fn prove(&self, id: FaultId, name: &str, mut proof: Proof) -> Proof {
        let Some(fault) = self.definitions.get(name) else { return proof };
        let Some(command) = &fault.proof else { return proof };
        let prove = async |instance: &NodeId| {
            let key = (name.to_owned(), instance.clone());
            let failed = self.failed_before.borrow().get(&key).and_then(|active| active.get(&id).copied());
            match failed {
                Some(false) => Err(proof::succeeded_early("proof", "inject").into()),
                _ => self.retry(fault, command, instance).await,
            }
        };
        let results = join_all(proof.nodes.iter().map(prove)).await;
        for (instance, result) in proof.nodes.iter().zip(results) {
            proof.hit |= result.is_ok();
            proof.text += &format!("; {instance}: {}", result.unwrap_or_else(|why| why.to_string()));
        }
        proof
    }

    /// Repeats a proof until it succeeds or the time is over: the effect of a command may take a while.
    async fn retry(
        &self,
        fault: &CommandFault,
        command: &UserCommand,
        instance: &NodeId,
    ) -> Result<String, Cause> {
        let deadline = Instant::now() + fault.timeout.0;
        let mut result = self.command(fault, ("proof", command), instance, fault.timeout.0).await;
        while result.is_err() && Instant::now() + PAUSE < deadline {
            sleep(PAUSE).await;
            let left = deadline.saturating_duration_since(Instant::now());
            let again = self.command(fault, ("proof", command), instance, left).await;
            // An attempt that the deadline cut short says less than the one before it.
            if again.is_ok() || Instant::now() < deadline {
                result = again;
            }
        }
        result
    }

    /// Runs one command. Both results are sentences with its output.
    async fn command(
        &self,
        fault: &CommandFault,
        (key, command): (&str, &UserCommand),
        instance: &NodeId,
        limit: Duration,
    ) -> Result<String, Cause> {
        let (host, directory) = self.system.machine(instance);
        let ran =
            self.system.invocation(command, instance, &[], &fault.env)?.run(&*host, directory, limit).await;
        Ok(match one_line(&ran.map_err(|why| format!("`{key}` failed: {why}"))?, SHOWN_MAX) {
            output if output.is_empty() => format!("`{key}` succeeded"),
            output => format!("`{key}` succeeded: {output}"),
        })
    }
}
