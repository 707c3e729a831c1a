//! When each value is in a container to which every value is added once: a stack, a priority queue.
//!
//! If each value is added by one operation, every answer names the operation that it depends on, and the
//! value has an interval: it is inside from the *first* return of an operation that adds, sees or removes it,
//! until the *last* call of such an operation. This module computes the intervals and reports contradictions
//! about a single value: removed twice, removed but never added, seen before it was added or after it was
//! removed.
//!
//! Indeterminate operations:
//! - A value whose add is indeterminate, and that no certain operation saw, need not have been added: a
//!   linearization without it, and without its removal, is still a linearization.
//! - An indeterminate removal with a known value may have happened at any time after its call, or never. Both
//!   equal a removal that never returns, so the value is removed between its last call and the end.
//! - An indeterminate removal with an unknown value (an *unknown removal*) may have removed any one of the
//!   values that no other operation removed, or none. The algorithms match these removals with values
//!   ([`deadlines`]).
//! - An indeterminate peek gives no information.

pub(super) mod conflict;
pub(super) mod deadlines;
pub(super) mod explain;
pub(super) mod slots;
pub(super) mod uncovered;

use crate::linearizability::{NEVER, Position};
use deadlines::Deadline;
use rustc_hash::FxHashMap;
use slots::{Slot, SlotRange};
use std::collections::HashSet;
use std::hash::Hash;

/// The effect of an operation on a container of values `V`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::models) enum Effect<V> {
    /// It added this value.
    Add(V),
    /// It removed something.
    Remove(Observed<V>),
    /// It returned the next value to be removed, without removing it.
    Peek(Observed<V>),
    /// A correct container never gives this answer.
    Impossible,
}

/// What an operation observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::models) enum Observed<V> {
    Value(V),
    /// The container was empty.
    Empty,
    /// The answer does not say.
    Unknown,
}

/// An operation of a container.
#[derive(Clone, Copy, Debug)]
pub(in crate::models) struct ContainerOp<V> {
    pub effect: Effect<V>,
    pub call: Position,
    pub done: Position,
    pub id: u32,
    pub request: Request<V>,
}

/// What was requested, whatever the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::models) enum Request<V> {
    Add(V),
    Remove,
    Peek,
}

impl<V: Copy> ContainerOp<V> {
    /// The value that it added, removed or saw.
    pub fn value(&self) -> Option<V> {
        match self.effect {
            Effect::Add(value)
            | Effect::Remove(Observed::Value(value))
            | Effect::Peek(Observed::Value(value)) => Some(value),
            _ => None,
        }
    }
}

/// The id that stands for no operation, for example of values that are inside from the start.
pub(in crate::models) const NO_OPERATION: u32 = u32::MAX;

/// An operation with the slots in which it was open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::models) struct OpSpan {
    pub call: Slot,
    pub done: Slot,
    pub id: u32,
}

/// The interval in which a value was certainly inside.
#[derive(Clone, Debug)]
pub(in crate::models) struct Interval<V> {
    pub value: V,
    /// The operation that added it; it returns in the last slot if it is indeterminate.
    pub add: OpSpan,
    /// The certain operation that removed it.
    pub removal: Option<OpSpan>,
    /// The earliest call of the indeterminate removals that name it.
    pub named_removal: Option<Slot>,
    /// The first return of an operation that added it or found it inside, with its id.
    pub first: (Slot, u32),
    /// The last call of an operation that added it or found it inside, with its id.
    pub last: (Slot, u32),
}

/// An operation that saw a value and did not remove it.
#[derive(Clone, Copy, Debug)]
pub(in crate::models) struct Peek {
    /// The index of the value's interval.
    pub interval: u32,
    /// When it can have happened, given the operations that added and removed the value.
    pub op: OpSpan,
}

/// All intervals of a container.
#[derive(Debug)]
pub(in crate::models) struct Intervals<V> {
    /// One for each value that was certainly inside.
    pub values: Vec<Interval<V>>,
    /// Sorted by interval, then by call.
    pub peeks: Vec<Peek>,
    /// The operations that found the container empty.
    pub found_empty: Vec<OpSpan>,
    /// The calls of unknown removals, sorted.
    pub unknown_removals: Vec<Slot>,
    /// The slot after all others, in which indeterminate operations may happen.
    pub end: Slot,
}

