//! The state of a trial that a generator can see: the time and the free slots.
//!
//! A context can be restricted to some slots ([`Context::within`]), so that a generator uses only a part of
//! the trial: other slots are then not visible, neither as free nor as busy.

use super::Cues;
use super::slots::SlotSet;
use crate::process::{Process, Slot};
use crate::random::{Rng, Seed};
use crate::time::Time;

/// The state of a trial that a generator can see: the time and the free slots.
#[derive(Clone, Debug)]
pub struct Context {
    /// The time now.
    pub now: Time,
    /// What a generator may know about faults and about its clients.
    pub cues: Cues,
    processes: Vec<Process>,
    free: SlotSet,
    scope: SlotSet,
    nemesis: bool,
    retired: u64,
    rng: Rng,
    draw: u64,
}

impl Context {
    /// The slot of the nemesis. It can have any number of faults and is never busy.
    pub const NEMESIS: Slot = Slot(u32::MAX);

    /// A context with all slots free, process `i` in slot `i`, at time zero.
    pub fn new(concurrency: u32) -> Context {
        Context {
            now: Time::ZERO,
            cues: Cues::default(),
            processes: (0..concurrency).map(Process).collect(),
            free: SlotSet::first(concurrency),
            scope: SlotSet::first(concurrency),
            nemesis: true,
            retired: 0,
            rng: Seed(0).rng(),
            draw: 0,
        }
        .seeded(Seed(0))
    }

    /// The same context, which chooses slots with this seed.
    pub fn seeded(mut self, seed: Seed) -> Context {
        self.rng = seed.stream("slots").rng();
        self.draw = self.rng.next_u64();
        self
    }

    /// How many operations may be open at once in the whole trial.
    pub fn concurrency(&self) -> u32 {
        self.processes.len() as u32
    }

    /// Whether the slot is free. The slot of the nemesis always is.
    pub fn is_free(&self, slot: Slot) -> bool {
        slot == Context::NEMESIS || self.free.contains(slot)
    }

    /// The present process of the slot.
    pub fn process(&self, slot: Slot) -> Process {
        if slot == Context::NEMESIS { Process::NEMESIS } else { self.processes[slot.0 as usize] }
    }

    /// The visible slots of clients, free or not.
    pub fn slots(&self) -> &SlotSet {
        &self.scope
    }

    /// Whether the nemesis is visible.
    #[cfg(test)]
    pub(crate) fn sees_nemesis(&self) -> bool {
        self.nemesis
    }

    /// A random free slot among the visible ones; `None` if all are busy. The result changes only when an
    /// operation is invoked or ends. The choice is random and not in turn, because otherwise the operations
    /// of a regular generator would always go to the same nodes.
    pub fn pick(&self) -> Option<Slot> {
        let count = self.free.common(&self.scope);
        let n = (u128::from(self.draw) * u128::from(count)) >> 64;
        self.free.nth_common(&self.scope, n as u32)
    }

    /// Whether every visible slot is free.
    pub fn all_free(&self) -> bool {
        self.scope.is_within(&self.free)
    }

    /// Whether a visible slot is free: a client's, or the nemesis' if no client is visible.
    pub(crate) fn any_free(&self) -> bool {
        self.free.common(&self.scope) > 0 || (self.nemesis && self.scope.is_empty())
    }

    /// How many processes have ended indeterminate so far.
    pub fn retired(&self) -> u64 {
        self.retired
    }

    /// Calls `look` with a context in which only these of the visible slots are visible, and the nemesis only
    /// if `nemesis`.
    pub fn within<T>(&mut self, slots: &SlotSet, nemesis: bool, look: impl FnOnce(&mut Context) -> T) -> T {
        let restricted = self.scope.and(slots);
        let scope = std::mem::replace(&mut self.scope, restricted);
        let nemesis_before = self.nemesis;
        self.nemesis &= nemesis;
        let answer = look(self);
        self.scope = scope;
        self.nemesis = nemesis_before;
        answer
    }

    /// Marks the slot as busy: its operation was invoked. For event loops.
    pub fn occupy(&mut self, slot: Slot) {
        if slot != Context::NEMESIS {
            self.free.remove(slot);
        }
        self.draw = self.rng.next_u64();
    }

    /// Marks the slot as free: its operation ended; `retire` if it ended indeterminate. For event loops.
    pub fn release(&mut self, slot: Slot, retire: bool) {
        if slot == Context::NEMESIS {
            return;
        }
        self.free.insert(slot);
        if retire {
            let concurrency = self.concurrency();
            let process = &mut self.processes[slot.0 as usize];
            *process = process.successor(concurrency);
            self.retired += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_free_slots_are_picked_equally_often() {
        let mut cx = Context::new(20);
        cx.occupy(Slot(7));
        let mut picked = [0; 20];
        for _ in 0..19_000 {
            let slot = cx.pick().expect("19 are free");
            assert_eq!(cx.pick(), Some(slot), "pick does not change the context");
            picked[slot.0 as usize] += 1;
            cx.occupy(slot);
            cx.release(slot, false);
        }
        assert_eq!(picked[7], 0);
        assert!((0..20).filter(|&i| i != 7).all(|i| (850..1150).contains(&picked[i])), "{picked:?}");
    }

    #[test]
    fn a_restricted_context_shows_no_other_slots() {
        let mut cx = Context::new(4);
        let (low, one): (SlotSet, SlotSet) = (SlotSet::first(2), SlotSet::one(Slot(1)));
        cx.occupy(Slot(1));
        cx.within(&low, false, |cx| {
            assert_eq!((cx.slots().len(), cx.pick(), cx.sees_nemesis()), (2, Some(Slot(0)), false));
            assert!(!cx.all_free() && cx.any_free());
            cx.within(&one, true, |cx| {
                assert_eq!((cx.pick(), cx.any_free(), cx.sees_nemesis()), (None, false, false));
            });
            assert_eq!(cx.slots().len(), 2);
        });
        assert_eq!((cx.slots().len(), cx.sees_nemesis()), (4, true));
    }

    #[test]
    fn a_slot_has_a_new_process_after_an_operation_in_doubt() {
        let mut cx = Context::new(3);
        cx.occupy(Slot(2));
        assert!(!cx.is_free(Slot(2)));
        cx.release(Slot(2), true);
        assert!(cx.is_free(Slot(2)));
        assert_eq!((cx.process(Slot(2)), cx.process(Slot(1)), cx.retired()), (Process(5), Process(1), 1));
        cx.occupy(Slot(2));
        cx.release(Slot(2), false);
        assert_eq!(cx.process(Slot(2)), Process(5));
    }

    #[test]
    fn the_nemesis_is_never_busy_and_never_retired() {
        let mut cx = Context::new(1);
        cx.occupy(Context::NEMESIS);
        assert!(cx.is_free(Context::NEMESIS));
        cx.release(Context::NEMESIS, true);
        assert_eq!(cx.process(Context::NEMESIS), Process::NEMESIS);
    }
}
