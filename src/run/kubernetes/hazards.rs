//! Refuses the faults that would harm a pod's data or its neighbours, or make a correct system look broken.

use super::Selected;
use crate::plan::{TrialSpec, delete_pod};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{items, text};
use elenchus_host::kubernetes::Pod;
use elenchus_nemeses::{FaultKind, FaultName};
use elenchus_systems::described::description::Kubernetes;
use serde_json::Value;

/// The controllers that give a pod's replacement another name.
const RENAMING: [&str; 4] = ["ReplicaSet", "ReplicationController", "DaemonSet", "Node"];
/// The volumes that a server cannot write its data to.
const READ_ONLY: [&str; 5] = ["configMap", "secret", "projected", "downwardAPI", "image"];

pub(super) fn check(settings: &Kubernetes, selected: &Selected<'_>, plan: &TrialSpec) -> Result<(), Cause> {
    let Selected { instance, pod, server, group, key } = selected;
    let refuse = |why: String| Err(format!("{}: {why}", pod.name()).into());
    if let Some(shared) = ["hostNetwork", "hostPID"].into_iter().find(|key| pod.0["spec"][key] == true) {
        return refuse(format!(
            "it has `{shared}`, so faults would reach its whole machine; leave it out of the selector"
        ));
    }
    let is_killed = may_affect(plan, &FaultName::Kill.into(), instance.role());
    let is_deleted = may_affect(plan, &delete_pod(), instance.role());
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
            "its `restartPolicy` is `Never`, so it would not survive `kill`; remove that fault".into(),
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

/// Whether a fault of this kind may hit an instance of this role.
fn may_affect(plan: &TrialSpec, kind: &FaultKind, role: Option<&str>) -> bool {
    let includes = |roles: &[String]| roles.is_empty() || roles.iter().any(|it| Some(&**it) == role);
    let drawn = plan.nemesis_options.as_ref().map_or(&[][..], |options| &options.of(kind).roles);
    let mut written = plan.schedule.iter().map(|timed| &timed.fault).chain(plan.scenario_faults());
    plan.nemesis.contains(kind) && includes(drawn)
        || written.any(|fault| fault.name() == kind.as_str() && includes(&fault.roles))
}

/// Whether a deleted pod returns under its name.
pub(super) fn is_replaced(pod: &Pod) -> bool {
    pod.owner()["kind"].as_str().is_some_and(|kind| !RENAMING.contains(&kind))
}

/// The names of the volumes that are deleted with the pod.
pub(super) fn transient_volumes(pod: &Pod) -> impl Iterator<Item = &str> {
    let is_transient =
        |volume: &&Value| ["emptyDir", "ephemeral"].iter().any(|kind| volume.get(kind).is_some());
    items(&pod.0["spec"]["volumes"]).filter(is_transient).map(|volume| text(&volume["name"]))
}

/// Whether the container can write to a volume that outlives it, other than these.
pub(super) fn has_data_volume(pod: &Pod, container: &str, disposable: &[String]) -> bool {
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
