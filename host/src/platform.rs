//! Whether the features of Linux are available.

/// False on macOS. Tests set `ELENCHUS_TEST_PORTABLE` to run on Linux what runs there.
pub fn is_linux() -> bool {
    cfg!(target_os = "linux") && std::env::var_os("ELENCHUS_TEST_PORTABLE").is_none()
}

/// A file below `/proc`, where there is one.
pub fn read_proc(name: &str) -> Option<String> {
    is_linux().then(|| std::fs::read_to_string(format!("/proc/{name}")).ok())?
}
