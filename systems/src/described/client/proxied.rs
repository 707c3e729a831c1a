//! Points the clients of a described cluster at the proxy of the fault `connections`.
//!
//! Built-in connectors route their own address. Client programs and added kinds know nothing of the proxy,
//! and get its address as `{ip}` and `{port.NAME}`. A program that connects to a node's own address is redirected.

use super::Questions;
use super::{AnyConnector, ClientNodes, ClientSpec};
use crate::described::DescribedSystem;
use crate::described::description::InvalidDescription;
use crate::proxy::ConnectionProxy;
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::redirect::Redirects;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

impl DescribedSystem {
    /// The same cluster, whose clients connect through this proxy. Probes and commands do not.
    pub fn with_proxy(mut self, proxy: &ConnectionProxy) -> Result<DescribedSystem, Cause> {
        self.dialer.clone_from(&proxy.dialer);
        self.connector = self.connector_through(proxy)?;
        let questions = [Capability::Leader, Capability::Digest, Capability::Members];
        if proxy.dialer.is_some() && questions.into_iter().any(|it| self.description.client.offers(it)) {
            self.questions =
                Questions::new(self.connector_with(proxy, ConnectionProxy::listen_without_faults)?);
        }
        Ok(self)
    }

    /// Another connector, whose clients connect through this proxy.
    pub(crate) fn connector_through(&self, proxy: &ConnectionProxy) -> Result<Rc<dyn AnyConnector>, Cause> {
        self.connector_with(proxy, ConnectionProxy::listen)
    }

    fn connector_with(
        &self,
        proxy: &ConnectionProxy,
        listen: fn(&ConnectionProxy, &NodeId, &str) -> Result<SocketAddr, Cause>,
    ) -> Result<Rc<dyn AnyConnector>, Cause> {
        let description = &self.description;
        description.client.check_proxied().map_err(|invalid| invalid.to_string())?;
        let with_clients = self.nodes.iter().filter(|instance| description.has_clients(instance));
        let names: Vec<NodeId> = with_clients.map(|instance| description.node_of(instance)).collect();
        let mut variables = self.variables.clone();
        let routes_itself = description.client.routes_itself();
        let mut redirects = Redirects::default();
        if !routes_itself {
            for (node, variables) in names.iter().zip(&mut variables) {
                for port in variables.ports.values_mut() {
                    let address = format!("{}:{port}", variables.ip);
                    *port = listen(proxy, node, &address)?.port();
                    redirects.add(&address, *port);
                }
                variables.ip = Ipv4Addr::LOCALHOST.to_string();
            }
        }
        let proxy = routes_itself.then_some(proxy);
        let placements = &self.placements[..names.len()];
        let nodes =
            ClientNodes { description, names: &names, variables: &variables, placements, proxy, redirects };
        description.client.connector(&nodes)
    }
}

impl ClientSpec {
    /// Refuses a client that would combine the proxy's address with a node's port, or the reverse: it
    /// would send its requests to whatever listens there.
    pub fn check_proxied(&self) -> Result<(), InvalidDescription> {
        if self.routes_itself() {
            return Ok(());
        }
        let templates = self.templates();
        let has = |placeholder: &str| templates.iter().any(|(_, text)| text.contains(placeholder));
        // A program also learns the address from `open`.
        let (has_ip, has_port) = (has("{ip}") || self.program().is_some(), has("{port."));
        let is_mixed = |text: &str| {
            let rest = text.replace("{ip}:{port.", "");
            let is_alone = text.contains("{ip}") && !has_port || text.contains("{port.") && !has_ip;
            is_alone || rest.contains("{ip}:") || rest.contains(":{port.")
        };
        let Some((key, text)) = templates.iter().find(|(_, text)| is_mixed(text)) else { return Ok(()) };
        let what = format!(
            "with the `connections` fault and through a relay, {{ip}} and {{port.NAME}} refer to a proxy, but `{text}` uses \
             only one of them: take both host and port from these placeholders"
        );
        Err(InvalidDescription::in_client(key, &what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn host_and_port_must_both_come_from_placeholders() {
        let is_accepted =
            |client| serde_json::from_value::<ClientSpec>(client).unwrap().check_proxied().is_ok();
        let exec = |command: &[&str]| is_accepted(json!({ "kind": "exec", "command": command }));
        assert!(exec(&["client"]) && exec(&["client", "{ip}", "{port.client}"]));
        assert!(exec(&["client", "{peers:http://{ip}:{port.client}}"]));
        assert!(!exec(&["client", "{ip}"]) && !exec(&["client", "{ip}:6432", "{port.client}"]));
        assert!(!exec(&["client", "db-{index}:{port.client}"]));
        assert!(is_accepted(json!({ "kind": "postgres", "address": "{ip}:6432" })));
    }
}
