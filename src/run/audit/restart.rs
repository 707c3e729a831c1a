//! Restarts the nodes and reads them again, so that damage on disk shows.
//!
//! They are restarted one at a time, which even a cluster survives that cannot lose all its nodes at once. Each
//! kill waits until the other nodes have recovered from their own restarts.

use super::liveness::Watched;
use super::record::Step;
use super::{Auditor, Runner, Stop, await_task, list};
use crate::files::file;
use crate::run::event_loop::{End, EventLoopError};
use crate::run::final_operations::FinalOperations;
use crate::run::live::LiveCluster;
use crate::run::probe::{self, Probed};
use crate::run::startup::start_timeout;
use elenchus_core::cluster::Cluster;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_systems::antithesis;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, SystemTime};
use tokio::time::{sleep, timeout};

/// The field of the note about a restart that is not part of the final one, since the instance had stopped.
pub(crate) const REVIVED: &str = "revived";

impl Auditor<'_> {
    /// Whether the final operations are repeated after the restart.
    pub fn rereads(&self) -> bool {
        !self.spec.restart.is_empty() && self.plan.workload_properties().can_reread
    }

    /// Does what an operator would do once the faults are over: restarts the instances that have exited, or that may
    /// refuse work after a disk error. A crash is still a finding, but no longer hides all others.
    pub fn revive(&self, runner: &mut Runner<'_>) -> Result<(), EventLoopError> {
        if !self.spec.strict_exits || !runner.has_no_faults() {
            return Ok(());
        }
        match self.watched().into_iter().try_for_each(|watched| self.revive_one(runner, watched)) {
            Err(Stop::Failed(error)) => Err(error),
            // The next phase notices the interruption too.
            Ok(()) | Err(Stop::Interrupted) => Ok(()),
        }
    }

    fn revive_one(&self, runner: &mut Runner<'_>, watched: Watched) -> Result<(), Stop> {
        let cluster = watched.cluster.clone();
        let instance = watched.instance.clone();
        let has_stopped = cluster.had_disk_error(&instance)
            || await_task(runner, async move { watched.exited().await })?.is_some();
        if has_stopped && (self.spec.restart.contains(&instance) || self.keeps_data(&cluster, &instance)) {
            // If this fails, the node is reported as down.
            let fields = vec![("node", instance.to_string()), (REVIVED, "true".into())];
            runner.note(&NoteKind::FinalRestart.with(fields))?;
            let _ = self.kill_and_start(runner, &cluster, &instance)?;
        }
        Ok(())
    }

    /// `can_compare`: whether a comparison of the replicas shows that a node has caught up.
    pub(super) fn restart(
        &self,
        runner: &mut Runner<'_>,
        reread: Option<FinalOperations>,
        can_compare: bool,
    ) -> Result<Step, Stop> {
        let Some(cluster) = self.own_cluster() else {
            return Ok(Step::Skipped("the cluster was already running".into()));
        };
        if self.plan.application.is_some() {
            return Ok(Step::Skipped("nothing would read the command's data again".into()));
        }
        if self.spec.restart.is_empty() {
            let why = "no node is known to survive a kill; if they do, set `final-restart = [\"all\"]`";
            return Ok(Step::Skipped(why.into()));
        }
        let mut instances =
            Vec::from_iter(self.spec.restart.iter().filter(|it| self.keeps_data(cluster, it)));
        if instances.is_empty() {
            return Ok(Step::Skipped("the nodes wrote no file in their directories".into()));
        }
        // With the leader last, there is only one election.
        let asked = cluster.clone();
        let leaders = await_task(runner, async move { asked.leaders().await.unwrap_or_default() })?;
        let mut order = instances.clone();
        order.order_by_key(|instance| leaders.contains(instance));
        let mut remark = "";
        for (number, instance) in order.iter().enumerate() {
            if let Some(failure) = self.await_others(runner, cluster, instance, number)? {
                return Ok(failure);
            }
            // The next kill could take the last good copy. The audit compares them again, and reports the difference.
            if number > 0 && can_compare && !matches!(self.compare_replicas(runner)?, Step::Passed(_)) {
                instances.retain(|it| order[..number].contains(it));
                remark = " (no others, since the replicas no longer agreed)";
                break;
            }
            if let Some(failure) = self.restart_one(runner, cluster, instance, number)? {
                return Ok(failure);
            }
        }
        let restarted = format!("restarted {}{remark}", list(instances));
        let Some(mut reread) = reread else {
            return Ok(Step::Passed(format!(
                "{restarted}; this checks only that they start again, and not their data, because this workload cannot \
                 repeat its final reads"
            )));
        };
        runner.note(&NoteKind::Reread.with(Vec::new()))?;
        if reread.run(runner)? == End::Interrupted {
            return Err(Stop::Interrupted);
        }
        Ok(match reread.last_failure {
            _ if reread.is_finished => Step::Passed(format!("{restarted}, and repeated the final reads")),
            Some((slot, error)) => {
                let nodes = self.plan.client_nodes();
                let node = &nodes[slot.0 as usize % nodes.len()];
                Step::Stalled(format!(
                    "{restarted}, but reads on {node} still failed after {}: {error}",
                    self.plan.final_limit
                ))
            }
            None => Step::Undecided(format!("{restarted}, but the final reads did not finish in time")),
        })
    }

    /// Gives the other instances as much time since their last start as the campaign's faults do. `Some` if the
    /// cluster then does not work.
    fn await_others(
        &self,
        runner: &mut Runner<'_>,
        cluster: &LiveCluster,
        next: &NodeId,
        number: usize,
    ) -> Result<Option<Step>, Stop> {
        let others = cluster.instances().iter().filter(|other| *other != next);
        let youngest = others.filter_map(|other| Some((cluster.uptime(other)?, other))).min();
        let Some((uptime, youngest)) = youngest else { return Ok(None) };
        let wait = self.plan.restart_spacing().saturating_sub(uptime);
        if wait.is_zero() {
            return Ok(None);
        }
        await_task(runner, async move { sleep(wait).await })?;
        // Some replicas catch up only with the next write, and the campaign's faults were under load.
        self.write_everywhere(runner, youngest, &format!("before-restart-{number}"))
    }

    /// Restarts an instance, and waits until the cluster works again. `Some` if it does not.
    fn restart_one(
        &self,
        runner: &mut Runner<'_>,
        cluster: &Rc<LiveCluster>,
        instance: &NodeId,
        number: usize,
    ) -> Result<Option<Step>, Stop> {
        runner.note(&NoteKind::FinalRestart.with(vec![("node", instance.to_string())]))?;
        if let Err(why) = self.kill_and_start(runner, cluster, instance)? {
            return Ok(Some(Step::Undecided(format!("cannot restart {instance}: {why}"))));
        }
        let limit = start_timeout(self.plan);
        match await_task(runner, becomes_ready(cluster.clone(), instance.clone(), limit))? {
            Some(true) => {}
            Some(false) => {
                return Ok(Some(Step::Stalled(format!("{instance} exited when it was restarted"))));
            }
            None => {
                let why = format!(
                    "{instance} was not ready {limit:?} after its restart (see `cluster.ready` and `start-timeout`)"
                );
                return Ok(Some(Step::Undecided(cluster.unfinished_hook(instance).unwrap_or(why))));
            }
        }
        self.await_dependents(runner)?;
        self.write_everywhere(runner, instance, &format!("restart-{number}"))
    }

    /// Writes keys of this name through each node, after the restart of `instance`. `Some` if no write succeeds.
    fn write_everywhere(
        &self,
        runner: &mut Runner<'_>,
        instance: &NodeId,
        name: &str,
    ) -> Result<Option<Step>, Stop> {
        let Some(write) = self.trial.workload.probe_write().filter(|_| self.rereads()) else {
            return Ok(None);
        };
        let stem = format!("{}/{name}", self.trial.record.prefix);
        let served = self.plan.served_nodes().len();
        let why = match probe::repeat(runner, write, served, &stem)? {
            Probed::Passed => return Ok(None),
            Probed::Interrupted => return Err(Stop::Interrupted),
            Probed::Failed(error) => format!("no write succeeded after {instance} was restarted: {error}"),
        };
        // The new leader may be a node without a client.
        Ok(Some(if served < self.plan.client_nodes().len() {
            Step::Undecided(why)
        } else {
            Step::Stalled(why)
        }))
    }

    fn kill_and_start(
        &self,
        runner: &mut Runner<'_>,
        cluster: &Rc<LiveCluster>,
        instance: &NodeId,
    ) -> Result<Result<(), String>, Stop> {
        let cluster = cluster.clone();
        let instance = instance.clone();
        let limit = self.plan.fault_timeout();
        let restart = async move {
            cluster.kill(&instance).await?;
            cluster.start(&instance).await
        };
        Ok(match await_task(runner, async move { timeout(limit, restart).await })? {
            Ok(restarted) => restarted.map_err(|why| why.to_string()),
            Err(_) => Err(format!("timed out after {limit:?}")),
        })
    }

    /// Whether the instance has written a file. Other machines are not searched.
    fn keeps_data(&self, cluster: &LiveCluster, instance: &NodeId) -> bool {
        let directory = self.trial.folder.join(file::DATA).join(instance.as_str());
        !self.plan.testbed().can().local_processes
            || cluster.first_start(instance).is_some_and(|start| has_file_since(&directory, start))
    }
}

/// `None` if the instance is neither ready nor gone in time.
async fn becomes_ready(cluster: Rc<LiveCluster>, instance: NodeId, limit: Duration) -> Option<bool> {
    timeout(limit, cluster.becomes_ready(&instance)).await.ok()
}

fn has_file_since(directory: &Path, since: SystemTime) -> bool {
    directory.read_dir().into_iter().flatten().flatten().any(|entry| match entry.metadata() {
        Ok(data) if data.is_dir() => has_file_since(&entry.path(), since),
        Ok(data) => {
            data.is_file()
                && !antithesis::is_output(&entry.path())
                && data.modified().is_ok_and(|time| time >= since)
        }
        Err(_) => false,
    })
}
