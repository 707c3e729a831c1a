//! What a client kind may know about the nodes of a trial.

use crate::described::description::{ClusterDescription, Secret};
use crate::described::template::NodeVariables;
use crate::described::{Placement, node_info};
use crate::exec::Program;
use crate::exec::options::login_arguments;
use crate::proxy::{ConnectionProxy, Endpoint};
use crate::tls::TlsOptions;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::redirect::Redirects;

/// The nodes that a connector is made for: with roles, those that clients connect to. A node's index is its position in
/// [`names`](Self::names); a method panics if there is no node with the index.
pub struct ClientNodes<'s> {
    pub(in crate::described) description: &'s ClusterDescription,
    pub(in crate::described) names: &'s [NodeId],
    pub(in crate::described) variables: &'s [NodeVariables],
    pub(in crate::described) placements: &'s [Placement],
    pub(in crate::described) proxy: Option<&'s ConnectionProxy>,
    /// Leads a program from the nodes' own addresses to the proxy.
    pub(crate) redirects: Redirects,
}

impl ClientNodes<'_> {
    /// The names of the nodes.
    pub fn names(&self) -> &[NodeId] {
        self.names
    }

    /// One of the client's [templates](super::ClientOptions::templates), filled for this node.
    /// With the fault `connections`, `{ip}` and `{port.NAME}` are those of its proxy.
    pub fn fill(&self, node: usize, template: &str) -> String {
        self.description.fill(template, node, self.variables)
    }

    /// Each node, with the template filled for it.
    pub fn fill_each(&self, template: &str) -> Vec<(NodeId, String)> {
        self.names.iter().enumerate().map(|(node, name)| (name.clone(), self.fill(node, template))).collect()
    }

    /// Each node, with its `host:port` from this template, the route to it and the TLS settings.
    pub(crate) fn endpoints(&self, template: &str) -> Result<Vec<(NodeId, Endpoint)>, Cause> {
        let tls = self.tls().connector().map_err(|invalid| invalid.to_string())?;
        let endpoint = |(node, address)| {
            Endpoint::new(&node, address, self.proxy).map(|to| (node, to.with_tls(tls.clone())))
        };
        self.fill_each(template).into_iter().map(endpoint).collect()
    }

    /// The client's TLS keys, for a library or program that encrypts its own connections.
    pub(crate) fn tls(&self) -> TlsOptions {
        self.description.client.tls()
    }

    /// The value of one of the client's [secrets](super::ClientOptions::secrets), for this node.
    pub fn secret(&self, node: usize, secret: &Secret) -> String {
        secret.value(|template| self.fill(node, template))
    }

    /// The client program of each node, for an [`ExecConnector`](crate::exec::ExecConnector).
    pub fn programs(&self, command: &[String]) -> Vec<Program> {
        let login = login_arguments(&self.description.client);
        let program = |(node, placement): (usize, &Placement)| Program {
            command: command.iter().map(|word| self.fill(node, word)).chain(login.clone()).collect(),
            node: node_info(self.description, &self.variables[node]),
            log: Some(placement.client_log.clone()),
        };
        self.placements.iter().enumerate().map(program).collect()
    }
}
