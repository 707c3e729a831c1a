//! Observes the application's test runner, whichever it is (`docs/internals/test-runners.md`).
//!
//! | module | what it does |
//! |---|---|
//! | `plugins`, `go`, `jvm` | load the plugins that report each test, and the origin of each call |
//! | `results` | decides how a run has ended, from the best of these sources |
//! | `junit`, `console` | read JUnit XML; read the output |

pub(crate) mod console;
mod go;
pub(super) mod junit;
mod jvm;
mod plugins;
mod results;

pub(in crate::run) use plugins::write_plugins;
pub(super) use plugins::{ONLY_PREPARE, Plugins, SELECTION_VARIABLES, mentions};
pub(crate) use results::FAILED_NAMES_MAX;
pub(super) use results::Sources;
