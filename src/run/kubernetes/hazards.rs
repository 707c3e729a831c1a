//! Refuses the faults that would harm a pod's data or its neighbours, or make a correct system look broken.

use super::Selected;
use crate::plan::TrialSpec;
use elenchus_core::fault::Target;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{items, text};
use elenchus_host::kubernetes::Pod;
use elenchus_nemeses::FaultKind;
use elenchus_nemeses::target::Reach;
use elenchus_systems::described::description::Kubernetes;
use serde_json::Value;
use std::collections::BTreeSet;

/// The controllers that give a pod's replacement another name.
const RENAMING: [&str; 4] = ["ReplicaSet", "ReplicationController", "DaemonSet", "Node"];
/// The volumes that a server cannot write its data to.
const READ_ONLY: [&str; 5] = ["configMap", "secret", "projected", "downwardAPI", "image"];

pub(crate) fn check(settings: &Kubernetes, selected: &Selected<'_>, plan: &TrialSpec) -> Result<(), Cause> {
    let Selected { instance, pod, server, group, key } = selected;
    let refuse = |why: String| Err(format!("{}: {why}", pod.name()).into());
    if let Some(shared) = ["hostNetwork", "hostPID"].into_iter().find(|key| pod.0["spec"][key] == true) {
        return refuse(format!(
            "it has `{shared}`, so faults would reach its whole machine; leave it out of the selector"
        ));
    }
    let is_stopped = may_affect(plan, &FaultKind::Stop, instance.role());
    if is_stopped && let Some(why) = obstacle_to_stop(selected, plan) {
        return refuse(format!(
            "{why}, so `stop` would not end its server as Kubernetes does; use `delete-pod`"
        ));
    }
    let is_killed =
        is_stopped || is_upgraded(selected, plan) || may_affect(plan, &FaultKind::Kill, instance.role());
    let is_deleted = may_affect(plan, &FaultKind::DeletePod, instance.role());
    let keeps_data = group.stateless || has_data_volume(pod, &server.container, &group.disposable);
    if (is_killed || is_deleted) && !keeps_data {
        return refuse(format!(
            "its container {} has no volume for its data, so any restart would lose that. Mount one, or set \
             `stateless = true` in [cluster.{key}]",
            server.container
        ));
    }
    if is_killed && pod.0["spec"]["restartPolicy"] == "Never" {
        return refuse(
            "its `restartPolicy` is `Never`, so it would not survive `kill`, `stop` or `upgrade`; remove those faults".into(),
        );
    }
    let deleter = match () {
        () if is_deleted => "`delete-pod`",
        () if is_killed && settings.skip_back_off => "`skip-back-off`",
        () => return Ok(()),
    };
    if !is_replaced(pod) {
        return refuse(format!(
            "{deleter} deletes it, and no StatefulSet or operator would bring it back under its name"
        ));
    }
    match transient_volumes(pod).find(|name| !group.disposable.iter().any(|it| it == name)) {
        None => Ok(()),
        Some(name) => refuse(format!(
            "{deleter} would delete its volume `{name}` with it. Use a persistent volume; or, if nothing there must \
             survive, add it to `disposable` in [cluster.{key}]"
        )),
    }
}

fn obstacle_to_stop(
    Selected { instance, pod, server, .. }: &Selected<'_>,
    plan: &TrialSpec,
) -> Option<&'static str> {
    let has_signal = plan.cluster.as_ref()?.settings_of(instance).stop_signal.is_some();
    if pod.0["spec"]["shareProcessNamespace"] == true {
        Some("it has `shareProcessNamespace`")
    } else if pod.container(&server.container)["lifecycle"]["preStop"].is_object() && !has_signal {
        Some("it has a `preStop` hook and the campaign has no `stop-signal`")
    } else {
        None
    }
}

fn is_upgraded(selected: &Selected<'_>, plan: &TrialSpec) -> bool {
    plan.has_upgrade() && plan.cluster.as_ref().is_some_and(|cluster| cluster.upgrades(&selected.instance))
}

