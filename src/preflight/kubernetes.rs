//! Selects the pods of a campaign, and asks whether their cluster allows its trials.

use crate::plan::TrialSpec;
use crate::run::compose::block_on;
use crate::run::finding::{Finding, SEE_THE_ERROR};
use crate::run::kubernetes::{GUIDE, check_pods, kubectl, list, sidecars};
use elenchus_core::outcome::Cause;
use elenchus_host::kubernetes::Kubectl;
use elenchus_systems::described::description::{ClusterDescription, RoleNodes};
use futures_util::future::try_join_all;

/// Makes the pods that a description selects its nodes. A mistake in the description is left to the planner.
pub(crate) fn select(description: &mut ClusterDescription) -> Result<(), Cause> {
    let Some(settings) = description.kubernetes.clone() else { return Ok(()) };
    if description.check().is_err() {
        return Ok(());
    }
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

/// What these trials of one cluster need from it. It changes nothing.
pub(crate) fn examine(plans: &[TrialSpec]) -> Vec<Finding> {
    let Some(settings) = plans.first().and_then(|plan| plan.cluster.as_ref()?.kubernetes.as_ref()) else {
        return Vec::new();
    };
    let kubectl = kubectl(settings);
    let sidecars = sidecars(settings, plans);
    let finding = |what: &str, result: Result<String, Cause>, remedy: &str| match result {
        Ok(how) => Finding::yes(what, how).needed(),
        Err(why) => Finding::missing(what, why.to_string(), remedy),
    };
    let examined = block_on(async {
        let pods = list(settings).await?;
        let missing = missing_permissions(&kubectl, plans).await?;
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
                SEE_THE_ERROR,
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
    examined.unwrap_or_else(|why| vec![finding("pods", Err(why), SEE_THE_ERROR)])
}

async fn missing_permissions(kubectl: &Kubectl, plans: &[TrialSpec]) -> Result<Vec<String>, Cause> {
    let always =
        [("get", ""), ("watch", ""), ("create", "exec"), ("get", "log"), ("update", "ephemeralcontainers")];
    let ask = async |(verb, subresource): (&str, &str)| {
        let resource = format!("pods/{subresource}");
        let is_allowed = kubectl.may(verb, subresource).await?;
        Ok::<_, Cause>((!is_allowed).then(|| format!("{verb} {}", resource.trim_end_matches('/'))))
    };
    let to_delete = plans.iter().any(TrialSpec::replaces_pods).then_some(("delete", ""));
    let to_upgrade = plans.iter().any(TrialSpec::has_upgrade).then_some(("patch", ""));
    let asked = always.into_iter().chain(to_delete).chain(to_upgrade);
    Ok(try_join_all(asked.map(ask)).await?.into_iter().flatten().collect())
}

/// An error unless these trials can start.
pub(crate) fn check(plans: &[TrialSpec]) -> Result<(), String> {
    match examine(plans).into_iter().find(|finding| !finding.ok) {
        None => Ok(()),
        Some(Finding { why, remedy, .. }) if remedy == SEE_THE_ERROR => Err(why),
        Some(Finding { why, remedy, .. }) => Err(format!("{why}; {remedy}")),
    }
}
