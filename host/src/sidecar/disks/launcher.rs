//! The first program of a node that has a simulated disk.

use super::{SOCKET, TOOLS};
use crate::descriptors;
use crate::local::disk::whole_syncs;
use crate::seccomp::Listener;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// The sidecar's whole answer once the disk is mounted. Any other one is an error message.
pub(super) const MOUNTED: &str = "mounted";

/// Has the node's disk mounted, and executes its entry point. The arguments are its name and that entry point.
pub fn launch(arguments: &[OsString]) -> io::Result<Infallible> {
    let [node, program, arguments @ ..] = arguments else {
        return Err(io::Error::other("the container has neither an entry point nor a command"));
    };
    let directory = std::env::current_dir()?;
    let mounted = have_disk_mounted(&node.to_string_lossy());
    mounted.map_err(|error| io::Error::other(format!("cannot get the simulated disk: {error}")))?;
    // The mount may have covered the working directory.
    let error = Command::new(program).args(arguments).current_dir(directory).exec();
    Err(io::Error::other(format!("{}: {error}", program.display())))
}

fn have_disk_mounted(node: &str) -> io::Result<()> {
    let mut socket = UnixStream::connect(Path::new(TOOLS).join(SOCKET))?;
    let syncs = intercept_syncs()?;
    descriptors::send(&socket, Some(syncs.as_fd()))?;
    writeln!(socket, "{node}")?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    if answer == MOUNTED { Ok(()) } else { Err(io::Error::other(answer)) }
}

/// Without `CAP_SYS_ADMIN`, only a process that renounces new privileges may install a filter.
fn intercept_syncs() -> io::Result<Listener> {
    let listener = Listener::install(&whole_syncs::CALLS).or_else(|_| {
        nix::sys::prctl::set_no_new_privs()?;
        Listener::install(&whole_syncs::CALLS)
    });
    listener
        .map_err(|errno| io::Error::other(format!("its seccomp profile forbids a further filter: {errno}")))
}
