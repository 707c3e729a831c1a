//! The workload of a trial, its options, and whether the clients support it.

use super::{Impossible, custom, impossible, protocol};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::settings::quantity::Span;
use crate::settings::{Campaign, Consistency};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_checkers::transactions::Order;
use elenchus_core::client::Capability;
use elenchus_reference::protocols::Protocol;
use elenchus_systems::exec::capabilities::requests_of;
use elenchus_systems::sql::usage::Route;
use elenchus_workloads::{AnyOption, FINAL_WAIT, Guarantees, OptionValues, WorkloadInfo};
use serde::Deserialize;
use std::time::Duration;

/// The workload that the campaign names, or the protocol's default.
pub(super) fn chosen(
    registry: &Registry,
    campaign: &Campaign,
    protocol: &Protocol,
) -> Result<WorkloadInfo, Impossible> {
    if custom::table(campaign).is_some() {
        return Ok(elenchus_workloads::custom::info());
    }
    let name = campaign.workload.as_deref().unwrap_or(protocol::workload(protocol));
    registry.workload_info(name).ok_or_else(|| {
        let expected = crate::settings::similar::expected(name, &registry.workload_names());
        impossible("workload", format!("unknown workload `{name}`: {expected}"))
    })
}

/// Refuses the checks and the clusters that the workload rules out.
pub(super) fn check(campaign: &Campaign, workload: &WorkloadInfo) -> Result<(), Impossible> {
    let refuse = |key, why: &str| Err(impossible(key, format!("the workload `{}` {why}", workload.name)));
    match &campaign.cluster {
        _ if workload.has_own_ending && campaign.require_recovery => {
            refuse("require-recovery", "has no recovery check")
        }
        _ if (workload.has_own_ending || workload.drain_time.is_some()) && campaign.converges.is_some() => {
            refuse("converges", "has its own rules for convergence")
        }
        Some(cluster) if !workload.has_key_prefix && cluster.is_unwiped() => {
            refuse("workload", "has no key prefix, so it needs a cluster that starts empty")
        }
        _ => Ok(()),
    }
}

/// How long healing and the final phase may take together.
pub(super) fn final_limit(workload: &WorkloadInfo, options: &OptionValues) -> Span {
    // Nodes that answer differently are read again until that time has passed.
    let reads = CONVERGENCE_TIME_MAX + Duration::from_secs(5);
    let drain = workload.drain_time.map(|time| time(options)).unwrap_or_default();
    let wait = options.get(FINAL_WAIT.spec().name).and_then(|wait| Span::deserialize(wait).ok());
    Span(reads + drain + wait.map(|wait| wait.0).unwrap_or_default())
}

/// The guarantee to check, if the workload can check it.
pub(super) fn consistency(campaign: &Campaign, workload: &WorkloadInfo) -> Result<Consistency, Impossible> {
    let route = campaign.cluster.as_ref().map(|cluster| cluster.client.sql_route());
    let consistency = match campaign.consistency.as_ref() {
        asked if route == Some(Route::ReplicaReads) => &on_replicas(asked, workload)?,
        Some(asked) => asked,
        None => return Ok(Consistency::default()),
    };
    if custom::table(campaign).is_some() {
        // It depends on the model, so `custom::spec` checks it.
        return Ok(consistency.clone());
    }
    let name = workload.name;
    if let (Guarantees::Levels(check), Some(level)) = (workload.guarantees, consistency.level()) {
        let refuse = |why| format!("the workload `{name}` cannot check {consistency}: {why}");
        check(level).map_err(|why| impossible("consistency", refuse(why)))?;
    }
    if !consistency.is_one_of(workload.guarantees) {
        let what = "consistency conditions apply to `register`, `eventual` to `set`, and isolation levels to transactions";
        return Err(impossible("consistency", format!("{what}; `{consistency}` does not apply to `{name}`")));
    }
    Ok(consistency.clone())
}

