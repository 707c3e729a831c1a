//! A fault schedule with its time limit, and smaller versions of it.

use super::milder;
use elenchus_core::call_fault::CallFault;
use elenchus_core::code_span::code;
use elenchus_core::process::NodeId;
use elenchus_nemeses::TimedFault;
use std::collections::BTreeSet;
use std::{fmt, slice};

/// Starting the cluster takes about this long, so shorter trials save little and reproduce less often.
const LIMIT_MS_MIN: u64 = 5_000;
/// Times are rounded to this, to keep the file readable.
const STEP_MS: u64 = 10;

/// What differs between the runs of one trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub limit_ms: u64,
    /// Those nearest to the anomaly come first. All end within the limit.
    pub faults: Vec<TimedFault>,
    /// Those of an application's trial that has no others. It ends with its command, so its limit is zero.
    pub call_faults: Vec<CallFault>,
    /// The names of the trial's settings that it does without.
    pub dropped: Vec<String>,
}

impl Candidate {
    /// The part of these faults that is within the limit.
    pub fn new(limit_ms: u64, faults: impl IntoIterator<Item = TimedFault>) -> Candidate {
        let rounded = |ms: u64| (ms + STEP_MS / 2) / STEP_MS * STEP_MS;
        let fit = |mut fault: TimedFault| {
            fault.at_ms = rounded(fault.at_ms);
            fault.lasts_ms = rounded(fault.lasts_ms).max(STEP_MS).min(limit_ms.checked_sub(fault.at_ms)?);
            (fault.lasts_ms > 0).then_some(fault)
        };
        let faults = faults.into_iter().filter_map(fit).collect();
        Candidate { limit_ms, faults, call_faults: Vec::new(), dropped: Vec::new() }
    }

    /// The same trial with other faults at its calls.
    pub fn at_calls(&self, faults: &[CallFault]) -> Candidate {
        Candidate { call_faults: faults.to_vec(), ..self.clone() }
    }

    /// The name of each of its faults, with a number that orders them in time.
    pub fn fault_names(&self) -> Vec<(&str, u64)> {
        let scheduled = self.faults.iter().map(|timed| (timed.fault.name(), timed.at_ms));
        scheduled.chain(self.call_faults.iter().map(|fault| fault.action.name()).zip(0..)).collect()
    }

    /// The same settings with another length and other faults.
    fn changed(&self, limit_ms: u64, faults: impl IntoIterator<Item = TimedFault>) -> Candidate {
        Candidate::new(limit_ms, faults).at_calls(&self.call_faults).without(&self.dropped)
    }

    /// The same trial without these settings.
    pub fn without(&self, dropped: &[String]) -> Candidate {
        Candidate { dropped: dropped.to_vec(), ..self.clone() }
    }

    /// The kinds of its faults, each once.
    pub fn kinds(&self) -> Vec<String> {
        let mut known = BTreeSet::new();
        let names = self.fault_names().into_iter().map(|(name, _)| name);
        names.filter(|name| known.insert(*name)).map(str::to_owned).collect()
    }

    /// The trials that show whether its faults are needed: of two faults, each lacks one, and otherwise it has none.
    pub fn controls(&self) -> Vec<Candidate> {
        match (&self.faults[..], &self.call_faults[..]) {
            ([], []) => Vec::new(),
            ([one, other], _) => [other, one].map(|kept| self.with(slice::from_ref(kept))).into(),
            (_, [one, other]) => [other, one].map(|kept| self.at_calls(slice::from_ref(kept))).into(),
            _ => vec![self.with(&[]).at_calls(&[])],
        }
    }

    /// The same trial with other faults.
    pub fn with(&self, faults: &[TimedFault]) -> Candidate {
        self.changed(self.limit_ms, faults.iter().cloned())
    }

    /// The same trial with a plain restart instead of each fault that includes one, if it has such a fault.
    pub fn milder(&self, nodes: &[NodeId]) -> Option<Candidate> {
        let mut faults = self.faults.clone();
        for timed in &mut faults {
            if let Some(restart) = milder::of(&timed.fault, nodes) {
                timed.fault = restart;
            }
        }
        (faults != self.faults).then(|| self.with(&faults))
    }

