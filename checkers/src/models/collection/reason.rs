//! Why there is no linearization: the operations that contradict each other.

use super::Interval;
use crate::models::intervals::NO_OPERATION;

/// A contradiction. Numbers are [`crate::linearizability::Task::id`]s; [`NO_OPERATION`] stands for values
/// that are inside from the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Two operations removed one value, which was added once.
    RemovedTwice { first: u32, second: u32 },
    /// An operation returned a value that was never added.
    NeverAdded { seen: u32 },
    /// The value was returned before its add was called.
    AddedLater { seen: u32, added: u32 },
    /// The value was returned after it had been removed.
    AlreadyRemoved { seen: u32, removed: u32 },
    /// Each of two values was at the head after the other one had been. For both: the operation that saw it
    /// first, and the one that saw or removed it last.
    TwoHeads { values: [[u32; 2]; 2], others: Vec<u32> },
    /// One value was added before another one, and was still inside when the other one was returned.
    Overtaken {
        /// The operation which shows that the first value was inside, and the last one that saw or removed
        /// it.
        ahead: [u32; 2],
        /// The operation that added the second value, and the first one that returned it.
        behind: [u32; 2],
        /// Other operations on which the contradiction depends.
        others: Vec<u32>,
    },
    /// An operation found the collection empty, but at every moment one of these values was inside: for each,
    /// the operations which show from when and until when.
    NeverEmpty { empty: u32, inside: Vec<[u32; 2]> },
    /// Other values overtook these, and there are too few removals that can have removed them.
    NotRemoved {
        /// The operation which shows that the value was inside, the one that added the overtaking value, and
        /// the first that returned that one.
        values: Vec<[u32; 3]>,
        /// All removals: each of them removed another value or came too late.
        others: Vec<u32>,
    },
    /// An operation found the collection empty, but too few removals can have emptied it. `inside` are the
    /// operations which show that values without a certain removal were inside.
    TooFewRemovals { empty: u32, inside: Vec<u32>, others: Vec<u32> },
    /// The operations as a whole contradict each other, and no smaller set is known.
    Unexplained { others: Vec<u32> },
}

impl Reason {
    /// The operations that contradict each other, without duplicates, the most important ones first.
    pub fn ids(&self) -> Vec<u32> {
        let mut ids: Vec<u32> = Vec::new();
        match self {
            Reason::RemovedTwice { first, second } => ids.extend([*first, *second]),
            Reason::NeverAdded { seen } => ids.push(*seen),
            Reason::AddedLater { seen, added } => ids.extend([*seen, *added]),
            Reason::AlreadyRemoved { seen, removed } => ids.extend([*seen, *removed]),
            Reason::TwoHeads { values, others } => ids.extend(values.as_flattened().iter().chain(others)),
            Reason::Overtaken { ahead, behind, others } => {
                ids.extend(ahead.iter().chain(behind).chain(others));
            }
            Reason::NeverEmpty { empty, inside } => {
                ids.push(*empty);
                ids.extend(inside.as_flattened());
            }
            Reason::NotRemoved { values, others } => ids.extend(values.as_flattened().iter().chain(others)),
            Reason::TooFewRemovals { empty, inside, others } => {
                ids.push(*empty);
                ids.extend(inside.iter().chain(others));
            }
            Reason::Unexplained { others } => ids.extend(others),
        }
        let mut seen = std::collections::HashSet::new();
        ids.retain(|id| *id != NO_OPERATION && seen.insert(*id));
        ids
    }

    /// These values cover all gaps in which the operation `empty` can have happened.
    pub(crate) fn never_empty<'l>(empty: u32, chain: impl Iterator<Item = &'l Interval>) -> Reason {
        Reason::NeverEmpty {
            empty,
            inside: chain.map(|interval| [interval.inside_by(), interval.last_by]).collect(),
        }
    }
}
