//! How far a sweep is, and about how long it needs for the rest.

use crate::settings::application::OUTAGE_TIME;
use crate::store::results::{self, Rows, Shard, sweep};
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_systems::proxy::{DELAY_MAX, SILENCE_MAX};
use std::fmt;
use std::time::Duration;

/// It counts the faults without which a sweep is incomplete.
#[derive(Debug, PartialEq)]
pub(crate) struct Progress {
    pub tested: usize,
    pub all: usize,
    /// `None` until a fault has been tested, and once all have.
    minutes_left: Option<u64>,
    minutes_spent: u64,
}

impl Progress {
    /// `None` before the recordings have any calls. At most `jobs` trials run at once.
    pub fn of(rows: &Rows, shard: Shard, jobs: usize) -> Option<Progress> {
        let (tested, untested) = sweep::required(rows, shard);
        let all = tested.len() + untested.len();
        if all == 0 {
            return None;
        }
        let can_estimate = !tested.is_empty() && !untested.is_empty();
        let ms_left = can_estimate.then(|| ms_left(rows, (&tested, &untested), jobs));
        Some(Progress {
            tested: tested.len(),
            all,
            minutes_left: ms_left.map(|ms| ms.div_ceil(60_000).max(1)),
            minutes_spent: results::spent_ms(rows).div_ceil(60_000),
        })
    }

    /// The budget of the whole sweep in minutes, with a margin for a poor estimate.
    pub fn minutes_needed(&self) -> Option<u64> {
        Some(self.minutes_spent + (3 * self.minutes_left?).div_ceil(2))
    }
}

/// The pace since the recordings includes the rehearsals, the optional faults and the confirmations. But the faults that last for long
/// come last, so the time for which their trials will wait is added.
fn ms_left(rows: &Rows, (tested, untested): (&[CallFault], &[CallFault]), jobs: usize) -> u64 {
    let jobs = if has_run_in_parallel(rows) { jobs as u64 } else { 1 };
    let waiting_ms =
        |faults: &[CallFault]| faults.iter().map(|it| duration_ms(it.action)).sum::<u64>() / jobs;
    let recording_ms = rows.values().filter(|row| row.is_recording()).filter_map(|row| row.spent_ms).max();
    let working_ms = results::spent_ms(rows).saturating_sub(recording_ms.unwrap_or(0) + waiting_ms(tested));
    working_ms * untested.len() as u64 / tested.len() as u64 + waiting_ms(untested)
}

fn has_run_in_parallel(rows: &Rows) -> bool {
    rows.values().map(|row| row.ms).sum::<u64>() > results::spent_ms(rows)
}

/// About how long a caller without a timeout waits for a fault to end.
fn duration_ms(action: Action) -> u64 {
    let duration = match action {
        Action::DelayReply => DELAY_MAX,
        Action::Silence => SILENCE_MAX,
        // An election takes about as long as an outage, or less.
        Action::Outage | Action::Failover => OUTAGE_TIME,
        _ => Duration::ZERO,
    };
    duration.as_millis() as u64
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} faults tested", self.tested, self.all)?;
        match self.minutes_left {
            Some(minutes) => write!(f, "; the others take about {minutes} min"),
            None if self.tested == self.all => write!(f, "; trying optional ones"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::examples;
    use super::*;
    use crate::check::observers::call_faults::{Outcome, Swept};
    use crate::store::results::{Ending, Row};

    /// A sweep of one call, whose recording and whose trials of these faults have taken a minute each, one after another.
    fn progress(actions: &[Action]) -> Progress {
        let trial = |&action: &Action| examples::trial(action, Outcome::Passed);
        let row = |(number, swept): (usize, Swept)| {
            let spent_ms = Some(60_000 * (number as u64 + 1));
            (number, Row { sweep: Some(swept), ms: 60_000, spent_ms, ..Row::example(Ending::Valid, &[]) })
        };
        let rows = [examples::recording()]
            .into_iter()
            .chain(actions.iter().map(trial))
            .enumerate()
            .map(row)
            .collect();
        Progress::of(&rows, Shard::WHOLE, 8).unwrap()
    }

    #[test]
    fn the_estimate_follows_the_pace_and_adds_the_slow_faults() {
        assert_eq!(progress(&[]).to_string(), "0 of 7 faults tested");
        let quick = progress(&[Action::LoseRequest, Action::LoseReply, Action::Reset, Action::Restart]);
        // Four minutes for four faults give 180 s for three, which also wait for 58 s.
        assert_eq!(quick.to_string(), "4 of 7 faults tested; the others take about 4 min");
        assert_eq!(quick.minutes_needed(), Some(5 + 6));
        assert!(progress(&Action::ALL).to_string().starts_with("7 of 7 faults tested; trying optional"));
        assert_eq!(Progress::of(&Rows::new(), Shard::WHOLE, 1), None);
    }
}
