//! The faults of a trial: when they are injected, what they do, and how they heal.
//!
//! Each fault has a file with a constant `KIND`: its keys, how it is drawn from a seed, what it does to a
//! [running cluster](elenchus_core::cluster::Cluster), its proof, where it is possible, and its wording. The table
//! `KINDS` in this file lists them; `docs/ARCHITECTURE.md` says how to add one.
//!
//! | module | contents |
//! |---|---|
//! | `kind`, `wording` | what each fault's file defines; the phrases that they share |
//! | `fault_kind`, [`registry`] | the names of all kinds; those of the standard faults |
//! | [`partition`], [`packets`] | network faults |
//! | [`kill`], [`pause`], [`clock`], [`power`], [`resources`], `delete_pod` | process and machine faults |
//! | [`disk`], [`damage`], `crash_point` | disk and file faults |
//! | [`membership`], `stop`, `upgrade`, `operator` | what operators do; the steps that these share |
//! | `threads` | thread timing |
//! | [`byzantine`] | nodes that lie |
//! | [`connections`], `command` | client connection faults; faults defined by a campaign |
//! | [`target`] | which nodes a fault affects |
//! | [`plan`], `draw`, `timed` | draws all faults of a trial from a seed, before the trial begins; draws one; a fault with its time |
//! | [`mix`], [`options`] | the shares of shapes and targets; what a campaign allows |
//! | [`schedule`], `pace` | when each fault of the plan is injected and healed |
//! | [`scenario`] | sequences of faults that follow the cluster's elections and writes |
//! | [`nemesis`] | injects faults, many at a time, and heals each of them |
//! | `node_state` | the faults of each node together, so that healing one never undoes another |

pub mod byzantine;
pub mod clock;
mod command;
pub mod connections;
#[doc(hidden)]
pub mod crash_point;
pub mod damage;
mod delete_pod;
pub mod disk;
mod draw;
mod fault_kind;
mod hits;
pub mod kill;
mod kind;
mod legacy;
pub mod membership;
pub mod mix;
pub mod nemesis;
mod node_state;
mod operator;
pub mod options;
mod pace;
pub mod packets;
pub mod partition;
pub mod pause;
pub mod plan;
pub mod power;
pub mod registry;
pub mod resources;
pub mod scenario;
pub mod schedule;
mod stop;
pub mod target;
#[cfg(test)]
mod testing;
mod threads;
mod timed;
#[doc(hidden)]
pub mod upgrade;
mod wording;

pub use fault_kind::FaultKind;
#[doc(hidden)]
pub use kind::{Definition, Place, Selection};
pub use nemesis::Nemesis;
pub use options::{FaultSettings, KindOptions, NemesisOptions};
pub use registry::{BadName, FaultName, list, parse};
pub use schedule::{FaultSchedule, Schedule, ScheduleOptions};
pub use timed::{ScheduledFault, TimedFault};
#[doc(hidden)]
pub use wording::describe;

/// The built-in faults. Plans and reports list them in this order, so a new one is added at the end.
static KINDS: &[Definition] = &[
    partition::KIND,
    kill::KIND,
    pause::KIND,
    clock::KIND,
    packets::KIND,
    power::KIND,
    disk::KIND,
    damage::KIND,
    resources::KIND,
    membership::KIND,
    byzantine::KIND,
    connections::KIND,
    crash_point::KIND,
    delete_pod::KIND,
    stop::KIND,
    upgrade::KIND,
    threads::KIND,
];

/// The colours of a kind of fault in the report, as `0xRRGGBB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Colours {
    /// In the light scheme, and in pictures.
    pub light: u32,
    /// In the dark scheme.
    pub dark: u32,
}
