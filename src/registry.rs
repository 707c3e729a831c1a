//! All systems and workloads, by name.
//!
//! A [`Registry`] is a plain value: `elenchus` makes one with what it has, and a program of a user adds its own systems
//! and workloads to it. A built-in system is a line in `SYSTEMS`; the workloads are listed in their crate.
//!
//! A process may have several registries, as in a test binary. Campaigns and plans are read without one, so the readers
//! know the protocols, client kinds and workload options of all registries that were made before, each name with its
//! latest meaning. Planning refuses a name that means something else to the registry that it is given.

mod workloads;

pub use crate::run::site::{MakeSystem, Site};
pub use crate::run::workload::ErasedWorkload;
pub(crate) use crate::run::workload::erase;
pub use elenchus_workloads::{Guarantees, WorkloadKind, WorkloadOption, WorkloadSetup};
pub use workloads::WorkloadEntry;

use crate::plan::TrialSpec;
use crate::settings::{self, Campaign, Impossible};
use elenchus_core::client::Capability;
use elenchus_reference::protocols::{self, Protocol};
use elenchus_systems::catalogue::{ENTRIES, Entry};
use elenchus_systems::described::client::{self, ClientKind};
use elenchus_systems::{bundled, memory, simulated};
use std::hash::{BuildHasher, RandomState};

/// A system that can be tested.
#[derive(Clone, Debug)]
pub struct SystemEntry {
    /// Its name, as `--system` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// Whether it has nodes, and so can have faults.
    pub has_nodes: bool,
    /// What its clients offer. For a described system the description says it.
    pub offers: &'static [Capability],
    /// Operations a second, unless the campaign says otherwise; 0 is as fast as it goes.
    pub rate: f64,
}

/// The systems and workloads of one program.
#[derive(Clone, Debug)]
pub struct Registry {
    program: &'static str,
    systems: Vec<SystemEntry>,
    makers: Vec<(&'static str, MakeSystem)>,
    workloads: Vec<WorkloadEntry>,
    protocols: Vec<Protocol>,
    clients: Vec<ClientKind>,
}

impl Registry {
    /// The systems and workloads of Elenchus itself.
    pub fn builtin() -> Registry {
        Registry {
            program: "elenchus",
            systems: SYSTEMS.to_vec(),
            makers: Vec::new(),
            workloads: workloads::builtin(),
            protocols: Vec::new(),
            clients: Vec::new(),
        }
    }

    /// Adds a protocol that the nodes of the bundled cluster can run, live and simulated.
    ///
    /// # Panics
    /// When there is a protocol of that name.
    pub fn protocol(mut self, protocol: Protocol) -> Registry {
        let name = protocol.name;
        assert!(
            self.protocols().all(|known| known.name != name),
            "the protocol `{name}` is registered twice"
        );
        protocols::install(vec![protocol]);
        self.protocols.push(protocol);
        self
    }

    /// Adds a kind for `[cluster.client]`, which replaces a built-in or earlier kind of its name.
    pub fn with_client(mut self, kind: ClientKind) -> Registry {
        client::install(&[kind]);
        self.clients.push(kind);
        self
    }

    /// Makes it the one registry of a program: its names win, and it gains what was added with
    /// [`protocols::install`] and [`client::install`].
    pub(crate) fn into_main(mut self) -> Registry {
        protocols::install(self.protocols);
        client::install(&self.clients);
        self.workloads.iter().for_each(|entry| settings::workloads::install(entry.info));
        self.protocols = protocols::all().filter(|protocol| !protocol.is_bundled()).copied().collect();
        self.clients = client::kinds().iter().filter(|kind| kind.is_added).copied().collect();
        self
    }

    /// The protocols, the default first.
    pub(crate) fn protocols(&self) -> impl Iterator<Item = &'static Protocol> {
        protocols::all().filter(|it| it.is_bundled() || self.protocols.iter().any(|own| own.name == it.name))
    }