/// Why there are no intervals.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::models) enum IntervalError {
    /// A value is added more than once.
    AddedTwice,
    /// These operations contradict each other.
    Refuted(Vec<u32>),
}

/// Whether the intervals allow a linearization.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::models) enum Decision {
    Linearizable,
    /// These operations contradict each other, unless other removals, once released, can have removed the
    /// values.
    Refuted(Vec<u32>),
    /// The search must decide.
    Unknown,
}

/// An interval while operations are still being added.
struct PartialInterval<V> {
    value: V,
    add: Option<OpSpan>,
    removal: Option<OpSpan>,
    named_removal: Option<Slot>,
    first: (Slot, u32),
    last: (Slot, u32),
}

impl<V> PartialInterval<V> {
    fn new(value: V) -> PartialInterval<V> {
        let (first, last) = ((Slot::MAX, NO_OPERATION), (0, NO_OPERATION));
        PartialInterval { value, add: None, removal: None, named_removal: None, first, last }
    }

    fn called(&mut self, op: OpSpan) {
        if op.call >= self.last.0 {
            self.last = (op.call, op.id);
        }
    }

    /// The operation certainly added the value or found it inside.
    fn seen_inside(&mut self, op: OpSpan) {
        self.called(op);
        if op.done < self.first.0 {
            self.first = (op.done, op.id);
        }
    }
}

impl<V: Copy + Eq + Hash> Intervals<V> {
    /// Computes the intervals from operations in the order of their calls. `initial` are the values that are
    /// inside from the start, in the order in which they were added.
    pub fn new(
        initial: &[V],
        operations: impl ExactSizeIterator<Item = ContainerOp<V>> + Clone,
    ) -> Result<Intervals<V>, IntervalError> {
        let impossible =
            |operation: &ContainerOp<V>| operation.effect == Effect::Impossible && operation.done != NEVER;
        Intervals::build(initial, operations.clone()).map_err(|error| {
            match operations.clone().find(impossible) {
                // Such an answer is a contradiction by itself, whatever else was found.
                Some(operation) => IntervalError::Refuted(vec![operation.id]),
                None => error,
            }
        })
    }

    fn build(
        initial: &[V],
        operations: impl ExactSizeIterator<Item = ContainerOp<V>> + Clone,
    ) -> Result<Intervals<V>, IntervalError> {
        let before = initial.len() as Slot;
        let (spans, end) =
            slots::spans(before, operations.clone().map(|operation| (operation.call, operation.done)));
        let mut builder = IntervalsBuilder {
            numbers: Numbers::default(),
            partial_intervals: Vec::with_capacity(operations.len() / 2),
            removed_twice: None,
            peeks: Vec::new(),
            found_empty: Vec::new(),
            unknown_removals: Vec::new(),
        };
        for (slot, value) in (0..).zip(initial) {
            builder.add(*value, OpSpan { call: slot, done: slot, id: NO_OPERATION }, true)?;
        }
        let ops = || {
            let spans = spans.iter().zip(operations.clone());
            spans.map(|(SlotRange { call, done }, operation)| {
                (operation, OpSpan { call: *call, done: *done, id: operation.id })
            })
        };
        for (operation, op) in ops().filter(|(operation, _)| operation.done != NEVER) {
            builder.add_certain(operation.effect, op)?;
        }
        for (operation, op) in ops().filter(|(operation, _)| operation.done == NEVER) {
            builder.add_in_doubt(operation.effect, op)?;
        }
        builder.finish(end)
    }
}

impl<V> Intervals<V> {
    /// Whether there are values that an unknown removal may have removed.
    pub fn needs_matching(&self) -> bool {
        !self.unknown_removals.is_empty() && self.values.iter().any(|interval| interval.removal.is_none())
    }

    /// The slot from which on each value may be outside, if an unknown removal called in slot `unknown` is
    /// available for each value; `None` if there are no unknown removals.
    pub fn removable_from(&self, unknown: Option<Slot>) -> Vec<Slot> {
        self.values.iter().map(|interval| interval.removable_from(unknown.unwrap_or(self.end))).collect()
    }

    /// The same, if these intervals are matched with unknown removals that are called in these slots.
    pub fn removable_with(&self, assigned: &[(u32, Slot)]) -> Vec<Slot> {
        let mut removable_from = self.removable_from(None);
        for (interval, unknown) in assigned {
            removable_from[*interval as usize] = self.values[*interval as usize].removable_from(*unknown);
        }
        removable_from
    }

