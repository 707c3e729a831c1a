//! What the audit needs to know about the current process of each instance.

use super::LiveCluster;
use crate::plan::{Testbed, TrialSpec};
use elenchus_core::crash_point::{Action, CrashPoint};
use elenchus_core::process::NodeId;
use elenchus_core::system::Spawn;
use elenchus_systems::antithesis;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

#[derive(Default)]
pub(super) struct Processes {
    running: RefCell<BTreeMap<NodeId, Process>>,
    first_starts: RefCell<BTreeMap<NodeId, SystemTime>>,
    /// The crash point that is set for each instance.
    points: RefCell<BTreeMap<NodeId, Option<CrashPoint>>>,
    /// Whether each start gets its own file for assertions. The machines of containers collect those themselves.
    collects_assertions: bool,
    assertion_files: RefCell<BTreeMap<NodeId, Vec<PathBuf>>>,
}

struct Process {
    started: Instant,
    had_disk_error: bool,
}

impl Processes {
    pub fn of(plan: &TrialSpec) -> Processes {
        let collects_assertions =
            plan.audit.is_some() && matches!(plan.testbed(), Testbed::Local | Testbed::Hosts);
        Processes { collects_assertions, ..Processes::default() }
    }

    /// Notes a start, which does nothing to an instance that runs, and gives it a file for its assertions.
    pub fn starts(&self, instance: &NodeId, spawn: &mut Spawn) {
        let process = Process { started: Instant::now(), had_disk_error: false };
        self.running.borrow_mut().entry(instance.clone()).or_insert(process);
        self.first_starts.borrow_mut().entry(instance.clone()).or_insert_with(SystemTime::now);

        let has_own = spawn.env.iter().any(|(name, _)| name == antithesis::VARIABLE);
        let Some(directory) = spawn.cwd.as_ref().filter(|_| self.collects_assertions && !has_own) else {
            return;
        };
        // The node's user may write here, and no disk fault reaches it.
        let path = directory.join(antithesis::fresh_name());
        spawn.env.push((antithesis::VARIABLE.into(), path.display().to_string()));
        self.assertion_files.borrow_mut().entry(instance.clone()).or_default().push(path);
    }

    /// Forgets the instance's process, and returns how long it ran.
    pub fn ended(&self, instance: &NodeId) -> Option<Duration> {
        self.running.borrow_mut().remove(instance).map(|process| process.started.elapsed())
    }

    pub(crate) fn had_disk_error(&self, instance: &NodeId) {
        if let Some(process) = self.running.borrow_mut().get_mut(instance) {
            process.had_disk_error = true;
        }
    }

    /// What the crash point that is set for the instance does.
    pub(crate) fn armed_action(&self, instance: &NodeId) -> Option<Action> {
        Some(self.points.borrow().get(instance)?.as_ref()?.action)
    }

    /// Notes the instance's next crash point, and what the last one did if it `was_reached`.
    pub(crate) fn replace_point(&self, instance: &NodeId, next: Option<CrashPoint>, was_reached: bool) {
        let last = self.points.borrow_mut().insert(instance.clone(), next).flatten();
        // The healing of a failed call kills the process too.
        if was_reached && last.is_some_and(|point| point.action != Action::Stall) {
            self.ended(instance);
        }
    }
}

impl LiveCluster {
    pub(in crate::run) fn uptime(&self, instance: &NodeId) -> Option<Duration> {
        self.processes.running.borrow().get(instance).map(|process| process.started.elapsed())
    }

    pub(in crate::run) fn first_start(&self, instance: &NodeId) -> Option<SystemTime> {
        self.processes.first_starts.borrow().get(instance).copied()
    }

    /// Whether the running process got a disk error, after which a careful server refuses work until it is restarted.
    pub(in crate::run) fn had_disk_error(&self, instance: &NodeId) -> bool {
        self.processes.running.borrow().get(instance).is_some_and(|process| process.had_disk_error)
    }

    /// The files that the Antithesis SDKs may have written, on the machine of each instance.
    pub(in crate::run) fn assertion_files(&self) -> BTreeMap<NodeId, Vec<PathBuf>> {
        self.processes.assertion_files.borrow().clone()
    }
}
