//! The checkers that say what happened in a trial.

pub(super) mod conditional_writes;
pub(crate) mod crash_points;
pub(super) mod faults;
pub(crate) mod timing;
