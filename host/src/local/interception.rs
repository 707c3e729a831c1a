//! Intercepts the system calls of a node that its simulated disk, its redirected connections and its view need.
//!
//! A process can have only one seccomp listener, so they share it. The node's first process installs the filter just
//! before it executes its program, and hands the listener to its subreaper, which stays free of the filter.

use super::descendants;
use super::disk::whole_syncs;
use super::outside::renames;
use crate::descriptors;
use crate::redirect::{self, Redirector, Redirects};
use crate::seccomp::{Answer, Listener};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

/// The exit code of a shell for a program that it cannot execute.
const CANNOT_EXECUTE: i32 = 126;

/// The subreaper's side.
pub(super) struct Interception {
    /// Where the node's simulated disk is mounted.
    disk: Option<PathBuf>,
    redirector: Redirector,
    socket: UnixStream,
}

/// The side of the node's first process.
pub(super) struct Filter {
    calls: Vec<libc::c_long>,
    /// Whether the process must not run without it.
    is_required: bool,
    socket: UnixStream,
}

/// Both sides, unless there is nothing to intercept.
pub(super) fn prepare(
    disk: Option<PathBuf>,
    redirects: &Redirects,
) -> io::Result<Option<(Interception, Filter)>> {
    let mut calls = Vec::from_iter(disk.iter().flat_map(|_| whole_syncs::CALLS));
    calls.extend(redirects.calls());
    calls.extend(renames::calls());
    if calls.is_empty() {
        return Ok(None);
    }
    let (socket, other_end) = UnixStream::pair()?;
    Ok(Some((
        Interception { disk, redirector: Redirector::new(redirects)?, socket },
        Filter { calls, is_required: redirects.guard.is_some(), socket: other_end },
    )))
}

impl Filter {
    /// Applies it to this process. If the kernel refuses that, the node runs without, and its subreaper learns so.
    pub fn install(&self) -> io::Result<()> {
        let listener = Listener::install(&self.calls);
        if let (Err(errno), true) = (&listener, self.is_required) {
            // Only a number gets from here to the subreaper, so the reason goes to the process's log.
            super::warn(format_args!("{}", redirect::unguarded(errno)));
            // SAFETY: it does not return. The exit handlers of the parent must not run here.
            unsafe { libc::_exit(CANNOT_EXECUTE) }
        }
        descriptors::send(&self.socket, listener.as_ref().ok().map(AsFd::as_fd))
    }
}

impl Interception {
    /// Answers the calls in a thread that ends with this process. The node must have been started.
    pub fn serve(self) -> io::Result<()> {
        let listener = descriptors::receive(&self.socket)?.ok_or(io::ErrorKind::Unsupported)?;
        let answer = move |call: &libc::seccomp_notif| match &self.disk {
            _ if renames::calls().contains(&call.data.nr.into()) => renames::answer(call),
            Some(point) if libc::c_long::from(call.data.nr) != libc::SYS_connect => {
                let pids = descendants::find_all().into_iter().map(|process| process.seen.pid);
                Answer::Return(whole_syncs::answer(call, point, &whole_syncs::mapped_files(pids, point)))
            }
            _ => self.redirector.answer(call),
        };
        let serve = move || Listener::from(listener).serve(answer);
        std::thread::Builder::new().name("interception".into()).spawn(serve).map(drop)
    }
}
