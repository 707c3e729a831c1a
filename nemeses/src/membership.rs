//! Membership: a node is removed with the cluster's own commands, and added again as a new member.

use crate::Colours;
use crate::draw::Drawer;
use elenchus_core::fault::{FaultAction, MembershipMode};

use crate::kind::{Definition, Injection, Place};
use crate::node_state::{Effects, NodeFault, RunState};
use crate::operator::{Operator, Procedure};
use crate::target::{self, Reach, names};
use elenchus_core::fault::{Fault, Target};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "membership",
    description: "remove members and add them back empty: one, a dead one, or several in turn",
    promise: Some("members can be replaced"),
    describe: |fault| {
        Some(String::from(match fault.mode()? {
            MembershipMode::Rejoin => "rejoin",
            MembershipMode::Replace => "replace",
            MembershipMode::Resize => "resize",
        }))
    },
    colours: Some(Colours { light: 0xaad5f2, dark: 0x2760b6 }),
    keys: &["targets", "modes", "max-duration"],
    modes: &["rejoin", "replace", "resize"],
    // Of two members neither can be removed.
    nodes_min: 3,
    // If two members are removed, the cluster may lose its majority.
    targets: &[Reach::One],
    draw: draw_with_mode,
    // The others work without the removed member for so long.
    duration_ms_min: 2_000,
    can_be_short: false,
    ends_processes: true,
    injection: Injection::Stop(|_| Some(NodeFault::Removal)),
    procedure: Some(Procedure {
        inject: |operator| Box::pin(shrink(operator)),
        heal: |operator| Box::pin(grow(operator)),
        needs_calm: true,
    }),
    is_per_node: true,
    injected: |_, effects| injected(effects),
    healed: |effect| match effect.run_state {
        RunState::Down => "still down because of another fault".into(),
        _ if !effect.hit => "is a member".into(),
        _ => "added back as a new member".into(),
    },
    support: |place| match place {
        Place::Simulation => Ok(
            "single-step, joint or concurrent configuration changes, sometimes with a leadership transfer; a \
             re-added node keeps its old log",
        ),
        Place::Bundled => Err("the bundled cluster has a fixed membership"),
        Place::Local { .. } => Ok("the commands in `cluster.membership`"),
        Place::Hosts => Ok("the commands in `cluster.membership`, run on the node's host"),
        Place::Units => Err("the nodes are systemd units, whose data Elenchus cannot wipe"),
        Place::Compose => Ok("the commands in `cluster.membership`, run in a container beside the node"),
        Place::Kubernetes => Err("Elenchus never deletes the data of a pod"),
        _ => Err(place.refusal()),
    },
    ..Definition::USUAL
};

/// Draws which members are removed.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    FaultAction::Membership { nodes: target::draw(rng, nodes, reach), mode: None }.into()
}

/// A campaign must list the modes, because its scripts may need a running node, or all the others.
fn draw_with_mode(drawer: &mut Drawer<'_>, nodes: &[NodeId], reach: Reach) -> Fault {
    const MEMBERS_MIN: usize = 2;
    if drawer.settings.modes.is_empty() {
        return draw(&mut drawer.rng, nodes, reach);
    }
    let mode = match drawer.mode() {
        "replace" => MembershipMode::Replace,
        "resize" => MembershipMode::Resize,
        _ => MembershipMode::Rejoin,
    };
    let spare = (nodes.len() - MEMBERS_MIN) as u64;
    let count = if mode == MembershipMode::Resize { drawer.rng.between(spare.min(2), spare) } else { 1 };
    let mut removed = nodes.to_vec();
    drawer.rng.shuffle(&mut removed);
    removed.truncate(count as usize);
    FaultAction::Membership { nodes: Target::Nodes(removed), mode: Some(mode) }.into()
}

async fn shrink(operator: &Operator<'_>) -> Result<(), Cause> {
    if operator.targets.len() >= operator.cluster.nodes().len() {
        return Err("at least one member must remain".into());
    }
    let is_dead = operator.fault.mode() == Some(MembershipMode::Replace);
    for node in operator.targets {
        let (hit, _) = operator
            .take_down(node, if is_dead { NodeFault::Replacement } else { NodeFault::Removal })
            .await?;
        operator.report(
            node,
            hit,
            if is_dead { "killed, and then removed" } else { "removed from the cluster" },
        );
    }
    Ok(())
}

/// The last node comes first, since only its removal can be in doubt.
async fn grow(operator: &Operator<'_>) -> Result<(), Cause> {
    for node in operator.targets.iter().rev() {
        if operator.keeps_down(node).await {
            let effect = operator.bring_back(node).await?;
            operator.report(node, false, &(KIND.healed)(&effect));
        }
    }
    Ok(())
}

fn injected(effects: &Effects) -> String {
    let (gone, already): (Vec<_>, Vec<_>) = effects.iter().partition(|(_, effect)| effect.hit);
    let mut parts = Vec::new();
    if !gone.is_empty() {
        parts.push(format!("{}: removed from the cluster", names(gone.iter().map(|(node, _)| node))));
    }
    if !already.is_empty() {
        parts.push(format!("{}: was already removed", names(already.iter().map(|(node, _)| node))));
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DOWN, PAUSED, Trial, kill, nodes, pause};

    #[test]
    fn a_paused_node_is_resumed_to_join_and_then_paused_again() {
        let trial = Trial::new();
        trial.inject(0, &pause(&["n4"]));
        trial.cluster.fail("leave n4");
        assert!(
            trial
                .try_inject(1, &FaultAction::Membership { nodes: nodes(&["n4"]), mode: None }.into())
                .is_err()
        );
        trial.cluster.recover();
        trial.cluster.calls();
        trial.heal(1);
        let calls = trial.cluster.calls();
        let place = |call: &str| calls.iter().position(|it| it == call);
        let (resumed, joined, paused) = (place("resume n4"), place("join n4"), place("pause n4"));
        assert!(resumed.is_some() && resumed < joined && joined < paused, "{calls:?}");
        assert_eq!(trial.cluster.node("n4"), PAUSED, "the pause is still in force");
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_removed_member_is_not_started_until_it_is_added_again() {
        let trial = Trial::new();
        let out = trial.inject(0, &FaultAction::Membership { nodes: nodes(&["n5"]), mode: None }.into());
        assert_eq!((out.hit, out.text.as_str()), (true, "n5: removed from the cluster"));
        trial.inject(1, &kill(&["n5"]));
        trial.heal(1);
        assert_eq!(trial.cluster.node("n5"), DOWN);
        assert!(!trial.cluster.calls().contains(&"start n5".to_owned()));
        assert_eq!(trial.heal(0).text, "n5: added back as a new member");
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn an_abandoned_removal_is_undone_by_adding_the_node() {
        let trial = Trial::new();
        trial.cluster.hang("leave n5");
        trial.abandon(0, &FaultAction::Membership { nodes: nodes(&["n5"]), mode: None }.into());
        trial.cluster.recover();
        assert_eq!(trial.heal(0).text, "n5: is a member", "it may never have left");
        assert!(trial.cluster.calls().contains(&"join n5".to_owned()));
        assert!(trial.cluster.is_healthy());
    }
}
