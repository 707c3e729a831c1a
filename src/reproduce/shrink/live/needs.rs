//! Decides from the runs of a reduced campaign and of its controls which faults and settings a violation needs.

use super::candidate::Candidate;
use crate::check::report::cause::Rate;

/// A fault is the cause if chance alone would put all reproductions among its runs at most so often (Fisher's exact test).
const CHANCE_MAX: f64 = 0.1;
/// The same for a setting. A trial has several, and each is another chance of a mistake.
const SETTING_CHANCE_MAX: f64 = 0.05;

/// The kinds of fault that the violation needs, if the runs establish that.
pub(super) fn of(best: &Candidate, reduced: Rate, controls: &[Rate]) -> Option<Vec<String>> {
    let is_decisive = |control: &Rate| control.reproduced == 0 && chance(reduced, control.runs) <= CHANCE_MAX;
    let occurs_without_faults = match controls {
        [] => reduced.reproduced > 0,
        [control] => control.reproduced > 0,
        _ => false,
    };
    if occurs_without_faults {
        return Some(Vec::new());
    }
    (reduced.reproduced > 0 && controls.iter().all(is_decisive)).then(|| best.kinds())
}

/// Whether further runs could still establish what the violation needs, and how often it occurs.
pub(super) fn is_open(best: &Candidate, reduced: Rate, controls: &[Rate]) -> bool {
    controls.iter().all(|control| control.reproduced == 0) && of(best, reduced, controls).is_none()
}

/// Whether so many runs without a setting, none of which had the violation, show that it is needed. They do not if the
/// violation often fails to occur `with_setting` too.
pub(super) fn is_setting_needed(with_setting: Rate, misses: usize) -> bool {
    chance(with_setting, misses) <= SETTING_CHANCE_MAX
}

/// The probability that so many runs of a control would have none of the reproductions, if the fault made no difference.
fn chance(reduced: Rate, control_runs: usize) -> f64 {
    let share = |taken: usize| (reduced.runs - taken) as f64 / (reduced.runs + control_runs - taken) as f64;
    (0..reduced.reproduced).map(share).product()
}

#[cfg(test)]
mod tests {
    use super::super::candidate::tests::candidate;
    use super::*;

    #[test]
    fn a_fault_is_the_cause_only_if_enough_runs_without_it_have_passed() {
        let rate = |reproduced, runs| Rate { reproduced, runs };
        let one = candidate(9, &[("a", 3, 3)]);
        assert_eq!(of(&one, rate(3, 5), &[rate(0, 5)]), Some(vec!["a".into()]));
        assert_eq!(of(&one, rate(2, 5), &[rate(0, 5)]), None);
        assert_eq!(of(&one, rate(5, 5), &[rate(0, 0)]), None);
        assert_eq!(of(&one, rate(5, 5), &[rate(1, 5)]), Some(Vec::new()));

        let two = candidate(9, &[("a", 3, 3), ("b", 4, 1)]);
        assert_eq!(of(&two, rate(5, 5), &[rate(0, 5), rate(0, 5)]), Some(vec!["a".into(), "b".into()]));
        assert_eq!(of(&two, rate(5, 5), &[rate(0, 5), rate(1, 5)]), None);
        assert_eq!(of(&candidate(9, &[]), rate(0, 5), &[]), None);
    }

    #[test]
    fn two_misses_show_a_needed_setting_only_if_the_violation_is_otherwise_reliable() {
        let is_needed = |reproduced, runs| is_setting_needed(Rate { reproduced, runs }, 2);
        assert!(is_needed(5, 5) && is_needed(10, 11));
        assert!(!is_needed(7, 11) && !is_needed(2, 2));
    }

    #[test]
    fn a_rare_violation_is_measured_until_it_is_clear_or_a_control_shows_it() {
        let rate = |reproduced, runs| Rate { reproduced, runs };
        let one = candidate(9, &[("a", 3, 3)]);
        assert!(is_open(&one, rate(0, 5), &[rate(0, 5)]) && is_open(&one, rate(3, 10), &[rate(0, 10)]));
        assert!(!is_open(&one, rate(4, 10), &[rate(0, 10)]) && !is_open(&one, rate(1, 5), &[rate(1, 5)]));
        let none = candidate(9, &[]);
        assert!(is_open(&none, rate(0, 5), &[]) && !is_open(&none, rate(1, 5), &[]));
    }
}
