//! What is found out before a trial starts: where a campaign's server is, and whether anything that it needs is missing.
//!
//! | module | what it does |
//! |---|---|
//! | `setup` | finds a campaign's server, and plans its trials |
//! | [`doctor`] | examines this machine, the hosts and the engine, and says how to fix what is missing |
//! | `layout` | finds out which services of a compose file are the nodes of which system |
//! | `compose`, `kubernetes` | ask whether a compose file or a namespace allows the trials |
//! | `container_faults` | asks whether an engine can give disk faults and upgrades what they need |

mod compose;
mod container_faults;
pub mod doctor;
pub(crate) mod kubernetes;
pub(crate) mod layout;
pub(crate) mod setup;
