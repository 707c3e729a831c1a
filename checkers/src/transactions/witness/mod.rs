//! The transactions that prove an anomaly and the dependencies between their operations, as data for drawings.
//!
//! A verdict has one [`Witness`] for each of its anomalies, in the figure `witnesses`. The report and the DOT file
//! are both drawn from it. `build` creates it during a check, and `recover` from a verdict of an earlier version.

mod build;
mod recover;

use elenchus_core::verdict::Verdict;
use serde::{Deserialize, Serialize};

/// The name of the figure.
pub const FIGURE: &str = "witnesses";

/// A longer cycle has no witness in the figure, since nobody could read its drawing.
pub(super) const TRANSACTIONS_MAX: usize = 1_000;
/// Of a transaction with more operations than this, only those that prove the anomaly are kept.
const OPERATIONS_MAX: usize = 10;

/// The proof of one anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Witness {
    /// The transactions, which are called T1, T2… in this order.
    pub transactions: Vec<Transaction>,
    /// The dependencies. Those of a cycle are in its order.
    pub dependencies: Vec<Dependency>,
    /// What the dependencies assume, if the history does not prove each of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caveat: Option<String>,
    /// If the order of some writes is unknown, cases that cover all orders. `dependencies` are those of the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<Case>,
}

/// The cycle that follows from one order of some writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Case {
    /// The order as a clause, with values between backticks.
    pub condition: String,
    /// The cycle.
    pub dependencies: Vec<Dependency>,
}

/// A transaction of a witness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Transaction {
    /// Its position in the anomaly's `operations`, which has its process and its times.
    pub exhibit: usize,
    /// `committed`, `aborted` or `indeterminate`.
    pub outcome: String,
    /// The number of its operations, including those that are left out.
    pub length: usize,
    /// Its operations, in order.
    pub operations: Vec<Operation>,
}

/// A read or a write of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Operation {
    /// Its position in the transaction, from 0.
    pub position: usize,
    /// `read`, `append` or `write`; for rows, also `select`, `init`, `insert`, `update` or `delete`.
    pub f: String,
    /// The key as text, or the predicate of a `select`.
    pub key: String,
    /// What it read or wrote, shortened if it is long. `?` for a read without a result.
    pub value: String,
    /// Whether it is part of the proof.
    pub marked: bool,
}

/// The reason why one transaction must take effect before another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Dependency {
    /// Its kind.
    pub kind: DependencyKind,
    /// Its key, unless it is one of time.
    pub key: Option<String>,
    /// Whether that key is a row that a predicate read did not return.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub phantom: bool,
    /// The end that comes first.
    pub from: Endpoint,
    /// The end that comes later.
    pub to: Endpoint,
    /// The same as a sentence, with values between backticks.
    pub reason: String,
}

/// The kinds of dependencies (Adya 1999).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum DependencyKind {
    /// The second transaction overwrote a write of the first.
    Ww,
    /// The second read a write of the first.
    Wr,
    /// The second overwrote what the first had read.
    Rw,
    /// The second followed the first in the same process.
    Process,
    /// The second began after the first had ended.
    Realtime,
}

/// One end of a dependency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Endpoint {
    /// A position in [`Witness::transactions`].
    pub transaction: usize,
    /// The [`Operation::position`] of the cause. `None` stands for the whole transaction.
    pub operation: Option<usize>,
}

/// A line in the drawing of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Row<'w> {
    /// The operation. `None` stands for operations that are left out.
    pub operation: Option<&'w Operation>,
    /// How many operations the row stands for.
    pub count: usize,
}

/// The name of the transaction at this position of a witness.
pub fn name(transaction: usize) -> String {
    format!("T{}", transaction + 1)
}

impl Witness {
    /// The witness of the anomaly at this position of a verdict. `None` if it is no anomaly of transactions, or if
    /// the stored figure does not fit it.
    pub fn of(verdict: &Verdict, position: usize) -> Option<Witness> {
        let anomaly = verdict.anomalies.get(position)?;
        let witness = match verdict.figures.get(FIGURE) {
            Some(stored) => Witness::deserialize(stored.get(position)?).ok()?,
            None => recover::witness(&elenchus_core::figure::CYCLES.of(verdict)?, anomaly)?,
        };
        let count = witness.transactions.len();
        let is_within = |one: &Dependency| {
            let (from, to) = (one.from.transaction, one.to.transaction);
            from < count && to < count && from != to
        };
        let fits = count > 0
            && count == anomaly.operations.len()
            && witness.transactions.iter().all(|one| one.exhibit < count)
            && witness.all_dependencies().all(is_within);
        fits.then_some(witness)
    }

    fn new(transactions: Vec<Transaction>, dependencies: Vec<Dependency>, caveat: Option<String>) -> Witness {
        Witness { transactions, dependencies, caveat, cases: Vec::new() }.marked()
    }

    fn all_dependencies(&self) -> impl Iterator<Item = &Dependency> {
        self.dependencies.iter().chain(self.cases.iter().flat_map(|case| &case.dependencies))
    }

    /// Marks the operations that cause a dependency, and shortens long transactions.
    fn marked(mut self) -> Witness {
        let mut transactions = std::mem::take(&mut self.transactions);
        for end in self.all_dependencies().flat_map(|one| [one.from, one.to]) {
            if let Some(position) = end.operation {
                transactions[end.transaction].operations[position].marked = true;
            }
        }
        for Transaction { operations, .. } in &mut transactions {
            if operations.len() > OPERATIONS_MAX && operations.iter().any(|one| one.marked) {
                operations.retain(|one| one.marked);
            }
            operations.truncate(OPERATIONS_MAX);
        }
        Witness { transactions, ..self }
    }

    /// Whether the dependencies form a cycle.
    pub fn is_cycle(&self) -> bool {
        let all = &self.dependencies;
        let mut pairs = all.iter().zip(all.iter().cycle().skip(1));
        !all.is_empty() && pairs.all(|(one, next)| one.to.transaction == next.from.transaction)
    }
}

impl Transaction {
    /// Its operations, and the gaps between them.
    pub fn rows(&self) -> Vec<Row<'_>> {
        let (mut rows, mut next) = (Vec::new(), 0);
        for operation in self.operations.iter().map(Some).chain([None]) {
            let position = operation.map_or(self.length, |one| one.position);
            if position > next {
                rows.push(Row { operation: None, count: position - next });
            }
            rows.extend(operation.map(|_| Row { operation, count: 1 }));
            next = position.saturating_add(1);
        }
        rows
    }
}

impl Operation {
    /// `key :x`, or `where v = 1`.
    pub fn subject(&self) -> String {
        format!("{} {}", if self.f == "select" { "where" } else { "key" }, self.key)
    }
}

impl DependencyKind {
    /// `ww`, `wr`, `rw`, `process` or `realtime`.
    pub fn name(self) -> &'static str {
        match self {
            DependencyKind::Ww => "ww",
            DependencyKind::Wr => "wr",
            DependencyKind::Rw => "rw",
            DependencyKind::Process => "process",
            DependencyKind::Realtime => "realtime",
        }
    }
}

impl Dependency {
    /// The label of its edge: `rw, key :x`.
    pub fn label(&self) -> String {
        let (kind, noun) = (self.kind.name(), if self.phantom { "phantom" } else { "key" });
        self.key.as_ref().map_or_else(|| kind.to_owned(), |key| format!("{kind}, {noun} {key}"))
    }
}
