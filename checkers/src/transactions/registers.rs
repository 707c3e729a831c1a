//! Registers that transactions read and write: what is known of the order of their versions.
//!
//! A transaction that reads a value and then writes the register proves that its own version comes later. If all writers
//! of a key have read it first, and no two of them the same version, the order is complete. Otherwise a part of it is
//! open: the history is invalid only if every possible order is, and valid if one is found that is.

use super::finding::Anomaly;
use super::graph::{Edge, RW, WR, WW};
use super::shown::Shown;
use super::steps::{ByKey, End, Transactions};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::ops::Range;

/// What the registers of a history show.
pub(super) struct Registers {
    pub shown: Shown,
    /// The keys whose versions have no complete order.
    pub open: Vec<OpenKey>,
}

/// A key whose versions have no complete order.
pub(super) struct OpenKey {
    /// The versions, each after the one that its writer had read.
    pub versions: Vec<Version>,
    /// The reads, in the order of their steps: the step, its transaction, and the version that it saw (`None`: the initial one).
    reads: Vec<Read>,
}

type Read = (u32, u32, Option<u32>);

/// A value that a transaction left in a register.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    pub transaction: u32,
    step: u32,
    before: Before,
}

/// What is known of the version before another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Before {
    /// Its writer had read no version.
    Unknown,
    /// Its writer had read the initial one.
    Initial,
    /// Its writer had read this one: its position in the key's versions.
    Version(u32),
}

/// What a read saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seen {
    Initial,
    /// The step that wrote it.
    Write(u32),
    Garbage,
}

/// Finds the order and the anomalies that the registers prove. A key that `initial` lacks starts as nil.
pub(super) fn examine(all: &Transactions<'_>, initial: &BTreeMap<Value, Value>) -> Registers {
    let mut examiner = Examiner {
        all,
        by_key: ByKey::of(all),
        shown: Shown::of(all),
        seen: vec![Seen::Initial; all.steps.len()],
        open: Vec::new(),
    };
    let keys = 0..all.keys.len() as u32;
    let initial = |key: u32| initial.get(all.keys[key as usize].1).unwrap_or(&Value::Nil);
    let is_sound: Vec<bool> = keys.clone().map(|key| examiner.find_writers(key, initial(key))).collect();
    // Which indeterminate transactions have happened is known only now.
    for key in keys.filter(|key| is_sound[*key as usize]) {
        examiner.connect(key);
    }
    Registers { shown: examiner.shown, open: examiner.open }
}

struct Examiner<'t, 'h> {
    all: &'t Transactions<'h>,
    by_key: ByKey,
    shown: Shown,
    /// What each read of a committed transaction saw.
    seen: Vec<Seen>,
    open: Vec<OpenKey>,
}

impl Examiner<'_, '_> {
    /// Finds the write that each read of a key saw. The result is false if values do not identify it.
    fn find_writers(&mut self, key: u32, initial: &Value) -> bool {
        let range = self.by_key.range(key);
        let mut writes: FxHashMap<&Value, u32> = FxHashMap::default();
        for (step, _) in self.by_key.steps[range.clone()].iter().filter(|(step, _)| self.write(*step)) {
            if writes.insert(self.all.steps[*step as usize].value, *step).is_some() {
                self.shown.repeated.push(*step);
                return false;
            }
        }
        let reads_initial = |(step, own): &(u32, u32)| {
            !self.write(*step)
                && self.all.is_committed(*own)
                && self.all.steps[*step as usize].value == initial
        };
        if let Some(write) =
            writes.get(initial).filter(|_| self.by_key.steps[range.clone()].iter().any(reads_initial))
        {
            self.shown.repeated.push(*write);
            return false;
        }
        for at in range {
            let (step, transaction) = self.by_key.steps[at];
            if self.write(step) || self.all.all[transaction as usize].end != End::Committed {
                continue;
            }
            let value = self.all.steps[step as usize].value;
            let seen = match writes.get(value) {
                Some(write) => Seen::Write(*write),
                None if value == initial => Seen::Initial,
                None => Seen::Garbage,
            };
            self.seen[step as usize] = seen;
            match seen {
                Seen::Garbage => self.shown.findings.add(Anomaly::GarbageRead, vec![step]),
                Seen::Write(write) => {
                    let writer = self.all.transaction_of(write);
                    match self.all.all[writer as usize].end {
                        End::Aborted => self.shown.findings.add(Anomaly::AbortedRead, vec![step, write]),
                        End::InDoubt => self.shown.has_happened[writer as usize] = true,
                        End::Committed => {}
                    }
                }
                Seen::Initial => {}
            }
        }
        true
    }

