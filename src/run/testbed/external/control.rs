//! Injects faults into an external cluster with the commands of `[cluster.control]`.
//!
//! The journal is the state: a node counts as killed while `start` is pending for it. An undo command
//! therefore runs only after its fault's command was tried, and also if that one failed.

use super::evidence::{Evidence, Seen};
use super::observe::{ClockReading, Health, Observer};
use crate::run::commands::{Place, Undo, UndoJournal, proof};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{FaultPhase, HeldBack};
use elenchus_core::fault::{ClockFault, Fault, FaultId, Link, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use elenchus_host::local::{Exits, Spawn};
use elenchus_host::machines::{Machines, NodeAction, NodeEffect};
use elenchus_systems::described::command::Invocation;
use elenchus_systems::described::description::{ClusterDescription, Control};
use elenchus_systems::described::{DescribedSystem, LocalHost};
use futures_util::future::join_all;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::SystemTime;
use tokio::sync::{Mutex, Semaphore};

/// The machines of an external cluster, as far as its campaign has commands for them.
pub(super) struct ExternalMachines {
    description: ClusterDescription,
    control: Control,
    system: Rc<DescribedSystem>,
    nodes: Vec<NodeId>,
    directory: PathBuf,
    journal: Rc<UndoJournal>,
    running: Semaphore,
    partitions: RefCell<BTreeMap<FaultId, Partition>>,
    /// The links whose `cut` has succeeded. Locked while any link changes.
    cut: Mutex<BTreeSet<Link>>,
    /// For each link that was ever cut, whether `proof.cut` failed before its latest `cut`.
    failed_before: RefCell<BTreeMap<Link, bool>>,
    evidence: Evidence,
}

struct Partition {
    links: Vec<Link>,
    /// What is still to be checked before the links are reconnected.
    check: Option<LastCheck>,
}

enum LastCheck {
    Proof,
    /// Whether the probes show a change since this state before the cut.
    Probes(Health),
}

/// What a command acts on.
struct Subject<'s> {
    /// The node whose values the usual placeholders have.
    node: &'s NodeId,
    name: String,
    placeholders: Vec<(String, String)>,
}

impl<'s> From<&'s NodeId> for Subject<'s> {
    fn from(node: &'s NodeId) -> Subject<'s> {
        Subject { node, name: node.to_string(), placeholders: Vec::new() }
    }
}

impl Subject<'_> {
    /// The description of a command for it, in errors and in the journal.
    fn describe(&self, key: &str) -> String {
        format!("{key} {}", self.name)
    }
}

impl ExternalMachines {
    pub fn new(
        description: ClusterDescription,
        system: Rc<DescribedSystem>,
        nodes: &[NodeId],
        journal: Rc<UndoJournal>,
    ) -> ExternalMachines {
        ExternalMachines {
            control: description.control.clone().unwrap_or_default(),
            system,
            nodes: nodes.to_vec(),
            // A campaign that was not read from a file has no directory.
            directory: std::env::current_dir().unwrap_or_default().join(&description.campaign),
            description,
            journal,
            running: Semaphore::new(Control::CONCURRENCY),
            partitions: RefCell::default(),
            cut: Mutex::default(),
            failed_before: RefCell::default(),
            evidence: Evidence::default(),
        }
    }

