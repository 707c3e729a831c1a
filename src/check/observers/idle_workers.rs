//! A worker that has never called the cluster was not tested, whatever faults the trial had.

use crate::check::signature;
use crate::plan::TrialSpec;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::command_run::COMMAND;

/// The workers that should call the cluster. A compose file may have idle tools among its services.
#[derive(Default)]
pub(super) struct IdleWorkers(Vec<String>);

impl IdleWorkers {
    pub fn of(plan: &TrialSpec) -> IdleWorkers {
        let workers = plan.application.iter().flat_map(|application| &application.worker);
        let local = workers.filter(|(_, worker)| worker.command.is_some()).map(|(name, _)| name.clone());
        IdleWorkers(local.filter(|name| !plan.accept.contains(&signature_of(name))).collect())
    }

    /// Why a trial with these calls is not valid, if it is not.
    pub fn gap(&self, calls: &[ApplicationCall]) -> Option<String> {
        let idle = self.0.iter().find(|worker| calls.iter().all(|call| call.caller != **worker))?;
        Some(format!(
            "the worker `{idle}` made no call to the cluster, so it was not tested; if it needs none, add `{}` to `accept`",
            signature_of(idle)
        ))
    }
}

fn signature_of(worker: &str) -> String {
    signature::new(COMMAND, "idle-worker", worker)
}
