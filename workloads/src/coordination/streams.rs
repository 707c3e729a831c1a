//! The two streams on each node. One lasts, like an informer of Kubernetes: it starts after a list, resumes after a
//! break, and starts after a new list if its revision was compacted. The other is replaced all the time.

use super::observed::{LASTING, Observed};
use elenchus_core::coordination::{Op, Revision};
use elenchus_core::process::Slot;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use std::collections::BTreeMap;
use std::time::Duration;

const BRIEF: u32 = 1;
/// The longest time between two slow streams, each of which costs the server seconds of CPU time.
const SLOW_INTERVAL: Duration = Duration::from_secs(30);
/// The longest time for which a slow stream is not read at all.
const UNREAD_MAX: Duration = Duration::from_secs(3);

pub(super) struct Streams {
    rng: Rng,
    /// When the brief stream of each slot is first polled, and how many polls it has left.
    brief: BTreeMap<Slot, (Time, u64)>,
    next_slow: Time,
}

impl Streams {
    pub fn new(seed: Seed) -> Streams {
        let mut rng = seed.stream("streams").rng();
        let next_slow = rng.duration(UNREAD_MAX / 3, SLOW_INTERVAL / 3).into();
        Streams { rng, brief: BTreeMap::new(), next_slow }
    }

    pub fn next(&mut self, seen: &Observed, slot: Slot, now: Time) -> Op {
        if !seen.open.contains(&(slot, LASTING)) {
            let start = seen.resume.get(&slot).copied().unwrap_or(seen.listed.map_or(0, |list| list + 1));
            return seen.open_stream(LASTING, vec![start, seen.head + (1 << self.rng.between(4, 16))]);
        }
        let progress = self.rng.chance(1, 4);
        match self.brief.get_mut(&slot).filter(|_| seen.open.contains(&(slot, BRIEF))) {
            Some((first, _)) if now < *first || self.rng.chance(1, 3) => seen.poll(LASTING, progress),
            Some((_, left @ 1..)) => {
                *left -= 1;
                seen.poll(BRIEF, progress)
            }
            _ => self.open_brief(seen, slot, now),
        }
    }

    fn open_brief(&mut self, seen: &Observed, slot: Slot, now: Time) -> Op {
        let rng = &mut self.rng;
        // Only many watches produce enough messages to fill the buffers between the store and its client.
        let (count, first, polls) = if self.next_slow <= now {
            self.next_slow = now + rng.duration(SLOW_INTERVAL / 3, SLOW_INTERVAL);
            (1 << rng.between(4, 9), now + rng.duration(Duration::ZERO, UNREAD_MAX), 12)
        } else {
            (rng.between(1, 3), now, rng.between(2, 5))
        };
        self.brief.insert(slot, (first, polls));
        // Clients that resume together share their revision.
        let starts = Vec::from_iter((0..rng.between(1, 3)).map(|_| start(seen, rng)));
        seen.open_stream(BRIEF, starts.into_iter().cycle().take(count as usize).collect())
    }
}

fn start(seen: &Observed, rng: &mut Rng) -> Revision {
    match rng.below(6) {
        _ if seen.head == 0 => 0,
        0 => 0,
        1 => seen.head + rng.between(1, 8) as i64,
        _ => seen.past(rng),
    }
}
