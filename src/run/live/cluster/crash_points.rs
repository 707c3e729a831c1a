//! Records which crash points the nodes have, and at which ones faults hit.

use super::LiveCluster;

use elenchus_core::process::NodeId;
use elenchus_core::world::Note;

/// The kind of the note. It has the fields `node`, `learnt` with one point per line, and `reached` after a hit.
pub(crate) const CRASH_POINTS_NOTE: &str = "crash-points";

impl LiveCluster {
    pub(super) fn record_points(&self, instance: &NodeId, reached: Option<&String>, learnt: &[String]) {
        if reached.is_some() || !learnt.is_empty() {
            let mut fields = vec![("node", instance.to_string()), ("learnt", learnt.join("\n"))];
            fields.extend(reached.map(|point| ("reached", point.clone())));
            self.notes.add(Note { f: CRASH_POINTS_NOTE, fields });
        }
    }
}
