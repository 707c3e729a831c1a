//! The strongest faults and checks that a user's campaign leaves out, each with the line that adds it.

use super::Space;
use super::space::Choice;
use crate::check::timing::DEPOSING;
use crate::plan::TrialSpec;
use crate::store::results::Rows;
use elenchus_core::client::Capability;
use elenchus_nemeses::{FaultKind, FaultName};

/// Each fault, and what a system must promise for it.
const FAULTS: [(&str, &str); 4] = [
    ("power", "writes are synced before they are acknowledged"),
    ("crash-point", "a node recovers from a crash at any file operation"),
    ("disk", "a full or failing disk loses no data"),
    ("membership", "members can be replaced"),
];

/// The entry of a known system already has all that the system promises.
pub(crate) fn of(space: &Space<'_>) -> Vec<String> {
    let base = &space.base;
    let is_known = base.server.as_ref().is_some_and(|server| server.system.is_some());
    let Some(cluster) = base.cluster.as_ref().filter(|_| !is_known) else { return Vec::new() };
    let is_replicated = base.nodes.len() > 1;
    let mut gaps = Vec::new();
    for (name, promise) in FAULTS {
        let fault: FaultKind = name.parse().expect("it is built in");
        if space.faults.contains(&fault) || fault == FaultName::Membership && !is_replicated {
            continue;
        }
        gaps.push(match space.plan(&Choice { faults: vec![fault], ..Choice::default() }, base.seed) {
            Ok(_) => format!("`{name}`; if {promise}, add it to `vary.nemesis`"),
            Err(why) => format!("`{name}`; {why}"),
        });
    }
    let has_digest = base.audit_table().is_some_and(|table| table.digest.is_some());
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
    let disturbed = rows.values().filter(|row| row.hit.iter().any(|kind| DEPOSING.contains(&&**kind)));
    let timings = Vec::from_iter(disturbed.filter_map(|row| row.timing.as_ref()));
    has_leader && !timings.is_empty() && timings.iter().all(|timing| timing.failover_ms.is_empty())
}
