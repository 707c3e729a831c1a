//! Which faults a trial injects, and whether the cluster allows them.

use super::cluster::isolation;
use super::fault_settings::{check_roles, knows_leaders, leader_table};
use super::load::Load;
use super::placement::Placement;
use super::{Impossible, control, impossible};
use crate::plan::application::check_worker_fault;
use crate::plan::{Testbed, support};
use crate::registry::{DESCRIBED, SystemEntry};
use crate::settings::schedule::Written;
use crate::settings::{Campaign, Faults, check_defined};
use elenchus_core::fault::{Cut, Fault, Target};
use elenchus_core::fault_traits::Trait;
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_host::local::disk::Strictness;
use elenchus_nemeses::{Definition, FaultKind, Place, Selection, TimedFault, byzantine};
use elenchus_reference::protocols::Protocol;
use elenchus_reference::replica::Reads;
use elenchus_systems::described::description::ClusterDescription;
use std::collections::BTreeSet;

/// How strict the trial's disks are; an error where it can have no strict ones.
pub(super) fn strict_disk(campaign: &Campaign) -> Result<Strictness, Impossible> {
    let strictness = campaign.strict_disk.unwrap_or_default();
    if strictness.is_lenient() {
        return Ok(strictness);
    }
    let testbed = campaign.testbed();
    if testbed.can().virtual_time {
        return Err(impossible("strict-disk", "simulated nodes have no files"));
    }
    testbed.method(&FaultKind::Disk).map(|_| strictness).map_err(|why| impossible("strict-disk", why))
}

/// The kinds of faults that a trial injects, and whether the user named all of them.
pub(super) fn kinds(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    nodes: usize,
) -> Result<(Vec<FaultKind>, bool), Impossible> {
    let check_kind = |fault: &FaultKind| check_kind(campaign, system, protocol, fault);
    let possible = |selections: &[Selection]| -> Vec<FaultKind> {
        let kinds = FaultKind::builtin().filter(|kind| selections.contains(&kind.definition().selection));
        let kinds = kinds.filter(|fault| fault.nodes_min() <= nodes && check_kind(fault).is_ok());
        kinds.filter(|fault| !must_be_named(campaign, fault)).collect()
    };
    let (mut kinds, named) = match &campaign.nemesis {
        None if campaign.has_scenarios() => (Vec::new(), &[FaultKind::Scenarios][..]),
        // With a schedule there are no drawn faults, unless the campaign asks for them.
        None if !campaign.schedule.is_empty() => (Vec::new(), &[][..]),
        None => (possible(&[Selection::Default]), &[][..]),
        Some(Faults::Named(named)) => (Vec::new(), &named[..]),
        Some(all) => (possible(&[Selection::Default, Selection::All]), all.named()),
    };
    // Giving the commands of a fault asks for it: a wrong one would otherwise pass unnoticed.
    let is_by_control = campaign.testbed() == Testbed::External && !kinds.is_empty();
    for fault in named {
        let at = campaign.nemesis_options.get(fault).and_then(|table| table.place("inject"));
        check_kind(fault).map_err(|what| Impossible { key: "nemesis", what, at })?;
        if fault.nodes_min() > nodes {
            let mut what =
                format!("`{fault}` needs at least {} nodes, but the cluster has {nodes}", fault.nodes_min());
            if campaign.application.as_ref().is_some_and(|application| !application.command.is_empty()) {
                what += "; to cut the command off from a node, use `connections`";
            }
            return Err(impossible("nemesis", what));
        }
    }
    kinds.extend_from_slice(named);
    Ok((kinds, is_by_control || matches!(campaign.nemesis, Some(Faults::Named(_)))))
}

/// Only the engine and the compose file show whether the data of a container can be changed, and the planner asks neither.
fn must_be_named(campaign: &Campaign, fault: &FaultKind) -> bool {
    let changes_files = Trait::NeedsDisk.is_of(fault.as_str()) || *fault == FaultKind::Membership;
    changes_files && campaign.testbed().is_in_docker()
}

