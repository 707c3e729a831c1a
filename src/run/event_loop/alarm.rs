//! Announces a violation during the main phase, and decides whether that phase ends early.

use super::Log;
use crate::files::{self, EARLY_VIOLATION, file};
use crate::run::context::Trial;
use crate::run::early;
use crate::run::headroom::Headroom;
use crate::terminal;
use elenchus_core::fault_log::encode_note;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use std::io::{self, IsTerminal};
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The log of a shorter trial would only have the same sentence twice.
const LOGGED_FROM: Duration = Duration::from_secs(60);

pub(in crate::run) struct Alarm<'t> {
    trial: &'t Trial<'t>,
    headroom: Headroom<'t>,
    due: Time,
    /// When to look for a violation again.
    check_due: Time,
}

impl<'t> Alarm<'t> {
    pub fn new(trial: &'t Trial<'t>) -> Alarm<'t> {
        let is_checked = trial.plan.fail_fast || !trial.plan.testbed().can().virtual_time;
        let check_due = if is_checked { Time::ZERO } else { Time::MAX };
        Alarm { trial, headroom: Headroom::new(trial.folder, &trial.plan), due: Time::ZERO, check_due }
    }

    /// Records a violation that was just found. The result is whether nothing more may begin.
    pub(super) fn poll(&mut self, now: Time, log: &mut Log) -> io::Result<bool> {
        let Trial { plan, early_end, .. } = self.trial;
        if now < self.due || early_end.get().is_some() {
            return Ok(early_end.get().is_some());
        }
        self.due = now + LOOK_EVERY;
        let seconds = now.as_secs_f64();
        if now >= self.check_due
            && let Some(why) = self.violation(now, log)?
        {
            self.check_due = Time::MAX;
            if plan.fail_fast {
                early_end.get_or_init(|| "--fail-fast ended the trial at its first violation".into());
            }
            if !terminal::is_shared() && (io::stderr().is_terminal() || plan.time_limit.0 > LOGGED_FROM) {
                let next =
                    if plan.fail_fast { "ending the trial" } else { "Ctrl-C ends the trial and reports it" };
                message!("elenchus: violation found after {seconds:.1} s ({next}): {why}");
            }
            // How far a counterexample is minimised depends on real time, and a simulated history must not.
            if !plan.testbed().can().virtual_time {
                log.entry(now, &encode_note(&NoteKind::Violation.with(vec![("why", why)])));
            }
        }
        if let Some(why) = self.trial.workload.failure() {
            early_end.get_or_init(|| why);
        }
        if let Some(why) = self.headroom.shortage(log.events()) {
            early_end.get_or_init(|| format!("the trial stopped after {seconds:.0} s, because {why}"));
            if !plan.testbed().can().virtual_time {
                log.entry(now, &encode_note(&NoteKind::Shortage.because(why)));
            }
        }
        Ok(early_end.get().is_some())
    }

    /// The checker process follows a live trial. A simulation is checked here instead, at fixed virtual times, so that a
    /// seed always ends at the same event.
    fn violation(&mut self, now: Time, log: &mut Log) -> io::Result<Option<String>> {
        let Trial { plan, folder, workload, .. } = self.trial;
        if !plan.testbed().can().virtual_time {
            return Ok(std::fs::read_to_string(folder.join(EARLY_VIOLATION)).ok());
        }
        self.check_due = now + (now.since(Time::ZERO) / 2).max(Duration::from_secs(2));
        log.flush()?;
        let history = files::read_history(&folder.join(file::HISTORY)).map_err(io::Error::other)?.history;
        Ok(early::violation(plan, &workload.checkers(), &history, plan.check_timeout.0))
    }
}
