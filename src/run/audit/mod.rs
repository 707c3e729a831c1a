//! The audit at the end of a live trial: what the nodes hold, beyond what clients saw (`docs/guides/audit.md`).
//!
//! Replicas are compared before the restart, which would repair damage in memory, and again after it, which shows damage
//! on disk. `src/check/checks/audit/` adds what the logs say.
//!
//! | module | what it does |
//! |---|---|
//! | `liveness` | finds the instances that are down |
//! | `replicas` | gives the replicas time to converge, and compares them by `digests` or by `peeks` |
//! | `digest_line` | reads a digest, and decides whether equal ones prove anything |
//! | `members` | compares the nodes' member lists |
//! | `restart` | restarts the nodes one at a time, and reads them again |
//! | `data_check` | runs the campaign's check of each data directory |
//! | `record` | the results, in `audit.json` |

mod data_check;
mod digest_line;
mod digests;
mod liveness;
mod members;
mod peeks;
pub(crate) mod record;
mod replicas;
mod restart;

pub(super) use data_check::check_data;
pub(crate) use restart::REVIVED;

use super::Failed;
use super::any_workload::AnyWorkload;
use super::context::Trial;
use super::event_loop::{End, EventLoopError};
use super::final_operations::FinalOperations;
use super::live::LiveCluster;
use crate::files::EARLY_VIOLATION;
use crate::plan::{AuditSpec, TrialSpec};
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Connector};
use elenchus_core::process::NodeId;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::command::UserCommand;
use futures_util::future::join_all;
use record::{AuditRecord, Step};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// The default time limit of the campaign's commands.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

type Runner<'t> = super::event_loop::Runner<'t, AnyWorkload>;

/// The nodes of a trial, as far as the audit can reach them.
pub(super) struct Servers {
    has_peek: bool,
    described: Option<Rc<DescribedSystem>>,
    cluster: Option<Rc<LiveCluster>>,
}

impl Servers {
    pub fn new(
        connector: &dyn Connector,
        described: Option<Rc<DescribedSystem>>,
        cluster: Option<Rc<LiveCluster>>,
    ) -> Servers {
        Servers { has_peek: connector.capabilities().contains(&Capability::Peek), described, cluster }
    }
}

pub(super) struct Auditor<'t> {
    trial: &'t Trial<'t>,
    plan: &'t TrialSpec,
    spec: &'t AuditSpec,
    servers: &'t Servers,
}

/// What answers one of the audit's questions.
#[derive(Clone, Copy)]
enum Source<'t> {
    Command(&'t UserCommand),
    Client(Capability),
}

/// Why the audit has no result.
enum Stop {
    Interrupted,
    Failed(EventLoopError),
}

impl From<EventLoopError> for Stop {
    fn from(error: EventLoopError) -> Stop {
        Stop::Failed(error)
    }
}

