//! Both phases of `lease`. Any client renews any lease, so that it is kept alive through whichever node answers.

use super::{RETRY_PAUSE, free_slot};
use crate::traffic::writers;
use elenchus_core::coordination::{Key, Lease, Op, Reply};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, SlotSet, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::random::Rng;
use elenchus_core::time::Time;
use elenchus_core::workload::Shape;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The most leases that are renewed, and that are waiting to expire. With more, each would be read too rarely.
const HELD_MAX: usize = 6;
const EXPIRING_MAX: usize = 4;
/// A lease is held for up to so many TTLs.
const HOLD_MAX: u32 = 8;
/// How many of the leases that have ended are still read.
const ENDED_MAX: usize = 32;

struct Held {
    lease: Lease,
    ttl: Duration,
    renew: Time,
    until: Time,
}

pub(super) struct Traffic {
    rng: Rng,
    ttl: Duration,
    next_key: Key,
    held: Vec<Held>,
    expiring: Vec<Lease>,
    ended: VecDeque<Lease>,
    /// The other slots only read, so that an isolated node is still asked when its writes are blocked.
    writers: SlotSet,
    nodes: u32,
    /// A new lease, with the first slot of each node that is to read it. A replica that lags does not have it yet.
    unread: Vec<(Slot, Lease)>,
}

impl Traffic {
    pub fn new(ttl: Duration, shape: &Shape) -> Traffic {
        let (next_key, held, expiring, ended, unread) = Default::default();
        let (rng, writers) = (shape.seed.stream("leases").rng(), writers(shape, true));
        let nodes = shape.nodes.min(shape.concurrency);
        Traffic { rng, ttl, next_key, held, expiring, ended, writers, nodes, unread }
    }

    /// A renewal or revocation that is due.
    fn due(&mut self, now: Time) -> Option<Op> {
        if let Some(at) = self.held.iter().position(|held| held.until <= now) {
            let Held { lease, until, .. } = self.held.swap_remove(at);
            // Those that were renewed are the more interesting ones to watch expire.
            if self.expiring.len() >= if until == Time::ZERO { 1 } else { EXPIRING_MAX } {
                return Some(Op::Revoke(lease));
            }
            self.expiring.push(lease);
        }
        let held = self.held.iter_mut().filter(|held| held.renew <= now).min_by_key(|held| held.renew)?;
        held.renew = now + self.rng.duration(held.ttl / 10, held.ttl / 3);
        Some(Op::Renew(held.lease.clone()))
    }

    fn read_or_grant(&mut self) -> Op {
        let random = self.rng.next_u64() as usize;
        let any = |count: usize| random % count.max(1);
        let lease = match self.rng.below(8) {
            0..3 => self.held.get(any(self.held.len())).map(|held| &held.lease),
            3..6 => self.expiring.get(any(self.expiring.len())),
            // A holder that was paused renews too late.
            6 if !self.ended.is_empty() && self.rng.chance(1, 4) => {
                return Op::Renew(self.ended[any(self.ended.len())].clone());
            }
            6 => self.ended.get(any(self.ended.len())),
            _ => None,
        };
        lease.cloned().map(Op::ReadLease).unwrap_or_else(|| {
            self.next_key += 2;
            let ttl_ms = (self.ttl.as_millis() as u64).saturating_mul(self.rng.between(1, 2));
            Op::Grant(Lease { keys: vec![self.next_key - 2, self.next_key - 1], ttl_ms, id: String::new() })
        })
    }

    fn end(&mut self, lease: &Lease) {
        self.held.retain(|held| held.lease != *lease);
        self.expiring.retain(|other| other != lease);
        if !self.ended.contains(lease) {
            self.ended.push_front(lease.clone());
            self.ended.truncate(ENDED_MAX);
        }
    }
}

