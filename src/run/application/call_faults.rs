//! Carries out the part of a call fault that the proxy cannot: it stops the server, kills the caller, or holds the command.

use super::Application;
use crate::settings::application::OUTAGE_TIME;
use elenchus_core::call_fault::Action;
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{Fault, FaultAction, Target};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_systems::proxy::{CallFaults, DELAY_MAX, Strike};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

/// How long a server stays down in a restart. Most drivers hide that from their callers.
const RESTART_TIME: Duration = Duration::from_secs(1);
const FAILOVER_TIME_MAX: Duration = Duration::from_secs(60);
/// How long the command goes on after the last fault, before `patience` holds it. It must not be held within its own call.
const REACTION_TIME: Duration = Duration::from_millis(500);
/// A control lasts this much longer, so that it outlasts any deadline that the stop has outlasted.
const CONTROL_MARGIN: Duration = Duration::from_millis(200);
const POLL: Duration = Duration::from_millis(20);

/// The call faults of a running trial.
pub(super) struct Armed {
    pub faults: CallFaults,
    strikes: RefCell<Option<UnboundedReceiver<Strike>>>,
    /// How many faults are over.
    finished: Cell<usize>,
    /// Whether `patience` holds the command, or is about to.
    is_holding: Cell<bool>,
}

impl Armed {
    pub fn new(application: &crate::settings::application::Application) -> Armed {
        let (faults, strikes) = CallFaults::new(application.call_faults.clone().unwrap_or_default());
        Armed {
            faults,
            strikes: RefCell::new(Some(strikes)),
            finished: Cell::new(0),
            is_holding: Cell::new(false),
        }
    }

    pub fn has_hit(&self) -> bool {
        !self.faults.strikes().is_empty()
    }

    /// Waits until no fault is in force.
    pub async fn await_end(&self) {
        while self.finished.get() < self.faults.strikes().len() {
            sleep(POLL).await;
        }
    }

    /// Waits until the command may run.
    pub async fn await_release(&self) {
        while self.is_holding.get() {
            sleep(POLL).await;
        }
    }

    /// Arms the faults once more if a stopped server has held up the command, and returns whether one has. The server now
    /// stays up, and is only out of reach for as long.
    pub fn arm_control(&self) -> bool {
        let hits = self.faults.disarm().hits;
        let held_up = hits.iter().enumerate().find_map(|(at, hit)| Some((at, hit.held_up_ms()?)));
        let Some((stop, ms)) = held_up else { return false };
        let mut faults = Vec::from_iter(hits[..=stop].iter().map(|hit| hit.fault.clone()));
        faults[stop].action = Action::LoseRequest;
        // A concurrent call may have had its reply before the server stopped, and so have passed for the retry.
        let refusal = Duration::from_millis(ms.max(hits[stop].lasted_ms.unwrap_or(0)));
        self.faults.arm(faults, refusal + CONTROL_MARGIN);
        true
    }

    /// Ends the delays, silences and read-only connections. A server is down for its whole time.
    pub fn end_on_connections(&self) {
        let strikes = self.faults.strikes();
        let lasts = |strike: &&Strike| {
            matches!(strike.fault.action, Action::DelayReply | Action::Silence | Action::ReadOnly)
        };
        strikes.iter().filter(lasts).for_each(Strike::end);
    }
}

impl Application {
    /// Follows up each fault when it hits, until the trial ends.
    pub(super) fn serve_call_faults(self: &Rc<Self>) {
        let Some(mut strikes) = self.armed.strikes.take() else { return };
        let application = self.clone();
        spawn_local(async move {
            while let Some(strike) = strikes.recv().await {
                application
                    .command
                    .record(NoteKind::CallFault.with(vec![("what", strike.fault.to_string())]));
                spawn_local(application.clone().hold_command());
                spawn_local(application.clone().carry_out(strike));
            }
        });
    }

    async fn carry_out(self: Rc<Self>, strike: Strike) {
        let done = match strike.fault.action {
            Action::Restart => self.during(stop(&strike.node), sleep(RESTART_TIME)).await,
            Action::Outage => self.during(stop(&strike.node), sleep(OUTAGE_TIME)).await,
            Action::Failover => self.fail_over().await,
            Action::KillCaller => self.during(kill(&[NodeId::new(&strike.fault.caller)]), async {}).await,
            Action::Conflict => Ok(()),
            // A caller that keeps its connection is only late, as it is after a delay.
            Action::ReadOnly => {
                let _ = timeout(DELAY_MAX, strike.ended()).await;
                Ok(())
            }
            Action::Http429
            | Action::Http503
            | Action::LoseRequest
            | Action::LoseReply
            | Action::Reset
            | Action::DelayReply
            | Action::Silence => {
                strike.ended().await;
                Ok(())
            }
        };
        if let Err(why) = done {
            self.command.record(NoteKind::CallFault.with(vec![("error", why)]));
        }
        if strike.fault.action.stops_server() {
            self.cluster.await_restarts(self.start_timeout).await;
            self.await_leader(self.start_timeout).await;
        }
        strike.end();
        self.armed.finished.set(self.armed.finished.get() + 1);
    }

    /// Keeps a fault of the schedule in force until `meanwhile` has ended.
    async fn during(&self, fault: Fault, meanwhile: impl Future<Output = ()>) -> Result<(), String> {
        let name = format!("{} {}", fault.name(), elenchus_nemeses::describe(&fault));
        let (id, injected) = self.requests.inject(fault).await?;
        if injected.is_ok() {
            meanwhile.await;
        }
        let healed = self.requests.heal(id).await?;
        injected.and(healed).map(drop).map_err(|why| format!("`{name}`: {why}"))
    }

    /// Stops the leader until another node leads.
    async fn fail_over(&self) -> Result<(), String> {
        let old = self.cluster.leading_nodes().await.into_iter().next().ok_or("the cluster has no leader")?;
        let is_replaced = Cell::new(false);
        let election = async {
            while self.cluster.leading_nodes().await.iter().all(|leader| *leader == old) {
                sleep(POLL * 5).await;
            }
        };
        let meanwhile = async { is_replaced.set(timeout(FAILOVER_TIME_MAX, election).await.is_ok()) };
        self.during(stop(&old), meanwhile).await?;
        if is_replaced.get() { Ok(()) } else { Err(format!("no node replaced the leader {old}")) }
    }

    /// Gives the workers time that the test's own deadline would deny them.
    async fn hold_command(self: Rc<Self>) {
        let spec = &self.command.application;
        let is_last = spec.call_faults.as_ref().map(Vec::len) == Some(self.armed.faults.strikes().len());
        let Some(patience) = spec.patience.filter(|patience| is_last && !patience.0.is_zero()) else {
            return;
        };
        if self.armed.is_holding.replace(true) {
            return;
        }
        sleep(REACTION_TIME).await;
        self.command.pause_for(patience.0).await;
        self.armed.is_holding.set(false);
    }

    /// Gives each worker a new process.
    pub(super) async fn replace_workers(&self) -> Result<(), String> {
        self.during(kill(self.workers.instances()), async {}).await
    }
}

fn stop(node: &NodeId) -> Fault {
    FaultAction::Stop { nodes: Target::Nodes(vec![node.clone()]), mode: None }.into()
}

fn kill(workers: &[NodeId]) -> Fault {
    FaultAction::Kill { nodes: Target::Nodes(workers.to_vec()) }.into()
}
