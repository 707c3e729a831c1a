//! The types and traits that all crates of Elenchus share.
//!
//! This crate does no IO and uses no runtime or clock. It defines the data that the stages of a trial
//! exchange (operations, events, histories, faults and verdicts) and the traits that connect them.
//!
//! | module | contents |
//! |---|---|
//! | [`value`] | arguments and results of operations: all EDN values |
//! | [`process`] | slots, processes, nodes |
//! | [`outcome`] | how an operation ended: ok, fail, info |
//! | [`event`] | an event of a history |
//! | [`history`] | a complete log, with invocations paired to completions |
//! | [`mod@format`] | reading and writing histories: JSONL, EDN and others |
//! | [`operation`] | typed operations of a history, for checkers |
//! | [`generator`] | choosing the next operation |
//! | [`world`] | the event loop's view of a testbed |
//! | [`client`], [`system`] | the interfaces of a system and its clients |
//! | [`host`] | a node's machine: its files and commands |
//! | [`watch`] | the result of a watch |
//! | [`workload`] | a set of operations with their generator and checkers |
//! | [`fault`] | faults |
//! | [`fault_log`] | the encoding of faults and notes in a history |
//! | [`cluster`] | what a nemesis can do to a running cluster |
//! | [`model`], [`checker`], [`verdict`], [`budget`] | checking a history |
//! | [`trace`] | a node's protocol trace |
//! | [`plain`] | conversion between values and JSON |
//! | [`random`], [`time`] | random numbers and time |

pub mod access;
#[doc(hidden)]
pub mod application_call;
pub mod budget;
#[doc(hidden)]
pub mod call_fault;
pub mod checker;
pub mod client;
pub mod cluster;
pub mod code_span;
#[doc(hidden)]
pub mod command_run;
#[doc(hidden)]
pub mod coordination;
pub mod crash_point;
pub mod event;
pub mod fault;
pub mod fault_log;
pub mod fault_traits;
#[doc(hidden)]
pub mod figure;
pub mod format;
pub mod generator;
pub mod history;
pub mod host;
pub mod mapping;
pub mod marker;
pub mod model;
pub mod note;
pub mod operation;
pub mod origin;
pub mod outcome;
pub mod plain;
pub mod process;
pub mod program;
pub mod quantity;
pub mod random;
pub mod registered;
#[doc(hidden)]
pub mod rows;
pub mod sorting;
pub mod store;
pub mod system;
#[doc(hidden)]
pub mod test_report;
pub mod threads;
pub mod time;
pub mod trace;
pub mod unsent;
pub mod value;
pub mod varint;
pub mod verdict;
mod vocabulary;
pub mod watch;
pub mod workload;
pub mod world;

/// A boxed future that is not `Send`: each world runs all tasks on one thread.
pub type LocalFuture<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + 'a>>;
