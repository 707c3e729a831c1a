//! Upgrades: the injection upgrades some nodes, so the cluster runs both versions while the fault lasts. Healing
//! upgrades the others and finalizes, or takes the first ones back.

use crate::draw::Drawer;
use crate::kind::{Definition, Place, Selection, optional_mode};

use crate::node_state::NodeFault;
use crate::operator::{self, Operator, Procedure, at_once};

use crate::{Colours, FaultKind, TimedFault, stop};
use elenchus_core::cluster::{Release, Upgrades};
use elenchus_core::fault::Target;
use elenchus_core::fault_spec::FaultSpec;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde::Deserialize;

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
            Mode::Rolling => "then the others, one at a time",
            Mode::AtOnce => "at once",
            Mode::Rollback => "and back",
        }))
    },
    selection: Selection::Named,
    keys: &["modes", "max-duration"],
    modes: &["rolling", "at-once", ROLLBACK],
    check: |fault| optional_mode::<Mode>(fault).map(drop),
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

#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    #[default]
    Rolling,
    AtOnce,
    Rollback,
}

fn mode(fault: &FaultSpec) -> Mode {
    fault.mode().unwrap_or_default()
}

/// The kind of the fault.
pub fn kind() -> FaultKind {
    NAME.parse().expect("it is built in")
}

/// Whether this is an upgrade that goes back.
pub fn is_rollback(fault: &FaultSpec) -> bool {
    fault.name() == NAME && mode(fault) == Mode::Rollback
}

/// The `stop` that restarts the same nodes as this upgrade of a cluster with these `nodes`, and keeps their version.
pub fn restarts(fault: &FaultSpec, nodes: &[NodeId]) -> Option<FaultSpec> {
    let Target::Nodes(first) = fault.nodes()? else { return None };
    let others = nodes.iter().filter(|node| !first.contains(node) && !is_rollback(fault));
    let order = first.iter().chain(others).cloned().collect();
    Some(stop::of(order, if mode(fault) == Mode::AtOnce { stop::Mode::AtOnce } else { stop::Mode::Rolling }))
}

/// One upgrade, which may follow one that is taken back. Each stage gets an eighth to a quarter of the time, so that
/// there are writes before it and reads after it.
fn plan(drawer: &mut Drawer<'_>) -> Vec<TimedFault> {
    let modes = match drawer.mode() {
        ROLLBACK if drawer.settings.modes != [ROLLBACK] => vec![ROLLBACK, drawer.mode()],
        mode => vec![mode],
    };
    let stage_ms = drawer.options.until.as_millis() as u64 / 4 / modes.len() as u64;
    let mut faults = Vec::new();
    let mut end_ms = 0;
    for mode in modes {
        let at_ms = end_ms + drawer.rng.between(stage_ms / 2, stage_ms);
        let lasts_ms = drawer.rng.between(stage_ms / 2, stage_ms).min(drawer.settings.max_duration_ms());
        faults.push(TimedFault::new(
            at_ms,
            lasts_ms,
            FaultSpec::other(NAME, first_nodes(drawer, mode), mode),
        ));
        end_ms = at_ms + lasts_ms;
    }
    faults
}

/// Some nodes but not all, unless they go at once.
fn first_nodes(drawer: &mut Drawer<'_>, mode: &str) -> Target {
    let mut nodes = drawer.options.nodes.clone();
    if mode != "at-once" && nodes.len() > 1 {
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
    let batch_size = if mode(operator.fault) == Mode::AtOnce { usize::MAX } else { 1 };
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
