//! Leads the connections of an application, and those between roles, through the proxy of the fault `connections`.

use super::DescribedSystem;
use super::description::ClusterDescription;
use super::reachable::addresses;
use super::template::NodeVariables;
use crate::exec;
use crate::proxy::{
    CallFaults, CallLog, Caller, ConnectionProxy, Entrance, Forwarded, LeaderQuestion, TestEvents,
};
use elenchus_core::application_call::{ApplicationCall, LOCAL_HTTP};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::local::network::Network;
use elenchus_host::redirect::Redirects;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use tokio::sync::mpsc::UnboundedSender;

/// A port on the user's network for every port of every node. Each process of an application has its own, which
/// tells its calls apart.
pub struct Gateway {
    /// The nodes, with the addresses at which they are reached.
    pub nodes: Vec<exec::Node>,
    /// Leads a driver that learns the nodes' own addresses to those ports.
    pub redirects: Redirects,
    /// For each system, the port for clients of its first instance that has one, with the address that leads there. A
    /// single system has no name.
    pub client_ports: BTreeMap<String, (u16, SocketAddrV4)>,
    /// The address that leads to the leader's port for clients, if the cluster has a probe for that.
    pub leader: Option<SocketAddrV4>,
    description: ClusterDescription,
    variables: Vec<NodeVariables>,
    routes: Vec<Forwarded>,
    calls: CallLog,
    http_caller: Caller,
}

impl Gateway {
    /// A text with the placeholders of the first instance that accepts clients.
    pub fn fill(&self, text: &str) -> String {
        self.description.fill(text, 0, &self.variables)
    }

    /// The distinct calls that have passed so far.
    pub fn calls(&self, caller: &str) -> Vec<ApplicationCall> {
        self.calls.calls(caller)
    }

    /// Also watches the connections to local HTTP services, which its guard hands over at this socket.
    pub fn serve_local_http(&self, proxy: &ConnectionProxy, socket: &Path) -> io::Result<()> {
        proxy.serve_local_http(socket, self.http_caller.clone())
    }

    /// Where it listens.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddrV4> {
        self.routes.iter().map(Forwarded::address).chain(self.leader)
    }

    /// How many requests have passed so far.
    pub fn requests(&self) -> u64 {
        self.routes.iter().map(Forwarded::requests).sum()
    }
}

impl DescribedSystem {
    /// The same cluster for an application, which opens no client. Its probes use the proxy's relay, if that has one.
    pub fn with_relay_of(mut self, proxy: &ConnectionProxy) -> DescribedSystem {
        self.dialer.clone_from(&proxy.dialer);
        self
    }

    /// Forwards ports at this address of the `user`'s network to these nodes, for the process `caller`. With
    /// `questions`, one further port follows the leader.
    pub fn open_gateway(
        &self,
        nodes: &[NodeId],
        proxy: &ConnectionProxy,
        (user, ip): (&Network, Ipv4Addr),
        (caller, events): (&str, &TestEvents),
        faults: &CallFaults,
        questions: Option<UnboundedSender<LeaderQuestion>>,
    ) -> Result<Gateway, Cause> {
        let calls = CallLog::new(events);
        let caller_of = |node: NodeId, server: &str| Caller {
            name: caller.into(),
            node,
            server: server.into(),
            log: calls.clone(),
            faults: faults.clone(),
            events: events.clone(),
        };
        let mut variables = self.variables.clone();
        let mut redirects = Redirects::default();
        let mut routes = Vec::new();
        let mut client_ports = BTreeMap::new();
        let mut for_clients = BTreeMap::new();
        for (instance, variables) in self.nodes.iter().zip(&mut variables) {
            let node = self.description.node_of(instance);
            let system = self.description.system_of(instance).unwrap_or_default();
            let caller = caller_of(node, system);
            let entrance = Entrance { network: Some(user.clone()), ip, caller: Some(caller) };
            for (name, port) in &mut variables.ports {
                let address = format!("{}:{port}", variables.ip);
                let route = proxy.forward(&self.target_of(instance), &address, entrance.clone(), None)?;
                if name == "client" && self.description.has_clients(instance) {
                    client_ports.entry(system.to_owned()).or_insert((*port, route.address()));
                    for_clients.insert(self.description.node_of(instance), route.clone());
                }
                *port = route.address().port();
                redirects.add_to(&address, route.address());
                routes.push(route);
            }
            variables.ip = ip.to_string();
        }
        let reachable = |node: &NodeId| {
            let is_on_node = |it: &&NodeVariables| self.description.node_of(&NodeId::new(&it.node)) == *node;
            let instances = Vec::from_iter(variables.iter().filter(is_on_node));
            exec::Node { name: node.to_string(), ip: ip.to_string(), addresses: addresses(&instances) }
        };
        let nodes = nodes.iter().map(reachable).collect();
        let description = self.description.clone();
        let entrance = Entrance { network: Some(user.clone()), ip, caller: None };
        let leader =
            questions.map(|questions| proxy.follow_leader(entrance, for_clients, questions)).transpose()?;
        let http_caller = caller_of(NodeId::new(LOCAL_HTTP), LOCAL_HTTP);
        Ok(Gateway {
            nodes,
            redirects,
            client_ports,
            leader,
            description,
            variables,
            routes,
            calls,
            http_caller,
        })
    }

    /// Where the connections of each instance to other roles go instead. `networks` are those of the nodes.
    ///
    /// The proxy listens on the caller's own node, and connects from there. So both sides see the usual source address,
    /// and partitions and packet faults still apply.
    pub fn proxy_roles(
        &self,
        proxy: &ConnectionProxy,
        networks: &BTreeMap<NodeId, Network>,
    ) -> Result<BTreeMap<NodeId, Redirects>, Cause> {
        let mut all = BTreeMap::new();
        for (caller, own) in self.nodes.iter().zip(&self.variables) {
            let (Some(network), Ok(ip)) = (networks.get(&caller.node()), own.ip.parse()) else { continue };
            let entrance = Entrance { network: Some(network.clone()), ip, caller: None };
            let redirects: &mut Redirects = all.entry(caller.clone()).or_default();
            for (callee, address) in self.addresses_of_other_roles(caller) {
                let route =
                    proxy.forward(&self.target_of(callee), &address, entrance.clone(), Some(network))?;
                redirects.add_to(&address, route.address());
            }
        }
        Ok(all)
    }

    /// The addresses at which an instance can reach those of other roles. On its own node, that includes loopback.
    fn addresses_of_other_roles(&self, caller: &NodeId) -> Vec<(&NodeId, String)> {
        let mut all = Vec::new();
        let role = self.description.role_of(caller);
        for (callee, variables) in self.nodes.iter().zip(&self.variables) {
            if self.description.role_of(callee) == role {
                continue;
            }
            for port in variables.ports.values() {
                all.push((callee, format!("{}:{port}", variables.ip)));
                if callee.node() == caller.node() {
                    all.push((callee, format!("{}:{port}", Ipv4Addr::LOCALHOST)));
                }
            }
        }
        all
    }

    /// The name under which the proxy knows an instance. Clients know only nodes.
    fn target_of(&self, instance: &NodeId) -> NodeId {
        if self.description.has_clients(instance) {
            self.description.node_of(instance)
        } else {
            instance.clone()
        }
    }
}
