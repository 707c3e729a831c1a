//! Depth-first search: one linearization at a time, with backtracking.
//!
//! Histories with few values have many linearizations, and one is found early by following the most promising
//! extension: the one that contains the operation that returns, then one after which reads are possible, then
//! the operation that returns first. Extended configurations are remembered, and a configuration that is no
//! better is not extended again (Wing & Gong 1993; Lowe 2017, section 3). If no extension is left, there is
//! no linearization, and the farthest return that could not be passed is the one at which the breadth-first
//! search would have ended too.
//!
//! The memory of extended configurations may be dropped: that costs time, not exactness. If the list of
//! untried branches becomes too long, its oldest part is dropped; after that, an empty list proves nothing.

use super::breadth_first::remove_returned;
use super::frontier::{Antichain, Configuration};
use super::schedule::{Schedule, Step};
use super::search_result::{DoubtMode, Refuted, SearchResult, SearchStats};
use super::search_state::{SearchState, Successor};
use super::slot_set::SlotSet;
use super::task::Position;
use super::usage::{BudgetUsage, Spent};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

/// An untried branch: a configuration at a return.
struct Branch<W> {
    /// The index of the return in the schedule.
    at: u32,
    /// Whether the operation that returns must be observed: the branch in which it is overwritten was already
    /// taken.
    must_be_observed: bool,
    configuration: Configuration<W>,
}

pub(super) struct DepthFirst<'s, 'm, 'b, W> {
    search: SearchState<'s, 'm, 'b, W>,
    /// The number of schedule steps that `search` has applied.
    done: usize,
    branches: VecDeque<Branch<W>>,
    extended: Antichain<W>,
    successors: Vec<Successor<W>>,
    /// The farthest return that was not passed yet: its index in the schedule.
    farthest: usize,
    /// The position of that return, read by the other search.
    reached: &'s AtomicU64,
    /// Whether no branch was dropped.
    complete: bool,
    /// The most configurations to visit.
    limit: u64,
    /// The most bytes to hold.
    bytes_max: usize,
}

/// The most branches to keep. Once one is dropped, this search can no longer refute.
const BRANCHES_MAX: usize = 1 << 16;

/// Whether a branch reached the end of the log.
enum Progress {
    Finished,
    Blocked,
}

impl<'s, 'm, 'b, W: SlotSet> DepthFirst<'s, 'm, 'b, W> {
    pub(super) fn new(
        mode: DoubtMode,
        schedule: &'s Schedule<'s>,
        (limit, bytes_max): (u64, usize),
        reached: &'s AtomicU64,
        usage: &'m mut BudgetUsage<'b>,
    ) -> Self {
        let mut search = SearchState::new(mode, schedule, false, usage);
        let configuration = search.initial();
        let mut depth = DepthFirst {
            search,
            done: 0,
            branches: VecDeque::new(),
            extended: Antichain::new(),
            successors: Vec::new(),
            farthest: 0,
            reached,
            complete: true,
            limit,
            bytes_max,
        };
        depth.branches.push_back(Branch { at: 0, must_be_observed: false, configuration });
        depth
    }

    pub(super) fn run(mut self, stats: &mut SearchStats) -> SearchResult {
        let answer = self.run_steps();
        *stats += self.search.stats;
        answer
    }

    fn run_steps(&mut self) -> SearchResult {
        while let Some(branch) = self.branches.pop_back() {
            match self.follow(branch) {
                Ok(Progress::Finished) => return SearchResult::Linearizable,
                Ok(Progress::Blocked) => {}
                Err(spent) => return SearchResult::Unknown(spent, self.reached()),
            }
        }
        let schedule = self.search.schedule;
        match schedule.steps.get(self.farthest) {
            Some(&(at, Step::Return(required))) if self.complete => {
                let id = schedule.required[required as usize].id;
                SearchResult::Refuted(Refuted { id, at, partial: Vec::new() })
            }
            _ => SearchResult::Unknown(Spent::Steps, self.reached()),
        }
    }

    fn reached(&self) -> Position {
        self.search.schedule.steps.get(self.farthest).map_or(0, |(at, _)| *at)
    }

