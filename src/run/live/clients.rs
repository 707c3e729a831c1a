//! One task for each slot: it connects, performs one operation at a time, and reconnects after an operation in doubt.
//!
//! A connection that takes longer to open than an operation may last is opened all the same, and used by the next
//! process of the slot. Otherwise a client that starts slowly would never be ready.

use crate::plan::TrialSpec;
use elenchus_core::client::{Client, Connector};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{NodeId, Process, Slot};
use elenchus_core::unsent::Unsent;
use elenchus_core::value::Value;
use elenchus_core::workload::Workload;
use elenchus_core::world::Wake;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, LocalSet};

/// The pause after a first connection that failed; it doubles with each further failure…
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// …up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The tasks of all slots.
pub struct Clients<W: Workload + ?Sized> {
    slots: Vec<ClientHandle<W::Op>>,
}

/// The event loop's end of one slot's task.
struct ClientHandle<O> {
    orders: UnboundedSender<Order<O>>,
    given_up: Rc<GivenUp>,
    details: Rc<Details>,
}

/// What a client has said about its last operation, besides the outcome.
#[derive(Default)]
struct Details {
    answered_by: Cell<Option<NodeId>>,
    partial_result: Cell<Option<Value>>,
}

enum Order<O> {
    Perform(Process, O),
    /// The slot's next operation belongs to this process, so close the connection of an earlier one.
    Assign(Process),
    /// Open a connection unless there is one, and report the result. Dropping the receiver ends the wait.
    Open(Patience, oneshot::Sender<Result<(), String>>),
}

/// How long an operation waits for its connection, and what it means if there is none by then.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    limit: Duration,
    unsent: Unsent,
}

impl Patience {
    /// A little less than the operation's timeout, after which it would be indeterminate although nothing was sent.
    pub fn of(plan: &TrialSpec) -> Patience {
        let is_program = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.program().is_some());
        let unsent = if is_program { Unsent::Starting } else { Unsent::Unreachable };
        Patience { limit: plan.timeout.0.mul_f64(0.9), unsent }
    }
}

/// The latest process of a slot that was given up; processes of one slot only ever increase.
#[derive(Default)]
struct GivenUp {
    process: Cell<Option<Process>>,
    changed: Notify,
}

impl<W: Workload + ?Sized> Clients<W> {
    /// Starts one task for each slot; slot `i` uses node `i mod nodes`.
    pub fn start(
        tasks: &LocalSet,
        workload: Rc<W>,
        connector: Rc<dyn Connector>,
        nodes: &[NodeId],
        concurrency: u32,
        wake: &UnboundedSender<Wake<W::Ret>>,
    ) -> Clients<W> {
        let slots = (0..concurrency).map(|i| {
            let (orders, inbox) = unbounded_channel();
            let given_up = Rc::new(GivenUp::default());
            let details = Rc::new(Details::default());
            let task = ClientTask {
                details: details.clone(),
                slot: Slot(i),
                node: nodes[i as usize % nodes.len()].clone(),
                workload: workload.clone(),
                connector: connector.clone(),
                connection: None,
                opening: None,
                opened: None,
                next_process: Process(i),
                concurrency,
                patience: Patience { limit: Duration::MAX, unsent: Unsent::Unreachable },
                backoff: BACKOFF_MIN,
            };
            tasks.spawn_local(task.serve(inbox, given_up.clone(), wake.clone()));
            ClientHandle { orders, given_up, details }
        });
        Clients { slots: slots.collect() }
    }

    /// Sends an operation to its slot's task.
    pub fn invoke(&self, slot: Slot, process: Process, op: W::Op) {
        // A task ends only with the runtime. An operation that is sent to none times out and is in doubt.
        let _ = self.slots[slot.0 as usize].orders.send(Order::Perform(process, op));
    }

    /// Tells each slot the process of its next operation.
    pub(super) fn assign(&self, processes: &[Process]) {
        for (slot, process) in self.slots.iter().zip(processes) {
            let _ = slot.orders.send(Order::Assign(*process));
        }
    }

    /// Opens a connection in each slot that has none, and returns the result of each slot.
    pub(super) async fn open(&self, patience: Patience) -> Vec<Result<(), String>> {
        let open = async |slot: &ClientHandle<W::Op>| {
            let (result, opened) = oneshot::channel();
            let _ = slot.orders.send(Order::Open(patience, result));
            opened.await.unwrap_or_else(|_| Err("the client has panicked".into()))
        };
        futures_util::future::join_all(self.slots.iter().map(open)).await
    }

    /// The node that answered the slot's last operation, if its client has said so.
    pub(super) fn answered_by(&self, slot: Slot) -> Option<NodeId> {
        self.slots[slot.0 as usize].details.answered_by.take()
    }

    /// The value to record for the slot's last operation, if that is indeterminate but has a partial result.
    pub(super) fn partial_result(&self, slot: Slot) -> Option<Value> {
        self.slots[slot.0 as usize].details.partial_result.take()
    }

    /// Makes the task give up the operation and the connection of this process.
    pub fn abandon(&self, slot: Slot, process: Process) {
        let given_up = &self.slots[slot.0 as usize].given_up;
        given_up.process.set(Some(process));
        given_up.changed.notify_one();
    }
}

