//! A node's clock, whose offset and rate can be changed.
//!
//! The clock converts true time in nanoseconds to a [`Tick`]. A node reads no other clock, so that jumps,
//! strobing and drift affect its elections, heartbeats and leases alike. True time only grows; the clock may
//! jump back. All arithmetic is integer and saturates, because the settings may have any value.

use crate::protocol::Tick;

/// A million: the unit of rates is parts per million.
const MILLION: i128 = 1_000_000;

/// The fastest clock, in parts per million: a billion times as fast as time.
const RATE_MAX: i128 = 1_000_000_000 * MILLION;

/// The error of a clock: it shows `true + offset` and gains `rate_ppm` on true time since it was set. The
/// default is a correct clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Skew {
    /// Nanoseconds ahead of the true time.
    pub offset_ns: i64,
    /// Parts per million too fast. A clock cannot run backwards, so that values below -1,000,000 stop it; the
    /// fastest clock is a billion times too fast.
    pub rate_ppm: i64,
    /// Milliseconds between jumps: the offset is applied for this time, then not applied for this time, and
    /// so on. 0 applies it always.
    pub strobe_ms: u64,
}

/// A clock that is correct until it is [set](Clock::set).
#[derive(Clone, Debug, Default)]
pub struct Clock {
    skew: Skew,
    /// The true time at which the skew was set.
    since: u64,
}

impl Clock {
    /// A correct clock.
    pub fn new() -> Clock {
        Clock::default()
    }

    /// Replaces the skew at the true time `now`.
    pub fn set(&mut self, skew: Skew, now: u64) {
        self.skew = skew;
        self.since = now;
    }

    /// What the clock shows at the true time `now`.
    pub fn read(&self, now: u64) -> Tick {
        // A division of 128 bits is slow, and the simulator reads the clock at every step.
        if self.is_true() {
            return Tick(now);
        }
        Tick(self.exact_reading(now).div_euclid(MILLION).clamp(0, u64::MAX.into()) as u64)
    }

