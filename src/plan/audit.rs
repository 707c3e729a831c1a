//! What the audit at the end of a live trial does (`docs/guides/audit.md`).

use super::TrialSpec;
use elenchus_core::fault_traits::Trait;
use elenchus_core::process::NodeId;
use elenchus_systems::described::description::Audit;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The audit of one trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct AuditSpec {
    /// Whether races, panics and failed assertions are violations. Campaigns that predate the audit get warnings.
    pub strict: bool,
    /// Whether the same holds for exits without an excuse. Otherwise `on-crash` decides.
    pub strict_exits: bool,
    /// Whether replicas must agree. `converges` is also off for workloads whose own reads cannot be compared.
    pub compare: bool,
    /// The instances that are restarted.
    pub restart: Vec<NodeId>,
}

impl TrialSpec {
    pub(crate) fn has_strict_audit(&self) -> bool {
        self.audit.as_ref().is_some_and(|audit| audit.strict)
    }

    /// Whether the audit may wait for the nodes, and make the trial `unknown` if they do not answer.
    pub(crate) fn requires_audit(&self) -> bool {
        self.has_strict_audit() || self.require_recovery
    }

    /// How long the campaign lets a restarted node run before it takes down another one.
    pub(crate) fn restart_spacing(&self) -> Duration {
        let kills = Vec::from_iter(self.schedule.iter().filter(|it| Trait::Restarts.is_of(it.fault.name())));
        let gaps = kills.iter().flat_map(|first| {
            let others = kills.iter().filter(|next| next.fault.nodes() != first.fault.nodes());
            others.filter_map(|next| next.at_ms.checked_sub(first.at_ms + first.lasts_ms))
        });
        Duration::from_millis(gaps.min().unwrap_or(0)).max(self.nemesis_interval.0)
    }

    /// Whether a release planned this trial whose fingerprints did not tell the lines of a function apart.
    pub(crate) fn predates_source_lines(&self) -> bool {
        self.build.as_ref().is_none_or(|build| ["0.1.0+", "0.2.0+"].iter().any(|old| build.starts_with(old)))
    }

    /// The table `[cluster.audit]`.
    pub(crate) fn audit_table(&self) -> Option<&Audit> {
        self.members().audit_table()
    }

    /// The instances for which the commands of that table run.
    pub(crate) fn audited_instances(&self) -> Vec<NodeId> {
        self.members().audited_instances()
    }
}
