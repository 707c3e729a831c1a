//! Recognises a test that has failed only because the application has caught the fault's error, as correct code may.

use super::super::test_errors::Reason;
use super::judgement::{Evidence, has_broken_connection};
use elenchus_core::call_fault::{Hit, Loss};
use elenchus_core::command_run::{COMMAND, ErrorKind};
use elenchus_core::origin::{Role, is_test_code};
use elenchus_core::test_report::TestPhase;
use std::fmt;

/// What has become of the error.
#[derive(Clone, Copy)]
pub(super) enum Handling {
    /// The test has run a step of a worker itself. The next step would take the job.
    LeftJobQueued,
    /// The test has not looked at the data since, so it can only object to what it was told.
    BecameResult,
    /// A job or a hook that the test has defined could not do its part.
    EndedCallback,
    /// The test has insisted on a hit. If other writes are dropped too, the faults at those show it.
    MissedCache,
}

impl fmt::Display for Handling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Handling::LeftJobQueued => {
                "the job stayed in its queue, so it may be late rather than lost; to tell, start the worker with --worker"
            }
            Handling::BecameResult => "no call followed, so the application may only have turned the error into a result",
            Handling::EndedCallback => "the error ended a function of the test that the application had called",
            Handling::MissedCache => "only a handshake or a key that expires was lost, which a cache may ignore",
        })
    }
}

impl Evidence<'_> {
    /// `None` if the run with the faults, whose error is of this kind, may show more than that.
    pub(super) fn handling(&self, kind: ErrorKind) -> Option<Handling> {
        let last = self.hits.last()?;
        let is_expectation = kind == ErrorKind::Assertion || self.has_stumbled_over_result(last);
        if !is_expectation || self.runs[0].has_hung || self.duplicate().is_some() {
            None
        } else if self.hits.iter().any(|hit| hit.loss == Loss::Turn && has_failed_command(hit)) {
            Some(Handling::LeftJobQueued)
        } else if !has_failed_command(last)
            || self.hits.iter().any(has_done_harm)
            || self.has_failed_later(last)
        {
            None
        } else if last.is_last_call {
            Some(Handling::BecameResult)
        } else if last.retried_after_ms.is_some() {
            None
        } else if last.loss == Loss::CacheEntry {
            Some(Handling::MissedCache)
        } else if last.origin.is_in_callback() {
            Some(Handling::EndedCallback)
        } else {
            None
        }
    }

    /// Whether the test's own line has failed on what the application returned, as it does on a missing value.
    fn has_stumbled_over_result(&self, hit: &Hit) -> bool {
        let line = Reason::of(&self.runs[0]).and_then(|reason| reason.line());
        let is_of_application = hit.origin.role() == Role::Application && !hit.origin.frames.is_empty();
        is_of_application && line.is_some_and(is_test_code)
    }

    /// Whether the failure is that of a clean-up or of a later test, which may have examined the data.
    fn has_failed_later(&self, hit: &Hit) -> bool {
        let Some(test) = hit.origin.body() else { return false };
        let failure = Reason::of(&self.runs[0]).and_then(|reason| reason.failure);
        failure.is_none_or(|it| it.test.as_deref() != Some(test) || it.phase == Some(TestPhase::Teardown))
    }
}

/// Whether the command has got an error from the fault.
fn has_failed_command(hit: &Hit) -> bool {
    hit.fault.caller == COMMAND && has_broken_connection(hit)
}

/// Whether the proxy has seen more than an error.
fn has_done_harm(hit: &Hit) -> bool {
    hit.loss == Loss::Item
        || hit.resent_write.is_some()
        || hit.raced_write.is_some()
        || hit.overtaken_by.is_some()
}
