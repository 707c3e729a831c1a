//! Which write each read returned. Values show that, unless they repeat.

use super::accesses::{INITIAL, UNKNOWN};
use crate::transactions::steps::{End, Step, Transactions};
use elenchus_core::value::Value;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};
use std::hash::BuildHasher;

/// The source of a read that is left out. That can only hide anomalies.
pub(super) const IGNORED: u32 = UNKNOWN - 1;

/// The reads whose values do not identify a write.
#[derive(Default)]
pub(super) struct Repeats {
    /// Each ambiguous read, with its position in `groups`.
    pub reads: Vec<(u32, usize)>,
    /// Sources with the same key and value: perhaps [`INITIAL`], then steps in ascending order.
    pub groups: Vec<Vec<u32>>,
    /// The source of each read, with any candidate for the ambiguous ones. Empty if there are none.
    pub sources: Vec<u32>,
    /// The same with those reads left out.
    certain: Vec<u32>,
    /// Whether a repeated value was read. Such reads are assumed not to be dirty.
    pub is_any_read: bool,
}

/// The transaction of each step.
pub(super) fn owners(all: &Transactions<'_>) -> Vec<u32> {
    let mut owners = Vec::with_capacity(all.steps.len());
    (0..all.all.len() as u32).for_each(|own| owners.resize(all.range(own).end, own));
    owners
}

/// For each read of a committed transaction the step that wrote its value, [`INITIAL`], [`IGNORED`] if that is not
/// certain, or [`UNKNOWN`] if there is none.
pub(super) fn of(all: &Transactions<'_>, initial: &[&Value], owners: &[u32]) -> (Vec<u32>, Repeats) {
    let steps = || (0u32..).zip(&all.steps);
    let (mut table, mut repeats) = (WriteTable::new(all), Repeats::default());
    // The group of the last write of each repeated value, which is the one that stays in the table.
    let mut numbers: FxHashMap<u32, usize> = FxHashMap::default();
    for (at, step) in steps().filter(|(_, step)| step.is_write) {
        let earlier = match table.insert(at, step) {
            UNKNOWN if step.value == initial[step.key as usize] => INITIAL,
            UNKNOWN => continue,
            earlier => earlier,
        };
        let number = numbers.remove(&earlier).unwrap_or_else(|| {
            repeats.groups.push(vec![earlier]);
            repeats.groups.len() - 1
        });
        repeats.groups[number].push(at);
        numbers.insert(at, number);
    }
    repeats.remove_dirty(all, owners);
    let mut sources = vec![UNKNOWN; all.steps.len()];
    // Most reads return the latest write to their key, which saves a cache miss in the table.
    let mut latest: Vec<Option<(u32, &Value)>> = vec![None; all.keys.len()];
    for (at, step) in steps() {
        let (latest, own) = (&mut latest[step.key as usize], owners[at as usize]);
        if step.is_write {
            *latest = Some((at, step.value));
        }
        if step.is_write || !all.is_committed(own) {
            continue;
        }
        let source = &mut sources[at as usize];
        *source = match *latest {
            Some((write, value)) if value == step.value => write,
            _ if step.value == initial[step.key as usize] => INITIAL,
            _ => table.get(step),
        };
        if !numbers.is_empty()
            && let Some(&group) = numbers.get(&table.get(step))
        {
            repeats.is_any_read = true;
            let is_own = |write: u32| owners.get(write as usize) == Some(&own);
            // After its own write a transaction must read that, whoever else wrote the value.
            if !latest.is_some_and(|(write, _)| is_own(write)) {
                let mut candidates = repeats.groups[group].iter().filter(|write| !is_own(**write));
                *source = *candidates.next().unwrap_or(source);
                repeats.reads.extend(candidates.next().map(|_| (at, group)));
            }
        }
    }
    repeats.ignore(all, owners, &mut sources);
    (sources, repeats)
}

