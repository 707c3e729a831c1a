//! Which faults a trial injects, and whether the cluster allows them.

use super::cluster::isolation;
use super::{Impossible, impossible};
use crate::campaign::schedule::{self, Written};
use crate::campaign::{Campaign, Faults};
use crate::plan::support;
use crate::registry::SystemEntry;
use elenchus_core::fault::{Fault, Target};
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_nemeses::mix::Aim;
use elenchus_nemeses::{FaultName, KindOptions, NemesisOptions, ScheduledFault};
use elenchus_reference::protocols::Protocol;
use elenchus_reference::replica::Reads;
use elenchus_systems::described::description::ClusterDescription;
use std::fmt::Display;
use std::time::Duration;

/// The kinds of faults that a trial injects, and whether the user named them.
pub(super) fn kinds(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    nodes: usize,
) -> Result<(Vec<FaultName>, bool), Impossible> {
    let check_kind = |fault| check_kind(campaign, system, protocol, fault);
    let fits = |fault: &FaultName| fault.nodes_min() <= nodes && check_kind(*fault).is_ok();
    let named = match &campaign.nemesis {
        // With a schedule there are no drawn faults, unless the campaign asks for them.
        None if !campaign.schedule.is_empty() => return Ok((Vec::new(), false)),
        None => {
            let usual = FaultName::DEFAULT.into_iter().chain([FaultName::Byzantine]);
            return Ok((usual.filter(fits).collect(), false));
        }
        Some(Faults::All) => {
            let within = FaultName::ALL.into_iter().filter(|fault| !fault.is_beyond_assumptions());
            return Ok((within.filter(fits).collect(), false));
        }
        Some(Faults::Named(named)) => named,
    };
    for fault in named {
        check_kind(*fault).map_err(|why| impossible("nemesis", why))?;
        if fault.nodes_min() > nodes {
            let what = format!("`{fault}` needs {} nodes or more; there are {nodes}", fault.nodes_min());
            return Err(impossible("nemesis", what));
        }
    }
    Ok((named.clone(), true))
}

/// The shapes and targets of these kinds, every choice explicit.
pub(super) fn options(
    campaign: &Campaign,
    protocol: &Protocol,
    kinds: &[FaultName],
    nodes: usize,
) -> Result<NemesisOptions, Impossible> {
    let knows_leaders = knows_leaders(campaign.cluster.as_ref(), protocol);
    let mut options = NemesisOptions::default();
    for &kind in kinds {
        let all = KindOptions::all(kind, nodes);
        let chosen = match campaign.nemesis_options.get(&kind) {
            None => all.clone(),
            Some(chosen) => {
                check(&chosen.get_ref().aims(), &all.aims(), knows_leaders).map_err(|why| Impossible {
                    key: "nemesis",
                    what: format!("{kind}: {}: {why}", chosen.get_ref().key()),
                    at: Some(chosen.span().start),
                })?;
                chosen.get_ref().clone()
            }
        };
        options = options.with(kind, if knows_leaders { chosen } else { chosen.without_leaders() });
    }
    Ok(options)
}

/// Checks that each shape or target is possible and named once.
fn check(asked: &[Aim], known: &[Aim], knows_leaders: bool) -> Result<(), String> {
    if asked.is_empty() {
        return Err(format!("the list is empty: name some of {}, or leave it out for all", join(known)));
    }
    for (number, aim) in asked.iter().enumerate() {
        if !known.contains(aim) {
            return Err(format!("`{aim}` is not possible here: expected some of {}", join(known)));
        }
        if asked[..number].contains(aim) {
            return Err(format!("`{aim}` is named twice"));
        }
        if aim.is_at_leaders() && !knows_leaders {
            return Err(
                "there are no leaders, or they are not known: describe them in [cluster.leader], or leave `primaries` out"
                    .into(),
            );
        }
    }
    Ok(())
}

