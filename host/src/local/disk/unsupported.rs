//! Disk faults on systems without FUSE: every call returns an error.

use super::Lost;
use elenchus_core::fault::{DiskFault, Loss};
use std::convert::Infallible;
use std::io;
use std::path::Path;

const WHY: &str = "disk faults need Linux";

/// No disk can be mounted.
#[derive(Debug)]
pub struct Disk(Infallible);

impl Disk {
    /// Returns an error.
    pub fn mount(_folder: &Path, _point: &Path) -> io::Result<Disk> {
        Err(io::Error::new(io::ErrorKind::Unsupported, WHY))
    }

    /// Cannot be called.
    pub fn point(&self) -> &Path {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn points(&self) -> &super::points::Points {
        match self.0 {}
    }

    /// Cannot be called.
    pub(crate) fn write_back_some(&self, _seed: elenchus_core::random::Seed) -> io::Result<()> {
        match self.0 {}
    }

    /// Cannot be called.
    pub(crate) fn set_strictness(&self, _strictness: super::Strictness) {
        match self.0 {}
    }

    /// Cannot be called.
    pub(crate) fn miss_whole_syncs(&self) {
        match self.0 {}
    }

    /// Cannot be called.
    pub(crate) fn sync_names(&self) {
        match self.0 {}
    }

    /// Cannot be called.
    pub(crate) fn take_undone(&self) -> Vec<super::undone::Undone> {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn settle(&self) -> io::Result<()> {
        match self.0 {}
    }

    /// Cannot be called.
    pub(crate) fn end_syncs(&self, _has_power: bool) {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn power_off(&self, _loss: Loss) -> io::Result<Lost> {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn set_fault(&self, _fault: Option<DiskFault>) -> u64 {
        match self.0 {}
    }
}

/// Returns the reason.
pub fn probe() -> io::Result<String> {
    Err(io::Error::new(io::ErrorKind::Unsupported, WHY))
}

/// Returns the reason.
pub fn probe_current_process() -> io::Result<String> {
    probe()
}
