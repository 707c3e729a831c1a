//! What the writers and the readers of a trial's directory must agree on. Internal: no stable API.
//!
//! Nothing here opens a file; the callers do.

pub mod file;
pub mod history_file;
pub mod sql_sessions;

/// The `system` in the plan of a simulated trial.
pub const SIMULATED: &str = "simulated";
