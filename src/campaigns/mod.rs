//! Runs and checks series of trials: a campaign, a hunt, or the gallery of bugs.
//!
//! [`crate::run`] runs each single trial. Results go to the caller, who prints them.
//!
//! | module | what it does |
//! |---|---|
//! | `examine` | runs and checks one of many trials, and summarises it as a row of results |
//! | `campaign` | lists the trials of a campaign, and finds out which of them are left to run |
//! | `hunt` | draws the settings of each trial, until its time is spent |
//! | `identity` | checksums of what a campaign tests |
//! | `scheduler` | runs the trials on several threads, and records their results |
//! | `experiments` | does the same for the runs of `shrink` |
//! | `load`, `stall` | whether another live trial may start; confirms what their load may have caused |
//! | `bundle` | packs a finding into an archive for the vendor |
//! | `gallery` | searches for each known bug of a protocol |
//! | `expected` | compares the verdicts of a variant with the documented one |

pub(crate) mod bundle;
pub(crate) mod campaign;
pub(crate) mod examine;
pub(crate) mod expected;
pub(crate) mod experiments;
pub(crate) mod gallery;
pub(crate) mod hunt;
pub(crate) mod identity;
mod load;
pub(crate) mod scheduler;
mod stall;
