//! From a cluster's description to the SSH settings of each host, without connecting to them.

use crate::ssh::client::{Access, Config, LocalUser};
use elenchus_core::process::NodeId;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::described::hosts::Ssh;
use std::path::{Path, PathBuf};

/// The SSH settings for the hosts of these nodes, in their order.
pub fn accesses(description: &ClusterDescription, nodes: &[NodeId]) -> Result<Vec<Access>, String> {
    let hosts = description.hosts.as_ref().ok_or("the description names no hosts")?;
    let ssh = description.ssh.clone().unwrap_or_default();
    let home = PathBuf::from(std::env::var_os("HOME").unwrap_or_else(|| "/".into()));
    let user = local_user_name();
    let local = LocalUser { home: &home, user: &user, folder: Path::new(&description.campaign) };
    let config = config(&ssh, &local)?;
    let access = |node: &NodeId| {
        let place = hosts.place(node.as_str()).ok_or_else(|| format!("the node {node} has no host"))?;
        Access::resolve(node, place, &ssh, &config, &local).map_err(|why| format!("{node}: {why}"))
    };
    nodes.iter().map(access).collect()
}

/// Reads OpenSSH's configuration. The user's own file may be missing; one that the campaign names must exist.
fn config(ssh: &Ssh, local: &LocalUser<'_>) -> Result<Config, String> {
    let path = match &ssh.config {
        Some(path) => local.expand(path),
        None => local.home.join(".ssh/config"),
    };
    let text = match std::fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && ssh.config.is_none() => vec![],
        Err(error) => return Err(format!("ssh.config: {}: {error}", path.display())),
    };
    Config::parse(&String::from_utf8_lossy(&text)).map_err(|error| format!("{}: {error}", path.display()))
}

/// The local user name, as OpenSSH determines it.
fn local_user_name() -> String {
    let user = nix::unistd::User::from_uid(nix::unistd::geteuid()).ok().flatten();
    user.map(|user| user.name).or_else(|| std::env::var("USER").ok()).unwrap_or_else(|| "root".into())
}