    /// Refuses a campaign that would get the protocol, the client kind or a workload option of another registry.
    pub(crate) fn check_names(&self, campaign: &Campaign) -> Result<(), Impossible> {
        let refuse = |key, name: &str| {
            let what =
                format!("`{name}` is defined by another registry in this process: use different names");
            Err(Impossible { key, what, at: None })
        };
        let own = self.protocols.iter().find(|own| campaign.protocol.as_deref() == Some(own.name));
        if let Some(own) = own
            && !protocols::named(own.name).is_some_and(|used| std::ptr::fn_addr_eq(used.make, own.make))
        {
            return refuse("protocol", own.name);
        }
        if let Some(name) = campaign.cluster.as_ref().map(|cluster| cluster.client.kind()) {
            let own = self.clients.iter().rfind(|kind| kind.name == name);
            let used = client::kinds().iter().find(|kind| kind.name == name && kind.is_added);
            if own.map(|kind| (kind.options)()) != used.map(|kind| (kind.options)()) {
                return refuse("cluster", name);
            }
        }
        for used in campaign.workload_options.0.keys().filter_map(|name| settings::workloads::option(name)) {
            if !self.workload_infos().flat_map(|it| it.options).any(|own| std::ptr::addr_eq(*own, used)) {
                return refuse(used.spec().name, used.spec().name);
            }
        }
        Ok(())
    }

    /// The same registry for a program of this name, which is used in the commands that it prints.
    pub fn program(self, name: &'static str) -> Registry {
        Registry { program: name, ..self }
    }

    /// Adds a system. Its nodes are processes on this machine, each in a network namespace of its own
    /// where the kernel allows that. `rate` is the default number of operations a second, and `offers` is what its
    /// clients can do.
    ///
    /// For `--system` and the key `system`, it shadows a built-in or earlier system of its name.
    pub fn system(
        mut self,
        name: &'static str,
        about: &'static str,
        rate: f64,
        offers: &'static [Capability],
        make: MakeSystem,
    ) -> Registry {
        self.systems.retain(|entry| entry.name != name);
        self.makers.retain(|(known, _)| *known != name);
        self.systems.push(SystemEntry { name, about, has_nodes: true, offers, rate });
        self.makers.push((name, make));
        self
    }

    /// The name of the program.
    pub(crate) fn program_name(&self) -> &'static str {
        self.program
    }

    /// The systems, the default first.
    pub fn systems(&self) -> &[SystemEntry] {
        &self.systems
    }

    /// The known systems, except those that the program's own systems shadow.
    pub(crate) fn known_systems(&self) -> impl Iterator<Item = &'static Entry> {
        ENTRIES.iter().filter(|entry| self.find_system(entry.name).is_none())
    }

    /// The system of this name.
    pub(crate) fn find_system(&self, name: &str) -> Option<&SystemEntry> {
        self.systems.iter().find(|entry| entry.name == name)
    }

    /// The function that makes the system of this name, if a user's program added it.
    pub fn maker(&self, name: &str) -> Option<MakeSystem> {
        self.makers.iter().find(|(known, _)| *known == name).map(|(_, make)| *make)
    }

    /// The name in plans of an added system that shadows one of `SYSTEMS`, whose names select testbeds.
    pub(crate) fn shadowing(&self, name: &str) -> Option<String> {
        (core_system(name).is_some() && self.maker(name).is_some()).then(|| format!("{ADDED}{name}"))
    }

    /// The system that has this name in a plan.
    pub(crate) fn planned_system(&self, name: &str) -> Option<&SystemEntry> {
        core_system(name).or_else(|| self.find_system(added_name(name)))
    }

    /// The function that makes the system of a trial, if a user's program added it.
    pub(crate) fn maker_of(&self, plan: &TrialSpec) -> Option<MakeSystem> {
        self.maker(added_name(&plan.system)).filter(|_| core_system(&plan.system).is_none())
    }

    /// What the clients of a planned trial offer.
    pub fn capabilities(&self, plan: &TrialSpec) -> Vec<Capability> {
        let mut offered = match &plan.cluster {
            Some(description) => description.client.capabilities(),
            None if plan.testbed().can().protocols => {
                plan.protocol().map_or(vec![], |protocol| protocol.offers.to_vec())
            }
            None => self.planned_system(&plan.system).map_or(vec![], |entry| entry.offers.to_vec()),
        };
        if offered.contains(&Capability::Kv) {
            offered.push(Capability::Decide);
        }
        offered
    }
}

