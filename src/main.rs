//! The `elenchus` program with the bundled systems and workloads.

use elenchus::cli::Embedded;
use elenchus::registry::Registry;
use std::process::ExitCode;

fn main() -> ExitCode {
    elenchus::main_with(Registry::builtin(), elenchus_embed::watched!())
}
