//! Tests of the watchdog, with child processes that really hang, use up their memory or crash.
//!
//! The models that do so are not part of `elenchus`. This executable therefore doubles as the program under test:
//! it adds them and calls [`elenchus::main`].

#[path = "../common/mod.rs"]
mod common;
#[path = "../common/mimic.rs"]
mod mimic;
#[path = "../common/registers.rs"]
mod registers;
mod stuck_models;
mod tests;

use common::needs;
use elenchus::registry::Registry;
use libtest_mimic::Trial;
use std::process::{Command, ExitCode};

/// Selects the role of the program. It is no argument, because the child processes of a check must inherit it.
const AS_PROGRAM: &str = "ELENCHUS_TEST_AS_PROGRAM";

fn main() -> ExitCode {
    if std::env::var_os(AS_PROGRAM).is_some() {
        elenchus::check::extra_models::install(stuck_models::named);
        return elenchus::main(Registry::builtin());
    }
    let trial = |&(name, test): &(&str, fn())| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    };
    // The longest tests wait for a time limit, so one more runs at once than there are cores.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    mimic::run(tests::ALL.iter().map(trial).collect(), cores + 1)
}

/// The program with the stuck models.
fn program() -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this executable"));
    command.env(AS_PROGRAM, "1");
    command
}
