//! The settings with which one host is reached, from the caller, OpenSSH's configuration and defaults, in
//! this order.
//!
//! No secret is in the settings: passwords are named by the variables that hold
//! them, and read when they are used.

use super::config::{Config, HostConfig, Trust};
use super::openssh::OpenSsh;
use elenchus_core::host::destination::{Destination, InvalidDestination};
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The largest number of jump hosts before a host.
const JUMPS_MAX: usize = 8;
/// The signs in names, besides the backslash after a user's domain. A `ProxyCommand` hands names to a shell.
const NAME_SIGNS: &str = "-_.:/%+@";

/// The SSH settings that all hosts share. They take precedence over OpenSSH's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The SSH user name.
    pub user: Option<String>,
    /// The SSH port.
    pub port: Option<u16>,
    /// The private key file.
    pub key: Option<PathBuf>,
    /// The environment variable that holds the passphrase of the key.
    pub passphrase: Option<String>,
    /// The environment variable that holds the password.
    pub password: Option<String>,
    /// OpenSSH's configuration file; by default `~/.ssh/config`.
    pub config: Option<PathBuf>,
    /// The file of known host keys.
    pub known_hosts_file: Option<PathBuf>,
    /// How unknown host keys are treated.
    pub known_hosts: Option<Trust>,
    /// Jump hosts, separated by commas.
    pub jump: Option<String>,
    /// Whether commands run as root, with `sudo -n`.
    pub sudo: bool,
    /// Whether clock faults set the host's clock instead of patching the node's processes.
    pub host_clock: bool,
    /// The directory of Elenchus on the hosts; by default [`FOLDER`](crate::ssh::FOLDER).
    pub folder: Option<String>,
}

/// Why a host has no usable settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessError {
    /// The chain is too long, which usually means a cycle.
    #[error("more than {JUMPS_MAX} jump hosts: is there a loop?")]
    TooMany,
    /// An entry is not `user@host:port`.
    #[error("the jump host {0}")]
    Invalid(#[from] InvalidDestination),
    /// A name that a program or a shell could take for something else.
    #[error(
        "{0:?} is not a valid name of a host or user: use letters, digits and {NAME_SIGNS}, with no `-` first"
    )]
    Name(String),
    /// The `ssh` program is missing.
    #[error("OpenSSH is not installed")]
    NoOpenSsh,
    /// OpenSSH cannot use its configuration.
    #[error("`ssh -G` failed: {0}")]
    Rejected(String),
}

/// A reader of OpenSSH's configuration.
pub trait Lookup {
    /// The settings of a host, and how to call `ssh` for it, if that is possible.
    fn look_up(&self, place: &Destination) -> Result<(HostConfig, Option<OpenSsh>), AccessError>;
}

impl Lookup for Config {
    fn look_up(&self, place: &Destination) -> Result<(HostConfig, Option<OpenSsh>), AccessError> {
        Ok((self.find(&place.host), None))
    }
}

/// How to reach one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Access {
    /// The node on the host; for a jump host, the node behind it.
    pub node: NodeId,
    /// The host name as the user gave it. The host key is stored under this name unless it is an alias.
    pub host: String,
    /// The port of its SSH server.
    pub port: u16,
    /// The SSH user name.
    pub user: String,
    /// Private keys, in the order in which they are tried.
    pub keys: Vec<PathBuf>,
    /// Whether the user named these keys: then they are tried before the SSH agent's.
    pub keys_are_named: bool,
    /// The variable that holds the passphrase of the keys.
    pub passphrase: Option<String>,
    /// The variable that holds the password.
    pub password: Option<String>,
    /// The `known_hosts` files; new keys are added to the first.
    pub known_hosts: Vec<PathBuf>,
    /// How host keys that are not in these files are treated.
    pub trust: Trust,
    /// The host through which it is reached.
    pub jump: Option<Box<Access>>,
    /// How the `ssh` program reaches it, if that is installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub openssh: Option<OpenSsh>,
}

/// The local user and the directory that relative paths begin at.
#[derive(Clone, Debug)]
pub struct LocalUser<'a> {
    /// The home directory.
    pub home: &'a Path,
    /// The user name.
    pub user: &'a str,
    /// The directory that relative paths in [`Settings`] start from.
    pub folder: &'a Path,
}

/// The files in which administrators keep the host keys of all users, and revoked ones.
const SYSTEM_KNOWN_HOSTS: [&str; 2] = ["/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"];

impl Access {
    /// Determines the settings for the host of `node`.
    pub fn resolve(
        node: &NodeId,
        place: &Destination,
        ssh: &Settings,
        config: &dyn Lookup,
        local: &LocalUser<'_>,
    ) -> Result<Access, AccessError> {
        let place = Destination {
            user: place.user.clone().or_else(|| ssh.user.clone()),
            port: place.port.or(ssh.port),
            ..place.clone()
        };
        let (found, openssh) = config.look_up(checked(&place)?)?;
        let jump = match ssh.jump.as_ref().or(found.proxy_jump.as_ref()) {
            Some(jump) if jump.eq_ignore_ascii_case("none") => None,
            Some(jump) => Some(Box::new(resolve_jump(node, jump, ssh, config, local, JUMPS_MAX)?)),
            None => None,
        };
        Ok(Access { openssh, ..combine(node, &place, ssh, found, local, jump) })
    }

