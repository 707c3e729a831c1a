//! Trials on this machine from outside: whole trials with test nodes, as root and as the user nobody, with
//! namespaces and with the proxy; and that no process is left, whichever process is killed.
//!
//! Every trial runs in a process of its own (this executable again), because a fork needs a single thread and
//! because some trials are killed. On a machine that refuses namespaces, their tests are reported as ignored,
//! with the reason.

#![allow(unsafe_code, reason = "the test programs fork and call the C library")]

#[cfg(target_os = "linux")]
#[path = "../../../tests/common/mimic.rs"]
mod mimic;
#[cfg(target_os = "linux")]
#[path = "../../../tests/common/needs.rs"]
mod needs;
#[cfg(target_os = "linux")]
mod packets;
#[cfg(target_os = "linux")]
mod scenarios;
#[cfg(target_os = "linux")]
mod test_node;
#[cfg(target_os = "linux")]
mod tests;
#[cfg(target_os = "linux")]
mod traffic;

#[cfg(target_os = "linux")]
fn main() -> std::process::ExitCode {
    if let Ok(role) = std::env::var(test_node::ROLE) {
        test_node::play(&role);
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["probe-packets"] => tests::print_packet_backend(),
        ["trial", scenario, isolation, folder] => tests::trial(scenario, isolation, folder),
        _ => tests::run_all(),
    }
}

#[cfg(not(target_os = "linux"))]
fn main() {}
