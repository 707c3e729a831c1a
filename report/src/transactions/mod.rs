//! What the report says about transactions.
//!
//! | module | contents |
//! |---|---|
//! | [`summary`] | an anomaly in one short sentence |
//! | [`graph`] | the layout of its transactions and dependencies |
//! | [`classes`] | the classes of anomalies that were found |
//! | [`levels`] | the status of each isolation level, and its place in the diagram |
//! | `vendors` | what SQL databases call these levels |

pub mod classes;
pub mod graph;
pub mod levels;
pub mod summary;
pub(crate) mod vendors;

use elenchus_core::figure;
use elenchus_core::verdict::Verdict;

/// The most transactions of an anomaly that are drawn, and the most dependencies that are listed.
pub const TRANSACTIONS_MAX: usize = 12;

/// What the isolation checker found, apart from its examples.
#[derive(Clone, Debug, PartialEq)]
pub struct Isolation {
    /// The classes of anomalies.
    pub classes: Vec<classes::Class>,
    /// The levels.
    pub levels: levels::Levels,
    /// Explanations of level names that mean something else in the database under test.
    pub notes: Vec<String>,
}

impl Isolation {
    /// `None` if no isolation levels were checked.
    pub fn of(verdicts: &[Verdict]) -> Option<Isolation> {
        let verdict = verdicts.iter().find(|verdict| figure::RULED_OUT.of(verdict).is_some())?;
        let levels = levels::Levels::of(verdict);
        let (classes, notes) = (classes::of(verdict, &levels), vendors::notes(verdicts, &levels));
        Some(Isolation { classes, levels, notes })
    }
}
