//! Recorded histories: files without a plan, whose format and model come from options or are detected.
//!
//! | module | what it does |
//! |---|---|
//! | `manifest` | reads lists of histories with expected verdicts |
//! | `jepsen_store` | finds the histories of a Jepsen store, and the levels that its tests expected |
//! | `maelstrom` | finds the workload of a history that Maelstrom recorded |
//! | `brokers` | recognises the histories of queues and logs |
//! | `flags` | validates options, and refuses or warns of those that the model does not use |
//! | `input` | reads a history from a file |
//! | `markers` | reports the events that are no operations, and finds final reads |
//! | `zero_values` | finds the value with which a Go program says that it found nothing |
//! | `readings` | lists the ways to read a file that leaves something open |
//! | `statuses` | finds the errors that may be answers, and a mapping that leaves no read |
//! | `advice`, `suggestions` | guess the mapping that a history needs, and try it |
//! | `model` | lists the models that fit |
//! | `decide` | runs their checkers, and decides which result counts |
//! | `unused` | reports the fields and values that no checker has looked at |
//! | `small_file` | checks a single small file without a child process |
//! | `page` | writes the report of a recorded history |
//! | `saved_options` | stores the options of a check beside its report, and restores them |

mod advice;
mod assumed;
mod brokers;
pub(super) mod decide;
pub(crate) mod flags;
pub(super) mod input;
pub(super) mod jepsen_store;
mod maelstrom;
pub(crate) mod manifest;
mod markers;
pub(crate) mod model;
pub(super) mod page;
mod readings;
pub(super) mod saved_options;
pub(super) mod small_file;
mod statuses;
mod suggestions;
#[cfg(test)]
mod tests;
mod unused;
mod zero_values;
