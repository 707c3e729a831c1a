//! Reduces a violation to the fewest faults, operations and nodes, with a reliable network and in a short
//! time.
//!
//! The trial that found the violation is written out as a script. The script is reduced as long as the same
//! checker still finds a violation of the same class. Random choices are drawn by name, so that an item that
//! is left out changes few others.
//!
//! | module | what it does |
//! |---|---|
//! | `from_trial` | writes a trial out as a script |
//! | `passes` | decides what is left out, and in which order |
//! | `ddmin` | finds the fewest items of a list that still show a failure |
//! | `coarse` | proposes scripts that are far smaller |
//! | `random_search` | proposes scripts with the same items in another order |
//! | `redraw` | proposes short scripts that draw their message faults anew |
//! | `trials` | runs scripts, and tests whether they show the violation |
//! | `causality` | finds the events that caused the contradiction |
//! | `narrative` | describes them in sentences |
//! | `diagram` | draws them |
//! | `operation` | draws one operation of a cluster without faults |
//! | `output` | writes the result into a folder |
//! | `live` | reduces the faults of a live trial, which no script can repeat |

mod causality;
mod coarse;
pub(crate) mod ddmin;
mod diagram;
mod from_trial;
pub(crate) mod live;
mod narrative;
mod operation;
mod output;
mod passes;
mod random_search;
mod redraw;
#[cfg(test)]
mod sample;
mod trials;

pub(crate) use from_trial::script_of_trial;
pub(crate) use operation::draw;
pub(crate) use output::{check_output, write};
pub(crate) use passes::Shrinker;
pub use passes::Size;
pub(crate) use trials::seen_at;
pub use trials::{Reproduction, ScriptedRun, Trials};
