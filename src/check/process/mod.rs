//! The child process in which histories are checked, and its supervision.
//!
//! | module | process | what it does |
//! |---|---|---|
//! | `watchdog` | parent | assigns each job to a child, and kills it at the deadline |
//! | `child` | parent | starts the child, and reads its messages |
//! | `progress`, `memory` | parent | say how far a check is, and how much memory it would take |
//! | `worker`, `trial_job` | child | check a file or a trial |
//! | `exhibits` | child | describes the operations that a checker program names |
//! | `partial_results` | child | reports what was decided so far |
//! | `limits` | both | sets the resource limits of the child, and measures its memory |

pub(crate) mod child;
mod client_doubt;
mod early;
mod exhibits;
mod limits;
mod memory;
pub(super) mod partial_results;
mod progress;
mod trial_job;
pub(crate) mod watchdog;
pub(crate) mod worker;
