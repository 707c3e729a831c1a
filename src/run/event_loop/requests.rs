//! Faults that someone outside the event loop asks for, and waits for.

use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::outcome::Cause;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use tokio::sync::oneshot;

/// The id of a fault, and the result of injecting or healing it.
type Answer = (FaultId, Result<Proof, Cause>);

pub(super) enum FaultRequest {
    Inject(Fault),
    Heal(FaultId),
}

/// Shared by the event loop and those who ask.
#[derive(Default)]
pub(in crate::run) struct FaultRequests {
    queue: RefCell<VecDeque<(FaultRequest, oneshot::Sender<Answer>)>>,
    awaited: RefCell<BTreeMap<FaultId, oneshot::Sender<Answer>>>,
    waker: OnceCell<Box<dyn Fn()>>,
}

impl FaultRequests {
    /// Sets how the event loop is woken.
    pub fn wake_with(&self, waker: Box<dyn Fn()>) {
        self.waker.get_or_init(|| waker);
    }

    pub fn wake(&self) {
        self.waker.get().into_iter().for_each(|wake| wake());
    }

    /// A fault must be healed even if its injection fails.
    pub async fn inject(&self, fault: Fault) -> Result<Answer, &'static str> {
        self.ask(FaultRequest::Inject(fault)).await
    }

    pub async fn heal(&self, id: FaultId) -> Result<Result<Proof, Cause>, &'static str> {
        Ok(self.ask(FaultRequest::Heal(id)).await?.1)
    }

    async fn ask(&self, request: FaultRequest) -> Result<Answer, &'static str> {
        let (sender, receiver) = oneshot::channel();
        self.queue.borrow_mut().push_back((request, sender));
        self.wake();
        receiver.await.map_err(|_| "the trial has ended")
    }

    /// The next request, and the id of its fault. A new fault gets `free_id`.
    pub(super) fn take(&self, free_id: FaultId) -> Option<(FaultRequest, FaultId)> {
        let (request, sender) = self.queue.borrow_mut().pop_front()?;
        let id = if let FaultRequest::Heal(id) = request { id } else { free_id };
        self.awaited.borrow_mut().insert(id, sender);
        Some((request, id))
    }

    /// Tells whoever waits for this fault how its injection or healing has ended.
    pub(super) fn answer(&self, id: FaultId, result: &Result<Proof, Cause>) {
        if let Some(sender) = self.awaited.borrow_mut().remove(&id) {
            // The one who asked may be gone.
            let _ = sender.send((id, result.clone()));
        }
    }
}
