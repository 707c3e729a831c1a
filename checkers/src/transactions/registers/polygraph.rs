//! The constraints of the levels that need a search, as a polygraph (Papadimitriou 1979).
//!
//! Versions that are linked by updates form a segment, which nothing may interrupt. Of two segments of a key, one ends
//! before the other starts: each order is an edge or two. The level holds if all these choices can be made without a
//! cycle. For snapshot isolation a transaction has two nodes, its start and its commit. Prefix consistency allows
//! writers to overlap and lose updates, so each version is a segment, and only their commits are ordered.

use super::accesses::{Access, Accesses, Groups, UNKNOWN};
use super::guess::{self, Strategy};
use crate::transactions::cycles::Order;
use crate::transactions::graph::Edge;
use crate::transactions::levels::{Excluded, Level};
use crate::transactions::steps::End;
use crate::transactions::time;
use elenchus_core::sorting::OrderBy;
use std::ops::Range;

/// What an edge follows from, besides the transactions at its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// A read.
    Read,
    /// The order of a process, or real time.
    Time,
    /// This transaction wrote the version that the one read and the other overwrote.
    Writer(u32),
    /// This segment continues the initial version.
    Initial(u32),
    /// A choice between two orders, by its number.
    Choice(u32),
}

/// Versions of a key of which each but the first is an update of the one before.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    /// Its first version.
    pub first: u32,
    /// The node of its first writer that must follow the previous segment, and the commit of that writer.
    pub start: u32,
    pub commit: u32,
    /// The node that must precede the start of the next segment.
    pub end: u32,
    /// The node that must precede the next commit, if there is another: it follows the readers' starts.
    pub read: Option<u32>,
    /// The same under consistent view, where it need not precede the next writer, but must not follow from it.
    pub unseen: Option<u32>,
}

impl Segment {
    /// The edges that put it before another segment.
    pub fn edges(self, next: Segment) -> impl Iterator<Item = (u32, u32)> + Clone {
        [(self.end, next.start)].into_iter().chain(self.read.map(|read| (read, next.commit)))
    }

    /// Pairs of nodes of which the second must not lead to the first, if it comes before another segment.
    pub fn conditions(self, next: Segment) -> impl Iterator<Item = (u32, u32)> {
        self.edges(next).chain(self.unseen.map(|unseen| (unseen, next.start)))
    }
}

pub(super) struct Polygraph<'a> {
    pub accesses: &'a Accesses,
    /// The distance between the start node of a transaction, which has its number, and its commit node.
    pub commits: u32,
    /// For each node its place in the first guess of the order.
    pub ranks: Vec<u32>,
    /// The edges that hold whatever is chosen.
    pub edges: Vec<(u32, u32, Cause)>,
    pub segments: Vec<Segment>,
    /// For each key its segments that start with a blind write.
    pub blind: Vec<Range<u32>>,
    /// The update of each version, and the readers, as in [`Accesses::slot`].
    updates: Vec<u32>,
    pub readers: Groups,
    /// Whether reads that are overwritten are edges.
    has_snapshots: bool,
    level: &'a Level,
}

