//! The keys of `client = { kind = "zookeeper" }`.

use super::session::Server;
use super::{CAPABILITIES, ZooKeeperConnector};
use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions, default_address};
use crate::described::description::{InvalidDescription, Secret};
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<ZooKeeperOptions>("zookeeper", "ZooKeeper: znodes, multi and the lock recipe");

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct ZooKeeperOptions {
    #[serde(default = "default_address")]
    address: String,
    #[serde(default)]
    reads: Reads,
    /// The parent of all znodes that the clients create.
    #[serde(default = "default_root")]
    root: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    password: Option<Secret>,
    // Declared only so that `check` can say why they are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tls: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tls_ca: Option<String>,
}

/// What precedes a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Reads {
    /// Nothing: the node answers from its own state.
    Plain,
    /// `sync`: the node catches up with the server that it takes for the leader.
    Sync,
    /// A write, which makes the read linearizable.
    #[default]
    Quorum,
}

fn default_root() -> String {
    "/elenchus".into()
}

fn is_valid_root(root: &str) -> bool {
    let is_name = |name: &str| {
        !matches!(name, "" | "." | "..")
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    };
    root.strip_prefix('/').is_some_and(|names| names.split('/').all(is_name))
}

impl ClientOptions for ZooKeeperOptions {
    fn capabilities(&self) -> Vec<Capability> {
        CAPABILITIES.to_vec()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        let user = self.user.as_deref().map(|user| ("user", user));
        user.into_iter().chain([("address", self.address.as_str())]).collect()
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let login = (self.user.as_ref().zip(self.password.as_ref()))
            .map(|(user, password)| format!("{}:{}", nodes.fill(0, user), nodes.secret(0, password)));
        let server = |endpoint| Server { endpoint, root: self.root.clone(), login: login.clone() };
        let endpoints = nodes.endpoints(&self.address)?;
        let servers = endpoints.into_iter().map(|(node, endpoint)| (node, server(endpoint))).collect();
        Ok(Rc::new(ZooKeeperConnector { servers, reads: self.reads, leases: Rc::default() }))
    }

    fn routes_itself(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        const NO_TLS: &str = "the ZooKeeper client does not support TLS: use the server's `clientPort`, a TLS \
                              tunnel, or a client program (`kind = \"exec\"`)";
        let refuse = |key, what: &str| Err(InvalidDescription::in_client(key, what));
        if self.tls.as_ref().is_some_and(|tls| tls != "off") {
            return refuse("tls", NO_TLS);
        }
        if self.tls_ca.is_some() {
            return refuse("tls-ca", NO_TLS);
        }
        // It looks like the connect string of other clients, which move between its servers.
        if [",", "/", "{peers", "{others"].iter().any(|part| self.address.contains(part)) {
            return refuse("address", "must be the `host:port` of one server; for a chroot, set `root`");
        }
        if !is_valid_root(&self.root) {
            return refuse(
                "root",
                "must be a path like `/elenchus`, with names of letters, digits and `._-`",
            );
        }
        match (&self.user, &self.password) {
            (Some(_), None) => refuse("user", "a digest login also needs `password`"),
            (None, Some(_)) => refuse("password", "a digest login also needs `user`"),
            _ => Ok(()),
        }
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.password.iter().map(|password| ("password".to_owned(), password)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_wrong_value_is_refused_with_its_key() {
        for (keys, refused) in [
            (json!({ "tls": "off", "root": "/a/b.1", "user": "u", "password": { "env": "P" } }), None),
            (json!({ "tls": "verify", "tls-ca": "ca.pem" }), Some("client.tls")),
            (json!({ "tls-ca": "ca.pem" }), Some("client.tls-ca")),
            (json!({ "address": "{peers:{ip}:2181}" }), Some("client.address")),
            (json!({ "address": "{ip}:2181/chroot" }), Some("client.address")),
            (json!({ "root": "/" }), Some("client.root")),
            (json!({ "root": "a" }), Some("client.root")),
            (json!({ "root": "/a/../b" }), Some("client.root")),
            (json!({ "user": "u" }), Some("client.user")),
            (json!({ "password": "p" }), Some("client.password")),
        ] {
            let checked = ZooKeeperOptions::deserialize(&keys).expect("known keys").check();
            assert_eq!(checked.err().map(|error| error.key).as_deref(), refused, "{keys}");
        }
    }
}
