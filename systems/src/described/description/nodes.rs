//! What a description says about one node: its address, program, environment and placeholders.

use super::ClusterDescription;
use crate::described::template::{NodeVariables, Scope, Template, TemplateError};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use std::collections::BTreeMap;
use std::net::IpAddr;

impl ClusterDescription {
    /// Host and port of a node of an external cluster.
    pub fn address(&self, node: &str) -> Option<(String, u16)> {
        self.addresses.get(node).and_then(|address| split(address))
    }

    /// The ports of a node. The port of its address is the client port.
    pub fn ports_of(&self, node: &str) -> BTreeMap<String, u16> {
        let mut ports = self.ports.clone();
        let of_container = self.compose.as_ref().and_then(|compose| compose.client_ports.get(node).copied());
        let own = self.address(node).map(|(_, port)| port).or(of_container);
        ports.extend(own.map(|port| (CLIENT.to_owned(), port)));
        ports
    }

    /// Whether the cluster may still contain old data when the trial begins.
    pub fn is_unwiped(&self) -> bool {
        (self.is_external() || self.kubernetes.is_some() || self.has_units()) && self.wipe.steps().is_empty()
    }

    /// The systemd unit of a node, with placeholders; `None`: it is a program.
    pub fn unit_of(&self, node: &str) -> Option<&str> {
        let own = self.node.get(node);
        match own.is_some_and(|own| own.command.is_some()) {
            true => None,
            false => own.and_then(|own| own.unit.as_ref()).or(self.unit.as_ref()).map(String::as_str),
        }
    }

    /// Whether any node is a systemd unit.
    pub fn has_units(&self) -> bool {
        self.unit.is_some() || self.node.values().any(|own| own.unit.is_some())
    }

    /// Parses a text of this description. With roles, it is one for the first role that has clients.
    pub fn template(&self, text: &str) -> Result<Template, TemplateError> {
        let role = self.role.iter().find(|(_, role)| role.clients);
        self.role_template(role.map(|(name, _)| name.as_str()), text)
    }

    /// Parses a text that is filled for the instances of this role; `None` in a cluster without roles.
    pub fn role_template(&self, role: Option<&str>, text: &str) -> Result<Template, TemplateError> {
        fn names(ports: &BTreeMap<String, u16>) -> Vec<&str> {
            ports.keys().map(String::as_str).collect()
        }
        let roles: BTreeMap<&str, Vec<&str>> =
            self.role.iter().map(|(name, role)| (name.as_str(), names(&role.ports))).collect_map();
        let mut ports = role.and_then(|role| roles.get(role).cloned()).unwrap_or_else(|| names(&self.ports));
        // The port of a node's address is the client port.
        ports.extend(self.is_external().then_some(CLIENT));
        Template::parse_in(text, Scope { role, ports: &ports, roles: &roles })
    }

    /// A checked text of this description, with the values of one of these nodes. With roles they are
    /// instances, and have names such as `n1/pd`.
    pub fn fill(&self, text: &str, me: usize, nodes: &[NodeVariables]) -> String {
        self.fill_bound(text, me, nodes, &self.binds(nodes))
    }

    /// The `{bind}` of each of these nodes, unless that is its `{ip}`.
    pub(crate) fn binds(&self, nodes: &[NodeVariables]) -> Vec<Option<IpAddr>> {
        nodes.iter().map(|node| self.bind.get(node.machine()).copied()).collect()
    }

    pub(crate) fn fill_bound(
        &self,
        text: &str,
        me: usize,
        nodes: &[NodeVariables],
        binds: &[Option<IpAddr>],
    ) -> String {
        let instance = NodeId::new(&nodes[me].node);
        let template = self.role_template(self.role_of(&instance), text);
        template.map_or_else(|_| text.to_owned(), |template| template.fill_bound(me, nodes, binds))
    }

    /// Apart from validation, this is all that this crate needs to know about where nodes run: a
    /// [`Placement`](crate::described::Placement) hides whether a host is local or remote.
    fn is_external(&self) -> bool {
        self.external
    }
}

/// The name of the client port.
const CLIENT: &str = "client";

/// Host and port; the host of IPv6 without its brackets.
pub(super) fn split(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok().filter(|port| *port != 0)?;
    (!host.is_empty()).then(|| (host.to_owned(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_with_a_port() {
        assert_eq!(split("127.0.0.1:2379"), Some(("127.0.0.1".into(), 2379)));
        assert_eq!(split("[::1]:80"), Some(("::1".into(), 80)));
        for invalid in ["", "localhost", ":80", "a:", "a:0", "a:99999", "a:b"] {
            assert_eq!(split(invalid), None, "{invalid}");
        }
    }
}
