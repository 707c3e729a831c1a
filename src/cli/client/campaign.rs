//! Tests the client of a campaign, with an external cluster or one that is started for it: with one node, and with all
//! if that is not enough.
//!
//! SSH hosts are not supported: nodes run there only during a trial. Start a node by hand, and test the
//! program with it.

use super::{Check, CheckArgs, Exit, Report, Running, TestedClient, custom, usage};
use crate::cli::{Ended, broken, fresh_seed};
use crate::plan::planner::Impossible;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::run::client_check::{self, Client};
use crate::settings::{Campaign, Nodes};
use elenchus_core::client::Capability;
use elenchus_host::local::{self, Status, TestbedRequest};
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::exec::{Node, START_LIMIT};
use std::path::Path;

/// The exit code of the controller if one node was not enough.
const NEEDS_ALL_NODES: i32 = 3;

/// Tests the client of a campaign file or of a known system.
pub(super) fn check(args: &CheckArgs, registry: &Registry) -> Ended {
    let flags = Campaign { system: args.system.clone(), ..Campaign::default() };
    let setup = Setup::new(registry, args.campaign.as_deref(), (&flags, &args.selection), Reach::ThisMachine);
    let planned = setup.and_then(|setup| {
        setup.check_server()?;
        let (plan, whole) = plan(&setup, args.nodes.clone(), registry)?;
        setup.check_programs(&plan).map(|()| (plan, whole))
    });
    let (plan, whole) = planned.map_err(usage)?;
    let exit = attempt(args, registry, &plan, whole.is_some()).or_else(|| {
        let whole = whole?;
        message!("elenchus: starting all {} nodes; `--nodes` skips the attempt with one", whole.nodes.len());
        attempt(args, registry, &whole, false)
    });
    Ok(exit.unwrap_or(Exit::Broken))
}

/// Tests the client with the cluster of a plan. `None`: it `is_partial`, and has shown nothing.
fn attempt(args: &CheckArgs, registry: &Registry, plan: &TrialSpec, is_partial: bool) -> Option<Exit> {
    let can = plan.testbed().can();
    if let Err(why) = can.client_check {
        return Some(usage(why));
    }
    let (directory, folder) = match crate::files::temporary_trial("elenchus-client-check-") {
        Ok(created) => created,
        Err(error) => return Some(broken(format!("cannot create a temporary directory: {error}"))),
    };
    let exit = match can.starts_nodes {
        false => {
            match client_check::on_external(plan, &folder, async |client| {
                examine(args, registry, plan, client).await
            }) {
                Ok(findings) => shown(args, findings),
                Err(why) => broken(why),
            }
        }
        true => on_local_testbed(args, registry, plan, &folder, is_partial)?,
    };
    if !matches!(exit, Exit::Valid) && folder.join("logs").exists() {
        let logs = folder.join("logs");
        let _ = directory.keep();
        message!("elenchus: the node and client logs are kept in {}", logs.display());
    }
    Some(exit)
}

/// The campaign as a trial without faults, with these nodes; by default with one if possible, else with all. If that
/// leaves nodes out, the second trial has all.
fn plan(
    setup: &Setup<'_>,
    nodes: Option<Nodes>,
    registry: &Registry,
) -> Result<(TrialSpec, Option<TrialSpec>), String> {
    let campaign = setup.campaign().with_implemented().into_owned();
    let client = campaign.cluster.as_ref().map(|description| &description.client);
    let offers = |capability| client.is_some_and(|client| client.capabilities().contains(&capability));
    let is_broker = offers(Capability::Queue) || offers(Capability::Log);
    // The workload is not run, but a plan needs one that the client supports.
    let workload = match () {
        () if offers(Capability::Kv) => "register",
        () if offers(Capability::Watch) => "watch",
        () if offers(Capability::Queue) => "queue",
        () if offers(Capability::Log) => "log",
        () if offers(Capability::Topics) => "topics",
        () => "register",
    };
    let is_custom = campaign.custom_workload.is_some()
        && campaign.workload.as_deref().is_none_or(|name| name == elenchus_workloads::custom::NAME);
    let campaign = match is_custom {
        true => campaign,
        false => Campaign {
            workload: Some(workload.into()),
            consistency: None,
            workload_options: Default::default(),
            checker: Vec::new(),
            ..campaign
        },
    };
    let quiet = Campaign {
        concurrency: None,
        nemesis: "none".parse().ok(),
        scenarios: Vec::new(),
        scenario: Default::default(),
        schedule: Vec::new(),
        test_count: None,
        leave_running: false,
        ..campaign
    };
    let fixed = quiet.testbed().listed_nodes(quiet.cluster.as_ref()).is_some();
    let one = |campaign: Campaign| -> Result<TrialSpec, Impossible> {
        Ok(CampaignPlan::of(registry, &campaign, fresh_seed(), None)?.trials.remove(0))
    };
    let describe = |why: Impossible| setup.describe(&why);
    if fixed && nodes.is_some() {
        return Err("--nodes does not apply: the campaign already lists the nodes of this cluster".to_owned());
    }
    if fixed {
        return Ok((one(quiet).map_err(describe)?, None));
    }
    // The stages of roles may wait for a number of replicas, and so may a new queue or log.
    if nodes.is_some() || is_broker || quiet.cluster.as_ref().is_some_and(|cluster| !cluster.role.is_empty())
    {
        return Ok((
            one(Campaign { nodes: nodes.or(quiet.nodes.clone()), ..quiet }).map_err(describe)?,
            None,
        ));
    }
    let first = quiet.nodes.as_ref().map_or("n1", |nodes| nodes.0[0].as_str()).to_owned();
    let single = Campaign { nodes: Some(Nodes(vec![first])), ..quiet.clone() };
    match (one(single), one(quiet)) {
        (Ok(single), whole) => Ok((single, whole.ok().filter(|whole| whole.nodes.len() > 1))),
        (Err(_), whole) => Ok((whole.map_err(describe)?, None)),
    }
}

