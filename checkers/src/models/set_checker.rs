//! The checker of recorded sets: chosen by the operations in the history.
//!
//! A set that is read as a whole is checked element by element ([`crate::set_full`]), as in trials. A set
//! with `remove` or `contains` is checked by linearizability ([`super::element_set`]).

use crate::set_full::SetFull;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched, Watch};
use elenchus_core::history::{History, Malformed};
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use std::collections::BTreeSet;

/// Checks sets by the checker that fits their operations.
pub(super) struct SetChecker {
    /// The initial elements of every set.
    pub initial: BTreeSet<Value>,
    /// The checker for reads of the whole set.
    pub whole: SetFull,
    /// The checker for `remove` and `contains`, with the same initial elements; `None` if the set has neither.
    pub elements: Option<Box<dyn Checker>>,
}

impl Checker for SetChecker {
    fn name(&self) -> &str {
        "set"
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_watched(history, budget, &Unwatched)
    }

    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let has_elements = history.invoked_names().iter().any(|f| matches!(*f, "remove" | "contains"));
        match self.elements.as_ref().filter(|_| has_elements) {
            Some(elements) => elements.check_watched(history, budget, watch),
            None => self.whole.check_from(&self.initial, history, budget),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::models::catalogue::{Choices, named};
    use elenchus_core::budget::Budget;
    use elenchus_core::format;
    use elenchus_core::value::Value;
    use elenchus_core::verdict::Validity;

    fn judged(edn: &str) -> (String, Validity) {
        judged_from(None, edn)
    }

    fn judged_from(initial: Option<Value>, edn: &str) -> (String, Validity) {
        let history = format::read(edn.as_bytes(), None).expect("it is EDN").history;
        let set = named("set").expect("there is a set");
        let checker = (set.checker)(&Choices { initial, ..Choices::default() }).expect("a list");
        let verdict = checker.check(&history, &Budget::unlimited()).expect("it can be decoded");
        (verdict.checker, verdict.validity)
    }

    #[test]
    fn the_operations_decide_how_a_set_is_judged() {
        let add = "{:process 0 :type :invoke :f :add :value 7} {:process 0 :type :ok :f :add :value 7}\n";
        let read =
            "{:process 1 :type :invoke :f :read :value nil} {:process 1 :type :ok :f :read :value [7]}\n";
        let contains = "{:process 1 :type :invoke :f :contains :value 7} \
                        {:process 1 :type :ok :f :contains :value false}\n";
        assert_eq!(judged(&format!("{add}{read}")), ("set-full".into(), Validity::Valid));
        assert_eq!(judged(&format!("{add}{contains}")), ("linearizability".into(), Validity::Invalid));
    }

    #[test]
    fn both_checkers_know_the_initial_elements() {
        let read = "{:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value [7]}\n";
        let contains = "{:process 1 :type :invoke :f :contains :value 7} \
                        {:process 1 :type :ok :f :contains :value true}\n";
        let seven = Some(Value::vector([Value::Int(7)]));
        for edn in [read, contains] {
            assert_eq!(judged(edn).1, Validity::Invalid);
            assert_eq!(judged_from(seven.clone(), edn).1, Validity::Valid);
        }
    }
}