    /// The host and its jump hosts.
    pub(in crate::ssh) fn hops(&self) -> impl Iterator<Item = &Access> {
        std::iter::successors(Some(self), |hop| hop.jump.as_deref())
    }

    pub(super) fn needs_program(&self) -> bool {
        self.hops().flat_map(|hop| &hop.openssh).any(|openssh| openssh.is_needed)
    }

    pub(super) fn trusts_any_key(&self) -> bool {
        self.hops().any(|hop| hop.trust == Trust::Off)
    }

    /// Whether this machine connects to the host itself.
    pub(in crate::ssh) fn is_direct(&self) -> bool {
        self.jump.is_none() && self.openssh.as_ref().is_none_or(|openssh| !openssh.has_proxy)
    }
}

/// Refuses names that could become an option or a command.
fn checked(place: &Destination) -> Result<&Destination, AccessError> {
    let is_plain = |c: char| c.is_alphanumeric() || NAME_SIGNS.contains(c);
    let is_invalid = |name: &&str| name.is_empty() || name.starts_with('-') || !name.chars().all(is_plain);
    let user = place.user.iter().flat_map(|user| user.splitn(2, '\\'));
    match place.host.split('@').chain(user).find(is_invalid) {
        Some(name) => Err(AccessError::Name(name.into())),
        None => Ok(place),
    }
}

/// The settings for the last host in `list`, reached through those before it.
fn resolve_jump(
    node: &NodeId,
    list: &str,
    ssh: &Settings,
    config: &dyn Lookup,
    local: &LocalUser<'_>,
    remaining: usize,
) -> Result<Access, AccessError> {
    if remaining == 0 {
        return Err(AccessError::TooMany);
    }
    let (before, last) = match list.rsplit_once(',') {
        Some((before, last)) => (Some(before), last),
        None => (None, list),
    };
    let place: Destination = last.trim().parse()?;
    let (found, openssh) = config.look_up(checked(&place)?)?;
    let beyond = before.or(found.proxy_jump.as_deref()).filter(|jump| !jump.eq_ignore_ascii_case("none"));
    let beyond =
        beyond.map(|list| resolve_jump(node, list, ssh, config, local, remaining - 1)).transpose()?;
    Ok(Access { openssh, ..combine(node, &place, ssh, found, local, beyond.map(Box::new)) })
}

fn combine(
    node: &NodeId,
    place: &Destination,
    ssh: &Settings,
    found: HostConfig,
    local: &LocalUser<'_>,
    jump: Option<Box<Access>>,
) -> Access {
    let host = found.host_name.unwrap_or_else(|| place.host.clone());
    let user = place.user.clone().or(found.user).unwrap_or_else(|| local.user.to_owned());
    let is_named = ssh.key.is_some() || !found.identity_files.is_empty();
    let keys = match &ssh.key {
        Some(key) => vec![local.expand(key)],
        None if is_named => {
            let fill = |file: &String| fill_placeholders(file, &host, &user, local);
            found.identity_files.iter().map(fill).collect()
        }
        None => ["id_ed25519", "id_ecdsa", "id_rsa"].map(|key| local.home.join(".ssh").join(key)).to_vec(),
    };
    let mut known_hosts = match (&ssh.known_hosts_file, &found.known_hosts_files) {
        (Some(file), _) => vec![local.expand(file)],
        (None, Some(files)) => {
            files.iter().map(|file| fill_placeholders(file, &host, &user, local)).collect()
        }
        (None, None) => {
            ["known_hosts", "known_hosts2"].map(|file| local.home.join(".ssh").join(file)).to_vec()
        }
    };
    known_hosts.extend(match &found.system_known_hosts_files {
        Some(files) => files.iter().map(PathBuf::from).collect(),
        None => SYSTEM_KNOWN_HOSTS.map(PathBuf::from).to_vec(),
    });
    let trust = ssh.known_hosts.or(found.trust).unwrap_or_default();
    Access {
        node: node.clone(),
        port: place.port.or(found.port).unwrap_or(22),
        host,
        user,
        keys,
        keys_are_named: is_named,
        passphrase: ssh.passphrase.clone(),
        password: ssh.password.clone(),
        known_hosts,
        trust,
        jump,
        openssh: None,
    }
}

impl LocalUser<'_> {
    /// A path in [`Settings`]: relative to the home directory with `~/`, otherwise to `folder`.
    pub fn expand(&self, path: &Path) -> PathBuf {
        match path.strip_prefix("~") {
            Ok(rest) => self.home.join(rest),
            Err(_) => self.folder.join(path),
        }
    }
}

