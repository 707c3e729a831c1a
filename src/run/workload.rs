//! Workloads without their types, so that a registry can list them.

use super::any_workload::{AnyWorkload, Untyped};
use super::probe::SentWrites;
use super::{Failed, ScriptRun, TestbedChoice};
use crate::plan::TrialSpec;
use elenchus_core::checker::Checker;
use elenchus_core::client::Capability;
use elenchus_core::workload::Workload;
use std::path::Path;
use std::rc::Rc;
use std::time::Instant;

/// A workload whose operation types are hidden.
pub trait ErasedWorkload {
    /// Runs a trial and leaves its files in `folder`.
    fn run_trial(
        &self,
        plan: &TrialSpec,
        prefix: &str,
        testbed: TestbedChoice,
        folder: &Path,
    ) -> Result<(), Failed>;

    /// Runs the plan's script in memory.
    fn run_trial_script(
        &self,
        plan: &TrialSpec,
        enough: Option<&str>,
        deadline: Option<Instant>,
        with_lines: bool,
    ) -> Result<ScriptRun, Failed>;

    /// What it needs of a client.
    fn needs(&self) -> &'static [Capability];

    /// Whether its operations wait for each other by design.
    fn waits(&self) -> bool {
        false
    }

    /// See [`Workload::writes`].
    fn writes(&self) -> Option<Vec<&'static str>> {
        None
    }

    /// The checkers of the workload's guarantee.
    fn checkers(&self) -> Vec<Box<dyn Checker>>;
}

/// Hides the types of a workload, for a [`Registry`](crate::registry::Registry).
pub fn erase<W: Workload>(workload: W) -> Box<dyn ErasedWorkload> {
    Box::new(Erased(Rc::new(Untyped(workload, SentWrites::default()))))
}

struct Erased(Rc<AnyWorkload>);

impl ErasedWorkload for Erased {
    fn run_trial(
        &self,
        plan: &TrialSpec,
        prefix: &str,
        testbed: TestbedChoice,
        folder: &Path,
    ) -> Result<(), Failed> {
        super::run(self.0.clone(), plan, prefix, testbed, folder)
    }

    fn run_trial_script(
        &self,
        plan: &TrialSpec,
        enough: Option<&str>,
        deadline: Option<Instant>,
        with_lines: bool,
    ) -> Result<ScriptRun, Failed> {
        super::run_script(&self.0, plan, enough, deadline, with_lines)
    }

    fn needs(&self) -> &'static [Capability] {
        self.0.needs()
    }

    fn waits(&self) -> bool {
        self.0.waits()
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        self.0.writes()
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.0.checkers()
    }
}
