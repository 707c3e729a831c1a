//! Nodes in the containers of a Docker engine on this machine.
//!
//! | module | purpose |
//! |---|---|
//! | `engine`, `stream` | a client of the Engine API; the framing of a container's output |
//! | `project`, `container` | what a trial has created, and its removal; one container |
//! | `addresses` | gives each container an address that it keeps when it restarts |
//! | `machines`, `limits` | injects faults |
//! | `services` | the containers that are not nodes |
//! | `sidecar`, `image` | the container of a [sidecar](crate::sidecar); its image |
//! | `contents`, `instance` | the programs and accounts of an image; a container in which Elenchus starts a program |
//! | `exec` | runs commands inside a container |

mod addresses;
mod container;
mod contents;
mod engine;
mod exec;
mod image;
mod instance;
mod limits;
mod machines;
mod pause;
mod project;
mod services;
mod sidecar;
mod stream;
#[cfg(test)]
mod tests;

pub use container::Container;
pub use contents::Image;
pub use engine::{Engine, Refusal};
pub use exec::NOT_RUNNING;
pub use instance::Instance;
pub use machines::{DockerMachines, NodeContainer};
pub use project::{LABEL, Member, Project};
pub use services::ServiceContainer;

use serde_json::Value;
use std::time::Duration;

/// The pause between two questions to the engine about a state that is awaited.
const POLL: Duration = Duration::from_millis(100);

/// A string of the engine or of Compose. They leave out empty values, or write `null`.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// As [`text`], for a list.
pub fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// As [`text`], for a map.
pub fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}
