//! Faults that a campaign's own commands inject.

mod faults;
mod journal;
mod place;
pub(crate) mod proof;

pub(crate) use faults::CommandFaults;
pub(crate) use journal::{Outstanding, Undo, UndoJournal};
pub(crate) use place::Place;
