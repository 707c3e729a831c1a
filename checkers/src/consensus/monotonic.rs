//! Between two restarts, the term and the commit index of a node never decrease, and a node commits no index
//! beyond its log.
//!
//! Decreases are checked only after a start in the trace: without it, a restart looks the same.

use crate::consensus::node_state::{LineContext, Location};
use crate::consensus::violation::{Details, Violations};

#[derive(Debug, Default)]
pub(super) struct Monotonic {
    /// The previous line of each node.
    before: Vec<Option<Location>>,
}

impl Monotonic {
    /// A line repeats the state of its node.
    pub fn repeat(&mut self, location: Location) {
        self.before[location.node] = Some(location);
    }

    pub fn observe(&mut self, context: &LineContext<'_>, violations: &mut Violations) {
        if self.before.len() <= context.node {
            self.before.resize(context.node + 1, None);
        }
        let before = self.before[context.node].replace(context.location).unwrap_or(context.location);
        let (term, commit) = (context.line.term, context.line.commit);
        let decreased = |before: Option<u64>, now: Option<u64>| {
            before.zip(now).filter(|(before, now)| now < before && context.now.starts > 0)
        };
        let details = |index, events| Details { class: "went-back", node: context.node, term, index, events };
        let (registry, node) = (context.registry, context.node);
        if let Some((was, is)) = decreased(context.before.term, term) {
            violations.add(&details(None, [before, context.location]), registry, || {
                let (earlier, now) = (registry.describe(before), registry.describe(context.location));
                format!("{} was in term {was} ({earlier}) and then in term {is} ({now})", registry.name(node))
            });
        }
        if let Some((was, is)) = decreased(context.before.commit, commit) {
            violations.add(&details(Some(was), [before, context.location]), registry, || {
                let (earlier, now) = (registry.describe(before), registry.describe(context.location));
                format!(
                    "{} had committed up to {was} ({earlier}) and then up to {is} ({now})",
                    registry.name(node)
                )
            });
        }
        if let Some((commit, last)) = commit.zip(context.line.log).filter(|(commit, last)| commit > last) {
            violations.add(&details(Some(commit), [before, context.location]), registry, || {
                let now = registry.describe(context.location);
                format!(
                    "{} has committed up to {commit}, but its log ends at {last} ({now})",
                    registry.name(node)
                )
            });
        }
    }
}
