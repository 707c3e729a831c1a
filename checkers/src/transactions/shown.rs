//! What the reads and writes of a history show about the order of its transactions.

use super::finding::Finding;
use super::finding::Findings;
use super::graph::{Edge, FAN, Kind, NEXT, RW, WW};
use super::steps::{End, Transactions};
use rustc_hash::FxHashSet;

/// The two steps that cause an edge, and its kind.
pub(super) type Cause = (u32, u32, Kind);

/// What the lists or registers of a history show.
#[derive(Clone, Default)]
pub(super) struct Shown {
    /// The order that they prove between transactions.
    pub edges: Vec<Edge>,
    /// With rows, the cause of each edge.
    pub causes: Vec<Cause>,
    /// The overwritten reads of lost updates that [`NEXT`] edges only imply if updates are kept.
    pub missed: Vec<Edge>,
    /// The number of nodes of these edges: the transactions, then the auxiliary nodes.
    pub nodes: u32,
    /// Anomalies that a few reads prove by themselves.
    pub findings: Findings,
    /// The fractured reads in which an observed transaction vanishes: the miss comes after the observation.
    pub vanished: Vec<Finding>,
    /// The reads of registers whose values do not identify a write.
    pub ambiguous: FxHashSet<u32>,
    /// For each list that is not examined because a value that was read may have been appended twice, the second write.
    pub repeated: Vec<u32>,
    /// Whether an element was read that an aborted transaction and another one appended.
    pub has_read_retry: bool,
    /// A key whose reads fit no order of its committed writes, if there is one.
    pub without_order: Option<u32>,
    /// For each key with several transactions that appended what was never read: these transactions.
    pub unordered: Vec<Vec<u32>>,
    /// For each write the number of versions of its key before it, and for each read of a committed
    /// transaction the number of versions that it saw; or [`UNPLACED`].
    pub versions: Vec<u32>,
    /// For each transaction whether it committed, or is indeterminate and a write of it was read.
    pub has_happened: Vec<bool>,
}

/// The version of a write that comes after all versions with a known position, and of a read from which
/// nothing is concluded.
pub(super) const UNPLACED: u32 = u32::MAX;

impl Shown {
    /// Nothing yet.
    pub fn of(all: &Transactions<'_>) -> Shown {
        Shown {
            nodes: all.all.len() as u32,
            versions: vec![UNPLACED; all.steps.len()],
            has_happened: all.all.iter().map(|transaction| transaction.end == End::Committed).collect(),
            ..Shown::default()
        }
    }

    /// Adds the order of a key's writers: those of `ordered` one after the other, then all of `later`.
    pub(crate) fn order_writers(
        &mut self,
        all: &Transactions<'_>,
        ordered: impl Iterator<Item = u32>,
        later: impl Iterator<Item = u32>,
    ) {
        // Read uncommitted allows an indeterminate writer to have aborted, so an edge also bypasses it.
        let (mut last, mut last_committed) = (None, None);
        for (to, is_ordered) in ordered.map(|to| (to, true)).chain(later.map(|to| (to, false))) {
            let bypass = last_committed.filter(|_| last_committed != last && all.is_committed(to));
            let before = last.into_iter().chain(bypass).filter(|from| *from != to);
            self.edges.extend(before.map(|from| Edge { from, to, kind: WW }));
            if is_ordered {
                last = Some(to);
                last_committed = last.filter(|_| all.is_committed(to)).or(last_committed);
            }
        }
    }

    /// Orders each reader of a version before each of the `writers` of later versions, with a linear number
    /// of edges. Both lists are sorted.
    pub(crate) fn order_readers(&mut self, readers: &[u32], writers: &[u32]) {
        // An auxiliary node would lead a reader that also writes back to itself.
        let (updaters, others): (Vec<u32>, Vec<u32>) =
            readers.iter().partition(|reader| writers.binary_search(reader).is_ok());
        if let [first, rest @ ..] = &updaters[..] {
            let later = writers.iter().filter(|to| *to != first);
            self.edges.extend(later.map(|to| Edge { from: *first, to: *to, kind: NEXT }));
            self.edges.extend(rest.iter().map(|from| Edge { from: *from, to: *first, kind: NEXT }));
            if !rest.is_empty() {
                let fan = self.nodes;
                self.nodes += 1;
                self.missed.extend(rest.iter().map(|from| Edge { from: *from, to: fan, kind: RW }));
                self.missed.extend(writers.iter().map(|to| Edge { from: fan, to: *to, kind: FAN }));
            }
        }
        if others.len() > 1 && writers.len() > 1 {
            let fan = self.nodes;
            self.nodes += 1;
            self.edges.extend(others.iter().map(|from| Edge { from: *from, to: fan, kind: RW }));
            self.edges.extend(writers.iter().map(|to| Edge { from: fan, to: *to, kind: FAN }));
        } else {
            for from in others {
                self.edges.extend(writers.iter().map(|to| Edge { from, to: *to, kind: RW }));
            }
        }
    }
}
