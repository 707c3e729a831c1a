//! The fault in force on a node's connections: which requests it affects, and how it ends.

use elenchus_core::fault::ConnectionFault;
use elenchus_core::random::{Rng, Seed};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// Shared by all connections to one node.
pub(super) struct NodeFaults(Mutex<State>);

struct State {
    random: Rng,
    active: Option<Active>,
}

struct Active {
    fault: ConnectionFault,
    affected: Arc<AtomicU64>,
    /// Each [`Hold`] has a receiver.
    is_healed: watch::Sender<bool>,
}

/// What happens to one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Delayed(Duration),
    /// The client gets no sign of it.
    Lost(Part),
    Reset(Part),
}

/// The first part of an exchange that is not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Request,
    Reply,
}

/// Held by a connection while a fault affects it. Healing completes only when it is dropped.
pub(super) struct Hold {
    affected: Arc<AtomicU64>,
    is_healed: watch::Receiver<bool>,
}

impl NodeFaults {
    pub fn new(seed: Seed) -> NodeFaults {
        NodeFaults(Mutex::new(State { random: seed.rng(), active: None }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Decides about the next request; `None` if it is forwarded.
    pub fn draw(&self) -> Option<(Fate, Hold)> {
        let State { random, active } = &mut *self.state();
        let active = active.as_ref().filter(|active| random.chance(active.fault.percent().into(), 100))?;
        let fate = match active.fault {
            ConnectionFault::DelayRequest { ms, .. } => Fate::Delayed(Duration::from_millis(ms)),
            ConnectionFault::DropRequest { .. } => Fate::Lost(Part::Request),
            ConnectionFault::DropReply { .. } => Fate::Lost(Part::Reply),
            ConnectionFault::Reset { .. } => Fate::Reset(*random.pick(&[Part::Request, Part::Reply])),
        };
        Some((fate, Hold { affected: active.affected.clone(), is_healed: active.is_healed.subscribe() }))
    }

    /// How many requests the fault in force has affected so far.
    #[cfg(test)]
    pub fn affected(&self) -> u64 {
        self.state().active.as_ref().map_or(0, |active| active.affected.load(Ordering::SeqCst))
    }

    /// Heals the fault in force and starts this one. Returns how many requests the healed one affected.
    pub async fn replace(&self, fault: Option<ConnectionFault>) -> u64 {
        let new = |fault| Active { fault, affected: Arc::default(), is_healed: watch::Sender::new(false) };
        let Some(old) = std::mem::replace(&mut self.state().active, fault.map(new)) else { return 0 };
        old.is_healed.send_replace(true);
        old.is_healed.closed().await;
        old.affected.load(Ordering::SeqCst)
    }
}

impl Hold {
    /// Counts the request as affected.
    pub fn count(&self) {
        self.affected.fetch_add(1, Ordering::SeqCst);
    }

    /// Resolves when healing begins.
    pub async fn healed(&self) {
        // An error means that the fault is gone too.
        let _ = self.is_healed.clone().wait_for(|is_healed| *is_healed).await;
    }
}
