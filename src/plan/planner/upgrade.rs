//! Whether a trial's upgrades are possible.

use super::{Impossible, impossible};
use crate::plan::TrialSpec;
use crate::settings::Campaign;
use elenchus_nemeses::FaultKind;
use elenchus_nemeses::upgrade::{self, ROLLBACK, is_rollback};

/// The modes that may be drawn.
pub(super) fn modes(campaign: &Campaign) -> Vec<&'static str> {
    let table = campaign.cluster.as_ref().and_then(|cluster| cluster.upgrade.as_ref());
    let may_roll_back = table.is_some_and(|table| table.rollback);
    FaultKind::Upgrade.modes().iter().copied().filter(|mode| may_roll_back || *mode != ROLLBACK).collect()
}

pub(super) fn check(campaign: &Campaign, plan: &TrialSpec) -> Result<(), Impossible> {
    let Some(cluster) = plan.cluster.as_ref().filter(|_| plan.has_upgrade()) else { return Ok(()) };
    cluster
        .check_upgrade(&plan.nodes)
        .map_err(|why| impossible("cluster", format!("{}: {}", why.key, why.what)))?;
    if plan.scenario_faults().any(|fault| fault.name() == upgrade::NAME) {
        return Err(impossible("nemesis", "scenarios repeat, so they cannot have `upgrade`: schedule it"));
    }
    let mut scheduled = Vec::from_iter(plan.schedule.iter().filter(|it| it.fault.name() == upgrade::NAME));
    scheduled.sort_by_key(|timed| timed.at_ms);
    let why = if !scheduled.is_empty() && plan.nemesis.contains(&FaultKind::Upgrade) {
        "`upgrade` is drawn too: remove it from `nemesis`"
    } else if scheduled.iter().any(|it| is_rollback(&it.fault)) && !modes(campaign).contains(&ROLLBACK) {
        "a rollback needs `rollback = true` in `[cluster.upgrade]`"
    } else if scheduled.iter().rev().skip(1).any(|it| !is_rollback(&it.fault)) {
        "an upgrade ends with all nodes upgraded, so only rollbacks can precede another"
    } else {
        return Ok(());
    };
    Err(impossible("schedule", why))
}
