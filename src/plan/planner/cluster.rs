//! Where the nodes of a trial run, and whether that is possible.

use super::{Impossible, impossible};
use crate::plan::{Testbed, TrialSpec};
use crate::settings::{Campaign, Nodes};
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_reference::protocols::Protocol;
use elenchus_systems::described::description::{ClusterDescription, InvalidDescription};
use std::borrow::Cow;

const NO_HOSTS: &str = "there are no SSH hosts: list them in `[cluster.hosts]`";

/// A described cluster needs namespaces, because its nodes find each other by address.
pub(super) fn isolation(campaign: &Campaign) -> IsolationRequest {
    match (campaign.isolation(), &campaign.cluster) {
        (IsolationRequest::Auto, Some(_)) => IsolationRequest::Namespaces,
        (asked, _) => asked,
    }
}

/// The nodes that the campaign names, or else its description, or else the protocol's default.
pub(super) fn nodes(campaign: &Campaign, protocol: &Protocol) -> Result<Vec<NodeId>, Impossible> {
    let testbed = campaign.testbed();
    if let Some(cluster) = campaign.cluster.as_ref().filter(|_| testbed == Testbed::Kubernetes) {
        check_pods(campaign, cluster)?;
    }
    let names = match (&campaign.nodes, testbed.listed_nodes(campaign.cluster.as_ref())) {
        (Some(nodes), _) => nodes.0.clone(),
        // The name of a node that Elenchus starts becomes part of paths and commands.
        (None, Some((key, names))) if testbed.can().starts_nodes => {
            Nodes::named(names).map_err(|why| impossible("cluster", format!("{key}: {why}")))?.0
        }
        (None, Some((_, names))) => names,
        (None, None) => return Ok(NodeId::numbered(super::protocol::nodes(protocol))),
    };
    Ok(names.iter().map(|name| NodeId::new(name)).collect())
}

/// Pods are selected only for a description without mistakes, so those come first.
fn check_pods(campaign: &Campaign, cluster: &ClusterDescription) -> Result<(), Impossible> {
    cluster.check().and_then(|()| cluster.client.check_proxied()).map_err(refuse)?;
    if campaign.nodes.is_some() {
        return Err(impossible(
            "nodes",
            "the selectors in [cluster.kubernetes] choose the nodes: remove this setting",
        ));
    }
    match cluster.kubernetes.iter().all(|kubernetes| kubernetes.selected.is_empty()) {
        true => Err(impossible("cluster", "kubernetes: the pods could not be listed")),
        false => Ok(()),
    }
}

fn refuse(mistake: InvalidDescription) -> Impossible {
    impossible("cluster", format!("{}: {}", mistake.key, mistake.what))
}

/// Refuses faults on an external node whose name would be read as an instance. Without faults such
/// names were always accepted.
pub(super) fn check_names(plan: &TrialSpec) -> Result<(), Impossible> {
    match plan.nodes.iter().find(|node| node.role().is_some() && plan.has_faults()) {
        None => Ok(()),
        Some(node) => {
            let what = format!("addresses.{node}: faults need node names without `/`: rename the node");
            Err(impossible("cluster", what))
        }
    }
}

/// The programs that the campaign requires. Paths are relative to its directory.
pub(super) fn requires(campaign: &Campaign) -> Result<Vec<String>, Impossible> {
    let program = |name: &String| {
        if name.trim().is_empty() || name.replace("{campaign}", "").contains('{') {
            let what = format!(
                "`{name}` is not a program: use a name in PATH or a path; the only placeholder is {{campaign}}"
            );
            return Err(impossible("requires", what));
        }
        let name = name.replace("{campaign}", &campaign.folder.to_string_lossy());
        Ok(if name.contains('/') { campaign.folder.join(name).to_string_lossy().into_owned() } else { name })
    };
    campaign.requires.iter().map(program).collect()
}

/// Refuses the fault `connections` if the client cannot connect through a proxy.
pub(super) fn check_proxied(plan: &TrialSpec) -> Result<(), Impossible> {
    match &plan.cluster {
        Some(cluster) if plan.disrupts_connections() => cluster.client.check_proxied().map_err(refuse),
        _ => Ok(()),
    }
}

/// Refuses the flags of SSH for a campaign without SSH hosts.
pub(super) fn refuse_ssh_flags(campaign: &Campaign) -> Result<(), Impossible> {
    let flags = [
        ("ssh-private-key", campaign.ssh_private_key.is_some()),
        ("username", campaign.username.is_some()),
        ("sudo", campaign.sudo),
        ("open-ports", campaign.open_ports),
        ("strict-host-key-checking", campaign.strict_host_key_checking.is_some()),
    ];
    match flags.into_iter().find(|(_, is_given)| *is_given) {
        Some((flag, _)) if !campaign.testbed().can().ssh => {
            Err(impossible(flag, format!("{NO_HOSTS} in a campaign file")))
        }
        _ => Ok(()),
    }
}