fn join(words: &[impl Display]) -> String {
    words.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Whether the leaders of the cluster can be found.
fn knows_leaders(cluster: Option<&ClusterDescription>, protocol: &Protocol) -> bool {
    cluster.map_or(protocol.has_leader, |description| description.leader.is_some())
}

/// The faults of the schedule, if all are possible.
pub(super) fn written(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    nodes: &[NodeId],
    limit: Duration,
) -> Result<Vec<ScheduledFault>, Impossible> {
    let fault = |(number, written): (usize, &Written)| {
        let refuse = |at, what| {
            let what = format!("fault {number}: {what}");
            Impossible { key: "schedule", what, at: Some(at) }
        };
        let fault =
            written.to_scheduled_fault(nodes, limit).map_err(|refused| refuse(refused.at, refused.what))?;
        let can = check_fault(campaign, system, protocol, &fault.fault);
        can.map_err(|what| refuse(written.fault.span().start, what))?;
        Ok(fault)
    };
    let scheduled: Vec<ScheduledFault> =
        (1..).zip(&campaign.schedule).map(fault).collect::<Result<_, _>>()?;
    for (number, one) in scheduled.iter().enumerate() {
        if let Some(later) = scheduled[number + 1..].iter().position(|other| covers(other, one)) {
            let what = format!(
                "fault {}: it would have no effect: fault {} begins at the same time on the same nodes and lasts as long, and of \
                 two that change the same property of a node the later one is in force",
                number + 1,
                number + later + 2
            );
            let at = Some(campaign.schedule[number].fault.span().start);
            return Err(Impossible { key: "schedule", what, at });
        }
    }
    Ok(scheduled)
}

/// Whether a later fault replaces another for its whole duration.
fn covers(later: &ScheduledFault, one: &ScheduledFault) -> bool {
    let is_one_at_a_time = matches!(
        one.fault,
        Fault::Clock { .. }
            | Fault::Packets { .. }
            | Fault::Disk { .. }
            | Fault::Resources { .. }
            | Fault::Byzantine { .. }
    );
    let is_longer = later.at_ms == one.at_ms && later.lasts_ms >= one.lasts_ms;
    let nodes = match (later.fault.nodes(), one.fault.nodes()) {
        (Some(Target::Nodes(wide)), Some(Target::Nodes(narrow))) => {
            narrow.iter().all(|node| wide.contains(node))
        }
        (wide, narrow) => wide == narrow,
    };
    is_one_at_a_time && is_longer && nodes && later.fault.name() == one.fault.name()
}

fn check_fault(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    fault: &Fault,
) -> Result<(), String> {
    let kind = FaultName::ALL.into_iter().find(|name| name.as_str() == fault.name());
    check_kind(campaign, system, protocol, kind.expect("every fault has a name"))?;
    if let Fault::Packets { trouble, .. } = fault
        && isolation(campaign) == IsolationRequest::Proxy
    {
        support::packet_fault_by_proxy(*trouble)?;
    }
    if !knows_leaders(campaign.cluster.as_ref(), protocol) && schedule::aims_at_leaders(fault) {
        return Err("the leader is not known: describe it in [cluster.leader], or name the nodes".into());
    }
    Ok(())
}

/// Whether this fault is possible on the campaign's cluster; an error says why not.
fn check_kind(
    campaign: &Campaign,
    system: &SystemEntry,
    protocol: &Protocol,
    fault: FaultName,
) -> Result<(), String> {
    let name = system.name;
    let testbed = campaign.testbed();
    if system.testbed.is_none() {
        return Err(format!("the system `{name}` has no nodes, so `{fault}` is not possible"));
    }
    let leases = campaign.simulation.is_some_and(|simulation| simulation.reads == Reads::Lease);
    if leases && fault == FaultName::Clock {
        return Err("reads by lease assume clocks of the right speed, which `clock` violates".into());
    }
    let possible = match &campaign.cluster {
        _ if !testbed.can().starts_nodes => testbed.available(fault).map(drop),
        Some(description) if description.has_units() && support::of_units(fault).is_err() => {
            support::of_units(fault).map_err(str::to_owned)
        }
        Some(ClusterDescription { membership: None, .. }) if fault == FaultName::Membership => {
            Err("`cluster.membership` is missing".to_owned())
        }
        None if fault == FaultName::Membership && !protocol.changes_members => {
            Err(format!("the protocol `{}` has fixed members", protocol.name))
        }
        None if fault == FaultName::Byzantine && !protocol.is_byzantine => Err(support::NO_LIARS.to_owned()),
        _ if isolation(campaign) == IsolationRequest::Proxy => testbed.available_by_proxy(fault),
        _ => testbed.available(fault).map(drop),
    };
    possible.map_err(|why| format!("`{fault}` is not possible on the system `{name}` here: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{CampaignPlan, TrialSpec};
    use crate::registry::Registry;
    use elenchus_core::fault::Fault;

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
        refused("sim = true\n[nemesis.kill]\ntargets = [\"one\", \"one\"]", 3, &["`one` is named twice"]);
        refused("sim = true\n[nemesis.damage]\ntargets = [\"all\"]", 3, &["damage", "`all`", "some of one"]);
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
    fn listed_faults_are_those_of_the_seed() {
        let plan = planned("sim = true\nnemesis = \"all\"").expect("possible");
        let listed = plan.clone().with_drawn();
        assert_eq!(listed.drawn.as_ref(), Some(&plan.drawn_faults(false)));
        assert_eq!(listed.clone().with_drawn(), listed);
        let reduced = TrialSpec { nemesis: vec![FaultName::Kill], ..listed };
        let scheduled = reduced.drawn_faults(false);
        assert!(
            !scheduled.is_empty() && scheduled.iter().all(|fault| matches!(fault.fault, Fault::Kill { .. }))
        );
    }

    #[test]
    fn plans_of_earlier_versions_keep_their_faults() {
        let plan = planned("sim = true\nnemesis = \"partition\"").expect("possible");
        let mut old = serde_json::to_value(&plan).expect("plain data");
        old.as_object_mut().expect("an object").remove("nemesis-options").expect("new plans have it");
        let old: TrialSpec = serde_json::from_value(old).expect("old plans can be read");
        let scheduled = old.drawn_faults(false);
        assert_eq!(scheduled, elenchus_nemeses::plan::draw_legacy(&old.schedule_options(false)));
        assert!(scheduled.iter().all(|fault| fault.fault.is_at_leaders()));
        assert_eq!(old.clone().with_drawn(), old, "it stays as it is");
    }
}
