//! Says how many of the nodes' crash points were covered.

use elenchus_core::crash_point::{Action, CrashPoint, PointName};
use elenchus_core::fault_log;
use elenchus_core::figure::Figure;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The figure that has each point, and whether a fault hit there.
pub(crate) const FIGURE: &str = "crash_points";
/// What the faults did at each point where one hit.
pub(crate) const ACTIONS: Figure<Actions> = Figure::new("crash_point_actions");

pub(crate) type Actions = BTreeMap<String, BTreeSet<Action>>;

/// Each crash point that the nodes have learnt, and whether a fault hit there; and what those faults did.
pub(super) fn of(history: &History) -> (BTreeMap<String, bool>, Actions) {
    let mut points: BTreeMap<String, bool> = BTreeMap::new();
    let mut actions = Actions::new();
    for note in fault_log::notes(history).iter().filter(|note| note.is(NoteKind::CrashPoints)) {
        let instance = NodeId::new(note.field("node").unwrap_or_default());
        let role = instance.role().map(|role| format!("{role}: ")).unwrap_or_default();
        for (field, is_hit) in [("learnt", false), ("reached", true)] {
            for point in note.field(field).unwrap_or_default().lines() {
                *points.entry(format!("{role}{point}")).or_default() |= is_hit;
            }
        }
        if let Some((point, action)) = note.field("reached").zip(note.field("action").and_then(Action::named))
        {
            actions.entry(format!("{role}{point}")).or_default().insert(action);
        }
    }
    (points, actions)
}

/// How many of these points were hit at least once; `None` if there are none.
pub(crate) fn coverage<'p>(points: impl Iterator<Item = (&'p String, &'p bool)>) -> Option<String> {
    let mut distinct: BTreeMap<&String, bool> = BTreeMap::new();
    points.for_each(|(point, is_hit)| *distinct.entry(point).or_default() |= is_hit);
    let hit = distinct.values().filter(|is_hit| **is_hit).count();
    (!distinct.is_empty()).then(|| format!("crash points covered: {hit} of {}", distinct.len()))
}

/// A clause that names the points that the faults preferred, and that no node passed: perhaps they are mistyped.
pub(super) fn never_passed(history: &History, points: &BTreeMap<String, bool>) -> Option<String> {
    let modes = fault_log::spans(history).into_iter().filter_map(|span| span.target?.mode::<CrashPoint>());
    let mut missing = BTreeSet::from_iter(modes.flat_map(|mode| mode.prefer));
    missing.retain(|name| points.keys().all(|known| PointName::parse(known) != PointName::parse(name)));
    let first = missing.first()?;
    Some(match missing.len() {
        1 => format!("no node passed the preferred point `{first}`"),
        count => format!("no node passed {count} of the preferred points, such as `{first}`"),
    })
}
