//! A program on the library that adds nothing to it.

fn main() -> std::process::ExitCode {
    elenchus::main(elenchus::registry::Registry::builtin())
}
