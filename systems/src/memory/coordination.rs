//! A correct store with revisions, watches and leases, which takes the liberties that etcd's guarantees allow.
//!
//! Each stream is served by a replica that lags. Streams break, revisions are skipped, leases expire late, replies
//! get lost, and a request without a reply may take effect much later. It does no IO and reads no clock.

use elenchus_core::coordination::{
    Change, Commit, Granted, Key, Message, Op, Poll, Range, Reply, Revision, Snapshot,
};
use elenchus_core::outcome::Outcome;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use std::collections::BTreeMap;
use std::time::Duration;

const LAG_MAX: Duration = Duration::from_millis(200);
/// One in so many requests has each kind of bad luck.
const ODDS: u64 = 100;
/// The most revisions in one message, as in etcd.
const BATCH_MAX: Revision = 1_000;

/// The keys with their revisions, the leases and the streams.
pub struct Store {
    rng: Rng,
    head: Revision,
    compacted: Revision,
    log: Vec<(Time, Change)>,
    keys: BTreeMap<Key, Vec<Change>>,
    /// By client and number.
    streams: BTreeMap<(u64, u32), Stream>,
    /// When each lease expires.
    leases: BTreeMap<Vec<Key>, Time>,
    delayed: Option<(Time, Op)>,
}

struct Stream {
    lag: Duration,
    /// The next revision of each watch that has not ended.
    watches: BTreeMap<usize, Revision>,
    unread: Vec<Message>,
}

impl Store {
    /// An empty store.
    pub fn new(seed: Seed) -> Store {
        let (head, compacted, log, keys, streams, leases, delayed) = Default::default();
        Store {
            rng: seed.stream("revisions-store").rng(),
            head,
            compacted,
            log,
            keys,
            streams,
            leases,
            delayed,
        }
    }

    /// Closes the streams of this client.
    pub fn disconnect(&mut self, client: u64) {
        self.streams.retain(|(owner, _), _| *owner != client);
    }

    /// Executes one request of this client.
    pub fn execute(&mut self, now: Time, client: u64, op: &Op) -> Outcome<Reply> {
        self.leases.retain(|_, expiry| now < *expiry);
        if let Some((_, late)) = self.delayed.take_if(|(due, _)| *due <= now) {
            _ = self.apply(now, client, &late);
        }
        let is_of_stream = matches!(op, Op::OpenStream(_) | Op::PollStream(_));
        match self.rng.below(ODDS) {
            0 if !is_of_stream => {
                self.delayed = Some((now + self.rng.duration(Duration::ZERO, 5 * LAG_MAX), op.clone()))
            }
            1 if !is_of_stream => _ = self.apply(now, client, op),
            _ => return self.apply(now, client, op).map_or_else(Outcome::not_done, Outcome::Ok),
        }
        Outcome::info("the reply was lost")
    }

