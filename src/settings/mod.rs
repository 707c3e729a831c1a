//! What the user asks for: a known system, a variant, a file and flags, merged into one [`Campaign`].
//!
//! They are layers of one document, in which every value keeps its origin. Unknown keys and bad values are errors that
//! name file, line and key, before anything starts.
//!
//! | module | what it does |
//! |---|---|
//! | `keys`, `key`, `values` | declare each top-level key once; derive its flag, help and default; the types of its values |
//! | `workloads`, `selection` | the flags that workloads declare; those that choose a variant and its machines |
//! | `catalogue`, `source` | the embedded campaigns of known systems; reads and parses all layers |
//! | `dropped_keys` | finds the keys that a merge leaves out, so that the verdict can list them |
//! | `merge`, `layers`, `running`, `old_keys` | merge the layers |
//! | `fields` | declares the keys that a merge reads or changes, with their types |
//! | `containers` | adapts a campaign to images and compose files; recognises servers in containers |
//! | `parse`, `errors`, `client_errors`, `lines` | turn the result into a campaign, or into an error with its position |
//! | `document`, `origins`, `toml_text` | a trial's settings as a file and a command; where each came from |
//! | the others | one table or key each |

pub(crate) mod about;
pub(crate) mod application;
pub(crate) mod catalogue;
mod client_errors;
mod command_fault;
pub(crate) mod containers;
pub(crate) mod custom;
mod document;
pub(crate) mod dropped_keys;
mod errors;
mod fault_table;
pub(crate) mod fault_words;
mod fields;
mod key;
mod keys;
mod layers;
mod lines;
mod log_pattern;
pub(crate) mod maelstrom;
pub(crate) mod measured;
mod merge;
mod nemesis;
pub(crate) mod old_keys;
mod origins;
mod parse;
pub(crate) mod quantity;
#[cfg(test)]
mod reference;
mod running;
pub(crate) mod scenario;
pub(crate) mod schedule;
pub(crate) mod selection;
mod server;
mod setting;
pub(crate) mod similar;
mod since;
pub(crate) mod source;
pub(crate) mod templates;
mod tolerates;
pub(crate) mod toml_text;
mod values;
mod vary;
pub(crate) mod versions;
pub(crate) mod workloads;

pub use command_fault::CommandFault;
pub(crate) use document::Settings;
pub use errors::{CampaignError, Impossible};
pub use fault_table::FaultTable;
pub(crate) use key::{Effect, is_reserved};
pub use keys::Campaign;
pub(crate) use keys::KEYS;
pub(crate) use merge::Merged;
pub(crate) use nemesis::Faults;
pub use nemesis::Options;
pub(crate) use nemesis::check_defined;
pub(crate) use server::{Hazard, Server};
pub(crate) use setting::Setting;
pub(crate) use tolerates::Tolerates;
pub(crate) use values::{BugName, Nodes};
pub use values::{Consistency, GivenIsolation, OnCrash};
pub use values::{TraceLevel, Values};
pub(crate) use vary::{Varied, Vary};
pub(crate) use workloads::WorkloadOptions;

use document::Document;
