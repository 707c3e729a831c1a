//! Records in the history where the replicas of each range are. Traces have this too, but without times.

use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::trace::{Line, Node, name};
use elenchus_core::world::Note;

/// The note for a line in which `node` starts its replica of a range or changes its configuration.
pub(super) fn of(nodes: &[NodeId], node: &NodeId, line: &Line) -> Option<Note> {
    let range =
        line.group.filter(|_| line.name == name::INIT_STATE || line.name == name::APPLY_CONF_CHANGE)?;
    let names = |voters: &[Node]| {
        let members = (1..).zip(nodes).filter(|(number, _)| voters.contains(&Node::Number(*number)));
        members.map(|(_, node)| node.as_str()).collect::<Vec<_>>().join(", ")
    };
    let mut fields = vec![("node", node.to_string()), ("range", range.to_string())];
    fields.extend(line.boot.map(|boot| ("boot", boot.to_string())));
    if let Some(config) = &line.config {
        fields.extend([("voters", names(&config.voters)), ("outgoing", names(&config.outgoing))]);
    }
    Some(NoteKind::Replica.with(fields))
}
