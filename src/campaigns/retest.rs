//! Runs a reduced campaign until a trial fails, or so many have passed that its bug is very probably fixed.

use super::examine::{Examined, Kept, Purpose, Trial};
use super::scheduler::{Method, Series};
use crate::check::report::cause::Rate;
use crate::check::{signature, symptom};
use crate::run::sharing::Parallelism;
use crate::store::results::{Ending, Row};

/// It runs until a bug that is still there would have passed all trials at most so often…
const CHANCE_MAX: f64 = 0.01;
/// …and gives up after so many trials without a verdict.
const UNDECIDED_MAX: usize = 3;

pub(crate) struct Retest<'a> {
    /// How many trials must pass.
    needed: usize,
    /// The signature of the bug.
    finding: Option<&'a str>,
    new_trial: &'a dyn Fn() -> Result<Trial, String>,
    on_row: &'a dyn Fn(&Row),
    running: usize,
    undecided: usize,
    /// The trials that count.
    pub ended: Vec<Examined>,
}

/// A trial that keeps its report, and its nodes' data only if it does not pass.
pub(crate) struct Attempt;

impl Purpose for Attempt {
    fn checked(&mut self, examined: &Examined) -> Kept {
        examined.kept_for_report()
    }
}

impl<'a> Retest<'a> {
    pub fn new(
        needed: usize,
        finding: Option<&'a str>,
        new_trial: &'a dyn Fn() -> Result<Trial, String>,
        on_row: &'a dyn Fn(&Row),
    ) -> Retest<'a> {
        Retest { needed, finding, new_trial, on_row, running: 0, undecided: 0, ended: Vec::new() }
    }

    /// The worst result so far.
    pub fn worst(&self) -> Ending {
        self.ended.iter().map(|examined| examined.row.end).max().unwrap_or(Ending::Valid)
    }

    /// Accepting the finding does not fix it.
    fn see_through_acceptance(&self, row: &mut Row) {
        let Some(position) = row.accepted.iter().position(|accepted| may_be(self.finding, accepted)) else {
            return;
        };
        let found = row.accepted.remove(position);
        row.end = Ending::Invalid;
        row.details.reasons = format!("`{found}` occurred, and accepting it does not fix it");
        row.details.signatures.push(found);
    }
}

impl Series for Retest<'_> {
    type Purpose = Attempt;

    fn next(&mut self, _: Parallelism) -> Result<Option<(Trial, Attempt)>, String> {
        if self.worst() != Ending::Valid || self.ended.len() + self.running >= self.needed {
            return Ok(None);
        }
        self.running += 1;
        Ok(Some(((self.new_trial)()?, Attempt)))
    }

    fn doubt(&self, _: &Attempt, examined: &Examined) -> Option<Method> {
        Method::against_neighbours(examined, self.ended.iter().map(|earlier| &earlier.row))
    }

    fn record(&mut self, _: Attempt, mut examined: Examined) -> Result<(), String> {
        self.running -= 1;
        examined.row = examined.row.alone();
        self.see_through_acceptance(&mut examined.row);
        (self.on_row)(&examined.row);
        // A violation that did not recur may be the bug itself.
        let is_undecided =
            examined.row.end == Ending::Unknown && !examined.is_interrupted && !examined.is_doubted;
        self.undecided += usize::from(is_undecided);
        if !is_undecided || self.undecided >= UNDECIDED_MAX {
            self.ended.push(examined);
        }
        Ok(())
    }
}

/// How many trials must pass for a bug that occurs at this rate.
pub(crate) fn passes_needed(rate: Rate) -> usize {
    (1..).find(|passes| chance(rate, *passes) <= CHANCE_MAX).expect("the chance falls to zero")
}

/// The probability of so many passes in a row if nothing has changed. The rate is only an estimate, so this averages over
/// all rates that fit its runs (Laplace's rule of succession).
pub(crate) fn chance(Rate { reproduced, runs }: Rate, passes: usize) -> f64 {
    (0..passes)
        .map(|earlier| (runs - reproduced + 1 + earlier) as f64 / (runs + 2 + earlier) as f64)
        .product()
}

/// Whether a violation may be the finding, in this or another form. If the file does not name its finding, any may.
fn may_be(finding: Option<&str>, violation: &str) -> bool {
    let Some(finding) = finding else { return true };
    if signature::has_fingerprint(finding) && signature::has_fingerprint(violation) {
        // The site of a crash moves when its code is edited.
        return signature::short(finding) == signature::short(violation);
    }
    let shows_wrong_data = |signature| symptom::wrong_data(signature).is_some();
    symptom::is_in_same_place(finding, violation) || shows_wrong_data(finding) && shows_wrong_data(violation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_accepted_violation_counts_unless_it_is_another_bug() {
        let crash = Some("crashes/panic-1a2b3c4d0001");
        assert!(may_be(crash, "crashes/panic-1a2b3c4d0002") && may_be(None, "shutdown/hang"));
        assert!(may_be(Some("linearizability/stale-read"), "durability/lost-write"));
        assert!(!may_be(crash, "crashes/panic-99999999") && !may_be(crash, "linearizability/stale-read"));
    }

    #[test]
    fn a_rarer_bug_needs_more_passes() {
        let needed = |reproduced, runs| passes_needed(Rate { reproduced, runs });
        assert_eq!([needed(5, 5), needed(2, 3), needed(1, 5)], [4, 11, 50]);
    }
}
