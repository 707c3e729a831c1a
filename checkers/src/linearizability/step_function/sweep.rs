//! A breadth-first search that can only refute, and does so sooner than backtracking.
//!
//! Backtracking visits a state again for each set of reads that some way to it has explained. This search visits it
//! once, with the union of these sets. That allows more than the model does, so a refutation holds, but a pass does not.

use super::backtracking::Interval;
use super::states::{INITIAL, Transitions};
use crate::linearizability::Spent;
use crate::linearizability::usage::BudgetUsage;
use rustc_hash::FxHashMap;

/// A bit for the slot of each open operation. The search gives up if there are more.
type Slots = u64;
/// By the operations that took effect and the state after them, the operations that were explained.
type Configurations = FxHashMap<(Slots, u32), Slots>;

/// The search gives up if a return has more configurations. These take about 100 MB.
const CONFIGURATIONS_MAX: u64 = 1 << 21;

pub(super) struct Sweep {
    configurations: Configurations,
    open: Slots,
    occupants: [u32; Slots::BITS as usize],
    called: usize,
    next_return: usize,
    has_given_up: bool,
}

fn each(slots: Slots) -> impl Iterator<Item = u32> {
    let rests = std::iter::successors(Some(slots), |rest| Some(rest & rest.wrapping_sub(1)));
    rests.take_while(|rest| *rest != 0).map(Slots::trailing_zeros)
}

impl Sweep {
    pub fn new() -> Sweep {
        let configurations = Configurations::from_iter([((0, INITIAL), 0)]);
        let occupants = [0; Slots::BITS as usize];
        Sweep { configurations, open: 0, occupants, called: 0, next_return: 0, has_given_up: false }
    }

    /// Visits about so many configurations. The result is a task whose return no linearization survives.
    pub fn resume(
        &mut self,
        mut turn: u64,
        tasks: &[Interval],
        returns: &[u32],
        states: &mut dyn Transitions,
        usage: &mut BudgetUsage<'_>,
    ) -> Result<Option<u32>, Spent> {
        while let Some(&due) = returns.get(self.next_return).filter(|_| turn > 0 && !self.has_given_up) {
            let Some(slot) = self.open_until(due, tasks) else { break };
            let visited = self.pass_return(1 << slot, states, usage)?;
            self.has_given_up = visited > CONFIGURATIONS_MAX;
            if self.configurations.is_empty() && !self.has_given_up {
                return Ok(Some(due));
            }
            turn = turn.saturating_sub(visited);
            self.next_return += 1;
        }
        Ok(None)
    }

    /// Gives a slot to each task that is called before this one returns. The result is its own, if there are enough.
    fn open_until(&mut self, due: u32, tasks: &[Interval]) -> Option<u32> {
        while tasks.get(self.called).is_some_and(|task| task.call < tasks[due as usize].done) {
            let slot = each(!self.open).next()?;
            self.open |= 1 << slot;
            self.occupants[slot as usize] = self.called as u32;
            self.called += 1;
        }
        each(self.open).find(|slot| self.occupants[*slot as usize] == due)
    }

    /// Keeps the extensions in which the `due` operation took effect or is explained. Returns how many were visited.
    fn pass_return(
        &mut self,
        due: Slots,
        states: &mut dyn Transitions,
        usage: &mut BudgetUsage<'_>,
    ) -> Result<u64, Spent> {
        // A configuration is extended after all that lead to it, which have one operation less.
        let mut levels = vec![Configurations::default(); self.open.count_ones() as usize + 1];
        for ((applied, state), explained) in std::mem::take(&mut self.configurations) {
            levels[applied.count_ones() as usize].insert((applied, state), explained);
        }
        let mut visited = 0;
        let mut successors = Vec::new();
        for level in 0..levels.len() {
            for ((applied, state), mut explained) in std::mem::take(&mut levels[level]) {
                visited += 1;
                usage.count_step()?;
                if visited > CONFIGURATIONS_MAX || states.bytes() > usage.memory_max() {
                    return Ok(u64::MAX);
                }
                let candidates = if applied & due == 0 { self.open & !applied } else { 0 };
                for slot in each(candidates) {
                    match states.after(state, self.occupants[slot as usize]) {
                        Some(next) if next == state => explained |= 1 << slot,
                        Some(next) => successors.push((applied | 1 << slot, next)),
                        None => {}
                    }
                }
                for successor in successors.drain(..) {
                    *levels[level + 1].entry(successor).or_default() |= explained;
                }
                if (applied | explained) & due != 0 {
                    *self.configurations.entry((applied & !due, state)).or_default() |= explained & !due;
                }
            }
        }
        self.open &= !due;
        Ok(visited)
    }
}