/// Refuses an upgrade that would change nothing, or that other faults would undo. It cannot be taken back afterwards.
pub(crate) fn check_upgrade(
    settings: &Kubernetes,
    pods: &[Selected<'_>],
    plans: &[TrialSpec],
) -> Result<(), Cause> {
    let Some((plan, new)) = plans.iter().find_map(|plan| Some((plan, plan.new_image()?))) else {
        return Ok(());
    };
    let upgraded = pods.iter().filter(|it| is_upgraded(it, plan));
    let old = BTreeSet::from_iter(upgraded.map(|it| text(&it.pod.container(&it.server.container)["image"])));
    let why = if plans.len() > 1 {
        "the pods keep their new image, so they can be upgraded in only one trial: use `elenchus test`".into()
    } else if settings.skip_back_off || plan.replaces_pods() {
        "a deleted pod returns with its old image: remove `delete-pod` and `skip-back-off` for an upgrade"
            .into()
    } else if old.contains(new) {
        format!(
            "a pod already has the image {new}, so an upgrade would not change it: deploy the old version first"
        )
    } else if old.len() > 1 {
        format!("{new} would replace several images: {}", Vec::from_iter(old).join(", "))
    } else {
        return Ok(());
    };
    Err(why.into())
}

/// Refuses to delete pods that may never return. With `OrderedReady`, the default, a StatefulSet creates a pod only
/// when all earlier ones are ready, and those may need a quorum for that.
pub(crate) async fn check_order(
    settings: &Kubernetes,
    pods: &[Selected<'_>],
    plans: &[TrialSpec],
) -> Result<(), Cause> {
    let all = Vec::from_iter(pods.iter().map(|it| &it.pod));
    let mut deleters = vec![FaultKind::DeletePod];
    if settings.skip_back_off {
        deleters.extend([FaultKind::Kill, FaultKind::Stop]);
    }
    let is_at_risk = |it: &&Selected<'_>| {
        plans.iter().any(|plan| {
            deleters
                .iter()
                .any(|kind| may_affect(plan, kind, it.instance.role()) && may_exceed_majority(plan, kind))
        })
    };
    let at_risk = pods.iter().filter(is_at_risk);
    let sets = Vec::from_iter(at_risk.filter_map(|it| set_that_may_wait(&it.pod, &all)));
    if sets.is_empty() {
        return Ok(());
    }
    let parallel = super::kubectl(settings).parallel_sets().await.map_err(|why| {
        format!("cannot tell whether deleted pods would return; allow `list` on `statefulsets`: {why}")
    })?;
    match sets.iter().find(|set| !parallel.iter().any(|name| name == *set)) {
        None => Ok(()),
        Some(set) => Err(format!(
            "`skip-back-off` or `delete-pod` may delete all pods of the StatefulSet {set}. With `OrderedReady`, only the \
             first would return, and stay alone if its readiness needs a quorum. Remove that setting, leave `all` out \
             of the fault's `targets`, or set `podManagementPolicy: Parallel`"
        ).into()),
    }
}

/// Whether one fault of this kind may hit so many nodes that the first to return finds no quorum.
fn may_exceed_majority(plan: &TrialSpec, kind: &FaultKind) -> bool {
    let targets = plan.nemesis_options.as_ref().and_then(|options| options.of(kind).targets.as_deref());
    let is_drawn = plan.nemesis.contains(kind) && targets.is_none_or(|targets| targets.contains(&Reach::All));
    let mut scheduled =
        plan.schedule.iter().map(|timed| &timed.fault).filter(|fault| fault.name() == kind.as_str());
    is_drawn
        || scheduled.any(|fault| matches!(fault.nodes(), Some(Target::Nodes(nodes)) if nodes.len() > 1))
        || plan.scenario_faults().any(|fault| fault.name() == kind.as_str())
}

/// The pod's StatefulSet, if that has further pods and they can be running without being ready.
pub(crate) fn set_that_may_wait<'p>(pod: &'p Pod, all: &[&Pod]) -> Option<&'p str> {
    let is_probed =
        |container: &Value| ["readinessProbe", "startupProbe"].iter().any(|key| container[key].is_object());
    let may_wait = pod.containers().any(is_probed) || pod.0["spec"]["readinessGates"].is_array();
    let has_peers = all.iter().any(|other| other.name() != pod.name() && other.owner() == pod.owner());
    (pod.owner()["kind"] == "StatefulSet" && may_wait && has_peers).then(|| text(&pod.owner()["name"]))
}

/// Whether a fault of this kind may hit an instance of this role.
fn may_affect(plan: &TrialSpec, kind: &FaultKind, role: Option<&str>) -> bool {
    let includes = |roles: &[String]| roles.is_empty() || roles.iter().any(|it| Some(&**it) == role);
    let drawn = plan.nemesis_options.as_ref().map_or(&[][..], |options| &options.of(kind).roles);
    let mut written = plan.schedule.iter().map(|timed| &timed.fault).chain(plan.scenario_faults());
    plan.nemesis.contains(kind) && includes(drawn)
        || written.any(|fault| fault.name() == kind.as_str() && includes(&fault.roles))
}

/// Whether a deleted pod returns under its name.
pub(crate) fn is_replaced(pod: &Pod) -> bool {
    pod.owner()["kind"].as_str().is_some_and(|kind| !RENAMING.contains(&kind))
}

/// The names of the volumes that are deleted with the pod.
pub(crate) fn transient_volumes(pod: &Pod) -> impl Iterator<Item = &str> {
    let is_transient =
        |volume: &&Value| ["emptyDir", "ephemeral"].iter().any(|kind| volume.get(kind).is_some());
    items(&pod.0["spec"]["volumes"]).filter(is_transient).map(|volume| text(&volume["name"]))
}

/// Whether the container can write to a volume that outlives it, other than these.
pub(crate) fn has_data_volume(pod: &Pod, container: &str, disposable: &[String]) -> bool {
    let container = pod.container(container);
    let mounts = items(&container["volumeMounts"]).chain(items(&container["volumeDevices"]));
    let written =
        Vec::from_iter(mounts.filter(|mount| mount["readOnly"] != true).map(|mount| &mount["name"]));
    items(&pod.0["spec"]["volumes"]).any(|volume| {
        written.contains(&&volume["name"])
            && READ_ONLY.iter().all(|kind| volume.get(kind).is_none())
            && disposable.iter().all(|name| volume["name"] != **name)
    })
}
