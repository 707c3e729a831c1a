//! Says how many of the nodes' crash points were covered.

use elenchus_core::fault_log;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;

/// The figure that has each point, and whether a fault hit there.
pub(crate) const FIGURE: &str = "crash_points";

/// Each crash point that the nodes have learnt, and whether a fault hit there.
pub(super) fn of(history: &History) -> BTreeMap<String, bool> {
    let mut points: BTreeMap<String, bool> = BTreeMap::new();
    for note in fault_log::notes(history).iter().filter(|note| note.is(NoteKind::CrashPoints)) {
        let instance = NodeId::new(note.field("node").unwrap_or_default());
        let role = instance.role().map(|role| format!("{role}: ")).unwrap_or_default();
        for (field, is_hit) in [("learnt", false), ("reached", true)] {
            for point in note.field(field).unwrap_or_default().lines() {
                *points.entry(format!("{role}{point}")).or_default() |= is_hit;
            }
        }
    }
    points
}

/// How many of these points were hit at least once; `None` if there are none.
pub(crate) fn coverage<'p>(points: impl Iterator<Item = (&'p String, &'p bool)>) -> Option<String> {
    let mut distinct: BTreeMap<&String, bool> = BTreeMap::new();
    points.for_each(|(point, is_hit)| *distinct.entry(point).or_default() |= is_hit);
    let hit = distinct.values().filter(|is_hit| **is_hit).count();
    (!distinct.is_empty()).then(|| format!("crash points covered: {hit} of {}", distinct.len()))
}