impl<'t> Auditor<'t> {
    pub fn of(trial: &'t Trial<'t>) -> Option<Auditor<'t>> {
        let plan = &trial.plan;
        Some(Auditor { trial, plan, spec: plan.audit.as_ref()?, servers: trial.servers.as_ref()? })
    }

    /// Audits the nodes after the final operations, and writes the record.
    pub fn run(
        &self,
        runner: &mut Runner<'_>,
        has_recovered: bool,
        reread: Option<FinalOperations>,
    ) -> Result<End, Failed> {
        log::info!("auditing the nodes");
        match self.steps(runner, has_recovered, reread) {
            Ok(record) => record.write(self.trial.folder).map(|()| End::Completed),
            Err(Stop::Interrupted) => Ok(End::Interrupted),
            Err(Stop::Failed(error)) => Err(error.into()),
        }
    }

    fn steps(
        &self,
        runner: &mut Runner<'_>,
        has_recovered: bool,
        reread: Option<FinalOperations>,
    ) -> Result<AuditRecord, Stop> {
        let obstacle = self.obstacle(runner, has_recovered);
        let down = self.find_down(runner, obstacle.is_none())?;
        if let Some(why) = obstacle.or((!down.is_empty()).then_some("a node was down")) {
            let prevented = || Step::Prevented(why.into());
            return Ok(AuditRecord::new(down, prevented(), prevented()));
        }
        let mut members = self.compare_members(runner)?;
        let mut replicas = self.compare_replicas(runner)?;
        let restart = match replicas {
            Step::Diverged(_) | Step::Stalled(_) if self.plan.accept.is_empty() => {
                Step::Prevented("the replicas already differed".into())
            }
            _ => self.restart(runner, reread, matches!(replicas, Step::Passed(_)))?,
        };
        let is_restarted = matches!(restart, Step::Passed(_));
        let mut down = self.find_down(runner, is_restarted)?;
        if is_restarted && down.is_empty() && matches!(replicas, Step::Passed(_) | Step::Skipped(_)) {
            let again = match (replicas, self.compare_replicas(runner)?) {
                // Every node may have lost its copy.
                (Step::Passed(_), Step::Skipped(why)) => Step::Undecided(why),
                (_, again) => again,
            };
            replicas = again.after_restart();
            if matches!(members, Some(Step::Passed(_))) {
                members = self.compare_members(runner)?.map(Step::after_restart);
            }
            down = self.find_down(runner, false)?;
        }
        let mut record = AuditRecord::new(down, replicas, restart);
        record.members = members;
        Ok(record)
    }

    /// The campaign's command, or else a client that has this capability and connects to the audited instances.
    fn source(&self, command: Option<&'t UserCommand>, question: Capability) -> Option<Source<'t>> {
        let cluster = self.plan.cluster.as_ref()?;
        let is_connected = self.plan.audited_instances().iter().all(|instance| cluster.has_clients(instance));
        let client = (is_connected && cluster.client.offers(question)).then_some(Source::Client(question));
        command.map(Source::Command).or(client)
    }

    /// The answer for each audited instance.
    fn ask_each(
        &self,
        runner: &mut Runner<'_>,
        system: &DescribedSystem,
        source: Source<'_>,
    ) -> Result<Vec<Result<String, String>>, Stop> {
        let limit = command_timeout(self.plan);
        let ask = |instance: &NodeId| -> LocalFuture<'static, _> {
            match source {
                Source::Client(question) => Box::pin(system.ask_client_for_text(instance, question, limit)),
                Source::Command(command) => {
                    let invocation = system.invocation(command, instance, &[], &BTreeMap::new());
                    let (host, directory) = system.machine(instance);
                    let directory = directory.to_owned();
                    Box::pin(async move { invocation?.run(&*host, &directory, limit).await })
                }
            }
        };
        let outputs = await_task(runner, join_all(self.plan.audited_instances().iter().map(ask)))?;
        Ok(outputs.into_iter().map(|output| output.map_err(|why| why.to_string())).collect())
    }

    /// Why the audit would only repeat what another verdict says, slowly.
    fn obstacle(&self, runner: &Runner<'_>, has_recovered: bool) -> Option<&'static str> {
        if self.trial.early_end.get().is_some() {
            Some("the trial ended early")
        } else if self.plan.accept.is_empty() && self.trial.folder.join(EARLY_VIOLATION).exists() {
            Some("a violation had already been found")
        } else if !runner.has_no_faults() {
            Some("a fault was not healed")
        } else {
            (!has_recovered).then_some("the final operations did not all succeed")
        }
    }

    /// The cluster, if this trial has started its processes.
    fn own_cluster(&self) -> Option<&Rc<LiveCluster>> {
        self.servers.cluster.as_ref().filter(|_| !self.plan.testbed().can().shared)
    }
}

fn await_task<T: 'static>(
    runner: &mut Runner<'_>,
    task: impl Future<Output = T> + 'static,
) -> Result<T, Stop> {
    runner.await_task(task)?.ok_or(Stop::Interrupted)
}

fn command_timeout(plan: &TrialSpec) -> Duration {
    plan.audit_table().and_then(|table| table.timeout).map_or(COMMAND_TIMEOUT, |timeout| timeout.0)
}

/// `n1, n2`
fn list<'n>(nodes: impl IntoIterator<Item = &'n NodeId>) -> String {
    Vec::from_iter(nodes.into_iter().map(NodeId::as_str)).join(", ")
}
