//! All systems and workloads, by name.
//!
//! A [`Registry`] is a plain value: `elenchus` makes one with what it has, and a program of a user adds its own systems
//! and workloads to it. To add one here, add a line to `SYSTEMS` or `WORKLOADS`.

#[allow(deprecated)]
pub use crate::released::{MakeWorkload, WorkloadContext};
pub use crate::run::site::{MakeSystem, Site};
pub use crate::run::workload::{ErasedWorkload, erase};

use crate::campaign::Values;
use crate::plan::TrialSpec;
use crate::plan::support::TestbedKind;
use crate::released::ReleasedWorkload;
use elenchus_checkers::consistency::regular;
use elenchus_checkers::transactions::Objects;
use elenchus_core::client::Capability;
use elenchus_reference::protocols::{self, Protocol};
use elenchus_systems::described::client::{self, ClientKind};
use elenchus_systems::{bundled, memory, simulated};
use elenchus_workloads::{
    Bank, Counters, Decide, Lock, Pattern, Register, Set, TransactionOptions, Transactions, Watch, lock,
    register, set,
};
use std::hash::{BuildHasher, RandomState};

/// A system that can be tested.
#[derive(Clone, Debug)]
pub struct SystemEntry {
    /// Its name, as `--system` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// Where its nodes run; a system without nodes has no faults.
    pub testbed: Option<fn() -> TestbedKind>,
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
            workloads: WORKLOADS.to_vec(),
            protocols: Vec::new(),
            clients: Vec::new(),
        }
    }

    /// Adds a protocol that the nodes of the bundled cluster can run, live and simulated.
    ///
    /// # Panics
    /// When there is a protocol of that name.
    pub fn protocol(mut self, protocol: Protocol) -> Registry {
        let is_new = |known: &Protocol| known.name != protocol.name;
        assert!(
            protocols::all().all(is_new) && self.protocols.iter().all(is_new),
            "there are two protocols `{}`",
            protocol.name
        );
        self.protocols.push(protocol);
        self
    }

    /// Adds a kind for `[cluster.client]`, which replaces a built-in or earlier kind of its name.
    /// It takes effect in [`main`](crate::main).
    pub fn with_client(mut self, kind: ClientKind) -> Registry {
        self.clients.push(kind);
        self
    }

    /// Makes the added protocols and client kinds known to all parts of the program.
    pub(crate) fn install(&self) {
        protocols::install(self.protocols.clone());
        client::install(&self.clients);
    }

    /// The same registry for a program of this name, which is used in the commands that it prints.
    pub fn program(self, name: &'static str) -> Registry {
        Registry { program: name, ..self }
    }

    /// Adds a system. Its nodes are processes on this machine, each in a network namespace of its own
    /// where the kernel allows that. `rate` is the default number of operations a second, and `offers` is what its
    /// clients can do.
    ///
    /// # Panics
    /// When there is a system of that name.
    pub fn system(
        mut self,
        name: &'static str,
        about: &'static str,
        rate: f64,
        offers: &'static [Capability],
        make: MakeSystem,
    ) -> Registry {
        assert!(self.find_system(name).is_none(), "there are two systems `{name}`");
        self.systems.push(SystemEntry { name, about, testbed: Some(TestbedKind::local), offers, rate });
        self.makers.push((name, make));
        self
    }

    /// Adds a workload; `make` returns the result of [`erase`].
    ///
    /// # Panics
    /// When there is a workload of that name.
    pub fn with_workload(self, name: &'static str, about: &'static str, make: BuildWorkload) -> Registry {
        self.with_entry(name, about, Make::Current(make))
    }

    pub(crate) fn with_entry(mut self, name: &'static str, about: &'static str, make: Make) -> Registry {
        assert!(self.workloads.iter().all(|entry| entry.name != name), "there are two workloads `{name}`");
        self.workloads.push(WorkloadEntry { name, about, make });
        self
    }

    /// The name of the program.
    pub fn program_name(&self) -> &'static str {
        self.program
    }

    /// The systems, the default first.
    pub fn systems(&self) -> &[SystemEntry] {
        &self.systems
    }

    /// The system of this name.
    pub fn find_system(&self, name: &str) -> Option<&SystemEntry> {
        self.systems.iter().find(|entry| entry.name == name)
    }

    /// The function that makes the system of this name, if a user's program added it.
    pub fn maker(&self, name: &str) -> Option<MakeSystem> {
        self.makers.iter().find(|(known, _)| *known == name).map(|(_, make)| *make)
    }

    /// The workloads, the default first.
    pub fn workloads(&self) -> &[WorkloadEntry] {
        &self.workloads
    }

    /// The names of all workloads.
    pub fn workload_names(&self) -> Vec<&'static str> {
        self.workloads.iter().map(|entry| entry.name).collect()
    }

    /// The workload of a planned trial; `None` if there is none of that name. Every key that its clients use begins with
    /// `prefix`; checkers ignore it.
    pub fn workload_of(&self, plan: &TrialSpec, prefix: &str) -> Option<Box<dyn ErasedWorkload>> {
        let entry = self.workloads.iter().find(|entry| entry.name == plan.workload)?;
        let setup = WorkloadSetup { plan, offered: &self.capabilities(plan), prefix };
        Some(match entry.make {
            Make::Current(make) => make(setup),
            Make::Released(workload) => workload.make(setup),
        })
    }

    /// What the clients of a planned trial offer.
    pub fn capabilities(&self, plan: &TrialSpec) -> Vec<Capability> {
        let mut offered = match &plan.cluster {
            Some(description) => description.client.capabilities(),
            None if ["bundled", SIMULATED].contains(&plan.system.as_str()) => {
                plan.protocol().map_or(vec![], |protocol| protocol.offers.to_vec())
            }
            None => self.find_system(&plan.system).map_or(vec![], |entry| entry.offers.to_vec()),
        };
        if offered.contains(&Capability::Kv) {
            offered.push(Capability::Decide);
        }
        offered
    }
}

