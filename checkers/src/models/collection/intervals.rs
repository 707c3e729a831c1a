//! When each value was added, seen and removed, according to the operations on one key.

use super::Reason;
use crate::linearizability::{NEVER, Position, Task};
use crate::models::interner::Interner;
use crate::models::intervals::{Effect, NO_OPERATION, Observed};
use elenchus_core::model::Model;
use elenchus_core::value::Value;

/// A position in the log with half the width of [`Position`]. The initial values take the first positions,
/// before the log.
pub type Pos = u32;

/// After all positions.
pub const END: Pos = Pos::MAX;

/// The interval of one value: positions, and the ids of the operations that they come from.
#[derive(Clone, Copy)]
pub struct Interval {
    pub add_call: Pos,
    /// [`END`] if the add is indeterminate; the value may have been seen all the same.
    pub add_done: Pos,
    /// The first return of the certain operations that removed or saw it.
    pub first: Pos,
    /// The last call of the certain operations that added, removed or saw it.
    pub last: Pos,
    /// The first call of the indeterminate removals that name it.
    pub named_removal: Pos,
    pub added_by: u32,
    pub first_by: u32,
    pub last_by: u32,
    /// [`NO_OPERATION`] if there is no certain removal.
    pub removed_by: u32,
    /// The return of the certain removal; [`END`] if there is none.
    removed: Pos,
}

const NEW_INTERVAL: Interval = Interval {
    add_call: END,
    add_done: END,
    first: END,
    last: 0,
    named_removal: END,
    added_by: NO_OPERATION,
    first_by: NO_OPERATION,
    last_by: NO_OPERATION,
    removed_by: NO_OPERATION,
    removed: END,
};

impl Interval {
    /// The position from which on it was certainly inside, until it was removed.
    pub(crate) fn inside_from(&self) -> Pos {
        self.add_done.min(self.first)
    }

    /// The operation that proves it.
    pub(crate) fn inside_by(&self) -> u32 {
        if self.first < self.add_done { self.first_by } else { self.added_by }
    }

    /// Whether there is no certain removal.
    pub(crate) fn is_unmatched(&self) -> bool {
        self.removed_by == NO_OPERATION
    }

    fn is_seen(&self) -> bool {
        self.first != END
    }

    fn is_added(&self) -> bool {
        self.add_call != END
    }

    fn seen(&mut self, call: Pos, done: Pos, id: u32) {
        if done < self.first {
            (self.first, self.first_by) = (done, id);
        }
        // `>=`, because the first operation may have been called at position 0.
        if call >= self.last {
            (self.last, self.last_by) = (call, id);
        }
    }
}

/// An operation that found the collection empty.
#[derive(Clone, Copy)]
pub struct FoundEmpty {
    pub call: Pos,
    pub done: Pos,
    pub id: u32,
}

/// The history of one key, by value.
pub struct Intervals {
    /// The values that were certainly inside at some time, in the order of the calls that added them.
    pub values: Vec<Interval>,
    pub found_empty: Vec<FoundEmpty>,
    /// The calls of indeterminate removals that do not say what they removed, in order.
    pub unknown_removals: Vec<Pos>,
    /// The position before the log, at which released operations are called.
    pub log_start: Pos,
}

impl Intervals {
    /// The numbers of the values without a certain removal.
    pub fn unmatched(&self) -> impl Iterator<Item = u32> {
        self.values.iter().zip(0..).filter(|(interval, _)| interval.is_unmatched()).map(|(_, number)| number)
    }

    /// How many unknown removals were called before the log.
    pub fn released(&self) -> usize {
        self.unknown_removals.partition_point(|call| *call <= self.log_start)
    }

    /// The reason if an operation found the collection empty, but too few removals can have emptied it.
    pub fn too_few_removals(&self, empty: FoundEmpty, others: Vec<u32>) -> Reason {
        let inside = self
            .values
            .iter()
            .filter(|interval| interval.is_unmatched() && interval.inside_from() < empty.done);
        Reason::TooFewRemovals { empty: empty.id, inside: inside.map(Interval::inside_by).collect(), others }
    }
}

/// Computes the intervals of the values in the operations on one key, or why they contradict each other;
/// `None` if a value is added twice or an answer cannot be checked here.
///
/// Values whose add is indeterminate, and that no certain operation saw, are left out: if such a value was
/// inside, the history without its add and its removal is still a valid history of the collection.
pub fn gather<'h, M: Model>(
    initial: &'h [Value],
    tasks: &[Task<'h, M>],
    effect: impl Fn(&Task<'h, M>) -> Effect<&'h Value>,
) -> Option<Result<Intervals, Reason>> {
    let mut builder = Builder::new(initial, tasks.len())?;
    for task in tasks {
        builder.add_operation(effect(task), task.call, task.done, task.id)?;
    }
    Some(builder.build())
}

struct Builder<'h> {
    numbers: Interner<'h>,
    intervals: Vec<Interval>,
    /// The values in the order of the calls that added them.
    order: Vec<u32>,
    found_empty: Vec<FoundEmpty>,
    unknown_removals: Vec<Pos>,
    removed_twice: Option<Reason>,
    log_start: Pos,
}

