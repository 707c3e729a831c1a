//! The time of a hunt, and when it stops what is still running.

use crate::store::results::{self, Rows};
use std::time::{Duration, Instant};

/// For how long after the end of the budget the trials and their confirmations may go on.
const GRACE: Duration = Duration::from_secs(20);
/// For how long after that their checks may. The rest of the promised 30 seconds is for the reports and the summary.
const CHECK_GRACE: Duration = Duration::from_secs(5);
/// No longer budget differs from this one, and an instant cannot be arbitrarily far away.
const WHOLE_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);

/// The time of a hunt, over all its runs.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    pub whole: Duration,
    earlier: Duration,
    began: Instant,
}

/// The moment at which the trials that are still running are interrupted.
#[derive(Clone, Copy)]
pub(crate) struct Deadline(Instant);

impl Budget {
    /// Starts the clock of a hunt that already has these results.
    pub fn resume(whole: Duration, rows: &Rows) -> Budget {
        Budget { whole, earlier: Duration::from_millis(results::spent_ms(rows)), began: Instant::now() }
    }

    pub fn spent_ms(self) -> u64 {
        u64::try_from(self.spent().as_millis()).unwrap_or(u64::MAX)
    }

    fn spent(self) -> Duration {
        self.earlier + self.began.elapsed()
    }

    pub fn left(self) -> Duration {
        self.whole.saturating_sub(self.spent())
    }

    pub(super) fn deadline(self) -> Deadline {
        Deadline(self.began + self.whole.saturating_sub(self.earlier).min(WHOLE_MAX) + GRACE)
    }
}

impl Deadline {
    pub fn has_passed(self) -> bool {
        !self.leaves(Duration::ZERO)
    }

    /// Whether more than this time is left.
    pub fn leaves(self, time: Duration) -> bool {
        Instant::now() + time < self.0
    }

    pub fn of_checks(self) -> Instant {
        self.0 + CHECK_GRACE
    }
}
