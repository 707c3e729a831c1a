//! A workload: its operations, its generator and its checkers.

use crate::LocalFuture;
use crate::checker::Checker;
use crate::client::{Capability, Client};
use crate::generator::{Generator, OptionalRequest};
use crate::outcome::{Cause, Outcome};
use crate::random::Seed;
use crate::value::Value;
pub use crate::vocabulary::{Call, Vocabulary};

/// The properties of a trial that a workload needs to generate operations.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The seed of the clients' choices.
    pub seed: Seed,
    /// How many operations may be open at once.
    pub concurrency: u32,
    /// The number of nodes; slot `i` is connected to node `i mod nodes`.
    pub nodes: u32,
}

/// The operations of clients in a trial, and the checkers of the history.
///
/// A workload lists the client capabilities that it needs, and owns no connection.
pub trait Workload: Vocabulary {
    /// The workload's name, as `--workload` takes it.
    fn name(&self) -> &'static str;

    /// The capabilities that its clients must have.
    fn needs(&self) -> &'static [Capability];

    /// Creates what must exist before the first operation (accounts, tables). One client does this once.
    fn prepare<'a>(&'a self, _client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Ok(()) })
    }

    /// Executes one operation with a client. The event loop sets the deadline.
    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a Self::Op,
    ) -> LocalFuture<'a, Outcome<Self::Ret>>;

    /// The value to record for an indeterminate operation of which the client has reported a partial result.
    fn encode_partial_result(&self, _op: &Self::Op, _result: &Value) -> Option<Value> {
        None
    }

    /// The operations while faults are injected. The trial limits their time and rate.
    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Self::Op, Self::Ret>>;

    /// The operations after all faults are healed: at least one read of every object on every node.
    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Self::Op, Self::Ret>>;

    /// Whether operations wait for each other by design, as for a lock, or for other events. The rate of a
    /// trial is then an upper bound, and a lower rate is no reason for a warning.
    fn waits(&self) -> bool {
        false
    }

    /// The functions ([`Call::f`]) that change the state and do not wait for other operations. The progress
    /// check, the scenarios and the first fault wait for them. A `txn` counts only if it has a step other than
    /// `r`. Without a declaration, usual names such as `write`, `cas` and `add` count.
    fn writes(&self) -> Option<Vec<&'static str>> {
        None
    }

    /// The requests that the generator uses only if the clients serve them.
    fn optional_requests(&self) -> &'static [OptionalRequest] {
        &[]
    }

    /// Why the generator has stopped before its time, if it has. The trial then ends.
    fn failure(&self) -> Option<String> {
        None
    }

    /// The checkers that judge the history.
    fn checkers(&self) -> Vec<Box<dyn Checker>>;
}