    /// The same trial, which ends earlier.
    pub fn until(&self, limit_ms: u64) -> Candidate {
        self.changed(limit_ms.max(LIMIT_MS_MIN).min(self.limit_ms), self.faults.iter().cloned())
    }

    /// The same trial with all times doubled.
    pub fn slowed(&self) -> Candidate {
        let faults =
            self.faults.iter().map(|it| TimedFault::new(it.at_ms * 2, it.lasts_ms * 2, it.fault.clone()));
        self.changed(self.limit_ms * 2, faults)
    }

    /// The periods without a fault: start and end.
    fn idle_periods(&self) -> Vec<(u64, u64)> {
        let mut faults: Vec<_> = self.faults.iter().map(|it| (it.at_ms, it.at_ms + it.lasts_ms)).collect();
        faults.sort_unstable();
        let (mut periods, mut busy_until) = (Vec::new(), 0);
        for (from, to) in faults.into_iter().chain([(self.limit_ms, self.limit_ms)]) {
            periods.extend((from > busy_until).then_some((busy_until, from)));
            busy_until = busy_until.max(to);
        }
        periods
    }

    /// The longest period without a fault.
    pub fn idle_ms_max(&self) -> u64 {
        self.idle_periods().iter().map(|(from, to)| to - from).max().unwrap_or(0)
    }

    /// The same trial with every period without a fault cut to this length. Overlaps stay as they are.
    pub fn compacted(&self, idle_ms: u64) -> Candidate {
        let (periods, idle_ms) = (self.idle_periods(), idle_ms / STEP_MS * STEP_MS);
        let moved = |ms: u64| {
            let before = periods.iter().filter(|(_, to)| *to <= ms);
            ms - before.map(|(from, to)| (to - from).saturating_sub(idle_ms)).sum::<u64>()
        };
        let faults =
            self.faults.iter().map(|it| TimedFault::new(moved(it.at_ms), it.lasts_ms, it.fault.clone()));
        self.changed(self.limit_ms, faults).until(moved(self.limit_ms))
    }
}

impl fmt::Display for Candidate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
        let named = |it: &TimedFault| format!("{} for {}", it.fault.name(), seconds(it.lasts_ms));
        let at_call = |it: &CallFault| format!("{} at {}", it.action.name(), code(&it.call));
        match &Vec::from_iter(self.faults.iter().map(named).chain(self.call_faults.iter().map(at_call)))[..] {
            [] => write!(f, "no faults"),
            [one] => write!(f, "1 fault ({one})"),
            [one, other] => write!(f, "2 faults ({one}, {other})"),
            many => write!(f, "{} faults", many.len()),
        }?;
        if self.limit_ms > 0 {
            write!(f, " in {}", seconds(self.limit_ms))?;
        }
        if self.dropped.is_empty() { Ok(()) } else { write!(f, ", without {}", self.dropped.join(", ")) }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use elenchus_core::fault::{Fault, Target};

    /// A candidate of command faults: name, start and duration, in seconds.
    pub fn candidate(limit: u64, faults: &[(&str, u64, u64)]) -> Candidate {
        let fault = |(name, at, lasts): &(&str, u64, u64)| {
            TimedFault::new(at * 1000, lasts * 1000, Fault::command(name, Target::Primaries))
        };
        Candidate::new(limit * 1000, faults.iter().map(fault))
    }

    #[test]
    fn compacting_removes_idle_time_and_keeps_overlaps() {
        let long = candidate(60, &[("c", 40, 2), ("a", 10, 5), ("b", 12, 6), ("d", 43, 1)]);
        assert_eq!(long.idle_ms_max(), 22_000);
        assert_eq!(
            long.compacted(2_000),
            candidate(18, &[("c", 12, 2), ("a", 2, 5), ("b", 4, 6), ("d", 15, 1)])
        );
        assert_eq!(long.compacted(u64::MAX), long);
        assert_eq!(long.with(&[]).compacted(1_000), candidate(5, &[]));
        assert_eq!(candidate(2, &[]).compacted(1_000), candidate(2, &[]));
    }

    #[test]
    fn faults_end_with_the_trial() {
        let long = candidate(60, &[("a", 10, 20), ("b", 15, 1), ("c", 30, 1)]);
        assert_eq!(long.until(15_000), candidate(15, &[("a", 10, 5)]));
    }
}
