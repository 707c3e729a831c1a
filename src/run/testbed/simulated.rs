//! Simulated nodes, network and time, all in this thread.

use super::RunningTestbed;
use crate::files::{self, Coverage, file, traces};
use crate::plan::TrialSpec;
use crate::run::Failed;
use crate::run::any_workload::{AnyWorkload, Opaque};
use crate::run::context::{Isolation, Trial, header, record};
use crate::run::event_loop::{Log, Pages};
use crate::run::phases::drive_scripted;
use crate::run::sim::trace_names::TraceNames;
use crate::run::sim::{self, SimWorld, block_on};
use crate::run::startup::prepare;
use crate::run::testbed::bundled::client_limit;
use elenchus_checkers::consensus::{Consensus, Findings};
use elenchus_checkers::states::States;
use elenchus_core::figure;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::trace::{Line, json};
use elenchus_core::verdict::Verdict;
use elenchus_core::world::World;
use elenchus_nemeses::FaultKind;
use elenchus_reference::bug::{Bugs, UnknownBug};
use elenchus_reference::consensus::Settings;
use elenchus_reference::protocol::Peer;
use elenchus_reference::protocols::{NodeSettings, RAFT};
use elenchus_reference::replica::{self, RaftReplica, Trace};
use elenchus_reference::sim::MakeReplica;
use elenchus_systems::simulated::SimulatedConnector;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long the cluster may take to elect a leader, in simulated time.
const SETUP_LIMIT: Duration = Duration::from_secs(60);

/// With a deadline, real time is read once in so many lines of the nodes' traces.
const DEADLINE_CHECK_EVERY: u64 = 1_024;

/// The simulated cluster of a trial. Nothing in the trial's folder depends on real time or on this machine.
pub(super) struct Simulated {
    traced: bool,
    observer: Rc<RefCell<TraceObserver>>,
    world: Option<SimWorld<AnyWorkload>>,
}

impl Simulated {
    /// With `traced` the nodes' traces are kept in files.
    pub fn new(traced: bool) -> Simulated {
        Simulated { traced, observer: Rc::default(), world: None }
    }
}

impl RunningTestbed for Simulated {
    fn isolation(&self) -> Isolation {
        isolation()
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let mut observer = TraceObserver::new(&trial.plan);
        if self.traced {
            observer.keep_files(&trial.plan, trial.folder)?;
        }
        self.observer = Rc::new(RefCell::new(observer));
        self.world = Some(world(&trial.workload, &trial.plan, &self.observer)?);
        trial.setup.line("the cluster has a leader");
        Ok(true)
    }

    fn world(&mut self) -> &mut dyn World<Opaque, Opaque> {
        self.world.as_mut().expect("it is provisioned")
    }

    fn collect(&mut self, trial: &mut Trial<'_>, _completed: bool) -> Result<(), Failed> {
        let Some(world) = &mut self.world else { return Ok(()) };
        for error in world.heal_all() {
            trial.setup.line(&format!("healing: {error}"));
        }
        let verdict = self.observer.borrow_mut().finish();
        let path = trial.folder.join(file::CONSENSUS);
        files::write_json(&path, &verdict).map_err(|error| Failed::Folder { path, error })?;
        let path = trial.folder.join(file::STATES);
        let coverage = self.observer.borrow_mut().coverage();
        files::write_json(&path, &coverage).map_err(|error| Failed::Folder { path, error })
    }
}

fn isolation() -> Isolation {
    Isolation { means: "simulation".into(), why: "the nodes run in virtual time".into() }
}

/// What a scripted trial showed. It leaves no files.
#[derive(Debug)]
pub struct ScriptRun {
    /// The history, as its file would have it.
    pub history: Vec<u8>,
    /// What the nodes' traces show.
    pub findings: Findings,
    /// When the first invariant was violated, in the trial's time.
    pub broken_at: Option<Time>,
    /// The class of the first violation.
    pub first: Option<&'static str>,
    /// The lines of the nodes' traces, each with its time, if they were asked for.
    pub lines: Vec<(Time, NodeId, Line)>,
}

