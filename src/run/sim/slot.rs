//! The client of a slot in a simulated world: connects, performs one operation at a time, and reconnects
//! after an operation in doubt.

use elenchus_core::LocalFuture;
use elenchus_core::client::{Client, Connector};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::unsent::Unsent;
use elenchus_core::workload::Workload;
use elenchus_systems::simulated::{Simulated, SimulatedConnector};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// The pause after the first connection that could not be opened; doubled each time…
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// …up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Set when any task can continue, so that an event that wakes none costs no look at all of them.
#[derive(Clone, Default)]
pub struct AnyWoken(Arc<AtomicBool>);

impl AnyWoken {
    /// Whether the flag is set.
    #[inline]
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Clears the flag, and returns whether it was set.
    #[inline]
    pub fn take(&self) -> bool {
        take(&self.0)
    }
}

/// Set when a task can continue.
pub struct WakeFlag {
    is_woken: AtomicBool,
    any: AnyWoken,
}

impl WakeFlag {
    /// A flag that is set.
    pub fn raised(any: &AnyWoken) -> Arc<WakeFlag> {
        any.0.store(true, Ordering::Relaxed);
        Arc::new(WakeFlag { is_woken: AtomicBool::new(true), any: any.clone() })
    }

    /// Clears the flag, and returns whether it was set.
    #[inline]
    pub fn take(&self) -> bool {
        take(&self.is_woken)
    }
}

/// Clears a flag, and returns whether it was set. Only one thread uses it, and an atomic swap is slow.
#[inline]
fn take(flag: &AtomicBool) -> bool {
    let is_set = flag.load(Ordering::Relaxed);
    flag.store(false, Ordering::Relaxed);
    is_set
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
        self.any.0.store(true, Ordering::Relaxed);
    }
}

/// The client of a slot.
pub struct ClientSlot<W: Workload + ?Sized> {
    simulated: Rc<Simulated>,
    workload: Rc<W>,
    node: NodeId,
    session: Option<Session>,
    task: Option<Task<W::Ret>>,
    woken: Arc<WakeFlag>,
    waker: Waker,
}

/// What is kept from one operation to the next.
struct Session {
    connection: Option<(Process, Box<dyn Client>)>,
    backoff: Duration,
}

struct Task<R> {
    process: Process,
    future: LocalFuture<'static, (Session, Outcome<R>)>,
}

impl<W: Workload + ?Sized> ClientSlot<W> {
    /// The client of a slot that uses this node.
    pub fn new(
        simulated: Rc<Simulated>,
        workload: Rc<W>,
        node: NodeId,
        any_woken: AnyWoken,
    ) -> ClientSlot<W> {
        let woken = WakeFlag::raised(&any_woken);
        ClientSlot {
            simulated,
            workload,
            node,
            session: None,
            task: None,
            waker: woken.clone().into(),
            woken,
        }
    }

    /// Uses this node from now on.
    pub fn set_node(&mut self, node: &NodeId) {
        self.node = node.clone();
    }

    /// Invokes an operation.
    pub fn invoke(&mut self, process: Process, op: W::Op) {
        let session = self.session.take().unwrap_or(Session { connection: None, backoff: BACKOFF_MIN });
        let (simulated, workload, node) = (self.simulated.clone(), self.workload.clone(), self.node.clone());
        let future = Box::pin(perform(simulated, workload, node, session, process, op));
        self.task = Some(Task { process, future });
        self.woken.wake_by_ref();
    }

    /// Drops an operation and its connection.
    pub fn abandon(&mut self, process: Process) {
        self.task.take_if(|task| task.process <= process);
    }

    /// Whether [`ClientSlot::poll`] has anything to do.
    #[inline(always)]
    pub fn is_woken(&self) -> bool {
        self.task.is_some() && self.woken.is_woken.load(Ordering::Relaxed)
    }

    /// Continues the operation if it was woken. Returns the outcome if the operation has ended.
    pub fn poll(&mut self) -> Option<(Process, Outcome<W::Ret>)> {
        let Task { process, future } = self.task.as_mut().filter(|_| self.woken.take())?;
        let Poll::Ready((session, outcome)) = future.as_mut().poll(&mut Context::from_waker(&self.waker))
        else {
            return None;
        };
        let process = *process;
        self.task = None;
        // A connection whose last operation is in doubt is not used again.
        let connection = session.connection.filter(|_| !outcome.is_info());
        self.session = Some(Session { connection, ..session });
        Some((process, outcome))
    }
}

async fn perform<W: Workload + ?Sized>(
    simulated: Rc<Simulated>,
    workload: Rc<W>,
    node: NodeId,
    mut session: Session,
    process: Process,
    op: W::Op,
) -> (Session, Outcome<W::Ret>) {
    if session.connection.as_ref().is_none_or(|(owner, _)| *owner != process) {
        session.connection = None;
        match SimulatedConnector(simulated.clone()).connect(&node, process).await {
            Ok(client) => session.connection = Some((process, client)),
            Err(why) => {
                // Nothing was sent, so the operation has certainly failed. The pause limits the attempts to
                // reach a dead node.
                simulated.sleep(session.backoff).await;
                session.backoff = (session.backoff * 2).min(BACKOFF_MAX);
                return (session, Outcome::not_done(Unsent::Unreachable.error(node, why)));
            }
        }
    }
    session.backoff = BACKOFF_MIN;
    let (_, client) = session.connection.as_mut().expect("it was just opened");
    let outcome = workload.call(client.as_mut(), &op).await;
    (session, outcome)
}
