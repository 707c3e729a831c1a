//! Reads the arguments of an intercepted system call from the thread that has made it.

use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;
use std::ffi::OsString;
use std::io::IoSliceMut;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

/// No page is smaller. A read that crosses into a page which is not mapped may fail as a whole.
const PAGE: usize = 4096;

pub(crate) fn absolute(thread: u32, directory: i32, name: PathBuf) -> nix::Result<PathBuf> {
    if name.is_absolute() {
        return Ok(name);
    }
    let link = if directory == libc::AT_FDCWD { "cwd".into() } else { format!("fd/{directory}") };
    let base = nix::fcntl::readlink(format!("/proc/{thread}/{link}").as_str())?;
    Ok(PathBuf::from(base).join(name).components().collect())
}

pub(crate) fn read_path(thread: u32, address: u64) -> nix::Result<PathBuf> {
    let address = address as usize;
    let mut bytes = read(thread, address, PAGE - address % PAGE)?;
    if !bytes.contains(&0) {
        bytes.extend(read(thread, address + bytes.len(), PAGE)?);
    }
    Ok(until_nul(&bytes))
}

pub(crate) fn until_nul(bytes: &[u8]) -> PathBuf {
    OsString::from_vec(bytes.iter().copied().take_while(|byte| *byte != 0).collect()).into()
}

pub(crate) fn read(thread: u32, base: usize, len: usize) -> nix::Result<Vec<u8>> {
    let mut bytes = vec![0; len];
    let remote = [RemoteIoVec { base, len }];
    let count = process_vm_readv(Pid::from_raw(thread as i32), &mut [IoSliceMut::new(&mut bytes)], &remote)?;
    bytes.truncate(count);
    Ok(bytes)
}