/// The guarantee to check if clients read from replicas. These lag, and PostgreSQL's may apply commits in another
/// order than the primary shows them. Only a real-time guarantee is taken as the claim that they do neither.
fn on_replicas(asked: Option<&Consistency>, workload: &WorkloadInfo) -> Result<Consistency, Impossible> {
    let level = asked.and_then(Consistency::level);
    if let Some(asked) = asked.filter(|_| level.is_none_or(|level| level.order == Order::RealTime)) {
        return Ok(asked.clone());
    }
    let name = workload.name;
    let mut weaker = ["consistent-view", "eventual"].into_iter().flat_map(str::parse::<Consistency>);
    let Some(given) =
        weaker.find(|it| it.is_one_of(workload.guarantees) && !workload.properties.needs_current_reads)
    else {
        let advice = "with `route = \"replica-reads\"`, use `append`, `predicate` or `set`";
        return Err(impossible("workload", format!("`{name}` would report a replica that lags; {advice}")));
    };
    match level.zip(given.level()) {
        Some((level, most)) if !most.implies(level) => {
            let what = format!("replicas do not give {}; add `--consistency {given}`", level.name);
            Err(impossible("consistency", what))
        }
        _ => Ok(asked.cloned().unwrap_or(given)),
    }
}

/// The values of all options of the workload. Those of other workloads are refused, since they would have no effect.
pub(super) fn options(
    registry: &Registry,
    campaign: &Campaign,
    workload: &WorkloadInfo,
) -> Result<OptionValues, Impossible> {
    let given = &campaign.workload_options.0;
    for option in registry.workload_infos().flat_map(|other| other.options) {
        let name = option.spec().name;
        if given.contains_key(name) && workload.option(name).is_none() {
            let owners = registry.workload_infos().filter(|other| other.option(name).is_some());
            let owners: Vec<&str> = owners.map(|owner| owner.name).collect();
            let (noun, verb) = if owners.len() == 1 { ("workload", "has") } else { ("workloads", "have") };
            let owners = owners.join("` and `").replacen("` and `", "`, `", owners.len().saturating_sub(2));
            let what = format!("only the {noun} `{owners}` {verb} this option, not `{}`", workload.name);
            return Err(impossible(name, what));
        }
    }
    let mut values = OptionValues::new();
    for option in workload.options {
        let name = option.spec().name;
        let value = given.get(name).cloned().unwrap_or_else(|| workload.default_of(*option));
        option.check(&value).map_err(|why| impossible(name, why.to_string()))?;
        values.insert(name.into(), value);
    }
    Ok(values)
}

/// Refuses a workload if the clients of the system do not support its requests.
pub(super) fn capable(registry: &Registry, plan: &TrialSpec) -> Result<(), Impossible> {
    let is_offered = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.offers(Capability::Custom));
    let can_send = is_offered || plan.testbed().can().any_request || registry.maker_of(plan).is_some();
    let is_maelstroms =
        registry.workload_info(&plan.workload).is_some_and(|workload| workload.maelstrom.is_some());
    // A campaign without a name is named after its workload, so the name alone does not show that this is Kafka.
    let has_topics = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.offers(Capability::Topics));
    if is_maelstroms && plan.workload == "kafka" && plan.system_name() == "kafka" && has_topics {
        return Err(impossible(
            "workload",
            "`kafka` is Maelstrom's workload; the one for Kafka itself is `topics`".to_owned(),
        ));
    }
    if !can_send
        && let Some(nodes) = registry.workload_info(&plan.workload).and_then(|workload| workload.needs)
    {
        let what = format!("`{}` needs {nodes}, or `[cluster.client]` with `kind = \"exec\"`", plan.workload);
        return Err(impossible("workload", what));
    }
    let offered = registry.capabilities(plan);
    let needed = registry.workload_of(plan, "").map_or(&[][..], |trial| trial.needs());
    let offered: Vec<&str> = offered.iter().map(|one| one.name()).collect();
    let declared = registry.workload_info(&plan.workload).and_then(|workload| workload.capability);
    let needed = needed.iter().map(|need| need.name()).chain(declared.map(|need| need.name()));
    let lacking: Vec<&str> = needed.filter(|need| !offered.contains(need)).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    let (kind, name) =
        if plan.has_default_protocol() { ("system", &plan.system) } else { ("protocol", &plan.protocol) };
    let what = format!(
        "`{}` needs a client that supports {}; the client of the {kind} `{name}` supports {}",
        plan.workload,
        lacking.join(", "),
        offered.join(", ")
    );
    let requests = Vec::from_iter(lacking.iter().flat_map(|name| requests_of(name)).copied());
    let is_program = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.program().is_some());
    let hint = if is_program && !requests.is_empty() {
        format!("; it must implement {}", requests.join(", "))
    } else {
        String::new()
    };
    Err(impossible("workload", what + &hint))
}
