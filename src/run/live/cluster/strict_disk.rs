//! Records what the nodes' strict disks have lost, and what any disk may have lost because it cannot see every sync.

use super::LiveCluster;
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::local::disk::undone::{OnExt4, Undone};
use elenchus_host::machines::{NodeAction, NodeEffect};

/// The field of a loss that the node may have prevented by calls which the disk could not see.
pub(crate) const UNSEEN_CALLS: &str = "unseen-calls";

impl LiveCluster {
    /// Adds a note for each operation that was lost since the last call.
    pub(super) async fn record_undone(&self, instance: &NodeId) -> Result<(), Cause> {
        let effect = self.machines.act(instance, NodeAction::TakeUndone).await?;
        let NodeEffect::Undone(undone) = effect else {
            return Err("the disk did not say what it has lost".into());
        };
        for Undone { operation, on_ext4 } in undone.into_iter().rev() {
            let mut fields = vec![
                ("node", instance.to_string()),
                ("lost", operation),
                ("ext4", on_ext4.describe().into()),
            ];
            if on_ext4 == OnExt4::Unknown {
                fields.push((UNSEEN_CALLS, "sync, syncfs".into()));
            }
            self.notes.add(NoteKind::StrictDisk.with(fields));
        }
        Ok(())
    }
}