impl<'a> Polygraph<'a> {
    /// The error has the transactions of a lost update.
    pub fn of(
        accesses: &'a Accesses,
        level: &'a Level,
        strategy: Strategy,
    ) -> Result<Polygraph<'a>, Vec<u32>> {
        let mut updates = vec![UNKNOWN; accesses.writes.len() + accesses.keys];
        let is_update = |(_, write): &(u32, &Access)| level.keeps_updates && write.seen != UNKNOWN;
        for (version, write) in (0..).zip(&accesses.writes).filter(is_update) {
            let other = std::mem::replace(&mut updates[accesses.slot(write) as usize], version);
            if other != UNKNOWN {
                return Err([other, version, write.seen]
                    .iter()
                    .filter_map(|one| accesses.writer(*one))
                    .collect());
            }
        }
        let count = accesses.count();
        let commits = if level.cycles == Excluded::Nonadjacent { count } else { 0 };
        let (mut ranks, mut timed) = (guess::ranks(&accesses.transactions), accesses.transactions.clone());
        for own in (0..count).filter(|own| level.order == Order::None && accesses.writes_of(*own).is_empty())
        {
            // Nothing depends on it, so it is best placed right after the writes that it read.
            (ranks[own as usize], timed[own as usize].end) = (0, End::Aborted);
        }
        let order = if strategy == Strategy::WritersInOrder { Order::Process } else { level.order };
        let rank = |node: u32| ranks[(node % count) as usize];
        let mut graph = Polygraph {
            accesses,
            commits,
            ranks: (0..count + commits).map(rank).collect(),
            edges: (0..commits).map(|own| (own, own + commits, Cause::Read)).collect(),
            segments: Vec::new(),
            blind: Vec::new(),
            updates,
            readers: accesses.readers(),
            has_snapshots: level.cycles >= Excluded::Nonadjacent,
            level,
        };
        let mut times = Vec::new();
        graph.ranks.resize(time::connect(&timed, order, count + commits, &mut times) as usize, 0);
        let edge =
            |Edge { from, to, .. }, cause| (if from < count { from + commits } else { from }, to, cause);
        graph.edges.extend(times.into_iter().map(|time| edge(time, Cause::Time)));
        graph.edges.extend(accesses.read_from().map(|read| edge(read, Cause::Read)));
        let versions = accesses.by_key(&accesses.writes);
        (0..accesses.keys as u32).for_each(|key| graph.add_key(key, versions.of(key)));
        Ok(graph)
    }

    fn add_key(&mut self, key: u32, versions: &[u32]) {
        let (accesses, first) = (self.accesses, self.segments.len() as u32);
        for version in versions {
            if !self.level.keeps_updates || accesses.writes[*version as usize].seen == UNKNOWN {
                self.add_segment(*version);
            }
        }
        let blind = first..self.segments.len() as u32;
        let initial = accesses.writes.len() as u32 + key;
        if let Some(update) = self.update(initial) {
            self.order_readers(initial, update, Cause::Read);
            self.add_segment(update);
            for next in blind.clone() {
                let edges = self.segments[blind.end as usize].edges(self.segments[next as usize]);
                self.edges.extend(edges.map(|(from, to)| (from, to, Cause::Initial(blind.end))));
            }
        } else if self.has_snapshots
            && let Some(read) = self.after_readers(initial)
        {
            let commits = blind.clone().map(|next| self.segments[next as usize].commit);
            self.edges.extend(commits.map(|to| (read, to, Cause::Read)));
        }
        self.blind.push(blind);
    }

    fn add_segment(&mut self, first: u32) {
        let writer = |version: u32| self.accesses.writes[version as usize].transaction;
        let mut last = first;
        while let Some(update) = self.update(last) {
            self.order_readers(last, update, Cause::Writer(writer(last)));
            last = update;
        }
        let (start, end) = (writer(first), writer(last) + self.commits);
        let (end, read, unseen) = match self.after_readers(last) {
            unseen if !self.has_snapshots => (end, None, unseen),
            // With one node for each transaction, the readers follow the writer anyway.
            Some(read) if self.commits == 0 => (read, None, None),
            read => (end, read, None),
        };
        let commit = start + self.commits;
        let start = if self.level.keeps_updates { start } else { commit };
        self.segments.push(Segment { first, start, commit, end, read, unseen });
    }

    /// Puts the readers of a version before its update.
    fn order_readers(&mut self, slot: u32, update: u32, cause: Cause) {
        let writer = self.accesses.writes[update as usize].transaction;
        let readers = self.readers.of(slot).iter().filter(|reader| self.has_snapshots && **reader != writer);
        self.edges.extend(readers.map(|reader| (*reader, writer + self.commits, cause)));
    }

    /// A node that follows the readers of a version.
    fn after_readers(&mut self, slot: u32) -> Option<u32> {
        match self.readers.of(slot) {
            _ if self.level.cycles < Excluded::Single => None,
            [] => None,
            [reader] => Some(*reader),
            readers => {
                let node = self.ranks.len() as u32;
                self.ranks.push(0);
                self.edges.extend(readers.iter().map(|reader| (*reader, node, Cause::Read)));
                Some(node)
            }
        }
    }

    /// The place of a segment in the first guess.
    pub fn rank(&self, segment: u32) -> u32 {
        self.ranks[self.segments[segment as usize].commit as usize]
    }

    /// The segments that follow each other in the first guess, the earliest first.
    pub fn logged_neighbours(&self) -> Vec<[u32; 2]> {
        let mut pairs = Vec::new();
        for key in &self.blind {
            let mut segments = Vec::from_iter(key.clone());
            segments.order_by_key(|segment| self.rank(*segment));
            pairs.extend(segments.windows(2).map(|pair| [pair[0], pair[1]]));
        }
        pairs.order_by_key(|[_, second]| self.rank(*second));
        pairs
    }

    pub fn update(&self, slot: u32) -> Option<u32> {
        Some(self.updates[slot as usize]).filter(|update| *update != UNKNOWN)
    }

    /// A version and those that follow it in its segment.
    pub fn chain(&self, first: u32) -> impl Iterator<Item = u32> + '_ {
        std::iter::successors(Some(first), |version| self.update(*version))
    }

    /// The transactions that wrote a segment.
    pub fn writers(&self, segment: u32) -> impl Iterator<Item = u32> + '_ {
        self.chain(self.segments[segment as usize].first).filter_map(|version| self.accesses.writer(version))
    }

    /// The transaction of a node, unless that is auxiliary.
    pub fn transaction(&self, node: u32) -> Option<u32> {
        (node < self.accesses.count() + self.commits).then(|| node % self.accesses.count())
    }
}
