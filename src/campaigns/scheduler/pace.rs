//! Tells the trials of an application that only wait, for a fault to end or for a test's deadline.

use crate::store::results::{self, Ending, Row};
use std::collections::VecDeque;
use std::time::Duration;

/// A trial only waits once it has taken so many times as long as the last few.
const WAITING_FACTOR: u32 = 2;
const USUAL_TRIALS: usize = 5;

/// How long the last trials took that had nothing to wait for, in milliseconds. That follows the machine's load.
#[derive(Default)]
pub(super) struct Pace(VecDeque<u64>);

impl Pace {
    /// Only trials with call faults count, since the clients of any other keep working.
    pub fn learn(&mut self, row: &Row) {
        let Some(swept) = &row.sweep else { return };
        if row.end == Ending::Valid && !swept.faults.iter().any(|fault| fault.action.is_slow()) {
            self.0.push_front(row.ms);
            self.0.truncate(USUAL_TRIALS);
        }
    }

    /// Whether a trial that has run for this long only waits.
    pub fn is_waiting(&self, elapsed: Duration) -> bool {
        let usual = results::median(self.0.clone().into()).map(Duration::from_millis);
        usual.is_some_and(|usual| elapsed > WAITING_FACTOR * usual)
    }
}
