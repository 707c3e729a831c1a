//! The time limits of the faults that go from node to node: `stop`, `upgrade` and `membership`.

use super::TrialSpec;
use elenchus_nemeses::{Definition, FaultKind};
use elenchus_systems::described::description::ClusterDescription;
use std::time::Duration;

/// Kubernetes gives a pod as long.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
/// How long the next node waits for one that was restarted.
pub(crate) const READY_LIMIT: Duration = Duration::from_secs(20);
/// How long a command of `[cluster.upgrade]` may take.
pub(crate) const COMMAND_LIMIT: Duration = Duration::from_secs(20);

pub(crate) fn grace_period(cluster: &ClusterDescription) -> Duration {
    cluster.stop_timeout.map_or(GRACE_PERIOD, |timeout| timeout.0)
}

impl TrialSpec {
    /// A stored plan may have a command fault of the same name.
    pub(crate) fn has_upgrade(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.upgrade.is_some())
            && self.has_fault(FaultKind::Upgrade)
    }

    /// The image to which it upgrades its containers, if it does.
    pub(crate) fn new_image(&self) -> Option<&str> {
        if !self.has_upgrade() {
            return None;
        }
        self.cluster.as_ref()?.upgrade.as_ref()?.image.as_deref()
    }

    /// Whether its faults stop nodes gracefully.
    pub(crate) fn stops_nodes(&self) -> bool {
        self.has_upgrade() || self.has_fault(FaultKind::Stop)
    }

    /// How much longer than others such a fault may take, if the plan has one.
    pub(super) fn steps_timeout(&self) -> Duration {
        let Some(cluster) = &self.cluster else { return Duration::ZERO };
        let drawn = self.drawn_faults(false);
        let timed = drawn.iter().chain(&self.schedule).map(|timed| &timed.fault);
        if !timed.chain(self.scenario_faults()).any(Definition::has_steps) {
            return Duration::ZERO;
        }
        let per_instance = grace_period(cluster) + READY_LIMIT + COMMAND_LIMIT;
        per_instance * self.instances().len() as u32 + 2 * COMMAND_LIMIT
    }
}
