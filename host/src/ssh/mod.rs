//! The testbed of SSH hosts: connecting to them, installing the helper, cleaning up.
//!
//! Everything that a trial creates on a host is in one directory, `FOLDER/TRIAL`, and is removed with it.
//! Only the helper (this program) stays in `FOLDER/bin`, under a name with its hash, so that the next trial
//! does not have to send it again. The list of hosts is written before anything is created there.
//!
//! | module | contents |
//! |---|---|
//! | [`client`] | commands, files and streams on one host |
//! | `resolve` | combines the caller's settings with OpenSSH's configuration |
//! | `helper`, `directory` | this program's copy on the hosts, and its place |
//! | `network` | the nodes' addresses, and the clients' way to them |
//! | `ports` | finds servers that already have a node's ports |
//! | `testbed` | the hosts of a running trial |
//! | `system_host` | the interface of a host for systems |
//! | `units` | systemd units that are to be nodes |
//! | [`undo`] | what `elenchus heal` does for a trial without a controller |

pub mod client;
mod directory;
mod error;
mod helper;
mod network;
mod ports;
mod resolve;
mod system_host;
mod testbed;
pub mod undo;
mod units;

pub use directory::choose_directory;
pub use error::{HostFailure, HostsError};
pub use helper::Helper;
pub use network::{Network, NodeNeeds, Route};
pub use ports::{OCCUPIED_REMEDY, Ports};
pub use resolve::{ResolveError, resolve};
pub use system_host::system_host;
pub use testbed::{HostedInstance, SshTestbed};
pub use units::examine_unit;

use crate::ssh::client::{SshError, SshHost};
use std::time::Duration;

/// The usual directory on the hosts. Unlike `/tmp` it survives a power failure.
pub const FOLDER: &str = "/var/tmp/elenchus";

/// The time limit for logging in.
const LOGIN_MAX: Duration = Duration::from_secs(20);
/// The time limit for short commands.
pub const ANSWER_MAX: Duration = Duration::from_secs(20);
/// The time limit for sending the helper.
const UPLOAD_MAX: Duration = Duration::from_secs(300);
/// The time limit for undoing everything on a host.
const UNDO_MAX: Duration = Duration::from_secs(20);
/// The time limit of a host for its logs.
const FETCH_MAX: Duration = Duration::from_secs(10);

/// Runs `act` for all hosts in parallel. The error has the messages of all hosts that failed.
async fn on_all_hosts<T, F>(hosts: &[SshHost], act: impl Fn(SshHost) -> F) -> Result<Vec<T>, HostsError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, SshError>> + Send + 'static,
{
    let tasks: Vec<_> = hosts.iter().map(|host| tokio::spawn(act(host.clone()))).collect();
    let (mut done, mut errors) = (vec![], vec![]);
    for (answer, host) in tasks.into_iter().zip(hosts) {
        match answer.await {
            Ok(Ok(value)) => done.push(value),
            Ok(Err(error)) => errors.push(HostFailure::Ssh(error)),
            Err(_) => errors.push(HostFailure::Task(host.node().clone())),
        }
    }
    if errors.is_empty() { Ok(done) } else { Err(HostsError::Failed(errors)) }
}