/// The faults of the schedule, if all are possible.
pub(super) fn written(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    nodes: &[NodeId],
    load: &Load,
) -> Result<Vec<TimedFault>, Impossible> {
    let workers =
        Vec::from_iter(load.application.iter().flat_map(|it| it.worker.keys()).map(|name| NodeId::new(name)));
    let mut instances = campaign.cluster.as_ref().map(|cluster| cluster.instances(nodes)).unwrap_or_default();
    instances.extend_from_slice(&workers);
    let fault = |(number, written): (usize, &Written)| {
        let refuse = |at, what| {
            let what = format!("fault {number}: {what}");
            Impossible { key: "schedule", what, at: Some(at) }
        };
        let mut fault = written
            .to_timed_fault(nodes, &instances, load.time_limit.0)
            .map_err(|refused| refuse(refused.at, refused.what))?;
        if fault.fault.roles.is_empty() {
            fault.fault.roles = command_roles(campaign, &fault.fault);
        }
        let can = check_fault(campaign, system, protocol, &fault.fault, &instances);
        can.and_then(|()| check_worker_fault(&fault.fault, &workers))
            .map_err(|what| refuse(written.fault.span().start, what))?;
        Ok(fault)
    };
    let scheduled: Vec<TimedFault> = (1..).zip(&campaign.schedule).map(fault).collect::<Result<_, _>>()?;
    for (number, one) in scheduled.iter().enumerate() {
        if let Some(later) = scheduled[number + 1..].iter().position(|other| covers(other, one)) {
            let what = format!(
                "fault {}: it would have no effect: fault {} overrides it, because it is of the same kind, starts at \
                 the same time on the same nodes and lasts at least as long",
                number + 1,
                number + later + 2
            );
            let at = Some(campaign.schedule[number].fault.span().start);
            return Err(Impossible { key: "schedule", what, at });
        }
    }
    Ok(scheduled)
}

/// The roles of a scheduled command fault that names none: those of its instances, or else those of its table.
pub(super) fn command_roles(campaign: &Campaign, fault: &Fault) -> Vec<String> {
    let Ok(kind @ FaultKind::Command(_)) = fault.name().parse() else { return Vec::new() };
    let of_instances: Option<BTreeSet<&str>> = match fault.nodes() {
        Some(Target::Nodes(named)) => named.iter().map(NodeId::role).collect(),
        _ => None,
    };
    let of_table = || campaign.nemesis_options.get(&kind).map(|table| table.settings.roles.clone());
    of_instances
        .map(|roles| roles.into_iter().map(Into::into).collect())
        .or_else(of_table)
        .unwrap_or_default()
}

/// Whether a later fault replaces another for its whole duration.
fn covers(later: &TimedFault, one: &TimedFault) -> bool {
    let is_one_at_a_time = Definition::of(&one.fault).replaces_earlier();
    let roles = later.fault.roles.is_empty() || later.fault.roles == one.fault.roles;
    let is_longer = later.at_ms == one.at_ms && later.lasts_ms >= one.lasts_ms;
    let nodes = match (later.fault.nodes(), one.fault.nodes()) {
        (Some(Target::Nodes(wide)), Some(Target::Nodes(narrow))) => {
            narrow.iter().all(|node| wide.contains(node))
        }
        (wide, narrow) => wide == narrow,
    };
    is_one_at_a_time && is_longer && nodes && roles && later.fault.name() == one.fault.name()
}

pub(super) fn check_fault(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    fault: &Fault,
    instances: &[NodeId],
) -> Result<(), String> {
    let kind = fault.name().parse()?;
    check_kind(campaign, system, protocol, &kind)?;
    if let Some(mode) = fault.mode()
        && isolation(campaign) == IsolationRequest::Proxy
    {
        support::packet_fault_by_proxy(mode)?;
    }
    if campaign.testbed() == Testbed::External {
        control::check_fault(fault)?;
    }
    if Definition::has_steps(fault) && campaign.cluster.is_none() {
        return Err(super::fault_settings::SIMULATED_MEMBERSHIP.into());
    }
    check_roles(campaign, &kind, &fault.roles)?;
    let definition = campaign.nemesis_options.get(&kind).filter(|table| table.command.is_some());
    if let Some(own) = definition.map(|table| &table.settings.roles).filter(|own| !own.is_empty())
        && let Some(other) = fault.roles.iter().find(|role| !own.contains(role))
    {
        return Err(format!("[nemesis.{kind}] is defined for {}, not for {other}", own.join(" and ")));
    }
    if let Some(pattern) = &fault.files {
        super::fault_settings::check_files(campaign, &kind, pattern)?;
    }
    if fault.is_at_leaders() && !knows_leaders(campaign, protocol, &fault.roles) {
        let table = leader_table(campaign, &fault.roles);
        return Err(format!("there is no way to find the leader: add {table}, or list the nodes"));
    }
    if fault.roles.is_empty() {
        return Ok(());
    }
    if let Some((_, Cut::Links(_))) = fault.partition() {
        return Err(
            "a cut between named nodes affects all their roles; `roles` only applies to cut = \"primaries\""
                .into(),
        );
    }
    let Some(Target::Nodes(named)) = fault.nodes() else { return Ok(()) };
    let is_affected = |instance: &NodeId| {
        (named.contains(instance) || named.contains(&instance.node()))
            && fault.roles.iter().any(|role| instance.role() == Some(role))
    };
    match instances.iter().any(is_affected) {
        true => Ok(()),
        false => Err(format!("none of its nodes runs {}", fault.roles.join(" or "))),
    }
}

