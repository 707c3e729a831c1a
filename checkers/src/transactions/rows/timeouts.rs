//! Which indeterminate transactions are taken to have aborted.
//!
//! A client that retries after a timeout leaves two transactions that claim to replace one version. At most one of
//! them did, and the row has no order until the other is left out.

use super::statements::{Statements, Verb};
use crate::transactions::steps::{End, NIL, Transactions};
use elenchus_core::random::Seed;
use elenchus_core::value::Value;
use rustc_hash::{FxHashMap, FxHashSet};

/// How many orders of the rivals are guessed. A guess can only show that a level holds.
const GUESSES_MAX: u64 = 16;

/// A row and one of its values, or nil for its absence.
type Version<'h> = (u32, &'h Value);

pub(super) struct Timeouts<'t, 'h> {
    all: &'t Transactions<'h>,
    statements: &'t Statements,
    /// The transactions that may have written each version.
    writers: FxHashMap<Version<'h>, Vec<u32>>,
    /// The versions that were certainly replaced.
    replaced: FxHashSet<Version<'h>>,
    /// The indeterminate transactions whose values nobody is known to have read.
    unobserved: Vec<u32>,
}

impl<'t, 'h> Timeouts<'t, 'h> {
    pub fn of(all: &'t Transactions<'h>, statements: &'t Statements) -> Self {
        let numbers = || 0..all.all.len() as u32;
        let unobserved = numbers().filter(|own| all.all[*own as usize].end == End::InDoubt).collect();
        let mut timeouts = Timeouts {
            all,
            statements,
            writers: FxHashMap::default(),
            replaced: FxHashSet::default(),
            unobserved,
        };
        if timeouts.unobserved.is_empty() {
            return timeouts;
        }
        for own in numbers().filter(|own| all.all[*own as usize].end != End::Aborted) {
            for write in all.steps_of(own).iter().filter(|step| step.is_write) {
                timeouts.writers.entry((write.key, write.value)).or_default().push(own);
            }
        }
        let has_happened = timeouts.certain();
        timeouts.replaced = numbers()
            .filter(|own| has_happened[*own as usize])
            .flat_map(|own| timeouts.claims(own))
            .collect();
        timeouts.unobserved.retain(|own| !has_happened[*own as usize]);
        timeouts
    }

    fn writers(&self, version: Version<'h>) -> &[u32] {
        self.writers.get(&version).map_or(&[], Vec::as_slice)
    }

    /// The possible writers of each value that a transaction read.
    fn sources(&self, own: u32) -> impl Iterator<Item = &[u32]> {
        let reads = self.all.steps_of(own).iter().filter(|step| !step.is_write && !step.value.is_nil());
        reads.map(|read| self.writers((read.key, read.value)))
    }

    /// For each transaction whether it committed, or a chain of reads leads from it to one that did.
    fn certain(&self) -> Vec<bool> {
        let mut has_happened: Vec<bool> = self.all.all.iter().map(|one| one.end == End::Committed).collect();
        let mut open: Vec<u32> =
            (0..has_happened.len() as u32).filter(|own| self.all.is_committed(*own)).collect();
        while let Some(reader) = open.pop() {
            for writers in self.sources(reader) {
                if let [only] = *writers
                    && !std::mem::replace(&mut has_happened[only as usize], true)
                {
                    open.push(only);
                }
            }
        }
        has_happened
    }

    /// The versions that a transaction says it replaces, unless they may exist more than once.
    fn claims(&self, own: u32) -> impl Iterator<Item = Version<'h>> {
        self.all.range(own).filter_map(|at| {
            let step = self.all.steps[at];
            let (version, writes) = match self.statements.origins[at].verb {
                Verb::Update | Verb::Delete if !step.is_write => ((step.key, step.value), 1),
                Verb::Init | Verb::Insert => ((step.key, NIL), 0),
                _ => return None,
            };
            (self.writers(version).len() == writes).then_some(version)
        })
    }

    /// For each transaction whether it failed, lost to a rival that happened, or could only follow an aborted one.
    pub fn aborted(&self) -> Vec<bool> {
        let has_lost = |own: &u32| self.claims(*own).any(|version| self.replaced.contains(&version));
        self.without(self.unobserved.iter().copied().filter(has_lost))
    }

    /// The same with more aborts: first of all unobserved transactions, then of all but one among rivals.
    pub fn guesses(&self) -> impl Iterator<Item = Vec<bool>> {
        let is_aborted = self.aborted();
        let mut open: Vec<u32> =
            self.unobserved.iter().copied().filter(|own| !is_aborted[*own as usize]).collect();
        let mut tried = FxHashSet::from_iter([is_aborted]);
        let none = self.without(self.unobserved.iter().copied());
        let some = (0..GUESSES_MAX).map(move |number| {
            let mut claimed = FxHashSet::default();
            let mut winners = FxHashSet::default();
            // The latest goes first, since a retry suggests that the earlier attempt failed.
            for &own in open.iter().rev() {
                if self.claims(own).all(|version| !claimed.contains(&version)) {
                    claimed.extend(self.claims(own));
                    winners.insert(own);
                }
            }
            Seed(number).rng().shuffle(&mut open);
            self.without(self.unobserved.iter().copied().filter(|own| !winners.contains(own)))
        });
        [none].into_iter().chain(some).filter(move |guess| tried.insert(guess.clone()))
    }

    fn without(&self, losers: impl Iterator<Item = u32>) -> Vec<bool> {
        let mut is_aborted: Vec<bool> = self.all.all.iter().map(|one| one.end == End::Aborted).collect();
        losers.for_each(|own| is_aborted[own as usize] = true);
        for (own, _) in (0..).zip(&self.all.all).filter(|(_, one)| one.end == End::InDoubt) {
            let lacks_source =
                self.sources(own).any(|writers| writers.iter().all(|it| is_aborted[*it as usize]));
            is_aborted[own as usize] |= lacks_source;
        }
        is_aborted
    }
}
