//! `elenchus heal`: undoes what a killed trial left behind.

use super::Ended;
use super::{StoreArgs, broken, usage};
use crate::cli::exit::Exit;
use crate::files::is_trial;
use crate::store::heal::{heal_trial, with_shrink_runs};
use clap::Args;
use std::path::PathBuf;

/// Arguments of `heal`.
#[derive(Debug, Args)]
pub struct HealArgs {
    /// Trial directory [default: every trial in the store]
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    /// Print one JSON object per trial
    #[arg(long)]
    json: bool,
}

/// Heals one trial or all trials of the store, with the runs that shrink them.
pub fn run(args: &HealArgs) -> Ended {
    let folders = match &args.folder {
        Some(folder) if !is_trial(folder) => {
            return Err(usage(format!(
                "{0} is not a trial directory; use --store {0} to heal every trial in a store",
                folder.display()
            )));
        }
        Some(folder) => vec![folder.clone()],
        None => match args.store.store().trials() {
            Ok(folders) => folders,
            Err(e) => {
                return Err(broken(format!("cannot read the store {}: {e}", args.store.store.display())));
            }
        },
    };
    elenchus_host::scratch::sweep();
    let mut exit = Exit::Valid;
    let mut found = false;
    for folder in folders.iter().flat_map(|trial| with_shrink_runs(trial)) {
        let what = match heal_trial(&folder) {
            Ok(Some(what)) => what,
            Ok(None) => continue,
            Err(why) => {
                exit = exit.max(broken(&why));
                continue;
            }
        };
        found = true;
        if args.json {
            output!("{}", serde_json::json!({ "folder": folder, "healed": what }));
        } else {
            output!("{}: {what}", folder.display());
        }
    }
    if !found && exit == Exit::Valid && !args.json {
        output!("nothing to heal");
    }
    Ok(exit)
}
