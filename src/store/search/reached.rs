//! Counts the states that a campaign has reached, and estimates how many new ones the next trial will reach.
//!
//! The estimate is that of Good and Turing: the probability that the next observation is new is about the
//! share of observations that were made once (I. J. Good, Biometrika 1953). A trial observes many states at
//! once, so the number of states that only one trial reached, divided by the number of trials, is about how
//! many new states the next trial will reach.

use crate::files::Coverage;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fmt;

/// The states that were reached.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// Whether more than one trial reached a state. Never iterated, since the order of a hash map is random.
    reached: HashMap<u64, bool>,
    once: usize,
    trials: usize,
    visits: usize,
}

/// The states that a trial added. Earlier versions wrote more keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gain {
    /// The trial's place in its campaign.
    pub trial: usize,
    /// How many states the trial reached.
    pub states: usize,
    /// The states that no earlier trial had reached.
    pub new: Vec<u64>,
    /// The states that exactly one earlier trial had reached.
    pub again: Vec<u64>,
}

impl Known {
    /// Adds the states of a trial; trials are added in their order.
    pub fn take(&mut self, trial: usize, coverage: &Coverage) -> Gain {
        let of = |wanted: Option<bool>| {
            let states = coverage.states.iter().copied();
            states.filter(|state| self.reached.get(state).copied() == wanted).collect()
        };
        let (new, again) = (of(None), of(Some(false)));
        let gain = Gain { trial, states: coverage.states.len(), new, again };
        self.add_recorded(&gain);
        gain
    }

    /// Adds a trial that was recorded earlier.
    pub(crate) fn add_recorded(&mut self, gain: &Gain) {
        self.reached.extend(gain.new.iter().map(|state| (*state, false)));
        self.reached.extend(gain.again.iter().map(|state| (*state, true)));
        self.once = (self.once + gain.new.len()).saturating_sub(gain.again.len());
        self.visits += gain.states;
        self.trials += 1;
    }

    /// How many different states were reached.
    pub fn distinct(&self) -> usize {
        self.reached.len()
    }

    /// About how many new states the next trial will reach; unknown before the first trial.
    pub fn expected(&self) -> Option<f64> {
        (self.trials > 0).then(|| self.once as f64 / self.trials as f64)
    }
}

/// A sentence for the end of a campaign.
impl fmt::Display for Known {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(expected) = self.expected() else { return f.write_str("no states were recorded") };
        let share = 100.0 * self.once as f64 / self.visits.max(1) as f64;
        write!(
            f,
            "{} abstract states, {} of them reached by one trial only; the next trial will reach about {expected:.1} new ones \
             ({share:.2} % of what it reaches)",
            self.distinct(),
            self.once
        )?;
        f.write_str(if expected < 0.5 {
            ": more trials of this campaign are unlikely to find more"
        } else {
            ""
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    fn coverage(states: &[u64]) -> Coverage {
        Coverage { states: states.to_vec() }
    }

    #[test]
    fn states_are_counted_by_how_many_trials_reached_them() {
        let mut known = Known::default();
        assert_eq!(known.take(0, &coverage(&[1, 2, 3])).new, [1, 2, 3]);
        let gain = known.take(1, &coverage(&[2, 3, 4]));
        assert_eq!((&gain.new[..], &gain.again[..]), (&[4][..], &[2, 3][..]));
        let gain = known.take(2, &coverage(&[2, 4]));
        assert_eq!((&gain.new[..], &gain.again[..]), (&[][..], &[4][..]));
        assert_eq!((known.distinct(), known.once), (4, 1));
    }

    #[test]
    fn the_estimate_of_new_states_is_accurate() {
        // 2,000 states, the nth with a chance of about 1/n.
        let mut known = Known::default();
        let look = |trial: u64| {
            let mut rng = Seed(9).nth(trial).rng();
            coverage(&(1..=2_000).filter(|n| rng.chance(1, *n)).collect::<Vec<_>>())
        };
        for trial in 0..200 {
            known.take(trial, &look(trial as u64));
        }
        let guess = known.expected().unwrap();
        let came: usize = (200..240).map(|trial| known.take(trial, &look(trial as u64)).new.len()).sum();
        let came = came as f64 / 40.0;
        assert!((guess - came).abs() < 0.3 * guess, "{guess} estimated, {came} reached");
    }

    #[test]
    fn recorded_trials_give_the_same_counts() {
        let (mut known, mut recorded) = (Known::default(), Known::default());
        for (trial, states) in [[1, 2, 3], [3, 4, 5], [1, 3, 9]].iter().enumerate() {
            recorded.add_recorded(&known.take(trial, &coverage(states)));
        }
        assert_eq!(known.to_string(), recorded.to_string());
        assert_eq!(known.reached, recorded.reached);
    }
}
