//! The list of a trial's hosts, written before anything is created there, and cleaning them up after the
//! trial.
//!
//! The helper on each host undoes all faults when its lease ends, even if `heal` is never run. `heal` does it
//! at once, ends the helper and removes the trial's folder. The file contains no secrets: passwords are named
//! by their variables.

use super::{UNDO_MAX, on_all_hosts};
use crate::shell::quoted;
use crate::ssh::client::{Access, Purpose, SshHost};
use crate::store;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The file's name in a trial's folder.
pub const FILE: &str = "hosts.json";
const VERSION: u32 = 1;

/// The hosts of a trial, and what was put there.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct HostList {
    /// The version of this format.
    pub version: u32,
    /// The SSH settings of each host.
    pub hosts: Vec<Access>,
    /// Whether commands run as root by `sudo`.
    pub sudo: bool,
    /// The trial's folder on the hosts.
    pub folder: String,
    /// The helper's path.
    pub helper: String,
}

impl HostList {
    /// Writes the list into the trial's folder.
    pub fn write(&self, folder: &Path) -> Result<(), String> {
        let path = folder.join(FILE);
        store::write_json(&path, self).map_err(|error| format!("{}: {error}", path.display()))
    }

    /// Removes the list when nothing is left on the hosts.
    pub fn remove(folder: &Path) {
        // If it stays, `heal` finds nothing to undo there.
        let _ = std::fs::remove_file(folder.join(FILE));
    }

    pub(super) fn new(hosts: Vec<Access>, sudo: bool, folder: String, helper: String) -> HostList {
        HostList { version: VERSION, hosts, sudo, folder, helper }
    }
}

/// Whether the trial of this folder may have left anything on hosts.
pub fn has_host_list(folder: &Path) -> bool {
    folder.join(FILE).is_file()
}

/// Cleans up the hosts of the trial in this folder; returns how many there were.
pub fn heal(folder: &Path) -> Result<usize, String> {
    let path = folder.join(FILE);
    let error_in_file = |why: String| format!("{}: {why}", path.display());
    let text = std::fs::read_to_string(&path).map_err(|error| error_in_file(error.to_string()))?;
    let list: HostList =
        serde_json::from_slice(text.as_bytes()).map_err(|error| error_in_file(error.to_string()))?;
    if list.version != VERSION {
        return Err(error_in_file(format!("version {} is not supported", list.version)));
    }
    let hosts = list.hosts.iter().map(|access| SshHost::new(access.clone(), list.sudo));
    let hosts = hosts.collect::<Result<Vec<_>, _>>().map_err(|error| error_in_file(error.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error_in_file(error.to_string()))?;
    runtime.block_on(clean_up(&hosts, &list.folder, &list.helper))?;
    HostList::remove(folder);
    Ok(hosts.len())
}

/// Ends the agents, which undo all changes, and removes the trial's folder from the hosts. Idempotent.
pub(super) async fn clean_up(hosts: &[SshHost], folder: &str, helper: &str) -> Result<(), String> {
    let (agent, folder, helper) = (quoted(&agent_folder(folder)), quoted(folder), quoted(helper));
    let command = format!(
        "if test -d {agent}; then {helper} agent heal --folder {agent} --end >/dev/null || exit 1; fi; \
         rm -rf -- {folder}"
    );
    let cleaned = on_all_hosts(hosts, |host| {
        let command = command.clone();
        async move {
            let output = host.run_as_root(Purpose::Heal, &command, UNDO_MAX).await?;
            host.expect(&output, "undo the trial's changes")
        }
    });
    cleaned.await.map(drop)
}

/// The agent's folder, in the trial's folder.
pub(super) fn agent_folder(folder: &str) -> String {
    format!("{folder}/agent")
}
