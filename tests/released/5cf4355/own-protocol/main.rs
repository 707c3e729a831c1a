//! A replicated store whose protocol is tested by Elenchus. Its mistake is found, made small and explained.

mod primary_backup;

use std::process::ExitCode;

fn main() -> ExitCode {
    let registry = elenchus::registry::Registry::builtin();
    elenchus::main(registry.program("own-protocol").protocol(primary_backup::PROTOCOL))
}
