//! Which version of a register each transaction read, and which versions it left.
//!
//! This is all that the isolation levels depend on, once the anomalies of single reads are known.

use super::sources::IGNORED;
use crate::transactions::finding::Anomaly;
use crate::transactions::graph::{Edge, WR};
use crate::transactions::shown::Shown;
use crate::transactions::steps::{End, Step, Transaction, Transactions};
use rustc_hash::{FxHashMap, FxHashSet};
use std::ops::Range;

/// The version that a register starts with. Other versions are positions in [`Accesses::writes`].
pub(super) const INITIAL: u32 = u32::MAX;
/// No version.
pub(super) const UNKNOWN: u32 = u32::MAX - 1;

/// A read or a write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    pub step: u32,
    pub transaction: u32,
    pub key: u32,
    /// The version that was read. For a write, the last one that its transaction had read, or [`UNKNOWN`] if the write is
    /// blind.
    pub seen: u32,
}

/// The reads and writes of a history.
pub(super) struct Accesses {
    /// An indeterminate transaction that nobody read counts as aborted, which every level allows.
    pub transactions: Vec<Transaction>,
    /// The reads that do not return their transaction's own write, in the order of their steps.
    pub reads: Vec<Access>,
    /// The last write of each transaction to each key, ordered by transaction and then by key.
    pub writes: Vec<Access>,
    pub keys: usize,
    /// Where the reads and the writes of each transaction begin.
    offsets: Vec<[u32; 2]>,
}

impl Accesses {
    /// `seen` has the [source](super::sources::of) of each read. The second result has the anomalies of single reads,
    /// and no edges.
    pub fn of(all: &Transactions<'_>, owners: &[u32], mut seen: Vec<u32>) -> (Accesses, Shown) {
        let mut shown = Shown::of(all);
        for (read, &write) in (0u32..).zip(&seen).filter(|(_, write)| **write < IGNORED) {
            let writer = owners[write as usize] as usize;
            match all.all[writer].end {
                End::Aborted => shown.findings.add(Anomaly::AbortedRead, vec![read, write]),
                _ => shown.has_happened[writer] = true,
            }
        }
        let count = all.steps.iter().filter(|step| step.is_write).count();
        let mut found = Accesses {
            transactions: all.all.clone(),
            reads: Vec::with_capacity(all.steps.len() - count),
            writes: Vec::with_capacity(count),
            keys: all.keys.len(),
            offsets: vec![[0, 0]],
        };
        // From here on, `seen` also has the version that each write belongs to.
        let mut written = Vec::new();
        for transaction in 0..all.all.len() as u32 {
            if shown.has_happened[transaction as usize] {
                let writes = all.range(transaction).filter(|step| all.steps[*step].is_write);
                written.extend(writes.map(|step| (all.steps[step].key, step as u32)));
            } else {
                found.transactions[transaction as usize].end = End::Aborted;
            }
            written.sort_unstable();
            for writes in written.chunk_by(|one, other| one.0 == other.0) {
                writes.iter().for_each(|(_, step)| seen[*step as usize] = found.writes.len() as u32);
                let (key, step) = writes[writes.len() - 1];
                found.writes.push(Access { step, transaction, key, seen: UNKNOWN });
            }
            written.clear();
            found.offsets.push([0, found.writes.len() as u32]);
        }
        let version = |write: u32| if write >= UNKNOWN { write } else { seen[write as usize] };
        // For each key the last transaction that used it, with its last write and its last read.
        let mut latest = vec![(u32::MAX, None::<u32>, None::<u32>); all.keys.len()];
        for transaction in 0..all.all.len() as u32 {
            for step in
                all.range(transaction).filter(|step| all.is_committed(transaction) && seen[*step] != IGNORED)
            {
                let (Step { key, is_write, .. }, source, step) = (all.steps[step], seen[step], step as u32);
                let (user, own_write, own_read) = &mut latest[key as usize];
                if *user != transaction {
                    (*user, *own_write, *own_read) = (transaction, None, None);
                }
                if is_write {
                    if let Some(read) = *own_read {
                        found.writes[source as usize].seen = version(seen[read as usize]);
                    }
                    *own_write = Some(step);
                    continue;
                }
                if source == UNKNOWN {
                    shown.findings.add(Anomaly::GarbageRead, vec![step]);
                }
                if let Some(&writer) = owners.get(source as usize) {
                    if writer == transaction && source > step {
                        shown.findings.add(Anomaly::FutureRead, vec![step, source]);
                        continue;
                    }
                    let is_last = match found.writes.get(version(source) as usize) {
                        Some(last) => last.step == source,
                        None => all.is_last_write(source, writer),
                    };
                    if writer != transaction && !is_last {
                        shown.findings.add(Anomaly::IntermediateRead, vec![step, source]);
                    }
                }
                match *own_write {
                    Some(write) if write == source => continue,
                    Some(write) => shown.findings.add(Anomaly::MissedOwnWrite, vec![step, write]),
                    None => {
                        if let Some(earlier) =
                            own_read.replace(step).filter(|read| seen[*read as usize] != source)
                        {
                            shown.findings.add(Anomaly::Internal, vec![step, earlier]);
                        }
                    }
                }
                if version(source) != UNKNOWN {
                    found.reads.push(Access { step, transaction, key, seen: version(source) });
                }
            }
            found.offsets[transaction as usize + 1][0] = found.reads.len() as u32;
        }
        (found, shown)
    }