    /// How far ahead of the true time the clock is at `now`, in nanoseconds.
    pub fn offset(&self, now: u64) -> i64 {
        let ahead = i128::from(self.read(now).0) - i128::from(now);
        ahead.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// The true nanoseconds after `now` at which to check whether the clock shows `at`; 0 if it does already.
    ///
    /// A steady clock shows `at` exactly then. For a strobing clock the result may be the next jump, after
    /// which to call this again. For a stopped clock it is `u64::MAX`.
    pub fn wait(&self, at: Tick, now: u64) -> u64 {
        if self.is_true() {
            return at.0.saturating_sub(now);
        }
        if self.read(now) >= at {
            return 0;
        }
        // The reading is at least the exact one and less than `at`, so the remaining time is positive.
        let remaining = i128::from(at.0) * MILLION - self.exact_reading(now);
        let speed = MILLION + self.rate();
        let wait = if speed == 0 { i128::MAX } else { (remaining + speed - 1) / speed };
        let wait = wait.min(u64::MAX.into()) as u64;
        wait.min(self.next_jump(now).unwrap_or(u64::MAX)).max(1)
    }

    /// The reading in millionths of a nanosecond, before it is limited to the range of a [`Tick`]. It is
    /// below 2^115 for any settings, so nothing here overflows.
    fn exact_reading(&self, now: u64) -> i128 {
        let elapsed = i128::from(now.saturating_sub(self.since));
        let offset = if self.shows_offset(now) { i128::from(self.skew.offset_ns) } else { 0 };
        (i128::from(now) + offset) * MILLION + elapsed * self.rate()
    }

    fn is_true(&self) -> bool {
        self.skew == Skew::default()
    }

    fn rate(&self) -> i128 {
        i128::from(self.skew.rate_ppm).clamp(-MILLION, RATE_MAX)
    }

    fn period(&self) -> u64 {
        self.skew.strobe_ms.saturating_mul(1_000_000)
    }

    fn shows_offset(&self, now: u64) -> bool {
        let elapsed = now.saturating_sub(self.since);
        elapsed.checked_div(self.period()).is_none_or(|period| period % 2 == 0)
    }

    /// True nanoseconds from `now` to the next jump of a strobing clock.
    fn next_jump(&self, now: u64) -> Option<u64> {
        let elapsed = now.saturating_sub(self.since);
        elapsed.checked_rem(self.period()).map(|into| self.period() - into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::{Rng, Seed};

    const SECOND: u64 = 1_000_000_000;

    fn skewed(skew: Skew, since: u64) -> Clock {
        let mut clock = Clock::new();
        clock.set(skew, since);
        clock
    }

    #[test]
    fn a_new_clock_shows_the_true_time() {
        let clock = Clock::new();
        for now in [0, 1, SECOND, u64::MAX] {
            assert_eq!((clock.read(now), clock.offset(now)), (Tick(now), 0));
        }
        assert_eq!(clock.wait(Tick(50), 20), 30);
        assert_eq!(clock.wait(Tick(20), 20), 0);
    }

    #[test]
    fn an_offset_applies_at_once_and_stays() {
        let clock = skewed(Skew { offset_ns: -3, ..Skew::default() }, 10);
        assert_eq!((clock.read(10), clock.read(1000)), (Tick(7), Tick(997)));
        assert_eq!(clock.offset(500), -3);
        assert_eq!(clock.wait(Tick(500), 100), 403);
    }

    #[test]
    fn a_clock_never_shows_less_than_zero() {
        let clock = skewed(Skew { offset_ns: -100, ..Skew::default() }, 10);
        assert_eq!(clock.read(20), Tick(0));
        assert_eq!(clock.offset(20), -20);
        assert_eq!(clock.wait(Tick(5), 20), 85, "it shows zero until the true time exceeds the offset");
        assert_eq!(clock.read(105), Tick(5));
    }

    #[test]
    fn a_drift_begins_when_the_clock_is_set() {
        let fast = skewed(Skew { rate_ppm: 500_000, ..Skew::default() }, 100);
        assert_eq!((fast.read(100), fast.read(300)), (Tick(100), Tick(400)));
        assert_eq!(fast.wait(Tick(400), 100), 200);
        let slow = skewed(Skew { rate_ppm: -500_000, ..Skew::default() }, 100);
        assert_eq!(slow.read(300), Tick(200));
        assert_eq!(slow.wait(Tick(200), 100), 200);
    }

    #[test]
    fn a_stopped_clock_never_reaches_a_later_time() {
        for rate_ppm in [-1_000_000, -2_000_000, i64::MIN] {
            let clock = skewed(Skew { rate_ppm, ..Skew::default() }, 100);
            assert_eq!(clock.read(u64::MAX), Tick(100));
            assert_eq!(clock.wait(Tick(101), 5000), u64::MAX);
        }
    }

    #[test]
    fn a_strobing_clock_applies_its_offset_every_other_period() {
        let clock = skewed(Skew { offset_ns: 1000, strobe_ms: 2, ..Skew::default() }, 0);
        let ms = 1_000_000;
        for (now, offset) in [(0, 1000), (2 * ms - 1, 1000), (2 * ms, 0), (4 * ms - 1, 0), (4 * ms, 1000)] {
            assert_eq!(clock.offset(now), offset, "at {now}");
        }
        assert_eq!(clock.wait(Tick(SECOND), ms), ms, "the wait ends at the next jump");
    }

    #[test]
    fn resetting_a_clock_removes_all_skew() {
        let mut clock = skewed(Skew { offset_ns: 77, rate_ppm: 9, strobe_ms: 3 }, 5);
        clock.set(Skew::default(), 50);
        assert_eq!((clock.read(60), clock.offset(60)), (Tick(60), 0));
    }

    /// Numbers of every size, the extremes among them.
    fn any_number(rng: &mut Rng) -> u64 {
        match rng.below(8) {
            0 => 0,
            1 => u64::MAX,
            2 => i64::MAX as u64,
            3 => i64::MIN as u64,
            _ => rng.next_u64() >> rng.below(64),
        }
    }

    #[test]
    fn the_computed_wait_is_exact_for_any_skew() {
        let mut rng = Seed(3).stream("clock").rng();
        for _ in 0..20_000 {
            let negate =
                |n: u64, rng: &mut Rng| if rng.chance(1, 2) { n as i64 } else { (n as i64).wrapping_neg() };
            let (offset, rate) = (any_number(&mut rng), any_number(&mut rng));
            let skew = Skew {
                offset_ns: negate(offset, &mut rng),
                rate_ppm: negate(rate, &mut rng),
                strobe_ms: any_number(&mut rng) * rng.below(2),
            };
            let clock = skewed(skew, any_number(&mut rng));
            let (now, at) = (any_number(&mut rng), Tick(any_number(&mut rng)));
            let wait = clock.wait(at, now);
            assert_eq!(wait == 0, clock.read(now) >= at);
            if wait == 0 || wait == u64::MAX || now.checked_add(wait).is_none() || now < clock.since {
                continue;
            }
            let jumped = clock.next_jump(now).is_some_and(|jump| wait >= jump);
            assert!(clock.read(now + wait) >= at || jumped, "{clock:?} waits {wait} from {now} for {at:?}");
            assert!(clock.read(now + wait - 1) < at, "{clock:?} waits too long from {now} for {at:?}");
        }
    }
}