impl<'h> Builder<'h> {
    fn new(initial: &'h [Value], tasks: usize) -> Option<Builder<'h>> {
        let mut builder = Builder {
            numbers: Interner::with_capacity(tasks),
            intervals: Vec::with_capacity(tasks / 2),
            order: Vec::with_capacity(tasks / 2),
            found_empty: Vec::new(),
            unknown_removals: Vec::new(),
            removed_twice: None,
            log_start: Pos::try_from(initial.len()).ok()?,
        };
        for (value, at) in initial.iter().zip(0..) {
            builder.add(value, at, at, NO_OPERATION)?;
        }
        Some(builder)
    }

    /// Adds an operation; `None` if it cannot be checked.
    fn add_operation(
        &mut self,
        effect: Effect<&'h Value>,
        call: Position,
        done: Position,
        id: u32,
    ) -> Option<()> {
        let certain = done != NEVER;
        let (call, done) = (self.at(call)?, self.at(done)?);
        match effect {
            Effect::Impossible => return None,
            Effect::Add(value) => self.add(value, call, done, id)?,
            Effect::Remove(Observed::Unknown) if certain => return None,
            Effect::Remove(Observed::Unknown) => self.unknown_removals.push(call),
            Effect::Remove(Observed::Value(value)) if certain => {
                let interval = self.interval(value);
                let before = std::mem::replace(&mut interval.removed_by, id);
                interval.removed = done;
                interval.seen(call, done, id);
                if before != NO_OPERATION {
                    self.removed_twice.get_or_insert(Reason::RemovedTwice { first: before, second: id });
                }
            }
            Effect::Remove(Observed::Value(value)) => {
                let interval = self.interval(value);
                interval.named_removal = interval.named_removal.min(call);
            }
            Effect::Peek(Observed::Value(value)) if certain => self.interval(value).seen(call, done, id),
            Effect::Remove(Observed::Empty) | Effect::Peek(Observed::Empty) if certain => {
                self.found_empty.push(FoundEmpty { call, done, id });
            }
            Effect::Remove(Observed::Empty) | Effect::Peek(_) => {}
        }
        Some(())
    }

    fn add(&mut self, value: &'h Value, call: Pos, done: Pos, id: u32) -> Option<()> {
        let number = self.number(value);
        let interval = &mut self.intervals[number as usize];
        if interval.is_added() {
            return None;
        }
        (interval.add_call, interval.add_done, interval.added_by) = (call, done, id);
        self.order.push(number);
        Some(())
    }

    fn interval(&mut self, value: &'h Value) -> &mut Interval {
        let number = self.number(value);
        &mut self.intervals[number as usize]
    }

    fn number(&mut self, value: &'h Value) -> u32 {
        let number = self.numbers.id(value);
        if number as usize == self.intervals.len() {
            self.intervals.push(NEW_INTERVAL);
        }
        number
    }

    /// `None` if the log is too long for a [`Pos`].
    fn at(&self, position: Position) -> Option<Pos> {
        if position == NEVER {
            return Some(END);
        }
        let at = Pos::try_from(position).ok()?.checked_add(self.log_start)?;
        (at != END).then_some(at)
    }

    fn build(self) -> Result<Intervals, Reason> {
        let Builder { numbers, intervals, order, found_empty, unknown_removals, removed_twice, log_start } =
            self;
        drop(numbers);
        if let Some(reason) = removed_twice {
            return Err(reason);
        }
        if let Some(phantom) = intervals.iter().find(|interval| !interval.is_added() && interval.is_seen()) {
            return Err(Reason::NeverAdded { seen: phantom.first_by });
        }
        let mut sorted = Vec::with_capacity(order.len());
        for number in order {
            let mut interval = intervals[number as usize];
            if interval.add_done == END && !interval.is_seen() {
                continue;
            }
            if interval.first < interval.add_call {
                return Err(Reason::AddedLater { seen: interval.first_by, added: interval.added_by });
            }
            if interval.removed < interval.last {
                return Err(Reason::AlreadyRemoved { seen: interval.last_by, removed: interval.removed_by });
            }
            if interval.add_call >= interval.last {
                (interval.last, interval.last_by) = (interval.add_call, interval.added_by);
            }
            sorted.push(interval);
        }
        Ok(Intervals { values: sorted, found_empty, unknown_removals, log_start })
    }
}
