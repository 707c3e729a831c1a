//! Tells builds of the program apart, since only the same build promises to repeat a simulation byte for byte.

use std::fs::File;
use std::io::{self, Read};
use std::sync::LazyLock;

/// The version of this program and a fingerprint of its executable. The version alone is not enough: it does not change
/// with every commit, nor with the workloads and protocols that a user's program adds.
pub(crate) fn this_build() -> &'static str {
    static BUILD: LazyLock<String> = LazyLock::new(|| {
        format!("{}+{}", env!("CARGO_PKG_VERSION"), fingerprint().as_deref().unwrap_or("unknown"))
    });
    &BUILD
}

/// The first page of an executable has the sizes of its segments and the linker's build id.
fn fingerprint() -> io::Result<String> {
    // On Linux this is still the running program after an upgrade has replaced its file.
    let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
    let mut bytes = file.metadata()?.len().to_le_bytes().to_vec();
    file.take(4096).read_to_end(&mut bytes)?;
    Ok(sha1_smol::Sha1::from(bytes).digest().to_string()[..12].to_owned())
}
