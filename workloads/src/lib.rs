//! The operations of clients in a trial, and their checkers: one file for each workload.
//!
//! A workload lists the client capabilities that it needs and owns no connection, so that it runs on any
//! system whose client offers them. Its operations are encoded by the vocabularies of
//! [`elenchus_checkers`], so that `elenchus check` can read the history of a trial.
//!
//! | workload | operations | checkers |
//! |---|---|---|
//! | [`register`] | read, write and compare-and-set many registers | linearizability |
//! | [`decide`] | propose values for keys that are set once, and read them | linearizability |
//! | [`set`] | add elements to sets, and read them | set |
//! | [`watch`] | write keys, and watch all their changes on every node | watch |
//! | [`bank`] | move money between accounts, and read them all | bank |
//! | [`transactions`] | append to lists or write registers, several in one transaction | isolation, durability |
//! | [`counter`] | add to counters, and read them | linearizability |
//! | [`lock`] | add elements to a set under a lock, and read it | mutual exclusion, fencing tokens, set |

pub mod bank;
pub mod counter;
pub mod decide;
mod final_reads;
pub mod lock;
pub mod register;
pub mod set;
mod store;
#[cfg(test)]
mod testing;
pub mod transactions;
pub mod watch;

pub use bank::Bank;
pub use counter::Counters;
pub use decide::Decide;
pub use lock::Lock;
pub use register::{Register, Values};
pub use set::Set;
pub use transactions::{Pattern, TransactionOptions, Transactions};
pub use watch::Watch;
