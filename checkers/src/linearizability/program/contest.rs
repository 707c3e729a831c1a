//! Decides one key. Its searches take turns, and the first answer counts.

use super::search::{Progress, Search, Strategy};
use super::session::Session;
use super::timeline::{Task, Timeline};

/// How many branches a search may try before the model is asked again.
const TURN: u64 = 2_048;
/// The first search goes on alone until it has tried so many branches without coming farther.
const ALONE_MAX: u64 = 4_096;
/// Fewer indeterminate operations have too few subsets for the repeating search to pay.
const REPEATING_MIN: usize = 5;
/// The repeating search gives up with more states for each operation. Repeated increments would never end.
const REPEATING_STATES_MAX: usize = 4;

pub(super) struct Contest {
    pub timeline: Timeline,
    /// The sparing search comes first.
    searches: Vec<Search>,
    has_rivals: bool,
    /// The search that had the last turn.
    last: usize,
    /// The work of the repeating search at which its states are counted next.
    next_count: u64,
}

impl Contest {
    pub fn new(timeline: Timeline, initial: &[u32]) -> Contest {
        let searches = vec![Search::new(Strategy::Sparing, &timeline, initial)];
        Contest { timeline, searches, has_rivals: false, last: 0, next_count: TURN }
    }

    /// Gives a turn to the search that has worked least. After `Refuted`, [`Contest::refutation`] has the evidence.
    pub fn advance(&mut self, session: &mut Session<'_>) -> Progress {
        if !self.has_rivals && self.searches[0].wasted() > ALONE_MAX {
            self.add_rivals(&session.initial);
        }
        self.drop_endless_search();
        if session.refuses_speculation {
            self.searches.retain(|search| !search.is_speculative());
        }
        // The first search is the best one for most histories, and gets half of the work.
        let share = |at: &usize| self.searches[*at].work * if *at == 0 { 1 } else { 2 };
        let at = (0..self.searches.len()).min_by_key(share).expect("the first search is never dropped");
        self.last = at;
        let search = &mut self.searches[at];
        match search.advance(&self.timeline, session, TURN) {
            Progress::Linearizable if search.strategy == Strategy::Repeating => {
                self.searches.remove(at);
                Progress::Unfinished
            }
            progress => progress,
        }
    }

    fn add_rivals(&mut self, initial: &[u32]) {
        self.has_rivals = true;
        self.searches.push(Search::new(Strategy::Eager, &self.timeline, initial));
        if self.timeline.indeterminate.len() >= REPEATING_MIN {
            self.searches.push(Search::new(Strategy::Repeating, &self.timeline, initial));
        }
    }

    fn drop_endless_search(&mut self) {
        let is_due =
            |search: &&Search| search.strategy == Strategy::Repeating && search.work >= self.next_count;
        let Some(search) = self.searches.last().filter(is_due) else { return };
        self.next_count = 2 * search.work;
        if search.states().len() > REPEATING_STATES_MAX * self.timeline.tasks.len() {
            self.searches.pop();
        }
    }

    /// A search that has reached the return at which the key is refuted. The repeating search comes last, because its
    /// order may have an operation twice.
    pub fn refutation(&self) -> &Search {
        let refuting = &self.searches[self.last];
        let has_reached = |search: &&Search| search.farthest_return() == refuting.farthest_return();
        self.searches.iter().find(has_reached).unwrap_or(refuting)
    }

    /// The task that no order of a refuted key explains.
    pub fn failed_task(&self) -> &Task {
        self.timeline.task(self.timeline.returns[self.refutation().farthest_return()].task)
    }

    /// See [`Search::linearization`].
    pub fn linearization(&self) -> Vec<(usize, u32)> {
        self.searches[self.last].linearization()
    }

    /// See [`Search::ending`].
    pub fn ending(&self) -> (Vec<u32>, u32) {
        self.searches[self.last].ending()
    }

    /// The first return that the sparing search has not passed. Everything before it is linearizable.
    pub fn reached(&self) -> usize {
        self.searches[0].farthest_return()
    }

    pub fn searches(&self) -> &[Search] {
        &self.searches
    }

    pub fn work(&self) -> u64 {
        self.searches.iter().map(|search| search.work).sum()
    }

    pub fn bytes(&self) -> usize {
        self.searches.iter().map(Search::bytes).sum()
    }
}
