//! The clock of one node: the patches of all its processes, which have the same offset.
//!
//! These are all processes in the session of the node and all descendants of its first process: the server
//! that a shell starts is patched with the shell. A child forked from a patched process inherits the patch;
//! one that executes another program has the right time until [`NodeClock::patch_new`] runs.

use super::offset::ClockOffset;
use super::patch::{Patch, PatchError};
use super::tracee::TraceError;
use super::variables::Observed;
use super::waits::{self, Wait};
use crate::local::processes::{self as host_processes, Identity, Process};
use elenchus_core::sorting::OrderBy;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Why the clock of a node could not be changed or restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeClockError {
    /// No process of the node is left.
    #[error("process {0} and its descendants have exited")]
    Gone(i32),
    /// `/proc` belongs to another pid namespace, so pids cannot be looked up in it.
    #[error("/proc belongs to another PID namespace, so processes cannot be patched")]
    Proc,
    /// It starts processes faster than they are patched.
    #[error("process {0} spawns children faster than their clocks can be set")]
    SpawnsTooFast(i32),
    /// One of them cannot be patched.
    #[error(transparent)]
    Patch(#[from] PatchError),
}

/// How many rounds of looking for new processes there are.
const ROUNDS: usize = 20;

/// The clock of a node.
#[derive(Debug, Default)]
pub struct NodeClock {
    offset: ClockOffset,
    patches: BTreeMap<i32, Patch>,
    /// How many reads there were at the last call of `was_read`.
    reads: u64,
}

impl NodeClock {
    /// Sets the clock offset of all processes of the node whose first process is `leader`.
    pub fn set(
        &mut self,
        leader: Identity,
        offset: ClockOffset,
        deadline: Instant,
    ) -> Result<(), NodeClockError> {
        self.offset = offset;
        self.reads = 0;
        self.patch_new(leader, deadline)
    }

    /// Patches the processes that are not patched yet.
    pub(crate) fn patch_new(&mut self, leader: Identity, deadline: Instant) -> Result<(), NodeClockError> {
        let mut patched = BTreeSet::new();
        for _ in 0..ROUNDS {
            let processes = processes(leader)?;
            if processes.is_empty() {
                return Err(NodeClockError::Gone(leader.pid));
            }
            let new: Vec<i32> = processes.into_iter().filter(|pid| !patched.contains(pid)).collect();
            if new.is_empty() {
                return Ok(());
            }
            for pid in new {
                match self.patch_process(pid, deadline) {
                    Ok(()) => drop(patched.insert(pid)),
                    // It has ended, so the next round does not list it.
                    Err(error) if error.is_gone() => drop(self.patches.remove(&pid)),
                    // It executed another program while it was patched.
                    Err(error) if error.is_transient() => std::thread::sleep(Duration::from_millis(1)),
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Err(NodeClockError::SpawnsTooFast(leader.pid))
    }

    fn patch_process(&mut self, pid: i32, deadline: Instant) -> Result<(), PatchError> {
        let known = self.patches.get(&pid);
        if let Some(patch) = known.filter(|patch| patch.is_active() == Ok(true)) {
            return patch.set(&self.offset);
        }
        let patch = match Patch::find(pid)? {
            Some(patch) => {
                patch.set(&self.offset)?;
                patch
            }
            None => {
                let block = known.map(Patch::block);
                Patch::install(pid, block, &self.offset, deadline)?
            }
        };
        self.patches.insert(pid, patch);
        Ok(())
    }

    /// Sets all clocks right at once; then the patches are removed. All processes are tried before the first
    /// error is returned; the clock of a process that cannot be stopped is right all the same.
    pub fn restore(&mut self, leader: Identity, deadline: Instant) -> Result<(), NodeClockError> {
        self.offset = ClockOffset::default();
        self.reads = 0;
        let mut result = Ok(());
        let active = self.patches.iter().filter(|(_, patch)| patch.is_active() == Ok(true));
        let mut pids: BTreeSet<i32> = active.map(|(pid, _)| *pid).collect();
        pids.extend(processes(leader)?);
        for pid in pids {
            match restore(pid, deadline) {
                Ok(()) => {}
                Err(error) if error.is_gone() => drop(self.patches.remove(&pid)),
                Err(error) => result = result.and(Err(error.into())),
            }
        }
        result
    }

    /// What the processes have read since the offset was set. If they differ, the largest error counts.
    pub fn observed(&self) -> Observed {
        self.each_shown()
            .max_by_key(|observed| (observed.ahead_ns.unsigned_abs(), observed.reads))
            .unwrap_or_default()
    }

    /// Whether a wrong time was read since the last call.
    pub(crate) fn was_read(&mut self) -> bool {
        let reads = self.each_shown().map(|observed| observed.reads).fold(0, u64::saturating_add);
        std::mem::replace(&mut self.reads, reads) < reads
    }

    fn each_shown(&self) -> impl Iterator<Item = Observed> {
        let active = self.patches.values().filter(|patch| patch.is_active() == Ok(true));
        active.filter_map(|patch| patch.observed().ok())
    }

    /// A wait for a wall-clock time `within` this time from now, if one of the processes is in such a wait now.
    pub fn wait(&self, leader: Identity, within: Duration) -> Result<Option<Wait>, NodeClockError> {
        Ok(processes(leader)?.into_iter().find_map(|pid| waits::find(pid, within)))
    }

    /// Whether the clock is meant to be wrong.
    pub fn is_set(&self) -> bool {
        !self.offset.is_zero()
    }
}

fn restore(pid: i32, deadline: Instant) -> Result<(), PatchError> {
    let patch = match Patch::find(pid) {
        Ok(Some(patch)) => patch,
        // A process that cannot be patched has no patch to remove.
        Ok(None) | Err(PatchError::Image(..) | PatchError::NoVdso(_) | PatchError::TooShort(..)) => {
            return Ok(());
        }
        Err(error) => return Err(error),
    };
    patch.set(&ClockOffset::default())?;
    match patch.remove(deadline) {
        // Its clock is right, only slower to read.
        Err(PatchError::Trace(TraceError::Timeout { .. })) => Ok(()),
        result => result,
    }
}

/// The living processes of the node; none if the pid of `leader` belongs to another process by now. Parents
/// come first: a child that is about to execute another program may still share the memory of its parent, and
/// is patched with it.
fn processes(leader: Identity) -> Result<Vec<i32>, NodeClockError> {
    if Process::find_own().is_none_or(|own| own.identity.pid != std::process::id() as i32) {
        return Err(NodeClockError::Proc);
    }
    if Process::find(leader.pid).is_some_and(|process| process.identity != leader) {
        return Ok(vec![]);
    }
    let mut found = host_processes::family(leader.pid);
    found.order_by_key(|identity| identity.start);
    Ok(found.iter().map(|identity| identity.pid).collect())
}
