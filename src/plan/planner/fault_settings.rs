//! The shapes, targets, roles and bounds of the drawn faults, and whether the cluster allows them.

use super::Impossible;
use crate::plan;
use crate::settings::{Campaign, FaultTable};
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use elenchus_host::machines::check_pattern;
use elenchus_nemeses::mix::Aim;
use elenchus_nemeses::target::Reach;
use elenchus_nemeses::{FaultKind, FaultSettings, KindOptions, NemesisOptions};
use elenchus_reference::protocols::Protocol;
use std::fmt::Display;
use std::time::Duration;

/// How long a command without `heal` counts as in force, so that plots show it and operations overlap it.
const ONE_SHOT: Span = Span(Duration::from_millis(500));

pub(super) const SIMULATED_MEMBERSHIP: &str =
    "the simulator chooses its own membership changes: remove the mode";

/// The settings of these kinds, with all their shapes and targets listed.
pub(super) fn options(
    campaign: &Campaign,
    protocol: &Protocol,
    kinds: &[FaultKind],
    nodes: &[NodeId],
) -> Result<NemesisOptions, Impossible> {
    let (mut options, empty) = (NemesisOptions::default(), FaultTable::default());
    for kind in kinds.iter().filter(|kind| **kind != FaultKind::Scenarios) {
        let table = campaign.nemesis_options.get(kind).unwrap_or(&empty);
        let settings = settings(campaign, protocol, kind, table, nodes).map_err(|(key, why)| Impossible {
            key: "nemesis",
            what: format!("{kind}: {key}: {why}"),
            at: table.place(key).or(table.place("inject")),
        })?;
        options.set(kind.clone(), settings);
    }
    Ok(options)
}

/// An error has the key that is wrong.
fn settings(
    campaign: &Campaign,
    protocol: &Protocol,
    kind: &FaultKind,
    table: &FaultTable,
    nodes: &[NodeId],
) -> Result<FaultSettings, (&'static str, String)> {
    let mut settings = table.settings.clone();
    if table.place("roles").is_some() && settings.roles.is_empty() {
        return Err(("roles", "the list is empty: add a role, or remove the key".into()));
    }
    check_roles(campaign, kind, &settings.roles).map_err(|why| ("roles", why))?;
    if table.command.as_ref().is_some_and(|command| command.heal.is_none()) {
        settings.max_duration.get_or_insert(ONE_SHOT);
    }
    let is_by_command = *kind == FaultKind::Clock && campaign.testbed() == plan::Testbed::External;
    let possible = if is_by_command {
        super::control::CLOCK_MODES
    } else if *kind == FaultKind::Upgrade {
        &super::upgrade::modes(campaign)
    } else {
        kind.modes()
    };
    if *kind == FaultKind::Membership && campaign.cluster.is_none() && !settings.modes.is_empty() {
        return Err(("modes", SIMULATED_MEMBERSHIP.into()));
    }
    if table.place("modes").is_some() {
        let modes: Vec<&str> = settings.modes.iter().map(String::as_str).collect();
        check_list(&modes, possible).map_err(|why| ("modes", why))?;
    } else if is_by_command || possible != kind.modes() {
        settings.modes = possible.iter().map(ToString::to_string).collect();
    }
    if let Some(pattern) = &settings.files {
        check_files(campaign, kind, pattern).map_err(|why| ("files", why))?;
    }
    elenchus_nemeses::crash_point::check_names(&settings.prefer).map_err(|why| ("prefer", why))?;
    let roles = campaign.cluster.as_ref().map(|cluster| plan::roles(cluster, nodes)).unwrap_or_default();
    let is_spared = |name: &String| campaign.cluster.iter().any(|it| it.role[name].faults == Some(false));
    if settings.roles.is_empty()
        && *kind != FaultKind::Connections
        && roles.iter().any(|it| is_spared(&it.name))
    {
        let others =
            roles.iter().filter(|role| !is_spared(&role.name) && role.nodes.len() >= kind.nodes_min());
        settings.roles = others.map(|role| role.name.clone()).collect();
        if settings.roles.is_empty() {
            return Err(("roles", "the roles without `faults = false` have too few nodes for it".into()));
        }
    }
    let smallest =
        roles.iter().filter(|role| settings.roles.contains(&role.name)).min_by_key(|role| role.nodes.len());
    if let Some(role) = smallest.filter(|role| role.nodes.len() < kind.nodes_min()) {
        return Err((
            "roles",
            format!("the fault needs {} nodes, but only one runs {}", kind.nodes_min(), role.name),
        ));
    }
    let all = KindOptions::all(kind, smallest.map_or(nodes.len(), |role| role.nodes.len()));
    let knows_leaders = knows_leaders(campaign, protocol, &settings.roles);
    let chosen = match settings.listed() {
        // A command may well be harmful on several nodes at once.
        None if matches!(kind, FaultKind::Command(_)) => {
            KindOptions::Targets(vec![Reach::One, Reach::Primaries])
        }
        None => all,
        Some(chosen) => {
            check_list(&chosen.aims(), &all.aims()).map_err(|why| (chosen.key(), why))?;
            if !knows_leaders && chosen.aims().into_iter().any(Aim::is_at_leaders) {
                let table = leader_table(campaign, &settings.roles);
                let why =
                    format!("there is no leader, or no way to find it: add {table}, or remove `primaries`");
                return Err((chosen.key(), why));
            }
            chosen
        }
    };
    settings.list(if knows_leaders { chosen } else { chosen.without_leaders() });
    Ok(settings)
}

