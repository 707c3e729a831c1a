//! The four transaction workloads and their options.

use super::{Pattern, TransactionOptions, Transactions};
use crate::properties::{Data, Properties, Races};
use crate::value_size::{VALUE_SIZE, WithValueSize};
use crate::{AnyOption, Guarantees, WorkloadKind, WorkloadOption, WorkloadSetup};
use elenchus_checkers::transactions::{self, Objects};
use elenchus_core::client::Capability;

pub(crate) static APPEND: WorkloadKind<WithValueSize<Transactions>> = WorkloadKind::new(
    "append",
    "transactions that append to and read lists; checked against an isolation level",
    |setup| make(setup, Objects::Lists, Pattern::Random),
)
.options(SHAPE)
.checks(ANY_LEVEL)
.properties(Properties::of_transactions(Data::TransactionalLists, Races::OnKeys));

pub(crate) static WR: WorkloadKind<WithValueSize<Transactions>> = WorkloadKind::new(
    "wr",
    "transactions that read and write registers; checked against an isolation level",
    |setup| make(setup, Objects::Registers, Pattern::Random),
)
.options(SHAPE)
.checks(ANY_LEVEL)
.properties(Properties::of_transactions(Data::TransactionalRegisters, Races::OnKeys));

pub(crate) static LONG_FORK: WorkloadKind<WithValueSize<Transactions>> = WorkloadKind::new(
    "long-fork",
    "write registers once and read them in pairs; all reads must agree on one write order",
    |setup| make(setup, Objects::Registers, Pattern::LongFork),
)
.options(&[&KEY_COUNT, &VALUE_SIZE])
.keys(2)
.checks(ANY_LEVEL)
.properties(Properties {
    needs_current_reads: true,
    ..Properties::of_transactions(Data::TransactionalRegisters, Races::OnPairs)
});

pub(crate) static WRITE_SKEW: WorkloadKind<WithValueSize<Transactions>> = WorkloadKind::new(
    "write-skew",
    "read a pair of registers and write one; of any two such transactions, one must see the other",
    |setup| make(setup, Objects::Registers, Pattern::WriteSkew),
)
.options(&[&KEY_COUNT, &VALUE_SIZE])
.keys(2)
.checks(ANY_LEVEL)
.properties(Properties::of_transactions(Data::TransactionalRegisters, Races::OnPairs));

pub(crate) const ANY_LEVEL: Guarantees = Guarantees::Levels(|_| Ok(()));

/// The options of random transactions.
static SHAPE: &[&dyn AnyOption] =
    &[&MAX_TXN_LENGTH, &MAX_WRITES_PER_KEY, &KEY_COUNT, &BLIND_WRITES, &VALUE_SIZE];

pub(crate) static MAX_TXN_LENGTH: WorkloadOption<u32> =
    count("max-txn-length", 4, "append, wr, predicate, txn-*: maximum reads and writes per transaction");

pub(crate) static MAX_WRITES_PER_KEY: WorkloadOption<u32> = count(
    "max-writes-per-key",
    64,
    "append, wr, txn-*, kafka: most writes to a key before it is replaced by a new one",
);

pub(crate) static KEY_COUNT: WorkloadOption<u32> = count(
    "key-count",
    10,
    "key-value workloads, txn-*, kafka: number of keys in use at a time [default: 2 to 10, by workload]",
)
.checked(|count| if (1..=1_000_000).contains(count) { Ok(()) } else { Err(KEY_COUNT_RANGE) });

const KEY_COUNT_RANGE: &str = "it must be at least 1 and at most 1000000";

static BLIND_WRITES: WorkloadOption<bool> =
    WorkloadOption::flag("blind-writes", "wr: also write registers that the transaction has not read")
        .tuning();

const fn count(name: &'static str, default: u32, help: &'static str) -> WorkloadOption<u32> {
    WorkloadOption::new(name, "N", default, help)
        .checked(|count| if *count == 0 { Err("it must be at least 1") } else { Ok(()) })
        .tuning()
}

fn make(setup: &WorkloadSetup<'_>, objects: Objects, pattern: Pattern) -> WithValueSize<Transactions> {
    let options = TransactionOptions {
        pattern,
        objects,
        length_max: setup.get(&MAX_TXN_LENGTH),
        keys: setup.get(&KEY_COUNT),
        writes_max: setup.get(&MAX_WRITES_PER_KEY),
        has_blind_writes: setup.get(&BLIND_WRITES),
        can_append: setup.offered.contains(&Capability::Append),
    };
    let level = transactions::named(setup.consistency.unwrap_or("strict-serializable"));
    let workload =
        Transactions::new(setup.prefix, options, level.expect("the planner refuses what is no level"));
    let (nodes, concurrency) = (setup.nodes.to_vec(), setup.concurrency);
    WithValueSize::new(
        if setup.durability { workload.with_durability(nodes, concurrency) } else { workload },
        setup,
    )
}
