//! Isolation of transactions: which levels a history satisfies, and which anomaly rules out the others.
//!
//! Each transaction is a node of a graph, and an edge leads to a transaction that must come later: because it read or
//! overwrote what the other had written, or overwrote what the other had read. The kinds of cycles tell the levels apart
//! (Adya 1999; Kingsbury & Alvaro 2020).
//!
//! | module | contents |
//! |---|---|
//! | `checker`, `evidence`, `examples` | the checker and its verdict; which anomalies it shows; their figures |
//! | `examined` | the anomalies of a history, and the levels that hold |
//! | `levels` | the levels, and what each excludes |
//! | `steps`, `shown` | transactions as the algorithms use them; the edges that their steps prove |
//! | `lists`, `dirty_lists` | versions of lists, whose order their reads show |
//! | `unread` | a search for an order of the appends that no read shows |
//! | `registers` | versions of registers, whose order blind writes leave open |
//! | `rows` | versions of rows, and what predicate reads show of them |
//! | `time` | the order of processes and of real time |
//! | `graph`, `cycles`, `tangles` | the graph, its cycles, and the worst kind of them |
//! | `visibility` | transactions that were seen in part, and causality |
//! | `prefix` | the cycles that prefix consistency forbids |
//! | `vocabulary` | the recorded form, for workloads |
//! | `finding`, `explain` | anomalies and their sentences |
//! | `simplest`, [`witness`] | the simplest example of an anomaly; its operations and dependencies, for drawings |
//! | [`simulation`] | histories of a database with a chosen level, for tests and benchmarks |
//! | `long_fork` | a simple check for keys that are written once |

mod checker;
mod cycles;
mod dirty_lists;
mod evidence;
mod examined;
mod examples;
mod explain;
mod finding;
mod graph;
mod levels;
mod lists;
mod long_fork;
mod prefix;
mod registers;
mod rows;
mod shown;
mod simplest;
pub mod simulation;
mod steps;
mod tangles;
mod time;
mod unread;
mod visibility;
mod vocabulary;
pub mod witness;

#[cfg(test)]
mod tests;

pub use checker::{Isolation, Objects};
pub use cycles::{CycleKind, Order};
pub use finding::Anomaly;
pub use levels::{LEVELS, Level, UNTESTED, named, nearest};
pub use long_fork::LongFork;
pub use vocabulary::{Answers, Step, TransactionVocabulary};

pub use {checker::NAME, checker::survey_in, long_fork::NAME as LONG_FORK_NAME};
