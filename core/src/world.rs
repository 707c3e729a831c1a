//! The interface between the event loop and a testbed: real processes and real time, or a simulation of both.
//!
//! The same event loop, generators, schedules and checkers are used in every world.

use crate::LocalFuture;
use crate::fault::{Fault, FaultId, Proof};
use crate::outcome::{Cause, Outcome};
use crate::process::{NodeId, Process, Slot};
use crate::time::Time;

/// The event for which the event loop waited.
#[derive(Clone, Debug, PartialEq)]
pub enum Wake<R> {
    /// An operation ended. An operation that was abandoned may still end; the event loop ignores it.
    Done(Slot, Process, Outcome<R>),
    /// The injection of a fault succeeded or failed.
    Injected(FaultId, Result<Proof, Cause>),
    /// The healing of a fault succeeded or failed.
    Healed(FaultId, Result<Proof, Cause>),
    /// Another event for the log, such as a new leader or the end of a node.
    Noted(Note),
    /// The requested time was reached.
    Timeout,
    /// The user interrupted the trial: faults are healed, and the history so far is checked.
    Interrupted,
}

/// An event of the cluster that the trial observed and did not cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Its kind: `leader`, `exit`…
    pub f: &'static str,
    /// The observation, key by key.
    pub fields: Vec<(&'static str, String)>,
}

/// What the event loop sees of a testbed: time, clients, faults. All methods but [`World::wait`] return at
/// once.
pub trait World<O, R> {
    /// The time now.
    fn now(&self) -> Time;

    /// Starts an operation. The event loop has already written its invocation to the file.
    fn invoke(&mut self, slot: Slot, process: Process, op: O);

    /// Abandons an operation: its connection is closed and its process ends. The next operation of this slot
    /// belongs to a new process with a new connection.
    fn abandon(&mut self, slot: Slot, process: Process);

    /// Begins to inject a fault. [`Wake::Injected`] reports the result.
    fn inject(&mut self, id: FaultId, fault: Fault);

    /// Begins to heal a fault. [`Wake::Healed`] reports the result.
    fn heal(&mut self, id: FaultId);

    /// Begins to wait until the healed nodes are ready and their clients are open. If it returns `true`, the note
    /// The note `nodes-ready` follows.
    fn await_readiness(&mut self) -> bool {
        false
    }

    /// A task that waits until these processes, one for each slot, have open clients. `None`: there is no wait.
    fn reopen_clients(&self, _processes: &[Process]) -> Option<LocalFuture<'static, ()>> {
        None
    }

    /// Runs a task beside the clients, and ends the current [`World::wait`] when it is done. A simulation drops it.
    fn spawn(&mut self, _task: LocalFuture<'static, ()>) {}

    /// The node that answered the slot's last operation, if its client has said so.
    fn answered_by(&self, _slot: Slot) -> Option<NodeId> {
        None
    }

    /// The value to record for the slot's last operation, if that is indeterminate but has a partial result.
    fn partial_result(&self, _slot: Slot) -> Option<crate::value::Value> {
        None
    }

    /// Waits for the next event, or until this time, when it returns [`Wake::Timeout`]; `None`: without a
    /// limit.
    fn wait(&mut self, until: Option<Time>) -> Wake<R>;
}

/// The field of a [`NoteKind::NodesReady`](crate::note::NoteKind) that lists nodes, separated by spaces.
pub const NOT_READY_FIELD: &str = "except";
