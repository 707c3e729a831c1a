//! The keys of `client = { kind = "exec" }`.

use super::{ExecConnector, START_LIMIT};
use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions, ClientProgram};
use crate::described::description::InvalidDescription;
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<ExecOptions>("exec", "your own program in any language, one process per client")
        .requiring("command = [\"PROGRAM\"]");

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct ExecOptions {
    /// The program and its arguments.
    pub command: Vec<String>,
    #[serde(default = "default_capabilities")]
    pub capabilities: Vec<Offered>,
    /// How long it may take from its start until it has opened its connection.
    #[serde(default = "default_start_timeout")]
    pub start_timeout: Span,
}

impl ClientOptions for ExecOptions {
    fn capabilities(&self) -> Vec<Capability> {
        self.capabilities.iter().map(|offered| offered.capability()).collect()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        self.command.iter().map(|word| ("command", word.as_str())).collect()
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let connector = ExecConnector::new(nodes.programs(&self.command), self.capabilities());
        Ok(Rc::new(connector.with_start_limit(self.start_timeout.0)))
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        if self.command.is_empty() {
            return Err(InvalidDescription::in_client("command", "names no program"));
        }
        Ok(())
    }

    fn program(&self) -> Option<ClientProgram<'_>> {
        Some(ClientProgram::new(&self.command, self.start_timeout.0))
    }
}

/// A capability of a client program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Offered {
    /// get, put, cas and delete.
    Kv,
    /// append.
    Append,
    /// peek.
    Peek,
    /// txn: several of those, atomically.
    Txn,
    /// lock and unlock.
    Lock,
    /// Each grant of a lock has a fencing token.
    Fencing,
    /// publish and watch.
    Watch,
}

impl Offered {
    const ALL: [Offered; 7] = [
        Offered::Kv,
        Offered::Append,
        Offered::Peek,
        Offered::Txn,
        Offered::Lock,
        Offered::Fencing,
        Offered::Watch,
    ];

    /// All names.
    pub fn names() -> Vec<&'static str> {
        Offered::ALL.iter().map(|offered| offered.capability().name()).collect()
    }

    /// The capability with this name.
    pub fn named(name: &str) -> Option<Offered> {
        Offered::ALL.into_iter().find(|offered| offered.capability().name() == name)
    }

    /// The capability as workloads know it.
    pub fn capability(self) -> Capability {
        match self {
            Offered::Kv => Capability::Kv,
            Offered::Append => Capability::Append,
            Offered::Peek => Capability::Peek,
            Offered::Txn => Capability::Txn,
            Offered::Watch => Capability::Watch,
            Offered::Lock => Capability::Lock,
            Offered::Fencing => Capability::Fencing,
        }
    }
}

pub(crate) fn default_capabilities() -> Vec<Offered> {
    vec![Offered::Kv]
}

pub(crate) fn default_start_timeout() -> Span {
    Span(START_LIMIT)
}
