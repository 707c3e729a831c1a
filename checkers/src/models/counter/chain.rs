//! A counter that only grows: the operations that returned a value are ordered by it.
//!
//! An operation that changed the value from `a` to `b` (a read: `b = a`) precedes all that saw a larger
//! value, because the counter never shrinks; of the operations that saw the same value, the reads precede the
//! add. This is a chain of compare-and-sets in a known order (Gibbons & Korach 1997, section 5), with gaps:
//! if an operation saw more than the previous one left, adds that did not return a value must have filled the
//! gap exactly.
//!
//! The history is linearizable only if no two adds started from the same value or from a value that another
//! one skipped, and no operation returned before the call of one that must precede it. The gaps are filled by
//! [`super::equal_amounts`] (if all these amounts are equal) and [`super::subset_sums`] (if they differ, but
//! all adds are indeterminate). Completed adds of different amounts among reads are left to the bounds, and then to
//! [`sums`].

use super::observations::{Observations, Seen, Task};
use super::{Counter, bounds, equal_amounts, subset_sums};
use crate::linearizability::{NEVER, Position, Shortcut, sums};

/// The operations that saw one value: reads, or one add that returned the value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Block {
    pub before: i64,
    pub after: i64,
    /// The last call in this and all earlier blocks.
    pub last_call: Position,
    /// The first return in this and all later blocks.
    pub first_done: Position,
}

/// The operations that returned a value, in the order of the values.
pub(super) struct Chain<'t, 'h> {
    pub tasks: &'t [Task<'h>],
    pub observations: Observations,
    pub blocks: Vec<Block>,
}