    /// The same, if each value is matched with an unknown removal that just meets its deadline.
    pub fn removable_by(&self, deadlines: &[Deadline]) -> Vec<Slot> {
        let mut removable_from = self.removable_from(None);
        for deadline in deadlines {
            let interval = deadline.interval as usize;
            removable_from[interval] = self.values[interval].removable_from(deadline.slot.min(self.end));
        }
        removable_from
    }

    /// The peeks at a value, sorted by call.
    pub fn peeks_at(&self, interval: u32) -> &[Peek] {
        let from = self.peeks.partition_point(|peek| peek.interval < interval);
        let count = self.peeks[from..].partition_point(|peek| peek.interval == interval);
        &self.peeks[from..from + count]
    }

    /// A small set of operations which show that in each of these slots at least one of some values was
    /// inside; as far as there are such operations. Each value is given with the slot from which on it may be
    /// outside.
    pub fn covering(&self, (from, to): (Slot, Slot), values: impl Iterator<Item = (u32, Slot)>) -> Vec<u32> {
        let covers = values.map(|(at, removable_from)| (&self.values[at as usize], removable_from));
        let mut covers: Vec<_> = covers
            .filter(|(interval, removable_from)| {
                interval.first.0 + 1 < *removable_from && interval.first.0 < to && *removable_from > from
            })
            .collect();
        covers.sort_unstable_by_key(|(interval, _)| interval.first.0);
        let mut covers = covers.into_iter().peekable();
        let (mut ids, mut at, mut furthest) = (Vec::new(), from, None);
        while at <= to {
            while let Some(cover) = covers.next_if(|(interval, _)| interval.first.0 < at) {
                if furthest.is_none_or(|(_, removable_from)| removable_from < cover.1) {
                    furthest = Some(cover);
                }
            }
            let Some((interval, removable_from)) =
                furthest.filter(|(_, removable_from)| *removable_from > at)
            else {
                break;
            };
            ids.extend([interval.first.1, interval.last.1]);
            at = removable_from;
        }
        ids
    }
}

impl<V> Interval<V> {
    /// The slot from which on it may be outside, if an unknown removal for it is called in slot `unknown`.
    pub(crate) fn removable_from(&self, unknown: Slot) -> Slot {
        match (self.removal, self.named_removal) {
            (Some(_), _) => self.last.0,
            (None, Some(named)) => self.last.0.max(named.min(unknown)),
            (None, None) => self.last.0.max(unknown),
        }
    }

    /// The slots in which its removal can have happened, if it may be outside from `removable_from` on.
    pub(crate) fn removal_span(&self, removable_from: Slot, end: Slot) -> (Slot, Slot) {
        (removable_from, self.removal.map_or(end, |removal| removal.done))
    }

    /// Whether it was inside in a slot, whichever operation removed it.
    pub(crate) fn certainly_covers(&self, slot: Slot) -> bool {
        self.first.0 < slot && slot < self.last.0
    }

    /// The slots in which its add can have happened.
    pub(crate) fn add_span(&self) -> (Slot, Slot) {
        (self.add.call, self.first.0)
    }
}

struct IntervalsBuilder<V> {
    numbers: Numbers<V>,
    partial_intervals: Vec<PartialInterval<V>>,
    /// Two operations that removed the same value.
    removed_twice: Option<[u32; 2]>,
    peeks: Vec<Peek>,
    found_empty: Vec<OpSpan>,
    unknown_removals: Vec<Slot>,
}

type Numbers<V> = FxHashMap<V, u32>;

impl<V: Copy + Eq + Hash> IntervalsBuilder<V> {
    fn number(&mut self, value: V) -> u32 {
        let next = self.partial_intervals.len() as u32;
        let number = *self.numbers.entry(value).or_insert(next);
        if number == next {
            self.partial_intervals.push(PartialInterval::new(value));
        }
        number
    }

    fn partial_interval(&mut self, value: V) -> &mut PartialInterval<V> {
        let number = self.number(value);
        &mut self.partial_intervals[number as usize]
    }

