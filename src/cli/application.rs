//! The arguments that name an application: its command after `--`, its set-up and its workers.

use super::PlanArgs;
use clap::Args;

/// The application of `test`, `hunt`, `plan` and `up`.
#[derive(Clone, Debug, Args)]
pub(super) struct ApplicationArgs {
    /// Shell command that prepares the cluster once, such as your migrations; it gets no faults
    #[arg(long, value_name = "COMMAND")]
    pub setup: Option<String>,
    /// Shell command of a process that runs for the whole trial, such as a worker or an API server; repeatable
    #[arg(long, value_name = "COMMAND")]
    pub worker: Vec<String>,
    /// Command to run against the cluster, such as your tests
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}

impl ApplicationArgs {
    /// Adds the application to the arguments of a trial.
    pub fn move_into(&mut self, plan: &mut PlanArgs) {
        plan.selection.command = std::mem::take(&mut self.command);
        plan.selection.setup = self.setup.take();
        plan.selection.workers = std::mem::take(&mut self.worker);
    }
}
