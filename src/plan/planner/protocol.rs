//! The protocol of the bundled cluster.

use super::{Impossible, impossible};
use crate::registry::Registry;
use crate::settings::{BugName, Campaign};
use elenchus_core::client::Capability;
use elenchus_core::random::Seed;
use elenchus_reference::ballot::Quorums;
use elenchus_reference::protocol::Peer;
use elenchus_reference::protocols::{NodeSettings, Protocol, RAFT};
use elenchus_reference::sim::Simulation;

/// The protocol that the campaign names, or Raft.
pub(super) fn chosen(registry: &Registry, campaign: &Campaign) -> Result<&'static Protocol, Impossible> {
    if campaign.protocol.is_some() && !campaign.testbed().can().protocols {
        return Err(impossible("protocol", "only the bundled cluster can run different protocols"));
    }
    let name = campaign.protocol.as_deref().unwrap_or(RAFT);
    registry.protocols().find(|protocol| protocol.name == name).ok_or_else(|| {
        let known: Vec<&str> = registry.protocols().map(|protocol| protocol.name).collect();
        impossible("protocol", format!("unknown protocol `{name}`: expected one of {}", known.join(", ")))
    })
}

/// The workload where the campaign names none: `register`, if the protocol offers it.
pub(super) fn workload(protocol: &Protocol) -> &'static str {
    if protocol.offers == [Capability::Decide] { "decide" } else { "register" }
}

/// The number of nodes where the campaign names none. A fifth node would not tolerate a second liar.
pub(super) fn nodes(protocol: &Protocol) -> usize {
    if protocol.is_byzantine { 4 } else { 5 }
}

/// The sizes of the quorums, if the campaign names them.
fn quorums(
    registry: &Registry,
    campaign: &Campaign,
    protocol: &Protocol,
) -> Result<Option<Quorums>, Impossible> {
    let Some(sizes) = campaign.quorums else { return Ok(None) };
    if !protocol.has_quorums {
        let having: Vec<&str> = registry
            .protocols()
            .filter(|protocol| protocol.has_quorums)
            .map(|protocol| protocol.name)
            .collect();
        let what = format!(
            "the protocol `{}` has fixed quorums; they are configurable in {}",
            protocol.name,
            having.join(", ")
        );
        return Err(impossible("quorums", what));
    }
    Ok(Some(Quorums { promises: sizes.0, accepts: sizes.1 }))
}

/// The variants that the campaign names, all of the protocol.
fn options(campaign: &Campaign, protocol: &Protocol) -> Result<Vec<String>, Impossible> {
    let known: Vec<&str> = protocol.options.iter().map(|(name, _)| *name).collect();
    let is_known = |option: &str| known.iter().any(|name| name.split('=').next() == option.split('=').next());
    let options: Vec<String> =
        campaign.protocol_options.iter().map(|option| option.trim().to_owned()).collect();
    let Some(unknown) = options.iter().find(|option| !is_known(option)) else { return Ok(options) };
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    Err(impossible(
        "protocol-options",
        format!("the protocol `{}` has no option `{unknown}`; its options: {known}", protocol.name),
    ))
}

/// The settings of the replicas. It refuses those with which the protocol cannot create one.
pub(super) fn replicas(
    registry: &Registry,
    campaign: &Campaign,
    protocol: &Protocol,
    nodes: usize,
    seed: Seed,
) -> Result<NodeSettings, Impossible> {
    let all = NodeSettings {
        common: Simulation::default().settings(Peer(0), nodes as u16, seed),
        quorums: quorums(registry, campaign, protocol)?,
        options: options(campaign, protocol)?,
        bugs: bugs(registry, campaign, protocol)?,
    };
    let make = |settings: &NodeSettings, key| {
        (protocol.make)(settings).map(drop).map_err(|why| impossible(key, why))
    };
    // One choice after the other, so that the error names its key.
    make(&NodeSettings { quorums: None, options: Vec::new(), ..all.clone() }, "nodes")?;
    make(&NodeSettings { quorums: None, ..all.clone() }, "protocol-options")?;
    make(&all, "quorums")?;
    Ok(all)
}

/// The bugs to switch on, all of the protocol.
fn bugs(registry: &Registry, campaign: &Campaign, protocol: &Protocol) -> Result<Vec<String>, Impossible> {
    if !campaign.bug.is_empty() && !campaign.testbed().can().protocols {
        return Err(impossible("bug", "only the bundled cluster has bugs that can be enabled"));
    }
    if protocol.name != RAFT && campaign.bug.len() > 1 {
        return Err(impossible(
            "bug",
            format!("the protocol `{}` supports only one bug at a time", protocol.name),
        ));
    }
    let name = |BugName(bug): &BugName| {
        if protocol.bug(bug).is_some() {
            return Ok(bug.clone());
        }
        let owner =
            registry.protocols().find(|other| other.bug(bug).is_some()).map_or("", |other| other.name);
        let what =
            format!("`{bug}` is a bug of `{owner}`, not of `{}`: add `--protocol {owner}`", protocol.name);
        Err(impossible("bug", what))
    };
    campaign.bug.iter().map(name).collect()
}
