//! Lists that transactions append to: the order of versions follows from the longest read of each key.
//!
//! Every state of a list is a beginning of each later one. The longest list that a committed transaction read
//! therefore has all versions up to there, in their order; what was appended and never read comes after them.

use super::dirty_lists;
use super::finding::Anomaly;
use super::graph::{Edge, RW, WR};
use super::shown::{Shown, UNPLACED};
use super::steps::{ByKey, End, Transactions};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::ops::Range;

/// No step: no known transaction appended this element.
const UNKNOWN: u32 = u32::MAX;

/// Finds the order and the anomalies that the lists prove.
pub(super) fn examine(all: &Transactions<'_>) -> Shown {
    let by_key = ByKey::of(all);
    let steps = |key: u32| &by_key.steps[by_key.range(key)];
    let mut examiner = Examiner { all, shown: Shown::of(all) };
    let (mut elements, mut appends) = (Elements::default(), Vec::new());
    let keys = 0..all.keys.len() as u32;
    let versions: Vec<_> =
        keys.clone().map(|key| examiner.versions(steps(key), &mut elements, &mut appends)).collect();
    // Which indeterminate transactions have happened is known only now.
    for (key, versions) in keys.zip(versions) {
        if let Some((longest_read, range)) = versions {
            examiner.connect(steps(key), longest_read, &appends[range]);
        }
    }
    examiner.shown
}

struct Examiner<'t, 'h> {
    all: &'t Transactions<'h>,
    shown: Shown,
}

/// The transactions that read the last known version of a key.
#[derive(Default)]
struct LastReaders {
    all: Vec<u32>,
    /// The first append that was based on such a read.
    update: Option<u32>,
}

impl<'h> Examiner<'_, 'h> {
    fn is_write(&self, step: u32) -> bool {
        self.all.steps[step as usize].is_write
    }

    /// Determines the versions of a key: its longest read, and where in `appends` the step and the transaction
    /// that wrote each element are. `None`: they have no such order, and the reason is in [`Shown`].
    fn versions(
        &mut self,
        steps: &[(u32, u32)],
        elements: &mut Elements<'h>,
        appends: &mut Vec<(u32, u32)>,
    ) -> Option<(u32, Range<usize>)> {
        let all = self.all;
        let reads =
            steps.iter().filter(|(step, own)| !all.steps[*step as usize].is_write && all.is_committed(*own));
        let reads = reads.map(|(step, _)| *step);
        let repeats = elements.fill(all, steps);
        let seen = reads.clone().take_while(|_| !repeats.is_empty()).flat_map(|read| all.list(read));
        for ambiguous in seen.filter_map(|element| repeats.get(element)) {
            if let Some(append) = ambiguous {
                self.shown.repeated.push(*append);
                return None;
            }
            self.shown.has_read_retry = true;
        }
        let append_of = |element: &Value| elements.get(element).map(|at| steps[at as usize]);
        let longest_read = reads.clone().max_by_key(|read| all.list(*read).len());
        let longest = longest_read.map_or(&[][..], |read| all.list(read));
        let begin = appends.len();
        let place = |(position, element): (u32, &Value)| {
            let Some((append, writer)) = append_of(element) else { return false };
            appends.push((append, writer));
            let is_new = std::mem::replace(&mut self.shown.versions[append as usize], position) == UNPLACED;
            is_new && all.all[writer as usize].end != End::Aborted
        };
        // Reads that share their memory need no comparison.
        let is_prefix =
            |list: &[Value]| std::ptr::eq(list.as_ptr(), longest.as_ptr()) || longest.starts_with(list);
        if !(reads.clone().all(|read| is_prefix(all.list(read))) && (0..).zip(longest).all(place)) {
            appends.drain(begin..).for_each(|(append, _)| self.shown.versions[append as usize] = UNPLACED);
            dirty_lists::examine(all, steps, append_of, &mut self.shown);
            return None;
        }
        reads.for_each(|read| self.shown.versions[read as usize] = all.list(read).len() as u32);
        appends[begin..].iter().for_each(|(_, writer)| self.shown.has_happened[*writer as usize] = true);
        Some((longest_read.unwrap_or(UNKNOWN), begin..appends.len()))
    }

    /// Adds the order that the versions of a key prove, and the anomalies of single transactions.
    fn connect(&mut self, steps: &[(u32, u32)], longest_read: u32, chain: &[(u32, u32)]) {
        let is_unread = |(step, own): &&(u32, u32)| {
            self.is_write(*step)
                && self.shown.versions[*step as usize] == UNPLACED
                && self.shown.has_happened[*own as usize]
        };
        let mut unread: Vec<u32> = steps.iter().filter(is_unread).map(|(_, own)| *own).collect();
        unread.dedup();
        self.shown.order_writers(self.all, chain.iter().map(|(_, writer)| *writer), unread.iter().copied());
        let mut readers = LastReaders::default();
        for own in steps.chunk_by(|one, other| one.1 == other.1) {
            let writes: Vec<u32> =
                own.iter().map(|(step, _)| *step).filter(|step| self.is_write(*step)).collect();
            self.check_own_order(own[0].1, &writes, longest_read);
            if self.all.is_committed(own[0].1) {
                self.connect_transaction(own, &writes, chain, &mut readers);
            }
        }
        readers.all.dedup();
        self.shown.order_readers(&readers.all, &unread);
        if unread.len() > 1 {
            self.shown.unordered.push(unread);
        }
    }

    /// Checks that what a transaction appended is in the list in its order.
    fn check_own_order(&mut self, own: u32, writes: &[u32], longest_read: u32) {
        let position = |step: u32| self.shown.versions[step as usize];
        if let Some(pair) = writes.windows(2).find(|pair| position(pair[1]) < position(pair[0])) {
            self.shown.findings.add(Anomaly::IncompatibleOrder, vec![longest_read, pair[0], pair[1]]);
            if self.all.is_committed(own) {
                self.shown.without_order = Some(self.all.steps[pair[0] as usize].key);
            }
        }
    }

    /// Checks the steps of one committed transaction on one key, and connects it to the writers of what it read.
    fn connect_transaction(
        &mut self,
        steps: &[(u32, u32)],
        writes: &[u32],
        chain: &[(u32, u32)],
        readers: &mut LastReaders,
    ) {
        // How many appends precede the step; the transaction's first read, and how many other elements it saw.
        let (mut appended, mut first_read) = (0, None);
        for &(step, own) in steps {
            if self.is_write(step) {
                appended += 1;
                continue;
            }
            let (earlier, later) = writes.split_at(appended);
            let seen = &chain[..self.all.list(step).len()];
            let is_seen = |append: &&u32| (self.shown.versions[**append as usize] as usize) < seen.len();
            let (future, missed) =
                (later.iter().find(is_seen), earlier.iter().find(|append| !is_seen(append)));
            // The list without the transaction's own appends at its end.
            let others = seen.len() - seen.iter().rev().take_while(|(_, writer)| *writer == own).count();
            let finding = match (future, missed) {
                (Some(append), _) => Some((Anomaly::FutureRead, vec![step, *append])),
                (None, Some(append)) => Some((Anomaly::MissedOwnWrite, vec![step, *append])),
                (None, None) if others + appended > seen.len() => {
                    let first = earlier.iter().min_by_key(|append| self.shown.versions[**append as usize]);
                    first.map(|append| (Anomaly::Internal, vec![step, *append, seen[others - 1].0]))
                }
                (None, None) => {
                    let differs = first_read.filter(|(_, length)| *length != others);
                    differs.map(|(read, _)| (Anomaly::Internal, vec![step, read]))
                }
            };
            if let Some((anomaly, steps)) = finding {
                self.shown.findings.add(anomaly, steps);
            }
            if let Some(&(last, writer)) = seen[..others].last() {
                self.shown.edges.push(Edge { from: writer, to: own, kind: WR });
                // Only the last version of a transaction may be seen by others.
                if !self.all.is_last_write(last, writer) {
                    self.shown.findings.add(Anomaly::IntermediateRead, vec![step, last]);
                }
            }
            let next = chain.get(seen.len());
            match next {
                Some((_, writer)) if *writer == own => {}
                Some((_, writer)) => self.shown.edges.push(Edge { from: own, to: *writer, kind: RW }),
                None => readers.all.push(own),
            }
            if let Some(&update) = writes.first().filter(|_| step == steps[0].0 && future.is_none()) {
                // Of the updates of the last known version, only one can come next.
                let next = next.map_or_else(|| *readers.update.get_or_insert(update), |(next, _)| *next);
                if !writes.contains(&next) {
                    self.shown.findings.add(Anomaly::LostUpdate, vec![step, update, next]);
                }
            }
            first_read = first_read.or(Some((step, others)));
        }
    }
}

