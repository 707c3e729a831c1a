//! Lower and upper bounds of a counter's value: a necessary condition.
//!
//! An operation that saw a value follows every completed add that returned before its call, and precedes
//! every add that was called after its return. So the value is at most the sum of the former and of all
//! concurrent positive amounts, and at least the sum of the former and of all concurrent negative ones (the
//! checker of Jepsen's counter tests, with negative amounts). A value within these bounds can still be wrong.

use super::observations::{Observations, Seen, Task};
use crate::linearizability::{Position, Shortcut};

/// A contradiction with more operations than this still refutes the history, but they are not listed.
pub(super) const CONTRADICTION_MAX: usize = 256;

/// Sums of amounts up to each position.
struct Sums {
    /// Each position with the sums of the positive and of the negative amounts up to it.
    steps: Vec<(Position, i128, i128)>,
}

impl Sums {
    fn new(mut amounts: Vec<(Position, i64)>) -> Sums {
        amounts.sort_unstable();
        let (mut positive, mut negative) = (0, 0);
        let step = |(at, amount): (Position, i64)| {
            positive += i128::from(amount.max(0));
            negative += i128::from(amount.min(0));
            (at, positive, negative)
        };
        Sums { steps: amounts.into_iter().map(step).collect() }
    }

    fn before(&self, position: Position) -> (i128, i128) {
        let count = self.steps.partition_point(|(at, ..)| *at < position);
        count.checked_sub(1).map_or((0, 0), |i| (self.steps[i].1, self.steps[i].2))
    }
}

/// Refutes a value that is out of bounds; `None` if there is none.
pub(super) fn refute(tasks: &[Task<'_>], observations: &Observations) -> Option<Shortcut> {
    let task = |index: u32| &tasks[index as usize];
    let with_value = observations.seen.iter().map(|seen| (seen.index, seen.after - seen.before));
    let unseen = observations.unseen.iter().map(|add| (add.index, add.amount));
    let certain = with_value.chain(unseen).filter(|(index, amount)| *amount != 0 && !task(*index).in_doubt());
    let certain: Vec<(u32, i64)> = certain.collect();
    let optional = observations.optional.iter().map(|add| (add.index, add.after - add.before));
    let doubtful = observations.unseen.iter().filter(|add| task(add.index).in_doubt());
    let doubtful = doubtful.map(|add| (add.index, add.amount));
    let all: Vec<(u32, i64)> = certain.iter().copied().chain(optional).chain(doubtful).collect();
    let returned = Sums::new(certain.iter().map(|(index, amount)| (task(*index).done, *amount)).collect());
    let called = Sums::new(all.iter().map(|(index, amount)| (task(*index).call, *amount)).collect());
    let bounds = |seen: &Seen| {
        let Task { call, done, .. } = task(seen.index);
        let own = i128::from(seen.after - seen.before);
        let ((added, taken), (may_add, may_take)) = (returned.before(*call), called.before(*done));
        (added + may_take - own.min(0), taken + may_add - own.max(0))
    };
    let out = observations.seen.iter().find_map(|seen| {
        let (low, high) = bounds(seen);
        let value = i128::from(seen.before);
        (value < low || value > high).then_some((seen, value < low))
    });
    let (seen, too_low) = out?;
    let Task { call, done, .. } = task(seen.index);
    let mut guilty: Vec<(i64, u32)> = match too_low {
        true => certain.iter().filter(|(p, _)| task(*p).done < *call).map(|(p, a)| (-a, *p)).collect(),
        false => all.iter().filter(|(p, _)| task(*p).call > *done).map(|(p, a)| (*a, *p)).collect(),
    };
    if too_low {
        guilty.sort_unstable();
        let mut sum = 0;
        let needed = guilty.iter().take_while(|(amount, _)| {
            let more = sum <= i128::from(seen.before);
            sum -= i128::from(*amount);
            more
        });
        let needed = needed.count();
        guilty.truncate(needed);
    }
    // With amounts of both signs, other operations belong to the contradiction too.
    if !observations.grows || guilty.len() >= CONTRADICTION_MAX {
        return Some(Shortcut::Refuted(Vec::new()));
    }
    let indexes: Vec<u32> =
        [seen.index].into_iter().chain(guilty.into_iter().map(|(_, index)| index)).collect();
    Some(observations.refuted(tasks, &indexes))
}
