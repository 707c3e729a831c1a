//! The main phase of `revisions`.

use super::free_slot;
use super::observed::Observed;
use super::streams::Streams;
use elenchus_core::coordination::{Commit, Key, Op, Range, Reply};
use elenchus_core::generator::{Action, Context, Event, Generator, Next};
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use std::time::Duration;

/// How long before a fault the writes may stop.
const LULL_MAX: Duration = Duration::from_millis(1500);
/// How long after its planned time they resume.
const LULL_AFTER: Duration = Duration::from_millis(50);

pub(super) struct Traffic {
    seen: Observed,
    streams: Streams,
    rng: Rng,
    /// Steady writes would always leave fresh data from which a restarted node can derive its revision. So before
    /// half of the faults there is one last write, and a compaction of everything.
    lull: std::ops::Range<Time>,
}

impl Traffic {
    pub fn new(seen: Observed, seed: Seed) -> Traffic {
        let (streams, rng) = (Streams::new(seed), seed.stream("revisions").rng());
        Traffic { seen, streams, rng, lull: Time::ZERO..Time::ZERO }
    }

    fn request(&mut self, cx: &Context) -> Op {
        let patterns = self.seen.patterns;
        if let Some(fault) = cx.cues.next_fault.filter(|at| self.lull.end <= cx.now && cx.now < *at) {
            let end = fault + LULL_AFTER;
            let is_wanted = patterns.compaction && self.rng.chance(1, 2);
            // Faults that follow each other quickly get shorter lulls.
            let longest = LULL_MAX.min(fault.since(cx.now));
            let start = if is_wanted { fault - self.rng.duration(Duration::ZERO, longest) } else { end };
            self.lull = start..end;
        }
        let may_compact = patterns.compaction && self.seen.head > self.seen.compacted;
        if self.lull.contains(&cx.now) {
            // A delete can fail or find no key, so it is repeated until one is the last write.
            return match self.seen.deleted == self.seen.head {
                false => self.delete(),
                true if may_compact => Op::Compact(self.seen.head),
                true => self.read(),
            };
        }
        match self.rng.below(100) {
            0..45 => self.put(),
            45..60 => self.delete(),
            60..63 if may_compact => {
                let choices = [self.seen.head, self.seen.deleted, self.seen.past(&mut self.rng)];
                Op::Compact((self.seen.compacted + 1).max(*self.rng.pick(&choices)))
            }
            _ => self.read(),
        }
    }

    fn key(&mut self) -> Key {
        self.rng.below(self.seen.patterns.all_keys.end.into()) as Key
    }

    fn put(&mut self) -> Op {
        let (key, count) = (self.key(), self.seen.patterns.all_keys.end);
        let keys = (0..count.min(*self.rng.pick(&[1, 1, 1, 2, 3]))).map(|nth| (key + nth) % count);
        // Most conditions hold unless another client was faster. The others are meant to fail.
        let other = if self.rng.chance(1, 4) { self.key() } else { key };
        Op::Commit(Commit {
            writes: keys.map(|key| (key, Some(self.seen.last_value + 1))).collect(),
            if_revision: self.rng.chance(1, 2).then(|| self.seen.keys.get(&other).copied().unwrap_or(0)),
            read: (self.seen.patterns.txn_reads && self.rng.chance(1, 8)).then(|| self.range()),
        })
    }

    fn delete(&mut self) -> Op {
        let key = self.key();
        let (key, revision) = self.seen.keys.range(key..).next().map_or((key, 0), |(key, at)| (*key, *at));
        let if_revision = (revision > 0 && self.rng.chance(1, 2)).then_some(revision);
        Op::Commit(Commit { writes: vec![(key, None)], if_revision, read: None })
    }

    fn read(&mut self) -> Op {
        Op::ReadRange(self.seen.pages.pop().unwrap_or_else(|| self.range()))
    }

    fn range(&mut self) -> Range {
        let (all, old_reads) = (self.seen.patterns.all_keys, self.seen.patterns.old_reads);
        let range = match self.rng.below(8) {
            0 | 1 => Range::of(self.key()),
            2 if old_reads => Range { limit: Some(all.end.div_ceil(3)), ..all },
            _ => all,
        };
        let is_old = old_reads && self.seen.head > 0 && self.rng.chance(1, 3);
        Range { revision: is_old.then(|| self.seen.past(&mut self.rng)), ..range }
    }
}

impl Generator<Op, Reply> for Traffic {
    fn next(&mut self, cx: &mut Context) -> Next<Op> {
        let random = self.rng.next_u64();
        let watcher = free_slot(cx, 0..self.seen.nodes, random).filter(|_| self.seen.patterns.watches);
        let (slot, op) = match (watcher, free_slot(cx, self.seen.workers.clone(), random)) {
            (Some(slot), worker) if worker.is_none() || self.rng.chance(1, 3) => {
                (slot, self.streams.next(&self.seen, slot, cx.now))
            }
            (_, Some(slot)) => (slot, self.request(cx)),
            _ => return Next::Wait(None),
        };
        Next::Invoke(slot, Action::Client(op))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Op, Reply>) {
        self.seen.update(event);
    }
}
