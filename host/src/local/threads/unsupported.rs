//! Stands in for the fault `threads` where it is not implemented.

use super::processes::Identity;
use elenchus_core::process::NodeId;
use elenchus_core::threads::Holds;

const WHY: &str = "holding threads needs Linux on x86-64 or AArch64";

/// Says why threads cannot be held.
pub fn probe() -> Result<String, String> {
    Err(WHY.into())
}

/// Refuses every fault.
#[derive(Default)]
pub struct Threads {}

impl Threads {
    /// Does nothing.
    pub fn thaw(&self, _node: &NodeId) {}

    /// Does nothing.
    pub fn follow(&self, _node: &NodeId, _ancestor: Option<Identity>) {}

    /// Says why threads cannot be held.
    pub async fn set(&self, _node: &NodeId, _holds: Option<Holds>) -> Result<(u64, String), String> {
        Err(WHY.into())
    }
}