    fn write(&self, step: u32) -> bool {
        self.all.steps[step as usize].is_write
    }

    /// Adds the order that a key proves, and the anomalies of single transactions.
    fn connect(&mut self, key: u32) {
        let range = self.by_key.range(key);
        let mut versions: Vec<Version> = Vec::new();
        // The position of the version that a transaction left.
        let mut of_transaction: FxHashMap<u32, u32> = FxHashMap::default();
        let mut reads: Vec<(u32, u32, Seen)> = Vec::new();
        let mut at = range.start;
        while at < range.end {
            let own = self.by_key.steps[at].1;
            let count =
                self.by_key.steps[at..range.end].iter().take_while(|(_, other)| *other == own).count();
            let steps = at..at + count;
            at = steps.end;
            let before = self.check_transaction(own, steps.clone(), &mut reads);
            let last = self.by_key.steps[steps].iter().rev().find(|(step, _)| self.write(*step));
            if let Some((step, _)) = last.filter(|_| self.shown.has_happened[own as usize]) {
                of_transaction.insert(own, versions.len() as u32);
                versions.push(Version { transaction: own, step: *step, before: Before::Unknown });
                // What its writer had read becomes a version below, when all are known.
                self.seen[*step as usize] = before.unwrap_or(Seen::Garbage);
            }
        }
        let version_of = |seen: Seen| match seen {
            Seen::Write(write) => of_transaction.get(&self.all.transaction_of(write)).copied(),
            Seen::Initial | Seen::Garbage => None,
        };
        for version in &mut versions {
            version.before = match self.seen[version.step as usize] {
                Seen::Initial => Before::Initial,
                seen => version_of(seen).map_or(Before::Unknown, Before::Version),
            };
        }
        let is_known = |seen: Seen| seen == Seen::Initial || version_of(seen).is_some();
        let reads = reads.into_iter().filter(|(_, _, seen)| is_known(*seen));
        let reads: Vec<Read> = reads.map(|(step, own, seen)| (step, own, version_of(seen))).collect();
        for (_, own, version) in &reads {
            let from = version.map(|version| versions[version as usize].transaction);
            if let Some(from) = from.filter(|from| from != own) {
                self.shown.edges.push(Edge { from, to: *own, kind: WR });
            }
        }
        let key = OpenKey { versions, reads };
        match complete_order(&key.versions) {
            Some(order) => key.settle(&order, self.all, &mut self.shown),
            None => {
                self.partial_order(&key);
                self.open.push(key);
            }
        }
    }

    /// Checks the steps of one transaction on one key. The result is what it had read before it wrote.
    fn check_transaction(
        &mut self,
        own: u32,
        steps: Range<usize>,
        reads: &mut Vec<(u32, u32, Seen)>,
    ) -> Option<Seen> {
        if self.all.all[own as usize].end != End::Committed {
            return None;
        }
        let (mut written, mut seen): (Option<u32>, Option<(u32, Seen)>) = (None, None);
        let mut before = None;
        for at in steps.clone() {
            let step = self.by_key.steps[at].0;
            if self.write(step) {
                before = before.or(seen.map(|(_, seen)| seen).filter(|_| written.is_none()));
                written = Some(step);
                continue;
            }
            let found = self.seen[step as usize];
            if let Seen::Write(write) = found
                && write > step
                && self.all.transaction_of(write) == own
            {
                self.shown.findings.add(Anomaly::FutureRead, vec![step, write]);
                continue;
            }
            if let Seen::Write(write) = found
                && self.all.transaction_of(write) != own
                && !self.all.is_last_write(write, self.all.transaction_of(write))
            {
                self.shown.findings.add(Anomaly::IntermediateRead, vec![step, write]);
            }
            if let Some(write) = written {
                if found != Seen::Write(write) {
                    self.shown.findings.add(Anomaly::MissedOwnWrite, vec![step, write]);
                    reads.push((step, own, found));
                }
                continue;
            }
            if let Some((earlier, _)) = seen.filter(|(_, other)| *other != found) {
                self.shown.findings.add(Anomaly::Internal, vec![step, earlier]);
            }
            reads.push((step, own, found));
            seen = Some((step, found));
        }
        before
    }

