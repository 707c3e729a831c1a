//! Resource limits of the checking process.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Limits this process's address space to its present size and `more` bytes, so that a larger allocation
/// fails at once instead of using up the machine's memory. Does nothing if the system has no such limit, or
/// if the present size is unknown; the deadline still holds.
pub fn grow_by(more: usize) {
    let Some(used) = address_space() else { return };
    let wanted = used.saturating_add(more as u64);
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_AS) {
        // A limit that was set by the caller stays in force.
        let _ = setrlimit(Resource::RLIMIT_AS, wanted.min(hard), hard);
    }
}

/// Removes the limit.
pub fn lift() {
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_AS) {
        let _ = setrlimit(Resource::RLIMIT_AS, hard, hard);
    }
}

/// Disables core dumps, and ends this process with its parent.
pub fn prepare() {
    let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
    let _ = elenchus_host::signals::end_with_parent();
}

/// The size of this process's address space, in bytes.
fn address_space() -> Option<u64> {
    status_bytes("self", "VmSize:")
}

/// The memory that a process has filled, without the program's code; 0 if that is unknown.
pub fn held_by(process: u32) -> usize {
    status_bytes(&process.to_string(), "RssAnon:").unwrap_or(0) as usize
}

/// A size in the status of a process, where Linux has one.
fn status_bytes(process: &str, name: &str) -> Option<u64> {
    let status = elenchus_host::platform::read_proc(&format!("{process}/status"))?;
    Some(status.split_once(name)?.1.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}
