//! Looks for a violation while the trial runs, and leaves it in a file for the controller.

use crate::files::{self, EARLY_VIOLATION};
use crate::plan::TrialSpec;
use crate::run::early;
use elenchus_core::checker::Checker;
use elenchus_core::history::History;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Checks take at most one part in so many of the time. The nodes need the CPU more.
const SHARE: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);

pub(super) struct EarlyCheck<'c> {
    /// Empty once a violation was found.
    checkers: &'c [Box<dyn Checker>],
    plan: &'c TrialSpec,
    path: PathBuf,
    began: Instant,
    due: Instant,
    was_suspected: bool,
}

impl<'c> EarlyCheck<'c> {
    pub fn new(folder: &Path, plan: &'c TrialSpec, checkers: &'c [Box<dyn Checker>]) -> EarlyCheck<'c> {
        let checkers = if plan.testbed().can().fail_fast.is_ok() { checkers } else { &[] };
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
        if let Some(why) = early::violation(self.plan, self.checkers, history, time) {
            self.checkers = &[];
            // Without the file the trial runs to its end, where the violation is found again.
            let _ = files::write_whole(&self.path, why.as_bytes());
        }
        self.due = now + (now.elapsed() * SHARE).max(PAUSE_MIN);
    }
}

impl Drop for EarlyCheck<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
