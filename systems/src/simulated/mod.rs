//! The simulated system: the nodes of the bundled cluster, in one thread with virtual time.
//!
//! | module | purpose |
//! |---|---|
//! | `client` | clients for workloads |
//! | `cluster` | faults of nemeses |
//! | `operator` | membership changes |
//!
//! Nothing here waits for real time: the owner of a [`Simulated`] advances its time, and futures are
//! woken when the events for which they wait have happened.

mod client;
mod cluster;
mod operator;

use elenchus_core::client::Capability;
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_core::trace::Line;
use elenchus_core::world::Note;
use elenchus_reference::paxos;
use elenchus_reference::protocol::{Peer, Status};
use elenchus_reference::sim::{ClientId, MakeReplica, MessageFaults, Notification, Simulation, Simulator};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

pub use client::{CAPABILITIES, SimulatedConnector};

/// A simulated cluster, with the names of its nodes and the wakers of waiting futures.
pub struct Simulated {
    simulator: RefCell<Simulator>,
    nodes: Vec<NodeId>,
    waiting: RefCell<BTreeMap<Awaited, Waker>>,
    alarms: RefCell<u64>,
    operation_max: Duration,
    /// What clients offer.
    offers: &'static [Capability],
    /// The seed of membership changes.
    operators: Seed,
    /// The number of membership changes of each node.
    membership_changes: RefCell<BTreeMap<Peer, u64>>,
    /// The nodes that must not be members.
    removed: RefCell<BTreeSet<Peer>>,
    last_request: RefCell<u64>,
    /// Answers to waiting requests; `None`: the node ended.
    answers: RefCell<BTreeMap<u64, Option<Vec<u8>>>>,
}

/// An event for which a future waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited {
    /// The end of a client's operation.
    Client(ClientId),
    /// A time.
    Alarm(u64),
    /// The end of a node.
    Node(Peer),
    /// The answer to a request.
    OperatorRequest(u64),
}

impl Simulated {
    /// A cluster whose nodes do not run yet. Its operations end after `operation_max` at the latest.
    pub fn new(
        seed: Seed,
        nodes: &[NodeId],
        simulation: &Simulation,
        operation_max: Duration,
        make: MakeReplica,
    ) -> Simulated {
        let simulator = Simulator::new(seed, nodes.len() as u16, simulation.conditions, make);
        Simulated {
            simulator: RefCell::new(simulator.with_retry_policy(simulation.retry_policy())),
            nodes: nodes.to_vec(),
            waiting: RefCell::default(),
            alarms: RefCell::default(),
            operation_max,
            offers: CAPABILITIES,
            operators: seed.stream("operators"),
            membership_changes: RefCell::default(),
            removed: RefCell::default(),
            last_request: RefCell::default(),
            answers: RefCell::default(),
        }
    }

    /// The same cluster, whose protocol offers this.
    #[must_use]
    pub fn offering(self, offers: &'static [Capability]) -> Simulated {
        Simulated { offers, ..self }
    }

    /// The simulated time.
    pub fn now(&self) -> Time {
        Time(self.simulator.borrow().now())
    }

    /// Applies the priorities of links, if there are any, from now on for this time. They are not used while
    /// the cluster starts or recovers.
    pub fn use_link_priorities_for(&self, time: Duration) {
        let from = self.now();
        self.simulator.borrow_mut().set_priorities_during(from.0..(from + time).0);
    }

    /// Injects message faults from now on, for this time. Each one is logged as a note.
    pub fn inject_message_faults(&self, faults: &MessageFaults, time: Duration) {
        self.simulator.borrow_mut().inject_message_faults(faults, &self.nodes, Time::from(time).0);
    }

    /// The number of inputs that all nodes have processed.
    pub fn steps(&self) -> u64 {
        self.simulator.borrow().steps()
    }

    /// Starts all nodes.
    pub fn start_all(&self) {
        let mut simulator = self.simulator.borrow_mut();
        simulator.peers().for_each(|node| simulator.start(node));
    }

    /// Whether a node reports to be the leader, or to need none.
    pub fn has_leader(&self) -> bool {
        let simulator = self.simulator.borrow();
        let serves = |status: Status| status.role == "leader" || status.role == paxos::ROLE;
        simulator.peers().any(|node| simulator.status(node).is_some_and(serves))
    }

    /// Whether there are events that have not been processed by [`Simulated::advance`].
    pub fn has_unprocessed_events(&self) -> bool {
        self.simulator.borrow().has_notifications()
    }

