//! What a campaign needs of the network of its SSH hosts, and whether it gets that. Trials and `doctor` share it.

use super::finding::Finding;
use super::host_ports;
use crate::plan::TrialSpec;
use crate::plan::hosts::host_of;
use elenchus_core::process::NodeId;
use elenchus_host::ssh::{Network, NodeNeeds, Route};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::ClusterDescription;
use regex_automata::meta::Regex;
use serde_json::json;

/// The faults that select packets by their sender.
pub(crate) const BY_SENDER: [FaultKind; 2] = [FaultKind::Partition, FaultKind::Packets];

/// The needs of the plan's nodes, in their order.
pub(crate) fn needs(plan: &TrialSpec, description: &ClusterDescription) -> Vec<NodeNeeds> {
    // Certificates and unit files may have the names of the hosts, and then no address can replace them.
    let tls =
        Regex::new(r#"(?i-u)https://\{|(?:tls|ssl)[-_"]|\.(?:crt|pem)\b"#).expect("the expression is valid");
    let is_configured = description.has_units() || tls.is_match(&templates(description));
    let expects_ipv6 = templates(description).contains("[{ip}]");
    let of_node = |node: &NodeId| {
        let host = host_of(description, node).ok();
        NodeNeeds {
            address: host.and_then(|host| host.address.clone()),
            bind: description.bind.get(node.as_str()).copied(),
            name: host.filter(|_| is_configured).map(|host| host.host.clone()),
            prefers_login_address: is_configured || expects_ipv6 || !can_be_relayed(description),
            ports: host_ports::of(plan, description, node),
        }
    };
    plan.nodes.iter().map(of_node).collect()
}

pub(crate) fn can_be_relayed(description: &ClusterDescription) -> bool {
    description.client.check_proxied().is_ok()
}

/// All that may have placeholders, as one text. A client that has turned TLS off does not mention it.
fn templates(description: &ClusterDescription) -> String {
    let mut keys = json!(description);
    for other in ["/hosts", "/ssh", "/campaign", "/assumptions"] {
        keys.pointer_mut(other).map(serde_json::Value::take);
    }
    keys.to_string().replace(r#""tls":"off""#, "")
}

/// The addresses of each node, and the ways to it.
pub(crate) fn findings(
    plan: &TrialSpec,
    description: &ClusterDescription,
    network: &Network,
) -> Vec<Finding> {
    let of_node = |route| [addresses(plan, description, route), from_peers(description, route)];
    network.routes.iter().flat_map(of_node).chain([from_clients(description, network)]).collect()
}

fn addresses(plan: &TrialSpec, description: &ClusterDescription, route: &Route) -> Finding {
    let what = format!("{} addresses", route.node);
    let chosen = description.bind.get(route.node.as_str());
    let both = format!("reached at {}, binds {}", route.address, chosen.unwrap_or(&route.bind));
    if !route.is_translated && chosen.is_none() || templates(description).contains("{bind}") {
        return Finding::yes(what, both);
    }
    let why = format!("{both}, but the campaign does not use {{bind}}");
    let remedy = "put {bind} where the server is told what to listen on, or give the hosts a private network";
    // The user's own server may listen on all interfaces.
    let is_known = plan.server.as_ref().is_some_and(|server| server.system.is_some());
    if is_known {
        Finding::missing(what, why, remedy)
    } else {
        Finding::no(what, why, "servers that listen on {ip}", remedy)
    }
}

fn from_peers(description: &ClusterDescription, route: &Route) -> Finding {
    let what = format!("{} from peers", route.node);
    let remedy = "open the ports between the hosts, or set `address` in [cluster.hosts]";
    if route.blocked.is_empty() {
        return match route.is_confirmed {
            true => Finding::yes(what, format!("all nodes reach {}", route.address)),
            false => {
                Finding::no(what, "none of its `ports` was free to try", "the check of its address", remedy)
            }
        };
    }
    let blocked = route.blocked.iter().map(|(port, peers)| {
        format!("port {port} from {}", Vec::from_iter(peers.iter().map(NodeId::as_str)).join(", "))
    });
    let why = format!("{} cannot be reached on {}", route.address, Vec::from_iter(blocked).join("; "));
    match route.is_confirmed && route.blocked.keys().eq(description.ports.get("client")) {
        true => Finding::no(what, why, "commands that use the client port of another node", remedy),
        false => Finding::missing(what, why, remedy),
    }
}

fn from_clients(description: &ClusterDescription, network: &Network) -> Finding {
    let what = "clients to nodes";
    match (&network.obstacle, description.client.check_proxied()) {
        (None, _) => Finding::yes(what, "directly"),
        (Some(obstacle), Ok(())) => {
            Finding::yes(what, format!("through a relay over SSH, because {obstacle}"))
        }
        (Some(obstacle), Err(invalid)) => Finding::missing(what, obstacle, invalid.to_string()),
    }
}
