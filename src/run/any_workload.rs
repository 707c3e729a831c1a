//! One workload type that stands for all.
//!
//! The event loop and the worlds are generic, and would be compiled again for each workload. They only pass
//! operations on, so that they can do without their types.

use super::probe::{ProbeWrite, SentWrites};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::Response;
use elenchus_core::client::{Capability, Client, Request};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, OptionalRequest, What};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::NodeId;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// Any workload.
pub(super) type AnyWorkload = dyn Probing;

/// A workload that also executes the operations of [`Opaque::probe`].
pub(super) trait Probing: Workload<Op = Opaque, Ret = Opaque> {
    /// The write of the recovery probe; `None` if the client is not known to serve any.
    fn probe_write(&self) -> Option<ProbeWrite>;

    /// The keys to which the workload has sent writes.
    fn written_keys(&self) -> Vec<String>;
}

/// The result of a probe that is a peek.
#[derive(Debug, PartialEq)]
pub(super) struct Peeked {
    pub response: Response,
    pub answered_by: Option<NodeId>,
}

/// A request of the recovery probe, which goes straight to the client.
#[derive(Debug, PartialEq)]
struct ProbeRequest(Request);

/// An operation or a result of any workload.
#[derive(Clone, Debug)]
pub(super) struct Opaque(Arc<dyn Contents>);

trait Contents: Any + Debug + Send + Sync {
    fn equals(&self, other: &Opaque) -> bool;
}

impl<T: Any + Debug + PartialEq + Send + Sync> Contents for T {
    fn equals(&self, other: &Opaque) -> bool {
        Some(self) == other.get::<T>()
    }
}

impl Opaque {
    fn new(contents: impl Contents) -> Opaque {
        Opaque(Arc::new(contents))
    }

    /// The operation that sends this request. It has no encoding, and so cannot be recorded.
    pub fn probe(request: Request) -> Opaque {
        Opaque::new(ProbeRequest(request))
    }

    /// The contents, if they have this type. The result of a probe is a `Response`, or [`Peeked`].
    pub fn get<T: Any>(&self) -> Option<&T> {
        (&*self.0 as &dyn Any).downcast_ref()
    }

    fn typed<T: Any>(&self) -> &T {
        self.get().expect("a workload gets only its own operations and results")
    }
}

impl PartialEq for Opaque {
    fn eq(&self, other: &Opaque) -> bool {
        (*self.0).equals(other)
    }
}

/// A workload with opaque operations.
pub(super) struct Untyped<W>(pub W, pub SentWrites);

impl<W: Workload> Probing for Untyped<W> {
    fn probe_write(&self) -> Option<ProbeWrite> {
        self.1.best(self.0.needs())
    }

    fn written_keys(&self) -> Vec<String> {
        self.1.keys()
    }
}

impl<W: Workload> Vocabulary for Untyped<W> {
    type Op = Opaque;
    type Ret = Opaque;

    fn encode_op(&self, op: &Opaque) -> Call {
        self.0.encode_op(op.typed())
    }

    fn encode_ret(&self, op: &Opaque, ret: &Opaque) -> Value {
        self.0.encode_ret(op.typed(), ret.typed())
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Opaque, String> {
        self.0.decode_op(f, key, value).map(Opaque::new)
    }

    fn decode_ret(&self, op: &Opaque, value: &Value) -> Result<Opaque, String> {
        self.0.decode_ret(op.typed(), value).map(Opaque::new)
    }

    fn decode_ok(&self, op: &Opaque, value: &Value) -> Result<Opaque, String> {
        self.0.decode_ok(op.typed(), value).map(Opaque::new)
    }
}

impl<W: Workload> Workload for Untyped<W> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn needs(&self) -> &'static [Capability] {
        self.0.needs()
    }

    fn prepare<'a>(&'a self, client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.0.prepare(&mut self.1.watching(client)).await })
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Opaque) -> LocalFuture<'a, Outcome<Opaque>> {
        Box::pin(async move {
            match op.get() {
                Some(ProbeRequest(peek @ Request::Peek { .. })) => {
                    let outcome = client.call(peek).await;
                    outcome
                        .map(|response| Opaque::new(Peeked { response, answered_by: client.answered_by() }))
                }
                Some(ProbeRequest(request)) => client.call(request).await.map(Opaque::new),
                None => self.0.call(&mut self.1.watching(client), op.typed()).await.map(Opaque::new),
            }
        })
    }

    fn failure(&self) -> Option<String> {
        self.0.failure()
    }

    fn encode_partial_result(&self, op: &Opaque, result: &Value) -> Option<Value> {
        self.0.encode_partial_result(op.get()?, result)
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Opaque, Opaque>> {
        Box::new(UntypedGenerator(self.0.generator(shape)))
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Opaque, Opaque>> {
        Box::new(UntypedGenerator(self.0.final_generator(shape)))
    }

    fn waits(&self) -> bool {
        self.0.waits()
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        self.0.writes()
    }

    fn optional_requests(&self) -> &'static [OptionalRequest] {
        self.0.optional_requests()
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.0.checkers()
    }
}

/// A generator with opaque operations.
struct UntypedGenerator<O, R>(Box<dyn Generator<O, R>>);

impl<O: Contents + Clone, R: Contents + Clone> Generator<Opaque, Opaque> for UntypedGenerator<O, R> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        let (slot, action) = match self.0.next(cx) {
            Next::Invoke(slot, action) => (slot, action),
            Next::Wait(until) => return Next::Wait(until),
            Next::Done => return Next::Done,
        };
        let action = match action {
            Action::Client(op) => Action::Client(Opaque::new(op)),
            Action::Inject(id, fault) => Action::Inject(id, fault),
            Action::Heal(id) => Action::Heal(id),
        };
        Next::Invoke(slot, action)
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Opaque, Opaque>) {
        let what = match &event.what {
            What::Invoked(op) => What::Invoked(op.typed::<O>().clone()),
            What::Done(op, outcome) => {
                What::Done(op.typed::<O>().clone(), outcome.clone().map(|ret| ret.typed::<R>().clone()))
            }
            What::Inject(id, fault) => What::Inject(*id, fault.clone()),
            What::Injected(id, proof) => What::Injected(*id, proof.clone()),
            What::Heal(id) => What::Heal(*id),
            What::Healed(id, proof) => What::Healed(*id, proof.clone()),
        };
        self.0.update(cx, &Event { time: event.time, slot: event.slot, process: event.process, what });
    }
}
