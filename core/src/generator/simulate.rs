//! Runs a generator against a mock system in virtual time.
//!
//! This is an event loop without a world: no IO, no waiting, and the same result each time. It shows exactly
//! what a generator does. Tests of generators, workloads and fault schedules use it.

use super::{Action, Context, Event, Generator, Next, What};
use crate::fault::{Fault, FaultId, Proof};
use crate::outcome::{Cause, Outcome};
use crate::process::{Process, Slot};
use crate::time::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// A mock system: it defines how long each action takes and how it ends.
pub trait Pretend<O, R> {
    /// The latency and the outcome of an operation.
    fn call(&mut self, op: &O) -> (Duration, Outcome<R>);

    /// The latency and the result of an injection; by default it succeeds at once.
    fn inject(&mut self, _id: FaultId, _fault: &Fault) -> (Duration, Result<Proof, Cause>) {
        (Duration::ZERO, Ok(mock_proof()))
    }

    /// The latency and the result of a healing; by default it succeeds at once.
    fn heal(&mut self, _id: FaultId) -> (Duration, Result<Proof, Cause>) {
        (Duration::ZERO, Ok(mock_proof()))
    }
}

fn mock_proof() -> Proof {
    Proof { nodes: Vec::new(), links: Vec::new(), hit: true, text: "pretended".into() }
}

/// Everything succeeds within 10 ns.
#[derive(Clone, Copy, Debug)]
#[cfg(test)]
pub(crate) struct Quick;

/// Everything succeeds after this time.
#[derive(Clone, Copy, Debug)]
pub struct Perfect(pub Duration);

/// Everything ends indeterminate after this time.
#[derive(Clone, Copy, Debug)]
#[cfg(test)]
pub(crate) struct PerfectInfo(pub Duration);

/// Operations end alternately with ok, fail and info, after this time.
#[derive(Clone, Copy, Debug)]
#[cfg(test)]
pub(crate) struct Imperfect {
    latency: Duration,
    turn: u8,
}

#[cfg(test)]
impl Imperfect {
    /// The first operation ends ok.
    pub fn new(latency: Duration) -> Imperfect {
        Imperfect { latency, turn: 0 }
    }
}

#[cfg(test)]
impl<O, R: Default> Pretend<O, R> for Quick {
    fn call(&mut self, _op: &O) -> (Duration, Outcome<R>) {
        (Duration::from_nanos(10), Outcome::Ok(R::default()))
    }
}

impl<O, R: Default> Pretend<O, R> for Perfect {
    fn call(&mut self, _op: &O) -> (Duration, Outcome<R>) {
        (self.0, Outcome::Ok(R::default()))
    }
}

#[cfg(test)]
impl<O, R> Pretend<O, R> for PerfectInfo {
    fn call(&mut self, _op: &O) -> (Duration, Outcome<R>) {
        (self.0, Outcome::info("pretended"))
    }
}

#[cfg(test)]
impl<O, R: Default> Pretend<O, R> for Imperfect {
    fn call(&mut self, _op: &O) -> (Duration, Outcome<R>) {
        let turn = self.turn;
        self.turn = (turn + 1) % 3;
        let outcome = match turn {
            0 => Outcome::Ok(R::default()),
            1 => Outcome::not_done("pretended"),
            _ => Outcome::info("pretended"),
        };
        (self.latency, outcome)
    }
}

/// How a simulation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The generator was done.
    Done,
    /// The maximum number of events was reached.
    Capped,
    /// The generator waited for an event although nothing was open, or for a time in the past.
    Stuck,
}

/// The result of a simulation.
#[derive(Clone, Debug)]
pub struct Run<O, R> {
    /// All events, in order.
    pub events: Vec<Event<O, R>>,
    /// How it ended.
    pub end: End,
    /// When the generator was done or the simulation was stopped.
    pub ended: Time,
}

impl<O: Clone, R> Run<O, R> {
    /// The invoked operations, each with its time and its process.
    pub fn invocations(&self) -> Vec<(Time, Process, O)> {
        let invoked = |event: &Event<O, R>| match &event.what {
            What::Invoked(op) => Some((event.time, event.process, op.clone())),
            _ => None,
        };
        self.events.iter().filter_map(invoked).collect()
    }
}

/// Runs `generator` against `system` until it is done or there are `cap` events; actions that are open then
/// still end. Actions that end at the same time end in the order in which they began, and before a new one
/// begins.
pub fn simulate<O: Clone, R: Clone>(
    generator: &mut dyn Generator<O, R>,
    system: &mut dyn Pretend<O, R>,
    cx: Context,
    cap: usize,
) -> Run<O, R> {
    let run = Run { events: Vec::new(), end: End::Done, ended: Time::ZERO };
    let mut simulation = Simulation { generator, system, cx, run, pending: BTreeMap::new(), begun: 0 };
    simulation.run.end = simulation.drive(cap);
    simulation.run.ended = simulation.cx.now;
    while simulation.finish(Time::MAX) {}
    simulation.run
}

