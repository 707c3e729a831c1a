//! Finds the node of each operation of a counterexample, for the terminal and the report.

use elenchus_core::history::History;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_core::verdict::{Exhibit, Verdict};
use serde_json::{Map, Value as Json};
use std::path::Path;

/// The nodes by the positions of their calls: from the field `node` of an operation, or else by its slot. Process `p`
/// has the slot `p mod slots`, and slot `i` uses node `i mod nodes`.
pub(super) fn of(verdict: &Verdict, history: &History, slots: u32, nodes: &[NodeId]) -> Map<String, Json> {
    let node = |exhibit: &Exhibit| {
        let call = Some(exhibit.call).filter(|call| (*call as usize) < history.len())?;
        let fields =
            [Some(call), history.partner(call)].into_iter().flatten().flat_map(|at| history.event(at).extra);
        let stated = fields
            .filter(|(name, value)| &**name == "node" && !value.is_nil())
            .map(|(_, value)| value)
            .next();
        let stated = stated.map(|node| node.as_text().map_or_else(|| node.to_string(), str::to_owned));
        let slot = exhibit.process.checked_rem(slots).filter(|_| !history.event(call).process.is_nemesis());
        let node = stated.or_else(|| Some(nodes[(slot? as usize).checked_rem(nodes.len())?].to_string()))?;
        Some((call.to_string(), Json::from(node)))
    };
    let shown =
        verdict.anomalies.iter().flat_map(|anomaly| anomaly.operations.iter().chain(&anomaly.context));
    shown.filter_map(node).collect_map()
}

/// The same calls with the servers that the SQL clients of the trial in `folder` chose for them.
pub(super) fn routed(mut nodes: Map<String, Json>, history: &History, folder: &Path) -> Map<String, Json> {
    if nodes.is_empty() {
        return nodes;
    }
    let calls: Vec<_> = nodes.keys().flat_map(|call| call.parse()).collect();
    for (node, sent) in nodes.values_mut().zip(elenchus_report::sql::log::requests(folder, history, &calls)) {
        *node = sent.node.as_deref().unwrap_or("an unknown node").into();
    }
    nodes
}
