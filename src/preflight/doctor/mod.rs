//! Checks of this machine and of a campaign's needs, made before anything runs.
//!
//! | module | checks |
//! |---|---|
//! | [`machine`], `kernel` | the machine: isolation of nodes, and support for faults |
//! | [`hosts`] | the hosts that a campaign names, over SSH |
//! | [`compose`] | the Docker engine, and the compose file that a campaign names |
//! | [`needs`] | a campaign: programs, variables, users, addresses, faults |
//!
//! Every failed check says why, what is not possible without it and how to fix it. Deliberately absent: any
//! change, except that this program is sent to SSH hosts. Probes run in a child process with namespaces of
//! its own, or only read.

pub mod compose;
pub mod hosts;
#[cfg(target_os = "linux")]
mod kernel;
pub mod machine;
pub mod needs;
mod network;

pub use crate::run::finding::Finding;

/// Whether everything that the campaign needs is available.
pub fn has_all_needed(findings: &[Finding]) -> bool {
    findings.iter().all(|finding| finding.ok || !finding.needed)
}
