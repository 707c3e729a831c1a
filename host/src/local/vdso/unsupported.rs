//! Clock faults on a platform without them: every call returns an error.

use crate::local::processes::Identity;
use elenchus_core::fault::ClockFault;
use elenchus_core::process::NodeId;
use std::path::Path;

/// Clock faults are not supported here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("clock faults on unmodified programs need Linux on x86_64 or aarch64")]
pub struct ClockError;

/// The clocks of all nodes, which cannot be changed.
#[derive(Debug, Default)]
pub struct Clocks;

impl Clocks {
    /// An error.
    pub async fn skew(
        &self,
        _: &NodeId,
        _: Identity,
        _: Option<ClockFault>,
    ) -> Result<Option<i64>, ClockError> {
        Err(ClockError)
    }

    /// An error.
    pub async fn clock(&self, _: &NodeId, _: Identity) -> Result<Option<i64>, ClockError> {
        Err(ClockError)
    }
}

/// A stopped process, of which there are none.
#[cfg(target_os = "linux")]
pub(crate) enum Tracee {}

#[cfg(target_os = "linux")]
impl Tracee {
    pub fn new(_: i32, _: std::time::Instant) -> Result<Tracee, &'static str> {
        Err("stopping the processes of a pod needs x86_64 or aarch64")
    }

    pub fn kill_with_thread(self) {}
}

/// None, since there are no clock faults here.
pub fn wall_clock_waits(_: &Path) -> Vec<&'static str> {
    vec![]
}

/// Returns why there are no clock faults here.
pub fn probe() -> Result<String, ClockError> {
    Err(ClockError)
}
