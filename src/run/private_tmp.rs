//! `private-tmp`: gives the processes of an instance, and the commands for it, the same `/tmp`.

use crate::plan::TrialSpec;
use crate::plan::hosts::settings;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_core::system::System;
use elenchus_host::local::PrivateTmp;
use elenchus_host::ssh::{FOLDER, Helper};
use elenchus_systems::described::Placement;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The private `/tmp` of each instance that has one.
pub(super) fn of_instances(plan: &TrialSpec, system: &dyn System) -> BTreeMap<NodeId, PrivateTmp> {
    let Some(description) = &plan.cluster else { return BTreeMap::new() };
    let private = plan.instances().into_iter().filter(|instance| description.has_private_tmp(instance));
    let with_tmp = |instance| {
        let tmp = of(plan, &instance, &system.spawn(&instance).cwd?)?;
        Some((instance, tmp))
    };
    private.filter_map(with_tmp).collect_map()
}

/// The same placement, with a host whose commands see the instance's `/tmp`. `program` is the path
/// of Elenchus on that host.
pub(super) fn apply(plan: &TrialSpec, placement: Placement, program: &str) -> Placement {
    match of(plan, &placement.node, &placement.folder) {
        Some(tmp) => Placement { host: tmp.wrap(placement.host, program), ..placement },
        None => placement,
    }
}

/// The words before a journaled command of each instance that has a private `/tmp`. Without them,
/// `elenchus heal` would run the command on the files in the machine's own `/tmp`.
pub(super) fn journal_prefixes(
    plan: &TrialSpec,
    system: &dyn System,
) -> Result<BTreeMap<NodeId, Vec<String>>, String> {
    let private = of_instances(plan, system);
    let Some(description) = plan.cluster.as_ref().filter(|_| !private.is_empty()) else {
        return Ok(BTreeMap::new());
    };
    let program = if plan.testbed().can().ssh {
        let ssh = description.ssh.as_ref().map(settings).unwrap_or_default();
        Helper::new(ssh.folder.as_deref().unwrap_or(FOLDER)).map_err(|error| error.to_string())?.path
    } else {
        let program = std::env::current_exe()
            .map_err(|error| format!("cannot find this program's executable: {error}"))?;
        program.to_string_lossy().into_owned()
    };
    Ok(private.into_iter().map(|(instance, tmp)| (instance, tmp.prefix(&program))).collect_map())
}

fn of(plan: &TrialSpec, instance: &NodeId, working_directory: &Path) -> Option<PrivateTmp> {
    let (directory, mut keep) = plan.cluster.as_ref()?.private_tmp_of(instance, working_directory)?;
    keep.extend(plan.requires.iter().map(PathBuf::from));
    keep.retain(|path| path.is_absolute());
    Some(PrivateTmp { directory, keep })
}
