//! How nodes and clients reach the nodes. A trial and `doctor` both find that out by trying it.
//!
//! | module | contents |
//! |---|---|
//! | `stand_in` | a process that has a node's ports meanwhile |
//! | `addresses` | the ways between nodes |
//! | `relay` | the clients' way, if there is no direct one |

mod addresses;
mod relay;
mod stand_in;

use super::Ports;
use super::client::{SshCause, SshError, SshHost};
use crate::agent::survey::call;
use crate::sidecar::relay::Relay;
use elenchus_core::process::NodeId;
use futures_util::future::{join_all, try_join_all};
use relay::HostRelay;
use stand_in::StandIn;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::time::Duration;
use tokio::net::TcpStream;

/// What a campaign says about the network of a node.
#[derive(Clone, Debug, Default)]
pub struct NodeNeeds {
    /// The user's choice of [`Route::address`].
    pub address: Option<String>,
    /// The user's choice of [`Route::bind`], or a wildcard.
    pub bind: Option<IpAddr>,
    /// A name that replaces the address if it resolves to that.
    pub name: Option<String>,
    /// Whether the address of the login is tried before those of the interfaces.
    pub prefers_login_address: bool,
    /// Its ports.
    pub ports: Ports,
}

impl NodeNeeds {
    fn specific_bind(&self) -> Option<IpAddr> {
        self.bind.filter(|ip| !ip.is_unspecified())
    }
}

/// How a node is reached.
#[derive(Clone, Debug)]
pub struct Route {
    /// The node.
    pub node: NodeId,
    /// The address or name that peers and clients use.
    pub address: String,
    /// The address of the interface at which their connections arrive.
    pub bind: IpAddr,
    /// Whether these two differ, as they do behind NAT.
    pub is_translated: bool,
    /// Whether any peer has reached it.
    pub is_confirmed: bool,
    /// The ports that some peers cannot reach, with these peers.
    pub blocked: BTreeMap<u16, Vec<NodeId>>,
    /// Whether this machine is known to reach the host at `address`, on any port.
    pub(super) is_direct: bool,
    /// The addresses from which peers receive its packets.
    pub(super) sources: BTreeSet<IpAddr>,
    pub(super) login_ports: Vec<u16>,
    /// The addresses of its host's interfaces. A server may call its peers from any of them.
    pub(super) interfaces: Vec<IpAddr>,
    /// The addresses from which its host receives the packets of this machine.
    pub(super) controller: BTreeSet<IpAddr>,
}

/// The network of a trial.
#[derive(Default)]
pub struct Network {
    /// In the order of the hosts.
    pub routes: Vec<Route>,
    /// Why clients cannot connect directly, if so.
    pub obstacle: Option<String>,
    /// The longest round trip from this machine to a host.
    pub round_trip: Duration,
    pub(super) relay: Option<HostRelay>,
}

impl Network {
    /// Finds the routes, and opens the relay if it is needed and the clients `can_be_relayed`.
    pub async fn survey(
        hosts: &[SshHost],
        needs: &[NodeNeeds],
        helper: &str,
        can_be_relayed: bool,
    ) -> Result<Network, SshError> {
        let nodes =
            try_join_all(hosts.iter().zip(needs).map(|(host, needs)| StandIn::start(host, needs, helper)))
                .await?;
        let mut routes = addresses::choose(&nodes).await?;
        let sources = BTreeSet::from_iter(routes.iter().flat_map(|route| &route.sources).copied());
        let direct =
            join_all(nodes.iter().zip(&routes).map(|(node, route)| try_direct(node, route, &sources))).await;
        for ((node, route), direct) in nodes.iter().zip(&mut routes).zip(&direct) {
            route.is_direct |= direct.is_ok();
            route.controller.extend(direct.iter().flatten());
            if node.host.access().is_direct() {
                route.controller.extend(node.login.map(|login| login.client));
            }
            if let Some(login) = node.login.filter(|login| sources.contains(&login.client)) {
                // The ports differ if one is forwarded.
                route.login_ports = vec![login.server.port(), node.host.access().port];
            }
        }
        let obstacle = direct.into_iter().find_map(Result::err);
        let round_trip =
            try_join_all(nodes.iter().map(StandIn::round_trip)).await?.into_iter().max().unwrap_or_default();
        let mut network = Network { routes, round_trip, obstacle, relay: None };
        if network.obstacle.is_some() && can_be_relayed {
            let HostRelay { relay, .. } =
                network.relay.insert(HostRelay::open(hosts, &network.routes, helper).await?);
            try_join_all(
                nodes.iter().zip(&network.routes).map(|(node, route)| try_relay(node, route, relay)),
            )
            .await?;
        }
        try_join_all(nodes.into_iter().map(StandIn::end)).await?;
        Ok(network)
    }

