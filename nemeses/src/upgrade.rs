//! Upgrades: the injection upgrades some nodes, so the cluster runs both versions while the fault lasts. Healing
//! upgrades the others and finalizes, or takes the first ones back.

use crate::draw::Drawer;
use crate::kind::{Definition, Place, Selection};
use elenchus_core::fault::{FaultAction, StopMode, UpgradeMode};

use crate::node_state::NodeFault;
use crate::operator::{self, Operator, Procedure, at_once};

use crate::{Colours, TimedFault, stop};
use elenchus_core::cluster::{Release, Upgrades};
use elenchus_core::fault::{Fault, Target};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;

/// The name of the fault.
pub const NAME: &str = "upgrade";
/// The mode that a system need not support.
pub const ROLLBACK: &str = "rollback";

pub(crate) const KIND: Definition = Definition {
    name: NAME,
    description: "upgrade the nodes to a new version, one after the other or all at once",
    promise: Some("upgrades keep the data"),
    colours: Some(Colours { light: 0x0f766e, dark: 0x5eead4 }),
    describe: |fault| {
        Some(String::from(match mode(fault) {
            UpgradeMode::Rolling => "then the others, one at a time",
            UpgradeMode::AtOnce => "at once",
            UpgradeMode::Rollback => "and back",
        }))
    },
    selection: Selection::Named,
    keys: &["modes", "max-duration"],
    modes: &["rolling", "at-once", ROLLBACK],
    plan: Some(plan),
    procedure: Some(Procedure {
        inject: |operator| Box::pin(switch(operator, operator.targets, Release::New)),
        heal: |operator| Box::pin(heal(operator)),
        needs_calm: false,
    }),
    support: |place| match place {
        Place::Compose => Ok("a graceful stop, and a new container with the same volumes and addresses"),
        Place::Kubernetes => Ok("a new image for the pod's container, which the kubelet restarts"),
        _ => operator::support(place, "a graceful restart with the command of `cluster.upgrade`"),
    },
    ..Definition::USUAL
};

fn mode(fault: &Fault) -> UpgradeMode {
    fault.mode().unwrap_or_default()
}

/// Whether this is an upgrade that goes back.
pub fn is_rollback(fault: &Fault) -> bool {
    mode(fault) == UpgradeMode::Rollback
}

/// The `stop` that restarts the same nodes as this upgrade of a cluster with these `nodes`, and keeps their version.
pub fn restarts(fault: &Fault, nodes: &[NodeId]) -> Option<Fault> {
    let Target::Nodes(first) = fault.nodes()? else { return None };
    let others = nodes.iter().filter(|node| !first.contains(node) && !is_rollback(fault));
    let order = first.iter().chain(others).cloned().collect();
    Some(stop::of(
        order,
        if mode(fault) == UpgradeMode::AtOnce { StopMode::AtOnce } else { StopMode::Rolling },
    ))
}

/// One upgrade, which may follow one that is taken back. Each stage gets an eighth to a quarter of the time, so that
/// there are writes before it and reads after it.
fn plan(drawer: &mut Drawer<'_>) -> Vec<TimedFault> {
    let modes = match draw_mode(drawer) {
        UpgradeMode::Rollback if drawer.settings.modes != [ROLLBACK] => {
            vec![UpgradeMode::Rollback, draw_mode(drawer)]
        }
        mode => vec![mode],
    };
    let stage_ms = drawer.options.until.as_millis() as u64 / 4 / modes.len() as u64;
    let mut faults = Vec::new();
    let mut end_ms = 0;
    for mode in modes {
        let at_ms = end_ms + drawer.rng.between(stage_ms / 2, stage_ms);
        let lasts_ms = drawer.rng.between(stage_ms / 2, stage_ms).min(drawer.settings.max_duration_ms());
        let action = FaultAction::Upgrade { nodes: first_nodes(drawer, mode), mode: Some(mode) };
        faults.push(TimedFault::new(at_ms, lasts_ms, action.into()));
        end_ms = at_ms + lasts_ms;
    }
    faults
}

fn draw_mode(drawer: &mut Drawer<'_>) -> UpgradeMode {
    match drawer.mode() {
        "at-once" => UpgradeMode::AtOnce,
        ROLLBACK => UpgradeMode::Rollback,
        _ => UpgradeMode::Rolling,
    }
}

/// Some nodes but not all, unless they go at once.
fn first_nodes(drawer: &mut Drawer<'_>, mode: UpgradeMode) -> Target {
    let mut nodes = drawer.options.nodes.clone();
    if mode != UpgradeMode::AtOnce && nodes.len() > 1 {
        drawer.rng.shuffle(&mut nodes);
        nodes.truncate(drawer.rng.between(1, nodes.len() as u64 - 1) as usize);
    }
    Target::Nodes(nodes)
}

fn upgrades<'a>(operator: &Operator<'a>) -> Result<&'a dyn Upgrades, Cause> {
    operator.cluster.upgrades().ok_or_else(|| "this cluster has no second version".into())
}

async fn heal(operator: &Operator<'_>) -> Result<(), Cause> {
    let all = operator.cluster.instances();
    for instance in all {
        if operator.keeps_down(instance).await {
            operator.bring_back(instance).await?;
        }
    }
    if is_rollback(operator.fault) {
        return switch(operator, operator.targets, Release::Old).await;
    }
    switch(operator, all, Release::New).await?;
    upgrades(operator)?.finalize().await
}

/// Restarts those of the instances that have the other version.
async fn switch(operator: &Operator<'_>, instances: &[NodeId], release: Release) -> Result<(), Cause> {
    let upgrades = upgrades(operator)?;
    let mut instances = instances.to_vec();
    instances.retain(|instance| upgrades.installed(instance).is_some_and(|installed| installed != release));
    let batch_size = if mode(operator.fault) == UpgradeMode::AtOnce { usize::MAX } else { 1 };
    for batch in instances.chunks(batch_size) {
        at_once(batch, async |instance| {
            upgrades.announce(instance, release);
            let (_, ending) = operator.take_down(instance, NodeFault::Shutdown).await?;
            upgrades.install(instance, release);
            operator.report(instance, false, &ending);
            Ok(())
        })
        .await?;
        at_once(batch, |instance| start(operator, instance)).await?;
    }
    Ok(())
}

/// The upgrade goes on if the instance is not ready, since another fault may be the reason.
async fn start(operator: &Operator<'_>, instance: &NodeId) -> Result<(), Cause> {
    operator.bring_back(instance).await?;
    let version = match operator.cluster.await_ready(instance).await {
        true => upgrades(operator)?.version(instance).await,
        false => Err("it is not ready".into()),
    };
    let text =
        version.map_or_else(|why| format!("version unknown: {why}"), |version| format!("runs {version}"));
    if upgrades(operator)?.is_unchanged(instance) {
        operator.report(instance, false, &format!("{text}, so nothing changed"));
    } else {
        operator.report(instance, true, &text);
    }
    Ok(())
}