struct Simulation<'a, O, R> {
    generator: &'a mut dyn Generator<O, R>,
    system: &'a mut dyn Pretend<O, R>,
    cx: Context,
    run: Run<O, R>,
    /// The open actions, by the time of their end and the order in which they began.
    pending: BTreeMap<(Time, u64), (Slot, What<O, R>)>,
    begun: u64,
}

impl<O: Clone, R: Clone> Simulation<'_, O, R> {
    fn drive(&mut self, cap: usize) -> End {
        loop {
            while self.finish(self.cx.now) {}
            if self.run.events.len() >= cap {
                return End::Capped;
            }
            match self.generator.next(&mut self.cx) {
                Next::Invoke(slot, action) => self.begin(slot, action),
                Next::Done => return End::Done,
                Next::Wait(until) => {
                    let ends = self.pending.keys().next().map(|&(time, _)| time);
                    match super::turns::earlier(until, ends) {
                        Some(time) if time > self.cx.now => self.cx.now = time,
                        _ => return End::Stuck,
                    }
                }
            }
        }
    }

    fn begin(&mut self, slot: Slot, action: Action<O>) {
        assert!(self.cx.is_free(slot), "the generator chose slot {}, which is busy", slot.0);
        match action {
            Action::Client(op) => {
                let (latency, outcome) = self.system.call(&op);
                self.open(slot, What::Invoked(op.clone()), latency, What::Done(op, outcome));
            }
            Action::Inject(id, fault) => {
                let (latency, result) = self.system.inject(id, &fault);
                self.open(slot, What::Inject(id, fault), latency, What::Injected(id, result));
            }
            Action::Heal(id) => {
                let (latency, result) = self.system.heal(id);
                self.open(slot, What::Heal(id), latency, What::Healed(id, result));
            }
        }
    }

    fn open(&mut self, slot: Slot, what: What<O, R>, latency: Duration, end: What<O, R>) {
        self.cx.occupy(slot);
        self.record(slot, what);
        self.pending.insert((self.cx.now + latency, self.begun), (slot, end));
        self.begun += 1;
    }

    /// Ends the first action that is due at this time, if there is one.
    fn finish(&mut self, by: Time) -> bool {
        let Some(first) = self.pending.first_entry().filter(|first| first.key().0 <= by) else {
            return false;
        };
        let ((time, _), (slot, what)) = first.remove_entry();
        self.cx.now = self.cx.now.max(time);
        let retire = matches!(&what, What::Done(_, outcome) if outcome.is_info());
        let process = self.cx.process(slot);
        self.cx.release(slot, retire);
        let event = Event { time: self.cx.now, slot, process, what };
        self.generator.update(&mut self.cx, &event);
        self.run.events.push(event);
        true
    }

    fn record(&mut self, slot: Slot, what: What<O, R>) {
        let event = Event { time: self.cx.now, slot, process: self.cx.process(slot), what };
        self.generator.update(&mut self.cx, &event);
        self.run.events.push(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::testing::*;
    use crate::generator::*;

    #[test]
    fn a_generator_that_waits_for_nothing_is_stuck() {
        struct Waits(Next<&'static str>);
        impl Generator<&'static str, ()> for Waits {
            fn next(&mut self, _: &mut Context) -> Next<&'static str> {
                self.0.clone()
            }
        }
        let end = |next| simulate(&mut Waits(next), &mut Quick, Context::new(1), 9).end;
        assert_eq!(end(Next::Wait(None)), End::Stuck);
        assert_eq!(end(Next::Wait(Some(Time::ZERO))), End::Stuck);
        assert_eq!(end(Next::Done), End::Done);
    }

    #[test]
    fn outcomes_alternate_and_the_number_of_events_is_limited() {
        let run = simulate(&mut repeat("a"), &mut Imperfect::new(ns(10)), Context::new(1), 8);
        assert_eq!(run.end, End::Capped);
        let kinds: Vec<_> = run.events.iter().map(|e| (e.time.0, e.process.0, what(&e.what))).collect();
        assert_eq!(
            kinds,
            [
                (0, 0, "invoke"),
                (10, 0, "ok"),
                (10, 0, "invoke"),
                (20, 0, "fail"),
                (20, 0, "invoke"),
                (30, 0, "info"),
                (30, 1, "invoke"),
                (40, 1, "ok")
            ]
        );
    }

    fn what(what: &What<&str, ()>) -> &'static str {
        match what {
            What::Invoked(_) => "invoke",
            What::Done(_, Outcome::Ok(())) => "ok",
            What::Done(_, Outcome::Fail(_)) => "fail",
            What::Done(_, Outcome::Info(_)) => "info",
            _ => "fault",
        }
    }

    #[test]
    fn calling_a_generator_is_cheap() {
        let load = each_slot(|_| repeat("c"));
        let both = any(vec![repeat("a").on_slots(SlotSet::first(5)).boxed::<&str, ()>(), load.boxed()]);
        let run = simulate(&mut both.clients(), &mut Imperfect::new(ns(10)), Context::new(20), 40_000);
        assert_eq!(run.end, End::Capped);
    }
}
