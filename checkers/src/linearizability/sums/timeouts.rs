//! Finds unused indeterminate updates with a given sum.
//!
//! One that takes effect mostly does so soon. So a single one may be of any age, but several must be recent.

use super::timeline::Timeout;
use rustc_hash::FxHashMap;
use std::rc::Rc;

/// The most sums of several timeouts that are kept.
const SUMS_MAX: usize = 1 << 13;
/// The most timeouts from which these are made: one for each bit of a mask.
const RECENT_MAX: usize = u128::BITS as usize;
/// The most tables of such sums that are kept.
const TABLES_MAX: usize = 32;
/// The most uses that a [`Used`] lists, before it copies its counts.
const LISTED_MAX: usize = 16;

/// The timeouts of a key in classes with one amount. Those of a class are used in the order of their calls.
#[derive(Default)]
pub(super) struct Timeouts {
    /// The indexes of the timeouts in each class.
    members: Vec<Vec<usize>>,
    by_amount: FxHashMap<i128, u32>,
    /// For each timeout its amount, its class, and its place among the members.
    places: Vec<(i128, u32, usize)>,
    /// The sums of each list of recent timeouts. Neighbouring nodes mostly have the same one.
    tables: FxHashMap<Vec<(i128, u32)>, Rc<Several>>,
}

/// How many timeouts of each class have taken effect. Clones share most of it.
#[derive(Clone, Default)]
pub(super) struct Used {
    counts: Rc<Vec<u32>>,
    /// The classes of further uses.
    listed: Vec<u32>,
}

impl Used {
    fn of(&self, class: u32) -> usize {
        let counted = self.counts.get(class as usize).copied().unwrap_or(0);
        counted as usize + self.listed.iter().filter(|own| **own == class).count()
    }

    /// Keeps lookups quick.
    pub fn compact(&mut self, timeouts: &Timeouts) {
        if self.listed.len() > LISTED_MAX {
            let counts = Rc::make_mut(&mut self.counts);
            counts.resize(timeouts.members.len(), 0);
            self.listed.drain(..).for_each(|class| counts[class as usize] += 1);
        }
    }
}

impl Timeouts {
    pub fn new(all: &[Timeout]) -> Timeouts {
        let mut timeouts = Timeouts::default();
        for (index, timeout) in all.iter().enumerate() {
            let class = *timeouts.by_amount.entry(timeout.amount).or_insert_with(|| {
                timeouts.members.push(Vec::new());
                timeouts.members.len() as u32 - 1
            });
            let members = &mut timeouts.members[class as usize];
            timeouts.places.push((timeout.amount, class, members.len()));
            members.push(index);
        }
        timeouts
    }

    /// The class with this amount, if one of its first `called` timeouts is unused.
    pub fn single(&self, amount: i128, used: &Used, called: usize) -> Option<u32> {
        let class = *self.by_amount.get(&amount)?;
        let next = self.members[class as usize].get(used.of(class))?;
        (*next < called).then_some(class)
    }

    /// Uses the next timeout of a class, and returns its index.
    pub fn take(&self, class: u32, used: &mut Used) -> usize {
        let index = self.members[class as usize][used.of(class)];
        used.listed.push(class);
        index
    }

    /// The amounts and classes of the latest unused timeouts among the first `called`.
    pub fn recent(&self, used: &Used, called: usize) -> impl Iterator<Item = (i128, u32)> {
        let latest = self.places[..called].iter().rev().take(8 * RECENT_MAX);
        let unused = latest.filter(|(_, class, place)| *place >= used.of(*class));
        unused.map(|(amount, class, _)| (*amount, *class)).take(RECENT_MAX)
    }

    /// The sums that the latest unused timeouts can make. The effort of finding them is added to `work`.
    pub fn several(&mut self, used: &Used, called: usize, work: &mut usize) -> Rc<Several> {
        let recent: Vec<(i128, u32)> = self.recent(used, called).collect();
        *work += recent.len();
        if self.tables.len() >= TABLES_MAX {
            self.tables.clear();
        }
        self.tables.entry(recent).or_insert_with_key(|recent| Rc::new(Several::of(recent, work))).clone()
    }
}

/// For each sum, the fewest recent timeouts that make it.
pub(super) struct Several {
    classes: Vec<u32>,
    by_sum: FxHashMap<i128, u128>,
}

impl Several {
    /// The classes of two or more timeouts with this sum.
    pub fn with_sum(&self, sum: i128) -> Option<Vec<u32>> {
        let members = self.by_sum.get(&sum).filter(|members| members.count_ones() > 1)?;
        let classes = self.classes.iter().enumerate().filter(|(bit, _)| members >> bit & 1 == 1);
        Some(classes.map(|(_, class)| *class).collect())
    }

    fn of(timeouts: &[(i128, u32)], work: &mut usize) -> Several {
        let mut several = Several { classes: Vec::new(), by_sum: FxHashMap::from_iter([(0, 0)]) };
        for (amount, class) in timeouts {
            if several.by_sum.len() >= SUMS_MAX {
                break;
            }
            *work += several.by_sum.len();
            let bit = 1 << several.classes.len();
            several.classes.push(*class);
            let extended: Vec<_> =
                several.by_sum.iter().map(|(sum, members)| (sum + amount, members | bit)).collect();
            for (sum, members) in extended {
                let fewest = several.by_sum.entry(sum).or_insert(members);
                if members.count_ones() < fewest.count_ones() {
                    *fewest = members;
                }
            }
        }
        several
    }
}
