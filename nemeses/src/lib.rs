//! The faults of a trial: when they are injected, what they do, and how they heal.
//!
//! Each fault has a file with a constant `KIND`: its keys, how it is drawn from a seed, what it does to a
//! [running cluster](elenchus_core::cluster::Cluster), its proof, where it is possible, and its wording.
//! [`FaultKind`] lists them; `docs/ARCHITECTURE.md` says how to add one.
//!
//! | module | contents |
//! |---|---|
//! | `kind`, `wording` | what each fault's file defines; the phrases that they share |
//! | `fault_kind` | the names of all kinds |
//! | [`partition`], `packets` | network faults |
//! | `kill`, `pause`, [`clock`], `power`, `resources`, `delete_pod` | process and machine faults |
//! | `disk`, `damage`, `crash_point` | disk and file faults |
//! | `membership`, `stop`, `upgrade`, `operator` | what operators do; the steps that these share |
//! | `threads` | thread timing |
//! | [`byzantine`] | nodes that lie |
//! | `connections`, `command` | client connection faults; faults defined by a campaign |
//! | [`target`] | which nodes a fault affects |
//! | [`plan`], `draw`, `timed` | draws all faults of a trial from a seed, before the trial begins; draws one; a fault with its time |
//! | [`mix`], `options` | the shares of shapes and targets; what a campaign allows |
//! | [`schedule`], `pace` | when each fault of the plan is injected and healed |
//! | [`scenario`] | sequences of faults that follow the cluster's elections and writes |
//! | `nemesis` | injects faults, many at a time, and heals each of them |
//! | `node_state` | the faults of each node together, so that healing one never undoes another |

pub mod byzantine;
pub mod clock;
mod command;
mod connections;
pub mod crash_point;
mod damage;
mod delete_pod;
mod disk;
mod draw;
mod fault_kind;
mod hits;
mod kill;
mod kind;
mod legacy;
mod membership;
pub mod mix;
mod nemesis;
mod node_state;
mod operator;
mod options;
mod pace;
mod packets;
pub mod partition;
mod pause;
pub mod plan;
mod power;
mod resources;
pub mod scenario;
pub mod schedule;
mod stop;
pub mod target;
#[cfg(test)]
mod testing;
mod threads;
mod timed;
pub mod upgrade;
mod wording;

pub use fault_kind::FaultKind;
pub use kind::{Definition, Place, Selection};
pub use nemesis::Nemesis;
pub use options::{FaultSettings, KindOptions, NemesisOptions};
pub use schedule::FaultSchedule;
pub use timed::TimedFault;
pub use wording::describe;

/// The colours of a kind of fault in the report, as `0xRRGGBB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Colours {
    /// In the light scheme, and in pictures.
    pub light: u32,
    /// In the dark scheme.
    pub dark: u32,
}
