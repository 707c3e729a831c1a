//! The directory of an agent: its files, and the lock that says whether an agent runs there.
//!
//! The lock is the kernel's (`flock`), held by the agent and its supervisor: it is free exactly when both
//! have ended, in whatever way. The lock file names the agent's process, so that it can be asked to end.

use crate::local::processes::{self, Identity, Process};
use crate::local::protocol::encode;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::mem::ManuallyDrop;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The socket's name in the directory. A socket's address is shorter than a path may be, so both ends change
/// to the directory first.
pub(super) const SOCKET: &str = "socket";

/// An agent's directory.
#[derive(Clone, Debug)]
pub(super) struct Folder(PathBuf);

/// The agent that runs in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunningAgent {
    /// Its process.
    pub identity: Identity,
    /// The boot in which it started.
    pub boot: String,
}

/// The lock on a directory.
#[derive(Debug)]
pub(super) struct Lock(ManuallyDrop<Flock<File>>);

impl Folder {
    /// The directory at this path, created if it does not exist.
    pub fn make(path: &Path) -> io::Result<Folder> {
        // Nodes of other users must be able to pass through it to their own directories.
        fs::DirBuilder::new().recursive(true).mode(0o711).create(path)?;
        Folder::find(path)
    }

    /// The existing directory at this path.
    pub fn find(path: &Path) -> io::Result<Folder> {
        Ok(Folder(path.canonicalize()?))
    }

    /// Its absolute path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The agent's log.
    pub fn log(&self) -> PathBuf {
        self.0.join("agent.log")
    }

    /// The list of changes to undo.
    pub fn faults(&self) -> PathBuf {
        self.0.join("faults.jsonl")
    }

    /// The list of processes.
    pub fn journal(&self) -> PathBuf {
        self.0.join(crate::local::journal::FILE)
    }

    fn lock_file(&self) -> PathBuf {
        self.0.join("agent.lock")
    }

    /// Takes the lock; `None` if an agent or its supervisor runs here.
    pub fn lock(&self) -> io::Result<Option<Lock>> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).mode(0o600);
        match Flock::lock(file.open(self.lock_file())?, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => Ok(Some(Lock(ManuallyDrop::new(lock)))),
            Err((_, Errno::EWOULDBLOCK)) => Ok(None),
            Err((_, errno)) => Err(errno.into()),
        }
    }

    /// The agent that holds the lock, if it has written its process into the file and is still alive.
    pub(crate) fn running_agent(&self) -> Option<RunningAgent> {
        let running_agent: RunningAgent = serde_json::from_slice(&fs::read(self.lock_file()).ok()?).ok()?;
        let is_here = processes::boot_id().ok()? == running_agent.boot && running_agent.identity.is_alive();
        is_here.then_some(running_agent)
    }
}

impl Lock {
    /// Writes this process into the lock file.
    pub fn record(&mut self) -> io::Result<RunningAgent> {
        let own = Process::find(std::process::id() as i32);
        let own = own.ok_or_else(|| io::Error::other("/proc does not show this process"))?;
        let running_agent = RunningAgent { identity: own.identity, boot: processes::boot_id()? };
        let mut file: &File = &self.0;
        file.set_len(0)?;
        file.write_all(&encode(&running_agent))?;
        Ok(running_agent)
    }

    /// Releases the lock. Without this call it lasts as long as any process that was forked while it was
    /// held.
    pub fn release(self) {
        drop(ManuallyDrop::into_inner(self.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_locked_by_one_agent_at_a_time() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("folder");
        let folder = Folder::make(&path).unwrap();
        let mut lock = folder.lock().unwrap().expect("the folder is free");
        assert_eq!(folder.running_agent(), None);
        let running_agent = lock.record().unwrap();
        assert!(folder.lock().unwrap().is_none());
        assert_eq!(folder.running_agent(), Some(running_agent.clone()));
        lock.release();
        // A process with the same number from before, or from another boot, is not this agent.
        let reused = RunningAgent {
            identity: Identity { start: 1, ..running_agent.identity },
            ..running_agent.clone()
        };
        let other = RunningAgent { boot: "another".into(), ..running_agent };
        for stale in [&reused, &other] {
            fs::write(path.join("agent.lock"), super::encode(stale)).unwrap();
            assert_eq!(folder.running_agent(), None);
        }
        fs::write(path.join("agent.lock"), "garbage").unwrap();
        assert_eq!(folder.running_agent(), None);
        folder.lock().unwrap().expect("the lock was released").release();
    }
}
