//! The states that a search has reached, without duplicates, and what is known about them.
//!
//! Configurations refer to states by number. For each state, the table caches which open operations are
//! possible in it, so that the model is not asked again for each configuration, and until when the state
//! matters. In long histories whose states do not recur, unused ones are removed.

use super::erased_model::StateTable;
use super::observers::{Lifetime, Observers};
use super::schedule::Schedule;
use super::slot_set::SlotSet;
use super::task::Position;
use super::usage::vec_bytes;

/// What is known about a state.
struct Known<W> {
    lifetime: Lifetime,
    /// The number of calls when `tried` was last updated.
    calls: u64,
    /// The slots whose operation was tried in this state, and the subset for which it is possible.
    tried: W,
    possible: W,
}

/// A table of states.
pub(super) struct States<'s, W> {
    /// The states themselves.
    pub table: Box<dyn StateTable + 's>,
    observers: &'s Observers,
    known: Vec<Known<W>>,
    width: usize,
    /// The representative of all unobservable states.
    unobservable: Option<u32>,
    /// The representative of all neutral states: those that every remaining observer accepts.
    neutral: Option<u32>,
    /// The slots of the latest calls, and the number of all calls.
    latest_calls: [u32; LATEST_CALLS_MAX],
    calls: u64,
    /// Recent transitions: state, operation, next state.
    transition_cache: Box<[(u32, u32, u32)]>,
}

/// The number of calls after which the cached results of a state are dropped as a whole. They are then
/// computed again.
const LATEST_CALLS_MAX: usize = 64;
/// The most transitions that are cached. A hit compares the whole key, and a miss asks the model again.
const TRANSITIONS_MAX: usize = 1 << 12;

impl<'s, W: SlotSet> States<'s, W> {
    /// An empty table for the search of this schedule.
    pub(super) fn new(schedule: &'s Schedule<'_>) -> States<'s, W> {
        // Each class is tried in every state.
        let transitions = schedule.steps.len() + 16 * schedule.classes.len();
        States {
            table: schedule.operations.table(),
            observers: &schedule.observers,
            known: Vec::new(),
            width: schedule.width,
            unobservable: None,
            neutral: None,
            latest_calls: [0; LATEST_CALLS_MAX],
            calls: 0,
            transition_cache: vec![
                (u32::MAX, 0, 0);
                transitions.next_power_of_two().clamp(8, TRANSITIONS_MAX)
            ]
            .into(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.known.len()
    }

    /// Bytes held, including a few states that the model may be producing.
    pub(super) fn bytes(&self) -> usize {
        let windows = self.known.len() * 2 * W::heap_bytes(self.width);
        self.table.bytes() + vec_bytes(&self.known) + windows + self.transition_cache.len() * 12
    }

    /// The number of the last state that the model produced; `None` if all have a number.
    pub(super) fn intern(&mut self) -> Option<u32> {
        let id = self.table.intern()?;
        if id as usize == self.known.len() {
            let lifetime = self.observers.lifetime(&*self.table, id);
            let (tried, possible) = (W::empty(self.width), W::empty(self.width));
            self.known.push(Known { lifetime, calls: self.calls, tried, possible });
        }
        Some(id)
    }

    /// The representative of this state from `now` on.
    pub(super) fn representative(&mut self, id: u32, now: Position) -> u32 {
        let Lifetime { observed_until, distinguished_until } = self.known[id as usize].lifetime;
        if now <= observed_until && now <= distinguished_until {
            return id;
        }
        let representative = |other: Option<u32>, until: fn(&Lifetime) -> Position| {
            other.filter(|other| until(&self.known[*other as usize].lifetime) < now).unwrap_or(id)
        };
        if observed_until < now {
            let representative = representative(self.unobservable, |lifetime| lifetime.observed_until);
            self.unobservable = Some(representative);
            representative
        } else {
            let representative = representative(self.neutral, |lifetime| lifetime.distinguished_until);
            self.neutral = Some(representative);
            representative
        }
    }

    pub(super) fn lifetime(&self, id: u32) -> Lifetime {
        self.known[id as usize].lifetime
    }

    /// Invalidates the results for this slot, in which a new operation was called.
    pub(super) fn slot_called(&mut self, slot: usize) {
        self.latest_calls[(self.calls % LATEST_CALLS_MAX as u64) as usize] = slot as u32;
        self.calls += 1;
    }

    /// Removes the results of a state that are no longer valid.
    pub(super) fn forget_outdated(&mut self, id: u32) {
        let known = &mut self.known[id as usize];
        let missed = self.calls - known.calls;
        if missed == 0 {
            return;
        }
        if missed > LATEST_CALLS_MAX as u64 {
            known.tried = W::empty(self.width);
        } else {
            let latest_calls = (known.calls..self.calls)
                .map(|call| self.latest_calls[(call % LATEST_CALLS_MAX as u64) as usize]);
            latest_calls.for_each(|slot| known.tried.remove(slot as usize));
        }
        known.calls = self.calls;
    }

    /// The slots whose operation was tried in this state, and the subset for which it is possible.
    pub(super) fn tried(&self, id: u32) -> (&W, &W) {
        let known = &self.known[id as usize];
        (&known.tried, &known.possible)
    }

    /// Stores whether the operation in `slot` is possible in this state.
    pub(super) fn set_possible(&mut self, id: u32, slot: usize, possible: bool) {
        let known = &mut self.known[id as usize];
        known.tried.insert(slot);
        match possible {
            true => known.possible.insert(slot),
            false => known.possible.remove(slot),
        }
    }

    /// The state after this operation, if it is cached.
    pub(super) fn cached_transition(&self, id: u32, required: u32) -> Option<u32> {
        let (state, of, to) = self.transition_cache[self.cache_place(id, required)];
        ((state, of) == (id, required)).then_some(to)
    }

    /// Caches the state after this operation.
    pub(super) fn cache_transition(&mut self, id: u32, required: u32, to: u32) {
        self.transition_cache[self.cache_place(id, required)] = (id, required, to);
    }

    /// Removes all states but those whose numbers are given, and renumbers these in place.
    pub(super) fn retain<'a>(&mut self, held: impl Iterator<Item = &'a mut u32>) {
        let mut numbers: Vec<u32> = vec![u32::MAX; self.known.len()];
        let mut kept: Vec<u32> = Vec::new();
        let mut renumber = |id: &mut u32| {
            let intern = &mut numbers[*id as usize];
            if *intern == u32::MAX {
                *intern = kept.len() as u32;
                kept.push(*id);
            }
            *id = *intern;
        };
        held.for_each(&mut renumber);
        self.unobservable.iter_mut().for_each(&mut renumber);
        self.neutral.iter_mut().for_each(&mut renumber);
        let mut known: Vec<_> = std::mem::take(&mut self.known).into_iter().map(Some).collect();
        self.known.extend(kept.iter().filter_map(|id| known[*id as usize].take()));
        self.table.retain(&kept);
        self.transition_cache.fill((u32::MAX, 0, 0));
    }

    fn cache_place(&self, state: u32, required: u32) -> usize {
        let mixed = state.wrapping_mul(0x9e37_79b1) ^ required.wrapping_mul(0x85eb_ca6b);
        (mixed >> 16) as usize & (self.transition_cache.len() - 1)
    }
}
