//! Checks trials and recorded histories.
//!
//! The checkers themselves are in the crate `elenchus-checkers`. This module chooses them, gives them their
//! input, and runs them in a child process with limits on time and memory.
//!
//! | module | what it does |
//! |---|---|
//! | `batch` | checks the histories and trial directories of one `elenchus check` |
//! | `agreement` | compares their results with the expected ones |
//! | `dot_file` | writes their dependency cycles for `--dot` |
//! | `judge` | checks trials one at a time |
//! | [`verdicts`] | chooses the checkers of a trial, and reads and writes `verdicts.json` |
//! | `scenarios` | says which scenarios hit |
//! | `interventions` | says when a violation follows a forced kill or the final restart |
//! | `mishaps`, `client_mistakes` | excuse a lack of recovery that the testbed or a client explains |
//! | `strict_disk` | names the unsynced operations that were lost before a violation |
//! | `conditional_writes` | notices that compare-and-set has stopped working |
//! | `nodes` | notes the nodes of the operations in a counterexample |
//! | `programs` | runs the checker programs of a campaign |
//! | [`trace`], `growing_traces` | check consensus traces |
//! | `log_files`, `log_patterns` | list the nodes' logs; search them |
//! | `audit` | finds crashes, races, failed assertions and diverged replicas |
//! | `signature` | names each violation, and accepts the known ones |
//! | `recorded` | reads a history without a plan, and chooses its model |
//! | [`extra_models`] | lets tests add models |
//! | [`report`] | writes the HTML and PNG report |
//! | `job` | describes a check, and the messages of the child process |
//! | `process` | runs and supervises the child process |

pub(crate) mod agreement;
pub(crate) mod batch;
pub(crate) mod checks;
pub(crate) mod dot_file;
mod excuses;
pub mod extra_models;
mod growing_traces;
pub(crate) mod job;
pub(crate) mod judge;
mod nodes;
pub(crate) mod observers;
pub(crate) mod process;
pub(crate) mod recorded;
pub(crate) mod remarks;
pub mod report;
pub(crate) mod signature;
pub mod trace;
pub mod verdicts;
