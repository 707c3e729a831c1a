//! Turns a campaign that starts its nodes into one for containers that an orchestrator starts.
//!
//! The client, the workload, the ports, the probes, the waits and the command faults stay.

use super::{prefer_program_names, remove_everywhere};
use crate::settings::fields::{self, Field, ROLES, fault, role};
use crate::settings::layers::{self, Table};
use crate::settings::running;
use elenchus_nemeses::FaultKind;

/// The keys of `[cluster]` and of its roles that say how a node runs.
pub(in crate::settings) const HOW_NODES_RUN: [&str; 18] = [
    "command",
    "unit",
    "image",
    "env",
    "node",
    "nodes",
    "user",
    "files",
    "upload",
    "wipe",
    "install",
    "stop",
    "restart",
    "private-tmp",
    "after",
    "depends-on",
    "logs",
    "membership",
];

/// Whether these keys hand the nodes to an orchestrator.
pub(in crate::settings) fn is_orchestrated(layer: &Table) -> bool {
    fields::COMPOSE.is_set(layer) || fields::KUBERNETES.is_set(layer)
}

/// Removes what says how a node runs from a campaign, and makes `{binary}` a name in the container's `PATH`.
///
/// `own` is the campaign's `[containers.orchestrated]`. Only the roles that `placed` mentions stay; if it mentions
/// none, the one that has clients. A variant that needs a removed key is refused.
pub(in crate::settings) fn adapt(
    base: &mut Table,
    own: Table,
    (variant, keys): (&str, &mut Table),
    placed: &Table,
) -> Result<(), (usize, String)> {
    if let Some((at, key)) = running::changed_keys(keys).into_iter().find(|(_, key)| says_how_nodes_run(key))
    {
        let what = format!(
            "the variant `{variant}` changes `{key}`, but the containers' own settings say how the nodes run; change \
             those instead, or run the variant with --image"
        );
        return Err((at, what));
    }
    remove_everywhere(base, &HOW_NODES_RUN);
    prefer_program_names(base);
    layers::apply(base, own, &Table::new())?;
    running::strip_machine(base);
    running::strip_machine(keys);
    let varied = layers::leaves(base).into_iter().map(|(key, _)| key);
    let is_gone =
        |key: &String| key.strip_prefix("vary.").is_some_and(|it| it == "nodes" || says_how_nodes_run(it));
    for key in varied.filter(is_gone).collect::<Vec<_>>() {
        layers::remove(base, &key);
    }

    if fields::KUBERNETES.is_set(placed) {
        leave_set_up(base);
    }
    let kept = kept_roles(base, placed)?;
    ROLES.retain(base, |role| kept.iter().any(|it| it == role));
    fields::NEMESIS.tables_mut(base).for_each(|fault| aim_at(fault, &kept));
    Ok(())
}

fn kept_roles(base: &Table, placed: &Table) -> Result<Vec<String>, (usize, String)> {
    let mentioned = [ROLES.names(placed), fields::PODS_BY_ROLE.names(placed)].concat();
    let with_clients = roles_with(base, &role::HAS_CLIENTS, true);
    if mentioned.is_empty() {
        return Ok(with_clients);
    }
    if let Some(role) = with_clients.first()
        && !with_clients.iter().any(|role| mentioned.contains(role))
    {
        // Under another name, the servers would silently lose their probes and waits.
        let at = ROLES.value(placed).map_or(layers::NOWHERE, layers::Value::span).start;
        let what = format!("the system's role `{role}` is missing: list its servers in [{ROLES}.{role}]");
        return Err((at, format!("{ROLES}: {what}")));
    }
    Ok(mentioned)
}

/// Removes what would set up or maintain a cluster that was there before the trial. A hunt must not compact it, so it
/// draws no command faults. Nor does it draw `stop`, whose signal must suit an image that Elenchus cannot look into.
fn leave_set_up(campaign: &mut Table) {
    remove_everywhere(campaign, &["setup", "wait", "ready"]);
    let is_left_out = |name: &str| name == "stop" || matches!(name.parse(), Ok(FaultKind::Command(_)));
    fields::VARIED_FAULTS.retain_items(campaign, |fault| !fault.get_ref().as_str().is_some_and(is_left_out));
}

/// Completes the roles that a file has added to an [adapted](adapt) campaign, usually for a load balancer: those
/// that get faults are the servers.
pub(in crate::settings) fn complete_roles(campaign: &mut Table) {
    if let [only] = &ROLES.names(campaign)[..]
        && !fields::PODS_BY_ROLE.is_set(campaign)
        && let Some(pods) = fields::PODS.remove(campaign)
    {
        fields::PODS_BY_ROLE.put(campaign, layers::table_of(only, pods.into_inner()));
    }
    let balancers = roles_with(campaign, &role::GETS_FAULTS, false);
    let mut servers = ROLES.names(campaign);
    servers.retain(|role| !balancers.contains(role));
    let Some(first_server) = servers.first() else { return };
    let with_clients = roles_with(campaign, &role::HAS_CLIENTS, true);
    let has_balancer = with_clients.iter().any(|role| balancers.contains(role));

    let Some(cluster) = fields::CLUSTER.table_mut(campaign) else { return };
    let shared =
        Table::from_iter(["ports", "ready", "leader"].iter().filter_map(|key| cluster.remove_entry(*key)));
    for server in &servers {
        let Some(own) = ROLES.entry_mut(campaign, server) else { continue };
        let written = std::mem::replace(own, shared.clone());
        layers::merge(own, written);
        if has_balancer || with_clients.is_empty() {
            role::HAS_CLIENTS.set(own, !has_balancer);
        }
    }
    let main = with_clients.iter().find(|role| servers.contains(role)).unwrap_or(first_server);
    run_commands_on(campaign, main);
}

/// The setup and the command faults need the servers' programs, and would otherwise run where the clients connect.
fn run_commands_on(campaign: &mut Table, main: &str) {
    let nodes = ROLES.entry(campaign, main).and_then(|own| role::NODES.get(own)).unwrap_or_default();
    if let Some(first) = nodes.first()
        && fields::SETUP.is_set(campaign)
        && !fields::SETUP_NODE.is_set(campaign)
    {
        fields::SETUP_NODE.set(campaign, format!("{first}/{main}"));
    }
    for definition in fields::FAULT_LIBRARY.tables_mut(campaign) {
        if !fault::ROLES.is_set(definition) {
            fault::ROLES.set(definition, [main.to_owned()]);
        }
    }
}

fn says_how_nodes_run(key: &str) -> bool {
    match &Vec::from_iter(key.split('.'))[..] {
        // Only `unset` names a whole role.
        ["cluster", "role"] | ["cluster", "role", _] => true,
        ["cluster", "role", _, key, ..] | ["cluster", key, ..] => HOW_NODES_RUN.contains(key),
        _ => false,
    }
}

/// The roles in which a switch has this value.
fn roles_with(campaign: &Table, switch: &Field<bool>, value: bool) -> Vec<String> {
    let mut roles = ROLES.names(campaign);
    roles.retain(|role| ROLES.entry(campaign, role).and_then(|own| switch.get(own)) == Some(value));
    roles
}

/// Removes all other roles from the table of a fault. If none would be left, they stay, and the fault is refused.
fn aim_at(definition: &mut Table, roles: &[String]) {
    let listed = fault::ROLES.get(definition).unwrap_or_default();
    if listed.iter().any(|role| roles.contains(role)) {
        let exists = |role: &layers::Value| roles.iter().any(|it| role.get_ref().as_str() == Some(it));
        fault::ROLES.retain_items(definition, exists);
    }
}
