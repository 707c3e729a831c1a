//! Workloads: the operations that clients run in a trial, and the checkers for them.
//!
//! A workload declares the client capabilities it needs and opens no connections itself, so it runs on any
//! system whose client provides them. It encodes its operations with the vocabularies in
//! [`elenchus_checkers`], which lets `elenchus check` read a trial's history.
//!
//! Each workload registers as a [`WorkloadKind`], which owns its options.
//!
//! | workload | operations | checkers |
//! |---|---|---|
//! | `register` | read, write, delete and compare-and-set many registers | linearizability |
//! | `decide` | propose values for write-once keys, and read them | linearizability |
//! | [`set`] | add elements to sets, and read them | set |
//! | `watch` | write keys, and watch all their changes on every node | watch |
//! | `bank` | move money between accounts, and read them all | bank, durability |
//! | `transactions` | append to lists or write registers, several in one transaction | isolation, durability |
//! | `predicate` | insert, update and delete rows, and read them by ranges and conditions | isolation, durability |
//! | `counter` | add to counters, and read them | linearizability |
//! | `lock` | add elements to a set under a lock, and read it | mutual exclusion, fencing tokens, set |
//! | `revisions` | transactions, ranges, compactions and lasting watches | revisions |
//! | `lease` | grant, renew and revoke leases, and read their keys | lease |
//! | `queue` | publish, receive and acknowledge messages | queue |
//! | `log` | append messages, read them by offset, and commit offsets | log |
//! | `topics` | Kafka's producers, transactions and consumer groups | kafka |
//! | `maelstrom` | the ten workloads of Maelstrom, sent as its messages | those of Maelstrom, and stricter ones |

pub use messages::files as broker_files;
mod bank;
pub mod command;
mod coordination;
mod counter;
pub mod custom;
mod decide;
mod final_reads;
mod kind;
mod lock;
pub mod maelstrom;
mod messages;
mod option;
mod predicate;
pub mod properties;
mod recorded;
mod register;
pub mod set;
mod store;
#[cfg(test)]
mod testing;
mod traffic;
mod transactions;
mod value_size;
mod watch;

pub use bank::Bank;
pub use kind::{Guarantees, WorkloadInfo, WorkloadKind, WorkloadSetup};
pub use option::{AnyOption, OptionError, OptionSpec, OptionValues, WorkloadOption};
pub use set::Set;
pub use transactions::{Pattern, TransactionOptions, Transactions};

pub use {final_reads::FINAL_WAIT, kind::KindList};

/// Lists the workloads of Elenchus itself, the default first.
pub fn builtin(list: &mut impl KindList) {
    list.add(&register::KIND);
    list.add(&set::KIND);
    list.add(&decide::KIND);
    list.add(&bank::KIND);
    list.add(&transactions::APPEND);
    list.add(&transactions::WR);
    list.add(&transactions::LONG_FORK);
    list.add(&transactions::WRITE_SKEW);
    list.add(&predicate::KIND);
    list.add(&counter::KIND);
    list.add(&lock::KIND);
    list.add(&watch::KIND);
    list.add(&coordination::REVISIONS);
    list.add(&coordination::LEASE);
    list.add(&messages::QUEUE);
    list.add(&messages::LOG);
    list.add(&messages::topics::KIND);
    maelstrom::add_all(list);
}