/// Checks the description of the cluster against this machine, and completes it with the campaign's other keys.
pub(super) fn described(
    campaign: &Campaign,
    description: &ClusterDescription,
    nodes: &[NodeId],
) -> Result<ClusterDescription, Impossible> {
    description.check().map_err(refuse)?;
    for (key, variable) in description.secrets() {
        if std::env::var(variable).is_err() {
            let what = format!("{key}: the variable {variable} is not set, or is not valid UTF-8; export it");
            return Err(impossible("cluster", what));
        }
    }
    if description.compose_nodes().is_some_and(|named| named.iter().ne(nodes.iter().map(NodeId::as_str))) {
        return Err(impossible("nodes", "`nodes` in [cluster.compose] names the nodes: remove this setting"));
    }
    let can = campaign.testbed().can();
    strangers(description, nodes)?;
    description.check_on(nodes).map_err(refuse)?;
    for (prefix, section) in description.sections() {
        if let Some(user) = section.user.filter(|_| can.local_processes) {
            crate::files::programs::account(&user)
                .map_err(|why| impossible("cluster", format!("{prefix}user: {why}")))?;
        }
    }
    let mut description = description.clone().resolved(&campaign.folder).map_err(refuse)?;
    if can.local_processes && !nix::unistd::geteuid().is_root() {
        // Only root can run nodes as another user, and only root needs to.
        description.user = None;
        description.role.values_mut().for_each(|role| role.user = None);
    }
    if let (Some(level), Some(database)) = (campaign.session_isolation, description.client.database_mut()) {
        database.isolation = level;
    }
    reached(campaign, &mut description, nodes)?;
    Ok(description)
}

/// Merges the SSH options of flags and file, and refuses impossible ones.
fn reached(
    campaign: &Campaign,
    description: &mut ClusterDescription,
    nodes: &[NodeId],
) -> Result<(), Impossible> {
    if !campaign.testbed().can().ssh {
        let has_ssh_keys = description.ssh.is_some() || !description.bind.is_empty();
        return if has_ssh_keys { Err(impossible("cluster", NO_HOSTS)) } else { Ok(()) };
    }
    let mut ssh = description.ssh.take().unwrap_or_default();
    if let Some(key) = &campaign.ssh_private_key {
        let absolute = std::path::absolute(key).map_err(|e| impossible("ssh-private-key", e.to_string()))?;
        ssh.key = Some(absolute);
    }
    ssh.sudo |= campaign.sudo;
    ssh.user = campaign.username.clone().or(ssh.user);
    ssh.known_hosts = campaign.strict_host_key_checking.map(|strict| strict.trust()).or(ssh.known_hosts);
    if let Some(folder) = &ssh.folder
        && (!folder.starts_with('/') || folder.trim_end_matches('/').is_empty())
    {
        return Err(impossible("cluster", "ssh.folder: must be an absolute path other than `/`"));
    }
    for (key, variable) in [("passphrase", &ssh.passphrase), ("password", &ssh.password)] {
        if let Some(variable) = variable
            && std::env::var(&variable.env).is_err()
        {
            let what = format!("ssh.{key}: the variable {} is not set, or is not valid UTF-8", variable.env);
            return Err(impossible("cluster", what));
        }
    }
    description.ssh = Some(ssh);
    crate::plan::hosts::accesses(description, nodes).map(drop).map_err(|why| impossible("cluster", why))
}

/// Refuses names that are not nodes, and nodes without an address.
fn strangers(description: &ClusterDescription, nodes: &[NodeId]) -> Result<(), Impossible> {
    let known = |name: &&String| nodes.iter().any(|node| node.as_str() == name.as_str());
    let is_host = |name: &&String| description.hosts.as_ref().is_none_or(|hosts| hosts.place(name).is_some());
    let keyed = [
        ("node", description.node.keys().find(|name| !known(name))),
        ("addresses", description.addresses.keys().find(|name| !known(name))),
        ("bind", description.bind.keys().find(|name| !is_host(name))),
    ];
    for (key, stranger) in keyed {
        if let Some(stranger) = stranger {
            let all: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
            let what = format!("{key}.{stranger}: unknown node: expected one of {}", all.join(", "));
            return Err(impossible("cluster", what));
        }
    }
    if description.external
        && let Some(node) = nodes.iter().find(|node| !description.addresses.contains_key(node.as_str()))
    {
        return Err(impossible("cluster", format!("addresses: {node} has no address")));
    }
    Ok(())
}

impl Campaign {
    /// The campaign with the capabilities and the leader probe that its client program turns out to have.
    pub(crate) fn with_implemented(&self) -> Cow<'_, Campaign> {
        match self.cluster.as_ref().and_then(|cluster| cluster.with_implemented(&self.folder)) {
            Some(cluster) => Cow::Owned(Campaign { cluster: Some(cluster), ..self.clone() }),
            None => Cow::Borrowed(self),
        }
    }
}
