//! Finds the plain restart that a fault includes. If that is enough for a violation, the cause must not name the rest.

use elenchus_core::fault::{Fault, FaultAction, Target};
use elenchus_core::fault_traits::Trait;
use elenchus_core::process::NodeId;
use elenchus_nemeses::upgrade;

/// A `stop` for an upgrade, and a `kill` for a fault of the power or the disk that a node must survive with its data.
/// `None` for any other fault. The cluster has these `nodes`.
pub(super) fn of(fault: &Fault, nodes: &[NodeId]) -> Option<Fault> {
    let name = fault.name();
    let targets: &Target = fault.nodes()?;
    let mut milder = if name == upgrade::NAME {
        upgrade::restarts(fault, nodes)?
    } else if Trait::NeedsDisk.is_of(name) && Trait::KeepsData.is_of(name) {
        FaultAction::Kill { nodes: targets.clone() }.into()
    } else {
        return None;
    };
    milder.roles.clone_from(&fault.roles);
    Some(milder)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Campaign;
    use std::time::Duration;

    fn fault(text: &str) -> Fault {
        let campaign = Campaign::parse(&format!("[[schedule]]\nat = '1s'\nfault.{text}")).unwrap();
        campaign.schedule[0].to_timed_fault(&NodeId::numbered(3), &[], Duration::from_secs(9)).unwrap().fault
    }

    #[test]
    fn a_milder_fault_restarts_the_same_nodes_in_the_same_order() {
        for (harsh, mild) in [
            ("power = { nodes = 'primaries', loss = 'unsynced' }", Some("kill.nodes = 'primaries'")),
            (
                "upgrade = { nodes = 'n2', mode = 'rolling' }",
                Some("stop = { nodes = ['n2', 'n1', 'n3'], mode = 'rolling' }"),
            ),
            (
                "upgrade = { nodes = 'n2', mode = 'rollback' }",
                Some("stop = { nodes = 'n2', mode = 'rolling' }"),
            ),
            (
                "upgrade = { nodes = ['n1', 'n2', 'n3'], mode = 'at-once' }",
                Some("stop = { nodes = ['n1', 'n2', 'n3'], mode = 'at-once' }"),
            ),
            ("kill.nodes = 'n1'", None),
            ("pause.nodes = 'n1'", None),
            ("membership.nodes = 'n1'", None),
        ] {
            assert_eq!(of(&fault(harsh), &NodeId::numbered(3)), mild.map(fault), "{harsh}");
        }
    }
}
