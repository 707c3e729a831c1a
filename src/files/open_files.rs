//! The limit on open files. The usual soft limit of 1,024 is too low for a faulty disk, which holds one per inode.

use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};

/// Nodes inherit the limit, and some programs allocate or close as many descriptors as it allows.
const WANTED: rlim_t = 65_536;

/// Raises the soft limit as far as is wanted and allowed, and returns it.
pub(crate) fn raise_limit() -> nix::Result<rlim_t> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let raised = WANTED.min(hard).max(soft);
    setrlimit(Resource::RLIMIT_NOFILE, raised, hard)?;
    Ok(raised)
}
