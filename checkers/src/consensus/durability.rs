//! A node acknowledges only durable entries (Ongaro 2014, section 3.8): before it confirms that its log
//! equals the leader's up to an index, a `Persist` line must cover that index.
//!
//! This is checked only after a start in the trace, and if the trace contains what becomes durable.
//! Acknowledgements of an older term are ignored: they have no effect, and their entries may have been
//! overwritten since.

use crate::consensus::node_state::{LineContext, Location};
use crate::consensus::violation::{Details, Violations};
use elenchus_core::trace::name;

#[derive(Debug, Default)]
pub(super) struct Durability {
    /// The last line of each node that says up to where its log is durable.
    last_persist: Vec<Option<Location>>,
    /// The number of acknowledgements that were checked.
    acknowledgements: u64,
}

impl Durability {
    /// The number of acknowledgements that were checked.
    pub(crate) fn acknowledgements(&self) -> u64 {
        self.acknowledgements
    }

    pub fn observe(&mut self, context: &LineContext<'_>, violations: &mut Violations) {
        if self.last_persist.len() <= context.node {
            self.last_persist.resize(context.node + 1, None);
        }
        if matches!(&*context.line.name, name::INIT_STATE | name::PERSIST) {
            self.last_persist[context.node] = Some(context.location);
        }
        let Some((from, to, term, index)) = context.acknowledgement(name::SEND_APPEND_ENTRIES_RESPONSE)
        else {
            return;
        };
        let own = context.registry.lookup(from) == context.node && context.line.term == Some(term);
        let durable = context.now.durable.filter(|_| own && context.now.logs_persists);
        let Some((durable, last_persist)) = durable.zip(self.last_persist[context.node]) else { return };
        self.acknowledgements += 1;
        if index <= durable {
            return;
        }
        let details = Details {
            class: "acknowledged-undurable",
            node: context.node,
            term: Some(term),
            index: Some(index),
            events: [last_persist, context.location],
        };
        violations.add(&details, context.registry, || {
            format!(
                "{} acknowledged entry {index} to node {to} ({}), but its log was durable only up to {durable} ({})",
                context.registry.name(context.node),
                context.registry.describe(context.location),
                context.registry.describe(last_persist)
            )
        });
    }
}
