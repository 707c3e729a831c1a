//! Graceful stops: a server is asked to shut down, and healing starts it again.
//!
//! A rolling restart stops its first node for the duration of the fault, and its healing goes through the others.

use crate::draw::Drawer;
use crate::kind::{Definition, Place, Selection};
use crate::node_state::NodeFault;
use crate::operator::{self, Operator, Procedure, at_once};
use crate::target::{self, Reach};
use crate::{Colours, kill};
use elenchus_core::fault::{Fault, FaultAction, StopMode, Target};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;

pub(crate) const KIND: Definition = Definition {
    name: "stop",
    description: "shut nodes down gracefully and restart them, at once or one after the other",
    promise: Some("a node shuts down cleanly on SIGTERM"),
    colours: Some(Colours { light: 0xb45309, dark: 0xfbbf24 }),
    describe: |fault| is_rolling(fault).then(|| "one after the other".into()),
    selection: Selection::Named,
    keys: &["targets", "roles", "modes", "max-duration"],
    modes: &["at-once", "rolling"],
    draw,
    deposes_leaders: true,
    ends_processes: true,
    procedure: Some(Procedure {
        inject: |operator| Box::pin(at_once(first_and_rest(operator).0, |node| stop(operator, node))),
        heal: |operator| Box::pin(heal(operator)),
        needs_calm: true,
    }),
    support: |place| match place {
        Place::Kubernetes => {
            Ok("a signal, and SIGKILL after the grace period; the kubelet restarts the container")
        }
        _ => operator::support(place, "`cluster.stop` or a signal, and SIGKILL after the grace period"),
    },
    ..Definition::USUAL
};

pub(crate) fn of(nodes: Vec<NodeId>, mode: StopMode) -> Fault {
    FaultAction::Stop { nodes: Target::Nodes(nodes), mode: Some(mode) }.into()
}

fn is_rolling(fault: &Fault) -> bool {
    fault.mode() == Some(StopMode::Rolling)
}

fn draw(drawer: &mut Drawer<'_>, nodes: &[NodeId], reach: Reach) -> Fault {
    if reach == Reach::Primaries || drawer.mode() != "rolling" {
        let nodes = target::draw(&mut drawer.rng, nodes, reach);
        return FaultAction::Stop { nodes, mode: Some(StopMode::AtOnce) }.into();
    }
    let mut order = nodes.to_vec();
    drawer.rng.shuffle(&mut order);
    of(order, StopMode::Rolling)
}

/// The instances that the injection stops, and those that follow.
fn first_and_rest<'a>(operator: &Operator<'a>) -> (&'a [NodeId], &'a [NodeId]) {
    let rolling = operator.targets.split_at_checked(1).filter(|_| is_rolling(operator.fault));
    rolling.unwrap_or((operator.targets, &[]))
}

async fn stop(operator: &Operator<'_>, node: &NodeId) -> Result<(), Cause> {
    let (hit, ending) = operator.take_down(node, NodeFault::Shutdown).await?;
    operator.report(node, hit, &ending);
    Ok(())
}

async fn restart(operator: &Operator<'_>, node: &NodeId) -> Result<(), Cause> {
    if operator.keeps_down(node).await {
        let effect = operator.bring_back(node).await?;
        // The verdict quotes the last proof of a fault that has missed.
        let miss = effect.detail.as_ref().filter(|_| !effect.hit).map(|why| format!("{why}; "));
        operator.report(node, false, &(miss.unwrap_or_default() + &kill::healed(&effect)));
    }
    Ok(())
}

async fn heal(operator: &Operator<'_>) -> Result<(), Cause> {
    at_once(operator.targets, |node| restart(operator, node)).await?;
    let (_, rest) = first_and_rest(operator);
    for (previous, node) in operator.targets.iter().zip(rest) {
        // Each further node would take the whole grace period to show the same.
        if operator.cluster.has_hung(previous) {
            operator.report(previous, false, "hung, so the rolling restart ends here");
            break;
        }
        if !operator.cluster.await_ready(previous).await {
            operator.report(previous, false, "not ready, so the rolling restart ends here");
            break;
        }
        stop(operator, node).await?;
        restart(operator, node).await?;
    }
    Ok(())
}
