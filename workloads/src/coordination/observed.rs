//! What the clients of `revisions` know about the store. It follows from events alone, so that the final phase can
//! continue the streams of the main phase.

use super::patterns::Patterns;
use elenchus_core::coordination::{Key, Message, Op, Open, Poll, Range, Reply, Revision, Snapshot};
use elenchus_core::generator::{Event, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::random::Rng;
use elenchus_core::workload::Shape;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The stream that is resumed whenever it breaks.
pub(super) const LASTING: u32 = 0;
const POLL_WAIT: Duration = Duration::from_millis(100);
const POLL_MESSAGES_MAX: usize = 1000;
/// How far reads and watches reach into the past.
const PAST_MAX: u64 = 32;

pub(super) struct Observed {
    pub patterns: Patterns,
    /// The number of nodes with a client. The slots below it hold their streams.
    pub nodes: u32,
    /// The slots for other requests. A timeout closes a client's streams, so these are separate if possible.
    pub workers: std::ops::Range<u32>,
    pub head: Revision,
    pub compacted: Revision,
    /// The revisions of the last delete and of the last complete list.
    pub deleted: Revision,
    pub listed: Option<Revision>,
    /// The revision of each key that exists.
    pub keys: BTreeMap<Key, Revision>,
    /// The next pages of lists that have begun.
    pub pages: Vec<Range>,
    pub last_value: i64,
    pub open: BTreeSet<(Slot, u32)>,
    /// Where the lasting watch of each slot continues.
    pub resume: BTreeMap<Slot, Revision>,
}

impl Observed {
    pub fn new(patterns: Patterns, &Shape { nodes, concurrency, .. }: &Shape) -> Observed {
        let workers = if patterns.watches && concurrency >= 2 * nodes { nodes } else { 0 }..concurrency;
        let (head, compacted, deleted, listed, keys, pages, last_value, open, resume) = Default::default();
        let nodes = nodes.min(concurrency);
        Observed {
            patterns,
            nodes,
            workers,
            head,
            compacted,
            deleted,
            listed,
            keys,
            pages,
            last_value,
            open,
            resume,
        }
    }

    /// A revision that exists or did; in half of the cases at the edge of the last compaction.
    pub fn past(&self, rng: &mut Rng) -> Revision {
        let revision = match self.compacted > 0 && rng.chance(1, 2) {
            true => self.compacted + rng.pick(&[-8, -1, 0, 0, 1]),
            false => self.head - rng.below(PAST_MAX) as i64,
        };
        revision.min(self.head).max(1)
    }

    pub fn open_stream(&self, stream: u32, watches: Vec<Revision>) -> Op {
        Op::OpenStream(Open { stream, watches, wait_ms: (self.patterns.timeout / 2).as_millis() as u64 })
    }

    pub fn poll(&self, stream: u32, progress: bool) -> Op {
        let wait_ms = POLL_WAIT.min(self.patterns.timeout / 2).as_millis() as u64;
        Op::PollStream(Poll {
            stream,
            progress: progress && self.patterns.progress,
            limit: POLL_MESSAGES_MAX,
            wait_ms,
        })
    }

    pub fn update(&mut self, &Event { slot, ref what, .. }: &Event<Op, Reply>) {
        match what {
            What::Invoked(Op::Commit(commit)) => {
                self.last_value = commit.writes[0].1.unwrap_or(self.last_value)
            }
            What::Invoked(Op::OpenStream(open)) => _ = self.open.remove(&(slot, open.stream)),
            What::Done(_, Outcome::Info(_)) => self.open.retain(|(owner, _)| *owner != slot),
            What::Done(op, Outcome::Ok(Reply::Snapshot(reply))) => self.learn(op, reply),
            What::Done(Op::Compact(revision), Outcome::Ok(_)) => {
                self.compacted = self.compacted.max(*revision)
            }
            What::Done(Op::OpenStream(open), Outcome::Ok(_)) => {
                self.open.insert((slot, open.stream));
                self.resume.extend((open.stream == LASTING).then(|| (slot, open.watches[0])));
            }
            What::Done(Op::PollStream(poll), Outcome::Ok(Reply::Messages(messages))) => {
                messages.iter().for_each(|message| self.receive(slot, poll.stream, message));
            }
            _ => {}
        }
    }

    fn receive(&mut self, slot: Slot, stream: u32, message: &Message) {
        match (stream, message) {
            (_, Message::Closed(_)) => _ = self.open.remove(&(slot, stream)),
            (LASTING, Message::Events { watch: 0, changes }) => {
                self.resume.extend(changes.last().map(|last| (slot, last.revision + 1)));
            }
            (LASTING, Message::Compacted { watch: 0, .. }) => {
                self.open.remove(&(slot, stream));
                self.resume.remove(&slot);
            }
            _ => {}
        }
    }

    fn learn(&mut self, op: &Op, reply: &Snapshot) {
        self.head = self.head.max(reply.revision);
        match op {
            Op::Commit(commit) if reply.applied && !commit.is_delete() => {
                self.keys.extend(commit.writes.iter().map(|(key, _)| (*key, reply.revision)));
            }
            Op::Commit(commit) => {
                self.keys.remove(&commit.key());
                let found = reply.entries.first().filter(|entry| entry.revision > 0);
                self.keys.extend(found.map(|entry| (commit.key(), entry.revision)));
                self.deleted = if reply.applied { reply.revision } else { self.deleted };
            }
            Op::ReadRange(range) => {
                let revision = range.revision.or(Some(reply.revision.max(1)));
                match range.next_page(&reply.entries) {
                    Some(start) if start > range.start => {
                        self.pages.push(Range { start, revision, ..*range })
                    }
                    _ if *range == self.patterns.all_keys => self.listed = Some(reply.revision),
                    _ => {}
                }
            }
            _ => {}
        }
    }
}
