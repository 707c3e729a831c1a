//! Enumerates all small histories, up to renaming.
//!
//! Histories that differ only in the order of neighbouring calls, or of neighbouring returns, are equivalent
//! to a checker. One of each is tried.

use super::tally::blocks;
use super::{Tally, compare, judge};
use crate::linearizability::Insight;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::random::Seed;
use elenchus_core::time::Time;

/// A kind of operation.
pub struct Sort<M: Model> {
    op: M::Op,
    outcome: Outcome<M::Ret>,
    /// Whether it never returns: always with `Info`; with an answer, as in a prefix of a log.
    open: bool,
}

impl<M: Model> Sort<M> {
    /// An operation with this outcome.
    pub fn new(op: M::Op, outcome: Outcome<M::Ret>) -> Sort<M> {
        Sort { op, open: outcome.is_info(), outcome }
    }

    /// An operation that may happen, and then has this outcome.
    pub fn optional(op: M::Op, outcome: Outcome<M::Ret>) -> Sort<M> {
        Sort { op, outcome, open: true }
    }

    /// The operation and its outcome.
    pub fn parts(self) -> (M::Op, Outcome<M::Ret>) {
        (self.op, self.outcome)
    }
}

/// Selects histories. All continuations of a rejected history are skipped too.
pub type Keep<M> = fn(&[Operation<<M as Model>::Op, <M as Model>::Ret>]) -> bool;

/// The test of one history.
pub type Try<M> = fn(&M, &[Operation<<M as Model>::Op, <M as Model>::Ret>]) -> Tally;

/// Receives each history.
pub type Visit<'a, M> = &'a mut dyn FnMut(&[Operation<<M as Model>::Op, <M as Model>::Ret>]);

struct Enumeration<'a, M: Model> {
    sorts: &'a [Sort<M>],
    count: usize,
    processes: usize,
    keep: Keep<M>,
    visit: Visit<'a, M>,
    operations: Vec<Operation<M::Op, M::Ret>>,
    sort_of: Vec<usize>,
    open: Vec<usize>,
}

/// The last event. Neighbouring events of one kind are tried in one order only.
#[derive(Clone, Copy)]
enum Last {
    Call(usize),
    Return(usize),
}

impl<M: Insight> Enumeration<'_, M> {
    fn extend(&mut self, at: u32, last: Last) {
        let calls_left = self.operations.len() < self.count;
        if !calls_left {
            // There are no more calls, so the order of the returns does not matter.
            return self.test_history(at);
        }
        if self.open.len() < self.processes {
            let least = if let Last::Call(sort) = last { sort } else { 0 };
            for sort in least..self.sorts.len() {
                self.call(at, sort);
            }
        }
        for i in 0..self.open.len() {
            let id = self.open[i];
            let sooner_twin =
                self.open.iter().any(|other| *other < id && self.sort_of[*other] == self.sort_of[id]);
            if sooner_twin || matches!(last, Last::Return(before) if id < before) {
                continue;
            }
            self.open.remove(i);
            self.operations[id].done = at;
            self.extend(at + 1, Last::Return(id));
            self.operations[id].done = Operation::<M::Op, M::Ret>::OPEN;
            self.open.insert(i, id);
        }
    }

    fn call(&mut self, at: u32, sort: usize) {
        let Sort { op, outcome, open } = &self.sorts[sort];
        let (op, outcome, open) = (op.clone(), outcome.clone(), *open);
        let id = self.operations.len();
        let (process, called, done) = (Process(id as u32), Time::ZERO, Operation::<M::Op, M::Ret>::OPEN);
        self.operations.push(Operation { process, op, outcome, call: at, done, called, ended: None });
        if (self.keep)(&self.operations) {
            self.sort_of.push(sort);
            if !open {
                self.open.push(id);
            }
            self.extend(at + 1, Last::Call(sort));
            if !open {
                self.open.pop();
            }
            self.sort_of.pop();
        }
        self.operations.pop();
    }

    fn test_history(&mut self, at: u32) {
        for (i, id) in self.open.iter().enumerate() {
            self.operations[*id].done = at + i as u32;
        }
        (self.visit)(&self.operations);
        for id in &self.open {
            self.operations[*id].done = Operation::<M::Op, M::Ret>::OPEN;
        }
    }
}

/// Visits every history of exactly `count` operations of these sorts on one object, with at most `processes`
/// open at once, not counting those that never return. `keep` rejects histories that equal another one up to
/// renaming.
fn enumerate<M: Insight>(
    sorts: &[Sort<M>],
    (count, processes): (usize, usize),
    keep: Keep<M>,
    visit: Visit<'_, M>,
) {
    let mut all = Enumeration {
        sorts,
        count,
        processes,
        keep,
        visit,
        operations: vec![],
        sort_of: vec![],
        open: vec![],
    };
    all.extend(0, Last::Call(0));
}

/// Tries the histories of [`enumerate`]: all of them in thorough tests, and otherwise a seeded sample.
pub fn try_all<M: Insight>(
    model: &M,
    sorts: &[Sort<M>],
    size: (usize, usize),
    keep: Keep<M>,
    each: Try<M>,
) -> Tally {
    let mut histories = 0;
    enumerate(sorts, size, keep, &mut |_| histories += 1);

    let mut rng = Seed(histories).rng();
    let mut end_of_block = 0;
    let choose = |block: u64| {
        end_of_block += block;
        (end_of_block - rng.below(block), block)
    };
    let mut chosen = blocks(histories).map(choose).peekable();

    let mut tally = Tally::default();
    let mut number = 0;
    enumerate(sorts, size, keep, &mut |operations| {
        number += 1;
        if let Some((_, block)) = chosen.next_if(|(chosen, _)| *chosen == number) {
            tally.add_block(each(model, operations), block);
        }
    });
    tally
}

/// Compares both searches and the shortcut with the oracle on all of these histories.
pub fn compare_all<M: Insight>(
    model: &M,
    sorts: &[Sort<M>],
    count: usize,
    processes: usize,
    keep: Keep<M>,
) -> Tally {
    try_all(model, sorts, (count, processes), keep, compare)
}

/// Compares the checker's decision with the oracle on all histories of three processes: the shortcut's, or
/// the search's if the shortcut cannot decide.
pub fn judge_all<M: Insight>(model: &M, sorts: &[Sort<M>], count: usize, keep: Keep<M>) -> Tally {
    try_all(model, sorts, (count, 3), keep, judge)
}
