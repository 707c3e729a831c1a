//! The faults that a campaign defines by command, and whether its cluster can run them.

use super::placement::Placement;
use super::{Impossible, faults};
use crate::plan::{ChosenFaults, CommandFault};
use crate::settings::Campaign;
use elenchus_nemeses::{FaultKind, NemesisOptions};
use elenchus_systems::described::description::{ClusterDescription, Secret};
use std::collections::BTreeMap;

/// The definitions of the command faults that a trial draws or schedules.
pub(super) fn used(
    campaign: &Campaign,
    placement: &Placement<'_>,
    chosen: ChosenFaults<'_>,
    options: &NemesisOptions,
) -> Result<BTreeMap<String, CommandFault>, Impossible> {
    let mut used = BTreeMap::new();
    for (kind, table) in &campaign.nemesis_options {
        let (Some(fault), Some(cluster)) = (&table.command, placement.cluster()) else { continue };
        if !chosen.has(kind) {
            if table.is_unused {
                let what = format!(
                    "[nemesis.{kind}] would be ignored: add it to `faults` or --nemesis, or schedule it"
                );
                return Err(Impossible { key: "nemesis", what, at: table.place("inject") });
            }
            continue;
        }
        let refuse = |(key, why): (&str, String)| Impossible {
            key: "nemesis",
            what: format!("{kind}: {key}: {why}"),
            at: table.place(key),
        };
        for role in roles(chosen, options, kind) {
            check(fault, cluster, role).map_err(refuse)?;
        }
        if fault.restart && cluster.has_containers() {
            return Err(refuse((
                "restart",
                "commands run inside the container, so it must be running".into(),
            )));
        }
        if fault.restart {
            faults::check_kills(campaign, placement).map_err(|why| refuse(("restart", why)))?;
        }
        used.insert(kind.to_string(), fault.clone());
    }
    Ok(used)
}

/// The roles for which the commands of this kind run; `None` in a cluster without roles.
fn roles<'p>(
    chosen: ChosenFaults<'p>,
    options: &'p NemesisOptions,
    kind: &FaultKind,
) -> Vec<Option<&'p str>> {
    let drawn = options.of(kind).roles.iter();
    let written = chosen.schedule.iter().map(|timed| &timed.fault).chain(chosen.of_scenarios());
    let written = written.filter(|fault| fault.name() == kind.as_str());
    let roles = drawn.chain(written.flat_map(|fault| &fault.roles));
    let roles: Vec<Option<&str>> = roles.map(|role| Some(role.as_str())).collect();
    if roles.is_empty() { vec![None] } else { roles }
}

/// An error has the key that is wrong.
fn check(
    fault: &CommandFault,
    cluster: &ClusterDescription,
    role: Option<&str>,
) -> Result<(), (&'static str, String)> {
    let parse = |text: &str| cluster.role_template(role, text);
    for (key, command) in fault.commands() {
        command.check(&[], parse).map_err(|why| (key, why))?;
    }
    for (name, value) in &fault.env {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let checked = match value {
            _ if name.is_empty() || !name.chars().all(is_plain) => {
                Err("the name may only contain letters, digits and _".into())
            }
            Secret::Plain(text) => parse(text).map(drop).map_err(|error| error.to_string()),
            Secret::Env { env } => {
                std::env::var(env).map(drop).map_err(|_| format!("the environment variable {env} is not set"))
            }
        };
        checked.map_err(|why| ("env", format!("{name}: {why}")))?;
    }
    Ok(())
}