    /// Adds what holds in every order of the versions.
    fn partial_order(&mut self, key: &OpenKey) {
        let OpenKey { versions, reads } = key;
        let mut children: FxHashMap<Before, Vec<u32>> = FxHashMap::default();
        for (number, version) in (0u32..).zip(versions) {
            let before = if version.before == Before::Unknown { Before::Initial } else { version.before };
            children.entry(before).or_default().push(number);
            if let Before::Version(before) = version.before {
                let from = versions[before as usize].transaction;
                self.shown.edges.push(Edge { from, to: version.transaction, kind: WW });
            }
        }
        let mut readers: FxHashMap<Before, Vec<u32>> = FxHashMap::default();
        for (step, own, version) in reads {
            if version.is_none() {
                self.shown.versions[*step as usize] = 0;
            }
            readers.entry(version.map_or(Before::Initial, Before::Version)).or_default().push(*own);
        }
        for before in std::iter::once(Before::Initial).chain((0..versions.len() as u32).map(Before::Version))
        {
            let (Some(readers), Some(next)) = (readers.get_mut(&before), children.get(&before)) else {
                continue;
            };
            let next = next.iter().map(|next| &versions[*next as usize]);
            readers.dedup();
            self.shown.order_readers(readers, &next.clone().map(|next| next.transaction).collect::<Vec<_>>());
            // The update that ended first was overlooked.
            let updates = next.filter(|next| next.before == before);
            if let Some(first) = updates.clone().min_by_key(|one| self.all.all[one.transaction as usize].done)
            {
                for one in updates.filter(|one| one.step != first.step) {
                    self.shown.findings.add(Anomaly::LostUpdate, key.lost_update(one, first));
                }
            }
        }
        if let Some((one, other)) = cyclic(versions) {
            self.shown.findings.add(Anomaly::CyclicVersions, vec![one.step, other.step]);
        }
    }
}

/// The only possible order of the versions, if there is only one.
fn complete_order(versions: &[Version]) -> Option<Vec<u32>> {
    const NONE: u32 = u32::MAX;
    let mut next = vec![NONE; versions.len()];
    let mut first = None;
    for (number, version) in (0..).zip(versions) {
        match version.before {
            Before::Version(before) if next[before as usize] == NONE => next[before as usize] = number,
            Before::Version(_) => return None,
            Before::Unknown | Before::Initial if first.is_none() => first = Some(number),
            Before::Unknown | Before::Initial => return None,
        }
    }
    let mut order: Vec<u32> = Vec::with_capacity(versions.len());
    let mut at = first.unwrap_or(NONE);
    while at != NONE {
        order.push(at);
        at = next[at as usize];
    }
    // Otherwise some versions depend on each other in a circle.
    (order.len() == versions.len()).then_some(order)
}

/// Two versions of a circle in which each follows another one.
fn cyclic(versions: &[Version]) -> Option<(&Version, &Version)> {
    let before = |version: u32| match versions[version as usize].before {
        Before::Version(before) => Some(before),
        Before::Unknown | Before::Initial => None,
    };
    // 0: not visited, otherwise the number of the walk that visited it.
    let mut visited = vec![0u32; versions.len()];
    for start in 0..versions.len() as u32 {
        let mut at = start;
        while visited[at as usize] == 0 {
            visited[at as usize] = start + 1;
            match before(at) {
                Some(next) if visited[next as usize] == start + 1 => {
                    return Some((&versions[at as usize], &versions[next as usize]));
                }
                Some(next) => at = next,
                None => break,
            }
        }
    }
    None
}

