//! Many independent objects, each with its own generator.
//!
//! The history of one object must be short for its checker, but a trial should be long. So a trial uses many
//! objects, one after the other or several at once. A generator is made from the object's index, and puts the
//! key into its operations itself.

use super::slots::SlotSet;
use super::turns::{Turns, update_fused};
use super::{Context, Event, Generator, Next};

/// See [`sequential`].
pub struct Sequential<F, G> {
    keys: Keys<F>,
    current: Option<G>,
}

/// The generators of the objects `0..count`, one after the other on all visible slots.
pub fn sequential<F: FnMut(u64) -> G, G>(count: u64, make: F) -> Sequential<F, G> {
    Sequential { keys: Keys { next: 0, count, make }, current: None }
}

impl<O, R, G: Generator<O, R>, F: FnMut(u64) -> G> Generator<O, R> for Sequential<F, G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        self.keys.ask(&mut self.current, cx)
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        update_fused(&mut self.current, cx, event);
    }
}

/// See [`concurrent`].
pub struct Concurrent<F, G> {
    per_key: u32,
    keys: Keys<F>,
    turns: Turns,
    scope: SlotSet,
    groups: Vec<(SlotSet, Option<G>)>,
}

/// Divides the visible slots into groups of `per_key`, each of which uses its own object. A group whose
/// generator is done continues with the next of `0..count`. The remaining slots are distributed over the
/// groups, so that none is idle. Done when all are.
pub fn concurrent<F: FnMut(u64) -> G, G>(per_key: u32, count: u64, make: F) -> Concurrent<F, G> {
    let keys = Keys { next: 0, count, make };
    let per_key = per_key.max(1);
    Concurrent { per_key, keys, turns: Turns::default(), scope: SlotSet::EMPTY, groups: Vec::new() }
}

impl<F, G> Concurrent<F, G> {
    /// Divides the visible slots into groups, if they have changed. Each generator stays with the group of
    /// the same number.
    fn group(&mut self, cx: &Context) {
        if !self.groups.is_empty() && self.scope == *cx.slots() {
            return;
        }
        self.scope = cx.slots().clone();
        let (slots, mut remaining) = (self.scope.len(), self.scope.iter());
        let count = (slots / self.per_key).max(1);
        self.groups.resize_with(count as usize, || (SlotSet::EMPTY, None));
        for (at, (group, _)) in (0..).zip(&mut self.groups) {
            let size = slots / count + u32::from(at < slots % count);
            *group = remaining.by_ref().take(size as usize).collect();
        }
    }
}

impl<O, R, G: Generator<O, R>, F: FnMut(u64) -> G> Generator<O, R> for Concurrent<F, G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        self.group(cx);
        let Concurrent { keys, turns, groups, .. } = self;
        turns.ask(groups.len(), |at| {
            let (slots, current) = &mut groups[at];
            // A group without a free slot can do nothing, so its generator is not asked.
            cx.within(slots, false, |cx| if cx.any_free() { keys.ask(current, cx) } else { Next::Wait(None) })
        })
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        if let Some((slots, current)) = self.groups.iter_mut().find(|(slots, _)| slots.contains(event.slot)) {
            cx.within(slots, false, |cx| update_fused(current, cx, event));
        }
    }
}

/// The objects that are not used yet.
struct Keys<F> {
    next: u64,
    count: u64,
    make: F,
}

impl<F> Keys<F> {
    /// Asks the current generator, and if it is done that of the next object.
    fn ask<O, R, G: Generator<O, R>>(&mut self, current: &mut Option<G>, cx: &mut Context) -> Next<O>
    where
        F: FnMut(u64) -> G,
    {
        let mut idle = 0;
        loop {
            if current.is_none() {
                if self.next >= self.count || idle > IDLE_MAX {
                    return Next::Done;
                }
                *current = Some((self.make)(self.next));
                self.next += 1;
            }
            let next = current.as_mut().map_or(Next::Done, |generator| generator.next(cx));
            if !matches!(next, Next::Done) {
                return next;
            }
            *current = None;
            idle += 1;
        }
    }
}

/// After so many consecutive objects without an operation the generator is done, so that it cannot loop for
/// ever.
const IDLE_MAX: u32 = 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::testing::*;
    use crate::generator::*;

    #[test]
    fn keys_are_used_one_after_the_other() {
        let run = quick(1, sequential(3, |key| from_iter([(key, "a"), (key, "b")])));
        assert_eq!(ops(&run), [(0, "a"), (0, "b"), (1, "a"), (1, "b"), (2, "a"), (2, "b")]);
        assert_eq!(whens(&quick(2, sequential(2, |key| repeat(key).limit(1)))), [(0, 0), (0, 1)]);
    }

    #[test]
    fn a_key_belongs_to_one_group_of_slots() {
        let run = quick(6, concurrent(2, 9, |key| repeat(key).limit(5)));
        assert_eq!(run.len(), 45);
        for key in 0..9 {
            let slots: SlotSet = run.iter().filter(|line| line.2 == key).map(|line| Slot(line.1)).collect();
            let group = slots.iter().next().expect("every key is used").0 / 2;
            assert!(slots.iter().all(|slot| slot.0 / 2 == group), "key {key} on {slots:?}");
        }
        let first: Vec<u64> = run.iter().take_while(|line| line.0 == 0).map(|line| line.2).collect();
        assert_eq!(
            SlotSet::first(3),
            first.iter().map(|&key| Slot(key as u32)).collect(),
            "three keys at once"
        );
    }

    #[test]
    fn a_group_keeps_its_key_after_operations_in_doubt() {
        let run = in_doubt(4, concurrent(2, 4, |key| repeat(key).limit(6)));
        assert_eq!(run.len(), 24);
        let group = |process: u32| process % 4 / 2;
        assert!((0..4).all(|key| {
            let mut of = run.iter().filter(|line| line.2 == key).map(|line| group(line.1));
            let first = of.next();
            of.all(|other| Some(other) == first)
        }));
    }

    #[test]
    fn remaining_slots_are_distributed_over_the_groups() {
        let run = quick(5, concurrent(2, 2, |key| repeat(key).limit(60)));
        let mut slots: Vec<u32> = run.iter().map(|line| line.1).collect();
        slots.sort_unstable();
        slots.dedup();
        assert_eq!(slots, [0, 1, 2, 3, 4]);
        assert_eq!(quick(1, concurrent(7, 3, |key| repeat(key).limit(1))).len(), 3, "one small group");
    }

    #[test]
    fn generators_of_keys_without_operations_end() {
        assert_eq!(quick(2, sequential(u64::MAX, |_| repeat("a").limit(0))), []);
        assert_eq!(quick(2, concurrent(1, u64::MAX, |_| repeat("a").limit(0))), []);
        assert_eq!(quick(2, concurrent(1, 0, |_| repeat("a"))), []);
    }
}
