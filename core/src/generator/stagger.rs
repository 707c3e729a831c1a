//! Actions at random intervals, with a mean rate.

use super::turns::earlier;
use super::{Context, Event, Generator, Next};
use crate::random::{Rng, Seed};
use crate::time::Time;
use std::time::Duration;

/// Delays up to this are always made up for: a timer of the operating system may be some milliseconds late,
/// which at 10,000 operations a second is many intervals.
const CATCH_UP: Duration = Duration::from_millis(20);

/// How far urgent actions may run ahead of the rate. At a low rate, two of them still may.
const AHEAD_MAX: Duration = Duration::from_millis(500);

/// See [`stagger`](super::Compose::stagger).
#[derive(Clone, Debug)]
pub struct Stagger<G> {
    mean: Duration,
    rng: Rng,
    due: Option<Time>,
    /// The intervals that urgent actions have skipped. Later actions make up for them.
    owed: u32,
    child: G,
}

/// The actions of `child`, at random intervals from 0 to twice the mean, which applies to all slots together.
/// The first has no delay. Small delays of the event loop do not add up, since the next interval starts at
/// the planned time. After a stall that is longer than two intervals and than 20 ms, missed actions are not
/// made up for.
pub fn stagger<G>(mean: Duration, seed: Seed, child: G) -> Stagger<G> {
    Stagger { mean, rng: seed.stream("stagger").rng(), due: None, owed: 0, child }
}

impl<O, R, G: Generator<O, R>> Generator<O, R> for Stagger<G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        if let Some(due) = self.due.filter(|&due| cx.now < due) {
            let may_hurry = self.owed < 2 || self.mean.saturating_mul(self.owed) < AHEAD_MAX;
            let urgent = cx.cues.urgent.filter(|_| may_hurry);
            if urgent.is_none_or(|at| cx.now < at) {
                return Next::Wait(earlier(urgent, Some(due)));
            }
            let next = self.child.next(cx);
            self.owed += u32::from(matches!(next, Next::Invoke(..)));
            return if let Next::Wait(until) = next { Next::Wait(earlier(until, Some(due))) } else { next };
        }
        let next = self.child.next(cx);
        if matches!(next, Next::Invoke(..)) {
            let widest = self.mean.saturating_mul(2);
            let stall = widest.max(CATCH_UP);
            let planned = self.due.filter(|&due| cx.now.since(due) <= stall).unwrap_or(cx.now);
            // Paying gradually avoids a pause after each burst.
            let paid = self.owed.div_ceil(8);
            self.owed -= paid;
            self.due =
                Some(planned + self.rng.duration(Duration::ZERO, widest) + self.mean.saturating_mul(paid));
        }
        next
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        self.child.update(cx, event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::testing::*;
    use crate::generator::*;

    #[test]
    fn the_rate_applies_to_all_slots_together() {
        for slots in [1, 20] {
            let staggered = quick(slots, repeat("a").stagger(ns(1000), Seed(7)).limit(2000));
            let last = staggered.last().expect("2000 operations").0;
            assert!((1_900_000..2_100_000).contains(&last), "{last} ns with {slots} slots");
            assert_eq!(staggered[0].0, 0, "the first has no delay");
            assert!(staggered.windows(2).all(|two| two[1].0 - two[0].0 <= 2000));
        }
    }

    #[test]
    fn urgent_actions_go_at_once_in_bounded_bursts_and_keep_the_rate() {
        for (mean, burst) in [(Duration::from_millis(10), 51), (Duration::from_secs(1), 3)] {
            let (mut cx, mut staggered) = (Context::new(1), repeat("a").stagger(mean, Seed(1)));
            cx.cues.urgent = Some(Time::ZERO);
            let mut times = Vec::new();
            while times.len() < 2000 {
                match Generator::<&str, ()>::next(&mut staggered, &mut cx) {
                    Next::Wait(until) => cx.now = until.expect("the next one is due some time"),
                    _ => times.push(cx.now),
                }
            }
            assert_eq!(times.iter().filter(|time| **time == Time::ZERO).count(), burst);
            assert!((mean * 1850..mean * 2100).contains(&cx.now.since(Time::ZERO)), "{}", cx.now);
        }
    }

    #[test]
    fn the_seed_determines_the_intervals() {
        let times = |seed| whens(&quick(2, repeat("a").stagger(ns(1000), Seed(seed)).limit(9)));
        assert_eq!(times(1), times(1));
        assert_ne!(times(1), times(2));
    }

    #[test]
    fn small_delays_are_made_up_for_and_stalls_are_not() {
        let mut cx = Context::new(9);
        let mut staggered = repeat("a").stagger(ns(1000), Seed(1));
        let mut ask = |now| {
            cx.now = Time(now);
            Generator::<&str, ()>::next(&mut staggered, &mut cx)
        };
        assert!(matches!(ask(0), Next::Invoke(..)));
        let Next::Wait(Some(due)) = ask(0) else { panic!("one at a time") };
        assert!(matches!(ask(due.0 + 5), Next::Invoke(..)), "5 ns late");
        let Next::Wait(Some(next)) = ask(due.0 + 5) else { panic!("one at a time") };
        assert!(next.0 - due.0 <= 2000, "the interval starts at the planned time");
        assert!(matches!(ask(100_000_000), Next::Invoke(..)));
        assert!(matches!(ask(100_000_000), Next::Wait(Some(_))), "no burst after a stall");
    }
}
