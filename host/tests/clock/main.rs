//! Clock faults from outside: real programs are patched while they run, and asked for the time.
//!
//! The programs are this executable in another role, Python, a shell and etcd. Where the kernel permits no
//! tracing the tests are reported as ignored, with the reason.

#![allow(unsafe_code, reason = "the test programs fork and call the C library")]

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "../../../tests/common/mimic.rs"]
mod mimic;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "../../../tests/common/needs.rs"]
mod needs;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod roles;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "../../../tests/common/sample.rs"]
mod sample;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod tests;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
fn main() -> std::process::ExitCode {
    if let Ok(role) = std::env::var(roles::ROLE) {
        roles::play(&role);
    }
    tests::run_all()
}

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
fn main() {}