fn on_local_testbed(
    args: &CheckArgs,
    registry: &Registry,
    plan: &TrialSpec,
    folder: &Path,
    is_partial: bool,
) -> Option<Exit> {
    let body = |testbed| {
        let found = client_check::on_local(registry.maker_of(plan), plan, testbed, folder, async |client| {
            examine(args, registry, plan, client).await
        });
        let exit = match found {
            Err(why) if is_partial => {
                message!("elenchus: with one node, {why}");
                return NEEDS_ALL_NODES;
            }
            // A node without a quorum may start and then refuse requests, which is not the client's mistake.
            Ok(Some(report)) if is_partial && !report.checks.iter().all(Check::has_passed) => {
                message!("elenchus: with one node, not all checks passed");
                return NEEDS_ALL_NODES;
            }
            Ok(findings) => shown(args, findings),
            Err(why) => broken(why),
        };
        i32::from(exit.code())
    };
    let wish = TestbedRequest {
        outside: None,
        has_other_users: plan.has_other_users(),
        isolation: plan.isolation,
        nodes: &plan.nodes,
        limits_resources: false,
        port_base: plan.port_base,
    };
    Some(match local::run_trial(wish, folder, body) {
        Ok(ended) => match ended.controller {
            Some(Status::Exited(0)) => Exit::Valid,
            Some(Status::Exited(1)) => Exit::Invalid,
            Some(Status::Exited(2)) => Exit::Unknown,
            Some(Status::Exited(NEEDS_ALL_NODES)) => return None,
            _ => Exit::Broken,
        },
        Err(why) => broken(why),
    })
}

/// Prints the results; there are none if the user interrupted the tests.
fn shown(args: &CheckArgs, findings: Option<Report>) -> Exit {
    match findings {
        Some(findings) => args.show(&findings),
        None => broken("interrupted: not all checks have run"),
    }
}

async fn examine(args: &CheckArgs, registry: &Registry, plan: &TrialSpec, client: Client<'_>) -> Report {
    let offered = registry.capabilities(plan);
    let node = &plan.client_nodes()[0];
    let program = |node_info: &Node| {
        let program = client.described.and_then(|system: &DescribedSystem| system.program(node, node_info));
        program.expect("the client was found to be a program")
    };
    let program_client =
        client.described.filter(|system| system.program(node, &system.node_info(node)).is_some());
    let tried = match program_client {
        Some(system) => TestedClient::Program(Running { program: &program, node: system.node_info(node) }),
        None => TestedClient::Any { connector: client.connector, node: node.clone() },
    };
    let described = plan.cluster.as_ref().and_then(|description| description.client.program());
    let start_timeout = described.map_or(START_LIMIT, |program| program.start_timeout);
    let mut subject = args.subject(tried, offered, (plan.timeout.0.max(super::TIMEOUT), start_timeout));
    subject.prefix.insert_str(0, plan.key_prefix.as_deref().unwrap_or_default());
    let mut report = subject.run(client.described, custom::workload(plan)).await;
    if let Some(system) = client.described
        && let Err(why) = system.clean_up(&subject.prefix).await
    {
        message!("warning: {why}");
    }
    if program_client.is_none() && report.checks.iter().any(|check| check.violation().is_some()) {
        message!(
            "elenchus: with a built-in client, a failed check points to the store or to `[cluster.client]`"
        );
    }
    if !plan.checkers.is_empty() {
        report.unchecked.push("the answers against `[[checker]]` programs, which need a trial".into());
    }
    report
}
