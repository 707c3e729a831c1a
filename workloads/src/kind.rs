//! How a workload registers: its name, its options, the guarantees that it can check, and how it is made.

use crate::maelstrom::Challenge;
use crate::option::{AnyOption, OptionValues, WorkloadOption};
use crate::properties::Properties;
use crate::transactions::KEY_COUNT;
use elenchus_checkers::transactions::Level;
use elenchus_core::client::Capability;
use elenchus_core::process::NodeId;
use elenchus_core::workload::Workload;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A workload that `--workload` can select.
///
/// ```
/// use elenchus_workloads::set::{Adding, Set};
/// use elenchus_workloads::{WorkloadKind, WorkloadOption};
///
/// static USE_CAS: WorkloadOption<bool> = WorkloadOption::flag("bag-cas", "Add elements by compare-and-set");
///
/// static BAG: WorkloadKind<Set> = WorkloadKind::new("bag", "add elements and read them", |setup| {
///     Set::new(setup.prefix, if setup.get(&USE_CAS) { Adding::Cas } else { Adding::Append })
/// })
/// .options(&[&USE_CAS]);
///
/// assert_eq!(BAG.info().options[0].spec().name, "bag-cas");
/// ```
#[derive(Debug)]
pub struct WorkloadKind<W> {
    info: WorkloadInfo,
    make: fn(&WorkloadSetup<'_>) -> W,
}

impl<W: Workload> WorkloadKind<W> {
    /// A workload without options, whose checkers are fixed. `about` is one line for `elenchus list`.
    pub const fn new(name: &'static str, about: &'static str, make: fn(&WorkloadSetup<'_>) -> W) -> Self {
        WorkloadKind { info: WorkloadInfo::new(name, about), make }
    }

    /// Gives it options. Each becomes a flag and a campaign key. Workloads may share an option.
    #[must_use]
    pub const fn options(mut self, options: &'static [&'static dyn AnyOption]) -> Self {
        self.info.options = options;
        self
    }

    /// Lets `--consistency` select what is checked.
    #[must_use]
    pub const fn checks(mut self, guarantees: Guarantees) -> Self {
        self.info.guarantees = guarantees;
        self
    }

    /// Gives it its own default of `key-count`.
    pub(crate) const fn keys(mut self, count: u32) -> Self {
        self.info.key_count = Some(count);
        self
    }

    pub(crate) const fn properties(mut self, properties: Properties) -> Self {
        self.info.properties = properties;
        self
    }

    pub(crate) const fn needing(mut self, capability: Capability) -> Self {
        self.info.capability = Some(capability);
        self
    }

    pub(crate) const fn draining(mut self, time: fn(&OptionValues) -> Duration) -> Self {
        self.info.drain_time = Some(time);
        self
    }

    pub(crate) const fn of_maelstrom(mut self, challenge: Challenge) -> Self {
        self.info.maelstrom = Some(challenge);
        (self.info.has_own_ending, self.info.has_key_prefix) = (true, false);
        self.info.needs = Some("Maelstrom nodes (`elenchus maelstrom test`)");
        self
    }

    /// What the planner and the command line know about it.
    pub fn info(&self) -> WorkloadInfo {
        self.info
    }

    /// Makes the workload for one trial.
    pub fn make(&self, setup: &WorkloadSetup<'_>) -> W {
        (self.make)(setup)
    }
}

/// A [`WorkloadKind`] without the type of its workload.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct WorkloadInfo {
    /// Its name, as `--workload` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// Its options.
    pub options: &'static [&'static dyn AnyOption],
    /// What `--consistency` can select.
    pub guarantees: Guarantees,
    /// Which of Maelstrom's workloads it is, if any. A user's workload of the same name is none.
    pub maelstrom: Option<Challenge>,
    /// Whether it checks its own final reads, if it has any, so that a trial checks neither recovery nor convergence.
    pub has_own_ending: bool,
    /// Whether its keys begin with [`WorkloadSetup::prefix`].
    pub has_key_prefix: bool,
    /// The nodes that understand its requests, if no built-in client can send them.
    pub needs: Option<&'static str>,
    /// What its clients must offer beside [`Workload::needs`].
    pub capability: Option<Capability>,
    /// How much longer its final phase may take, if that repeats each operation and then reads all messages. It
    /// replaces the recovery probe and the convergence check.
    pub drain_time: Option<fn(&OptionValues) -> Duration>,
    /// What the other stages of a trial may assume about it.
    pub properties: Properties,
    pub(crate) key_count: Option<u32>,
}

