//! One trial: from its plan to a history on disk.
//!
//! `run` is its whole course: the testbed starts the nodes, clients and faults act together, all faults are healed, the
//! clients send their last operations, the nodes stop. After the first event the history can be judged whatever else fails.
//!
//! | module | what it does |
//! |---|---|
//! | `finding` | says what a machine lacks |
//! | `launch` | runs a trial in this process or a new one, on its testbed |
//! | `sharing` | decides how many trials may run at once, by what they are seen to share |
//! | `testbed` | where the nodes run: memory, this machine, SSH hosts, containers, an external cluster, the simulator |
//! | `phases`, `script_generator` | what clients and nemesis do, drawn or written out |
//! | `application` | the same for a command as the workload, with its workers and the faults that it requests |
//! | `snapshot` | the state from which the trials of an application's hunt start |
//! | `early`, `headroom` | reasons to end early: a violation, or too little disk space or memory |
//! | `log_lines` | finds the log lines that scenarios wait for |
//! | `final_operations`, `probe` | send the final reads; try a write after them |
//! | `live_checks`, `checker_process` | run the checker programs that query the nodes; run any checker program |
//! | `audit` | then compares the replicas, restarts the nodes, and looks for those that are down |
//! | `event_loop` | invokes operations and faults and records all events |
//! | `live` | clients, nodes and faults in real time |
//! | `sim` | the same in simulated time |
//! | `compose`, `kubernetes` | the containers of a compose file; the pods of a namespace |
//! | `commands` | faults that a campaign's own commands inject, and the journal that undoes them |
//! | `startup`, `shutdown` | starts the nodes and waits until they are ready; stops them and keeps their logs |
//! | `earlier_logs` | keeps the logs that a restart would overwrite |
//! | `redact` | removes the secrets from the logs |
//! | `workload`, `any_workload`, `site` | workloads without their types; the trial as a user's own system sees it |
//! | `client_check` | starts a cluster only to try its client |
//! | `database` | starts a SQL database, or connects to it, only to run a script |
//! | `interrupt`, `progress`, `context` | Ctrl-C, the line on the terminal, what all of these share |

mod any_workload;
pub(crate) mod application;
pub(crate) mod audit;
pub(crate) mod checker_process;
pub(crate) mod client_check;
pub(crate) mod commands;
pub(crate) mod compose;
mod context;
pub(crate) mod database;
mod earlier_logs;
pub(crate) mod early;
pub(crate) mod event_loop;
mod final_operations;
pub(crate) mod finding;
mod headroom;
pub(crate) mod host_network;
mod host_ports;
mod interrupt;
pub(crate) mod kubernetes;
pub(crate) mod launch;
pub(crate) mod live;
pub(crate) mod live_checks;
pub(crate) mod log_lines;
mod phases;
mod private_tmp;
mod probe;
pub(crate) mod progress;
pub(crate) mod redact;
pub(crate) mod script_generator;
pub(crate) mod sharing;
pub(crate) mod shutdown;
pub(crate) mod sim;
pub(crate) mod site;
pub(crate) mod snapshot;
mod startup;
pub(crate) mod testbed;
pub(crate) mod workload;

pub use testbed::TestbedChoice;
pub use testbed::simulated::ScriptRun;

use crate::plan::TrialSpec;
use any_workload::AnyWorkload;
use context::Trial;
use event_loop::{End, EventLoopError};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use testbed::simulated::run_script;

/// A trial that could not be carried out. What its history holds can still be judged.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    /// The cluster did not come up.
    #[error("the cluster did not come up: {0}")]
    Setup(String),
    /// `application.setup` did not succeed.
    #[error("the set-up failed, so no test has run: {0}")]
    ApplicationSetup(String),
    /// A node crashed, or did not follow its protocol.
    #[error("{0}")]
    Node(String),
    /// The event loop could not go on.
    #[error("{0}")]
    Runner(#[from] EventLoopError),
    /// A file of the trial's folder could not be written.
    #[error("{}: {error}", path.display())]
    Folder {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: std::io::Error,
    },
    /// It exceeded its time limit.
    #[error("the trial exceeded its time limit")]
    Overdue,
    /// No runtime could be built.
    #[error("cannot start the async runtime: {0}")]
    Runtime(std::io::Error),
}

/// Carries a trial out. The keys of its clients begin with `prefix`.
fn run(
    workload: Rc<AnyWorkload>,
    plan: &TrialSpec,
    prefix: &str,
    choice: TestbedChoice,
    folder: &Path,
) -> Result<(), Failed> {
    let mut testbed = choice.open();
    let mut trial = Trial::begin(workload, plan, prefix, testbed.isolation(), folder)?;
    log::info!(
        "setting up {} nodes for the workload {} in {}",
        plan.nodes.len(),
        plan.workload,
        folder.display()
    );
    let end = match testbed.provision(&mut trial) {
        Ok(true) => {
            if let Some(world) = testbed.live_world() {
                trial.log_sql(world.began());
            }
            log::info!("starting {} clients for {}", plan.concurrency, plan.time_limit);
            phases::drive(&trial, testbed.world())
        }
        Ok(false) => Ok(End::Interrupted),
        Err(failed) => Err(failed),
    };
    log::info!("stopping the nodes and collecting their logs");
    let collected = testbed.collect(&mut trial, matches!(end, Ok(End::Completed)));
    log::debug!("releasing the testbed");
    // The testbed must be the last owner of its machines.
    trial.servers = None;
    trial.application = None;
    testbed.release(&mut trial);
    // Only now the logs in the trial's folder are complete.
    drop(testbed);
    trial.finish(end.and_then(|end| collected.map(|()| end)))
}
