//! Generators decide which operation is next. They are pure, seeded and composable.
//!
//! The event loop calls a generator with the current time and the free slots. The result is an operation to
//! invoke **now**, a time to wait for, or the end. A call does not consume anything: only the result
//! [`Next::Invoke`] may advance a generator. It receives every event of the trial through
//! [`Generator::update`].
//!
//! The combinators are Jepsen's (jepsen.generator), translated from immutable values to this contract. The
//! main difference: a generator never returns an operation for a later time, but the time until which to
//! wait.
//!
//! | generators | purpose |
//! |---|---|
//! | [`repeat()`], [`from_fn`], [`from_iter`] | operations |
//! | [`sleep()`] | no operation for a while |
//! | [`sequence()`] | one after the other |
//! | [`any()`] | side by side on the same slots |
//! | [`each_slot`] | a separate generator for each slot |
//! | [`simulate`] | runs a generator in a test |
//!
//! [`Compose`] has the combinators with one child as methods: those that end earlier, wait, or use some slots only.

mod any;
mod compose;
mod context;
mod cues;
mod delay;
mod each;
mod function;
mod limit;
#[cfg(test)]
mod once;
mod repeat;
mod scope;
mod sequence;
pub mod simulate;
mod sleep;
mod slots;
mod stagger;
mod synchronize;
#[cfg(test)]
mod testing;
mod time_limit;
mod turns;

pub use any::{Any, any};
pub use compose::{Boxed, Compose};
pub use context::Context;
pub use cues::{Cues, OptionalRequest};
pub use delay::Delay;
use delay::delay;
pub use each::{EachSlot, each_slot};
pub use function::{FromFn, FromIter, from_fn, from_iter};
pub use limit::Limit;
use limit::limit;
#[cfg(test)]
use once::once;
pub use repeat::{Repeat, repeat};
pub use scope::Scope;
use scope::{clients, nemesis, on_slots};
pub use sequence::{Sequence, sequence};
pub use sleep::{Sleep, sleep};
pub use slots::SlotSet;
pub use stagger::Stagger;
use stagger::stagger;
pub use synchronize::Synchronize;
use synchronize::synchronize;
pub use time_limit::TimeLimit;
use time_limit::time_limit;

use crate::fault::{Fault, FaultId, Proof};
use crate::outcome::{Cause, Outcome};
use crate::process::{Process, Slot};
use crate::time::Time;

/// The answer of a generator.
#[derive(Clone, Debug, PartialEq)]
pub enum Next<O> {
    /// Do this now, in this free slot. Faults do not occupy the slot of a client; their slot is
    /// [`Context::NEMESIS`].
    Invoke(Slot, Action<O>),
    /// Nothing now: ask again at this time at the latest, or (`None`) after the next event.
    Wait(Option<Time>),
    /// The generator has no more actions.
    Done,
}

/// An action.
#[derive(Clone, Debug, PartialEq)]
pub enum Action<O> {
    /// Invoke an operation of a client.
    Client(O),
    /// Inject a fault.
    Inject(FaultId, Fault),
    /// Heal a fault.
    Heal(FaultId),
}

/// An event of the trial, as generators receive it.
#[derive(Clone, Debug, PartialEq)]
pub struct Event<O, R> {
    /// The time.
    pub time: Time,
    /// The slot; [`Context::NEMESIS`] for faults.
    pub slot: Slot,
    /// The process.
    pub process: Process,
    /// The kind of event, with its data.
    pub what: What<O, R>,
}

/// The kind of an event, with its data.
#[derive(Clone, Debug, PartialEq)]
pub enum What<O, R> {
    /// An operation was invoked.
    Invoked(O),
    /// An operation ended.
    Done(O, Outcome<R>),
    /// The injection of a fault begins.
    Inject(FaultId, Fault),
    /// The injection of a fault succeeded or failed.
    Injected(FaultId, Result<Proof, Cause>),
    /// The healing of a fault begins.
    Heal(FaultId),
    /// The healing of a fault succeeded or failed.
    Healed(FaultId, Result<Proof, Cause>),
}

/// Decides what is done next. Pure: its only inputs are the time, the free slots, the events and its seed.
pub trait Generator<O, R> {
    /// What to do now. Only the result [`Next::Invoke`] may change later results. The exceptions are the
    /// beginning of a time limit or a sleep ([`Compose::time_limit`], [`sleep()`]) and the end of a wait for free
    /// slots ([`Compose::synchronize`]). The time of [`Next::Wait`] is in the future. After [`Next::Done`] the
    /// result is always the same.
    fn next(&mut self, cx: &mut Context) -> Next<O>;

    /// Called after each event, with the context after it.
    fn update(&mut self, _cx: &mut Context, _event: &Event<O, R>) {}
}

impl<O, R, G: Generator<O, R> + ?Sized> Generator<O, R> for Box<G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        (**self).next(cx)
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        (**self).update(cx, event);
    }
}
