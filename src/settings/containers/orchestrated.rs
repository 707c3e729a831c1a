//! Turns a campaign that starts its nodes into one for containers that an orchestrator starts.
//!
//! The client, the workload, the ports, the probes, the waits and the command faults stay.

use super::{prefer_program_names, remove_everywhere, role_names};
use crate::settings::layers::{self, Table, string};
use crate::settings::running;
use elenchus_nemeses::FaultKind;
use toml::de::DeValue;

/// The tables that hand the nodes to an orchestrator.
const ORCHESTRATORS: [&str; 2] = ["cluster.compose", KUBERNETES];
const KUBERNETES: &str = "cluster.kubernetes";

/// The keys of `[cluster]` and of its roles that say how a node runs.
const HOW_NODES_RUN: [&str; 17] = [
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
    "logs",
    "membership",
];

/// Whether these keys hand the nodes to an orchestrator.
pub(in crate::settings) fn is_orchestrated(layer: &Table) -> bool {
    ORCHESTRATORS.iter().any(|key| layers::get(layer, key).is_some())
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

    let (mut kept, with_clients) = (role_names(placed), roles_with(base, "clients", true));
    if let Some(kubernetes) = layers::get(placed, KUBERNETES) {
        let roles = kubernetes.get_ref().get("role").and_then(|roles| roles.get_ref().as_table());
        kept.extend(roles.into_iter().flat_map(|roles| roles.keys()).map(ToString::to_string));
        leave_set_up(base);
    }
    if kept.is_empty() {
        kept = with_clients;
    } else if let Some(role) =
        with_clients.first().filter(|_| with_clients.iter().all(|it| !kept.contains(it)))
    {
        // Under another name, the servers would silently lose their probes and waits.
        let at = layers::get(placed, "cluster.role").map_or(layers::NOWHERE, |roles| roles.span()).start;
        return Err((
            at,
            format!(
                "cluster.role: the system's role `{role}` is missing: list its servers in [cluster.role.{role}]"
            ),
        ));
    }
    for role in role_names(base) {
        if !kept.contains(&role) {
            layers::remove(base, &format!("cluster.role.{role}"));
        }
    }
    layers::table_mut(base, "nemesis").into_iter().for_each(|faults| aim_at(faults, &kept));
    Ok(())
}

/// Removes what would set up or maintain a cluster that was there before the trial. A hunt must not compact it, so it
/// draws no command faults.
fn leave_set_up(campaign: &mut Table) {
    remove_everywhere(campaign, &["setup", "wait", "ready"]);
    let is_command = |name: &str| matches!(name.parse(), Ok(FaultKind::Command(_)));
    let drawn = layers::table_mut(campaign, "vary").and_then(|vary| vary.get_mut("nemesis"));
    if let Some(DeValue::Array(faults)) = drawn.map(|faults| faults.get_mut()) {
        *faults =
            faults.iter().filter(|it| !it.get_ref().as_str().is_some_and(is_command)).cloned().collect();
    }
}

/// Completes the roles that a file has added to an [adapted](adapt) campaign, usually for a load balancer: those
/// that get faults are the servers.
pub(in crate::settings) fn complete_roles(campaign: &mut Table) {
    if let [only] = &role_names(campaign)[..]
        && layers::get(campaign, "cluster.kubernetes.role").is_none()
        && let Some(pods) = layers::remove(campaign, "cluster.kubernetes.pods")
    {
        layers::set(campaign, &format!("{KUBERNETES}.role.{only}"), pods.into_inner());
    }
    let balancers = roles_with(campaign, "faults", false);
    let mut servers = role_names(campaign);
    servers.retain(|role| !balancers.contains(role));
    if servers.is_empty() {
        return;
    }
    let mut with_clients = roles_with(campaign, "clients", true);
    let has_balancer = with_clients.iter().any(|role| balancers.contains(role));
    let has_clients = !with_clients.is_empty();
    with_clients.retain(|role| servers.contains(role));
    let main = with_clients.first().unwrap_or(&servers[0]);

    let shared = ["ports", "ready", "leader"]
        .map(|key| layers::table_mut(campaign, "cluster").and_then(|cluster| cluster.remove_entry(key)));
    for role in &servers {
        let own = layers::table_mut(campaign, "cluster").and_then(|it| layers::table_mut(it, "role"));
        let Some(own) = own.and_then(|roles| layers::table_mut(roles, role)) else { continue };
        let written = std::mem::replace(own, shared.iter().flatten().cloned().collect());
        layers::merge(own, written);
        if has_balancer || !has_clients {
            layers::set(own, "clients", DeValue::Boolean(!has_clients));
        }
    }
    // These commands need the servers' programs, and would otherwise run where the clients connect.
    let first = layers::get(campaign, &format!("cluster.role.{main}.nodes"));
    let first =
        first.and_then(|nodes| Some(format!("{}/{main}", nodes.get_ref().get(0)?.get_ref().as_str()?)));
    let has = |key| layers::get(campaign, key).is_some();
    if let Some(first) = first.filter(|_| has("cluster.setup") && !has("cluster.setup.node")) {
        layers::set(campaign, "cluster.setup.node", string(first));
    }
    let faults = layers::table_mut(campaign, "fault").into_iter().flat_map(|faults| faults.iter_mut());
    for fault in faults.filter_map(|(_, it)| layers::as_table(it)).filter(|it| !it.contains_key("roles")) {
        layers::set(fault, "roles", layers::from_json(&[main.as_str()].into()));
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
fn roles_with(campaign: &Table, switch: &str, value: bool) -> Vec<String> {
    let of =
        |role: &String| layers::get(campaign, &format!("cluster.role.{role}.{switch}"))?.get_ref().as_bool();
    role_names(campaign).into_iter().filter(|role| of(role) == Some(value)).collect()
}

/// Removes all other roles from the tables of faults. A fault that would have none left stays, and is refused.
fn aim_at(faults: &mut Table, roles: &[String]) {
    let lists = faults.iter_mut().filter_map(|(_, fault)| layers::as_table(fault)?.get_mut("roles"));
    for list in lists {
        let DeValue::Array(listed) = list.get_mut() else { continue };
        let exists = |role: &&layers::Value| roles.iter().any(|it| role.get_ref().as_str() == Some(it));
        if listed.iter().any(|role| exists(&role)) {
            *listed = listed.iter().filter(exists).cloned().collect();
        }
    }
}
