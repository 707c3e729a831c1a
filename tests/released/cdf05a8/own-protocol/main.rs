//! A replicated store with a protocol bug, which Elenchus finds, shrinks and explains.

mod primary_backup;

use std::process::ExitCode;

fn main() -> ExitCode {
    let registry = elenchus::registry::Registry::builtin();
    elenchus::main(registry.program("own-protocol").protocol(primary_backup::PROTOCOL))
}
