//! The mode `freeze`: a pause that begins when a thread reaches a point, and after which that thread resumes last.
//!
//! It then acts on what it knew before the pause, while the others have already heard of a new leader.

use super::holds::SKIPPED_CALLS_MAX;
use super::tracer::{Arrival, Point, Tracer};
use super::{Fault, TICK};
use elenchus_core::random::Rng;
use std::time::{Duration, Instant};

/// How long the process is watched to see which functions run, and then how long each choice gets to run again.
const WATCH: Duration = Duration::from_millis(100);
const CHOICES_MAX: usize = 10;

pub(super) fn run(tracer: &mut Tracer<'_>, fault: &Fault, rng: &mut Rng) {
    let mut arrival = at_function(tracer, rng);
    if arrival.is_none() && fault.holds.functions.is_none() {
        arrival = after_call(tracer, rng);
    }
    let Some(Arrival { thread, point }) = arrival else { return };
    tracer.freeze();
    tracer.breakpoints.remove_all();
    // The other threads need some time to learn what has changed.
    let longest = Duration::from_millis(fault.holds.ms());
    let lag = rng.duration(longest / 5, longest);
    fault.record(&tracer.describe(point), lag);
    while !tracer.is_over() {
        tracer.step(Instant::now() + TICK);
    }

    tracer.thaw_except(thread);
    let until = Instant::now() + lag;
    while Instant::now() < until {
        if let Some(other) = tracer.step(until) {
            tracer.release(other.thread);
        }
    }
}

/// Each function that runs is equally likely, however seldom it is called.
fn at_function(tracer: &mut Tracer<'_>, rng: &mut Rng) -> Option<Arrival> {
    tracer.breakpoints.set_all();
    let until = Instant::now() + WATCH;
    let mut running = Vec::new();
    while let Some(Arrival { thread, point }) = tracer.next_arrival(until) {
        if let Point::Function(site) = point {
            running.push(site);
        }
        tracer.release(thread);
    }
    tracer.breakpoints.remove_all();
    rng.shuffle(&mut running);
    running.into_iter().take(CHOICES_MAX).find_map(|site| {
        tracer.breakpoints.set(site);
        tracer.next_arrival(Instant::now() + WATCH)
    })
}

fn after_call(tracer: &mut Tracer<'_>, rng: &mut Rng) -> Option<Arrival> {
    tracer.watch_calls(true);
    for _ in 0..rng.between(0, SKIPPED_CALLS_MAX) {
        let Some(skipped) = tracer.next_arrival(Instant::now() + WATCH) else { break };
        tracer.release(skipped.thread);
    }
    let arrival = tracer.next_arrival(Instant::now() + 5 * WATCH);
    tracer.watch_calls(false);
    arrival
}