impl GivenUp {
    /// Resolves once this process is given up.
    async fn reached(&self, process: Process) {
        while self.process.get().is_none_or(|given_up| given_up < process) {
            self.changed.notified().await;
        }
    }
}

/// The state of one slot's task.
struct ClientTask<W: Workload + ?Sized> {
    slot: Slot,
    node: NodeId,
    workload: Rc<W>,
    connector: Rc<dyn Connector>,
    connection: Option<(Process, Box<dyn Client>)>,
    /// The connection that is being opened, by a task of its own: it goes on while the slot has no operation, and
    /// holds up no other client. Nothing was sent on it, so that any process of the slot can use it.
    opening: Option<JoinHandle<Result<Box<dyn Client>, String>>>,
    /// The same connection once it is open, until an operation takes it.
    opened: Option<Box<dyn Client>>,
    /// The process of the slot's next operation.
    next_process: Process,
    concurrency: u32,
    patience: Patience,
    backoff: Duration,
    details: Rc<Details>,
}

impl<W: Workload + ?Sized> ClientTask<W> {
    async fn serve(
        mut self,
        mut inbox: UnboundedReceiver<Order<W::Op>>,
        given_up: Rc<GivenUp>,
        wake: UnboundedSender<Wake<W::Ret>>,
    ) {
        while let Some(order) = inbox.recv().await {
            let (process, op) = match order {
                Order::Perform(process, op) => (process, op),
                Order::Assign(process) => {
                    self.connection.take_if(|(owner, _)| *owner != process);
                    self.next_process = process;
                    continue;
                }
                Order::Open(patience, mut result) => {
                    self.patience = patience;
                    tokio::select! {
                        opened = self.open() => drop(result.send(opened)),
                        () = result.closed() => {}
                    }
                    continue;
                }
            };
            self.next_process = process;
            let outcome = tokio::select! {
                biased;
                outcome = self.perform(process, &op) => Some(outcome),
                () = given_up.reached(process) => None,
            };
            if outcome.as_ref().is_none_or(Outcome::is_info) {
                if let Some((_, client)) = self.connection.take() {
                    let survives = outcome.is_some() && client.survives_info();
                    self.opened = survives.then_some(client);
                }
                self.next_process = Process(process.0.saturating_add(self.concurrency));
            }
            let Some(outcome) = outcome else { continue };
            if wake.send(Wake::Done(self.slot, process, outcome)).is_err() {
                return;
            }
        }
    }

    async fn perform(&mut self, process: Process, op: &W::Op) -> Outcome<W::Ret> {
        if self.connection.as_ref().is_none_or(|(owner, _)| *owner != process) {
            self.connection = None;
            let Patience { limit, unsent } = self.patience;
            let began = tokio::time::Instant::now();
            match tokio::time::timeout(limit, self.open()).await {
                Ok(Ok(())) => self.connection = self.opened.take().map(|client| (process, client)),
                Ok(Err(why)) => return self.unreachable(why, limit.saturating_sub(began.elapsed())).await,
                Err(_) => return Outcome::not_done(unsent.error(&self.node, "the client is still opening")),
            }
        }
        self.backoff = BACKOFF_MIN;
        let (_, client) = self.connection.as_mut().expect("it was just opened");
        let outcome = self.workload.call(client.as_mut(), op).await;
        self.details.answered_by.set(client.answered_by());
        let partial =
            client.partial_result().and_then(|result| self.workload.encode_partial_result(op, &result));
        self.details.partial_result.set(partial);
        outcome
    }

    /// Waits until the slot has a connection.
    async fn open(&mut self) -> Result<(), String> {
        if self.connection.is_some() || self.opened.is_some() {
            return Ok(());
        }
        let opening = match self.opening.take() {
            Some(opening) => opening,
            None => tokio::task::spawn_local(self.connect(self.next_process)),
        };
        // It stays in its place while it is awaited, since the wait may be given up.
        let opened = self.opening.insert(opening).await;
        self.opening = None;
        self.opened = Some(opened.map_err(|error| Unsent::Unreachable.error(&self.node, error))??);
        Ok(())
    }

    fn connect(&self, process: Process) -> impl Future<Output = Result<Box<dyn Client>, String>> + 'static {
        let (connector, node) = (self.connector.clone(), self.node.clone());
        let unsent = self.patience.unsent;
        async move {
            log::debug!("process {}: connecting to {node}", process.0);
            let limit = connector.connect_limit();
            match tokio::time::timeout(limit, connector.connect(&node, process)).await {
                Ok(Ok(client)) => Ok(client),
                Ok(Err(cause)) if Unsent::of_error(&cause.0).is_some() => Err(cause.to_string()),
                Ok(Err(cause)) => Err(Unsent::Unreachable.error(node, cause)),
                Err(_) => Err(unsent.error(node, format!("timed out after {limit:?}"))),
            }
        }
    }

    /// The operation was certainly not done, since nothing was sent. The pause limits the load on a dead node.
    async fn unreachable(&mut self, why: String, time_left: Duration) -> Outcome<W::Ret> {
        log::debug!("no connection to {}; waiting for {:?}", self.node, self.backoff);
        tokio::time::sleep(self.backoff.min(time_left)).await;
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        Outcome::not_done(why)
    }
}
