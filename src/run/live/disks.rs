//! Which data directories the faults of a plan need, and whether these need a simulated disk.

use crate::plan::TrialSpec;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_host::local::IsolationMode;
use elenchus_host::machines::{DataFolder, Disks};
use elenchus_nemeses::FaultName;

/// The data directories of a planned trial; none if no fault needs them.
pub(in crate::run) fn data_folders(
    plan: &TrialSpec,
    system: &dyn System,
) -> Result<Vec<(NodeId, DataFolder)>, String> {
    let ails = plan.needs_disks();
    let is_damaged = plan.has_fault(FaultName::Damage);
    let folder = |(nth, node): (u64, &NodeId)| {
        let path = system.data(node);
        let path = path.ok_or_else(|| format!("the data directory of {node} is unknown"))?;
        let seed = plan.seed.stream("harm").nth(nth);
        Ok((node.clone(), DataFolder { path, ails, strictness: plan.strict_disk, is_damaged, seed }))
    };
    (0..).zip(&plan.instances()).filter(|_| ails || is_damaged).map(folder).collect()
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
