//! Determines how each host is reached, without connecting to any.

use super::client::config::ConfigError;
use super::client::{Access, Config, JumpError, LocalUser, Settings};
use elenchus_core::host::destination::Destination;
use elenchus_core::process::NodeId;
use std::io;
use std::path::{Path, PathBuf};

/// Why the SSH settings of a host cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError {
    /// OpenSSH's configuration file cannot be read.
    #[error("ssh.config: {}: {error}", path.display())]
    UnreadableConfig {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// That file has an invalid line.
    #[error("{}: {error}", path.display())]
    InvalidConfig {
        /// The file.
        path: PathBuf,
        /// The line.
        error: ConfigError,
    },
    /// The jump hosts of a node are unusable.
    #[error("{node}: {error}")]
    Jump {
        /// The node.
        node: NodeId,
        /// The cause.
        error: JumpError,
    },
}

/// How to reach these hosts, in their order. Relative paths in `ssh` start from `folder`.
pub fn resolve(
    hosts: &[(NodeId, Destination)],
    ssh: &Settings,
    folder: &Path,
) -> Result<Vec<Access>, ResolveError> {
    let home = PathBuf::from(std::env::var_os("HOME").unwrap_or_else(|| "/".into()));
    let user = local_user_name();
    let local = LocalUser { home: &home, user: &user, folder };
    let config = config(ssh, &local)?;
    let access = |(node, destination): &(NodeId, Destination)| {
        Access::resolve(node, destination, ssh, &config, &local)
            .map_err(|error| ResolveError::Jump { node: node.clone(), error })
    };
    hosts.iter().map(access).collect()
}

/// Reads OpenSSH's configuration. The default file may be missing; one that is named must exist.
fn config(ssh: &Settings, local: &LocalUser<'_>) -> Result<Config, ResolveError> {
    let path = match &ssh.config {
        Some(path) => local.expand(path),
        None => local.home.join(".ssh/config"),
    };
    let text = match std::fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound && ssh.config.is_none() => vec![],
        Err(error) => return Err(ResolveError::UnreadableConfig { path, error }),
    };
    Config::parse(&String::from_utf8_lossy(&text))
        .map_err(|error| ResolveError::InvalidConfig { path, error })
}

/// The local user name, as OpenSSH determines it.
fn local_user_name() -> String {
    let user = nix::unistd::User::from_uid(nix::unistd::geteuid()).ok().flatten();
    user.map(|user| user.name).or_else(|| std::env::var("USER").ok()).unwrap_or_else(|| "root".into())
}
