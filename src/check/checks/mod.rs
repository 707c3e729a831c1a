//! The checks of what a trial has recorded beside its history.

pub(crate) mod audit;
mod log_files;
pub(crate) mod log_patterns;
pub(crate) mod maelstrom;
pub(super) mod operations;
pub(crate) mod programs;
pub(crate) mod sql_sessions;