impl Repeats {
    /// Removes the writes that aborted, or that their own transaction overwrote.
    fn remove_dirty(&mut self, all: &Transactions<'_>, owners: &[u32]) {
        if self.groups.is_empty() {
            return;
        }
        let (mut is_dirty, mut next_writer) = (vec![false; owners.len()], vec![None; all.keys.len()]);
        for (at, step) in all.steps.iter().enumerate().rev().filter(|(_, step)| step.is_write) {
            is_dirty[at] = next_writer[step.key as usize].replace(owners[at]) == Some(owners[at])
                || all.all[owners[at] as usize].end == End::Aborted;
        }
        for group in &mut self.groups {
            group.retain(|write| *write == INITIAL || !is_dirty[*write as usize]);
        }
    }

    /// Leaves out the ambiguous reads. Earlier reads of the key in the same transaction go too, or else its write would
    /// seem to be based on one of them.
    fn ignore(&mut self, all: &Transactions<'_>, owners: &[u32], sources: &mut [u32]) {
        if self.reads.is_empty() {
            return;
        }
        self.sources = sources.to_vec();
        let ambiguous: FxHashSet<usize> = self.reads.iter().map(|(read, _)| *read as usize).collect();
        let mut readers = vec![None; all.keys.len()];
        for (at, step) in all.steps.iter().enumerate().rev() {
            if ambiguous.contains(&at) {
                readers[step.key as usize] = Some(owners[at]);
            }
            if readers[step.key as usize] == Some(owners[at]) && sources[at] != UNKNOWN {
                sources[at] = IGNORED;
            }
        }
        self.certain = sources.to_vec();
    }

    /// The same without the ambiguous reads of the keys on which some read has more candidates than this.
    pub fn up_to(&self, all: &Transactions<'_>, candidates: usize) -> Repeats {
        let key = |step: usize| all.steps[step].key as usize;
        let mut is_kept = vec![true; all.keys.len()];
        self.reads.iter().for_each(|(read, group)| {
            is_kept[key(*read as usize)] &= self.groups[*group].len() <= candidates
        });
        let source = |step: usize| if is_kept[key(step)] { self.sources[step] } else { self.certain[step] };
        Repeats {
            reads: self.reads.iter().copied().filter(|(read, _)| is_kept[key(*read as usize)]).collect(),
            groups: self.groups.clone(),
            sources: (0..all.steps.len()).map(source).collect(),
            ..Repeats::default()
        }
    }
}

/// A hash table of writes, by their keys and values. A map that holds those takes three times the memory.
struct WriteTable<'t, 'h> {
    steps: &'t [Step<'h>],
    /// A step or [`UNKNOWN`], and a part of its hash.
    slots: Vec<(u32, u32)>,
}

impl<'t, 'h> WriteTable<'t, 'h> {
    fn new(all: &'t Transactions<'h>) -> WriteTable<'t, 'h> {
        let count = all.steps.iter().filter(|step| step.is_write).count();
        WriteTable {
            steps: &all.steps,
            slots: vec![(UNKNOWN, 0); (count + count / 2 + 1).next_power_of_two()],
        }
    }

    /// The slot for a step's key and value, and their part of the hash.
    #[inline(always)]
    fn find(&self, step: &Step<'_>) -> (usize, u32) {
        let (hash, mask) = (FxBuildHasher.hash_one((step.key, step.value)), self.slots.len() - 1);
        let (mut slot, tag) = (hash as usize & mask, (hash >> 32) as u32);
        let is_same = |other: &Step<'_>| other.key == step.key && other.value == step.value;
        while let (write @ ..UNKNOWN, other) = self.slots[slot]
            && !(other == tag && is_same(&self.steps[write as usize]))
        {
            slot = (slot + 1) & mask;
        }
        (slot, tag)
    }

    /// The write of a step's value to its key, or [`UNKNOWN`].
    fn get(&self, step: &Step<'_>) -> u32 {
        self.slots[self.find(step).0].0
    }

    /// Adds a write, and returns the one that it repeats or [`UNKNOWN`].
    fn insert(&mut self, write: u32, step: &Step<'_>) -> u32 {
        let (slot, tag) = self.find(step);
        std::mem::replace(&mut self.slots[slot], (write, tag)).0
    }
}
