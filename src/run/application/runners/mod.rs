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

pub(super) use plugins::Plugins;
pub(super) use results::Sources;
