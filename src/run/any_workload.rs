//! One workload type that stands for all.
//!
//! The event loop, the worlds and the testbeds are generic, and would be compiled again for each workload. They only pass
//! operations on, so that they can do without their types.

use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// Any workload.
pub(super) type AnyWorkload = dyn Workload<Op = Opaque, Ret = Opaque>;

/// An operation or a result of any workload.
#[derive(Clone, Debug)]
pub(super) struct Opaque(Arc<dyn Contents>);

trait Contents: Any + Debug + Send + Sync {
    fn equals(&self, other: &Opaque) -> bool;
}

impl<T: Any + Debug + PartialEq + Send + Sync> Contents for T {
    fn equals(&self, other: &Opaque) -> bool {
        self == other.typed::<T>()
    }
}

impl Opaque {
    fn new(contents: impl Contents) -> Opaque {
        Opaque(Arc::new(contents))
    }

    fn typed<T: Any>(&self) -> &T {
        (&*self.0 as &dyn Any).downcast_ref().expect("a workload gets only its own operations and results")
    }
}

impl PartialEq for Opaque {
    fn eq(&self, other: &Opaque) -> bool {
        (*self.0).equals(other)
    }
}

/// A workload or a generator with opaque operations.
pub(super) struct Untyped<T>(pub T);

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
        self.0.prepare(client)
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Opaque) -> LocalFuture<'a, Outcome<Opaque>> {
        Box::pin(async move { self.0.call(client, op.typed()).await.map(Opaque::new) })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Opaque, Opaque>> {
        Box::new(Untyped(self.0.generator(shape)))
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Opaque, Opaque>> {
        Box::new(Untyped(self.0.final_generator(shape)))
    }

    fn waits(&self) -> bool {
        self.0.waits()
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.0.checkers()
    }
}

impl<O: Contents + Clone, R: Contents + Clone> Generator<Opaque, Opaque>
    for Untyped<Box<dyn Generator<O, R>>>
{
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
            Action::Log(text) => Action::Log(text),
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