/// The systems of Elenchus itself, the default first.
const SYSTEMS: &[SystemEntry] = &[
    SystemEntry {
        name: "bundled",
        about: "the key-value store that comes with Elenchus, one process a node; `--protocol` chooses how they agree",
        testbed: Some(|| TestbedKind::Bundled),
        offers: bundled::connector::CAPABILITIES,
        rate: 2000.0,
    },
    SystemEntry {
        name: SIMULATED,
        about: "the same store in simulated time: the same seed gives the same trial, byte for byte",
        testbed: Some(|| TestbedKind::Simulation),
        offers: simulated::CAPABILITIES,
        rate: 100.0,
    },
    SystemEntry {
        name: DESCRIBED,
        about: "your cluster, as `[cluster]` of a campaign file describes it: on this machine, on SSH hosts or external",
        testbed: Some(TestbedKind::local),
        offers: &[],
        rate: 200.0,
    },
    SystemEntry {
        name: "memory",
        about: "a linearizable map in this process, without nodes and faults",
        testbed: None,
        offers: memory::CAPABILITIES,
        rate: 10_000.0,
    },
];

/// The name of the bundled cluster in virtual time.
pub const SIMULATED: &str = elenchus_core::store::SIMULATED;

/// The name of the system that `[cluster]` describes.
pub const DESCRIBED: &str = "described";

/// A workload that can be run.
#[derive(Clone, Debug)]
pub struct WorkloadEntry {
    /// Its name, as `--workload` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    make: Make,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Make {
    Current(BuildWorkload),
    Released(ReleasedWorkload),
}

/// The trial that a workload is made for.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct WorkloadSetup<'t> {
    /// The trial's plan.
    pub plan: &'t TrialSpec,
    /// What the clients of its system offer.
    pub offered: &'t [Capability],
    /// Every key that its clients use begins with this; checkers ignore it.
    pub prefix: &'t str,
}

