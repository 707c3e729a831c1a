//! Runs and checks trials, for every command. Results go to the caller, who prints them.
//!
//! | module | what it does |
//! |---|---|
//! | `examine`, `row` | runs and checks one trial; summarises it as a row of results |
//! | `scheduler` | decides when trials start and stop, and confirms doubtful results |
//! | `recorder`, `identity` | the results of a campaign or a hunt; checksums of what it tests |
//! | `bundle` | packs a finding into an archive for the vendor |
//! | `expected` | compares the verdicts of a variant with the documented one |
//!
//! Each of these is a [`scheduler::Series`], which says which trial comes next:
//!
//! | module | its trials |
//! |---|---|
//! | `sequence` | those of `test`, one after the other |
//! | `campaign` | the workloads, nemeses and seeds that are left to run |
//! | `hunt` | each draws its settings, or has a fault at one call |
//! | `experiments` | the runs of `shrink` |
//! | `retest` | as many as show that a bug is fixed |
//! | `gallery` | those that search for each known bug of a protocol |

pub(crate) mod bundle;
pub(crate) mod campaign;
pub(crate) mod examine;
pub(crate) mod expected;
pub(crate) mod experiments;
pub(crate) mod gallery;
pub(crate) mod hunt;
pub(crate) mod identity;
pub(crate) mod recorder;
pub(crate) mod retest;
mod row;
pub(crate) mod scheduler;
pub(crate) mod sequence;
