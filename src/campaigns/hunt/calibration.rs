//! What a hunt's trials have measured of the system. Only the latest count, so that it follows the machine's load.

use crate::check::observers::timing::{Timing, low_median};
use crate::store::results::{Drawn, Row, Rows};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The number of trials from which times are taken, and from which the rate of a workload is.
const TIMED_TRIALS: usize = 60;
const RATED_TRIALS: usize = 6;
/// A leader probe cannot resolve less.
const FAILOVER_MS_MIN: u64 = 200;

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Calibration {
    pub start_up: Duration,
    pub failover: Option<Duration>,
    pub catch_up: Option<Duration>,
    /// The most answers per second, and whether a trial asked for far more.
    rate: u64,
    is_saturated: bool,
}

type Trial<'r> = (&'r Row, &'r Timing);

impl Calibration {
    /// For a trial of this workload, which has drawn these server `settings`; `None` before any measurement.
    pub fn of(rows: &Rows, workload: &str, settings: &Drawn) -> Option<Calibration> {
        let measured = rows.values().rev().filter_map(|row| Some((row, row.timing.as_ref()?)));
        let trials: Vec<Trial<'_>> = measured.take(TIMED_TRIALS).collect();
        let alike = alike(&trials, settings);
        let start_up_ms = low_median(trials.iter().map(|(_, timing)| timing.start_up_ms).collect())?;
        // Further faults often delay a node's return, and never hasten it.
        let mut catch_ups = Vec::from_iter(alike.iter().filter_map(|(_, timing)| timing.catch_up_ms));
        catch_ups.sort_unstable();
        let mut rated = trials.iter().filter(|(row, _)| row.workload == workload).take(RATED_TRIALS);
        Some(Calibration {
            start_up: Duration::from_millis(start_up_ms),
            failover: failover_ms(&alike).map(|ms| Duration::from_millis(ms.next_multiple_of(10))),
            catch_up: catch_ups.get(catch_ups.len() / 4).copied().map(Duration::from_millis),
            rate: rated.clone().map(|(_, timing)| timing.rate).max().unwrap_or(0),
            is_saturated: rated.any(|(_, timing)| timing.is_saturated),
        })
    }

    /// As much of this rate as the system sustains.
    pub fn sustainable(&self, rate: f64) -> f64 {
        if self.is_saturated { rate.min(self.rate as f64) } else { rate }
    }
}

/// The median for the slowest kind of fault: many systems notice a crash at once, but a pause only by a timeout.
fn failover_ms(trials: &[Trial<'_>]) -> Option<u64> {
    let mut kinds: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (kind, ms) in trials.iter().flat_map(|(_, timing)| &timing.failover_ms) {
        kinds.entry(kind).or_default().push(*ms);
    }
    kinds.into_values().filter_map(low_median).max().map(|ms| ms.max(FAILOVER_MS_MIN))
}

/// The trials that share the setting which best explains the failover times, such as an election timeout. If none of
/// them had a failover, all trials.
fn alike<'r>(trials: &[Trial<'r>], settings: &Drawn) -> Vec<Trial<'r>> {
    let sharing = |key: &str, drawn: &Drawn| {
        Vec::from_iter(trials.iter().copied().filter(|(row, _)| row.drawn.get(key) == drawn.get(key)))
    };
    let error = |key: &&String| -> u64 {
        let of_trial = |trial: &Trial<'_>| {
            let own = failover_ms(&[*trial])?;
            let expected = failover_ms(&sharing(key, &trial.0.drawn))?;
            Some(100 * own.abs_diff(expected) / own.max(expected))
        };
        trials.iter().filter_map(of_trial).sum()
    };
    let alike = settings.keys().min_by_key(error).map(|key| sharing(key, settings));
    alike.filter(|alike| failover_ms(alike).is_some()).unwrap_or_else(|| trials.into())
}

impl fmt::Display for Calibration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start-up {:.1} s", self.start_up.as_secs_f64())?;
        for (name, time) in [("failover", self.failover), ("catch-up", self.catch_up)] {
            time.iter().try_for_each(|time| write!(f, ", {name} {:.1} s", time.as_secs_f64()))?;
        }
        match self.rate {
            0 => Ok(()),
            rate if self.is_saturated => write!(f, ", at most {rate} operations per second"),
            rate => write!(f, ", at least {rate} operations per second"),
        }
    }
}
