//! Aims a crash point at the point that it has reached, which another run would otherwise choose anew.

use elenchus_core::crash_point::{CrashPoint, PointName};
use elenchus_core::fault::{Fault, FaultAction, Target};
use elenchus_core::fault_log::{Noted, Span};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_host::machines::check_pattern;
use std::collections::BTreeMap;

/// Each instance on which this fault has reached a point, with that point. Healing records them.
pub(super) fn of<'n>(span: &Span, notes: &'n [Noted]) -> Vec<(&'n str, &'n str)> {
    let Some(((from, _), (to, _))) = span.heal.zip(span.healed) else { return Vec::new() };
    let own = notes.iter().filter(|note| note.is(NoteKind::CrashPoints) && (from..to).contains(&note.index));
    own.filter_map(|note| note.field("node").zip(note.field("reached"))).collect()
}

/// One fault for each point that an instance has `reached`. Any other fault, and one that has reached none, stays as it is.
pub(super) fn pinned(fault: Fault, reached: &[(&str, &str)]) -> Vec<Fault> {
    let Some(mode) = fault.mode::<CrashPoint>() else { return vec![fault] };
    let mut instances: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for (instance, point) in reached {
        instances.entry(point).or_default().push(NodeId::new(instance));
    }
    let pin = |(point, mut nodes): (&str, Vec<NodeId>)| {
        let PointName { is_after, operation, path } = PointName::parse(point)?;
        // These would be wildcards in a pattern.
        if path.contains(['[', '\\']) || check_pattern(path).is_err() {
            return None;
        }
        let mut mode = CrashPoint::anywhere(mode.action);
        *(if is_after { &mut mode.after } else { &mut mode.before }) = Some(operation);
        nodes.sort();
        let mut pinned = Fault::from(FaultAction::CrashPoint { nodes: Target::Nodes(nodes), mode });
        pinned.files = Some(path.into());
        Some(pinned)
    };
    match instances.into_iter().map(pin).collect::<Option<Vec<Fault>>>() {
        Some(faults) if !faults.is_empty() => faults,
        _ => vec![fault],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::crash_point::Action;
    use elenchus_nemeses::describe;

    #[test]
    fn each_reached_point_becomes_a_fault_of_its_own() {
        let mode = CrashPoint { within_ms: Some(900), ..CrashPoint::anywhere(Action::Kill) };
        let fault = Fault::from(FaultAction::CrashPoint { nodes: Target::Nodes(NodeId::numbered(4)), mode });
        let reached = [("n3", "after create log.*"), ("n2", "before sync db"), ("n1", "after create log.*")];
        let faults = Vec::from_iter(pinned(fault.clone(), &reached).iter().map(describe));
        assert_eq!(faults, ["n1, n3, kill after create (log.*)", "n2, kill before sync (db)"]);
        for reached in [&[][..], &[("n1", "before sync a[b")]] {
            assert_eq!(pinned(fault.clone(), reached), std::slice::from_ref(&fault));
        }
    }
}
