//! Limits the time of a generator.

use super::turns::earlier;
use super::{Context, Event, Generator, Next};
use crate::time::Time;
use std::time::Duration;

/// See [`time_limit`](super::Compose::time_limit).
#[derive(Clone, Debug)]
pub struct TimeLimit<G> {
    duration: Duration,
    cutoff: Option<Time>,
    child: G,
}

/// The actions of `child` in the first `duration`. The time begins with its first action or its first wait
/// for a time, and not while it waits for free slots. Operations that are open at the end stay open.
pub fn time_limit<G>(duration: Duration, child: G) -> TimeLimit<G> {
    TimeLimit { duration, cutoff: None, child }
}

impl<O, R, G: Generator<O, R>> Generator<O, R> for TimeLimit<G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        if self.cutoff.is_some_and(|cutoff| cx.now >= cutoff) || self.duration.is_zero() {
            return Next::Done;
        }
        let next = self.child.next(cx);
        if self.cutoff.is_none() && matches!(next, Next::Invoke(..) | Next::Wait(Some(_))) {
            self.cutoff = Some(cx.now + self.duration);
        }
        match next {
            Next::Wait(until) => Next::Wait(earlier(until, self.cutoff)),
            next => next,
        }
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

    use crate::process::Process;

    #[test]
    fn no_operation_begins_after_the_time_limit() {
        assert_eq!(quick(1, repeat("a").time_limit(ns(25))), [(0, 0, "a"), (10, 0, "a"), (20, 0, "a")]);
        assert_eq!(quick(1, repeat("a").time_limit(ns(20))).len(), 2, "the end is not part of the interval");
        assert_eq!(quick(1, repeat("a").time_limit(Duration::ZERO)), []);
    }

    #[test]
    fn the_time_limit_ends_a_wait_for_a_time() {
        let long = sequence(vec![repeat("a").limit(1).boxed(), sleep(ns(1000)).boxed(), repeat("b").boxed()]);
        let run = ended(1, long.time_limit(ns(40)), &mut simulate::Quick);
        assert_eq!((lines(&run), run.ended.0), (vec![(0, 0, "a")], 40));
    }

    #[test]
    fn the_time_limit_ends_a_wait_for_a_slot() {
        let run = ended(1, repeat("a").time_limit(ns(15)), &mut simulate::Perfect(ns(1000)));
        assert_eq!((lines(&run).len(), run.ended.0), (1, 15));
        assert_eq!(run.events.last().map(|event| event.time.0), Some(1000), "open operations may end later");
    }

    #[test]
    fn the_time_does_not_begin_during_a_wait_for_free_slots() {
        let second = repeat("b").synchronize().time_limit(ns(50));
        let both = sequence(vec![repeat("a").limit(1).boxed(), second.boxed()]);
        assert_eq!(perfect(1, 30, both), [(0, 0, "a"), (30, 0, "b"), (60, 0, "b")]);
    }

    #[test]
    fn the_time_continues_after_operations_in_doubt() {
        let processes: Vec<_> =
            in_doubt(1, repeat("a").time_limit(ns(35))).iter().map(|l| Process(l.1)).collect();
        assert_eq!(processes, [0, 1, 2, 3].map(Process));
    }
}
