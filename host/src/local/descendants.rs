//! The descendants of this process, with the pids by which it can signal them.
//!
//! They are found through their parents in `/proc`, so no session and no process group hides one. Where the
//! `/proc` of a container cannot be mounted again it shows the pids of an outer pid namespace; `NSpid` in
//! `status` (proc_pid_status(5)) then contains the pids of this namespace.

use super::processes::{FIRST_PID, Identity, Process};
use elenchus_core::sorting::OrderBy;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs;

/// A running descendant of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Descendant {
    /// Its pid in the pid namespace of this process.
    pub pid: i32,
    /// Whether it is a child of this process.
    pub is_child: bool,
    /// Its identity in `/proc`.
    pub seen: Identity,
}

/// All running descendants of this process, the oldest first.
pub(super) fn find_all() -> Vec<Descendant> {
    let Some(own) = Process::find_own().map(|own| own.identity.pid) else { return vec![] };
    // The depth of the pid namespace of this process below that of `/proc`.
    let depth = if own == std::process::id() as i32 { 1 } else { namespace_pids(own).len() };
    let running = descendants_of(own, &Process::all()).into_iter().filter(is_running);
    let mut find_all: Vec<Descendant> = running
        .filter_map(|process| {
            let seen = process.identity;
            let pid = if depth == 1 { seen.pid } else { *namespace_pids(seen.pid).get(depth - 1)? };
            Some(Descendant { pid, is_child: process.parent == own, seen })
        })
        .collect();
    find_all.order_by_key(|descendant| (descendant.seen.start, descendant.seen.pid));
    find_all
}

/// The first process of this PID namespace and its descendants, as if it were the only child of this process.
pub(super) fn find_in_container() -> Vec<Descendant> {
    let mut family = descendants_of(FIRST_PID, &Process::all());
    family.extend(Process::find(FIRST_PID));
    family.retain(is_running);
    family.order_by_key(|process| (process.identity.start, process.identity.pid));
    let descendant = |seen: Identity| Descendant { pid: seen.pid, is_child: seen.pid == FIRST_PID, seen };
    family.iter().map(|process| descendant(process.identity)).collect()
}

/// The processes in `all` that descend from this pid.
fn descendants_of(ancestor: i32, all: &[Process]) -> Vec<Process> {
    let (mut parents, mut visited, mut descendants_of) = (vec![ancestor], BTreeSet::from([ancestor]), vec![]);
    while let Some(parent) = parents.pop() {
        for child in all.iter().filter(|process| process.parent == parent) {
            // Pids that were reused while `/proc` was read could form a circle.
            if visited.insert(child.identity.pid) {
                parents.push(child.identity.pid);
                descendants_of.push(*child);
            }
        }
    }
    descendants_of
}

/// The pids of a process in all pid namespaces that it is in, beginning with that of `/proc`.
fn namespace_pids(seen: i32) -> Vec<i32> {
    let status = fs::read_to_string(format!("/proc/{seen}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    line.unwrap_or_default().split_whitespace().filter_map(|number| number.parse().ok()).collect()
}

/// A process whose first thread has ended is shown as a zombie while other threads still run.
fn is_running(process: &Process) -> bool {
    !process.is_zombie || thread_states(process.identity.pid).iter().any(|state| !"ZX".contains(*state))
}

/// The state of each thread of a process, as the letter in `/proc/PID/stat`.
fn thread_states(seen: i32) -> Vec<char> {
    let Ok(thread_states) = fs::read_dir(format!("/proc/{seen}/task")) else { return vec![] };
    let stats = thread_states.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("stat")).ok());
    stats.filter_map(|stat| stat.rsplit_once(") ")?.1.chars().next()).collect()
}

impl Descendant {
    /// Sends it a signal, unless it has ended.
    pub fn signal(&self, signal: Signal) {
        if Process::find(self.seen.pid).is_some_and(|process| process.identity == self.seen) {
            // It may have ended meanwhile.
            let _ = kill(Pid::from_raw(self.pid), signal);
        }
    }

    /// Whether all its threads are stopped.
    pub fn is_stopped(&self) -> bool {
        thread_states(self.seen.pid).iter().all(|state| "TtZX".contains(*state))
    }

    /// Whether a tracer holds one of its threads, which may run again at any time.
    pub fn is_held(&self) -> bool {
        thread_states(self.seen.pid).contains(&'t')
    }

    /// Its command name, unless it has ended. Control characters are replaced, because the name is shown on
    /// terminals.
    pub fn name(&self) -> Option<String> {
        let name = fs::read(format!("/proc/{}/comm", self.seen.pid)).ok()?;
        let name = String::from_utf8_lossy(&name);
        Some(name.trim_end().chars().map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(pid: i32, parent: i32) -> Process {
        let identity = Identity { pid, start: pid as u64 };
        Process { identity, is_zombie: false, parent, group: pid, session: pid }
    }

    #[test]
    fn descendants_are_found_through_their_parents() {
        let all = [process(9, 7), process(7, 5), process(8, 1), process(5, 1), process(6, 5)];
        let mut descendants_of: Vec<i32> =
            descendants_of(5, &all).iter().map(|process| process.identity.pid).collect();
        descendants_of.sort();
        assert_eq!(descendants_of, [6, 7, 9]);
    }

    #[test]
    fn a_circle_of_reused_pids_ends() {
        assert_eq!(descendants_of(1, &[process(2, 1), process(3, 2), process(1, 3)]).len(), 2);
        assert_eq!(descendants_of(4, &[process(2, 1)]), []);
    }

    #[test]
    fn the_last_namespace_pid_is_that_of_this_process() {
        assert_eq!(
            namespace_pids(Process::find_own().expect("it runs").identity.pid).last(),
            Some(&(std::process::id() as i32))
        );
        assert!(namespace_pids(-1).is_empty());
    }
}
