//! Checkers: each one tests a recorded history against one guarantee.
//!
//! To check your own code in a test, start with [`Rounds`] or the [`recorder`]. The [`guide`] explains the concepts.
//!
//! Every checker is a pure function of a history and a budget. None depends on a cluster, nemesis or clock,
//! so this crate and `elenchus-core` work as a standalone library. A checker must never report a correct
//! history as invalid, or pass something that it did not check.
//!
//! | module | checks |
//! |---|---|
//! | [`linearizability`] | every operation takes effect atomically between its call and its return |
//! | [`consistency`] | weaker conditions: sequential consistency, session guarantees, read staleness |
//! | [`set_full`] | elements added to a set stay in it |
//! | [`guarded_set`] | a lock is not held twice, or its tokens protect the set that it guards |
//! | [`bank`] | transfers preserve the total |
//! | [`transactions`] | isolation levels, from read committed to strict serializability |
//! | [`watch`] | a watcher sees every change once, in order |
//! | [`consensus`] | consensus protocol invariants, from the nodes' traces |
//! | [`convergence`] | all nodes return the same values in the end |
//! | [`durability`] | acknowledged transactional writes survive to the end |
//! | [`states`] | no verdict: the abstract states that a cluster visited, from its traces |
//!
//! The others check the health of a trial: whether the cluster kept working, and whether a pass means something.
//!
//! | module | checks |
//! |---|---|
//! | [`faults`], [`recovery`] | the requested faults had an effect; the healed cluster responds |
//! | [`progress`] | a quorum that is up and connected answers writes |
//! | [`crashes`] | nodes that exited unexpectedly |
//! | [`power_failures`] | no verdict: which missing writes a power failure explains |
//! | [`evidence`] | the trial did enough work for a pass to be meaningful |
//! | [`stats`], [`availability`], [`perf`] | statistics; `unknown` if there was nothing to measure |
//!
//! [`models`] contains the sequential specifications and their on-disk encoding. [`check_all`] runs several
//! checkers on one history, and [`lint`](mod@lint) warns about mistakes in a recording. [`synthetic`] generates histories for testing
//! checkers, and [`dot`] draws a verdict's dependency cycles.

pub mod bank;
mod compose;
pub mod consensus;
pub mod consistency;
pub mod convergence;
pub mod dot;
pub mod durability;
pub mod guarded_set;
pub mod guide;
pub mod leases;
pub mod linearizability;
pub mod lint;
#[doc(hidden)]
pub mod losses;
pub mod models;
pub mod recorder;
pub mod revisions;
pub mod set_full;
pub mod states;
pub mod stored_values;
#[doc(hidden)]
pub mod story;
pub mod synthetic;
pub mod transactions;
pub mod watch;

mod anomaly_names;
mod exhibits;
mod health;
mod trial;
mod vacuity;

pub use anomaly_names::{anomaly_name, without_name};
pub use availability::Availability;
pub use bank::BankChecker;
pub use compose::{Checks, check_all, check_all_watched};
pub use consensus::Consensus;
pub use convergence::Convergence;
pub use crashes::Crashes;
pub use durability::Durability;
pub use elenchus_core::verdict::{Validity, Verdict};
pub use evidence::Evidence;
pub use faults::Faults;
pub(crate) use health::message_faults;
pub use health::{availability, crashes, evidence, faults, perf, power_failures, progress, recovery, stats};
pub use linearizability::Linearizability;
pub use perf::Perf;
pub use progress::Progress;
pub use recorder::{Recorder, Rounds, StepModel};
pub use recovery::Recovery;
pub use serde_json::json;
pub use set_full::SetFull;
pub use stats::Stats;
pub use watch::WatchChecker;

pub use health::exercised;

#[cfg(test)]
#[path = "../../tests/common/needs.rs"]
mod needs;
#[cfg(test)]
#[path = "../../tests/common/sample.rs"]
mod sample;
