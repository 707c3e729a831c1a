//! Shared by the tests of generators: short names for simulations with text as operations.

use super::simulate::{End, Imperfect, Perfect, PerfectInfo, Pretend, Quick, Run, simulate};
use super::*;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// The time (ns), the process and the operation of an invocation.
pub(super) type Line<O> = (u64, u32, O);

pub(super) fn ns(n: u64) -> Duration {
    Duration::from_nanos(n)
}

/// These generators, one after the other. Each begins when all visible slots are free.
pub(super) fn phases<O: 'static, R: 'static>(members: Vec<Boxed<O, R>>) -> Sequence<O, R> {
    let synchronized = |member| -> Boxed<O, R> { Box::new(synchronize(member)) };
    sequence(members.into_iter().map(synchronized).collect())
}

/// Everything takes 10 ns and succeeds.
pub(super) fn quick<O: Clone>(slots: u32, generator: impl Generator<O, ()>) -> Vec<Line<O>> {
    lines(&ended(slots, generator, &mut Quick))
}

/// Everything takes `latency` ns and succeeds.
pub(super) fn perfect<O: Clone>(slots: u32, latency: u64, generator: impl Generator<O, ()>) -> Vec<Line<O>> {
    lines(&ended(slots, generator, &mut Perfect(ns(latency))))
}

/// Everything takes 10 ns and ends indeterminate.
pub(super) fn in_doubt<O: Clone>(slots: u32, generator: impl Generator<O, ()>) -> Vec<Line<O>> {
    lines(&ended(slots, generator, &mut PerfectInfo(ns(10))))
}

/// Everything takes 10 ns and ends alternately with ok, fail and info.
pub(super) fn imperfect<O: Clone>(slots: u32, generator: impl Generator<O, ()>) -> Vec<Line<O>> {
    lines(&ended(slots, generator, &mut Imperfect::new(ns(10))))
}

/// Runs a generator until it is done; otherwise the test fails.
#[track_caller]
pub(super) fn ended<O: Clone>(
    slots: u32,
    mut generator: impl Generator<O, ()>,
    system: &mut dyn Pretend<O, ()>,
) -> Run<O, ()> {
    let run = simulate(&mut generator, system, Context::new(slots), 100_000);
    assert_eq!(run.end, End::Done);
    run
}

pub(super) fn lines<O: Clone>(run: &Run<O, ()>) -> Vec<Line<O>> {
    run.invocations().into_iter().map(|(time, process, op)| (time.0, process.0, op)).collect()
}

/// The lines without their processes, which are random.
pub(super) fn whens<O: Clone>(lines: &[Line<O>]) -> Vec<(u64, O)> {
    lines.iter().map(|(time, _, op)| (*time, op.clone())).collect()
}

/// Only the operations.
pub(super) fn ops<O: Clone>(lines: &[Line<O>]) -> Vec<O> {
    lines.iter().map(|(_, _, op)| op.clone()).collect()
}

/// Invokes so many operations, and records the slots of the events that it receives.
pub(super) struct EventRecorder {
    pub left: u32,
    pub slots: Rc<RefCell<Vec<Slot>>>,
}

pub(super) fn event_recorder(left: u32) -> (EventRecorder, Rc<RefCell<Vec<Slot>>>) {
    let slots = Rc::new(RefCell::new(Vec::new()));
    (EventRecorder { left, slots: slots.clone() }, slots)
}

impl Generator<&'static str, ()> for EventRecorder {
    fn next(&mut self, cx: &mut Context) -> Next<&'static str> {
        match (self.left, cx.pick()) {
            (0, _) => Next::Done,
            (_, None) => Next::Wait(None),
            (_, Some(slot)) => {
                self.left -= 1;
                Next::Invoke(slot, Action::Client("w"))
            }
        }
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<&'static str, ()>) {
        self.slots.borrow_mut().push(event.slot);
    }
}

#[test]
fn events_reach_the_children_of_every_combinator() {
    type Wrap = fn(Boxed<&'static str, ()>) -> Boxed<&'static str, ()>;
    let wraps: Vec<(&str, Wrap)> = vec![
        ("limit", |g| g.limit(9).boxed()),
        ("time_limit", |g| g.time_limit(ns(99)).boxed()),
        ("stagger", |g| g.stagger(ns(1), crate::random::Seed(0)).boxed()),
        ("delay", |g| g.delay(ns(1)).boxed()),
        ("synchronize", |g| g.synchronize().boxed()),
        ("clients", |g| g.clients().boxed()),
        ("on_slots", |g| g.on_slots(SlotSet::first(1)).boxed()),
        ("sequence", |g| sequence(vec![g]).boxed()),
        ("phases", |g| phases(vec![g]).boxed()),
        ("any", |g| any(vec![g]).boxed()),
        ("each_slot", |g| {
            let mut g = Some(g);
            each_slot(move |_| g.take().expect("made once")).boxed()
        }),
    ];
    for (name, wrap) in wraps {
        let (child, slots) = event_recorder(2);
        let mut generator = wrap(child.boxed());
        simulate(&mut generator, &mut Quick, Context::new(1), 3);
        let slots = slots.borrow();
        assert!(slots.len() >= 2 && slots.iter().all(|&slot| slot == Slot(0)), "{name}: {slots:?}");
    }
}

#[test]
fn a_call_without_an_operation_changes_nothing() {
    let make = || {
        let seed = crate::random::Seed(3);
        any(vec![
            repeat("a").stagger(ns(30), seed).limit(20).on_slots(SlotSet::first(1)).boxed(),
            from_iter(["b"; 9]).clients().boxed(),
            repeat("c").delay(ns(7)).limit(9).clients().boxed(),
        ])
    };
    /// Calls the generator again after each wait.
    struct CallsTwice<G>(G);
    impl<G: Generator<&'static str, ()>> Generator<&'static str, ()> for CallsTwice<G> {
        fn next(&mut self, cx: &mut Context) -> Next<&'static str> {
            for _ in 0..5 {
                let busy = cx.within(&SlotSet::EMPTY, false, |cx| cx.any_free());
                assert!(!busy && cx.pick() == cx.pick());
            }
            let next = self.0.next(cx);
            if let Next::Wait(until) = next {
                assert_eq!(self.0.next(cx), Next::Wait(until), "the same result for the same context");
            }
            next
        }
        fn update(&mut self, cx: &mut Context, event: &Event<&'static str, ()>) {
            self.0.update(cx, event);
        }
    }
    assert_eq!(imperfect(3, CallsTwice(make())), imperfect(3, make()));
}
