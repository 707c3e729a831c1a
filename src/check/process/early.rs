//! Looks for a violation while the trial runs, and leaves it in a file for the controller.
//!
//! An open operation counts as indeterminate, which allows whatever it may still return.

use crate::files::{self, EARLY_VIOLATION};
use crate::plan::TrialSpec;
use elenchus_checkers::Checks;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched};
use elenchus_core::fault_log;
use elenchus_core::history::History;
use elenchus_core::verdict::{Validity, Verdict};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The checkers whose violations no later event can excuse.
const CONCLUSIVE: [&str; 6] = ["linearizability", "isolation", "bank", "long-fork", "revisions", "lease"];
/// Checks take at most one part in so many of the time. The nodes need the CPU more.
const SHARE: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);

pub(super) struct EarlyCheck<'c> {
    /// Empty once a violation was found.
    checkers: Vec<&'c [Box<dyn Checker>]>,
    plan: &'c TrialSpec,
    path: PathBuf,
    began: Instant,
    due: Instant,
    was_suspected: bool,
}

impl<'c> EarlyCheck<'c> {
    pub fn new(folder: &Path, plan: &'c TrialSpec, checkers: &'c [Box<dyn Checker>]) -> EarlyCheck<'c> {
        // In other workloads, an element that is missing from the last read may only be late.
        let has_own_sets = plan.workload == "set" && plan.custom_workload.is_none();
        let is_conclusive = |name: &str| CONCLUSIVE.contains(&name) || name == "set-full" && has_own_sets;
        let is_possible = plan.testbed().can().fail_fast.is_ok();
        let checkers = checkers.chunks(1).filter(|one| is_possible && is_conclusive(one[0].name())).collect();
        let (path, began) = (folder.join(EARLY_VIOLATION), Instant::now());
        EarlyCheck { checkers, plan, path, began, due: began, was_suspected: false }
    }

    /// Checks the history so far if it is time to, or if a violation is suspected for the first time.
    pub fn look(&mut self, history: &History, is_suspected: bool) {
        let now = Instant::now();
        if std::mem::replace(&mut self.was_suspected, is_suspected) == is_suspected && now < self.due {
            return;
        }
        // If the trial ends meanwhile, the rest of this check counts against the final one's limit.
        let time = (self.began.elapsed() / SHARE).min(self.plan.check_timeout.0 / 4);
        let budget = Budget::new(time, self.plan.check_memory.0).with_threads(1);
        let verdicts =
            self.checkers.iter().flat_map(|one| Checks::new(one).finish(history, &budget, &Unwatched));
        if let Some(Verdict { checker, why, .. }) =
            verdicts.flatten().find(|it| it.validity == Validity::Invalid)
        {
            self.checkers.clear();
            if !fault_log::spans(history).iter().any(fault_log::Span::was_unfit) {
                // Without the file the trial runs to its end, where the violation is found again.
                let _ = files::write_whole(&self.path, format!("{checker}: {why}").as_bytes());
            }
        }
        self.due = now + (now.elapsed() * SHARE).max(PAUSE_MIN);
    }
}

impl Drop for EarlyCheck<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
