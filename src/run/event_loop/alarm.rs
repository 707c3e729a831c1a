//! Announces a violation that the checker process finds during the main phase.

use crate::files::EARLY_VIOLATION;
use crate::plan::TrialSpec;
use crate::terminal;
use elenchus_core::time::Time;
use elenchus_core::world::Note;
use std::cell::Cell;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The log of a shorter trial would only have the same sentence twice.
const LOGGED_FROM: Duration = Duration::from_secs(60);

pub(in crate::run) struct Alarm<'t> {
    path: PathBuf,
    due: Time,
    plan: &'t TrialSpec,
    /// Set once the main phase is to end early.
    pub(super) has_failed_fast: &'t Cell<bool>,
}

impl<'t> Alarm<'t> {
    pub fn new(folder: &Path, plan: &'t TrialSpec, has_failed_fast: &'t Cell<bool>) -> Option<Alarm<'t>> {
        let alarm = Alarm { path: folder.join(EARLY_VIOLATION), due: Time::ZERO, plan, has_failed_fast };
        plan.testbed().can().fail_fast.is_ok().then_some(alarm)
    }

    /// The note for the history, once.
    pub(super) fn poll(&mut self, now: Time) -> Option<Note> {
        if now < self.due {
            return None;
        }
        self.due = now + LOOK_EVERY;
        let why = std::fs::read_to_string(&self.path).ok()?;
        self.due = Time::MAX;
        self.has_failed_fast.set(self.plan.fail_fast);
        if !terminal::is_shared() && (std::io::stderr().is_terminal() || self.plan.time_limit.0 > LOGGED_FROM)
        {
            let next =
                if self.plan.fail_fast { "ending the trial" } else { "Ctrl-C ends the trial and reports it" };
            message!("elenchus: violation found after {:.1} s ({next}): {why}", now.as_secs_f64());
        }
        Some(Note { f: "violation", fields: vec![("why", why)] })
    }
}