/// Whether nodes can be killed; an error says why not.
pub(super) fn check_kills(campaign: &Campaign, placement: &Placement<'_>) -> Result<(), String> {
    check_kind(campaign, placement.system, placement.protocol, &FaultKind::Kill)
}

/// Whether this fault is possible on the campaign's cluster; an error says why not.
pub(super) fn check_kind(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    fault: &FaultKind,
) -> Result<(), String> {
    let (name, testbed, definition) = (system.name, campaign.testbed(), fault.definition());
    if !definition.is_on_machines {
        check_defined(fault, &campaign.nemesis_options)?;
        let is_described = campaign.cluster.is_some() || testbed == Testbed::Bundled;
        let possible =
            if is_described { testbed.method(fault) } else { (definition.support)(Place::Undescribed) };
        return possible
            .map(drop)
            .map_err(|why| format!("`{fault}` is not possible on the system `{name}`: {why}"));
    }
    if !system.has_nodes {
        return Err(format!("the system `{name}` has no nodes, so `{fault}` is not possible"));
    }
    let leases = campaign.simulation.is_some_and(|simulation| simulation.reads == Reads::Lease);
    if leases && *fault == FaultKind::Clock {
        return Err("lease reads assume that clocks run at the right speed, which `clock` violates".into());
    }
    let possible = match &campaign.cluster {
        Some(description) if testbed == Testbed::External => control::check_kind(description, fault),
        _ if !testbed.can().starts_nodes => testbed.available(fault).map(drop),
        Some(description) if description.has_units() => {
            (definition.support)(Place::Units).map(drop).map_err(str::to_owned)
        }
        Some(ClusterDescription { membership: None, .. }) if *fault == FaultKind::Membership => {
            Err("`cluster.membership` is missing".to_owned())
        }
        Some(ClusterDescription { upgrade: None, .. }) if *fault == FaultKind::Upgrade => {
            Err("pass --upgrade-to, or add `[cluster.upgrade]`".to_owned())
        }
        None if *fault == FaultKind::Membership && !protocol.changes_members => {
            Err(format!("the protocol `{}` does not support membership changes", protocol.name))
        }
        None if *fault == FaultKind::Byzantine && !protocol.is_byzantine => {
            Err(byzantine::NO_LIARS.to_owned())
        }
        _ if isolation(campaign) == IsolationRequest::Proxy && !testbed.is_in_docker() => {
            testbed.available_by_proxy(fault)
        }
        _ => testbed.available(fault).map(drop),
    };
    let place = if name == DESCRIBED { "this cluster".into() } else { format!("the system `{name}` here") };
    possible.map_err(|why| format!("`{fault}` is not possible on {place}: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{CampaignPlan, TrialSpec};
    use crate::registry::Registry;

    fn planned(text: &str) -> Result<TrialSpec, Impossible> {
        let campaign = Campaign::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        let registry = Registry::builtin();
        CampaignPlan::of(&registry, &campaign, 7, None).map(|mut plan| plan.trials.remove(0))
    }

    #[track_caller]
    fn refused(text: &str, line: usize, words: &[&str]) {
        let why = planned(text).expect_err("it must be refused");
        let at = why.at.map(|at| text[..at].matches('\n').count() + 1);
        assert_eq!((why.key, at), ("nemesis", Some(line)), "{why}");
        words.iter().for_each(|word| assert!(why.what.contains(word), "`{word}` is missing in: {why}"));
    }

    const ETCD: &str =
        "[cluster]\ncommand = [\"etcd\"]\nports = { client = 1 }\nclient = { kind = \"etcd\" }\n";

    #[test]
    fn impossible_options_are_refused_with_their_line() {
        refused("sim = true\n[nemesis.kill]\ntargets = []", 3, &["kill", "empty", "minority"]);
        refused("sim = true\n[nemesis.kill]\ntargets = [\"one\", \"one\"]", 3, &["`one` is listed twice"]);
        refused("sim = true\n[nemesis.damage]\ntargets = [\"all\"]", 3, &["damage", "`all`", "one of one"]);
        refused(
            "sim = true\nnodes = 2\n[nemesis.partition]\nshapes = [\"bridge\"]",
            4,
            &["`bridge`", "halves"],
        );
        let leaders = format!("{ETCD}[nemesis.partition]\nshapes = [\"one\", \"primaries\"]");
        refused(&leaders, 6, &["partition", "[cluster.leader]"]);
    }

    #[test]
    fn a_plan_has_all_shapes_and_targets() {
        let text = |plan: &TrialSpec| serde_json::to_string(&plan.nemesis_options).expect("plain data");
        let plan = planned("sim = true\n[nemesis.kill]\ntargets = [\"one\"]\n[nemesis.partition]")
            .expect("possible");
        assert_eq!(
            text(&plan),
            r#"{"partition":{"shapes":["halves","one","majorities-ring","bridge","primaries","one-way"]},"kill":{"targets":["one"]}}"#
        );
        let mute = planned(&format!("nemesis = \"pause\"\n{ETCD}")).expect("possible");
        assert_eq!(text(&mute), r#"{"pause":{"targets":["one","minority","majority","all"]}}"#);
        assert!(mute.drawn_faults(false).iter().all(|fault| !fault.fault.is_at_leaders()));
    }

    #[test]
    fn a_scheduled_command_has_the_roles_of_its_instances_or_its_table() {
        let cluster = "[cluster]\nclient = { kind = \"etcd\" }\n[cluster.role.pd]\ncommand = [\"etcd\"]\n\
            [cluster.role.kv]\ncommand = [\"etcd\"]\nports = { client = 1 }\nclients = true\n";
        let roles = |table: &str, nodes: &str| {
            let plan = planned(&format!(
                "{cluster}[nemesis]\nfaults = \"none\"\n[nemesis.flush]\ninject = \"true\"\n{table}\n\
                 [[schedule]]\nat = \"1s\"\nfault = {{ flush = {{ nodes = \"{nodes}\" }} }}"
            ));
            plan.map_or_else(|why| why.what, |plan| plan.schedule[0].fault.roles.join(","))
        };
        assert_eq!(roles("roles = \"pd\"", "n1"), "pd");
        assert_eq!(roles("", "n1/kv"), "kv");
        assert!(roles("roles = \"pd\"", "n1/kv").contains("is defined for pd, not for kv"));
        assert!(roles("", "n1").contains("`roles` in [nemesis.flush]"));
        assert!(roles("", "n1/sql").contains("unknown instance `n1/sql`: expected one of n1/"));
    }

    #[test]
    fn every_fault_with_control_commands_must_hit() {
        let external = "[cluster]\nexternal = true\naddresses = { n1 = \"127.0.0.1:1\" }\nclient = { kind = \"etcd\" }\n";
        let plan = planned(&format!("{external}control = {{ kill = \"true\", start = \"true\" }}"))
            .expect("possible");
        assert!(plan.requires_fault(FaultKind::Kill));
    }

    #[test]
    fn listed_faults_are_those_of_the_seed() {
        let plan = planned("sim = true\nnemesis = \"all\"").expect("possible");
        let listed = plan.clone().with_drawn();
        assert_eq!(listed.drawn.as_ref(), Some(&plan.drawn_faults(false)));
        assert_eq!(listed.clone().with_drawn(), listed);
        let reduced = TrialSpec { nemesis: vec![FaultKind::Kill], ..listed };
        let scheduled = reduced.drawn_faults(false);
        assert!(!scheduled.is_empty() && scheduled.iter().all(|fault| fault.fault.name() == "kill"));
    }

    #[test]
    fn plans_of_earlier_versions_keep_their_faults() {
        let plan = planned("sim = true\nnemesis = \"partition\"").expect("possible");
        let mut old = serde_json::to_value(&plan).expect("plain data");
        old.as_object_mut().expect("an object").remove("nemesis-options").expect("new plans have it");
        let old: TrialSpec = serde_json::from_value(old).expect("old plans can be read");
        let scheduled = old.drawn_faults(false);
        assert_eq!(scheduled, old.drawing().legacy_options(&old.nemesis, old.scenarios_from()).draw_legacy());
        assert!(scheduled.iter().all(|fault| fault.fault.is_at_leaders()));
        assert_eq!(old.clone().with_drawn(), old, "it stays as it is");
    }
}
