//! A separate generator for each slot.

use super::slots::SlotSet;
use super::turns::{Turns, ask_fused, update_fused};
use super::{Context, Event, Generator, Next};
use crate::process::Slot;
use std::collections::BTreeMap;

/// See [`each_slot`].
pub struct EachSlot<F, G> {
    make: F,
    /// A member is `None` once it is done.
    members: BTreeMap<Slot, Option<G>>,
    turns: Turns,
}

/// A separate generator for each visible slot of a client (Jepsen's each-thread). It continues when the slot
/// gets a new process. Done when all are.
pub fn each_slot<F: FnMut(Slot) -> G, G>(make: F) -> EachSlot<F, G> {
    EachSlot { make, members: BTreeMap::new(), turns: Turns::default() }
}

impl<O, R, G: Generator<O, R>, F: FnMut(Slot) -> G> Generator<O, R> for EachSlot<F, G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        let EachSlot { make, members, turns } = self;
        let slots = cx.slots().clone();
        turns.ask(slots.len() as usize, |at| {
            let slot = slots.nth_common(&slots, at as u32).expect("at is below the number of slots");
            let member = members.entry(slot).or_insert_with(|| Some(make(slot)));
            cx.within(&SlotSet::one(slot), false, |cx| {
                // A generator that is done counts as done while its slot is busy.
                if member.is_some() && !cx.is_free(slot) { Next::Wait(None) } else { ask_fused(member, cx) }
            })
        })
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        if let Some(member) = self.members.get_mut(&event.slot) {
            cx.within(&SlotSet::one(event.slot), false, |cx| update_fused(member, cx, event));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::testing::*;
    use crate::generator::*;

    #[test]
    fn every_slot_has_its_own_generator() {
        let run = quick(3, each_slot(|_| from_iter(["a", "b"])));
        let mut by_slot = run.clone();
        by_slot.sort_by_key(|line| (line.1, line.0));
        assert_eq!(
            by_slot,
            [(0, 0, "a"), (10, 0, "b"), (0, 1, "a"), (10, 1, "b"), (0, 2, "a"), (10, 2, "b")]
        );
    }

    #[test]
    fn after_doubt_a_slot_keeps_its_generator() {
        assert_eq!(in_doubt(1, each_slot(|_| from_iter(["a", "b"]))), [(0, 0, "a"), (10, 1, "b")]);
    }

    #[test]
    fn a_sleep_concerns_only_its_own_slot() {
        let pause = || {
            sequence(vec![repeat("a").limit(1).boxed(), sleep(ns(50)).boxed(), repeat("b").limit(1).boxed()])
        };
        assert_eq!(whens(&quick(2, each_slot(move |_| pause()))), [(0, "a"), (0, "a"), (60, "b"), (60, "b")]);
    }
}
