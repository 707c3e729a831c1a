//! Translates the `hosts` and `ssh` keys of a cluster description into the plain settings of
//! `elenchus-host`, which does not know descriptions. The planner, `doctor` and trials share it.

use elenchus_core::host::destination::Destination;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_host::ssh::client::{self, Access, Settings};
use elenchus_host::ssh::resolve;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::described::hosts::{HostAddress, Ssh, Trust};
use elenchus_systems::described::template::NodeVariables;
use std::collections::BTreeMap;
use std::path::Path;

/// The settings of `[cluster.ssh]`.
pub fn settings(ssh: &Ssh) -> Settings {
    // Destructured, so that a new key cannot be forgotten here.
    let Ssh {
        user,
        port,
        key,
        passphrase,
        password,
        config,
        known_hosts_file,
        known_hosts,
        jump,
        sudo,
        host_clock,
        folder,
    } = ssh.clone();
    Settings {
        user,
        port,
        key,
        passphrase: passphrase.map(|variable| variable.env),
        password: password.map(|variable| variable.env),
        config,
        known_hosts_file,
        known_hosts: known_hosts.map(|trust| match trust {
            Trust::Check => client::Trust::Check,
            Trust::AcceptNew => client::Trust::AcceptNew,
            Trust::Off => client::Trust::Off,
        }),
        jump,
        sudo,
        host_clock,
        folder,
    }
}

/// How to reach the hosts of these nodes, in their order.
pub(crate) fn accesses(description: &ClusterDescription, nodes: &[NodeId]) -> Result<Vec<Access>, String> {
    let destination = |node: &NodeId| {
        let HostAddress { host, user, port, .. } = host_of(description, node)?.clone();
        Ok((node.clone(), Destination { host, user, port }))
    };
    let hosts = nodes.iter().map(destination).collect::<Result<Vec<_>, String>>()?;
    let ssh = description.ssh.as_ref().map(settings).unwrap_or_default();
    resolve(&hosts, &ssh, Path::new(&description.campaign), |why| message!("warning: {why}"))
        .map_err(|error| error.to_string())
}

/// The host of a node.
pub(crate) fn host_of<'a>(
    description: &'a ClusterDescription,
    node: &NodeId,
) -> Result<&'a HostAddress, String> {
    let hosts = description.hosts.as_ref().ok_or("the cluster description has no hosts")?;
    hosts.place(node.as_str()).ok_or_else(|| format!("the node {node} has no host"))
}

/// The names of these nodes' units. Placeholders are filled as far as that is possible without a trial.
pub(crate) fn unit_names(description: &ClusterDescription, nodes: &[NodeId]) -> BTreeMap<NodeId, String> {
    let address =
        |node: &NodeId| host_of(description, node).map(|host| host.address().to_owned()).unwrap_or_default();
    let facts = |(index, node): (usize, &NodeId)| {
        let ports = description.ports_of(node.as_str());
        NodeVariables { ip: address(node), ports, ..NodeVariables::of(node.as_str(), index) }
    };
    let facts: Vec<NodeVariables> = (1..).zip(nodes).map(facts).collect();
    let unit = |(me, node): (usize, &NodeId)| {
        let unit = description.unit_of(node.as_str())?;
        Some((node.clone(), description.fill(unit, me, &facts)))
    };
    nodes.iter().enumerate().filter_map(unit).collect_map()
}