    /// Follows a configuration past returns as long as there is no choice, then extends it.
    fn follow(&mut self, branch: Branch<W>) -> Result<Progress, Spent> {
        let Branch { at, mut must_be_observed, mut configuration } = branch;
        self.search.usage.count_step()?;
        self.go_to(at as usize);
        loop {
            let Some((at, required)) = self.next_return() else { return Ok(Progress::Finished) };
            let slot = self.search.schedule.required[required as usize].slot as usize;
            if self.done > self.farthest {
                self.farthest = self.done;
                self.reached.store(at, Ordering::Relaxed);
            }
            self.search.begin_return(at);
            self.search.linearize_inert(&mut configuration)?;
            self.search.stats.configurations += 1;
            if !configuration.linearized.contains(slot) {
                if !configuration.overwritten.contains(slot) || must_be_observed {
                    self.extend(&configuration, slot)?;
                    return Ok(Progress::Blocked);
                }
                if self.search.may_be_observed(slot) {
                    self.push_branch(self.done, true, configuration.clone());
                }
            }
            remove_returned(&mut configuration, slot);
            self.search.drop_expired_counts(&mut configuration);
            must_be_observed = false;
            self.search.apply_step(Step::Return(required));
            self.done += 1;
        }
    }

    /// Applies or undoes steps until this many are applied.
    fn go_to(&mut self, place: usize) {
        while self.done > place {
            self.done -= 1;
            self.search.undo_step(self.search.schedule.steps[self.done].1);
        }
        while self.done < place {
            self.search.apply_step(self.search.schedule.steps[self.done].1);
            self.done += 1;
        }
    }

    /// Applies steps up to the next return.
    fn next_return(&mut self) -> Option<(Position, u32)> {
        loop {
            match *self.search.schedule.steps.get(self.done)? {
                (at, Step::Return(required)) => return Some((at, required)),
                (_, step) => self.search.apply_step(step),
            }
            self.done += 1;
        }
    }

    /// Pushes every extension of a configuration as a branch, the most promising last.
    fn extend(&mut self, from: &Configuration<W>, slot: usize) -> Result<(), Spent> {
        if !self.extended.insert(from, self.done as u32, &self.search.comparison()) {
            return Ok(());
        }
        let mut successors = std::mem::take(&mut self.successors);
        let extended = self.search.extend(from, &mut successors, |_, _| false);
        let was_overwritten = from.overwritten.contains(slot);
        successors.sort_by_key(|successor| {
            let configuration = &successor.configuration;
            let passes = configuration.linearized.contains(slot)
                || configuration.overwritten.contains(slot) && !was_overwritten;
            (passes, successor.observed, std::cmp::Reverse(successor.done))
        });
        for successor in successors.drain(..) {
            self.push_branch(self.done, was_overwritten, successor.configuration);
        }
        self.successors = successors;
        extended?;
        if self.search.stats.configurations > self.limit {
            return Err(Spent::Steps);
        }
        if self.search.stats.configurations.is_multiple_of(64) { self.count_bytes() } else { Ok(()) }
    }

    fn push_branch(&mut self, at: usize, must_be_observed: bool, configuration: Configuration<W>) {
        if self.branches.len() == BRANCHES_MAX {
            self.branches.pop_front();
            self.complete = false;
        }
        self.branches.push_back(Branch { at: at as u32, must_be_observed, configuration });
    }

    fn count_bytes(&mut self) -> Result<(), Spent> {
        let heap_bytes = W::heap_bytes(self.search.schedule.width);
        let branches = self.branches.capacity().max(2 * self.branches.len()) * size_of::<Branch<W>>();
        let other_bytes = branches + self.branches.len() * 2 * heap_bytes;
        if self.extended.bytes(heap_bytes) > self.bytes_max / 2 {
            self.extended = Antichain::new();
        }
        let all = other_bytes + self.extended.bytes(heap_bytes);
        if all + self.search.bytes() > self.bytes_max {
            return Err(Spent::Memory);
        }
        self.search.count_bytes(all)
    }
}