impl WorkloadInfo {
    /// A workload without options, whose checkers are fixed.
    pub const fn new(name: &'static str, about: &'static str) -> WorkloadInfo {
        WorkloadInfo {
            name,
            about,
            options: &[],
            guarantees: Guarantees::Fixed,
            maelstrom: None,
            has_own_ending: false,
            has_key_prefix: true,
            needs: None,
            capability: None,
            drain_time: None,
            properties: Properties::DEFAULT,
            key_count: None,
        }
    }

    /// The default of an option in this workload.
    pub fn default_of(&self, option: &dyn AnyOption) -> serde_json::Value {
        let own = self.key_count.filter(|_| option.spec().name == KEY_COUNT.spec().name);
        own.map_or_else(|| option.default(), Into::into)
    }

    /// Its option of this name.
    pub fn option(&self, name: &str) -> Option<&'static dyn AnyOption> {
        self.options.iter().copied().find(|option| option.spec().name == name)
    }
}

/// What `--consistency` can select for a workload.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Guarantees {
    /// Nothing: the flag is refused.
    Fixed,
    /// Linearizability, or a weaker condition of registers.
    Conditions,
    /// An isolation level. The function says why the workload cannot check a level, if so.
    Levels(fn(&Level) -> Result<(), &'static str>),
    /// Linearizability, or [`EVENTUAL`](crate::set::EVENTUAL) consistency of sets.
    Sets,
}

/// The trial that a workload is made for.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct WorkloadSetup<'t> {
    /// Every key that its clients use begins with this; checkers ignore it.
    pub prefix: &'t str,
    /// What the clients of the system offer.
    pub offered: &'t [Capability],
    /// The nodes.
    pub nodes: &'t [NodeId],
    /// How many operations run at once.
    pub concurrency: u32,
    /// The client timeout.
    pub timeout: Duration,
    /// The condition or isolation level to check; `None` for the default, `linearizable`.
    pub consistency: Option<&'t str>,
    /// Whether the trial ends with final reads that must show every acknowledged write.
    pub durability: bool,
    /// The values of the options; see [`WorkloadSetup::get`].
    pub options: OptionValues,
    /// Whether the nodes are those of `maelstrom test`.
    pub has_maelstrom_nodes: bool,
    /// Whether the store may hold data that is not ours.
    pub is_shared: bool,
    /// Whether a cluster that does not recover is a violation.
    pub requires_recovery: bool,
    pub(crate) is_released: bool,
}

impl WorkloadSetup<'_> {
    /// Makes this the setup of a trial that a release stored. Its bank has no write-once keys, and its plan has
    /// a `key-count` even if its workload had no such option.
    pub fn as_released(&mut self, workload: &WorkloadInfo) {
        self.is_released = true;
        self.options
            .insert(KEY_COUNT.spec().name.into(), workload.key_count.unwrap_or(self.get(&KEY_COUNT)).into());
    }

    /// The value of an option in this trial, or its default if the plan predates it.
    ///
    /// # Panics
    /// If `options` has a value that [`AnyOption::read`] refuses.
    pub fn get<T: Clone + DeserializeOwned>(&self, option: &WorkloadOption<T>) -> T {
        option.value_in(&self.options)
    }
}

/// Receives the workloads of [`builtin`](crate::builtin), each with its own type.
pub trait KindList {
    /// Receives one workload.
    fn add<W: Workload>(&mut self, kind: &'static WorkloadKind<W>);
}

impl KindList for Vec<WorkloadInfo> {
    fn add<W: Workload>(&mut self, kind: &'static WorkloadKind<W>) {
        self.push(kind.info);
    }
}
