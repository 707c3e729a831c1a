//! The `ssh` program, which knows the user's configuration and every way to log in.
//!
//! | module | contents |
//! |---|---|
//! | `query` | asks it for the settings of a host |
//! | `master` | runs commands through it, over one login for each host |
//! | `process` | runs it with a deadline |

mod master;
mod process;
mod query;

pub(super) use master::Master;
pub(in crate::ssh) use query::Query;

use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// How the `ssh` program reaches a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct OpenSsh {
    /// The host as the user named it.
    alias: String,
    /// What the user set outside of OpenSSH's configuration.
    options: Vec<String>,
    /// The socket of the user's own `ControlMaster`.
    control_path: Option<PathBuf>,
    /// Whether the configuration has something that libssh2 cannot do.
    pub(super) is_needed: bool,
    /// Whether it connects through a command or a jump host.
    pub(super) has_proxy: bool,
}
