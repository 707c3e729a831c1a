//! Collects violated invariants, each with the two events that contradict each other.

use crate::consensus::node_state::{LineContext, Location, NodeId, Registry};
use serde::Serialize;
use std::collections::BTreeMap;

/// The number of violations of one class that are kept; the others are counted. The first of each class is always
/// kept, so this changes neither the verdict nor its class.
const KEPT_MAX: u64 = 8;

/// The classes, the most severe first.
pub const CLASSES: [&str; 31] = [
    "two-leaders",
    "two-values-chosen",
    "requests-differ",
    "certificate-without-quorum",
    "ranges-overlap",
    "transaction-not-atomic",
    "ignored-newest-version",
    "read-missed-write",
    "lost-write",
    "orders-differ",
    "transactions-differ",
    "primary-lacks-delivered",
    "ballot-with-two-values",
    "ignored-accepted-value",
    "ballots-counted-together",
    "broke-promise",
    "state-machines-differ",
    "committed-entries-differ",
    "leader-lacks-committed",
    "logs-do-not-match",
    "leader-rewrote-log",
    "voted-twice",
    "forgot-term",
    "forgot-vote",
    "forgot-entries",
    "acknowledged-undurable",
    "committed-without-quorum",
    "committed-old-term",
    "elected-without-quorum",
    "quorums-disjoint",
    "went-back",
];

/// One violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// A stable name, one of [`CLASSES`].
    pub class: &'static str,
    /// The node whose line shows it.
    pub node: String,
    /// The term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The index in the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// A sentence that says what contradicts what, and where both lines are.
    pub sentence: String,
    /// The locations of the two lines that contradict each other.
    pub events: [Event; 2],
}

/// The location of a line that is evidence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Event {
    /// The node that wrote the line.
    pub node: String,
    /// The file, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line in the file, or without a file among the lines of the node; from 1.
    pub line: u64,
}

impl Event {
    /// The line at this location.
    fn at(location: Location, registry: &Registry) -> Event {
        let file = registry.file_of(location).map(str::to_owned);
        Event { node: registry.node(location.node).to_string(), file, line: location.line }
    }
}

/// The violations found by all invariants.
#[derive(Debug, Default)]
pub(super) struct Violations {
    pub kept: Vec<Violation>,
    /// The number of violations of each class.
    pub counts: BTreeMap<&'static str, u64>,
}

/// The details of a violation, except its sentence.
pub(super) struct Details {
    pub class: &'static str,
    pub node: NodeId,
    pub term: Option<u64>,
    pub index: Option<u64>,
    pub events: [Location; 2],
}

impl Details {
    /// A violation by the present line, which contradicts the one at `other`.
    pub fn of(class: &'static str, context: &LineContext<'_>, other: Location) -> Details {
        let (term, index) = (context.line.term, context.line.index);
        Details { class, node: context.node, term, index, events: [other, context.location] }
    }
}

impl Violations {
    /// Names the group in the sentences of all violations but the first `known`.
    pub(crate) fn name_group(&mut self, group: u32, known: usize) {
        for violation in &mut self.kept[known..] {
            violation.sentence = format!("in range {group}, {}", violation.sentence);
        }
    }

    /// Adds a violation. The sentence is only built if the violation is kept.
    pub fn add(&mut self, details: &Details, registry: &Registry, sentence: impl FnOnce() -> String) {
        let count = self.counts.entry(details.class).or_default();
        *count += 1;
        if *count > KEPT_MAX {
            return;
        }
        self.kept.push(Violation {
            class: details.class,
            node: registry.node(details.node).to_string(),
            term: details.term,
            index: details.index,
            sentence: sentence(),
            events: details.events.map(|location| Event::at(location, registry)),
        });
    }

    /// Sorts the most severe first, then by term and index.
    pub fn sort(&mut self) {
        let severity = |class: &str| CLASSES.iter().position(|known| *known == class);
        self.kept.sort_by(|a, b| {
            let key = |v: &Violation| (severity(v.class), v.term, v.index, v.events.clone());
            key(a).cmp(&key(b))
        });
    }
}
