//! Runs and checks series of trials: a campaign, the gallery of bugs, or a replay.
//!
//! [`crate::run`] runs each single trial. Results go to the caller, who prints them.
//!
//! | module | what it does |
//! |---|---|
//! | `examine` | runs and checks one of many trials, and summarises it as a row of results |
//! | `campaign` | lists the trials of a campaign, and finds out which of them are left to run |
//! | `identity` | checksums of what a campaign tests |
//! | `scheduler` | runs those on several threads, and records their results in order |
//! | `gallery` | searches for each known bug of a protocol |
//! | `replay` | runs a simulated trial again and compares its output, or runs a script |

pub(crate) mod campaign;
pub(crate) mod examine;
pub(crate) mod gallery;
pub(crate) mod identity;
pub(crate) mod replay;
pub(crate) mod scheduler;
