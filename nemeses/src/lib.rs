//! The faults of a trial: when they are injected, what they do, and how they heal.
//!
//! Each fault has a file with a constant `KIND`: its name, how it is drawn from a seed, what it does to a
//! [running cluster](elenchus_core::cluster::Cluster), its proof and its colours in the report. To add a fault,
//! write its file and add its line to the [`registry`]; `docs/ARCHITECTURE.md` has all steps. The other modules:
//!
//! | module | contents |
//! |---|---|
//! | [`registry`] | the list of all faults, and their names |
//! | `kind` | what the file of a fault defines |
//! | [`partition`], [`packets`] | faults of the network |
//! | [`kill`], [`pause`], [`clock`], [`power`], [`resources`] | faults of processes and machines |
//! | [`disk`], [`damage`] | faults of disks and files |
//! | [`membership`] | changes of the membership |
//! | [`byzantine`] | nodes that lie |
//! | [`target`] | which nodes a fault affects |
//! | [`plan`] | draws all faults of a trial from a seed, before the trial begins |
//! | [`mix`], [`options`] | the shares of shapes and targets, and which are allowed |
//! | [`schedule`] | the plan as a generator, which injects and heals |
//! | [`nemesis`] | injects faults, many at a time, and heals each of them |
//! | `node_state` | the faults of each node together, so that healing one never undoes another |

pub mod byzantine;
pub mod clock;
pub mod damage;
pub mod disk;
pub mod kill;
mod kind;
mod legacy;
pub mod membership;
pub mod mix;
pub mod nemesis;
mod node_state;
pub mod options;
pub mod packets;
pub mod partition;
pub mod pause;
pub mod plan;
pub mod power;
pub mod registry;
pub mod resources;
pub mod schedule;
pub mod target;
#[cfg(test)]
mod testing;

pub use nemesis::Nemesis;
pub use options::{KindOptions, NemesisOptions};
pub use plan::ScheduledFault;
pub use registry::{BadName, FaultName, list, parse};
pub use schedule::{Schedule, ScheduleOptions};

/// The colours of a kind of fault in the report, as `0xRRGGBB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Colours {
    /// In the light scheme, and in pictures.
    pub light: u32,
    /// In the dark scheme.
    pub dark: u32,
}
