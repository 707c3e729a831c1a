//! Tests of agents on hosts that are network namespaces of a trial, reached through `agent attach`, as root
//! and as the user `nobody` (root in a user namespace). They also check that nothing is left,
//! whichever processes are killed.
//!
//! This executable is also the program under test: with `agent` as its first argument it behaves like
//! `elenchus`. Every scenario runs in its own process, because forking needs a single thread. On a machine
//! without namespaces the scenarios are reported as ignored, with the reason. No scenario sets any clock.

#![allow(unsafe_code, reason = "the test programs fork and call the C library")]

#[cfg(target_os = "linux")]
#[path = "../common/mimic.rs"]
mod mimic;
#[cfg(target_os = "linux")]
#[path = "../common/needs.rs"]
mod needs;
#[cfg(target_os = "linux")]
mod scenarios;
#[cfg(target_os = "linux")]
mod testbed;
#[cfg(target_os = "linux")]
mod tests;
#[cfg(target_os = "linux")]
#[path = "../../host/tests/host/test_node.rs"]
mod toy;
#[cfg(target_os = "linux")]
#[path = "../../host/tests/host/traffic.rs"]
mod traffic;

#[cfg(target_os = "linux")]
fn main() -> std::process::ExitCode {
    if let Ok(role) = std::env::var(toy::ROLE) {
        toy::play(&role);
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["agent", ..] => {
            elenchus::cli::main(&elenchus::registry::Registry::builtin(), std::env::args_os().collect())
                .code()
                .into()
        }
        ["scenario", name, folder] => tests::scenario(name, folder),
        _ => tests::run_all(),
    }
}

#[cfg(not(target_os = "linux"))]
fn main() {}
