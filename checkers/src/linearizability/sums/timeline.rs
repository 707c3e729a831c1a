//! The operations of one key as numbers, and which of them are open at each return.

use super::Additive;
use crate::linearizability::{NEVER, Position, Task};

/// Some open operations, with a bit for each one's slot.
pub(super) type Slots = u128;

/// The most subsets of the open updates that are tried before an observer.
const SUBSETS_MAX: usize = 1 << 12;

/// An operation that returns, or an observer that may have happened.
#[derive(Clone, Copy)]
pub(super) struct Item {
    /// Its index among the tasks.
    pub task: usize,
    pub amount: i128,
    pub required: Option<i128>,
    pub call: Position,
    pub done: Position,
    pub slot: Slots,
}

/// An indeterminate update.
#[derive(Clone, Copy)]
pub(super) struct Timeout {
    pub task: usize,
    pub amount: i128,
    call: Position,
}

/// The operations of one key. If all amounts are negative, all signs are inverted.
pub(super) struct Sums {
    /// In the order of their calls.
    items: Vec<Item>,
    /// The indexes of the items that return, in the order of their returns.
    returns: Vec<usize>,
    /// In the order of their calls.
    pub timeouts: Vec<Timeout>,
    /// For each item, the least sum that it or a later one requires. Empty if the sum can shrink.
    ceilings: Vec<i128>,
    sign: i128,
    /// The most items that are open at once.
    pub width: usize,
}

impl Sums {
    /// `None` if too many operations are open at once.
    pub fn new<M: Additive>(model: &M, tasks: &[Task<'_, M>]) -> Option<Sums> {
        let amounts = || tasks.iter().map(|task| model.amount(task.op, task.outcome));
        let sign = if amounts().any(|amount| amount > 0) { 1 } else { -1 };
        let mut items = Vec::new();
        let mut timeouts = Vec::new();
        for ((index, task), amount) in tasks.iter().enumerate().zip(amounts()) {
            let amount = amount * sign;
            let required = model.required(task.op, task.outcome).map(|sum| sum * sign);
            match (task.in_doubt(), required) {
                (true, _) if amount == 0 => {}
                (true, None) => timeouts.push(Timeout { task: index, amount, call: task.call }),
                _ => items.push(Item {
                    task: index,
                    amount,
                    required,
                    call: task.call,
                    done: task.done,
                    slot: 0,
                }),
            }
        }
        let mut returns: Vec<usize> = (0..items.len()).filter(|at| items[*at].done != NEVER).collect();
        returns.sort_unstable_by_key(|at| items[*at].done);
        let width = assign_slots(&mut items, &returns)?;
        let ceilings = if amounts().all(|amount| amount * sign >= 0) { ceilings(&items) } else { Vec::new() };
        Some(Sums { items, returns, timeouts, ceilings, sign, width })
    }

    /// A sum of the model with the sign that it has here.
    pub fn oriented(&self, sum: i128) -> i128 {
        sum * self.sign
    }

    /// The number of returns.
    pub fn len(&self) -> usize {
        self.returns.len()
    }

    /// The task of the return with this number.
    pub fn returning(&self, at: usize) -> usize {
        self.items[self.returns[at]].task
    }

    /// The moment before each return.
    pub fn moments(&self) -> impl Iterator<Item = Moment> {
        let mut open: Vec<Item> = Vec::new();
        let mut called = 0;
        let mut timeouts = 0;
        self.returns.iter().map(move |returning| {
            let now = self.items[*returning].done;
            open.retain(|item| item.done >= now);
            while let Some(item) = self.items.get(called).filter(|item| item.call < now) {
                open.insert(open.partition_point(|other| other.done <= item.done), *item);
                called += 1;
            }
            timeouts += self.timeouts[timeouts..].partition_point(|timeout| timeout.call < now);
            Moment { open: open.clone(), timeouts, ceiling: self.ceilings.get(called).copied() }
        })
    }
}

/// Gives each item a slot that no other open one has. Returns the number of slots.
fn assign_slots(items: &mut [Item], returns: &[usize]) -> Option<usize> {
    let mut taken: Slots = 0;
    let mut width = 0;
    let mut returns = returns.iter().peekable();
    for at in 0..items.len() {
        while let Some(returned) = returns.next_if(|returned| items[**returned].done < items[at].call) {
            taken &= !items[*returned].slot;
        }
        let free = taken.trailing_ones();
        items[at].slot = Slots::from(true).checked_shl(free)?;
        taken |= items[at].slot;
        width = width.max(free as usize + 1);
    }
    Some(width)
}

fn ceilings(items: &[Item]) -> Vec<i128> {
    let mut ceilings = vec![i128::MAX; items.len() + 1];
    for (at, item) in items.iter().enumerate().rev() {
        let own = item.required.filter(|_| item.done != NEVER);
        ceilings[at] = ceilings[at + 1].min(own.unwrap_or(i128::MAX));
    }
    ceilings
}

/// The moment before a return.
pub(super) struct Moment {
    /// The open operations in the order of their returns, so the first one returns now.
    pub open: Vec<Item>,
    /// The number of timeouts that were called.
    pub timeouts: usize,
    /// If the sum only grows, the least one that a later observer requires.
    ceiling: Option<i128>,
}

/// Some updates, and the sum of their amounts.
#[derive(Clone, Copy)]
pub(super) struct Subset {
    pub slots: Slots,
    pub sum: i128,
}

impl Moment {
    /// The open operations that have not taken effect.
    pub fn waiting(&self, applied: Slots) -> impl Iterator<Item = &Item> {
        self.open.iter().filter(move |item| item.slot & applied == 0)
    }

    /// The same moment, in which the operations that were called before this position require nothing.
    pub fn without_results_before(&self, position: Position) -> Moment {
        let relaxed =
            |item: &Item| Item { required: item.required.filter(|_| item.call >= position), ..*item };
        Moment { open: self.open.iter().map(relaxed).collect(), ..*self }
    }

    /// If the sum only grows, the largest one from which all observers can still succeed.
    pub fn ceiling(&self, applied: Slots) -> Option<i128> {
        let required =
            self.waiting(applied).filter(|item| item.done != NEVER).filter_map(|item| item.required);
        self.ceiling.map(|later| required.fold(later, i128::min))
    }

    /// The sets of waiting updates that can precede an observer, with sums of at most `sum_max`. Of updates with one
    /// amount, those that return first are taken first. Returns whether these are all such sets.
    pub fn subsets(&self, applied: Slots, sum_max: i128, subsets: &mut Vec<Subset>) -> bool {
        subsets.clear();
        subsets.push(Subset { slots: 0, sum: 0 });
        let updates = || self.waiting(applied).filter(|item| item.required.is_none() && item.amount != 0);
        for (number, update) in updates().enumerate() {
            if subsets.len() >= SUBSETS_MAX {
                return false;
            }
            let same = updates().take(number).filter(|earlier| earlier.amount == update.amount);
            let sooner = same.fold(0, |slots, earlier| slots | earlier.slot);
            for at in 0..subsets.len() {
                let Subset { slots, sum } = subsets[at];
                if slots & sooner == sooner && sum + update.amount <= sum_max {
                    subsets.push(Subset { slots: slots | update.slot, sum: sum + update.amount });
                }
            }
        }
        true
    }
}