impl OpenKey {
    /// The writes of a version's transaction to this key.
    fn steps_of<'t>(
        &self,
        all: &'t Transactions<'_>,
        version: &Version,
    ) -> impl Iterator<Item = usize> + use<'t, '_> {
        let key = all.steps[version.step as usize].key;
        all.range(version.transaction)
            .filter(move |step| all.steps[*step].is_write && all.steps[*step].key == key)
    }

    /// Adds what follows from a complete order of the versions.
    fn settle(&self, order: &[u32], all: &Transactions<'_>, shown: &mut Shown) {
        let OpenKey { versions, reads } = self;
        let transaction = |version: u32| versions[version as usize].transaction;
        let mut position = vec![0; versions.len()];
        for (at, version) in (0..).zip(order) {
            position[*version as usize] = at;
            self.steps_of(all, &versions[*version as usize]).for_each(|step| shown.versions[step] = at);
        }
        shown.order_writers(all, order.iter().map(|version| transaction(*version)), std::iter::empty());
        for (at, version) in order.iter().map(|version| &versions[*version as usize]).enumerate() {
            let expected = match version.before {
                Before::Unknown => continue,
                Before::Initial => 0,
                Before::Version(before) => position[before as usize] as usize + 1,
            };
            if expected < at {
                shown
                    .findings
                    .add(Anomaly::LostUpdate, self.lost_update(version, &versions[order[expected] as usize]));
            }
        }
        for (step, own, version) in reads {
            let seen = version.map_or(0, |version| position[version as usize] + 1);
            shown.versions[*step as usize] = seen;
            let next = order.get(seen as usize).map(|next| transaction(*next));
            if let Some(next) = next.filter(|next| next != own) {
                shown.edges.push(Edge { from: *own, to: next, kind: RW });
            }
        }
    }

    /// The steps that show that the writer of one version missed another: its read, its write and the other write.
    fn lost_update(&self, version: &Version, missed: &Version) -> Vec<u32> {
        let own = &self.reads[self.reads.partition_point(|(_, own, _)| *own < version.transaction)..];
        let mut own = own.iter().take_while(|(_, own, _)| *own == version.transaction);
        let read = own.find(|(.., seen)| seen.map_or(Before::Initial, Before::Version) == version.before);
        vec![read.expect("its writer read the version before it").0, version.step, missed.step]
    }

    /// For each version the transactions that read it.
    pub fn readers_of_versions(&self) -> Vec<Vec<u32>> {
        let mut readers = vec![Vec::new(); self.versions.len()];
        for (own, version) in self.readers() {
            version.into_iter().for_each(|version| readers[version as usize].push(own));
        }
        readers
    }

    /// Which transaction read which version; `None`: the initial one.
    pub fn readers(&self) -> impl Iterator<Item = (u32, Option<u32>)> + '_ {
        self.reads.iter().map(|(_, own, version)| (*own, *version))
    }

    /// Edges that hold if transactions respect real time, which nearly all systems do: a version that is read after another
    /// write had ended follows it, and one that was written before another write began is read before it.
    pub fn likely(&self, all: &Transactions<'_>) -> Vec<Edge> {
        /// How many other writes are compared with each version: the nearest ones. These edges only guide a search.
        const NEAR: usize = 16;
        let one = |version: u32| &all.all[self.versions[version as usize].transaction as usize];
        let (mut by_call, mut by_end): (Vec<u32>, Vec<u32>) =
            ((0..self.versions.len() as u32).collect(), (0..self.versions.len() as u32).collect());
        by_call.sort_by_key(|version| one(*version).call);
        by_end.sort_by_key(|version| one(*version).done);
        let readers = self.readers_of_versions();
        let mut edges = Vec::new();
        for (version, readers) in (0u32..).zip(&readers) {
            let from = self.versions[version as usize].transaction;
            let last = readers.iter().map(|reader| all.all[*reader as usize].call).max().unwrap_or(0);
            let ended = by_end.partition_point(|other| one(*other).done < last);
            for other in by_end[..ended].iter().rev().take(NEAR).filter(|other| **other != version) {
                edges.push(Edge { from: self.versions[*other as usize].transaction, to: from, kind: WW });
            }
            let begun = by_call.partition_point(|other| one(*other).call <= one(version).done);
            for other in by_call[begun..].iter().take(NEAR) {
                let to = self.versions[*other as usize].transaction;
                let readers = readers.iter().filter(|reader| **reader != to);
                edges.extend(readers.map(|reader| Edge { from: *reader, to, kind: RW }));
            }
        }
        edges.retain(|edge| edge.from != edge.to);
        edges
    }

    /// Adds what follows if the versions have the order of their transactions' places.
    pub fn settle_by(&self, places: &[u32], all: &Transactions<'_>, shown: &mut Shown) {
        let mut order: Vec<u32> = (0..self.versions.len() as u32).collect();
        order.sort_by_key(|version| places[self.versions[*version as usize].transaction as usize]);
        self.settle(&order, all, shown);
    }
}
