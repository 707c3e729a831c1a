//! Hosts that are reached over SSH, as `hosts` and `ssh` of `[cluster]` describe them.

use elenchus_core::host::destination::Destination;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// The hosts, each with the name of its node, in the order of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hosts(pub Vec<(String, HostAddress)>);

/// The address of an SSH host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct HostAddress {
    /// Its address, host name, or alias in OpenSSH's configuration.
    pub host: String,
    /// SSH user name; by default that of `ssh` or of OpenSSH's configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// SSH port; by default that of `ssh` or of OpenSSH's configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The address or name that its peers and clients use: `{ip}`. By default it is found on the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// The SSH settings of all hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Ssh {
    /// SSH user name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// SSH port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Private key file: a path relative to the campaign's directory, or to the home directory with `~/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// The passphrase of the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passphrase: Option<Variable>,
    /// The user's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<Variable>,
    /// OpenSSH's configuration file; by default `~/.ssh/config`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<PathBuf>,
    /// The file with the known host keys; by default `~/.ssh/known_hosts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_hosts_file: Option<PathBuf>,
    /// What is done with an unknown host key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_hosts: Option<Trust>,
    /// Jump host: `user@host:port`; several are separated by commas, in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jump: Option<String>,
    /// Whether commands run as root, with `sudo -n`.
    pub sudo: bool,
    /// Whether clock faults change the hosts' own clocks; otherwise only the nodes' processes see a wrong
    /// time.
    pub host_clock: bool,
    /// The directory of Elenchus on the hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
}

/// A secret, given by the name of an environment variable of Elenchus.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variable {
    /// The variable.
    pub env: String,
}

/// What is done with an unknown host key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trust {
    /// It is refused.
    #[default]
    Check,
    /// It is accepted and stored; a changed key is refused.
    AcceptNew,
    /// Any key is accepted.
    Off,
}

impl Hosts {
    /// The address of this node's host.
    pub fn place(&self, node: &str) -> Option<&HostAddress> {
        self.0.iter().find(|(name, _)| name == node).map(|(_, place)| place)
    }
}

impl HostAddress {
    /// The address that its peers and clients use, as far as that is known without asking the host.
    pub fn address(&self) -> &str {
        self.address.as_deref().unwrap_or(&self.host)
    }
}

impl FromStr for HostAddress {
    type Err = String;

    /// Reads `user@host:port`, of which only the host is required; an IPv6 address with a port is in
    /// brackets.
    fn from_str(text: &str) -> Result<HostAddress, String> {
        let Destination { host, user, port } = Destination::from_str(text).map_err(|why| why.to_string())?;
        Ok(HostAddress { host, user, port, address: None })
    }
}

impl Serialize for Hosts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (name, place) in &self.0 {
            map.serialize_entry(name, place)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Hosts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Hosts, D::Error> {
        deserializer.deserialize_any(AnyHosts)
    }
}

struct AnyHosts;

impl<'de> Visitor<'de> for AnyHosts {
    type Value = Hosts;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table of hosts by node name, or a list of hosts")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Hosts, A::Error> {
        let mut hosts = vec![];
        while let Some((name, AnyAddress(place))) = map.next_entry()? {
            hosts.push((name, place));
        }
        Ok(Hosts(hosts))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Hosts, A::Error> {
        let mut hosts = vec![];
        while let Some(AnyAddress(place)) = items.next_element()? {
            hosts.push((format!("n{}", hosts.len() + 1), place));
        }
        Ok(Hosts(hosts))
    }
}

/// An address as text or as a table.
struct AnyAddress(HostAddress);

impl<'de> Deserialize<'de> for AnyAddress {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AnyAddress, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = HostAddress;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("\"user@host:port\" or a table with `host`")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<HostAddress, E> {
                text.parse().map_err(E::custom)
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<HostAddress, A::Error> {
                HostAddress::deserialize(MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_any(Either).map(AnyAddress)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(host: &str, user: Option<&str>, port: Option<u16>) -> HostAddress {
        HostAddress { host: host.into(), user: user.map(str::to_owned), port, address: None }
    }

    #[test]
    fn addresses_are_parsed() {
        for (text, expect) in [
            ("n1", place("n1", None, None)),
            ("root@10.0.0.1:2222", place("10.0.0.1", Some("root"), Some(2222))),
            ("[::1]:22", place("::1", None, Some(22))),
            ("me@fe80::1", place("fe80::1", Some("me"), None)),
        ] {
            assert_eq!(text.parse(), Ok(expect), "{text}");
        }
    }

    #[test]
    fn invalid_addresses_are_refused() {
        for text in
            ["", "@n1", "me@", "n1:", "n1:0", "n1:x", "n1:70000", "[::1", "[::1]22", "a b", "-oProxy=x"]
        {
            let why = text.parse::<HostAddress>().expect_err(text);
            assert!(why.contains("user@host:port"), "{why}");
        }
    }

    #[test]
    fn hosts_are_a_table_or_a_list_and_are_read_back_from_a_plan() {
        let json = r#"["a", {"host": "b", "address": "10.0.0.2"}]"#;
        let hosts: Hosts = serde_json::from_str(json).expect("a list");
        assert_eq!(hosts.place("n2").map(HostAddress::address), Some("10.0.0.2"));
        let again: Hosts =
            serde_json::from_str(&serde_json::to_string(&hosts).expect("plain")).expect("a map");
        assert_eq!(again, hosts);
        let wrong = serde_json::from_str::<Hosts>(r#"{"n1": {"host": "b", "colour": 1}}"#);
        assert!(wrong.expect_err("no such key").to_string().contains("colour"));
        assert!(
            serde_json::from_str::<Hosts>("[7]").expect_err("a number").to_string().contains("user@host")
        );
    }

    #[test]
    fn a_secret_must_be_a_reference() {
        let ssh = serde_json::from_str::<Ssh>(r#"{"password": {"env": "P"}, "known-hosts": "accept-new"}"#);
        assert_eq!(ssh.expect("a reference").known_hosts, Some(Trust::AcceptNew));
        assert!(serde_json::from_str::<Ssh>(r#"{"password": "secret"}"#).is_err());
    }
}