/// Whether the operations on one counter are linearizable; `None` if only the search can decide.
pub(super) fn decide(counter: &Counter, tasks: &[Task<'_>]) -> Option<Shortcut> {
    let mut observations = Observations::new(counter, tasks)?;
    if observations.seen.is_empty() {
        return Some(Shortcut::Linearizable);
    }
    let by_sums = |observations: &Observations| {
        bounds::refute(tasks, observations).or_else(|| sums::decide(counter, tasks))
    };
    if !observations.grows {
        return by_sums(&observations);
    }
    observations.seen.sort_unstable();
    let blocks = match blocks(tasks, &observations.seen) {
        Ok(blocks) => blocks,
        Err(indexes) => return Some(observations.refuted(tasks, &indexes)),
    };
    let chain = Chain { tasks, observations, blocks };
    let unseen = &chain.observations.unseen;
    let amounts = unseen.iter().map(|add| add.amount);
    let amounts = amounts.chain(chain.observations.optional.iter().map(|add| add.after - add.before));
    let same = |amount: i64| amounts.clone().all(|other| other == amount);
    let by_gaps = match amounts.clone().next() {
        None => Some(chain.judge_without_adds()),
        Some(amount) if same(amount) => equal_amounts::decide(&chain, amount),
        Some(_) if unseen.iter().all(|add| add.done == NEVER) => subset_sums::decide(&chain),
        Some(_) => None,
    };
    by_gaps.or_else(|| by_sums(&chain.observations))
}

/// Whether each value lies within its bounds, which a reset makes meaningless.
pub(super) fn is_within_bounds(counter: &Counter, tasks: &[Task<'_>]) -> bool {
    Observations::new(counter, tasks)
        .is_some_and(|observations| bounds::refute(tasks, &observations).is_none())
}

/// The blocks in the order of their values. An error holds operations that contradict each other.
fn blocks(tasks: &[Task<'_>], seen: &[Seen]) -> Result<Vec<Block>, Vec<u32>> {
    let mut blocks: Vec<Block> = Vec::with_capacity(seen.len());
    if let Some(negative) = seen.first().filter(|seen| seen.before < 0) {
        return Err(vec![negative.index]);
    }
    let mut before: Option<Seen> = None;
    // The operation that was called last in the previous blocks, and in these and the current one.
    let (mut last_before, mut last): (Option<u32>, Option<u32>) = (None, None);
    let call = |index: Option<u32>| index.map_or(0, |index| tasks[index as usize].call);
    for seen in seen {
        let Task { call: called, done, .. } = tasks[seen.index as usize];
        if let Some(before) = before.filter(|before| seen.before < before.after) {
            return Err(vec![before.index, seen.index]);
        }
        let joins = before.is_some_and(|before| (before.before, before.after) == (seen.before, seen.after));
        if !joins {
            last_before = last;
            let (last_call, first_done) = (0, NEVER);
            blocks.push(Block { before: seen.before, after: seen.after, last_call, first_done });
        }
        if let Some(index) = last_before.filter(|index| done < tasks[*index as usize].call) {
            return Err(vec![seen.index, index]);
        }
        if called >= call(last) {
            last = Some(seen.index);
        }
        let block = blocks.last_mut().expect("one was pushed for the first operation");
        block.last_call = call(last);
        block.first_done = block.first_done.min(done);
        before = Some(*seen);
    }
    let mut first_done = NEVER;
    for block in blocks.iter_mut().rev() {
        first_done = first_done.min(block.first_done);
        block.first_done = first_done;
    }
    Ok(blocks)
}

impl Chain<'_, '_> {
    /// The values between which the adds before block `i` must fill the gap.
    pub(super) fn gap(&self, i: usize) -> (i64, i64) {
        let from = if i == 0 { 0 } else { self.blocks[i - 1].after };
        (from, self.blocks[i].before)
    }

    /// The answer if there are no adds that could fill a gap.
    fn judge_without_adds(&self) -> Shortcut {
        let gap = (0..self.blocks.len()).find(|i| self.gap(*i).0 < self.gap(*i).1);
        gap.map_or(Shortcut::Linearizable, |i| self.too_high(i))
    }

    pub(super) fn refuted(&self, indexes: &[u32]) -> Shortcut {
        self.observations.refuted(self.tasks, indexes)
    }

    /// The operation in blocks from `i` on that returned first.
    pub(super) fn first_returned(&self, i: usize) -> Option<u32> {
        let done = self.blocks[i].first_done;
        let mut indexes = self.observations.seen.iter().map(|seen| seen.index);
        indexes.find(|index| self.tasks[*index as usize].done == done)
    }

    /// The operation in blocks up to `i` that was called last.
    pub(super) fn last_called(&self, i: usize) -> Option<u32> {
        let call = self.blocks[i].last_call;
        let mut indexes = self.observations.seen.iter().map(|seen| seen.index);
        indexes.find(|index| self.tasks[*index as usize].call == call)
    }

    /// The refutation if the gap before block `i` cannot be filled: an operation that saw more than all
    /// others can have added by then, and the adds that began too late, unless there are too many.
    pub(super) fn too_high(&self, i: usize) -> Shortcut {
        let last = self.observations.seen.last().map(|seen| seen.index);
        let high = [self.first_returned(i), last]
            .into_iter()
            .flatten()
            .find_map(|index| self.unreachable_value(index));
        high.map_or(Shortcut::Refuted(Vec::new()), |indexes| self.refuted(&indexes))
    }

    /// This operation and the adds that began after its return, if it saw more than the sum of all earlier
    /// ones.
    fn unreachable_value(&self, index: u32) -> Option<Vec<u32>> {
        let value = self.observations.seen.iter().find(|seen| seen.index == index)?.before;
        let seen = self
            .observations
            .seen
            .iter()
            .chain(&self.observations.optional)
            .map(|s| (s.index, s.after - s.before));
        let unseen = self.observations.unseen.iter().map(|add| (add.index, add.amount));
        let done = self.tasks[index as usize].done;
        let (mut in_time, mut late) = (0_i128, vec![]);
        for (other, amount) in seen.chain(unseen).filter(|(other, amount)| *other != index && *amount > 0) {
            match self.tasks[other as usize].call < done {
                true => in_time += i128::from(amount),
                false => late.push((amount, other)),
            }
        }
        if in_time >= i128::from(value) {
            return None;
        }
        // The smallest late adds can be left out if they would not have sufficed.
        late.sort_unstable();
        let irrelevant = late.iter().take_while(|(amount, _)| {
            in_time += i128::from(*amount);
            in_time < i128::from(value)
        });
        let irrelevant = irrelevant.count();
        let indexes: Vec<u32> =
            [index].into_iter().chain(late[irrelevant..].iter().map(|(_, other)| *other)).collect();
        (indexes.len() <= super::bounds::CONTRADICTION_MAX).then_some(indexes)
    }
}