/// Carries a script out in memory. It ends as soon as an invariant of the class `enough` is violated, and fails at the
/// deadline, so that nodes in an endless loop cannot hold it up.
pub(in crate::run) fn run_script(
    workload: &Rc<AnyWorkload>,
    plan: &TrialSpec,
    enough: Option<&str>,
    deadline: Option<Instant>,
    with_lines: bool,
) -> Result<ScriptRun, Failed> {
    let script = plan.script.as_ref().ok_or_else(|| Failed::Setup("the plan has no script".into()))?;
    script.fits(plan).map_err(Failed::Setup)?;
    let mut observer = TraceObserver::new(plan);
    observer.enough = enough.map(str::to_owned);
    observer.deadline = deadline;
    observer.lines = with_lines.then(Vec::new);
    let observer = Rc::new(RefCell::new(observer));
    let pages = Pages::default();
    let log = Log::kept(&pages, &header(plan, &record(plan, isolation(), "")));
    let mut world = world(workload, plan, &observer)?;
    drive_scripted(&**workload, plan, script, log, &mut world)?;
    drop(world);
    let observer = observer.take();
    if observer.overdue {
        return Err(Failed::Overdue);
    }
    let lines = observer.lines.unwrap_or_default();
    Ok(ScriptRun {
        history: pages.take(),
        first: observer.consensus.first(),
        findings: observer.consensus.finish(),
        broken_at: observer.broken_at,
        lines,
    })
}

/// The world of a plan. Its cluster has a leader and its workload is prepared.
fn world(
    workload: &Rc<AnyWorkload>,
    plan: &TrialSpec,
    observer: &Rc<RefCell<TraceObserver>>,
) -> Result<SimWorld<AnyWorkload>, Failed> {
    let simulated = Rc::new(cluster(plan).map_err(Failed::Setup)?);
    let (shared, stop) = (observer.clone(), observer.borrow().stop.clone());
    let trace: sim::TraceSink = Box::new(move |now, node, line| shared.borrow_mut().observe(now, node, line));
    simulated.use_link_priorities_for(Duration::ZERO);
    simulated.start_all();
    while !simulated.has_leader() {
        if simulated.now() >= Time::from(SETUP_LIMIT) {
            return Err(Failed::Setup(format!(
                "the cluster has no leader after {SETUP_LIMIT:?} of simulated time"
            )));
        }
        simulated.advance(Time::MAX, &mut Vec::new());
    }
    let connector = SimulatedConnector(simulated.clone());
    block_on(&simulated, prepare(&**workload, &connector, plan, |time| simulated.sleep(time)))?;
    simulated.use_link_priorities_for(plan.fault_time());
    if let Some(faults) = &plan.message_faults {
        simulated.inject_message_faults(faults, plan.message_fault_time());
    }
    let world = SimWorld::new(simulated, workload.clone(), plan.concurrency, trace).stopped_by(stop);
    Ok(match &plan.script {
        None => world.for_scenarios(plan),
        Some(script) => world.following(script),
    })
}

/// The cluster of a plan, before its nodes run.
fn cluster(plan: &TrialSpec) -> Result<elenchus_systems::simulated::Simulated, String> {
    let protocol = plan.protocol()?;
    let simulation = plan.simulation.unwrap_or_default();
    let variant = plan.script.as_ref().map_or(0, |script| script.variant);
    // By default nodes trace their state once in 64 entries. A shrunk script may have fewer entries in all.
    let is_scripted = plan.script.is_some();
    let (timeouts, network) = (plan.stream("raft"), plan.stream("universe"));
    let timeouts = if variant > 0 && variant.is_multiple_of(2) { timeouts.nth(variant) } else { timeouts };
    let network = if variant > 0 { network.nth(variant) } else { network };
    let nodes = plan.nodes.len() as u16;
    let state_every = if is_scripted { 1 } else { replica::STATE_EVERY };
    let make: MakeReplica = if protocol.name == RAFT {
        let bugs = plan.bugs.iter().map(|name| name.parse().map_err(|error: UnknownBug| error.to_string()));
        let bugs = bugs.collect::<Result<Bugs, String>>()?;
        Box::new(move |me| {
            let defaults = replica::Config::new(me, nodes, timeouts.nth(u64::from(me.0)));
            let config = replica::Config { bugs, trace: Trace::All, state_every, ..defaults };
            Box::new(RaftReplica::new(simulation.config(config)))
        })
    } else {
        let settings = move |me: Peer| Settings {
            state_every,
            ..simulation.settings(me, nodes, timeouts.nth(u64::from(me.0)))
        };
        let template = plan.node_settings(settings(Peer(0)));
        (protocol.make)(&template)?;
        Box::new(move |me| {
            let settings = NodeSettings { common: settings(me), ..template.clone() };
            (protocol.make)(&settings).expect("the same settings are possible on every node")
        })
    };
    let limit = client_limit(plan.timeout.0);
    let simulated =
        elenchus_systems::simulated::Simulated::new(network, &plan.nodes, &simulation, limit, make);
    Ok(simulated.offering(protocol.offers))
}

