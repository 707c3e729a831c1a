//! Whether every final operation succeeded for every key on every node.
//!
//! The final phase has a time limit. A checker program that relies on final reads could pass a
//! trial in which some are missing.

use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::fault_log;
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeSet;

const NAME: &str = "final-operations";

/// Gives `unknown` if a final operation is missing.
#[derive(Clone)]
pub(super) struct FinalCheck {
    pub functions: BTreeSet<&'static str>,
    pub nodes: Vec<NodeId>,
    pub concurrency: u32,
}

impl Checker for FinalCheck {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let phase = fault_log::notes(history).into_iter().find(fault_log::Noted::begins_final_phase);
        let nodes = &self.nodes[..self.nodes.len().min(self.concurrency as usize)];
        let Some(phase) = phase.filter(|_| !nodes.is_empty()) else {
            return Ok(Verdict::new(NAME, Validity::Unknown, "the trial ended before its final operations"));
        };
        let succeeded: BTreeSet<_> = history
            .events()
            .filter(|event| event.index > phase.index && event.kind == Kind::Ok)
            .map(|event| (event.f, event.key, (event.process.0 % self.concurrency) as usize % nodes.len()))
            .collect();
        let keys = history.keys();
        let mut missing = self
            .functions
            .iter()
            .flat_map(|f| keys.iter().flat_map(move |key| (0..nodes.len()).map(move |node| (*f, key, node))))
            .filter(|(f, key, node)| !succeeded.contains(&(*f, Some(*key), *node)));
        let all = self.functions.len() * keys.len() * nodes.len();
        Ok(match missing.next() {
            None => Verdict::new(NAME, Validity::Valid, format!("{all} of {all} final operations succeeded")),
            Some((f, key, node)) => {
                let (count, node) = (missing.count() + 1, &nodes[node]);
                let why = format!(
                    "{count} of {all} final operations did not succeed in time, such as `{f}` of key \
                     {key} on {node}"
                );
                Verdict::new(NAME, Validity::Unknown, why)
            }
        })
    }
}
