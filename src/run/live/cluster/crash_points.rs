//! Records which crash points the nodes have, and at which ones faults hit.

use super::LiveCluster;
use elenchus_core::crash_point::{Action, CrashPoint, PointName};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use std::cell::RefCell;

/// The points at which a fault has hit in this trial, each with its action.
#[derive(Default)]
pub(super) struct TriedPoints(RefCell<Vec<(String, Action)>>);

impl TriedPoints {
    /// The same mode, which no longer prefers a point that it has hit on any node.
    pub fn aim_at_others(&self, mut point: CrashPoint) -> CrashPoint {
        for (tried, _) in self.0.borrow().iter().filter(|(_, action)| *action == point.action) {
            point.prefer.retain(|preferred| PointName::parse(preferred) != PointName::parse(tried));
        }
        point
    }
}

impl LiveCluster {
    pub(super) fn record_points(&self, instance: &NodeId, reached: Option<&String>, learnt: &[String]) {
        if reached.is_none() && learnt.is_empty() {
            return;
        }
        let mut fields = vec![("node", instance.to_string()), ("learnt", learnt.join("\n"))];
        fields.extend(reached.map(|point| ("reached", point.clone())));
        if let Some((point, action)) = reached.zip(self.processes.armed_action(instance)) {
            fields.push(("action", action.to_string()));
            self.tried_points.0.borrow_mut().push((point.clone(), action));
        }
        self.notes.add(NoteKind::CrashPoints.with(fields));
    }
}
