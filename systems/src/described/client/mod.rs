//! The kinds of `[cluster.client]`.
//!
//! A kind is a struct with its keys that implements [`ClientOptions`], and a [`ClientKind`] that
//! gives it a name. The built-in kinds are listed in `CLIENT_KINDS` of this crate's `lib.rs`; a
//! program adds its own with `Registry::with_client`. No other code knows a kind by its name.
//!
//! ```
//! use elenchus_core::client::Capability;
//! use elenchus_core::outcome::Cause;
//! use elenchus_systems::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions};
//! use elenchus_systems::etcd::EtcdConnector;
//! use serde::{Deserialize, Serialize};
//! use std::rc::Rc;
//!
//! /// `client = { kind = "gateway", address = "{ip}:{port.proxy}" }`
//! const KIND: ClientKind = ClientKind::new::<Gateway>("gateway", "an etcd gateway without locks");
//!
//! #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
//! #[serde(deny_unknown_fields)]
//! struct Gateway {
//!     address: String,
//! }
//!
//! impl ClientOptions for Gateway {
//!     fn capabilities(&self) -> Vec<Capability> {
//!         vec![Capability::Kv]
//!     }
//!
//!     fn templates(&self) -> Vec<(&str, &str)> {
//!         vec![("address", &self.address)]
//!     }
//!
//!     fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
//!         Ok(Rc::new(EtcdConnector::new(nodes.fill_each(&self.address), false)))
//!     }
//! }
//! ```

mod implemented;
mod kind;
mod nodes;
mod proxied;
mod questions;
mod spec;

pub use kind::ClientKind;
pub use kind::{install, kinds};
pub use nodes::ClientNodes;
pub(super) use questions::Questions;
pub use spec::ClientSpec;
pub use spec::{MissingKind, check_stored};

use super::description::{InvalidDescription, Secret};
use crate::sql::description::{Protocol, SqlDescription};
use elenchus_core::client::{Capability, Connector};
use elenchus_core::outcome::Cause;
use std::any::Any;
use std::fmt::Debug;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// The keys of `[cluster.client]` for one kind, and what they mean.
///
/// Implement it for a struct with named fields and `#[serde(deny_unknown_fields)]`, so that a
/// misspelled key is an error. The struct is stored in `plan.json`, from which the other processes
/// of a trial read it: it must deserialize from what it serializes, and hold passwords as
/// [`Secret`]s.
pub trait ClientOptions: Any + Debug + Send + Sync {
    /// The capabilities that its clients offer. A workload that needs others is refused.
    fn capabilities(&self) -> Vec<Capability>;

    /// The texts with placeholders that [`connector`](Self::connector) fills, each after its key.
    /// They declare the ports that the client needs: a campaign that lacks one is refused.
    fn templates(&self) -> Vec<(&str, &str)>;

    /// The connector to these nodes, which may not have started yet. An error ends the trial.
    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause>;

    /// Finds the mistakes that the types of the keys allow; see [`InvalidDescription::in_client`].
    fn check(&self) -> Result<(), InvalidDescription> {
        Ok(())
    }

    /// Makes paths absolute that are relative to the campaign's directory, and checks their files.
    /// It is called once, after [`check`](Self::check), and the plan stores the result.
    fn resolve(&mut self, _directory: &Path) -> Result<(), InvalidDescription> {
        Ok(())
    }

    /// The values that may be secrets, each after its key. A campaign is refused if the
    /// environment variable of one is not set.
    fn secrets(&self) -> Vec<(String, &Secret)> {
        Vec::new()
    }

    /// The programs that its clients run on this machine, which `doctor` looks for.
    fn requires(&self) -> Vec<&str> {
        self.program().and_then(|program| program.command.first()).map(String::as_str).into_iter().collect()
    }

    /// Whether its connector finds the proxy of the fault `connections` by itself, as only built-in
    /// kinds can.
    fn routes_itself(&self) -> bool {
        false
    }

    /// The client program, if the client is one that speaks the protocol of [`exec`](crate::exec).
    /// `client check` then tests the protocol too.
    fn program(&self) -> Option<ClientProgram<'_>> {
        None
    }

    /// Protocol and settings, if the client is a [`SqlConnector`](crate::sql::SqlConnector). The
    /// verdict `sql-sessions` and the statements in a report depend on them.
    fn database(&self) -> Option<(Protocol, &SqlDescription)> {
        None
    }

    /// The settings of [`database`](Self::database), which `--session-isolation` changes.
    fn database_mut(&mut self) -> Option<&mut SqlDescription> {
        None
    }
}

/// A connector whose type can be recovered. Every connector without borrowed data is one.
pub trait AnyConnector: Connector + Any {}

impl<T: Connector + Any> AnyConnector for T {}

/// A client that is a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientProgram<'o> {
    /// The program and its arguments, with placeholders.
    pub command: &'o [String],
    /// How long it may take from its start until it has opened its connection.
    pub start_timeout: Duration,
    /// A command that fails if the program cannot run on this machine; empty if there is none.
    pub self_test: &'o [String],
}

impl<'o> ClientProgram<'o> {
    /// The client that runs this command.
    pub fn new(command: &'o [String], start_timeout: Duration) -> ClientProgram<'o> {
        ClientProgram { command, start_timeout, self_test: &[] }
    }
}

/// `{ip}:{port.client}`, for `#[serde(default = "default_address")]` of a key `address`.
pub fn default_address() -> String {
    "{ip}:{port.client}".into()
}