    /// The same for some transactions, in ascending order, as if they had not read what the others wrote. If a history
    /// satisfies a level, so does each part of it. Transactions and keys get new numbers; steps keep theirs.
    pub fn part(&self, members: &[u32]) -> Accesses {
        let reads = || members.iter().flat_map(|member| self.reads_of(*member));
        let observed: FxHashSet<u32> = reads().filter_map(|read| self.writer(read.seen)).collect();
        let mut part = Accesses {
            transactions: Vec::new(),
            reads: Vec::new(),
            writes: Vec::new(),
            keys: 0,
            offsets: vec![[0, 0]],
        };
        let mut keys: Vec<u32> =
            members.iter().flat_map(|member| self.writes_of(*member)).map(|write| write.key).collect();
        keys.sort_unstable();
        keys.dedup();
        part.keys = keys.len();
        let mut versions = FxHashMap::from_iter([(INITIAL, INITIAL)]);
        for member in members {
            let mut one = self.transactions[*member as usize];
            if one.end == End::InDoubt && !observed.contains(member) {
                one.end = End::Aborted;
            }
            for version in self.versions_of(*member).filter(|_| one.end != End::Aborted) {
                versions.insert(version as u32, versions.len() as u32 - 1);
            }
            part.transactions.push(one);
        }
        for (transaction, member) in (0..).zip(members) {
            let renumbered = |access: &Access| {
                let seen = versions.get(&access.seen).copied().unwrap_or(UNKNOWN);
                Some(Access {
                    transaction,
                    key: keys.binary_search(&access.key).ok()? as u32,
                    seen,
                    ..*access
                })
            };
            let first = part.writes.len();
            if part.transactions[transaction as usize].end != End::Aborted {
                part.writes.extend(self.writes_of(*member).iter().filter_map(renumbered));
            }
            // A write that has become blind must not follow a read of its key.
            let writes = &part.writes[first..];
            let is_kept = |read: &Access| {
                let own = writes.binary_search_by_key(&read.key, |write| write.key);
                read.seen != UNKNOWN && !own.is_ok_and(|own| writes[own].seen == UNKNOWN)
            };
            part.reads.extend(self.reads_of(*member).iter().filter_map(renumbered).filter(is_kept));
            part.offsets.push([part.reads.len() as u32, part.writes.len() as u32]);
        }
        part
    }

    /// The number of transactions.
    pub fn count(&self) -> u32 {
        self.transactions.len() as u32
    }

    /// The number of transactions, reads and writes.
    pub fn size(&self) -> usize {
        self.transactions.len() + self.reads.len() + self.writes.len()
    }

    pub fn reads_of(&self, transaction: u32) -> &[Access] {
        let [first, end] = [0, 1].map(|next| self.offsets[transaction as usize + next][0] as usize);
        &self.reads[first..end]
    }

    pub fn writes_of(&self, transaction: u32) -> &[Access] {
        &self.writes[self.versions_of(transaction)]
    }

    pub fn versions_of(&self, transaction: u32) -> Range<usize> {
        self.offsets[transaction as usize][1] as usize..self.offsets[transaction as usize + 1][1] as usize
    }

    /// The version of a key that a transaction left.
    pub fn version(&self, transaction: u32, key: u32) -> Option<u32> {
        let at = self.writes_of(transaction).binary_search_by_key(&key, |write| write.key).ok()?;
        Some((self.versions_of(transaction).start + at) as u32)
    }

    /// The transaction that left a version.
    pub fn writer(&self, version: u32) -> Option<u32> {
        self.writes.get(version as usize).map(|write| write.transaction)
    }

    /// An edge to each reader from the writer.
    pub fn read_from(&self) -> impl Iterator<Item = Edge> + '_ {
        let edge =
            |read: &Access| Some(Edge { from: self.writer(read.seen)?, to: read.transaction, kind: WR });
        self.reads.iter().filter_map(edge).filter(|edge| edge.from != edge.to)
    }

    /// The transactions that read each version. The initial versions of the keys follow the others.
    pub fn readers(&self) -> Groups {
        let slot = |read: &Access| (self.slot(read), read.transaction);
        Groups::new(self.writes.len() + self.keys, self.reads.iter().map(slot))
    }

    /// The group of [`Accesses::readers`] for the version that was seen.
    pub fn slot(&self, access: &Access) -> u32 {
        if access.seen == INITIAL { self.writes.len() as u32 + access.key } else { access.seen }
    }

    /// The positions of these accesses, by key.
    pub fn by_key(&self, accesses: &[Access]) -> Groups {
        Groups::new(self.keys, accesses.iter().zip(0..).map(|(access, at)| (access.key, at)))
    }
}

/// Numbers in numbered groups.
pub(super) struct Groups {
    offsets: Vec<u32>,
    items: Vec<u32>,
}

impl Groups {
    /// Each of the `items` is a group and a number. They keep their order within a group.
    pub fn new(groups: usize, items: impl Iterator<Item = (u32, u32)> + Clone) -> Groups {
        let mut offsets = vec![0u32; groups + 2];
        items.clone().for_each(|(group, _)| offsets[group as usize + 2] += 1);
        (2..offsets.len()).for_each(|group| offsets[group] += offsets[group - 1]);
        let mut sorted = vec![0; offsets[groups + 1] as usize];
        for (group, item) in items {
            sorted[offsets[group as usize + 1] as usize] = item;
            offsets[group as usize + 1] += 1;
        }
        Groups { offsets, items: sorted }
    }

    pub fn of(&self, group: u32) -> &[u32] {
        &self.items[self.offsets[group as usize] as usize..self.offsets[group as usize + 1] as usize]
    }
}