/// Checks the roles that a drawn or written fault aims at.
pub(super) fn check_roles(campaign: &Campaign, kind: &FaultKind, roles: &[String]) -> Result<(), String> {
    let known = campaign.cluster.as_ref().map(|cluster| cluster.role_names()).unwrap_or_default();
    let roles: Vec<&str> = roles.iter().map(String::as_str).collect();
    match kind {
        FaultKind::Command(_) if roles.is_empty() && !known.is_empty() => Err(format!(
            "the cluster has roles, so `roles` in [nemesis.{kind}] must select one or more of {}",
            known.join(", ")
        )),
        _ if roles.is_empty() => Ok(()),
        _ if known.is_empty() => Err("the cluster has no roles: define them in [cluster.role.NAME]".into()),
        FaultKind::Connections if campaign.testbed() != plan::Testbed::Local => {
            Err("here, `connections` affects only the role that clients connect to: remove `roles`".into())
        }
        _ => check_list(&roles, &known),
    }
}

/// Checks the pattern of the files that a fault affects.
pub(super) fn check_files(campaign: &Campaign, kind: &FaultKind, pattern: &str) -> Result<(), String> {
    if !kind.definition().keys.contains(&"files") {
        return Err(format!("only `damage` and `crash-point` take `files`, not `{kind}`"));
    }
    if campaign.testbed().can().virtual_time {
        return Err("simulated nodes have no files to match".into());
    }
    check_pattern(pattern)
}

/// Whether the leader of one of these roles can be found; without roles, any leader.
pub(super) fn knows_leaders(campaign: &Campaign, protocol: &Protocol, roles: &[String]) -> bool {
    match &campaign.cluster {
        None => protocol.has_leader,
        Some(cluster) if roles.is_empty() => cluster.has_leader(None),
        Some(cluster) => roles.iter().any(|role| cluster.has_leader(Some(role))),
    }
}

/// The table that would describe the leader of these roles.
pub(super) fn leader_table(campaign: &Campaign, roles: &[String]) -> String {
    match campaign.cluster.as_ref().is_some_and(|cluster| !cluster.role_names().is_empty()) {
        true => format!("[cluster.role.{}.leader]", roles.first().map_or("NAME", String::as_str)),
        false => "[cluster.leader]".into(),
    }
}

/// Checks that each word is known and named once.
fn check_list<T: PartialEq + Display>(asked: &[T], known: &[T]) -> Result<(), String> {
    let expected = known.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    if asked.is_empty() {
        return Err(format!("the list is empty: choose from {expected}, or remove the key to allow all"));
    }
    for (number, word) in asked.iter().enumerate() {
        if !known.contains(word) {
            return Err(format!("`{word}` is not possible here: expected one of {expected}"));
        }
        if asked[..number].contains(word) {
            return Err(format!("`{word}` is listed twice"));
        }
    }
    Ok(())
}
