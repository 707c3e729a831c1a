//! What preceded a violation.

pub(super) mod interventions;
pub(crate) mod strict_disk;
