//! Checks the ways between a campaign's SSH hosts, and from this machine to them, as a trial does.

use super::Finding;
use crate::plan::TrialSpec;
use crate::run::host_network::{self, BY_SENDER};
use elenchus_host::ssh::client::{SshError, SshHost};
use elenchus_host::ssh::{Network, OCCUPIED_REMEDY, Ports};
use elenchus_systems::described::description::ClusterDescription;

/// `helper` is the path of this program on the hosts.
pub(super) async fn examine(
    plan: &TrialSpec,
    description: &ClusterDescription,
    hosts: &[SshHost],
    helper: &str,
) -> Result<Vec<Finding>, SshError> {
    let needs = host_network::needs(plan, description);
    let network = Network::survey(hosts, &needs, helper, host_network::can_be_relayed(description)).await?;
    let mut findings = Vec::new();
    for ((host, needs), route) in hosts.iter().zip(&needs).zip(&network.routes) {
        // A trial stops a unit first, and checks then.
        if description.unit_of(route.node.as_str()).is_none() {
            let occupied = needs.ports.occupied(host, route, &network).await?;
            findings.push(ports(format!("{} ports", route.node), &needs.ports, occupied));
        }
    }
    findings.extend(host_network::findings(plan, description, &network));
    if let Some(why) = network.ambiguity() {
        let finding = Finding::no(
            "source addresses",
            why,
            "`partition` and `packets`",
            "give the hosts a private network",
        );
        let is_needed = BY_SENDER.into_iter().any(|fault| plan.requires_fault(fault));
        findings.push(if is_needed { finding.needed() } else { finding });
    }
    Ok(findings)
}

fn ports(what: String, ports: &Ports, occupied: Option<String>) -> Finding {
    let numbers = Vec::from_iter(ports.numbers.iter().map(u16::to_string));
    match occupied {
        Some(why) => Finding::missing(what, why, OCCUPIED_REMEDY),
        None if numbers.is_empty() => {
            Finding::no(what, "the campaign names none", "the check for other servers", "set `ports`")
        }
        None => Finding::yes(what, format!("free: {}", numbers.join(", "))),
    }
}
