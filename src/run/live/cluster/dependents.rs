//! Looks after the instances of roles with `depends-on`, which may exit while a role that they need is unavailable.

use super::{LiveCluster, READY_PAUSE};
use crate::plan::TrialSpec;
use crate::run::live::outages::{AFTERMATH, Outage, Unavailable};
use elenchus_core::process::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the notice of a dependency's crash may arrive after that of the exit which it has caused.
const CRASH_NOTICE_WAIT: Duration = Duration::from_millis(200);
/// A process that has run for less time may be about to exit again.
const UPTIME_MIN: Duration = Duration::from_secs(1);
/// How long one `ready` probe of a restarted dependency may take.
const PROBE_LIMIT: Duration = Duration::from_secs(5);
/// The pause between those probes, which compete with a server that is starting.
const PROBE_PAUSE: Duration = Duration::from_millis(200);

/// The instances that each instance needs, directly or through others.
#[derive(Default)]
pub(super) struct Dependencies {
    /// By `depends-on`.
    declared: BTreeMap<NodeId, Vec<NodeId>>,
    /// Also by `after`, which may stand for a dependency that the campaign has not declared.
    earlier: BTreeMap<NodeId, Vec<NodeId>>,
}

impl Dependencies {
    pub fn of(plan: &TrialSpec) -> Dependencies {
        let mut dependencies = Dependencies::default();
        let Some(cluster) = plan.cluster.as_ref().filter(|_| plan.has_roles()) else { return dependencies };
        let instances = plan.instances();
        let with_roles = |roles: BTreeSet<&str>| {
            let has_role = |it: &&NodeId| it.role().is_some_and(|role| roles.contains(role));
            Vec::from_iter(instances.iter().filter(has_role).cloned())
        };
        for instance in &instances {
            let role = instance.role().unwrap_or_default();
            dependencies.declared.insert(instance.clone(), with_roles(cluster.dependencies(role)));
            dependencies.earlier.insert(instance.clone(), with_roles(cluster.earlier_roles(role)));
        }
        dependencies
    }

    pub fn declared(&self, instance: &NodeId) -> &[NodeId] {
        self.declared.get(instance).map_or(&[], Vec::as_slice)
    }

    fn earlier(&self, instance: &NodeId) -> &[NodeId] {
        self.earlier.get(instance).map_or(&[], Vec::as_slice)
    }
}

impl LiveCluster {
    /// Ends the outage of each restarted instance that others need, as soon as it is ready.
    pub(super) fn watch_dependencies(self: &Rc<Self>) {
        for instance in BTreeSet::from_iter(self.dependencies.earlier.values().flatten()) {
            tokio::task::spawn_local(self.clone().watch_dependency(instance.clone()));
        }
    }

    async fn watch_dependency(self: Rc<Self>, instance: NodeId) {
        let starting = Outage::Starting(instance.clone());
        loop {
            sleep(PROBE_PAUSE).await;
            if self.outages.active().contains(&starting)
                && tokio::time::timeout(PROBE_LIMIT, self.is_ready(&instance)).await == Ok(true)
            {
                self.outages.set(starting.clone(), false);
            }
        }
    }

    /// The declared dependency whose outage excuses an exit, at this moment, of a process with this `uptime`.
    pub(super) fn unavailable_dependency(&self, instance: &NodeId, uptime: Duration) -> Option<Unavailable> {
        self.outages.find(instance, uptime, self.dependencies.declared(instance))
    }

    /// The same among all instances that start before this one.
    pub(super) fn unavailable_predecessor(&self, instance: &NodeId, uptime: Duration) -> Option<Unavailable> {
        self.outages.find(instance, uptime, self.dependencies.earlier(instance))
    }

    /// The declared dependency that turns out to have crashed together with the instance.
    pub(super) async fn crashed_dependency(&self, instance: &NodeId) -> Option<Unavailable> {
        let needed = self.dependencies.declared(instance);
        if needed.is_empty() {
            return None;
        }
        sleep(CRASH_NOTICE_WAIT).await;
        // A fault that began after the exit cannot have caused it.
        let crashed = needed.iter().find(|it| self.outages.has_just_exited(it))?;
        Some(Unavailable { instance: crashed.clone(), how: "was down".into() })
    }

    /// Waits before a restart, but no longer than a present outage of the instance's dependencies lasts.
    pub(super) async fn await_restart_delay(&self, instance: &NodeId, delay: Duration) {
        let needed = self.dependencies.declared(instance);
        let has_outage = || self.outages.active().iter().any(|it| it.affects(instance, needed).is_some());
        if !has_outage() {
            return sleep(delay).await;
        }
        let deadline = Instant::now() + delay;
        while has_outage() && Instant::now() < deadline {
            sleep(READY_PAUSE).await;
        }
    }

    /// Waits until an instance whose last exit was excused either keeps running, or has exited without an excuse.
    ///
    /// Otherwise a trial could end while every exit of an instance that never starts again is still excused.
    pub(in crate::run) async fn await_settling(&self, instance: &NodeId) {
        let is_lost = |it: &NodeId| self.died(it).is_some() && !self.is_restarted(it);
        while self.restarts.is_excused(instance) && !self.dependencies.declared(instance).iter().any(is_lost)
        {
            let uptime = self.uptime(instance).unwrap_or_default();
            if uptime >= AFTERMATH
                || uptime >= UPTIME_MIN && self.unavailable_dependency(instance, uptime).is_none()
            {
                return;
            }
            sleep(READY_PAUSE).await;
        }
    }
}
