//! Checks trials and recorded histories.
//!
//! The checkers of histories are in the crate `elenchus-checkers`. They run in a child process with limits on time and
//! memory. `docs/ARCHITECTURE.md` follows a trial from there to its verdict.
//!
//! | module | what it does |
//! |---|---|
//! | `judge` | checks trials one at a time |
//! | `observers` | chooses the checkers of a history beside the workload's |
//! | `outline`, `trial`, `log_files` | what the later checks know of the history and the other files |
//! | `checks` | check the logs and the other records, and run the campaign's checker programs |
//! | `excuses` | find reasons not to blame the system |
//! | `remarks` | name what Elenchus had done before a violation |
//! | `confirmation` | what further runs of a trial have shown |
//! | `conclude` | combines all of these; no other module changes a verdict |
//! | `signature` | names each violation, and says whether the campaign accepts it |
//! | [`verdicts`] | reads the plan, and writes `verdicts.json` |
//! | `nodes` | finds the nodes of the operations in a counterexample |
//! | `trace`, `growing_traces` | check consensus traces |
//! | `batch` | checks the histories and trial directories of one `elenchus check` |
//! | `recorded` | reads a history without a plan, and chooses its model |
//! | `symptom`, `log_kinds` | which violations can have one cause; the kinds of line that nodes have logged |
//! | `agreement` | compares the results with the expected ones |
//! | `dot_file` | writes dependency cycles for `--dot` |
//! | [`extra_models`] | lets tests add models |
//! | `report` | writes the HTML and PNG report |
//! | `job` | the requests to the child process, and its messages |
//! | `process` | runs and supervises the child process |

pub(crate) mod agreement;
pub(crate) mod batch;
pub(crate) mod checks;
mod conclude;
pub(crate) mod confirmation;
pub(crate) mod dot_file;
mod excuses;
pub mod extra_models;
mod growing_traces;
pub(crate) mod job;
pub(crate) mod judge;
mod log_files;
pub(crate) mod log_kinds;
mod nodes;
pub(crate) mod observers;
mod outline;
pub(crate) mod process;
pub(crate) mod recorded;
mod remarks;
pub(crate) mod report;
pub(crate) mod signature;
pub(crate) mod symptom;
pub(crate) mod trace;
mod trial;
pub mod verdicts;