    /// The relay, if clients and probes use one.
    pub fn relay(&self) -> Option<Relay> {
        self.relay.as_ref().map(|it| it.relay.clone())
    }

    /// The addresses from which the trial connects to the node of this route.
    pub(super) fn callers_of(&self, route: &Route) -> BTreeSet<IpAddr> {
        let hosts = self.routes.iter().flat_map(|peer| peer.sources.iter().chain(&peer.interfaces));
        hosts.chain(&route.controller).copied().collect()
    }

    /// Why faults cannot single out the packets of each node, if so.
    pub fn ambiguity(&self) -> Option<String> {
        let mut senders = BTreeMap::new();
        let mut all =
            self.routes.iter().flat_map(|route| route.sources.iter().map(|source| (source, &route.node)));
        all.find_map(|(source, node)| {
            let other = senders.insert(source, node)?;
            Some(format!("the packets of both {other} and {node} arrive from {source}"))
        })
    }
}

/// Connects as a client would, and returns the addresses that the host saw. `sources` are those that faults affect.
async fn try_direct(
    node: &StandIn<'_>,
    route: &Route,
    sources: &BTreeSet<IpAddr>,
) -> Result<Vec<IpAddr>, String> {
    let mut callers = Vec::new();
    let Ports { numbers, dialled, .. } = &node.needs.ports;
    let free = &node.listening.ports;
    let ports = Some(free & dialled).filter(|ports| !ports.is_empty()).unwrap_or_else(|| free.clone());
    for port in ports {
        let greeting = call(TcpStream::connect((&*route.address, port))).await;
        match greeting.filter(|greeting| greeting.name == node.name) {
            Some(greeting)
                if sources.contains(&greeting.caller) && !route.sources.contains(&greeting.caller) =>
            {
                return Err(format!("this machine connects from {}, as a node does", greeting.caller));
            }
            Some(greeting) => callers.push(greeting.caller),
            // A firewall may well block a port that is not the node's.
            None if route.is_direct && !numbers.contains(&port) => {}
            None => {
                return Err(format!(
                    "this machine cannot reach {} at {}, port {port}",
                    route.node, route.address
                ));
            }
        }
    }
    Ok(callers)
}

async fn try_relay(node: &StandIn<'_>, route: &Route, relay: &Relay) -> Result<(), SshError> {
    for port in &node.listening.ports & &node.needs.ports.dialled {
        let address = format!("{}:{port}", route.address);
        // The relay's process may still be starting, which must not count against the call.
        let connected = tokio::time::timeout(super::ANSWER_MAX, relay.connect(&route.node, &address)).await;
        if call(async { connected? }).await.is_none_or(|greeting| greeting.name != node.name) {
            let why = format!(
                "even on the host, {}:{port} leads elsewhere or nowhere: check its firewall, and `address` in [cluster.hosts]",
                route.bind
            );
            return Err(node.host.error(SshCause::Failed(why)));
        }
    }
    Ok(())
}

/// The addresses of a name on this machine, IPv4 first. One that only the hosts know has none.
pub(super) fn resolved(name: &str) -> Vec<IpAddr> {
    let found = (name, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip());
    BTreeSet::from_iter(found).into_iter().collect()
}
