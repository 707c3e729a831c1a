//! Proves that a stretch of a history has no linearization, whatever came before it.
//!
//! The stretch is checked under weaker rules, so that its failure is one of the history. Only sums count. The sum at its
//! start is unknown, and so are the results of the operations that are open there. Each observer may use all timeouts,
//! even those that another one has used. Every order is tried, breadth first.

use super::timeline::{Moment, Slots, Subset, Sums, Timeout};
use crate::linearizability::Position;
use rustc_hash::{FxHashMap, FxHashSet};

/// The most work for one stretch. A unit is about one comparison.
const WORK_MAX: usize = 20_000_000;
/// The most sums of timeouts that are listed. Beyond that, only their range counts.
const SUMS_MAX: usize = 1 << 16;

/// The open operations that have taken effect, and the sum if it is known.
type Configuration = (Slots, Option<i128>);

/// The number of a return by which the history has failed, near the return `stuck`. `initial` is the sum at its start.
pub(super) fn failure(sums: &Sums, initial: Option<i128>, stuck: usize) -> Option<usize> {
    let margin = 2 * sums.width + 4;
    let end = sums.len().min(stuck + 2 * margin);
    let timeouts = sums.moments().nth(end - 1)?.timeouts;
    let reachable = Reachable::of(&sums.timeouts[..timeouts]);
    for start in [stuck.saturating_sub(margin), stuck.saturating_sub(8 * margin)] {
        let moments: Vec<Moment> = sums.moments().take(end).skip(start).collect();
        let mut stretch = Stretch {
            began: if start == 0 { 0 } else { moments[0].open[0].done },
            reachable: &reachable,
            subsets: Vec::new(),
            work: 0,
        };
        let mut frontier = vec![(0, initial.filter(|_| start == 0))];
        for (at, moment) in (start..).zip(&moments) {
            frontier = stretch.pass(moment, frontier)?;
            if frontier.is_empty() {
                return Some(at);
            }
        }
        if start == 0 {
            break;
        }
    }
    None
}

/// The sums of all sets of some timeouts.
enum Reachable {
    /// For each sum, the number of the first timeouts that it needs.
    Listed(FxHashMap<i128, usize>),
    Between(i128, i128),
}

impl Reachable {
    fn of(timeouts: &[Timeout]) -> Reachable {
        let mut sums = FxHashMap::from_iter([(0, 0)]);
        let mut work = 0;
        for (called, timeout) in (1..).zip(timeouts) {
            work += sums.len();
            if sums.len() > SUMS_MAX || work > WORK_MAX / 8 {
                let amounts = || timeouts.iter().map(|timeout| timeout.amount);
                return Reachable::Between(
                    amounts().map(|n| n.min(0)).sum(),
                    amounts().map(|n| n.max(0)).sum(),
                );
            }
            let extended: Vec<i128> = sums.keys().map(|sum| sum + timeout.amount).collect();
            extended.into_iter().for_each(|sum| _ = sums.entry(sum).or_insert(called));
        }
        Reachable::Listed(sums)
    }

    /// Whether some of the first `called` timeouts may have this sum.
    fn has(&self, sum: i128, called: usize) -> bool {
        match self {
            Reachable::Listed(sums) => sums.get(&sum).is_some_and(|needed| *needed <= called),
            Reachable::Between(least, most) => (*least..=*most).contains(&sum),
        }
    }
}

struct Stretch<'r> {
    /// Operations that were called before this position may have taken effect before the stretch.
    began: Position,
    reachable: &'r Reachable,
    subsets: Vec<Subset>,
    work: usize,
}

impl Stretch<'_> {
    /// The configurations after a return. `None` if there are too many.
    fn pass(&mut self, moment: &Moment, mut unfinished: Vec<Configuration>) -> Option<Vec<Configuration>> {
        let moment = moment.without_results_before(self.began);
        let returning = moment.open[0];
        let mut seen: FxHashSet<Configuration> = FxHashSet::default();
        let mut passed: FxHashSet<Configuration> = FxHashSet::default();
        while let Some((applied, sum)) = unfinished.pop() {
            let reads = moment
                .waiting(applied)
                .filter(|item| item.amount == 0 && item.required.is_none_or(|own| sum == Some(own)));
            let applied = reads.fold(applied, |applied, read| applied | read.slot);
            if applied & returning.slot != 0 {
                passed.insert((applied & !returning.slot, sum));
                continue;
            }
            if !seen.insert((applied, sum)) {
                continue;
            }
            if returning.required.is_none() {
                unfinished.push((applied | returning.slot, sum.map(|sum| sum + returning.amount)));
            }
            self.with_observer(&moment, (applied, sum), &mut unfinished)?;
        }
        Some(passed.into_iter().collect())
    }

    /// Adds the configurations after some updates and then an observer.
    fn with_observer(
        &mut self,
        moment: &Moment,
        (applied, sum): Configuration,
        all: &mut Vec<Configuration>,
    ) -> Option<()> {
        if moment.waiting(applied).all(|item| item.required.is_none()) {
            return Some(());
        }
        if !moment.subsets(applied, i128::MAX, &mut self.subsets) || self.work > WORK_MAX {
            return None;
        }
        for observer in moment.waiting(applied) {
            let Some(required) = observer.required else { continue };
            let fits = |subset: &&Subset| {
                sum.is_none_or(|sum| self.reachable.has(required - sum - subset.sum, moment.timeouts))
            };
            let after =
                |subset: &Subset| (applied | subset.slots | observer.slot, Some(required + observer.amount));
            let known = all.len();
            all.extend(self.subsets.iter().filter(fits).map(after));
            self.work += self.subsets.len() + 4 * (all.len() - known);
        }
        Some(())
    }
}
