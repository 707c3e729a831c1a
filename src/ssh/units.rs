//! Units of systemd that are to be nodes: the helper examines them on their hosts before any of them is
//! changed.

use super::ANSWER_MAX;
use crate::agent::Availability;
use crate::shell::quoted;
use crate::ssh::client::{Purpose, SshCause, SshError, SshHost};
use elenchus_core::process::NodeId;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::described::template::NodeVariables;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The helper's answer about a unit.
#[derive(Deserialize)]
struct UnitAnswer {
    unit: Availability,
}

/// Whether this unit can be a node there, and how a trial then affects other units. `helper` is the helper's
/// path.
pub(crate) async fn examine_unit(host: &SshHost, helper: &str, unit: &str) -> Result<Availability, SshError> {
    let command = format!("{} agent unit -- {}", quoted(helper), quoted(unit));
    let output = host.run_as_root(Purpose::Work, &command, ANSWER_MAX).await?;
    match serde_json::from_slice::<UnitAnswer>(output.text().as_bytes()) {
        Ok(answer) => Ok(answer.unit),
        Err(_) => {
            Err(host.error(SshCause::Failed(format!("the helper failed: {}", output.status_with_error()))))
        }
    }
}

/// The names of these nodes' units. Placeholders are filled as far as that is possible without a trial.
pub(crate) fn unit_names(description: &ClusterDescription, nodes: &[NodeId]) -> BTreeMap<NodeId, String> {
    let address = |node: &str| {
        let place = description.hosts.as_ref().and_then(|hosts| hosts.place(node));
        place.map(|place| place.address().to_owned()).unwrap_or_default()
    };
    let facts = |(index, node): (usize, &NodeId)| {
        let ports = description.ports_of(node.as_str());
        NodeVariables { ip: address(node.as_str()), ports, ..NodeVariables::of(node.as_str(), index) }
    };
    let facts: Vec<NodeVariables> = (1..).zip(nodes).map(facts).collect();
    let unit = |(me, node): (usize, &NodeId)| {
        let unit = description.unit_of(node.as_str())?;
        Some((node.clone(), description.fill(unit, me, &facts)))
    };
    nodes.iter().enumerate().filter_map(unit).collect()
}
