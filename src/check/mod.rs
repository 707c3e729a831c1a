//! Judges what a trial recorded.
//!
//! The checkers themselves are in the crate `elenchus-checkers`; they run in a process of their own, which
//! `cli::check` starts.

mod growing_traces;
pub(crate) mod sql_sessions;
pub mod trace;
pub(crate) mod trace_names;
pub mod verdicts;
