//! The mode `hold`: one thread at a time waits while the others run.
//!
//! Races in busy code happen without help, so rare functions come first. All functions get a breakpoint, and those
//! that take a while to reach it are rare. The time that they leave unused goes to busy functions and system calls.

use super::Fault;
use super::tracer::{Arrival, Point, Tracer};
use elenchus_core::random::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// After this time, another process of the node may get a turn.
const ROUND: Duration = Duration::from_secs(5);
/// A function is rare if it has not run for this long.
const RARE: Duration = Duration::from_millis(200);
/// A thread is held for one part in so many of the time, which bounds the loss of throughput.
const DUTY: u32 = 10;
/// How far rare functions may run ahead of that share.
const OVERDRAFT: Duration = Duration::from_secs(1);
/// Rare functions run in bursts. About so many of each are held, so that its end has a chance too.
const HOLDS_PER_BURST: u64 = 4;
/// How often breakpoints are set again.
const AIM_INTERVAL: Duration = Duration::from_millis(30);
/// Up to so many calls pass before one is held. Otherwise it would always be the first of a request.
pub(super) const SKIPPED_CALLS_MAX: u64 = 7;

struct Holder<'h, 't> {
    tracer: &'h mut Tracer<'t>,
    fault: &'h Fault,
    rng: &'h mut Rng,
    began: Instant,
    /// The thread that is held, and until when.
    held: Option<(i32, Instant)>,
    /// When the holds so far are within their share again.
    next_turn: Instant,
    /// When each breakpoint was set for a second time.
    set_again: BTreeMap<usize, Instant>,
    rare: BTreeSet<usize>,
    /// The functions whose breakpoints have fired.
    fired_rare: Vec<usize>,
    fired_busy: Vec<usize>,
    calls_to_skip: u64,
}

pub(super) fn run(tracer: &mut Tracer<'_>, fault: &Fault, rng: &mut Rng) {
    tracer.breakpoints.set_all();
    let began = Instant::now();
    let mut holder = Holder {
        tracer,
        fault,
        rng,
        began,
        held: None,
        next_turn: began,
        set_again: BTreeMap::new(),
        rare: BTreeSet::new(),
        fired_rare: Vec::new(),
        fired_busy: Vec::new(),
        calls_to_skip: 0,
    };
    while !holder.tracer.is_over() && (began.elapsed() < ROUND || Instant::now() < holder.next_turn) {
        holder.follow(Instant::now() + AIM_INTERVAL);
        holder.aim();
    }
}

impl Holder<'_, '_> {
    /// Handles arrivals until this time, or until the end of a hold that begins before it.
    fn follow(&mut self, until: Instant) {
        while let Some(arrival) = self.tracer.next_arrival(self.held.map_or(until, |(_, end)| end)) {
            if self.is_wanted(arrival.point) && self.held.is_none() && self.began.elapsed() < ROUND {
                self.hold(arrival);
            } else {
                self.tracer.release(arrival.thread);
            }
        }
        if let Some((thread, _)) = self.held.take() {
            self.tracer.release(thread);
        }
    }

    fn is_wanted(&mut self, point: Point) -> bool {
        let Point::Function(site) = point else {
            let is_due = self.calls_to_skip == 0;
            self.calls_to_skip = self.calls_to_skip.saturating_sub(1);
            return is_due;
        };
        let now = Instant::now();
        let set_again = self.set_again.get(&site).copied();
        if now < set_again.unwrap_or(self.began) + RARE {
            self.fired_busy.push(site);
            return set_again.is_some() && self.next_turn <= now;
        }
        self.fired_rare.push(site);
        self.rare.insert(site);
        self.next_turn <= now + OVERDRAFT && self.rng.below(self.rare.len() as u64) < HOLDS_PER_BURST
    }

    /// Busy points can try every order of magnitude. A rare one has few chances, so its holds are seldom short.
    fn length(&mut self, point: Point) -> Duration {
        let longest_ms = self.fault.holds.ms();
        if matches!(point, Point::Function(site) if self.rare.contains(&site)) {
            return Duration::from_millis(self.rng.between(1, longest_ms));
        }
        let exponent = self.rng.between(0, 1000) as f64 / 1000.0;
        Duration::from_millis(1).mul_f64((longest_ms as f64).powf(exponent))
    }

    fn hold(&mut self, arrival: Arrival) {
        let length = self.length(arrival.point);
        let now = Instant::now();
        self.held = Some((arrival.thread, now + length));
        self.next_turn = self.next_turn.max(now) + length * DUTY;
        self.tracer.watch_calls(false);
        self.fault.record(&self.tracer.describe(arrival.point), length);
    }

    fn aim(&mut self) {
        let mut sites = std::mem::take(&mut self.fired_rare);
        if self.next_turn <= Instant::now() {
            let may_use_calls = self.fault.holds.functions.is_none();
            if may_use_calls && (self.fired_busy.is_empty() || self.rng.chance(1, 3)) {
                self.calls_to_skip = self.rng.between(0, SKIPPED_CALLS_MAX);
                self.tracer.watch_calls(true);
            } else if !self.fired_busy.is_empty() {
                let position = self.rng.below(self.fired_busy.len() as u64);
                sites.push(self.fired_busy.swap_remove(position as usize));
            }
        }
        for site in sites {
            self.tracer.breakpoints.set(site);
            self.set_again.insert(site, Instant::now());
        }
    }
}
