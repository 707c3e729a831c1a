//! Chooses the address of a node: the first at which all peers reach all its ports, or else the best.

use super::stand_in::StandIn;
use super::{Route, resolved};
use crate::agent::survey::Greeting;
use crate::ssh::client::{SshCause, SshError};
use elenchus_core::process::NodeId;
use futures_util::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The most interface addresses that are tried. A host with containers may have hundreds.
const OWN_MAX: usize = 8;

/// What the peers found at one address.
#[derive(Default)]
struct Attempt {
    address: String,
    greetings: Vec<(NodeId, Greeting)>,
    /// The callers that failed, for each port.
    blocked: BTreeMap<u16, Vec<NodeId>>,
}

/// The route to each node, in their order.
pub(super) async fn choose(nodes: &[StandIn<'_>]) -> Result<Vec<Route>, SshError> {
    let candidates = Vec::from_iter(nodes.iter().map(|node| candidates(node, nodes.len() > 1)));
    // The first mostly works, and a firewall makes each wrong one cost a timeout.
    let mut best = best_attempts(nodes, &candidates, 1).await?;
    if best.iter().any(|attempt| !attempt.blocked.is_empty()) {
        best = best_attempts(nodes, &candidates, usize::MAX).await?;
    }
    let mut routes =
        nodes.iter().zip(&best).map(|(node, attempt)| route(node, attempt)).collect::<Result<Vec<_>, _>>()?;
    for route in &mut routes {
        let own_calls =
            best.iter().flat_map(|attempt| &attempt.greetings).filter(|(caller, _)| *caller == route.node);
        route.sources.extend(own_calls.map(|(_, greeting)| greeting.caller));
    }
    Ok(routes)
}

fn candidates(node: &StandIn<'_>, has_peers: bool) -> Vec<String> {
    if let Some(address) = &node.needs.address {
        return vec![address.clone()];
    }
    let login = &node.host.access().host;
    let mut all = Vec::from_iter(node.needs.specific_bind());
    // It is the only way between clouds, but comes last, because few servers can listen behind NAT.
    let public = resolved(login);
    all.extend(public.iter().filter(|_| node.needs.prefers_login_address));
    all.extend(node.listening.addresses.iter().take(OWN_MAX).chain(&public));
    let mut seen = BTreeSet::new();
    all.retain(|ip| !(has_peers && ip.is_loopback()) && seen.insert(*ip));
    if all.is_empty() { vec![login.clone()] } else { all.iter().map(IpAddr::to_string).collect() }
}

/// Tries the first `count` candidates of each node.
async fn best_attempts(
    nodes: &[StandIn<'_>],
    candidates: &[Vec<String>],
    count: usize,
) -> Result<Vec<Attempt>, SshError> {
    let untried = |address: &String| Attempt { address: address.clone(), ..Attempt::default() };
    let mut attempts =
        Vec::from_iter(candidates.iter().map(|own| Vec::from_iter(own.iter().take(count).map(untried))));
    let mut calls = Vec::new();
    for (callee, node) in nodes.iter().enumerate() {
        for rank in 0..attempts[callee].len() {
            calls.extend(node.listening.ports.iter().map(|port| (callee, rank, *port)));
        }
    }
    // A node without peers calls itself.
    let calls_of = |caller| calls.iter().filter(move |(callee, ..)| *callee != caller || nodes.len() == 1);
    let ask = async |caller: usize| {
        let targets = calls_of(caller).map(|&(callee, rank, port)| (&*candidates[callee][rank], port));
        nodes[caller].call(&Vec::from_iter(targets)).await
    };
    for (caller, greetings) in try_join_all((0..nodes.len()).map(ask)).await?.into_iter().enumerate() {
        let name = nodes[caller].host.node();
        for (&(callee, rank, port), greeting) in calls_of(caller).zip(greetings) {
            let attempt = &mut attempts[callee][rank];
            match greeting.filter(|greeting| greeting.name == nodes[callee].name) {
                Some(greeting) => attempt.greetings.push((name.clone(), greeting)),
                None => attempt.blocked.entry(port).or_default().push(name.clone()),
            }
        }
    }
    let failures = |attempt: &Attempt| attempt.blocked.values().map(Vec::len).sum::<usize>();
    Ok(attempts.into_iter().filter_map(|own| own.into_iter().min_by_key(failures)).collect())
}

fn route(node: &StandIn<'_>, attempt: &Attempt) -> Result<Route, SshError> {
    let Attempt { address, greetings, blocked } = attempt;
    let ips = resolved(address);
    let arrived = greetings.first().map(|(_, greeting)| greeting.local);
    let own = ips.iter().find(|ip| node.listening.addresses.contains(ip));
    let Some(bind) = node.needs.specific_bind().or(arrived).or(own.or(ips.first()).copied()) else {
        let why = format!("`{address}` cannot be resolved or reached: set `address` in [cluster.hosts]");
        return Err(node.host.error(SshCause::Failed(why)));
    };
    if node.needs.specific_bind().is_some() && !node.listening.addresses.contains(&bind) {
        return Err(node.host.error(SshCause::Failed(format!(
            "it has no interface with the address {bind}: correct [cluster.bind]"
        ))));
    }
    let access = node.host.access();
    let is_login_address = resolved(&access.host).iter().any(|ip| ips.contains(ip));
    let name = node.needs.name.as_ref().filter(|name| resolved(name).iter().any(|ip| ips.contains(ip)));
    let mut blocked = blocked.clone();
    blocked.retain(|port, _| node.needs.ports.numbers.contains(port));
    Ok(Route {
        node: access.node.clone(),
        address: node.needs.address.as_ref().or(name).unwrap_or(address).clone(),
        bind,
        is_translated: address.parse().is_ok_and(|ip: IpAddr| ip != bind),
        is_confirmed: arrived.is_some(),
        blocked,
        is_direct: access.is_direct() && is_login_address,
        sources: ips.into_iter().filter(|ip| !ip.is_loopback()).collect(),
        login_ports: Vec::new(),
        interfaces: node.listening.addresses.iter().take(OWN_MAX).copied().collect(),
        controller: BTreeSet::new(),
    })
}
