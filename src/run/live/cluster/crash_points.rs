//! Records which crash points the nodes have, and at which ones faults hit.

use super::LiveCluster;
use elenchus_core::note::NoteKind;

use elenchus_core::process::NodeId;

impl LiveCluster {
    pub(super) fn record_points(&self, instance: &NodeId, reached: Option<&String>, learnt: &[String]) {
        if reached.is_some() || !learnt.is_empty() {
            let mut fields = vec![("node", instance.to_string()), ("learnt", learnt.join("\n"))];
            fields.extend(reached.map(|point| ("reached", point.clone())));
            self.notes.add(NoteKind::CrashPoints.with(fields));
        }
    }
}
