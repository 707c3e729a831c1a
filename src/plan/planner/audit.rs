//! How strict a trial's audit is, which nodes it restarts, and which findings are accepted.

use super::fault_plan::FaultPlan;
use super::load::Load;
use super::placement::Placement;
use super::{Impossible, impossible};
use crate::files::logs::Pattern;
use crate::plan::{AuditSpec, Members, Testbed, kinds_with};
use crate::settings::Campaign;
use elenchus_core::fault::Target;
use elenchus_core::fault_traits::Trait;
use elenchus_core::process::NodeId;

/// The audit of a trial, unless it has none.
pub(super) fn spec(
    campaign: &Campaign,
    placement: &Placement<'_>,
    load: &Load,
    faults: &FaultPlan,
) -> Result<Option<AuditSpec>, Impossible> {
    let members = placement.members();
    check_table(placement).map_err(|why| impossible("cluster", format!("audit.{why}")))?;
    let has_servers =
        !matches!(placement.testbed, Testbed::Memory | Testbed::Simulation | Testbed::Maelstrom);
    if !has_servers && campaign.audit == Some(true) {
        return Err(impossible("audit", "only live servers can be audited: remove this option"));
    }
    let has_audit = has_servers && campaign.audit != Some(false);
    if !campaign.final_restart.is_empty() && campaign.final_restart != ["none"] {
        let possible = match has_audit {
            false => Err("this trial has no audit: remove this option".into()),
            true if placement.testbed.can().shared => {
                Err("the audit never restarts a cluster that was already running: remove this option".into())
            }
            true => super::faults::check_kills(campaign, placement),
        };
        possible.map_err(|why| impossible("final-restart", why))?;
    }
    if !has_audit {
        return Ok(None);
    }
    let has_audited_fault =
        kinds_with(Trait::Audited, &faults.commands).any(|kind| faults.chosen().has(&kind));
    let strict = campaign.audit.unwrap_or(members.audit_table().is_some() || has_audited_fault);
    let restart = if !campaign.final_restart.is_empty() {
        named(members, &campaign.final_restart).map_err(|why| impossible("final-restart", why))?
    } else if strict && !placement.testbed.can().shared && load.application.is_none() {
        // A campaign that has not asked for the audit gets no kills beyond its own.
        members.instances().into_iter().filter(|instance| may_be_killed(faults, instance)).collect()
    } else {
        Vec::new()
    };
    Ok(Some(AuditSpec {
        strict,
        strict_exits: strict && campaign.on_crash.is_none(),
        compare: campaign.converges(),
        restart,
    }))
}

/// The instances that `final-restart` lists.
fn named(members: Members<'_>, names: &[String]) -> Result<Vec<NodeId>, String> {
    if names == ["none"] {
        return Ok(Vec::new());
    }
    let is_meant = |instance: &NodeId, name: &str| {
        ["all", instance.as_str(), instance.node().as_str()].contains(&name) || instance.role() == Some(name)
    };
    let mut instances = members.instances();
    if let Some(name) = names.iter().find(|name| !instances.iter().any(|it| is_meant(it, name))) {
        return Err(format!(
            "there is no node or role `{name}`: list nodes or roles, or only `all` or `none`"
        ));
    }
    instances.retain(|instance| names.iter().any(|name| is_meant(instance, name)));
    Ok(instances)
}

/// Whether the campaign's own faults show that this instance is meant to survive a restart. A schedule shows that only
/// of the nodes that it names: another one may have the only copy of the data in its memory.
fn may_be_killed(faults: &FaultPlan, instance: &NodeId) -> bool {
    let has_role =
        |roles: &[String]| roles.is_empty() || roles.iter().any(|role| instance.role() == Some(role));
    let mut drawn = faults.kinds.iter().filter(|kind| Trait::KeepsData.is_of(kind.as_str()));
    let mut scheduled =
        faults.schedule.iter().map(|it| &it.fault).filter(|it| Trait::KeepsData.is_of(it.name()));
    let is_named = |target: &Target| matches!(target, Target::Nodes(nodes) if nodes.contains(instance) || nodes.contains(&instance.node()));
    drawn.any(|kind| has_role(&faults.options.of(kind).roles))
        || scheduled.any(|fault| has_role(&fault.roles) && fault.nodes().is_some_and(is_named))
}

/// An error begins with the key of `[cluster.audit]` that is wrong.
fn check_table(placement: &Placement<'_>) -> Result<(), String> {
    let members = placement.members();
    let (Some(cluster), Some(table)) = (members.cluster, members.audit_table()) else { return Ok(()) };
    let instances = members.audited_instances();
    let first = instances.first().ok_or("role: no node has this role")?;
    let role = if members.has_roles() { first.role() } else { None };
    for (key, command) in
        [("digest", &table.digest), ("members", &table.members), ("data-check", &table.data_check)]
    {
        let Some(command) = command else { continue };
        command
            .check(&[], |text| cluster.role_template(role, text))
            .map_err(|why| format!("{key}: {why}"))?;
    }
    if table.data_check.is_some() && !placement.testbed.manages_servers() {
        return Err(
            "data-check: it runs beside a stopped node, which needs local nodes, SSH hosts or Docker: remove it"
                .into(),
        );
    }
    if table.timeout.is_some_and(|timeout| timeout.0.is_zero()) {
        return Err("timeout: must be greater than 0".into());
    }
    for pattern in &table.expected_exits {
        Pattern::check(pattern).map_err(|why| format!("expected-exits: {why}"))?;
    }
    Ok(())
}

/// The signatures that the campaign accepts. The name of a checker alone would accept new findings too.
pub(super) fn accepted(campaign: &Campaign) -> Result<Vec<String>, Impossible> {
    let is_signature = |text: &&String| {
        text.split_once('/').is_some_and(|(checker, class)| !checker.is_empty() && !class.is_empty())
            && !text.contains('*')
    };
    match campaign.accept.iter().find(|text| !is_signature(text)) {
        Some(text) => Err(impossible(
            "accept",
            format!(
                "`{text}` is not a signature: copy a finding's whole signature, such as `crashes/panic-1a2b3c4d`"
            ),
        )),
        None => Ok(campaign.accept.clone()),
    }
}
