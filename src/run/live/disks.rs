//! Which data directories the faults of a plan need, and whether these need a simulated disk.

use crate::plan::TrialSpec;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_host::local::IsolationMode;
use elenchus_host::machines::{DataFolder, Disks};
use elenchus_nemeses::FaultKind;
use std::path::PathBuf;

/// The data directories of a planned trial; none if no fault needs them.
pub(in crate::run) fn data_folders(
    plan: &TrialSpec,
    system: &dyn System,
) -> Result<Vec<(NodeId, DataFolder)>, String> {
    if !plan.needs_disks() && !plan.has_fault(FaultKind::Damage) {
        return Ok(Vec::new());
    }
    let folder = |(nth, node): (usize, &NodeId)| {
        let path = system.data(node).ok_or_else(|| format!("the data directory of {node} is unknown"))?;
        Ok((node.clone(), data_folder(plan, nth, path)))
    };
    plan.instances().iter().enumerate().map(folder).collect()
}

/// The data directory of the instance at this position.
pub(in crate::run) fn data_folder(plan: &TrialSpec, nth: usize, path: PathBuf) -> DataFolder {
    DataFolder {
        path,
        ails: plan.needs_disks(),
        strictness: plan.strict_disk,
        is_damaged: plan.has_fault(FaultKind::Damage),
        seed: plan.seed.stream("harm").nth(nth as u64),
    }
}

/// Prepares those directories on this machine.
pub(in crate::run) fn local_disks(
    plan: &TrialSpec,
    system: &dyn System,
    means: IsolationMode,
) -> Result<Disks, String> {
    let folders = data_folders(plan, system)?;
    if folders.iter().any(|(_, folder)| folder.ails) && means == IsolationMode::Proxy {
        return Err("power and disk faults need namespaces, which this machine does not allow".into());
    }
    let disks = Disks::default();
    for (node, folder) in &folders {
        disks.add(node, folder).map_err(|error| error.to_string())?;
    }
    Ok(disks)
}
