//! Finds the instances that are down. Answers to clients cannot show that, since the leader may give them all.

use super::record::Down;
use super::{Auditor, Runner, Stop, await_task};
use crate::run::live::{LiveCluster, REMOTE_SIZE_LIMIT};
use crate::run::startup::start_timeout;
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::process::NodeId;
use elenchus_systems::described::description::Ready;
use futures_util::future::join_all;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// A process that has run for less time may still be loading its data, or be in a crash loop.
const UPTIME_MIN: Duration = Duration::from_secs(1);
const PROBE_LIMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// One instance, with its `ready` probe.
pub(super) struct Watched {
    pub cluster: Rc<LiveCluster>,
    pub instance: NodeId,
    ready: Ready,
}

impl Auditor<'_> {
    /// The instances that have exited. If it `may_wait`, also those that fail their `ready` probes for too long.
    pub(super) fn find_down(&self, runner: &mut Runner<'_>, may_wait: bool) -> Result<Vec<Down>, Stop> {
        if may_wait {
            self.await_dependents(runner)?;
        }
        let may_wait = may_wait && self.plan.requires_audit();
        let checks = self.watched().into_iter().map(move |watched| async move {
            if may_wait { watched.stays_down().await } else { watched.exited().await }
        });
        let down = Vec::from_iter(await_task(runner, join_all(checks))?.into_iter().flatten());
        if !down.is_empty() && self.plan.testbed().can().ssh {
            // The note of an exit is recorded only once its host has answered.
            await_task(runner, async { sleep(REMOTE_SIZE_LIMIT).await })?;
        }
        Ok(down)
    }

    /// Gives the instances that have exited for lack of a dependency the time to start again, or to fail by themselves.
    pub(super) fn await_dependents(&self, runner: &mut Runner<'_>) -> Result<(), Stop> {
        let limit = start_timeout(self.plan);
        let waits = self.watched().into_iter().map(move |watched| async move {
            // One that is still down afterwards is reported as such.
            let _ = timeout(limit, watched.cluster.await_settling(&watched.instance)).await;
        });
        await_task(runner, join_all(waits)).map(drop)
    }

    pub(super) fn watched(&self) -> Vec<Watched> {
        let Some(cluster) = self.own_cluster() else { return Vec::new() };
        let watched = |instance| {
            let ready = self.plan.cluster.as_ref().map(|cluster| cluster.settings_of(&instance).ready);
            Watched { cluster: cluster.clone(), instance, ready: ready.unwrap_or_default() }
        };
        self.plan.instances().into_iter().map(watched).collect()
    }
}

impl Watched {
    /// `Some` if the instance has exited for good.
    pub async fn exited(&self) -> Option<Down> {
        if self.cluster.is_restarted(&self.instance) { None } else { self.not_running().await }
    }

    async fn not_running(&self) -> Option<Down> {
        self.cluster.died(&self.instance)?;
        // A command of the campaign may have started another process.
        let is_replaced = self.probe().await == Some(Ok(()));
        (!is_replaced).then(|| Down { instance: self.instance.clone(), not_ready: None })
    }

    async fn stays_down(&self) -> Option<Down> {
        let Watched { cluster, instance, .. } = self;
        let deadline = Instant::now() + RECOVERY_TIME_MAX;
        loop {
            sleep(UPTIME_MIN.saturating_sub(cluster.uptime(instance).unwrap_or(UPTIME_MIN))).await;
            let is_new = cluster.uptime(instance).is_some_and(|uptime| uptime < UPTIME_MIN);
            let down = match self.not_running().await {
                Some(down) if !cluster.is_restarted(instance) => return Some(down),
                Some(down) => down,
                None if is_new => Down { instance: instance.clone(), not_ready: None },
                None if cluster.had_disk_error(instance) => return None,
                None => Down { instance: instance.clone(), not_ready: Some(self.probe().await?.err()?) },
            };
            if Instant::now() >= deadline {
                return Some(down);
            }
            sleep(PAUSE).await;
        }
    }

    /// `None` if the probe is a log line or a command, which need not succeed twice.
    async fn probe(&self) -> Option<Result<(), String>> {
        if !matches!(self.ready, Ready::Tcp(_) | Ready::Http(_)) {
            return None;
        }
        Some(match timeout(PROBE_LIMIT, self.cluster.probe(&self.instance)).await {
            Ok(answer) => answer.map_err(|why| why.to_string()),
            Err(_) => Err(format!("no answer within {PROBE_LIMIT:?}")),
        })
    }
}
