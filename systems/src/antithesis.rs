//! Where the Antithesis SDKs write their assertions when they run outside that platform.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// The environment variable with the path of the output.
pub const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

const PREFIX: &str = "antithesis-";
const SUFFIX: &str = ".jsonl";

/// A file name for one process. Most SDKs truncate their output, so a restart must not get the same one.
pub fn fresh_name() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    format!("{PREFIX}{}{SUFFIX}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Whether a log has such a name.
pub fn is_output(log: &Path) -> bool {
    let name = log.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with(PREFIX) && name.ends_with(SUFFIX)
}
