//! Suspends a node with the freezer of cgroups, whatever process groups its processes have.
//!
//! A parent process is notified when a signal stops its child. So where a v2 cgroup can be
//! created, the group in which the node started is frozen, after processes that have left it were moved back;
//! when the pause ends all of them continue. No process notices the pause.
//!
//! Deliberately absent: the freezer of version 1. Processes that it has frozen do not react to SIGKILL until
//! they are thawed, so a killed trial would leave them behind.

use super::hierarchy::{self, CgroupError, Hierarchy};
use super::{group_name, move_out_and_remove, move_process, read, write};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The file that freezes a group, and the one that shows whether it is frozen.
const FREEZE: &str = "cgroup.freeze";
const EVENTS: &str = "cgroup.events";

/// A frozen group of a node.
#[derive(Debug)]
pub(crate) struct Freeze {
    group: PathBuf,
    home: PathBuf,
}

impl Freeze {
    /// Freezes a group of `node`, in the trial with this token; it is empty, unless a limit uses the same
    /// group. Processes that enter it later are frozen, too.
    pub fn begin(token: &str, node: &str) -> io::Result<Freeze> {
        let Hierarchy { parent, home, .. } = find_hierarchy().map_err(io::Error::other)?;
        let group = parent.join(group_name(token, node));
        let is_ours = match fs::create_dir(&group) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
            made => made.map(|()| true).map_err(|error| super::with_path(&group, error))?,
        };
        let freeze = Freeze { group, home };
        if let Err(error) = write(&freeze.group.join(FREEZE), "1") {
            if is_ours {
                let _ = fs::remove_dir(&freeze.group);
            }
            return Err(error);
        }
        Ok(freeze)
    }

    /// Freezes these processes. Returns how many of them were not in the group before.
    pub fn add_processes(&self, pids: &[i32]) -> io::Result<usize> {
        let processes_in = super::processes_in(&self.group)?;
        let new: Vec<i32> = pids.iter().copied().filter(|pid| !processes_in.contains(pid)).collect();
        new.iter().try_for_each(|pid| move_process(&self.group, *pid))?;
        Ok(new.len())
    }

    /// Whether all processes in it are frozen.
    pub fn is_complete(&self) -> io::Result<bool> {
        Ok(super::sum_of_keys(&read(&self.group.join(EVENTS))?, &["frozen"]) == 1)
    }

    /// Thaws all processes, moves them back to their previous group, and removes this one; with `keep` they
    /// stay in it, because a limit uses it, too. It can be called again after an error.
    pub fn end(&self, keep: bool) -> io::Result<()> {
        if !self.group.exists() {
            return Ok(());
        }
        thaw(&self.group)?;
        if keep { Ok(()) } else { move_out_and_remove(&self.group, &self.home) }
    }
}

/// Thaws all processes in the group.
pub(super) fn thaw(group: &Path) -> io::Result<()> {
    let file = group.join(FREEZE);
    if file.exists() { write(&file, "0") } else { Ok(()) }
}

/// The hierarchy in which groups can be frozen.
pub(super) fn find_hierarchy() -> Result<Hierarchy, CgroupError> {
    let (mounts, own) = hierarchy::read_layout()?;
    hierarchy::unified(&mounts, &own)
}

/// Whether this user may freeze processes here: returns where, or what is missing. Changes nothing.
pub fn probe() -> Result<String, CgroupError> {
    let parent = find_hierarchy()?.parent;
    super::check_writable(&parent)?;
    Ok(format!("cgroup v2 in {}", parent.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt;
    use std::process::{Child, Command, Stdio};
    use std::time::{Duration, Instant};
    use tempfile::{NamedTempFile, TempPath};

    /// A shell in a session of its own that appends a byte to a file in each iteration. A file that is
    /// rewritten is empty for a moment, and its count would fall.
    struct Counter {
        child: Child,
        file: TempPath,
    }

    impl Counter {
        fn start() -> Counter {
            let file = NamedTempFile::new().expect("a temporary file").into_temp_path();
            let count = "while :; do echo >> \"$0\"; sleep 0.01; done";
            let mut command = Command::new("sh");
            command.arg("-c").arg(count).arg(&file).stdin(Stdio::null());
            // SAFETY: one system call between fork and exec.
            unsafe { command.pre_exec(|| nix::unistd::setsid().map(|_| ()).map_err(Into::into)) };
            Counter { child: command.spawn().expect("a shell"), file }
        }

        fn pids(&self) -> Vec<i32> {
            let family = crate::local::processes::family(self.child.id() as i32);
            family.iter().map(|identity| identity.pid).collect()
        }

        fn count(&self) -> u64 {
            fs::metadata(&self.file).map_or(0, |file| file.len())
        }

        /// Whether it continues to count, however busy the machine is.
        fn counts(&self) -> bool {
            self.counts_within(Duration::from_secs(20))
        }

        fn counts_within(&self, limit: Duration) -> bool {
            let (earlier, until) = (self.count(), Instant::now() + limit);
            while self.count() <= earlier && Instant::now() < until {
                std::thread::sleep(Duration::from_millis(10));
            }
            self.count() > earlier
        }

        /// Freezes it, and waits until all its processes are frozen.
        fn freeze(&self, token: &str) -> Freeze {
            let freeze = Freeze::begin(token, "n1").expect("it may");
            let until = Instant::now() + Duration::from_secs(20);
            while freeze.add_processes(&self.pids()).expect("admitted") > 0
                || !freeze.is_complete().expect("a readable group")
            {
                assert!(Instant::now() < until, "timeout: the processes are not frozen");
                std::thread::sleep(Duration::from_millis(2));
            }
            freeze
        }
    }

    impl Drop for Counter {
        fn drop(&mut self) {
            let _ = (self.child.kill(), self.child.wait());
        }
    }

    fn may_not() -> bool {
        probe().inspect_err(|why| crate::needs::skip("cgroups", &why.to_string())).is_err()
    }

    #[test]
    fn a_frozen_process_stops_and_continues() {
        if may_not() {
            return;
        }
        let counter = Counter::start();
        assert!(counter.counts());
        let freeze = counter.freeze(&format!("freeze{}", std::process::id()));
        assert!(!counter.counts_within(Duration::from_millis(500)));
        freeze.end(true).expect("thawed");
        assert!(counter.counts() && freeze.group.exists(), "a limit may still need it");
        freeze.end(false).expect("removed");
        assert!(counter.counts() && !freeze.group.exists());
        freeze.end(false).expect("again");
    }

    #[test]
    fn a_frozen_process_can_be_killed_and_its_group_is_removed() {
        if may_not() {
            return;
        }
        let (mut counter, token) = (Counter::start(), format!("frozen{}", std::process::id()));
        let freeze = counter.freeze(&token);
        counter.child.kill().expect("a child");
        counter.child.wait().expect("it dies");
        // A `sleep` that the shell has started may still be in the group, and continues.
        assert_eq!(crate::local::resources::sweep(&token).expect("swept"), 1);
        assert!(!freeze.group.exists());
    }
}