    fn add_certain(&mut self, effect: Effect<V>, op: OpSpan) -> Result<(), IntervalError> {
        match effect {
            Effect::Add(value) => self.add(value, op, true)?,
            Effect::Remove(Observed::Value(value)) => {
                let partial_interval = self.partial_interval(value);
                partial_interval.seen_inside(op);
                if let Some(before) = partial_interval.removal.replace(op) {
                    // Reported only at the end: a later call may add the value a second time, and then the
                    // history is ambiguous.
                    self.removed_twice.get_or_insert([op.id, before.id]);
                }
            }
            Effect::Peek(Observed::Value(value)) => {
                let interval = self.number(value);
                self.partial_intervals[interval as usize].seen_inside(op);
                self.peeks.push(Peek { interval, op });
            }
            Effect::Remove(Observed::Empty) | Effect::Peek(Observed::Empty) => self.found_empty.push(op),
            Effect::Remove(Observed::Unknown) | Effect::Peek(Observed::Unknown) => {}
            Effect::Impossible => return Err(IntervalError::Refuted(vec![op.id])),
        }
        Ok(())
    }

    /// Called after all certain operations: values that no certain operation added or saw are ignored.
    fn add_in_doubt(&mut self, effect: Effect<V>, op: OpSpan) -> Result<(), IntervalError> {
        match effect {
            Effect::Add(value) if self.numbers.contains_key(&value) => self.add(value, op, false)?,
            Effect::Remove(Observed::Unknown) => self.unknown_removals.push(op.call),
            Effect::Remove(Observed::Value(value)) if self.numbers.contains_key(&value) => {
                self.partial_interval(value).named_removal.get_or_insert(op.call);
            }
            _ => {}
        }
        Ok(())
    }

    fn add(&mut self, value: V, op: OpSpan, certain: bool) -> Result<(), IntervalError> {
        let partial_interval = self.partial_interval(value);
        if partial_interval.add.replace(op).is_some() {
            return Err(IntervalError::AddedTwice);
        }
        match certain {
            true => partial_interval.seen_inside(op),
            false => partial_interval.called(op),
        }
        Ok(())
    }

    fn finish(mut self, end: Slot) -> Result<Intervals<V>, IntervalError> {
        if let Some(pair) = self.removed_twice {
            return Err(IntervalError::Refuted(pair.to_vec()));
        }
        // The sort is stable, so peeks at one value stay in the order of their calls.
        self.peeks.sort_by_key(|peek| peek.interval);
        let mut values = Vec::with_capacity(self.partial_intervals.len());
        for partial_interval in self.partial_intervals {
            values.push(partial_interval.complete()?);
        }
        let intervals = Intervals {
            values,
            peeks: self.peeks,
            found_empty: self.found_empty,
            unknown_removals: self.unknown_removals,
            end,
        };
        intervals.with_narrowed_peeks()
    }
}

impl<V> PartialInterval<V> {
    /// The interval, or why the operations on the value contradict each other.
    fn complete(self) -> Result<Interval<V>, IntervalError> {
        let PartialInterval { value, removal, named_removal, first, last, .. } = self;
        let Some(add) = self.add else {
            return Err(IntervalError::Refuted(vec![first.1]));
        };
        if first.0 < add.call {
            return Err(IntervalError::Refuted(distinct([first.1, add.id])));
        }
        if let Some(removal) = removal
            && removal.done < last.0
        {
            return Err(IntervalError::Refuted(distinct([last.1, removal.id])));
        }
        Ok(Interval { value, add, removal, named_removal, first, last })
    }
}

impl<V> Intervals<V> {
    fn with_narrowed_peeks(mut self) -> Result<Intervals<V>, IntervalError> {
        for peek in &mut self.peeks {
            let interval = &self.values[peek.interval as usize];
            peek.op.call = peek.op.call.max(interval.add.call);
            if let Some(removal) = interval.removal {
                peek.op.done = peek.op.done.min(removal.done);
            }
        }
        // The add of the value may have moved the start of a peek, so the order of calls is not enough.
        self.peeks.sort_by_key(|peek| (peek.interval, peek.op.call));
        Ok(self)
    }
}

/// The ids without duplicates and without [`NO_OPERATION`].
pub(in crate::models) fn distinct(ids: impl IntoIterator<Item = u32>) -> Vec<u32> {
    let mut known = HashSet::new();
    ids.into_iter().filter(|id| *id != NO_OPERATION && known.insert(*id)).collect()
}