impl Generator<Op, Reply> for Traffic {
    fn next(&mut self, cx: &mut Context) -> Next<Op> {
        let Some(slot) = cx.pick() else { return Next::Wait(None) };
        while let Some((slot, lease)) = self.unread.pop() {
            if cx.is_free(slot) {
                return Next::Invoke(slot, Action::Client(Op::ReadLease(lease)));
            }
        }
        let Some(writer) = cx.within(&self.writers, false, |cx| cx.pick()) else {
            let live = Vec::from_iter(self.held.iter().map(|held| &held.lease).chain(&self.expiring));
            if live.is_empty() {
                return Next::Wait(None);
            }
            return Next::Invoke(slot, Action::Client(Op::ReadLease((*self.rng.pick(&live)).clone())));
        };
        // At a low rate, renewals alone would use it up.
        let due = if self.rng.chance(2, 3) { self.due(cx.now) } else { None };
        let op = due.unwrap_or_else(|| self.read_or_grant());
        Next::Invoke(if matches!(op, Op::ReadLease(_)) { slot } else { writer }, Action::Client(op))
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Op, Reply>) {
        match &event.what {
            What::Done(Op::Grant(lease), Outcome::Ok(Reply::Granted(granted))) => {
                let ttl = Duration::from_millis(granted.ttl_ms.min(lease.ttl_ms));
                let hold = self.rng.duration(Duration::ZERO, ttl.saturating_mul(HOLD_MAX));
                let until = if self.held.len() < HELD_MAX { cx.now + hold } else { Time::ZERO };
                let lease = Lease { id: granted.id.clone(), ..lease.clone() };
                if self.rng.chance(1, 2) {
                    self.unread = (0..self.nodes).map(|node| (Slot(node), lease.clone())).collect();
                }
                self.held.push(Held { lease, ttl, renew: cx.now + ttl / 4, until });
            }
            What::Done(Op::ReadLease(lease), Outcome::Ok(Reply::Keys(keys))) if keys.is_empty() => {
                self.end(lease)
            }
            What::Done(Op::Revoke(lease), _) => self.end(lease),
            _ => {}
        }
    }
}

/// Reads each lease until it is gone, and at least one on each node.
pub(super) struct End {
    /// The leases that were not seen to vanish, and when each is next read.
    remaining: BTreeMap<Key, (Lease, Time)>,
    last: Option<Lease>,
    /// The first slot of each node that has not answered, and when it is next tried.
    silent: BTreeMap<Slot, Time>,
    reads: u64,
}

impl End {
    pub fn new(shape: &Shape) -> End {
        let silent = (0..shape.nodes.min(shape.concurrency)).map(|node| (Slot(node), Time::ZERO)).collect();
        End { remaining: BTreeMap::new(), last: None, silent, reads: 0 }
    }
}

impl Generator<Op, Reply> for End {
    fn next(&mut self, cx: &mut Context) -> Next<Op> {
        let Some(last) = self.last.as_ref().filter(|_| self.remaining.len() + self.silent.len() > 0) else {
            return Next::Done;
        };
        let node = self.silent.iter_mut().find(|(slot, due)| **due <= cx.now && cx.is_free(**slot));
        let lease = self.remaining.values_mut().find(|(_, due)| *due <= cx.now);
        let (slot, lease, due) = match (node, lease, free_slot(cx, 0..cx.concurrency(), self.reads)) {
            (Some((slot, due)), ..) => (*slot, last, due),
            (_, Some((lease, due)), Some(slot)) => (slot, &*lease, due),
            _ => return Next::Wait(Some(cx.now + RETRY_PAUSE)),
        };
        (*due, self.reads) = (cx.now + 4 * RETRY_PAUSE, self.reads + 1);
        Next::Invoke(slot, Action::Client(Op::ReadLease(lease.clone())))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Op, Reply>) {
        match &event.what {
            What::Done(Op::Grant(lease), outcome) => {
                let id = if let Outcome::Ok(Reply::Granted(granted)) = outcome { &granted.id } else { "" };
                let lease = self.last.insert(Lease { id: id.into(), ..lease.clone() });
                self.remaining.extend(outcome.is_ok().then(|| (lease.keys[0], (lease.clone(), Time::ZERO))));
            }
            What::Done(Op::ReadLease(lease), Outcome::Ok(Reply::Keys(keys))) => {
                self.silent.retain(|slot, _| self.reads == 0 || *slot != event.slot);
                if keys.is_empty() {
                    self.remaining.remove(&lease.keys[0]);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    #[test]
    fn every_node_is_read_while_all_writes_are_blocked() {
        let ttl = Duration::from_secs(2);
        let mut traffic = Traffic::new(ttl, &Shape { seed: Seed(1), concurrency: 6, nodes: 3 });
        let lease = Lease { keys: vec![0, 1], ttl_ms: 2000, id: "held".into() };
        traffic.held.push(Held { lease, ttl, renew: Time::ZERO, until: Time::MAX });
        let (mut cx, mut nodes) = (Context::new(6), Vec::new());
        for _ in 0..200 {
            let Next::Invoke(slot, Action::Client(op)) = traffic.next(&mut cx) else {
                panic!("no client is left to read");
            };
            cx.occupy(slot);
            if let Op::ReadLease(_) = op {
                cx.release(slot, false);
                nodes.push(slot.0 % 3);
            }
        }
        assert!((0..3).all(|node| nodes[nodes.len() - 50..].contains(&node)), "{nodes:?}");
    }
}
