//! Why some values cannot be eliminated: usually because two of them cross.
//!
//! Two values cross if the upper one was pushed while the lower one was certainly inside, and was certainly
//! still inside after the lower one had been popped, or while the lower one was seen on top.

use crate::models::intervals::slots::Slot;
use crate::models::intervals::{Interval, Intervals, OpSpan};

/// Operations on the remaining values that contradict each other.
pub(super) fn contradiction<V>(intervals: &Intervals<V>, removable_from: &[Slot], left: &[u32]) -> Vec<u32> {
    crossing(intervals, removable_from, left).unwrap_or_else(|| all_of(intervals, left))
}

/// All operations on some values.
fn all_of<V>(intervals: &Intervals<V>, left: &[u32]) -> Vec<u32> {
    let of = |at: &u32| {
        let interval = &intervals.values[*at as usize];
        let peeks = intervals.peeks_at(*at).iter().map(|peek| peek.op.id);
        [interval.add.id].into_iter().chain(interval.removal.map(|removal| removal.id)).chain(peeks)
    };
    left.iter().flat_map(of).collect()
}

/// The operations by which two of these values cross.
fn crossing<V>(intervals: &Intervals<V>, removable_from: &[Slot], left: &[u32]) -> Option<Vec<u32>> {
    let of = |at: u32| &intervals.values[at as usize];
    let mut lower: Vec<u32> = left.to_vec();
    lower.sort_unstable_by_key(|at| std::cmp::Reverse(of(*at).first.0));
    let mut upper: Vec<u32> = left.to_vec();
    upper.sort_unstable_by_key(|at| std::cmp::Reverse(of(*at).add.call));
    let mut upper = upper.into_iter().peekable();
    let mut longest = PrefixMax::new(intervals.end);
    for at in lower {
        let interval = of(at);
        while let Some(above) = upper.next_if(|above| of(*above).add.call > interval.first.0) {
            longest.raise(of(above).first.0, (removable_from[above as usize], above));
        }
        let popped = interval.removal.map(|removal| OpSpan { call: interval.last.0, ..removal });
        let needs = popped.into_iter().chain(intervals.peeks_at(at).iter().map(|peek| peek.op));
        for need in needs {
            let found = longest.before(need.call).filter(|(removable_from, _)| *removable_from > need.done);
            if let Some((_, above)) = found {
                return Some(conflict_of(interval, &need, of(above)));
            }
        }
    }
    None
}

fn conflict_of<V>(interval: &Interval<V>, need: &OpSpan, above: &Interval<V>) -> Vec<u32> {
    let mut conflict =
        vec![need.id, above.last.1, above.add.id, interval.first.1, above.first.1, interval.last.1];
    conflict.extend([interval.add.id].into_iter().chain(interval.removal.map(|removal| removal.id)));
    conflict
}

/// The maximum of the values at all keys below a given one (a Fenwick tree).
struct PrefixMax {
    greatest: Vec<Option<(Slot, u32)>>,
}

impl PrefixMax {
    fn new(end: Slot) -> PrefixMax {
        PrefixMax { greatest: vec![None; end as usize + 2] }
    }

    fn raise(&mut self, key: Slot, value: (Slot, u32)) {
        let mut at = key as usize + 1;
        while at < self.greatest.len() {
            self.greatest[at] = self.greatest[at].max(Some(value));
            at += at.isolate_lowest_one();
        }
    }

    fn before(&self, key: Slot) -> Option<(Slot, u32)> {
        let mut at = key as usize;
        let mut greatest = None;
        while at > 0 {
            greatest = greatest.max(self.greatest[at]);
            at -= at.isolate_lowest_one();
        }
        greatest
    }
}
