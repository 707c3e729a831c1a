//! What the reads show of the order of a register's versions.
//!
//! A transaction that reads a value and then writes the register proves that its own version comes later. If all writers
//! of a key have read it first, and no two of them the same version, the order is complete.

use super::accesses::{Access, Accesses, INITIAL, UNKNOWN};
use crate::transactions::finding::Anomaly;
use crate::transactions::graph::{Edge, RW, WW};
use crate::transactions::shown::Shown;
use crate::transactions::steps::Transactions;
use rustc_hash::FxHashMap;

/// The versions and reads of a key.
struct Register {
    versions: Vec<Version>,
    /// The reads, in the order of their steps: the step, its transaction, and the version that it saw (`None`: the initial one).
    reads: Vec<Read>,
}

type Read = (u32, u32, Option<u32>);

/// A value that a transaction left in a register.
#[derive(Clone, Copy, Debug)]
struct Version {
    transaction: u32,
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

/// Adds the edges that hold in every order of the versions, and the lost updates. The result is whether there is only one
/// order.
pub(super) fn connect(all: &Transactions<'_>, accesses: &Accesses, shown: &mut Shown) -> bool {
    let (writes, reads) = (accesses.by_key(&accesses.writes), accesses.by_key(&accesses.reads));
    shown.edges.extend(accesses.read_from());
    // The position of each version among those of its key.
    let mut local = vec![0; accesses.writes.len()];
    let mut is_complete = true;
    for key in 0..accesses.keys as u32 {
        (0..).zip(writes.of(key)).for_each(|(at, version)| local[*version as usize] = at);
        let version = |version: &u32| {
            let Access { transaction, step, seen, .. } = accesses.writes[*version as usize];
            let before = match seen {
                UNKNOWN => Before::Unknown,
                INITIAL => Before::Initial,
                seen => Before::Version(local[seen as usize]),
            };
            Version { transaction, step, before }
        };
        let read = |read: &u32| {
            let Access { transaction, step, seen, .. } = accesses.reads[*read as usize];
            (step, transaction, local.get(seen as usize).copied())
        };
        let register = Register {
            versions: writes.of(key).iter().map(version).collect(),
            reads: reads.of(key).iter().map(read).collect(),
        };
        match complete_order(&register.versions) {
            Some(order) => register.settle(&order, all, shown),
            None => {
                register.partial_order(all, shown);
                is_complete = false;
            }
        }
    }
    // A transaction's earlier writes to a key belong to the version of its last one.
    for own in 0..accesses.count() {
        for step in all.range(own).filter(|step| all.steps[*step].is_write) {
            if let Some(version) = accesses.version(own, all.steps[step].key) {
                shown.versions[step] = shown.versions[accesses.writes[version as usize].step as usize];
            }
        }
    }
    is_complete
}

impl Register {
    /// Adds what holds in every order of the versions.
    fn partial_order(&self, all: &Transactions<'_>, shown: &mut Shown) {
        let Register { versions, reads } = self;
        let mut children: FxHashMap<Before, Vec<u32>> = FxHashMap::default();
        for (number, version) in (0u32..).zip(versions) {
            let before = if version.before == Before::Unknown { Before::Initial } else { version.before };
            children.entry(before).or_default().push(number);
            if let Before::Version(before) = version.before {
                let from = versions[before as usize].transaction;
                shown.edges.push(Edge { from, to: version.transaction, kind: WW });
            }
        }
        let mut readers: FxHashMap<Before, Vec<u32>> = FxHashMap::default();
        for (step, own, version) in reads {
            if version.is_none() {
                shown.versions[*step as usize] = 0;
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
            shown.order_readers(readers, &next.clone().map(|next| next.transaction).collect::<Vec<_>>());
            // The update that ended first was overlooked.
            let updates = next.filter(|next| next.before == before);
            if let Some(first) = updates.clone().min_by_key(|one| all.all[one.transaction as usize].done) {
                for one in updates.filter(|one| one.step != first.step) {
                    shown.findings.add(Anomaly::LostUpdate, self.lost_update(one, first));
                }
            }
        }
        if let Some((one, other)) = cyclic(versions) {
            shown.findings.add(Anomaly::CyclicVersions, vec![one.step, other.step]);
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

impl Register {
    /// Adds what follows from a complete order of the versions.
    fn settle(&self, order: &[u32], all: &Transactions<'_>, shown: &mut Shown) {
        let Register { versions, reads } = self;
        let transaction = |version: u32| versions[version as usize].transaction;
        let mut position = vec![0; versions.len()];
        for (at, version) in (0..).zip(order) {
            position[*version as usize] = at;
            shown.versions[versions[*version as usize].step as usize] = at;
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
}
