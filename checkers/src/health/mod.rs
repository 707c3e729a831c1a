//! The checkers of a trial's health: whether the cluster kept working, and whether a pass means something.
//!
//! None of them looks at the values that clients read. The crate's root  lists and exports them.

pub mod availability;
pub mod crashes;
pub mod evidence;
pub mod exercised;
pub mod faults;
pub mod message_faults;
pub mod perf;
pub mod power_failures;
pub mod progress;
pub mod recovery;
pub mod stats;
