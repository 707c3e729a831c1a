//! Clusters whose nodes are the pods of a Kubernetes namespace. [`elenchus_host::kubernetes`] operates them.
//!
//! | module | purpose |
//! |---|---|
//! | this one | selects the pods, and asks whether the cluster allows a trial |
//! | `hazards` | the faults that would harm a pod, or make a correct system look broken |
//! | `draft` | writes a campaign for a namespace |

pub(crate) mod draft;
mod hazards;

use super::compose::block_on;
use super::doctor::Finding;
use crate::plan::TrialSpec;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_host::docker::text;
use elenchus_host::kubernetes::{Kubectl, Pod, PodContainer, Sidecars};
use elenchus_nemeses::FaultName;
use elenchus_systems::described::description::{ClusterDescription, Kubernetes, Pods, RoleNodes};
use futures_util::future::try_join_all;

const GUIDE: &str = "docs/guides/kubernetes.md";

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

/// Makes the pods that a description selects its nodes. A mistake in the description is left to the planner.
pub(crate) fn select(description: &mut ClusterDescription) -> Result<(), Cause> {
    let Some(settings) = description.kubernetes.clone().filter(|_| description.check().is_ok()) else {
        return Ok(());
    };
    if !settings.selected.is_empty() || description.role.values().any(|role| role.nodes.is_some()) {
        return Err(
            "the selectors in [cluster.kubernetes] choose the nodes: remove `selected`, and `nodes` of roles"
                .into(),
        );
    }
    let instances = Vec::from_iter(block_on(list(&settings))?.into_iter().map(|it| it.instance));
    for (name, role) in &mut description.role {
        let own = instances.iter().filter(|it| it.role() == Some(name));
        role.nodes = Some(RoleNodes::Named(own.map(|it| it.node().into()).collect()));
    }
    let selected = instances.iter().map(|it| it.node().into()).collect();
    description.kubernetes.iter_mut().for_each(|it| it.selected.clone_from(&selected));
    Ok(())
}

/// The sidecars that these trials need.
pub(crate) fn sidecars(settings: &Kubernetes, plans: &[TrialSpec]) -> Sidecars {
    let has =
        |faults: &[FaultName]| faults.iter().any(|fault| plans.iter().any(|plan| plan.has_fault(*fault)));
    let heals = plans.iter().flat_map(|plan| plan.command_faults.values()).any(|fault| fault.heal.is_some());
    Sidecars {
        image: settings.sidecar_image.clone(),
        network: has(&[FaultName::Partition, FaultName::Packets]),
        processes: heals || has(&[FaultName::Kill, FaultName::Pause, FaultName::Clock]),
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
    hazards::check_order(settings, pods, plans).await
}

/// What these trials of one cluster need from it. It changes nothing.
pub(crate) fn examine(plans: &[TrialSpec]) -> Vec<Finding> {
    let Some(settings) = plans.first().and_then(|plan| plan.cluster.as_ref()?.kubernetes.as_ref()) else {
        return Vec::new();
    };
    let (kubectl, sidecars) = (kubectl(settings), sidecars(settings, plans));
    let finding = |what: &str, result: Result<String, Cause>, remedy: &str| match result {
        Ok(how) => Finding::yes(what, how).needed(),
        Err(why) => Finding::missing(what, why.to_string(), remedy),
    };
    let examined = block_on(async {
        let pods = list(settings).await?;
        let deletes = plans.iter().any(TrialSpec::replaces_pods);
        let missing = missing_permissions(&kubectl, deletes).await?;
        let allowed = match missing.is_empty() {
            true => Ok("the context's user has all that the faults need".into()),
            false => Err(format!("the context's user may not {}", missing.join(", ")).into()),
        };
        let safe = check_pods(settings, &pods, plans).await;
        let mut findings = vec![
            finding("permissions", allowed, &format!("grant the Role in {GUIDE}")),
            finding(
                "faults on pods",
                safe.map(|()| "none would lose data or reach beyond a pod".into()),
                "see the error",
            ),
        ];
        if let Some(first) = pods.iter().find(|it| missing.is_empty() && it.pod.is_alive()) {
            let admitted = sidecars.try_on(&kubectl, &first.pod, &first.server.container).await;
            let remedy = format!(
                "most faults need NET_ADMIN or SYS_PTRACE, which only the Pod Security level `privileged` allows; \
                 `delete-pod` and `connections` work at every level (see {GUIDE})"
            );
            findings.push(finding(
                "sidecars",
                admitted.map(|()| "the namespace admits them".into()),
                &remedy,
            ));
        }
        Ok(findings)
    });
    examined.unwrap_or_else(|why| vec![finding("pods", Err(why), "see the error")])
}

async fn missing_permissions(kubectl: &Kubectl, deletes: bool) -> Result<Vec<String>, Cause> {
    let always =
        [("get", ""), ("watch", ""), ("create", "exec"), ("get", "log"), ("update", "ephemeralcontainers")];
    let ask = async |(verb, subresource): (&str, &str)| {
        let resource = format!("pods/{subresource}");
        let is_allowed = kubectl.may(verb, subresource).await?;
        Ok::<_, Cause>((!is_allowed).then(|| format!("{verb} {}", resource.trim_end_matches('/'))))
    };
    let asked = always.into_iter().chain(deletes.then_some(("delete", "")));
    Ok(try_join_all(asked.map(ask)).await?.into_iter().flatten().collect())
}

/// An error unless these trials can start.
pub(crate) fn check(plans: &[TrialSpec]) -> Result<(), String> {
    match examine(plans).into_iter().find(|finding| !finding.ok) {
        None => Ok(()),
        Some(Finding { why, remedy, .. }) if remedy == "see the error" => Err(why),
        Some(Finding { why, remedy, .. }) => Err(format!("{why}; {remedy}")),
    }
}
