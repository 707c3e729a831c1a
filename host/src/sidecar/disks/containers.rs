//! The nodes' containers, as the disk sidecar reaches them from the host's PID namespace.

use crate::local::processes::{Identity, Process};
use crate::machines::Killer;
use crate::seccomp::owned;
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use nix::errno::Errno;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a killed container may take to end. One that cgroup v1 has frozen ends only when it is resumed, and runs
/// no more code meanwhile.
const END_LIMIT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(2);

/// One run of a container: the processes of its PID namespace.
pub(super) struct Run {
    /// While it is open, no other namespace gets its inode number.
    namespace: File,
    first: Identity,
}

impl Run {
    /// The run that this process belongs to.
    pub fn of(pid: i32) -> io::Result<Run> {
        let namespace = File::open(format!("/proc/{pid}/ns/pid"))?;
        // A kill would otherwise end every process of the host.
        if namespace.metadata()?.ino() == fs::metadata("/proc/self/ns/pid")?.ino() {
            return Err(io::Error::other("a node must have its own PID namespace"));
        }
        let first = processes_in(&namespace).first().copied().ok_or(io::ErrorKind::NotFound)?;
        Ok(Run { namespace, first })
    }

    /// Its processes, the oldest first.
    pub fn processes(&self) -> Vec<Identity> {
        processes_in(&self.namespace)
    }

    /// The first process of a namespace is reaped only after all others have ended.
    fn has_ended(&self) -> bool {
        Process::find(self.first.pid).is_none_or(|process| process.identity != self.first)
    }
}

fn processes_in(namespace: &File) -> Vec<Identity> {
    let Ok(namespace) = namespace.metadata() else { return Vec::new() };
    let is_inside = |process: &Identity| {
        fs::metadata(format!("/proc/{}/ns/pid", process.pid)).is_ok_and(|own| own.ino() == namespace.ino())
    };
    let mut inside = Vec::from_iter(Process::all().into_iter().map(|it| it.identity).filter(is_inside));
    inside.order_by_key(|process| (process.start, process.pid));
    inside
}

#[derive(Default)]
struct Container {
    run: Option<Arc<Run>>,
    is_killed: bool,
    /// The kills that the controller has not asked about.
    kills: u64,
}

/// The container of each node that a launcher has announced.
#[derive(Clone, Default)]
pub(super) struct Containers(Arc<Mutex<BTreeMap<NodeId, Container>>>);

impl Containers {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Container>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn started(&self, node: &NodeId, run: Arc<Run>) {
        let mut all = self.lock();
        let container = all.entry(node.clone()).or_default();
        container.run = Some(run);
        container.is_killed = false;
    }

    pub(crate) fn take_kills(&self, node: &NodeId) -> u64 {
        self.lock().get_mut(node).map_or(0, |container| std::mem::take(&mut container.kills))
    }

    /// Whether the node's last run was killed. It is said only once.
    pub(crate) fn take_killed_run(&self, node: &NodeId) -> bool {
        let mut all = self.lock();
        all.get_mut(node).is_some_and(|container| container.is_killed && container.run.take().is_some())
    }

    /// Sends SIGKILL to the node's processes, and returns their run unless that has ended.
    pub fn signal(&self, node: &NodeId) -> Option<Arc<Run>> {
        let mut all = self.lock();
        let container = all.get_mut(node)?;
        let run = container.run.clone().filter(|run| !run.has_ended())?;
        if !container.is_killed {
            container.is_killed = true;
            container.kills += 1;
            // The others would end with the first process, but that may be waiting for the disk.
            for process in run.processes() {
                let _ = kill(Pid::from_raw(process.pid), Signal::SIGKILL);
            }
        }
        Some(run)
    }
}

impl Killer for Containers {
    async fn send_kill(&self, node: &NodeId) -> Result<(), Cause> {
        self.signal(node);
        Ok(())
    }

    async fn kill_and_wait(&self, node: &NodeId) -> Result<ProcessCounts, Cause> {
        let deadline = Instant::now() + END_LIMIT;
        if let Some(run) = self.signal(node) {
            while !run.has_ended() && Instant::now() < deadline {
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(ProcessCounts::new())
    }
}

/// Makes the mount at `point` appear at `target` in the mount namespace of a process. It needs Linux 5.2.
pub(super) fn mount_into(pid: i32, point: &Path, target: &Path) -> io::Result<()> {
    let namespace = File::open(format!("/proc/{pid}/ns/mnt"))?;
    let copy = copy_mount(point)?;
    let enter_and_attach = || {
        unshare(CloneFlags::CLONE_FS)?;
        setns(&namespace, CloneFlags::CLONE_NEWNS)?;
        attach_mount(&copy, target)
    };
    // The thread cannot return from that namespace, so it ends there.
    let attached = std::thread::scope(|scope| scope.spawn(enter_and_attach).join());
    attached.map_err(|_| io::Error::other("the thread that mounts the disk has panicked"))?
}

/// A copy of a mount that is attached nowhere: `open_tree(2)`.
fn copy_mount(point: &Path) -> io::Result<OwnedFd> {
    const OPEN_TREE_CLONE: libc::c_int = 1;
    let point = CString::new(point.as_os_str().as_bytes())?;
    let flags = OPEN_TREE_CLONE | libc::O_CLOEXEC;
    // SAFETY: the path outlives the call, which returns a new descriptor.
    Ok(unsafe { owned(libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, point.as_ptr(), flags)) }?)
}

/// Attaches such a copy: `move_mount(2)`.
fn attach_mount(copy: &OwnedFd, target: &Path) -> io::Result<()> {
    const FROM_EMPTY_PATH: libc::c_uint = 0x04;
    const TO_SYMLINKS: libc::c_uint = 0x10;
    let target = CString::new(target.as_os_str().as_bytes())?;
    let flags = FROM_EMPTY_PATH | TO_SYMLINKS;
    // SAFETY: the call only reads the two paths, which outlive it.
    let result = unsafe {
        libc::syscall(
            libc::SYS_move_mount,
            copy.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_FDCWD,
            target.as_ptr(),
            flags,
        )
    };
    Ok(Errno::result(result).map(drop)?)
}
