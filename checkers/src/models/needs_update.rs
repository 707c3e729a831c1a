//! A collection or a counter to which nothing was added is trivially linearizable, which says nothing about it.

use super::catalogue::Choices;
use crate::vacuity::{lacks_update, no_update};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched, Watch};
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};

struct NeedsUpdate {
    checker: Box<dyn Checker>,
    /// The functions that add nothing.
    others: &'static [&'static str],
    has_initial: bool,
}

/// Wraps a checker so that it passes only if an operation succeeded whose function is none of `others`.
pub(super) fn needs_update(
    others: &'static [&'static str],
    choices: &Choices,
    checker: impl Checker + 'static,
) -> Box<dyn Checker> {
    let is_empty = |value: &Value| value.is_nil() || value.as_items().is_some_and(<[Value]>::is_empty);
    let has_initial = !choices.initial.as_ref().is_none_or(is_empty);
    Box::new(NeedsUpdate { checker: Box::new(checker), others, has_initial })
}

impl Checker for NeedsUpdate {
    fn name(&self) -> &str {
        self.checker.name()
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
        let mut verdict = self.checker.check_watched(history, budget, watch)?;
        let updates = || {
            history.invocations().filter(|call| !self.others.contains(&history.event_without_value(*call).f))
        };
        let is_ok = |call: Index| history.partner(call).is_some_and(|done| history.kind(done) == Kind::Ok);
        if verdict.validity == Validity::Valid && lacks_update(updates().map(is_ok), self.has_initial) {
            verdict.validity = Validity::Unknown;
            verdict.why = no_update(updates().next().map_or("update", |call| history.event(call).f));
        }
        Ok(verdict)
    }
}

#[cfg(test)]
mod tests {
    use crate::models::catalogue::{Choices, named};
    use elenchus_core::budget::Budget;
    use elenchus_core::format;
    use elenchus_core::verdict::Validity;

    #[test]
    fn a_collection_passes_only_after_an_update_has_succeeded() {
        for (model, update, read, argument, [empty, full]) in [
            ("set", "add", "read", "nil", ["[]", "[4]"]),
            ("set", "add", "contains", "4", ["false", "true"]),
            ("set-full", "add", "read", "nil", ["[]", "[4]"]),
            ("grow-only-set", "add", "read", "nil", ["[]", "[4]"]),
            ("element-set", "add", "contains", "4", ["false", "true"]),
            ("total-queue", "enqueue", "drain", "nil", ["[]", "[4]"]),
            ("fifo-queue", "enqueue", "dequeue", "nil", ["nil", "4"]),
            ("bag", "put", "take", "nil", ["nil", "4"]),
            ("stack", "push", "pop", "nil", ["nil", "4"]),
            ("priority-queue", "insert", "poll", "nil", ["nil", "4"]),
            ("min-priority-queue", "add", "take-min", "nil", ["nil", "4"]),
            ("append-log", "append", "read", "nil", ["[]", "[4]"]),
            ("counter", "add", "read", "nil", ["0", "4"]),
        ] {
            let checker =
                (named(model).expect("it is known").checker)(&Choices::default()).expect("a checker");
            for (end, result, expected) in [
                ("fail", empty, Validity::Unknown),
                ("info", empty, Validity::Unknown),
                ("ok", full, Validity::Valid),
            ] {
                let text = format!(
                    "{{:process 0 :type :invoke :f :{update} :value 4}} {{:process 0 :type :{end} :f :{update} :value 4}}
                     {{:process 1 :type :invoke :f :{read} :value {argument}}} {{:process 1 :type :ok :f :{read} :value {result}}}"
                );
                let history = format::read(text.as_bytes(), None).expect("it is EDN").history;
                let verdict = checker.check(&history, &Budget::unlimited()).expect("it decodes");
                assert_eq!(verdict.validity, expected, "{model} {end}: {}", verdict.why);
                assert!(
                    end == "ok" || verdict.why.starts_with(&format!("no {update} succeeded")),
                    "{}",
                    verdict.why
                );
            }
        }
    }
}
