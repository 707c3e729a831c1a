//! Deadlines by which a value without a known pop must have been popped.
//!
//! Let `v` be such a value, certainly inside from `first` on.
//! - If `w` was certainly inside before `v` was pushed, and an operation called after `first` popped or saw
//!   `w`, then `v` was above `w` and must have been popped when that operation returns. The same is true when
//!   an operation returns that was called after `first` and found the stack empty.
//! - The same is true if `w` itself has a deadline, and was certainly inside after `first`.
//! - `v` was pushed in some slot, above all values that cover it, and had to be popped before any of them: by
//!   the earliest of their returns or deadlines. So the latest of these times, over all slots in which `v`
//!   can have been pushed, is a deadline.
//! - If `v` must have been popped by some slot, and `w` was pushed after `first` and was certainly still
//!   inside after that slot, then `w` cannot have been above `v`: `v` was popped before `w` was certainly
//!   inside.
//!
//! All these rules are necessary conditions. They are applied until nothing changes, or a few times.

use crate::models::intervals::deadlines::{self, Deadline, SuffixMin};
use crate::models::intervals::slots::{Slot, in_order};
use crate::models::intervals::uncovered::Uncovered;
use crate::models::intervals::{Interval, Intervals, OpSpan};

/// The maximum number of times that the rules are applied. Stopping early leaves later deadlines, which
/// refute less; a history is accepted only if all values can be eliminated.
const ROUNDS_MAX: usize = 6;

/// The cause of a deadline is the interval of the value below, or one of these.
const FOUND_EMPTY: u32 = u32::MAX;
const OTHER_DEADLINES: u32 = u32::MAX - 1;

/// The deadlines of all values.
pub(super) struct PopDeadlines<'a, V> {
    rules: Rules<'a, V>,
    due: Vec<Due>,
}

impl<'a, V> PopDeadlines<'a, V> {
    /// Applies the first rule.
    pub fn new(intervals: &'a Intervals<V>) -> PopDeadlines<'a, V> {
        let mut all = PopDeadlines {
            rules: Rules::new(intervals),
            due: vec![(deadlines::NONE, OTHER_DEADLINES); intervals.values.len()],
        };
        all.rules.above_another(&mut all.due);
        all
    }

    /// Applies all rules repeatedly.
    pub fn refine(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let lowered = self.rules.above_all_others(&mut self.due)
                + self.rules.below_another(&mut self.due)
                + self.rules.above_another(&mut self.due);
            if lowered == 0 {
                break;
            }
        }
    }

    /// The deadlines by which unknown removals must have removed the values without a certain pop.
    pub fn deadlines(&self) -> Vec<Deadline> {
        let intervals = self.rules.intervals;
        let deadline = |interval: &u32| {
            let (slot, cause) = self.due[*interval as usize];
            let met = intervals.values[*interval as usize].removable_from(intervals.end) <= slot;
            Deadline { slot: if met { deadlines::NONE } else { slot }, interval: *interval, cause }
        };
        self.rules.open.iter().map(deadline).collect()
    }
}

struct Rules<'a, V> {
    intervals: &'a Intervals<V>,
    /// The values without a certain pop.
    open: Vec<u32>,
    /// All values, sorted by the slot from which on they were certainly inside.
    by_first: Vec<u32>,
    /// All values, sorted by the calls of their pushes.
    by_call: Vec<u32>,
}

type Due = (Slot, u32);

impl<'a, V> Rules<'a, V> {
    fn new(intervals: &'a Intervals<V>) -> Rules<'a, V> {
        let all = || intervals.values.iter();
        Rules {
            intervals,
            open: (0..)
                .zip(all())
                .filter(|(_, interval)| interval.removal.is_none())
                .map(|(at, _)| at)
                .collect(),
            by_first: in_order(intervals.end, all().map(|interval| interval.first.0)),
            by_call: in_order(intervals.end, all().map(|interval| interval.add.call)),
        }
    }

    fn interval(&self, at: u32) -> &'a Interval<V> {
        &self.intervals.values[at as usize]
    }

    /// Rules 1 and 2: values above one that was popped, was seen, or has a deadline.
    fn above_another(&self, due: &mut [Due]) -> usize {
        let mut popped_by = SuffixMin::new(self.intervals.end);
        self.intervals.found_empty.iter().for_each(|op| popped_by.lower(op.call, (op.done, FOUND_EMPTY)));
        let mut below = self.by_first.iter().copied().peekable();
        let mut lowered = 0;
        for at in self.by_call.iter().copied().filter(|at| self.interval(*at).removal.is_none()) {
            let interval = self.interval(at);
            while let Some(other) = below.next_if(|other| self.interval(*other).first.0 < interval.add.call) {
                self.add_removals_below(other, due, &mut popped_by);
            }
            lowered += lower(&mut due[at as usize], popped_by.after(interval.first.0));
        }
        lowered
    }