/// Judges the nodes' traces while they are written.
#[derive(Default)]
struct TraceObserver {
    names: TraceNames,
    consensus: Consensus,
    states: States,
    /// When the first invariant was broken.
    broken_at: Option<Time>,
    /// The files of the nodes, if any are wanted.
    files: BTreeMap<NodeId, BufWriter<Box<dyn Write>>>,
    /// The line that was written last.
    text: Vec<u8>,
    /// The lines, if they are wanted.
    lines: Option<Vec<(Time, NodeId, Line)>>,
    /// The class of violation that ends the trial.
    enough: Option<String>,
    /// Set to end the trial.
    stop: Rc<Cell<bool>>,
    /// When the trial ends in real time.
    deadline: Option<Instant>,
    /// Whether the deadline ended the trial.
    overdue: bool,
    /// How many lines were traced.
    seen: u64,
}

impl TraceObserver {
    fn new(plan: &TrialSpec) -> TraceObserver {
        let consensus = Consensus::new();
        let forgets = plan.has_fault(FaultKind::Damage);
        let consensus = if forgets { consensus.with_forgetful_disks() } else { consensus };
        TraceObserver { consensus, names: TraceNames::of(&plan.nodes), ..TraceObserver::default() }
    }

    fn keep_files(&mut self, plan: &TrialSpec, folder: &Path) -> Result<(), Failed> {
        for node in &plan.nodes {
            let path = traces::path(folder, node, plan.compresses_traces());
            let file = std::fs::create_dir_all(folder.join(file::TRACE)).and_then(|()| traces::create(&path));
            let file = file.map_err(|error| Failed::Folder { path, error })?;
            self.files.insert(node.clone(), BufWriter::with_capacity(1 << 16, file));
        }
        Ok(())
    }

    fn observe(&mut self, now: Time, node: &NodeId, line: &Line) {
        self.check_deadline();
        let renamed = self.names.renamed(line);
        let line = renamed.as_deref().unwrap_or(line);
        self.consensus.observe(line);
        self.states.observe(line);
        if self.broken_at.is_none() {
            let is_broken = match &self.enough {
                Some(class) => self.consensus.has_found(class),
                None => self.consensus.is_broken(),
            };
            if is_broken {
                self.broken_at = Some(now);
                self.stop.set(self.enough.is_some());
            }
        }
        if let Some(lines) = &mut self.lines {
            lines.push((now, node.clone(), line.clone()));
        }
        if let Some(file) = self.files.get_mut(node) {
            // A trace that cannot be written is incomplete. Its readers report that.
            self.text.clear();
            json::write(line, &mut self.text);
            self.text.push(b'\n');
            let _ = file.write_all(&self.text);
        }
    }

    fn check_deadline(&mut self) {
        self.seen += 1;
        if let Some(deadline) = self.deadline
            && self.seen.is_multiple_of(DEADLINE_CHECK_EVERY)
            && Instant::now() >= deadline
        {
            self.overdue = true;
            self.stop.set(true);
        }
    }

    /// The states that the cluster was in.
    fn coverage(&mut self) -> Coverage {
        Coverage { states: std::mem::take(&mut self.states).finish() }
    }

    /// The verdict of the invariants.
    fn finish(&mut self) -> Verdict {
        let verdict = std::mem::take(&mut self.consensus).finish().verdict();
        self.files.clear();
        match self.broken_at {
            Some(at) => verdict.with(figure::FIRST_NS, at.0),
            None => verdict,
        }
    }
}
