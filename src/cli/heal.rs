//! `elenchus heal`: undoes what a killed trial left behind.

use super::{StoreArgs, broken, usage};
use crate::cli::exit::Exit;
use crate::store::{file, is_trial};
use clap::Args;
use elenchus_host::local::{Healed, heal};
use elenchus_host::ssh::{HostsError, undo};
use std::path::{Path, PathBuf};

/// Arguments of `heal`.
#[derive(Debug, Args)]
pub struct HealArgs {
    /// The trial's folder; by default all trials of the store
    folder: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    /// Print a JSON object for each trial
    #[arg(long)]
    json: bool,
}

/// Heals one trial, or all trials of the store.
pub fn run(args: &HealArgs) -> Exit {
    let folders = match &args.folder {
        Some(folder) if !is_trial(folder) => {
            return usage(&format!(
                "{0} is not the folder of a trial; --store {0} heals all trials of a store",
                folder.display()
            ));
        }
        Some(folder) => vec![folder.clone()],
        None => match args.store.store().trials() {
            Ok(folders) => folders,
            Err(e) => return broken(&format!("cannot read the store {}: {e}", args.store.store.display())),
        },
    };
    let mut exit = Exit::Valid;
    let mut found = false;
    for folder in folders.iter().filter(|folder| folder.join(file::JOURNAL).is_file()) {
        let result = heal(folder);
        let is_running = matches!(result, Ok(Healed::Running { .. }));
        let what = match result {
            Ok(Healed::Already) if !undo::has_host_list(folder) => continue,
            Ok(Healed::Already) => "no process was left on this machine".into(),
            Ok(Healed::Running { pid }) => format!("still runs, as process {pid}; nothing was changed"),
            Ok(Healed::Now { killed }) => healed(&killed, remove_data(folder)),
            Err(e) => {
                exit = exit.max(broken(&e.to_string()));
                continue;
            }
        };
        found = true;
        // The agents of a running trial keep their faults.
        let what = if is_running { Ok(what) } else { on_hosts(folder, what) };
        let what = match what {
            Ok(what) => what,
            Err(why) => {
                exit = exit.max(broken(&why.to_string()));
                continue;
            }
        };
        if args.json {
            output!("{}", serde_json::json!({ "folder": folder, "healed": what }));
        } else {
            output!("{}: {what}", folder.display());
        }
    }
    if !found && exit == Exit::Valid && !args.json {
        output!("nothing to heal");
    }
    exit
}

/// Undoes what a trial left on its hosts, if it had any.
fn on_hosts(folder: &Path, what: String) -> Result<String, HostsError> {
    if !undo::has_host_list(folder) {
        return Ok(what);
    }
    undo::heal(folder).map(|hosts| format!("{what}; nothing is left on its {hosts} hosts"))
}

/// Describes what was done.
fn healed(killed: &[i32], had_data: bool) -> String {
    match (killed, had_data) {
        ([], false) => "healed; nothing had been left behind".into(),
        ([], true) => "healed; removed the nodes' data".into(),
        (killed, _) => format!("healed; killed these processes: {killed:?}"),
    }
}

/// Removes the nodes' data. Returns whether there was any.
fn remove_data(folder: &Path) -> bool {
    std::fs::remove_dir_all(folder.join(file::DATA)).is_ok()
}
