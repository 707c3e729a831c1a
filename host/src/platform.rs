//! Whether the features of Linux are available.

/// False on macOS. Tests set `ELENCHUS_TEST_PORTABLE` to run on Linux what runs there.
pub fn is_linux() -> bool {
    cfg!(target_os = "linux") && std::env::var_os("ELENCHUS_TEST_PORTABLE").is_none()
}

/// A file below `/proc`, where there is one.
pub fn read_proc(name: &str) -> Option<String> {
    is_linux().then(|| std::fs::read_to_string(format!("/proc/{name}")).ok())?
}

/// Whether this process runs in a container of Docker or Podman, where flags of `docker run` decide what it may do.
pub fn is_in_container() -> bool {
    ["/.dockerenv", "/run/.containerenv"].iter().any(|marker| std::path::Path::new(marker).exists())
}

/// The user who has started this process with `sudo`.
pub(crate) fn sudo_user() -> Option<u32> {
    if !nix::unistd::geteuid().is_root() {
        return None;
    }
    std::env::var("SUDO_UID").ok()?.parse().ok()
}