    /// Executes a request at once, and never loses its reply.
    pub fn apply(&mut self, now: Time, client: u64, op: &Op) -> Result<Reply, &'static str> {
        let lag = self.rng.duration(Duration::ZERO, LAG_MAX);
        let expiry = |ttl_ms| now + Duration::from_millis(ttl_ms) + lag;
        Ok(match op {
            Op::Commit(commit) => Reply::Snapshot(self.commit(now, commit)?),
            Op::ReadRange(range) => Reply::Snapshot(self.read(range)?),
            Op::Compact(revision) => {
                self.compacted = self.available(*revision)?;
                Reply::Done
            }
            Op::OpenStream(open) => {
                let revision = replicated(&self.log, now, lag).last().map_or(0, |(_, last)| last.revision);
                let starts = open.watches.iter().map(|start| if *start > 0 { *start } else { revision + 1 });
                let unread = (0..starts.len()).map(|watch| Message::Created { watch, revision }).collect();
                self.streams.insert(
                    (client, open.stream),
                    Stream { lag, watches: starts.enumerate().collect(), unread },
                );
                Reply::Done
            }
            Op::PollStream(poll) => Reply::Messages(self.poll(now, client, poll)),
            Op::Grant(lease) => {
                self.leases.insert(lease.keys.clone(), expiry(lease.ttl_ms));
                Reply::Granted(Granted { id: format!("{:?}", lease.keys), ttl_ms: lease.ttl_ms })
            }
            Op::Renew(lease) => {
                *self.leases.get_mut(&lease.keys).ok_or("the lease has ended")? = expiry(lease.ttl_ms);
                Reply::Renewed(lease.ttl_ms)
            }
            Op::Revoke(lease) => {
                self.leases.remove(&lease.keys).map(|_| Reply::Done).ok_or("the lease has ended")?
            }
            Op::ReadLease(lease) if self.leases.contains_key(&lease.keys) => Reply::Keys(lease.keys.clone()),
            Op::ReadLease(_) => Reply::Keys(Vec::new()),
        })
    }

    fn available(&self, revision: Revision) -> Result<Revision, &'static str> {
        let is_available = (self.compacted..=self.head).contains(&revision);
        is_available.then_some(revision).ok_or("the revision was compacted, or is in the future")
    }

    fn read(&self, range: &Range) -> Result<Snapshot, &'static str> {
        let at = self.available(range.revision.unwrap_or(self.head))?;
        let version = |(_, all): (_, &Vec<Change>)| all.iter().rfind(|change| change.revision <= at).copied();
        let puts =
            self.keys.range(range.start..range.end).filter_map(version).filter(|it| it.value.is_some());
        let entries = puts.take(range.limit.map_or(usize::MAX, |limit| limit as usize)).collect();
        Ok(Snapshot { revision: self.head, applied: false, entries })
    }

    fn commit(&mut self, now: Time, commit: &Commit) -> Result<Snapshot, &'static str> {
        let current = self.read(&Range::of(commit.key()))?;
        let found = current.entries.first().map_or(0, |entry| entry.revision);
        if commit.if_revision.is_some_and(|expected| expected != found) || commit.is_delete() && found == 0 {
            return Ok(current);
        }
        let entries = self.read(&commit.read.unwrap_or_default())?.entries;
        self.head += 1 + i64::from(self.rng.chance(1, ODDS));
        for &(key, value) in &commit.writes {
            let change = Change { key, value, revision: self.head };
            self.keys.entry(key).or_default().push(change);
            self.log.push((now, change));
        }
        Ok(Snapshot { revision: self.head, applied: true, entries })
    }

    fn poll(&mut self, now: Time, client: u64, poll: &Poll) -> Vec<Message> {
        let Some(mut stream) =
            self.streams.remove(&(client, poll.stream)).filter(|_| !self.rng.chance(1, ODDS))
        else {
            return vec![Message::Closed("the connection was lost".into())];
        };
        let Stream { lag, watches, unread } = &mut stream;
        let log = replicated(&self.log, now, *lag);
        let head = log.last().map_or(0, |(_, last)| last.revision);
        watches.retain(|&watch, next| {
            if *next < self.compacted && self.compacted <= head {
                unread.push(Message::Compacted { watch, revision: self.compacted });
                return false;
            }
            let end = (head + 1).clamp(*next, *next + BATCH_MAX);
            let position = |revision| log.partition_point(|(_, change)| change.revision < revision);
            let new = &log[position(*next)..position(end)];
            unread.extend(
                new.first().map(|_| Message::Events { watch, changes: new.iter().map(|it| it.1).collect() }),
            );
            *next = end;
            true
        });
        let has_caught_up = watches.values().all(|next| *next > head);
        unread.extend((poll.progress && has_caught_up).then_some(Message::Progress(head)));
        let messages = unread.drain(..unread.len().min(poll.limit)).collect();
        self.streams.insert((client, poll.stream), stream);
        messages
    }
}

/// The part of the log that a replica has.
fn replicated(log: &[(Time, Change)], now: Time, lag: Duration) -> &[(Time, Change)] {
    &log[..log.partition_point(|(at, _)| *at + lag <= now)]
}
