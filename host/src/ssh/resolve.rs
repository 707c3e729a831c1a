//! Determines how each host is reached, without connecting to any.

use super::client::access::Lookup;
use super::client::config::ConfigError;
use super::client::openssh::Query;
use super::client::{Access, AccessError, Config, LocalUser, Settings};
use elenchus_core::host::destination::Destination;
use elenchus_core::process::NodeId;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;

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
    /// The host of a node, or a jump host, is unusable.
    #[error("{node}: {error}")]
    Host {
        /// The node.
        node: NodeId,
        /// The cause.
        error: AccessError,
    },
}

/// How to reach these hosts, in their order. Relative paths in `ssh` start from `folder`. `warn` is called at most once
/// in a process.
pub fn resolve(
    hosts: &[(NodeId, Destination)],
    ssh: &Settings,
    folder: &Path,
    warn: fn(&str),
) -> Result<Vec<Access>, ResolveError> {
    let home = PathBuf::from(std::env::var_os("HOME").unwrap_or_else(|| "/".into()));
    let account = nix::unistd::User::from_uid(nix::unistd::geteuid()).ok().flatten();
    let (user, account_home) = account.map(|account| (account.name, account.dir)).unzip();
    let user = user.or_else(|| std::env::var("USER").ok()).unwrap_or_else(|| "root".into());
    let local = LocalUser { home: &home, user: &user, folder };
    let query = Query { ssh, local: &local, other_home: account_home.filter(|other| *other != home) };
    let access = |(node, destination): &(NodeId, Destination)| {
        let with = |lookup: &dyn Lookup| Access::resolve(node, destination, ssh, lookup, &local);
        let access = match with(&query) {
            Err(AccessError::NoOpenSsh) => with(&config(ssh, &local)?),
            // A file that was mounted into a container often has the wrong owner, or keywords of another platform.
            Err(error @ AccessError::Rejected(_)) => {
                static WARNED: Once = Once::new();
                let config = config(ssh, &local)?;
                WARNED.call_once(|| {
                    warn(&format!("{error}; until that is fixed, `Include` and `ProxyCommand` are ignored"))
                });
                with(&config)
            }
            other => other,
        };
        access.map_err(|error| ResolveError::Host { node: node.clone(), error })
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
