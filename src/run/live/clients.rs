//! One task for each slot: it connects, performs one operation at a time, and reconnects after an operation in doubt.
//!
//! A connection that takes longer to open than an operation may last is opened all the same, and used by the next
//! process of the slot. Otherwise a client that starts slowly would never be ready.

use elenchus_core::client::{Client, Connector};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{NodeId, Process, Slot};
use elenchus_core::workload::Workload;
use elenchus_core::world::Wake;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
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
    orders: UnboundedSender<(Process, O)>,
    given_up: Rc<GivenUp>,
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
            let task = ClientTask {
                slot: Slot(i),
                node: nodes[i as usize % nodes.len()].clone(),
                workload: workload.clone(),
                connector: connector.clone(),
                connection: None,
                opening: None,
                backoff: BACKOFF_MIN,
            };
            tasks.spawn_local(task.serve(inbox, given_up.clone(), wake.clone()));
            ClientHandle { orders, given_up }
        });
        Clients { slots: slots.collect() }
    }

    /// Sends an operation to its slot's task.
    pub fn invoke(&self, slot: Slot, process: Process, op: W::Op) {
        // A task ends only with the runtime. An operation that is sent to none times out and is in doubt.
        let _ = self.slots[slot.0 as usize].orders.send((process, op));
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
    backoff: Duration,
}

impl<W: Workload + ?Sized> ClientTask<W> {
    async fn serve(
        mut self,
        mut inbox: UnboundedReceiver<(Process, W::Op)>,
        given_up: Rc<GivenUp>,
        wake: UnboundedSender<Wake<W::Ret>>,
    ) {
        while let Some((process, op)) = inbox.recv().await {
            let outcome = tokio::select! {
                biased;
                outcome = self.perform(process, &op) => Some(outcome),
                () = given_up.reached(process) => None,
            };
            let Some(outcome) = outcome else {
                self.connection = None;
                continue;
            };
            if outcome.is_info() {
                self.connection = None;
            }
            if wake.send(Wake::Done(self.slot, process, outcome)).is_err() {
                return;
            }
        }
    }

    async fn perform(&mut self, process: Process, op: &W::Op) -> Outcome<W::Ret> {
        if self.connection.as_ref().is_none_or(|(owner, _)| *owner != process) {
            self.connection = None;
            let opening = match self.opening.take() {
                Some(opening) => opening,
                None => tokio::task::spawn_local(self.connect(process)),
            };
            // It stays in its place while it is awaited, since this operation may be given up before.
            let opened = self.opening.insert(opening).await;
            self.opening = None;
            match opened.unwrap_or_else(|error| Err(format!("no connection to {}: {error}", self.node))) {
                Ok(client) => self.connection = Some((process, client)),
                Err(why) => return self.unreachable(why).await,
            }
        }
        self.backoff = BACKOFF_MIN;
        let (_, client) = self.connection.as_mut().expect("it was just opened");
        self.workload.call(client.as_mut(), op).await
    }

    fn connect(&self, process: Process) -> impl Future<Output = Result<Box<dyn Client>, String>> + 'static {
        let (connector, node) = (self.connector.clone(), self.node.clone());
        async move {
            log::debug!("process {}: connecting to {node}", process.0);
            let limit = connector.connect_limit();
            match tokio::time::timeout(limit, connector.connect(&node, process)).await {
                Ok(Ok(client)) => Ok(client),
                Ok(Err(cause)) => Err(format!("no connection to {node}: {cause}")),
                Err(_) => Err(format!("no connection to {node} within {limit:?}")),
            }
        }
    }

    /// The operation was certainly not done, since nothing was sent. The pause limits the load on a dead node.
    async fn unreachable(&mut self, why: String) -> Outcome<W::Ret> {
        log::debug!("no connection to {}; waiting for {:?}", self.node, self.backoff);
        tokio::time::sleep(self.backoff).await;
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        Outcome::not_done(why)
    }
}
