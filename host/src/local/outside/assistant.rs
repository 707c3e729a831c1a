//! A process that does for the controller what only a process in the application's namespaces can do.

use super::Files;
use crate::descriptors;
use crate::local::network::own_socket;
use crate::local::processes::Process;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, PoisonError};

/// The requests, each of which is one byte.
const SOCKET: u8 = b's';
const IS_BUSY: u8 = b'b';

/// The controller's end.
pub(super) struct Assistant(Mutex<UnixStream>);

impl Assistant {
    pub fn new(socket: UnixStream) -> Assistant {
        Assistant(Mutex::new(socket))
    }

    /// Waits for the assistant's first message, which follows the set-up of its namespaces.
    pub fn files(&self) -> io::Result<Files> {
        let socket = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let root = descriptors::receive(&*socket)?;
        let mut line = String::new();
        BufReader::new(&*socket).read_line(&mut line)?;
        match (root, serde_json::from_str::<Result<Vec<String>, i32>>(&line)?) {
            (Some(root), Ok(refusals)) => Ok(Files { root, refusals }),
            (_, result) => Err(io::Error::from_raw_os_error(result.err().unwrap_or(libc::EIO))),
        }
    }

    pub fn socket(&self) -> io::Result<OwnedFd> {
        let mut socket = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        socket.write_all(&[SOCKET])?;
        descriptors::receive(&*socket)?
            .ok_or_else(|| io::Error::other("no socket can be made outside the trial"))
    }

    pub fn is_busy(&self) -> bool {
        let mut socket = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut answer = [0];
        socket.write_all(&[IS_BUSY]).and_then(|()| socket.read_exact(&mut answer)).is_ok() && answer == [1]
    }
}

/// Sends the first message. `prepared` has the directories that could not be copied.
pub(super) fn report(mut socket: &UnixStream, prepared: &io::Result<Vec<String>>) -> io::Result<()> {
    descriptors::send(socket, Some(fs::File::open("/")?.as_fd()))?;
    let result = prepared.as_ref().map_err(|error| error.raw_os_error().unwrap_or(libc::EIO));
    socket.write_all(&crate::local::protocol::encode(&result))
}

/// Answers requests until the socket is closed.
pub(super) fn serve(mut socket: UnixStream) -> io::Result<()> {
    let mut request = [0];
    loop {
        socket.read_exact(&mut request)?;
        match request {
            [SOCKET] => descriptors::send(&socket, own_socket().ok().as_ref().map(AsFd::as_fd))?,
            _ => socket.write_all(&[u8::from(is_application_busy())])?,
        }
    }
}

fn is_application_busy() -> bool {
    // A `/proc` from outside would show the whole machine.
    if !Process::has_own_proc() {
        return false;
    }
    let own = std::process::id() as i32;
    // The supervisor has the pid 1, and its children are the subreapers.
    let is_of_application = |process: &Process| process.parent > 1 && process.identity.pid != own;
    Process::all().into_iter().filter(is_of_application).any(|process| has_busy_thread(process.identity.pid))
}

fn has_busy_thread(pid: i32) -> bool {
    let is_busy = |stat: String| stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['R', 'D']));
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.any(|thread| fs::read_to_string(thread.path().join("stat")).is_ok_and(is_busy))
}
