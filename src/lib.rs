//! The `elenchus` program as a library: it plans trials, runs them, checks their histories and writes reports.
//!
//! A program with its own systems or workloads needs [`main()`], [`registry`] and [`plan`]; `examples/rust-system` is
//! one. The other modules are public for the tests of this crate only, and may change. They follow the data, and each
//! imports only those before it:
//!
//! | module | what it does |
//! |---|---|
//! | `terminal`, `files` | print, and read and write the files of a trial |
//! | `programs` | runs the user's models and generators |
//! | `settings` | merges a known system, a variant, a file and flags into a campaign |
//! | [`plan`] | turns a campaign into fully specified trials, with the systems and workloads of a [`registry`] |
//! | `run` | runs one trial, live or simulated, and records its history |
//! | `preflight`, `drafts` | find what a campaign needs before it runs; write a first campaign for containers or pods |
//! | `check` | checks the history and the traces of a trial, and writes its report |
//! | `store` | lists, serves, heals and removes trials, and keeps the results of campaigns |
//! | `reproduce` | replays and shrinks a violation |
//! | `campaigns` | runs and checks series of trials |
//! | `cli` | parses the command line and calls the other modules |

#[macro_use]
mod terminal;

mod campaigns;
#[doc(hidden)]
pub mod check;
#[doc(hidden)]
pub mod cli;
mod drafts;
mod files;
#[cfg(test)]
mod module_order;
#[cfg(test)]
mod output_rules;
mod patterns;
pub mod plan;
mod preflight;
mod programs;
pub mod registry;
#[doc(hidden)]
pub mod reproduce;
#[doc(hidden)]
pub mod run;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub mod store;

use std::process::ExitCode;

/// Runs the whole program with these systems and workloads, as the command line says.
///
/// Call it from your `main` before any thread is started. It starts further processes of the same program with
/// arguments of its own, so code before this call runs in those as well.
pub fn main(registry: registry::Registry) -> ExitCode {
    main_with(registry, cli::embedded::SNAPSHOT)
}

/// [`main()`] with the commit and the manual that the executable has embedded.
#[doc(hidden)]
pub fn main_with(registry: registry::Registry, embedded: cli::Embedded) -> ExitCode {
    let registry = registry.into_main();
    programs::set_libraries(embedded.files);
    // Without this a panic would end with an exit code that could be taken for a verdict.
    let exit = std::panic::catch_unwind(|| cli::run(&registry, embedded, std::env::args_os().collect()));
    ExitCode::from(exit.map_or(255, cli::exit::Exit::code))
}
