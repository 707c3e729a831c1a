//! Clusters whose nodes are the pods of a Kubernetes namespace. [`elenchus_host::kubernetes`] operates them.
//!
//! | module | purpose |
//! |---|---|
//! | this one | lists the pods that a campaign selects |
//! | `hazards` | the faults that would harm a pod, or make a correct system look broken |

pub(crate) mod hazards;

use crate::plan::TrialSpec;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_host::docker::text;
use elenchus_host::kubernetes::{Kubectl, Pod, PodContainer, Sidecars};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::{Kubernetes, Pods};

pub(crate) const GUIDE: &str = "docs/guides/kubernetes.md";

/// A pod that is a node.
pub(crate) struct Selected<'k> {
    pub instance: NodeId,
    pub pod: Pod,
    pub server: PodContainer,
    pub group: &'k Pods,
    /// The key of `group`.
    key: String,
}

pub(crate) fn kubectl(settings: &Kubernetes) -> Kubectl {
    Kubectl { context: settings.context.clone(), namespace: settings.namespace.clone() }
}

/// The pods that the selectors match now.
pub(crate) async fn list(settings: &Kubernetes) -> Result<Vec<Selected<'_>>, Cause> {
    let mut selected: Vec<Selected<'_>> = Vec::new();
    for (role, key, group) in settings.groups() {
        let mut pods = kubectl(settings).pods(&group.selector).await?;
        // A chart's jobs often have the labels of its servers.
        pods.retain(|pod| pod.owner()["kind"] != "Job");
        // This puts `db-2` before `db-10`.
        pods.order_by_key(|pod| (pod.name().len(), pod.name().to_owned()));
        if pods.is_empty() {
            let (selector, namespace) = (&group.selector, &settings.namespace);
            return Err(format!(
                "cluster.{key}.selector: `{selector}` matches no pod in the namespace {namespace}; \
                 `kubectl get pods --show-labels` shows their labels"
            )
            .into());
        }
        for pod in pods {
            let node = NodeId::new(pod.name());
            if let Some(other) = selected.iter().find(|it| it.instance.node() == node) {
                return Err(format!(
                    "cluster.{key}: {node} also matches cluster.{}; a pod has one role",
                    other.key
                )
                .into());
            }
            let container = server(&pod, group).map_err(|why| format!("cluster.{key}.container: {why}"))?;
            let server = PodContainer { kubectl: kubectl(settings), pod: node.to_string(), container };
            let instance = role.map_or_else(|| node.clone(), |role| node.with_role(role));
            selected.push(Selected { instance, pod, server, group, key: key.clone() });
        }
    }
    Ok(selected)
}

/// The name of the server's container.
fn server(pod: &Pod, group: &Pods) -> Result<String, String> {
    let names = Vec::from_iter(pod.containers().map(|container| text(&container["name"])));
    match (&group.container, &names[..]) {
        (Some(name), _) if names.contains(&&**name) => Ok(name.clone()),
        (None, [only]) => Ok((*only).to_owned()),
        _ => Err(format!("name the server's container in {}: one of {}", pod.name(), names.join(", "))),
    }
}

/// The sidecars that these trials need.
pub(crate) fn sidecars(settings: &Kubernetes, plans: &[TrialSpec]) -> Sidecars {
    let has = |faults: &[FaultKind]| {
        faults.iter().any(|fault| plans.iter().any(|plan| plan.has_fault(fault.clone())))
    };
    let heals = plans.iter().flat_map(|plan| plan.command_faults.values()).any(|fault| fault.heal.is_some());
    Sidecars {
        image: settings.sidecar_image.clone(),
        network: has(&[FaultKind::Partition, FaultKind::Packets]),
        processes: heals
            || plans.iter().any(TrialSpec::stops_nodes)
            || has(&[FaultKind::Kill, FaultKind::Pause, FaultKind::Clock]),
    }
}

/// Refuses trials that would harm one of these pods.
pub(crate) async fn check_pods(
    settings: &Kubernetes,
    pods: &[Selected<'_>],
    plans: &[TrialSpec],
) -> Result<(), Cause> {
    for plan in plans {
        pods.iter().try_for_each(|pod| hazards::check(settings, pod, plan))?;
    }
    hazards::check_upgrade(settings, pods, plans)?;
    hazards::check_order(settings, pods, plans).await
}
