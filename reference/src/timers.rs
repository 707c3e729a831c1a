//! A replica's timers: which are set, and which are due by the node's clock.
//!
//! Nothing here waits: the driver asks for the earliest deadline and checks the timers then.

use crate::protocol::{Tick, Timer};

/// The timers that are set. A replica has only a few.
#[derive(Clone, Debug, Default)]
pub struct Timers {
    /// In the order in which they are due.
    set: Vec<(Tick, Timer)>,
}

impl Timers {
    /// No timer.
    pub fn new() -> Timers {
        Timers::default()
    }

    /// Sets a timer, or changes its deadline.
    pub fn set(&mut self, timer: Timer, at: Tick) {
        self.set.retain(|(_, other)| *other != timer);
        self.set.insert(self.set.partition_point(|other| *other < (at, timer)), (at, timer));
    }

    /// The earliest deadline.
    pub fn earliest(&self) -> Option<Tick> {
        self.set.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest timer that is due at `now`; of several with the same deadline, the
    /// one with the lowest number.
    pub fn take_due(&mut self, now: Tick) -> Option<Timer> {
        (self.earliest()? <= now).then(|| self.set.remove(0).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_are_due_in_order_and_once() {
        let mut timers = Timers::new();
        timers.set(Timer(1), Tick(30));
        timers.set(Timer(2), Tick(10));
        timers.set(Timer(3), Tick(10));
        assert_eq!(timers.earliest(), Some(Tick(10)));
        assert_eq!(timers.take_due(Tick(9)), None);
        assert_eq!(timers.take_due(Tick(10)), Some(Timer(2)));
        assert_eq!(timers.take_due(Tick(10)), Some(Timer(3)));
        assert_eq!(timers.take_due(Tick(29)), None);
        assert_eq!(timers.take_due(Tick(99)), Some(Timer(1)));
        assert_eq!((timers.take_due(Tick(99)), timers.earliest()), (None, None));
    }

    #[test]
    fn setting_a_timer_again_replaces_it() {
        let mut timers = Timers::new();
        timers.set(Timer(1), Tick(10));
        timers.set(Timer(1), Tick(20));
        assert_eq!(timers.take_due(Tick(19)), None);
        assert_eq!(timers.take_due(Tick(20)), Some(Timer(1)));
        assert_eq!(timers.take_due(Tick(20)), None);
    }
}