/// The elements that were appended to one key, each with a number.
#[derive(Default)]
struct Elements<'h> {
    /// For integers near each other: the number at the distance from `least`.
    near: Vec<u32>,
    least: i64,
    others: FxHashMap<&'h Value, u32>,
}

impl<'h> Elements<'h> {
    /// Other elements go into the map.
    const NEAR_MAX: i64 = 1 << 16;

    /// Starts over with the appends among these steps, preferring those that did not abort. Returns the elements that
    /// repeat, each with a second append that may have committed, if there is one.
    fn fill(&mut self, all: &Transactions<'h>, steps: &[(u32, u32)]) -> FxHashMap<&'h Value, Option<u32>> {
        self.near.clear();
        self.others.clear();
        let is_aborted = |at: u32| all.all[steps[at as usize].1 as usize].end == End::Aborted;
        let mut repeats = FxHashMap::default();
        for (at, (step, _)) in (0..).zip(steps).filter(|(_, (step, _))| all.steps[*step as usize].is_write) {
            let element = all.steps[*step as usize].value;
            let Some(earlier) = self.insert(element, at) else { continue };
            let second = repeats.entry(element).or_insert(None);
            if is_aborted(at) {
                self.insert(element, earlier);
            } else if !is_aborted(earlier) {
                second.get_or_insert(*step);
            }
        }
        repeats
    }

    /// Adds an element; returns the number that it had.
    fn insert(&mut self, element: &'h Value, number: u32) -> Option<u32> {
        if let Some(n) = element.as_int() {
            if self.near.is_empty() {
                self.least = n.saturating_sub(64);
            }
            if let Some(distance) = self.distance(n) {
                if distance >= self.near.len() {
                    self.near.resize((distance + 1).next_power_of_two(), UNKNOWN);
                }
                let known = std::mem::replace(&mut self.near[distance], number);
                return (known != UNKNOWN).then_some(known);
            }
        }
        self.others.insert(element, number)
    }

    fn get(&self, element: &Value) -> Option<u32> {
        match element.as_int().and_then(|n| self.distance(n)) {
            Some(distance) => self.near.get(distance).copied().filter(|number| *number != UNKNOWN),
            None => self.others.get(element).copied(),
        }
    }

    fn distance(&self, n: i64) -> Option<usize> {
        let distance = n.checked_sub(self.least).filter(|distance| (0..Self::NEAR_MAX).contains(distance));
        distance.map(|distance| distance as usize)
    }
}