/// Makes a workload for one trial.
pub type BuildWorkload = fn(WorkloadSetup<'_>) -> Box<dyn ErasedWorkload>;

/// The workloads of Elenchus itself, the default first.
const WORKLOADS: &[WorkloadEntry] = &[
    WorkloadEntry {
        name: "register",
        about: "read, write and compare-and-set many registers; judged by linearizability",
        make: Make::Current(|WorkloadSetup { plan, offered, prefix }| {
            let values = match plan.values {
                Values::Unique => register::Values::Unique,
                Values::Small => register::Values::Small,
            };
            let mut register = Register::new(prefix, values);
            if let Some(condition) = plan.consistency.condition() {
                // A regular register returns no value that was overwritten before the read, as the own state of a node may.
                let peek = offered.contains(&Capability::Peek) && condition.name != regular::NAME;
                register = register.with_condition(condition, peek);
            }
            if offered.contains(&Capability::ReadWrite) {
                register = register.without_cas();
            }
            erase(register)
        }),
    },
    WorkloadEntry {
        name: "set",
        about: "add elements to sets and read them; nothing acknowledged may be lost or doubled",
        make: Make::Current(|WorkloadSetup { offered, prefix, .. }| {
            let appends = offered.contains(&Capability::Append);
            let adding = if appends { set::Adding::Append } else { set::Adding::Cas };
            erase(Set::new(prefix, adding))
        }),
    },
    WorkloadEntry {
        name: "decide",
        about: "propose values for keys that are set once, and read them; all answers must agree",
        make: Make::Current(|WorkloadSetup { prefix, .. }| erase(Decide::new(prefix))),
    },
    WorkloadEntry {
        name: "bank",
        about: "move money between accounts in transactions; the sum must never change",
        make: Make::Current(|WorkloadSetup { plan, prefix, .. }| {
            let level = plan.consistency.level().filter(|_| plan.consistency != Default::default());
            erase(Bank::new(prefix).with_level(level))
        }),
    },
    WorkloadEntry {
        name: "append",
        about: "transactions that append to lists and read them; judged by a level of isolation",
        make: Make::Current(|of| transactions(of, Objects::Lists, Pattern::Random)),
    },
    WorkloadEntry {
        name: "wr",
        about: "transactions that read and write registers; judged by a level of isolation",
        make: Make::Current(|of| transactions(of, Objects::Registers, Pattern::Random)),
    },
    WorkloadEntry {
        name: "long-fork",
        about: "write registers once, and read them in pairs; all reads must fit one order of the writes",
        make: Make::Current(|of| transactions(of, Objects::Registers, Pattern::LongFork)),
    },
    WorkloadEntry {
        name: "write-skew",
        about: "read a pair of registers and write one of them; of two such transactions one must see the other",
        make: Make::Current(|of| transactions(of, Objects::Registers, Pattern::WriteSkew)),
    },
    WorkloadEntry {
        name: "counter",
        about: "add to counters and read them; judged by linearizability",
        make: Make::Current(|WorkloadSetup { prefix, .. }| erase(Counters::new(prefix))),
    },
    WorkloadEntry {
        name: "lock",
        about: "add to a set under a lock; two clients may not hold it at once, or with fencing no element may be lost",
        make: Make::Current(|WorkloadSetup { plan, prefix, .. }| {
            // A client that waits gives up before the operation times out: then the outcome is certain.
            let terms =
                lock::LockOptions { ttl: plan.lease_ttl.0, wait: plan.timeout.0 / 2, fencing: plan.fencing };
            erase(Lock::new(prefix, terms))
        }),
    },
    WorkloadEntry {
        name: "watch",
        about: "write keys and watch them on every node; a watch must show every change once, in order",
        make: Make::Current(|WorkloadSetup { prefix, .. }| erase(Watch::new(prefix))),
    },
];

fn transactions(of: WorkloadSetup<'_>, objects: Objects, pattern: Pattern) -> Box<dyn ErasedWorkload> {
    let shape = &of.plan.transactions;
    let options = TransactionOptions {
        pattern,
        objects,
        length_max: shape.max_txn_length,
        keys: shape.key_count,
        writes_max: shape.max_writes_per_key,
        has_blind_writes: shape.blind_writes,
        can_append: of.offered.contains(&Capability::Append),
    };
    let level = of.plan.consistency.level().expect("the planner refuses what is no level");
    let (workload, plan) = (Transactions::new(of.prefix, options, level), of.plan);
    let has_final_reads = plan.script.as_ref().is_none_or(|script| script.ends_with_workload());
    erase(match plan.durability && plan.converges && has_final_reads {
        true => workload.with_durability(plan.nodes.clone(), plan.concurrency),
        false => workload,
    })
}

/// A prefix that no other trial has, whatever its seed: data that earlier trials left in a cluster is not read.
pub fn fresh_prefix() -> String {
    format!("{:012x}", RandomState::new().hash_one("prefix") >> 16)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::plan::CampaignPlan;

    fn own() -> Registry {
        Registry::builtin()
            .program("mine")
            .system("shelf", "a shelf", 50.0, &[Capability::Kv], |_| Err("never made".into()))
            .with_workload("elements", "a set by another name", |of| {
                erase(Set::new(of.prefix, set::Adding::Cas))
            })
    }

    #[test]
    fn systems_and_workloads_of_a_program_can_be_planned() {
        let text = "system = \"shelf\"\nworkload = \"elements\"\nnemesis = [\"kill\"]";
        let campaign = Campaign::parse(text).expect("well written");
        let plan = CampaignPlan::of(&own(), &campaign, 1, None).expect("it can be planned").trials.remove(0);
        assert_eq!((plan.system.as_str(), plan.rate), ("shelf", 50.0));
        assert!(plan.again.starts_with("mine test "), "{}", plan.again);
        assert!(own().workload_of(&plan, "").is_some_and(|trial| !trial.checkers().is_empty()));
        assert!(own().maker("shelf").is_some() && own().maker("bundled").is_none());
        let refused =
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect_err("it was not added");
        assert!(refused.what.contains("`shelf`") && refused.what.contains("bundled"), "{refused}");
    }

    #[test]
    #[should_panic(expected = "two systems `memory`")]
    fn a_name_is_given_once() {
        let _ = Registry::builtin().system("memory", "another", 1.0, &[], |_| Err("never".into()));
    }
}
