//! The strongest faults and checks that a user's campaign leaves out, each with the line that adds it.

use super::Space;
use super::space::Choice;
use crate::plan::TrialSpec;
use crate::store::results::Rows;
use elenchus_core::client::Capability;
use elenchus_core::fault_traits::Trait;
use elenchus_nemeses::{Definition, FaultKind};

/// The entry of a known system already has all that the system promises.
pub(crate) fn of(space: &Space<'_>) -> Vec<String> {
    let base = &space.base;
    let is_known = base.server.as_ref().is_some_and(|server| server.system.is_some());
    let Some(cluster) = base.cluster.as_ref().filter(|_| !is_known) else { return Vec::new() };
    let is_replicated = base.nodes.len() > 1;
    let in_each_trial =
        space.plan(&Choice::default(), base.seed).map(|plan| plan.nemesis).unwrap_or_default();
    let mut gaps = Vec::new();
    for fault in FaultKind::builtin() {
        let Definition { name, promise: Some(promise), .. } = fault.definition() else { continue };
        let is_it = |kind: &FaultKind| kind.as_str().trim_start_matches("own-") == *name;
        if space.faults.iter().chain(&in_each_trial).any(is_it)
            || fault == FaultKind::Membership && !is_replicated
        {
            continue;
        }
        gaps.push(match space.plan(&Choice { faults: vec![fault], ..Choice::default() }, base.seed) {
            Ok(_) => format!("`{name}`; if {promise}, add it to `vary.nemesis`"),
            Err(why) => format!("`{name}`; {why}"),
        });
    }
    let has_digest = base.audit_table().is_some_and(|table| table.digest.is_some())
        || cluster.client.offers(Capability::Digest);
    if is_replicated && !has_digest && !cluster.client.capabilities().contains(&Capability::Peek) {
        gaps.push("comparing replicas; set `cluster.audit.digest`, or give the client `peek`".into());
    }
    if is_replicated && !cluster.has_leader(None) {
        gaps.push("faults and scenarios that target the leader; add `[cluster.leader]`".into());
    }
    gaps
}

/// Whether faults that can replace a leader have hit, and none did.
pub(crate) fn lacks_failover(base: &TrialSpec, rows: &Rows) -> bool {
    let has_leader = base.nodes.len() > 1 && base.cluster.as_ref().is_some_and(|it| it.has_leader(None));
    let disturbed = rows.values().filter(|row| row.hit.iter().any(|kind| Trait::Abrupt.is_of(kind)));
    let timings = Vec::from_iter(disturbed.filter_map(|row| row.timing.as_ref()));
    has_leader && !timings.is_empty() && timings.iter().all(|timing| timing.failover_ms.is_empty())
}
