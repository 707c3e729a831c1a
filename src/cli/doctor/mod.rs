//! `elenchus doctor`: reports which faults this machine allows, and what a campaign needs that is missing.

mod show;

use super::Ended;
use super::{PlanArgs, usage};
use crate::cli::exit::Exit;
use crate::plan::{CampaignPlan, Testbed};
use crate::preflight::doctor::{compose, has_all_needed, hosts, machine, needs};
use crate::preflight::setup::{Reach, self_test, status};
use crate::registry::Registry;
use clap::Args;
use elenchus_host::platform::is_linux;
use elenchus_nemeses::FaultKind;
use show::Examination;

/// Arguments of `doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    #[command(flatten)]
    plan: PlanArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Show every check, also those that passed
    #[arg(long, short = 'v')]
    verbose: bool,
}

/// Checks the machine and, if there is one, the campaign with its hosts. Exits with 1 if something is
/// missing that the campaign needs.
pub fn run(args: &DoctorArgs, registry: &Registry) -> Ended {
    // Before the connections to hosts, whose threads would keep the probes from forking.
    let mut findings = machine::examine();
    let setup = args.plan.setup(registry, Reach::Hosts).map_err(usage)?;
    let campaign = setup.campaign();
    let planned = CampaignPlan::of(registry, campaign, 0, None).map(|plan| plan.trials[0].clone());
    if campaign.testbed().check_platform().is_err() {
        let campaign = Vec::from_iter(setup.finding());
        return Ok(conclude(&Examination { campaign, ..Examination::default() }, args));
    }
    findings.extend(needs::isolation(campaign, &findings));
    // Without a description, the machine's faults are shown for the default system.
    let testbed = if campaign.cluster.is_some() { campaign.testbed() } else { Testbed::Bundled };
    if testbed.can().local_processes && is_linux() {
        findings.extend(machine::faults_on(testbed));
    }
    let mut systems = Vec::new();
    if args.plan.file.is_none() && args.plan.campaign.system.is_none() && is_linux() {
        systems = status::all(registry);
    }
    let about_machine = findings.len();
    findings.extend(setup.finding());
    if let Some(description) = &campaign.cluster {
        needs::membership(description, &mut findings);
        findings.extend(needs::cluster(description, testbed, &campaign.folder));
    }
    if let (Some(description), Ok(plan)) = (&campaign.cluster, &planned)
        && plan.has_fault(FaultKind::Clock)
    {
        findings.extend(needs::clock(description, &campaign.folder));
    }
    for required in planned.iter().flat_map(needs::required) {
        if findings.iter().all(|finding| finding.what != required.what) {
            findings.push(required);
        }
    }
    findings.extend(planned.iter().flat_map(|plan| setup.examine_containers(plan)));
    findings.extend(planned.iter().flat_map(self_test));
    findings.extend(planned.iter().flat_map(needs::checkers));
    findings.extend(planned.iter().flat_map(hosts::examine));
    findings.extend(planned.iter().flat_map(compose::examine));
    findings
        .extend(crate::preflight::kubernetes::examine(planned.as_ref().map_or(&[], std::slice::from_ref)));
    findings.push(needs::plan(&planned));
    let has_requires = !campaign.requires.is_empty();
    let mut unchecked: Vec<String> = campaign
        .cluster
        .iter()
        .flat_map(|cluster| needs::unchecked(cluster, testbed, has_requires))
        .collect();
    unchecked.extend(campaign.cluster.iter().flat_map(|cluster| needs::unfilled(cluster, &campaign.folder)));
    let is_known = campaign.server.as_ref().is_some_and(|server| server.system.is_some());
    if is_known && campaign.about.as_ref().is_some_and(|about| about.tested.is_empty()) {
        unchecked.push(format!("whether the known system works; it was {}", status::UNTESTED));
    }
    let campaign = findings.split_off(about_machine);
    let irrelevant = machine::irrelevant_on(testbed);
    Ok(conclude(&Examination { machine: findings, irrelevant, systems, campaign, unchecked }, args))
}

fn conclude(examination: &Examination, args: &DoctorArgs) -> Exit {
    let findings = examination.findings();
    let well = has_all_needed(&findings);
    if args.json {
        output!(
            "{}",
            serde_json::json!({ "ok": well, "findings": findings, "not_checked": examination.unchecked })
        );
    } else {
        show::print(examination, args.verbose);
    }
    if well { Exit::Valid } else { Exit::Invalid }
}
