//! Checks the history of a trial that is still running.
//!
//! An open operation counts as indeterminate, which allows whatever it may still return.

use crate::plan::TrialSpec;
use elenchus_checkers::{Checks, bank, leases, linearizability, revisions, set_full, transactions};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched};
use elenchus_core::fault_log;
use elenchus_core::history::History;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::properties::Data;
use std::time::Duration;

/// The checkers whose violations no later event can excuse.
const CONCLUSIVE: [&str; 6] = [
    linearizability::NAME,
    transactions::NAME,
    bank::NAME,
    transactions::LONG_FORK_NAME,
    revisions::NAME,
    leases::NAME,
];

/// Describes a violation that is certain already, if one is found in time.
pub(crate) fn violation(
    plan: &TrialSpec,
    checkers: &[Box<dyn Checker>],
    history: &History,
    time: Duration,
) -> Option<String> {
    // In other workloads, an element that is missing from the last read may only be late.
    let has_own_sets = plan.workload_properties().data == Data::Sets;
    let is_conclusive = |name: &str| CONCLUSIVE.contains(&name) || name == set_full::NAME && has_own_sets;
    let budget = Budget::new(time, plan.check_memory.0).with_threads(1);
    let conclusive = checkers.chunks(1).filter(|one| is_conclusive(one[0].name()));
    let mut verdicts =
        conclusive.flat_map(|one| Checks::new(one).finish(history, &budget, &Unwatched)).flatten();
    let Verdict { checker, why, .. } = verdicts.find(|it| it.validity == Validity::Invalid)?;
    (!fault_log::spans(history).iter().any(fault_log::Span::was_unfit)).then(|| format!("{checker}: {why}"))
}
