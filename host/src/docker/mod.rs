//! Nodes in the containers of a Docker engine on this machine.
//!
//! | module | purpose |
//! |---|---|
//! | `context`, `engine`, `stream` | which engine is meant; a client of its API; the framing of a container's output |
//! | `project`, `container` | what a trial has created, and its removal; one container |
//! | `copies` | gives a project copies of the user's directories and volumes |
//! | `addresses` | gives each container an address that it keeps when it restarts |
//! | `machines`, `cluster`, `node`, `limits` | injects faults |
//! | `recipe`, `launcher`, `logs` | replaces the container of a node; puts this program before its entry point; keeps its output |
//! | `relay` | connects clients to the containers of a rootless engine |
//! | `fence` | closes a project's networks to the other users of this machine |
//! | `services` | the containers that are not nodes |
//! | `sidecar`, `disks`, `image` | the container of a [sidecar](crate::sidecar); that of the disk sidecar; their image |
//! | `contents`, `instance` | the programs and accounts of an image; a container in which Elenchus starts a program |
//! | `exec`, `beside` | runs commands inside a container; in a new one with its volumes |

mod addresses;
mod beside;
mod cluster;
mod container;
mod contents;
mod context;
mod copies;
mod disks;
mod engine;
mod exec;
mod fence;
mod image;
mod instance;
mod launcher;
mod limits;
mod logs;
mod machines;
mod node;
mod pause;
mod project;
mod recipe;
mod relay;
mod services;
mod sidecar;
mod stream;
#[cfg(test)]
mod tests;

pub use addresses::own_address_towards;
pub use container::Container;
pub use contents::Image;
pub use context::selected_host;
pub use copies::{Copies, Originals};
pub use engine::{Engine, Refusal};
pub use exec::NOT_RUNNING;
pub use instance::Instance;
pub use logs::Assertions;
pub use machines::DockerMachines;
pub use node::NodeContainer;
pub use project::{LABEL, Member, Project};
pub use recipe::{Command, Recipe};
pub use relay::ContainerRelay;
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