    fn observer(&self) -> Observer<'_> {
        Observer { description: &self.description, system: &self.system }
    }

    fn link<'s>(&self, link: &'s Link) -> Subject<'s> {
        let end = |node| (node, 1 + self.nodes.iter().take_while(|other| *other != node).count());
        let placeholders = self.description.link_placeholders(end(&link.from), end(&link.to));
        Subject { node: &link.from, name: format!("{} → {}", link.from, link.to), placeholders }
    }

    fn invocation(&self, key: &str, subject: &Subject<'_>) -> Result<Invocation, Cause> {
        let command = self.control.commands().find(|(given, _)| *given == key);
        let (_, command) = command.ok_or_else(|| format!("[cluster.control] has no `{key}`"))?;
        let extra: Vec<(&str, &str)> =
            subject.placeholders.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        self.system.invocation(command, subject.node, &extra, &self.control.env)
    }

    async fn run(&self, key: &str, subject: &Subject<'_>) -> Result<String, Cause> {
        let command = self.invocation(key, subject)?;
        let _permit = self.running.acquire().await;
        let ran = command.run(&LocalHost, &self.directory, self.control.timeout()).await;
        ran.map_err(|why| format!("{}: {why}", subject.describe(key)).into())
    }

    /// Runs a fault's command, once the command that undoes it is in the journal.
    async fn inject(&self, key: &str, undo: &str, subject: &Subject<'_>) -> Result<(), Cause> {
        self.journal.record(Undo {
            description: subject.describe(undo),
            command: self.invocation(undo, subject)?,
            directory: self.directory.clone(),
            limit: Span(self.control.timeout()),
            place: Place::ThisMachine,
        })?;
        self.run(key, subject).await.map(drop)
    }

    async fn undo(&self, key: &str, subject: &Subject<'_>) -> Result<(), Cause> {
        let _permit = self.running.acquire().await;
        self.journal.undo(&subject.describe(key)).await
    }

    async fn undo_on_node(&self, key: &str, node: &NodeId) -> Result<(), Cause> {
        if self.is_pending(key, node) {
            self.undo(key, &node.into()).await?;
            self.evidence.changed(node);
        }
        Ok(())
    }

    fn is_pending(&self, key: &str, node: &NodeId) -> bool {
        self.journal.is_pending(&Subject::from(node).describe(key))
    }

    fn is_stopped(&self, node: &NodeId) -> bool {
        self.is_pending("start", node) || self.is_pending("resume", node)
    }

    /// Kills or pauses a node, and looks whether that had an effect.
    async fn stop(&self, key: &'static str, undo: &str, node: &NodeId) -> Result<(), Cause> {
        let (subject, proof) = (Subject::from(node), format!("proof.{key}"));
        let has_proof = self.control.commands().any(|(given, _)| given == proof);
        let answered = if has_proof { Vec::new() } else { self.observer().answered(node).await };
        let run_proof = async || self.run(&proof, &subject).await;
        let is_early = has_proof && !proof::fails(self.evidence.had_fault(node), run_proof).await;
        self.inject(key, undo, &subject).await?;
        let seen = match has_proof {
            true if is_early => Seen::miss(proof::succeeded_early(&proof, key)),
            true => Seen::of_proof(self.run(&proof, &subject).await),
            false => self.observer().stopped_answering(node, &answered).await,
        };
        self.evidence.saw(key, node, seen);
        Ok(())
    }

    async fn set_clock(&self, node: &NodeId, offset_ms: i64) -> Result<(), Cause> {
        let subject = Subject { placeholders: Control::clock_placeholders(offset_ms), ..node.into() };
        let read = async || {
            let began = SystemTime::now();
            ClockReading::parse(&self.run("read-clock", &subject).await?, began, SystemTime::now())
        };
        let before = read().await?;
        self.inject("set-clock", "reset-clock", &subject).await?;
        let seen = match read().await {
            Ok(after) => after.moved_from(before, offset_ms),
            Err(why) => Seen::miss(why.to_string()),
        };
        self.evidence.saw("clock", node, seen);
        Ok(())
    }

    async fn cut_links(&self, id: FaultId, links: &[Link]) -> Result<(), Cause> {
        self.partitions.borrow_mut().insert(id, Partition { links: links.to_vec(), check: None });
        let check = match self.control.proof.cut {
            Some(_) => LastCheck::Proof,
            None => LastCheck::Probes(self.health().await),
        };
        let mut cut = self.cut.lock().await;
        let new: BTreeSet<&Link> = links.iter().filter(|link| !cut.contains(link)).collect();
        if matches!(check, LastCheck::Proof) {
            // Before any of them is cut: a connection needs both directions.
            join_all(new.iter().map(|link| self.try_proof(link))).await;
        }
        let inject = async |link| self.inject("cut", "reconnect", &self.link(link)).await;
        let results = join_all(new.iter().copied().map(inject)).await;
        cut.extend(new.iter().zip(&results).filter(|(_, ran)| ran.is_ok()).map(|(link, _)| (*link).clone()));
        drop(cut);
        first_error(results)?;
        let seen = match check {
            LastCheck::Proof => self.prove_links(links).await,
            LastCheck::Probes(_) => Seen::miss("the probes are compared before it heals"),
        };
        if let Some(partition) = self.partitions.borrow_mut().get_mut(&id) {
            partition.check = (!seen.hit).then_some(check);
        }
        self.evidence.saw_partition(id, seen);
        Ok(())
    }

    async fn reconnect_links(&self, id: FaultId) -> Result<(), Cause> {
        let take = |partition: &mut Partition| (partition.links.clone(), partition.check.take());
        let Some((links, check)) = self.partitions.borrow_mut().get_mut(&id).map(take) else { return Ok(()) };
        match check {
            None => {}
            Some(LastCheck::Proof) => self.evidence.saw_partition(id, self.prove_links(&links).await),
            Some(LastCheck::Probes(before)) => {
                let now = self.health().await;
                let has_other_fault = |node: &NodeId| {
                    self.is_stopped(node)
                        || self.is_pending("reset-clock", node)
                        || self.evidence.was_affected(node, before.at)
                };
                let affected: Vec<&NodeId> = self.nodes.iter().filter(|node| has_other_fault(node)).collect();
                self.evidence.saw_partition(id, now.changed_by(&links, &before, &affected));
            }
        }
        let mut cut = self.cut.lock().await;
        let is_shared = |link: &Link| {
            self.partitions.borrow().iter().any(|(other, kept)| *other != id && kept.links.contains(link))
        };
        let own: BTreeSet<&Link> = links.iter().filter(|link| !is_shared(link)).collect();
        cut.retain(|link| !own.contains(link));
        let undo = async |link| self.undo("reconnect", &self.link(link)).await;
        first_error(join_all(own.into_iter().map(undo)).await)?;
        self.partitions.borrow_mut().remove(&id);
        Ok(())
    }

    /// Runs the proof of a link that is about to be cut.
    async fn try_proof(&self, link: &Link) {
        let may_linger = self.failed_before.borrow().contains_key(link);
        let fails = proof::fails(may_linger, async || self.run("proof.cut", &self.link(link)).await).await;
        self.failed_before.borrow_mut().insert(link.clone(), fails);
    }

    async fn prove_links(&self, links: &[Link]) -> Seen {
        let is_provable = |link: &&Link| self.failed_before.borrow().get(*link) == Some(&true);
        let provable: Vec<&Link> = links.iter().filter(is_provable).collect();
        if provable.is_empty() && !links.is_empty() {
            return Seen::miss(proof::succeeded_early("proof.cut", "cut"));
        }
        let results =
            join_all(provable.iter().map(async |link| self.run("proof.cut", &self.link(link)).await)).await;
        match results.iter().filter(|ran| ran.is_ok()).count() {
            0 => Seen::of_proof(results.into_iter().next().unwrap_or(Err("there is no link".into()))),
            proven => Seen::hit(format!("the proof command succeeded for {proven} of them")),
        }
    }

    async fn health(&self) -> Health {
        self.observer().health(self.nodes.iter().filter(|node| !self.is_stopped(node))).await
    }
}

