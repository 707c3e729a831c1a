//! Notices an operation of a custom workload that was never sent, because its `result-of` never had a result.

use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::custom::CustomSpec;
use std::collections::BTreeSet;

const NAME: &str = "result-of";

/// Gives `unknown`. It exists only for a history that lacks such an operation.
pub(super) struct UnsentOperation(String);

impl UnsentOperation {
    pub fn of(workload: &CustomSpec, history: &History) -> Option<UnsentOperation> {
        let mut dependent = workload.operations.iter().filter(|it| !it.value.sources().is_empty()).peekable();
        dependent.peek()?;
        let sent = BTreeSet::from_iter(history.invocations().map(|call| history.event_without_value(call).f));
        let unsent = dependent.find(|operation| !sent.contains(operation.f.name()))?;
        Some(UnsentOperation(format!(
            "`{}` was never sent, because no result of `{}` fitted its `result-of`; check `at` and `except`",
            unsent.f.name(),
            unsent.value.sources().join("` or `")
        )))
    }
}

impl Checker for UnsentOperation {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, _history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        Ok(Verdict::new(NAME, Validity::Unknown, self.0.clone()))
    }
}
