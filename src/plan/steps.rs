//! What the trial of an application does, step by step.

use super::TrialSpec;
use crate::settings::quantity::Span;
use elenchus_core::call_fault::CallFault;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The pause before a run that has failed after healing is repeated.
const SECOND_CHANCE_PAUSE: Duration = Duration::from_secs(5);
/// The same after a call fault, when the first run follows at once, and a worker may still be backing off.
const BACKOFF_PAUSE: Duration = Duration::from_secs(30);

/// How an application is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode<'p> {
    /// It has no command, as in `elenchus up`.
    StayUp,
    /// It has only the faults that it requests itself.
    Once,
    /// With the faults of `nemesis`, `scenarios` and `schedule`.
    RandomFaults,
    /// Its calls are listed, and get no faults.
    Record,
    CallFaults(&'p [CallFault]),
}

/// A step is skipped if those before it have left it nothing to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Step {
    /// Serves requests for faults, until it is told to stop.
    StayUp,
    /// Runs the command without faults, unless an earlier run has failed.
    Run,
    /// Lists the calls so far, which are those that a call fault can hit.
    ListCalls,
    /// Repeats the command under faults for the trial's time limit, and heals them.
    RunUnderFaults,
    RunWithCallFaults,
    /// Runs it after faults and this pause, unless it has already passed since they were healed.
    RunAfterHealing(Span),
    /// If it still fails, new workers show whether the old ones were to blame.
    RunWithNewWorkers,
    /// If it has failed after waiting for a stopped server, shows whether the wait alone fails it.
    RunControl,
    /// Notes the workers that keep exiting after faults.
    WatchWorkers,
    /// The live checks and the audit.
    Check,
}

impl TrialSpec {
    /// `None` if the trial has a workload instead of an application.
    pub(crate) fn application_mode(&self) -> Option<Mode<'_>> {
        let application = self.application.as_ref()?;
        Some(match application.call_faults.as_deref() {
            _ if application.command.is_empty() => Mode::StayUp,
            None if self.has_faults() => Mode::RandomFaults,
            None => Mode::Once,
            Some([]) => Mode::Record,
            Some(faults) => Mode::CallFaults(faults),
        })
    }

    /// Whether a selected test need not run again if its run with the call faults speaks for itself. It has no worker
    /// that could have stalled, and after a failure it would only stumble over what it had no chance to clean up.
    pub(crate) fn may_end_early(&self) -> bool {
        self.application.as_ref().is_some_and(|it| !it.tests.is_empty() && it.worker.is_empty())
    }

    /// The same plan with the steps of its application.
    pub(super) fn with_steps(self) -> TrialSpec {
        use Step::*;
        let after_healing = |pause| [RunAfterHealing(Span(Duration::ZERO)), RunAfterHealing(Span(pause))];
        let is_repeatable = self.application.as_ref().is_some_and(|it| it.repeatable != Some(false));
        let steps = match self.application_mode() {
            None => Vec::new(),
            Some(Mode::StayUp) => vec![StayUp],
            Some(Mode::Once) => vec![Run, WatchWorkers, Check],
            // A command that passes only once would fail after healing, whatever the faults did.
            Some(Mode::RandomFaults) => {
                [&[Run, Run, RunUnderFaults][..], &after_healing(SECOND_CHANCE_PAUSE), &[WatchWorkers, Check]]
                    .concat()
            }
            Some(Mode::Record) if is_repeatable => vec![Run, ListCalls, Run, Check],
            Some(Mode::Record) => vec![Run, ListCalls, Check],
            Some(Mode::CallFaults(_)) => {
                let mut steps = vec![RunWithCallFaults];
                if is_repeatable {
                    steps.extend(after_healing(BACKOFF_PAUSE));
                    if !self.workers().is_empty() {
                        steps.push(RunWithNewWorkers);
                    }
                    steps.push(RunControl);
                }
                [steps, vec![WatchWorkers, Check]].concat()
            }
        };
        TrialSpec { steps, ..self }
    }
}
