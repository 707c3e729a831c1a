//! What a trial checks beside the guarantee of its workload.

use super::fault_plan::FaultPlan;
use super::load::Load;
use super::placement::Placement;
use super::{Impossible, audit, checkers, log_patterns, progress};
use crate::plan::{AuditSpec, CheckerProgram, ProgressSpec};
use crate::settings::Campaign;

pub(super) struct Checks {
    pub converges: bool,
    pub recovery_probe: bool,
    pub exercised: bool,
    pub progress: Option<ProgressSpec>,
    pub audit: Option<AuditSpec>,
    pub log_patterns: Vec<String>,
    pub programs: Vec<CheckerProgram>,
    pub accept: Vec<String>,
}

impl Checks {
    pub fn of(
        campaign: &Campaign,
        placement: &Placement<'_>,
        load: &Load,
        faults: &FaultPlan,
    ) -> Result<Checks, Impossible> {
        let checks_own_ending = load.workload.has_own_ending || load.workload.drain_time.is_some();
        // The user says whether the answers of a custom workload can be compared, unless they must agree eventually.
        let is_comparable =
            load.custom.as_ref().is_none_or(|spec| spec.is_eventual(load.consistency.chosen()));
        Ok(Checks {
            converges: !checks_own_ending
                && campaign.converges.unwrap_or(campaign.converges() && is_comparable),
            // A custom workload has no known write; its final phase tries every operation instead.
            recovery_probe: !checks_own_ending && load.custom.is_none(),
            // Maelstrom's faults do not wait for a first write, and a command has no known operations.
            exercised: placement.node_program().is_none() && load.application.is_none(),
            log_patterns: log_patterns::chosen(campaign)?,
            accept: audit::accepted(campaign)?,
            audit: audit::spec(campaign, placement, load, faults)?,
            progress: progress::spec(campaign, placement, load, faults)?,
            programs: checkers::programs(campaign)?,
        })
    }
}