/// A path in OpenSSH's configuration, with `~` and the placeholders that can matter.
pub(super) fn fill_placeholders(path: &str, host: &str, user: &str, local: &LocalUser<'_>) -> PathBuf {
    let home = local.home.to_string_lossy();
    let placeholders = [("%d", &*home), ("%h", host), ("%r", user), ("%u", local.user), ("%%", "%")];
    let text = placeholders
        .iter()
        .fold(path.to_owned(), |text, (placeholder, value)| text.replace(placeholder, value));
    match text.strip_prefix("~/") {
        Some(rest) => local.home.join(rest),
        None => local.home.join(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local_user() -> LocalUser<'static> {
        LocalUser { home: Path::new("/home/me"), user: "me", folder: Path::new("/campaign") }
    }

    fn access(place: &str, ssh: &Settings, config: &str) -> Result<Access, AccessError> {
        let config = Config::parse(config).expect("a valid configuration");
        Access::resolve(&NodeId::new("n1"), &place.parse().expect("a place"), ssh, &config, &local_user())
    }

    #[test]
    fn defaults_apply_without_settings() {
        let access = access("n1", &Settings::default(), "").expect("valid settings");
        assert_eq!((access.host.as_str(), access.port, access.user.as_str()), ("n1", 22, "me"));
        assert_eq!(access.keys[0], Path::new("/home/me/.ssh/id_ed25519"));
        assert!(!access.keys_are_named && access.jump.is_none());
        assert_eq!(
            (access.trust, access.known_hosts[0].as_path()),
            (Trust::Check, Path::new("/home/me/.ssh/known_hosts"))
        );
        assert_eq!(access.known_hosts[2..], SYSTEM_KNOWN_HOSTS.map(PathBuf::from));
    }

    #[test]
    fn the_host_overrides_the_campaign_and_the_campaign_the_configuration() {
        let config =
            "Host n1\nHostName 10.0.0.1\nUser config\nPort 3\nIdentityFile ~/%r\nStrictHostKeyChecking no";
        let plain = access("n1", &Settings::default(), config).expect("valid settings");
        assert_eq!((plain.host.as_str(), plain.user.as_str(), plain.port), ("10.0.0.1", "config", 3));
        assert_eq!((plain.keys, plain.trust), (vec![PathBuf::from("/home/me/config")], Trust::Off));
        let ssh = Settings {
            user: Some("ssh".into()),
            port: Some(2),
            key: Some("key".into()),
            known_hosts: Some(Trust::Check),
            ..Settings::default()
        };
        let campaign = access("n1", &ssh, config).expect("valid settings");
        assert_eq!((campaign.user.as_str(), campaign.port, campaign.trust), ("ssh", 2, Trust::Check));
        assert_eq!(campaign.keys, [PathBuf::from("/campaign/key")]);
        let host = access("place@n1:1", &ssh, config).expect("valid settings");
        assert_eq!((host.user.as_str(), host.port), ("place", 1));
    }

    #[test]
    fn jump_hosts_are_chained() {
        let config = "Host *.inner\nProxyJump gate\nHost gate\nUser keeper\nPort 2200\nProxyJump outer";
        let access = access("n1.inner", &Settings::default(), config).expect("valid settings");
        let gate = access.jump.expect("a jump host");
        assert_eq!((gate.host.as_str(), gate.user.as_str(), gate.port), ("gate", "keeper", 2200));
        assert_eq!(gate.jump.map(|outer| outer.host), Some("outer".into()));
        let listed = Settings { jump: Some("a@b:1, c".into()), ..Settings::default() };
        let c = super::Access::resolve(
            &NodeId::new("n1"),
            &"n1".parse().expect("a place"),
            &listed,
            &Config::default(),
            &local_user(),
        )
        .expect("valid settings")
        .jump
        .expect("a jump host");
        assert_eq!((c.host.as_str(), c.jump.map(|b| (b.user, b.port))), ("c", Some(("a".into(), 1))));
    }

    #[test]
    fn a_cycle_of_jump_hosts_is_refused() {
        let refused = access("a", &Settings::default(), "Host a\nProxyJump b\nHost b\nProxyJump b");
        assert!(refused.expect_err("a ring").to_string().contains("is there a loop"));
        let none = access("a", &Settings { jump: Some("none".into()), ..Settings::default() }, "ProxyJump b");
        assert_eq!(none.expect("valid settings").jump, None);
    }

    #[test]
    fn no_name_can_become_an_option_or_a_command() {
        for name in ["-oProxyCommand=id", "a;id", "$(id)", "`id`", "a b", "a\nb", "a|b", "a'", "a\\", ""] {
            let as_host = Destination { host: name.into(), user: None, port: None };
            let as_user = Destination { host: "db".into(), user: Some(name.into()), port: None };
            assert!(checked(&as_host).is_err() && checked(&as_user).is_err(), "{name}");
            assert!(access("db", &Settings { jump: Some(name.into()), ..Settings::default() }, "").is_err());
        }
        assert!(access(r"corp\me@[fe80::1%eth0]:22", &Settings::default(), "").is_ok());
    }
}
