//! Runs several checkers on one history.

use crate::anomaly_names::name_anomalies;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Incremental, Unwatched, Watch};
use elenchus_core::history::{History, Malformed};
use elenchus_core::verdict::{Validity, Verdict};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The verdict of each checker, in their order. A checker that panics gives `unknown`; the others still run.
/// The checkers share the budget: later ones have the time that is left.
pub fn check_all(
    checkers: Vec<Box<dyn Checker>>,
    history: &History,
    budget: &Budget,
) -> Result<Vec<Verdict>, Malformed> {
    check_all_watched(checkers, history, budget, &Unwatched)
}

/// As [`check_all`], and notifies `watch` of each partial decision.
pub fn check_all_watched(
    checkers: Vec<Box<dyn Checker>>,
    history: &History,
    budget: &Budget,
    watch: &dyn Watch,
) -> Result<Vec<Verdict>, Malformed> {
    Checks::new(&checkers).finish(history, budget, watch)
}

/// Several checkers at work on a history that may still grow. See [`Incremental`].
pub struct Checks<'c>(Vec<Check<'c>>);

type Check<'c> = (&'c dyn Checker, Option<Box<dyn Incremental + 'c>>);

impl<'c> Checks<'c> {
    /// The checks before the first event.
    pub fn new(checkers: &'c [Box<dyn Checker>]) -> Checks<'c> {
        Checks(checkers.iter().map(|checker| (checker.as_ref(), checker.incremental())).collect())
    }

    /// Does some work ahead. The work of a checker that panics is dropped.
    pub fn advance(&mut self, history: &History, budget: &Budget) {
        for (_, check) in &mut self.0 {
            check.take_if(|check| catch_unwind(AssertUnwindSafe(|| check.advance(history, budget))).is_err());
        }
    }

    /// See [`Incremental::suspects_violation`].
    pub fn suspects_violation(&self) -> bool {
        self.0.iter().flat_map(|(_, check)| check).any(|check| check.suspects_violation())
    }

    /// As [`check_all_watched`].
    pub fn finish(
        self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Vec<Verdict>, Malformed> {
        let mut verdicts = Vec::new();
        for (checker, check) in self.0 {
            let checked = catch_unwind(AssertUnwindSafe(|| match check {
                Some(check) => check.finish(history, budget, watch),
                None => checker.check_watched(history, budget, watch),
            }));
            verdicts.push(name_anomalies(match checked {
                Ok(verdict) => verdict?,
                Err(panic) => Verdict::new(checker.name(), Validity::Unknown, panic_text(panic.as_ref())),
            }));
        }
        Ok(verdicts)
    }
}

pub(crate) const PANICKED: &str = "the checker panicked";

/// The reason for the verdict of a checker that panicked.
pub(crate) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    format!("{PANICKED}: {}", panic_message(panic))
}

pub(crate) fn panic_message(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("without a message")
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Returns(Validity);
    impl Checker for Returns {
        fn name(&self) -> &str {
            "says"
        }
        fn check(&self, _: &History, _: &Budget) -> Result<Verdict, Malformed> {
            Ok(Verdict::new("says", self.0, "so"))
        }
    }

    struct Panics;
    impl Checker for Panics {
        fn name(&self) -> &str {
            "panics"
        }
        fn check(&self, _: &History, _: &Budget) -> Result<Verdict, Malformed> {
            panic!("index out of {}", "bounds")
        }
    }

    struct Fails;
    impl Checker for Fails {
        fn name(&self) -> &str {
            "breaks"
        }
        fn check(&self, _: &History, _: &Budget) -> Result<Verdict, Malformed> {
            Err(Malformed { index: 3, what: "no such function".into() })
        }
    }

    fn all(checkers: Vec<Box<dyn Checker>>) -> Result<Vec<Verdict>, Malformed> {
        let history = History::seal([]).expect("an empty history is valid");
        check_all(checkers, &history, &Budget::unlimited())
    }

    #[test]
    fn a_checker_that_panics_is_unknown_and_the_others_still_run() {
        let verdicts = all(vec![Box::new(Panics), Box::new(Returns(Validity::Invalid))]).expect("verdicts");
        assert_eq!(verdicts[0].validity, Validity::Unknown);
        assert!(verdicts[0].why.contains("index out of bounds"), "{}", verdicts[0].why);
        assert_eq!(Verdict::merge(&verdicts), Validity::Invalid);
    }

    #[test]
    fn a_history_that_cannot_be_decoded_is_an_error() {
        assert!(all(vec![Box::new(Returns(Validity::Valid)), Box::new(Fails)]).is_err());
    }
}