/// The first error of the commands for some links, with the number of the others.
fn first_error(results: Vec<Result<(), Cause>>) -> Result<(), Cause> {
    let errors: Vec<Cause> = results.into_iter().filter_map(Result::err).collect();
    match errors.as_slice() {
        [] => Ok(()),
        [only] => Err(only.clone()),
        [first, more @ ..] => Err(format!("{first} (and {} more failed)", more.len()).into()),
    }
}

impl Machines for ExternalMachines {
    fn start<'a>(&'a self, node: &'a NodeId, _spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(self.undo_on_node("start", node))
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        Box::pin(async move {
            match action {
                NodeAction::Kill => {
                    // The nemesis expects a kill to end both, but a frozen container or the clock of a host
                    // outlives a process, and their commands may need a node that runs.
                    self.undo_on_node("resume", node).await?;
                    self.undo_on_node("reset-clock", node).await?;
                    self.stop("kill", "start", node).await?;
                }
                NodeAction::Pause => self.stop("pause", "resume", node).await?,
                NodeAction::Resume => self.undo_on_node("resume", node).await?,
                NodeAction::ClockFault(fault @ (None | Some(ClockFault::Bump { .. }))) => {
                    // Then `set-clock` may add its offset to the time that the node has.
                    self.undo_on_node("reset-clock", node).await?;
                    if let Some(ClockFault::Bump { delta_ms }) = fault {
                        self.set_clock(node, delta_ms).await?;
                    }
                    return Ok(NodeEffect::ClockOffset(None));
                }
                // A reading by command is too imprecise for the nemesis. `confirm` reports it instead.
                NodeAction::ReadClock => return Ok(NodeEffect::ClockOffset(None)),
                other => return Err(other.impossible()),
            }
            Ok(NodeEffect::Done)
        })
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(self.cut_links(id, links))
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        Box::pin(async move { self.reconnect_links(id).await.map(|()| HeldBack::default()) })
    }

    fn exits(&self) -> Option<Exits> {
        None
    }

    fn confirm(&self, id: FaultId, fault: &Fault, phase: FaultPhase, mut proof: Proof) -> Proof {
        if fault.mode::<ClockFault>().is_some() {
            let state = |node| if self.is_pending("reset-clock", node) { "still set" } else { "reset" };
            let each: Vec<String> =
                proof.nodes.iter().map(|node| format!("{node}: clock {}", state(node))).collect();
            proof.text = each.join("; ");
        }
        self.evidence.confirm(id, fault, phase, proof)
    }
}
