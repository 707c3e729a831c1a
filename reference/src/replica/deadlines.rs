//! The deadlines of a replica, on a clock that may jump.
//!
//! All deadlines share one timer of the driver. Each heartbeat moves a deadline further away; the timer is
//! not changed then, but fires too early and is set again. So the timer only means that the deadlines must be
//! checked, and the driver may fire it at any time. It should do so when it has changed the clock.
//!
//! When the clock has gone back, all deadlines are moved back with it and keep their remaining time. A jump
//! forward makes deadlines due.

use std::time::Duration;

use elenchus_core::random::Rng;

use crate::protocol::{Output, Tick, Timer, emit};
use crate::replica::Timeouts;

/// The driver's timer.
const TIMER: Timer = Timer(0);

/// The kinds of deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deadline {
    /// No leader was heard for the election timeout.
    Election,
    /// No leader was heard for the minimum election timeout.
    Lease,
    /// The leader has to send a heartbeat.
    Heartbeat,
    /// The leader has to check whether a majority answers.
    Quorum,
}

const ALL: [Deadline; 4] = [Deadline::Election, Deadline::Lease, Deadline::Heartbeat, Deadline::Quorum];

/// The deadlines.
#[derive(Clone, Debug)]
pub(super) struct Deadlines {
    timeouts: Timeouts,
    rng: Rng,
    /// The latest reading of the clock.
    now: Tick,
    /// The deadlines, by [`Deadline`].
    times: [Option<Tick>; ALL.len()],
    /// The time to which the driver's timer is set.
    timer_at: Option<Tick>,
}

impl Deadlines {
    pub fn new(timeouts: Timeouts, rng: Rng) -> Deadlines {
        Deadlines { timeouts, rng, now: Tick(0), times: [None; ALL.len()], timer_at: None }
    }

    /// The clock shows `now`.
    pub fn observe(&mut self, now: Tick) {
        if now < self.now {
            for time in self.times.iter_mut().flatten() {
                *time = Tick(now.0.saturating_add(time.0.saturating_sub(self.now.0)));
            }
            self.timer_at = None;
        }
        self.now = now;
    }

    pub fn now(&self) -> Tick {
        self.now
    }

    /// The driver's timer has fired.
    pub fn timer_fired(&mut self) {
        self.timer_at = None;
    }

    /// Removes and returns all deadlines that are due.
    pub fn take_due(&mut self) -> Vec<Deadline> {
        let mut all = Vec::new();
        for deadline in ALL {
            if self.times[deadline as usize].take_if(|at| *at <= self.now).is_some() {
                all.push(deadline);
            }
        }
        all
    }

    /// Restarts the election timer with a random timeout.
    pub fn reset_election_timer(&mut self) {
        let Timeouts { election_min, election_max, .. } = self.timeouts;
        let wait = self.rng.duration(election_min, election_max.max(election_min));
        self.set_deadline(Deadline::Election, wait);
    }

    /// A leader was heard.
    pub fn leader_heard(&mut self) {
        self.reset_election_timer();
        self.set_deadline(Deadline::Lease, self.timeouts.election_min);
    }

    /// This server has become the leader.
    pub fn start_leading(&mut self) {
        self.times[Deadline::Election as usize] = None;
        self.times[Deadline::Lease as usize] = None;
        self.reset_heartbeat();
        self.reset_quorum_check();
    }

    /// This server is no longer the leader.
    pub fn stop_leading(&mut self) {
        self.times[Deadline::Heartbeat as usize] = None;
        self.times[Deadline::Quorum as usize] = None;
        self.reset_election_timer();
    }

    /// Sets the deadline of the next heartbeat.
    pub fn reset_heartbeat(&mut self) {
        self.set_deadline(Deadline::Heartbeat, self.timeouts.heartbeat);
    }

    /// Sets the deadline of the next quorum check.
    pub fn reset_quorum_check(&mut self) {
        self.set_deadline(Deadline::Quorum, self.timeouts.election_min);
    }

    /// Sets the driver's timer, if it would fire too late.
    pub fn set_timer(&mut self, out: &mut Vec<Output>) {
        let Some(at) = self.times.iter().flatten().min().copied() else { return };
        if self.timer_at.is_none_or(|timer_at| timer_at > at) {
            self.timer_at = Some(at);
            emit(out, || Output::SetTimer { timer: TIMER, at });
        }
    }

    fn set_deadline(&mut self, deadline: Deadline, wait: Duration) {
        let nanos = u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX);
        self.times[deadline as usize] = Some(Tick(self.now.0.saturating_add(nanos)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    const MS: u64 = 1_000_000;

    fn deadlines() -> Deadlines {
        let mut deadlines = Deadlines::new(Timeouts::default(), Seed(1).rng());
        deadlines.observe(Tick(5_000 * MS));
        deadlines
    }

    fn newly_set_timer(deadlines: &mut Deadlines) -> Option<u64> {
        let mut out = Vec::new();
        deadlines.set_timer(&mut out);
        out.into_iter()
            .map(|output| if let Output::SetTimer { at, .. } = output { at.0 / MS } else { 0 })
            .next()
    }

    #[test]
    fn a_postponed_deadline_does_not_set_the_timer_again() {
        let mut deadlines = deadlines();
        deadlines.leader_heard();
        assert_eq!(newly_set_timer(&mut deadlines), Some(6_000));
        deadlines.observe(Tick(5_900 * MS));
        deadlines.leader_heard();
        assert_eq!(newly_set_timer(&mut deadlines), None);
        deadlines.observe(Tick(6_000 * MS));
        deadlines.timer_fired();
        assert_eq!(deadlines.take_due(), []);
        assert_eq!(newly_set_timer(&mut deadlines), Some(6_900));
    }

    #[test]
    fn deadlines_move_back_with_the_clock() {
        let mut deadlines = deadlines();
        deadlines.start_leading();
        assert_eq!(newly_set_timer(&mut deadlines), Some(5_100));
        deadlines.observe(Tick(5_060 * MS));
        deadlines.observe(Tick(60 * MS));
        assert_eq!(newly_set_timer(&mut deadlines), Some(100));
        deadlines.observe(Tick(100 * MS));
        assert_eq!(deadlines.take_due(), [Deadline::Heartbeat]);
    }

    #[test]
    fn a_jump_of_the_clock_makes_all_deadlines_due_once() {
        let mut deadlines = deadlines();
        deadlines.leader_heard();
        deadlines.observe(Tick(u64::MAX));
        assert_eq!(deadlines.take_due(), [Deadline::Election, Deadline::Lease]);
        assert_eq!(deadlines.take_due(), []);
        deadlines.leader_heard();
        deadlines.set_timer(&mut Vec::new());
    }

    #[test]
    fn election_timeouts_differ_and_stay_in_their_range() {
        let mut deadlines = deadlines();
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..100 {
            deadlines.timer_at = None;
            deadlines.reset_election_timer();
            seen.insert(newly_set_timer(&mut deadlines).unwrap());
        }
        assert!(seen.len() > 50 && *seen.first().unwrap() >= 6_000 && *seen.last().unwrap() <= 7_000);
    }
}
