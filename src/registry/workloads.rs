//! The workloads of a registry.

use super::{ErasedWorkload, Registry, erase};
use crate::plan::TrialSpec;
use elenchus_core::workload::Workload;
use elenchus_workloads::custom::Custom;
use elenchus_workloads::{KindList, WorkloadInfo, WorkloadKind, WorkloadSetup};
use std::fmt;
use std::panic::RefUnwindSafe;

/// A workload that can be run.
#[derive(Clone, Debug)]
pub struct WorkloadEntry {
    /// Its name, as `--workload` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    pub(super) info: WorkloadInfo,
    kind: &'static dyn AnyKind,
    is_built_in: bool,
}

impl WorkloadEntry {
    /// The name that means something else in the other workload.
    fn clash_with(&self, other: &WorkloadEntry) -> Option<String> {
        if self.name == other.name {
            return Some(format!("the workload `{}`", self.name));
        }
        let mut options = self.info.options.iter();
        let option = options
            .find(|own| other.info.option(own.spec().name).is_some_and(|it| !std::ptr::addr_eq(it, **own)))?;
        Some(format!("the option `{}`", option.spec().name))
    }

    fn of<W: Workload>(kind: &'static WorkloadKind<W>) -> WorkloadEntry {
        let info = kind.info();
        WorkloadEntry { name: info.name, about: info.about, info, kind, is_built_in: false }
    }
}

trait AnyKind: Sync + RefUnwindSafe {
    fn erased(&self, setup: &WorkloadSetup<'_>) -> Box<dyn ErasedWorkload>;
}

impl fmt::Debug for dyn AnyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WorkloadKind")
    }
}

impl<W: Workload> AnyKind for WorkloadKind<W> {
    fn erased(&self, setup: &WorkloadSetup<'_>) -> Box<dyn ErasedWorkload> {
        erase(self.make(setup))
    }
}

/// The workloads of Elenchus itself, the default first.
pub(super) fn builtin() -> Vec<WorkloadEntry> {
    struct Entries(Vec<WorkloadEntry>);
    impl KindList for Entries {
        fn add<W: Workload>(&mut self, kind: &'static WorkloadKind<W>) {
            self.0.push(WorkloadEntry { is_built_in: true, ..WorkloadEntry::of(kind) });
        }
    }
    let mut entries = Entries(Vec::new());
    elenchus_workloads::builtin(&mut entries);
    entries.0
}

impl Registry {
    /// Adds a workload with its options; [`WorkloadKind`] has an example.
    ///
    /// Options share their names with the flags and keys of Elenchus. Begin yours with the workload's name, so that
    /// those of a later version do not clash with them.
    ///
    /// It replaces a built-in workload that has its name, or another option with the name of one of its own.
    ///
    /// # Panics
    /// When such a workload was added before.
    pub fn with_workload<W: Workload>(mut self, kind: &'static WorkloadKind<W>) -> Registry {
        let entry = WorkloadEntry::of(kind);
        self.workloads.retain(|known| {
            let Some(clash) = known.clash_with(&entry) else { return true };
            assert!(known.is_built_in, "{clash} is registered twice");
            false
        });
        crate::settings::workloads::install(entry.info);
        self.workloads.push(entry);
        self
    }

    /// The workloads, the default first.
    pub fn workloads(&self) -> &[WorkloadEntry] {
        &self.workloads
    }

    /// The names of all workloads.
    pub fn workload_names(&self) -> Vec<&'static str> {
        self.workloads.iter().map(|entry| entry.name).collect()
    }

    pub(crate) fn workload_infos(&self) -> impl Iterator<Item = WorkloadInfo> {
        self.workloads.iter().map(|entry| entry.info)
    }

    /// What the workload of this name declares.
    pub(crate) fn workload_info(&self, name: &str) -> Option<WorkloadInfo> {
        self.workload_infos().find(|workload| workload.name == name)
    }

    /// The workload of a planned trial; `None` if there is none of that name. Every key that its clients use begins with
    /// `prefix`; checkers ignore it.
    pub fn workload_of(&self, plan: &TrialSpec, prefix: &str) -> Option<Box<dyn ErasedWorkload>> {
        let offered = self.capabilities(plan);
        let has_final_reads = plan.script.as_ref().is_none_or(|script| script.ends_with_workload());
        let nodes = plan.client_nodes();
        let mut setup = WorkloadSetup::default();
        setup.prefix = prefix;
        setup.offered = &offered;
        setup.is_shared =
            plan.testbed().can().shared || plan.cluster.as_ref().is_some_and(|it| it.has_units());
        setup.nodes = &nodes;
        setup.concurrency = plan.concurrency;
        setup.timeout = plan.timeout.0;
        setup.consistency = plan.consistency.chosen();
        setup.durability = plan.durability && plan.converges && has_final_reads;
        setup.options = plan.options();
        setup.requires_recovery = plan.require_recovery;
        setup.has_maelstrom_nodes = plan.node_program.is_some();
        if plan.application.is_some() {
            return Some(erase(elenchus_workloads::command::Runs));
        }
        if let Some(spec) = &plan.custom_workload {
            return Some(erase(
                Custom::new(spec, &setup, plan.converges).with_generator(plan.generator_program()),
            ));
        }
        let entry = self.workloads.iter().find(|entry| entry.name == plan.workload)?;
        if !plan.exercised {
            setup.as_released(&entry.info);
        }
        Some(entry.kind.erased(&setup))
    }
}
