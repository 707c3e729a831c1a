//! Which requests a trial of `revisions` sends: those that its client offers, and that the user has not left out.

use crate::transactions::KEY_COUNT;
use crate::{WorkloadOption, WorkloadSetup};
use elenchus_core::client::Capability;
use elenchus_core::coordination::Range;
use std::time::Duration;

const OPTIONAL: [&str; 4] = ["compaction", "txn-reads", "progress", "watches"];

pub(super) static WITHOUT: WorkloadOption<String> = WorkloadOption::new(
    "without",
    "LIST",
    String::new(),
    "revisions: leave out compaction, txn-reads, progress or watches, to look past a known bug",
)
.checked(|list| match names(list).all(|name| OPTIONAL.contains(&name)) {
    true => Ok(()),
    false => Err("expected some of compaction, txn-reads, progress and watches, separated by commas"),
})
.tuning();

pub(super) static ALLOW_COMPACTION: WorkloadOption<bool> = WorkloadOption::flag(
    "allow-compaction",
    "revisions: also compact an existing cluster, which discards the history of all its keys",
);

fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}

#[derive(Clone, Copy)]
pub(super) struct Patterns {
    pub all_keys: Range,
    pub timeout: Duration,
    pub old_reads: bool,
    pub txn_reads: bool,
    pub compaction: bool,
    pub watches: bool,
    pub progress: bool,
}

impl Patterns {
    pub fn of(setup: &WorkloadSetup<'_>) -> Patterns {
        let without = setup.get(&WITHOUT);
        let [compaction, txn_reads, progress, watches] =
            OPTIONAL.map(|name| names(&without).all(|it| it != name));
        let offers = |capability| setup.offered.contains(&capability);
        let is_disposable = !setup.is_shared || setup.get(&ALLOW_COMPACTION);
        Patterns {
            all_keys: Range { end: setup.get(&KEY_COUNT), ..Range::default() },
            timeout: setup.timeout,
            old_reads: offers(Capability::OldRevisions),
            // They split the replicas of many etcd versions.
            txn_reads: txn_reads && offers(Capability::OldRevisions) && is_disposable,
            compaction: compaction && offers(Capability::Compaction) && is_disposable,
            watches: watches && offers(Capability::Streams),
            progress,
        }
    }
}
