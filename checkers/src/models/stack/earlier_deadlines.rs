//! Proposes earlier deadlines if values are left that unknown removals may have popped.
//!
//! One of the remaining values whose push has a slot was the bottom. If it was popped or seen in a slot that,
//! apart from itself, only values cover that an unknown removal may have popped by then, assume that these
//! had been popped. The earliest such pop or peek comes first, in its last slot. This is a guess: if it leads
//! to a linearization there is one, otherwise nothing is known.

use super::elimination::Elimination;
use crate::models::intervals::Peek;
use crate::models::intervals::deadlines::Deadline;
use crate::models::intervals::slots::Slot;
use std::hash::Hash;

/// The maximum number of steps for guesses. Giving up a guess proves nothing, so the search decides.
const STEPS_MAX: usize = 50_000_000;

/// The last and the first slot of an operation without a slot, and its value if it has one.
type Blocked = (Slot, Slot, Option<u32>);

impl<V: Copy + Eq + Hash> Elimination<'_, V> {
    /// Whether all values can be eliminated with earlier deadlines. If so, sets these deadlines.
    pub fn succeeds_with(mut self, deadlines: &mut [Deadline]) -> bool {
        let mut steps = 0;
        let all: Vec<u32> = (0..self.pending.len() as u32).collect();
        let found_empty = self.without_empty_slot().into_iter().map(|at| {
            let op = self.intervals.found_empty[at];
            (op.done, op.call, None)
        });
        let found_empty: Vec<Blocked> = found_empty.collect();
        if self.place_blocked(&all, &found_empty, &mut steps) < found_empty.len() {
            return false;
        }
        loop {
            self.eliminate();
            let left = self.left();
            if left.is_empty() {
                break;
            }
            let blocked = self.blocked(&left);
            if self.place_blocked(&left, &blocked, &mut steps) == 0 || steps > STEPS_MAX {
                return false;
            }
        }
        for deadline in deadlines {
            let (interval, removable_from) = (
                &self.intervals.values[deadline.interval as usize],
                self.removable_from[deadline.interval as usize],
            );
            if removable_from < interval.removable_from(deadline.slot.min(self.intervals.end)) {
                deadline.slot = removable_from;
            }
        }
        true
    }

    /// Removes values earlier so that these operations get a slot. Returns how many do, if all values but
    /// `left` are outside.
    fn place_blocked(&mut self, left: &[u32], blocked: &[Blocked], steps: &mut usize) -> usize {
        let fixed = self.fixed(left);
        let open: Vec<u32> = left.iter().copied().filter(|at| self.may_be_removed(*at)).collect();
        let mut placed = 0;
        for (done, call, of) in blocked {
            let own =
                |slot: Slot| of.is_some_and(|of| self.intervals.values[of as usize].certainly_covers(slot));
            *steps += (done - call) as usize + open.len();
            let uncovered = |slot: &Slot| fixed[*slot as usize] == u32::from(own(*slot));
            let Some(slot) = (*call..=*done).rev().find(uncovered) else { continue };
            let others = open.iter().copied().filter(|at| Some(*at) != *of);
            others.for_each(|at| self.remove_by(at, slot));
            placed += 1;
            if *steps > STEPS_MAX {
                break;
            }
        }
        *steps += left.len() + self.pending.len();
        placed
    }

    /// Assumes that an unknown removal popped this value by this slot.
    fn remove_by(&mut self, at: u32, slot: Slot) {
        let (first, removable_from) =
            (self.intervals.values[at as usize].first.0, self.removable_from[at as usize]);
        if first < slot && slot < removable_from {
            self.cover_counts.uncover(at, (slot - 1, removable_from));
            self.removable_from[at as usize] = slot;
        }
    }

    /// Whether an unknown removal may have popped it.
    fn may_be_removed(&self, at: u32) -> bool {
        self.intervals.values[at as usize].removal.is_none()
    }

    /// Pops and peeks without a slot, on values whose push has one; sorted by return.
    fn blocked(&self, left: &[u32]) -> Vec<Blocked> {
        let mut blocked = Vec::new();
        for at in left.iter().copied().filter(|at| self.pushed[*at as usize]) {
            let interval = &self.intervals.values[at as usize];
            if let Some(removal) = interval.removal {
                blocked.push((removal.done, interval.last.0, Some(at)));
            }
            let from = self.intervals.peeks.partition_point(|peek| peek.interval < at);
            let waits = |(place, _): &(usize, &Peek)| !self.peeked[*place];
            let peeks = (from..).zip(self.intervals.peeks_at(at)).filter(waits);
            blocked.extend(peeks.map(|(_, peek)| (peek.op.done, peek.op.call, Some(at))));
        }
        blocked.sort_unstable();
        blocked
    }

    /// The number of values that certainly cover each slot.
    fn fixed(&self, left: &[u32]) -> Vec<u32> {
        let mut changes = vec![0i32; self.intervals.end as usize + 2];
        let intervals = left.iter().map(|at| &self.intervals.values[*at as usize]);
        for interval in intervals.filter(|interval| interval.first.0 + 1 < interval.last.0) {
            changes[interval.first.0 as usize + 1] += 1;
            changes[interval.last.0 as usize] -= 1;
        }
        let mut count = 0;
        let sum = |change: i32| {
            count += change;
            count as u32
        };
        changes.into_iter().map(sum).collect()
    }
}