    /// Executes the next event if it is due until this time (otherwise only advances the time), and wakes the
    /// futures that wait for it. Returns whether there was an event, and adds notes for the log.
    ///
    /// Pending events are processed before the time advances. Otherwise the order in which futures are woken
    /// would depend on the calls of others.
    pub fn advance(&self, until: Time, notes: &mut Vec<Note>) -> bool {
        let mut simulator = self.simulator.borrow_mut();
        let happened = simulator.has_notifications() || simulator.advance(until.0);
        self.notify(&mut simulator, notes);
        happened
    }

    /// As [`Simulated::advance`], for as many events as wake no future, while `goes_on`. `trace` gets their lines.
    pub fn run(
        &self,
        until: Time,
        notes: &mut Vec<Note>,
        goes_on: &dyn Fn() -> bool,
        mut trace: impl FnMut(Time, &NodeId, &Line),
    ) -> bool {
        let mut simulator = self.simulator.borrow_mut();
        let happened =
            simulator.run(until.0, goes_on, &mut |now, node, line| trace(Time(now), self.name(node), line));
        self.notify(&mut simulator, notes);
        happened
    }

    fn notify(&self, simulator: &mut Simulator, notes: &mut Vec<Note>) {
        for injected in simulator.take_message_faults() {
            let spec = serde_json::to_string(&injected.fault).expect("a fault is plain data");
            let fields = vec![
                ("what", injected.sentence),
                ("lasts-ns", injected.lasts_ns.to_string()),
                ("spec", spec),
            ];
            notes.push(NoteKind::MessageFault.with(fields));
        }
        while let Some(news) = simulator.next_notification() {
            let awaited = match news {
                Notification::CallEnded(client) => Awaited::Client(client),
                Notification::Wakeup(alarm) => Awaited::Alarm(alarm),
                Notification::Killed(node) => Awaited::Node(node),
                Notification::Answered { request: request_id, answer } => {
                    if self.waiting.borrow().contains_key(&Awaited::OperatorRequest(request_id)) {
                        self.answers.borrow_mut().insert(request_id, answer);
                    }
                    Awaited::OperatorRequest(request_id)
                }
                Notification::LeaderElected { node, term } => {
                    notes.push(self.note(NoteKind::Leader, node, ("term", term.to_string())));
                    continue;
                }
                Notification::Redrawn { fault, side } => {
                    let names: Vec<&str> = side.iter().map(|peer| self.name(*peer).as_str()).collect();
                    let fields = vec![("fault", fault.0.to_string()), ("apart", names.join(", "))];
                    notes.push(NoteKind::Turn.with(fields));
                    continue;
                }
                Notification::Exited { node, why } => {
                    notes.push(self.note(NoteKind::Exit, node, ("status", why)));
                    continue;
                }
            };
            if let Some(waker) = self.waiting.borrow_mut().remove(&awaited) {
                waker.wake();
            }
        }
    }

    fn note(&self, kind: NoteKind, node: Peer, field: (&'static str, String)) -> Note {
        kind.with(vec![("node", self.name(node).to_string()), field])
    }

    /// Passes on the trace lines of all nodes since the last call.
    pub fn traced(&self, mut take: impl FnMut(&NodeId, &Line)) {
        self.simulator.borrow_mut().read_trace(|node, line| take(&self.nodes[usize::from(node.0)], line));
    }

    /// Waits for so long in simulated time.
    pub async fn sleep(&self, time: Duration) {
        let at = self.now() + time;
        let alarm = self.next_alarm(at);
        poll_fn(|cx| if self.now() >= at { Poll::Ready(()) } else { self.wait(Awaited::Alarm(alarm), cx) })
            .await;
    }

    fn next_alarm(&self, at: Time) -> u64 {
        let mut alarms = self.alarms.borrow_mut();
        *alarms += 1;
        self.simulator.borrow_mut().wake_at(at.0, *alarms);
        *alarms
    }

    fn wait<T>(&self, awaited: Awaited, cx: &Context<'_>) -> Poll<T> {
        self.waiting.borrow_mut().insert(awaited, cx.waker().clone());
        Poll::Pending
    }

    #[inline]
    fn name(&self, node: Peer) -> &NodeId {
        &self.nodes[usize::from(node.0)]
    }

    fn peer(&self, node: &NodeId) -> Result<Peer, Cause> {
        let at = self.nodes.iter().position(|name| name == node);
        Ok(Peer(at.ok_or_else(|| format!("{node} is not a node of this cluster"))? as u16))
    }
}

#[cfg(test)]
mod tests;