    /// Adds the times at which a value was popped or seen on top: by then all values above it had been
    /// popped.
    fn add_removals_below(&self, at: u32, due: &[Due], popped_by: &mut SuffixMin) {
        let interval = self.interval(at);
        match (interval.removal, due[at as usize]) {
            (Some(removal), _) => popped_by.lower(interval.last.0, (removal.done, at)),
            (None, (deadlines::NONE, _)) => {}
            (None, (slot, _)) => popped_by.lower(interval.last.0, (slot, OTHER_DEADLINES)),
        }
        for peek in self.intervals.peeks_at(at) {
            popped_by.lower(peek.op.call, (peek.op.done, at));
        }
    }

    /// Rule 3: wherever the value was pushed, it was popped before the first of the values that cover that
    /// slot.
    fn above_all_others(&self, due: &mut [Due]) -> usize {
        let popped_by = |(at, interval): (usize, &Interval<V>)| {
            interval.removal.map_or(due[at].0, |removal| removal.done)
        };
        let bounds: Vec<Slot> = self.intervals.values.iter().enumerate().map(popped_by).collect();
        let mut earliest = vec![deadlines::NONE; self.intervals.end as usize + 1];
        let mut uncovered = Uncovered::new(self.intervals.end);
        for at in
            in_order(self.intervals.end + 1, bounds.iter().map(|slot| (*slot).min(self.intervals.end + 1)))
        {
            let (interval, bound) = (self.interval(at), bounds[at as usize]);
            if bound == deadlines::NONE {
                break;
            }
            uncovered.cover(interval.first.0, interval.last.0, |slot| earliest[slot as usize] = bound);
        }
        let mut lowered = 0;
        for at in &self.open {
            let (from, to) = self.interval(*at).add_span();
            let latest = earliest[from as usize..=to as usize].iter().max().expect("an entry has a slot");
            lowered += lower(&mut due[*at as usize], (*latest, OTHER_DEADLINES));
        }
        lowered
    }

    /// Rule 4: if a value must have been popped while one pushed later is still inside, it was popped before
    /// that one was inside.
    fn below_another(&self, due: &mut [Due]) -> usize {
        if self.open.iter().all(|at| due[*at as usize].0 == deadlines::NONE) {
            return 0;
        }
        let mut entered = SuffixMin::new(self.intervals.end);
        let mut above = self.by_call.iter().rev().copied().peekable();
        let mut lowered = 0;
        for at in self.by_first.iter().rev().copied().filter(|at| self.interval(*at).removal.is_none()) {
            let interval = self.interval(at);
            while let Some(other) = above.next_if(|other| self.interval(*other).add.call > interval.first.0) {
                let other = self.interval(other);
                entered.lower(other.last.0, (other.first.0, OTHER_DEADLINES));
            }
            let (slot, _) = due[at as usize];
            if slot < self.intervals.end {
                lowered += lower(&mut due[at as usize], entered.after(slot));
            }
        }
        lowered
    }
}

/// Lowers a deadline. Returns 1 if it changed, otherwise 0.
fn lower(due: &mut Due, to: Due) -> usize {
    if to.0 < due.0 {
        *due = to;
        return 1;
    }
    0
}

/// The operations which prove that these values must have been removed; empty if the proof is too complex.
pub(super) fn conflict_of<V>(intervals: &Intervals<V>, deadlines: &[Deadline]) -> Vec<u32> {
    let mut conflict = Vec::new();
    for deadline in deadlines {
        let interval = &intervals.values[deadline.interval as usize];
        let forces = |op: &&OpSpan| op.call > interval.first.0 && op.done == deadline.slot;
        conflict.extend([interval.first.1, interval.add.id]);
        match deadline.cause {
            OTHER_DEADLINES => return Vec::new(),
            FOUND_EMPTY => conflict.extend(intervals.found_empty.iter().find(forces).map(|op| op.id)),
            below => {
                let peeks = intervals.peeks_at(below).iter();
                conflict.extend(peeks.map(|peek| &peek.op).find(forces).map(|op| op.id));
                let below = &intervals.values[below as usize];
                conflict.extend([below.first.1, below.add.id, below.last.1]);
                conflict.extend(below.removal.map(|removal| removal.id));
            }
        }
    }
    conflict
}
