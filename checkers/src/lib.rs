//! Checkers: each decides from a recorded history whether a system kept one guarantee.
//!
//! New here? Read the [`guide`].
//!
//! All checkers are pure functions of a history and a budget. They know no cluster, nemesis or clock;
//! together with `elenchus-core` this is a library of its own. Two errors must never happen: a correct
//! history that is judged invalid, and a pass for a system that was not examined.
//!
//! | module | checks |
//! |---|---|
//! | [`linearizability`] | every operation takes effect at one moment between its call and its return |
//! | [`consistency`] | weaker conditions: sequential consistency, session guarantees, staleness of reads |
//! | [`set_full`] | elements added to a set stay in it |
//! | [`guarded_set`] | a lock is not held twice, or its tokens protect the set that it guards |
//! | [`bank`] | transfers keep the total |
//! | [`transactions`] | levels of isolation, from read committed to strict serializability |
//! | [`watch`] | a watcher sees every change once, in order |
//! | [`consensus`] | the invariants of a consensus protocol, from the traces of its nodes |
//! | [`faults`], [`recovery`] | the requested faults had an effect; the healed cluster answers |
//! | [`convergence`] | all nodes return the same values in the end |
//! | [`durability`] | the acknowledged writes of transactions are still there in the end |
//! | [`crashes`] | nodes that ended by themselves |
//! | [`power_failures`] | no verdict: which missing writes a power failure explains |
//! | [`evidence`] | whether the trial showed enough for a pass |
//! | [`states`] | no verdict: the abstract states in which a cluster has been, from the same traces |
//! | [`stats`], [`availability`], [`perf`] | figures; `unknown` if there was nothing to judge |
//!
//! [`models`] has the sequential specifications and their encoding on disk; [`check_all`] runs several
//! checkers on one history; [`recorder`] records the operations of threads on an object of your own, and
//! [`lint`](mod@lint) warns of mistakes in a recording; [`synthetic`] generates histories to test checkers;
//! [`dot`] draws the dependency cycles of a verdict.

pub mod availability;
pub mod bank;
pub mod compose;
pub mod consensus;
pub mod consistency;
pub mod convergence;
pub mod crashes;
pub mod dot;
pub mod durability;
pub mod evidence;
pub mod faults;
pub mod guarded_set;
pub mod guide;
pub mod linearizability;
pub mod lint;
pub mod models;
pub mod perf;
pub mod power_failures;
pub mod recorder;
pub mod recovery;
pub mod set_full;
pub mod states;
pub mod stats;
pub mod synthetic;
pub mod transactions;
pub mod watch;

mod anomaly_names;
mod exhibits;
mod trial;
mod vacuity;

pub use anomaly_names::without_name;
pub use availability::Availability;
pub use bank::BankChecker;
pub use compose::{Checks, check_all, check_all_watched};
pub use consensus::Consensus;
pub use convergence::Convergence;
pub use crashes::Crashes;
pub use durability::Durability;
pub use evidence::Evidence;
pub use faults::Faults;
pub use linearizability::Linearizability;
pub use perf::Perf;
pub use recovery::Recovery;
pub use set_full::SetFull;
pub use stats::Stats;
pub use watch::WatchChecker;