/// The prefix of the names of [`Registry::shadowing`].
const ADDED: &str = "added:";

/// Whether a plan has this name for an added system that shadows a built-in one.
pub(crate) fn is_shadowing(planned: &str) -> bool {
    planned.starts_with(ADDED)
}

fn added_name(planned: &str) -> &str {
    planned.strip_prefix(ADDED).unwrap_or(planned)
}

fn core_system(name: &str) -> Option<&'static SystemEntry> {
    SYSTEMS.iter().find(|entry| entry.name == name)
}

/// The systems of Elenchus itself, the default first.
const SYSTEMS: &[SystemEntry] = &[
    SystemEntry {
        name: "bundled",
        about: "the bundled key-value store, one process per node; `--protocol` selects its protocol",
        has_nodes: true,
        offers: bundled::connector::CAPABILITIES,
        rate: 2000.0,
    },
    SystemEntry {
        name: SIMULATED,
        about: "the same store in simulated time: a seed reproduces a trial byte for byte",
        has_nodes: true,
        offers: simulated::CAPABILITIES,
        rate: 100.0,
    },
    SystemEntry {
        name: DESCRIBED,
        about: "your cluster, described by `[cluster]` in a campaign file: local, on SSH hosts or external",
        has_nodes: true,
        offers: &[],
        rate: 200.0,
    },
    SystemEntry {
        name: "memory",
        about: "an in-process linearizable map, without nodes or faults",
        has_nodes: false,
        offers: memory::CAPABILITIES,
        rate: 10_000.0,
    },
    SystemEntry {
        name: settings::maelstrom::SYSTEM,
        about: "nodes that speak Maelstrom's protocol; run them with `elenchus maelstrom test`",
        has_nodes: true,
        offers: &[],
        rate: 5.0,
    },
];

/// The name of the bundled cluster in virtual time.
pub(crate) const SIMULATED: &str = elenchus_core::store::SIMULATED;

/// The name of the system that `[cluster]` describes.
pub(crate) const DESCRIBED: &str = "described";

/// A prefix that no other trial has, whatever its seed: data that earlier trials left in a cluster is not read.
pub(crate) fn fresh_prefix() -> String {
    format!("{:012x}", RandomState::new().hash_one("prefix") >> 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_added_system_shadows_a_built_in_one() {
        use crate::plan::Testbed;
        use crate::preflight::setup::{Reach, Setup};
        let known = elenchus_systems::catalogue::ENTRIES.iter().map(|entry| entry.name);
        for name in SYSTEMS.iter().map(|entry| entry.name).chain(known) {
            let own =
                Registry::builtin().system(name, "mine", 7.0, &[Capability::Kv], |_| Err("never".into()));
            let plan = |system: Option<&str>| {
                let flags = Campaign { system: system.map(Into::into), ..Campaign::default() };
                let setup = Setup::new(&own, None, (&flags, &Default::default()), Reach::ThisMachine);
                setup.and_then(|setup| setup.plan(1)).expect(name).trials.remove(0)
            };
            let (named, default) = (plan(Some(name)), plan(None));
            assert_eq!((named.testbed(), named.rate), (Testbed::Local, 7.0), "{name}");
            assert!(own.maker_of(&named).is_some() && named.again.contains(&format!("--system {name} ")));
            assert!(default.testbed() == Testbed::Bundled && own.maker_of(&default).is_none(), "{name}");
        }
    }
}
