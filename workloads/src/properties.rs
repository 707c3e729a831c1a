//! What the other stages of a trial may assume about a workload.
//!
//! Each workload declares this beside its name, so that no other code selects a workload by that name.

/// The default assumes nothing, and applies to users' workloads even if they have the name of a built-in one.
#[derive(Clone, Copy, Debug)]
pub struct Properties {
    /// What its operations act on.
    pub data: Data,
    /// Which of its writes are meant to overlap. A trial in which none did gets a warning.
    pub races: Races,
    /// What precedes a key of the history in the store's name for it, if each operation uses one key.
    pub key_stem: Option<&'static str>,
    /// Whether its final operations only read, so that they can be sent twice.
    pub can_reread: bool,
    /// Whether it writes more keys or messages the longer it runs, and finally reads all of them.
    pub reads_all_it_wrote: bool,
    /// Whether a replica that lags fails it, whatever the isolation level.
    pub needs_current_reads: bool,
    /// Whether a trial usually has several unrelated anomalies, so that it should not end at the first.
    pub has_many_anomalies: bool,
    /// The memory that its final check needs for each event; `benches/growth.py` measures it.
    pub event_bytes: u64,
}

impl Properties {
    /// Those of a workload that declares none.
    pub const DEFAULT: Properties = Properties {
        data: Data::Other,
        races: Races::None,
        key_stem: None,
        can_reread: false,
        reads_all_it_wrote: false,
        needs_current_reads: false,
        has_many_anomalies: false,
        event_bytes: 200,
    };

    /// Those of a workload whose operations each use one key.
    pub(crate) const fn of_keys(data: Data, stem: &'static str) -> Properties {
        Properties {
            data,
            races: Races::OnKeys,
            key_stem: Some(stem),
            can_reread: true,
            reads_all_it_wrote: true,
            ..Properties::DEFAULT
        }
    }

    /// Those of a workload whose transactions use a few keys.
    pub(crate) const fn of_transactions(data: Data, races: Races) -> Properties {
        Properties { data, races, can_reread: true, ..Properties::DEFAULT }
    }
}

/// What the operations of a workload act on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// Registers that are read, written, deleted, and compared and set.
    Registers,
    /// Registers that are set only once.
    Decisions,
    /// Sets whose reads must have every element that was added before.
    Sets,
    /// Lists, in transactions.
    TransactionalLists,
    /// Registers, in transactions.
    TransactionalRegisters,
    /// Accounts with a constant total, in transactions.
    Accounts,
    /// Rows that transactions select by conditions.
    Rows,
    /// A log that is read by offset.
    Log,
    /// Nothing that another stage treats specially.
    Other,
}

/// Which writes of a workload are meant to overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Races {
    /// None need to.
    None,
    /// Those to one key.
    OnKeys,
    /// Those to the keys 2n and 2n + 1, which are read together.
    OnPairs,
}
