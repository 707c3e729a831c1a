//! Reasons not to blame the system for a violation.

mod client;
pub(super) mod testbed;
