//! Undoes what a killed trial left behind: processes, faults, containers and files on hosts.

use super::remove::{Part, remove};
use crate::check::verdicts;
use crate::files::redaction::Redaction;
use crate::files::{Store, TrialEnd, TrialRecord, file, lock, read_json, read_limited};
use crate::run::commands::{Outstanding, UndoJournal};
use crate::run::redact;
use elenchus_host::local::{Healed, heal};
use elenchus_host::ssh::undo;
use std::path::{Path, PathBuf};
use std::{fs, io};

const JOURNAL_BYTES_MAX: u64 = 64 << 20;

/// Whether `heal` has no use for the trial's files.
pub(crate) fn is_healed(directory: &Path) -> bool {
    let has_no_processes = match read_limited(&directory.join(file::JOURNAL), JOURNAL_BYTES_MAX) {
        Ok(journal) => !journal.contains(&b'\n') || journal.ends_with(b"\n{\"done\":{}}\n"),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    // `outstanding` would wait for a writer if the journal were a FIFO.
    let is_readable = UndoJournal::path(directory).symlink_metadata().ok().is_none_or(|file| file.is_file());
    has_no_processes
        && !undo::has_host_list(directory)
        && is_readable
        && matches!(UndoJournal::outstanding(directory), Ok(Outstanding::Nothing))
}

/// Heals a trial of an earlier invocation, whose faults would falsify further trials, and says so.
pub(crate) fn before_resuming(trial: &Path) -> Result<(), String> {
    if is_healed(trial) || lock::is_running(trial) {
        return Ok(());
    }
    let what = heal_trial(trial)?.unwrap_or_default();
    if !is_healed(trial) {
        return Err(format!("{0} is not healed ({what}); run `elenchus heal {0}` first", trial.display()));
    }
    message!("{}: {what}", trial.display());
    Ok(())
}

/// Leaves a link in a trial to a directory elsewhere in which it is shrunk, for [`with_shrink_runs`].
pub(crate) fn link_shrink_runs(trial: &Path, out: &Path) -> io::Result<()> {
    let links = (1..).map(|number| trial.join(format!("{}-{number}", file::SHRUNK)));
    let leads_there = |path: &Path| path.canonicalize().is_ok_and(|target| target == out);
    let link = links.into_iter().find(|link| leads_there(link) || link.symlink_metadata().is_err());
    match link.filter(|link| !leads_there(link) && !leads_there(&trial.join(file::SHRUNK))) {
        Some(link) => std::os::unix::fs::symlink(out, link),
        None => Ok(()),
    }
}

/// A trial, and the live runs that have shrunk it or any of these runs.
pub(crate) fn with_shrink_runs(trial: &Path) -> Vec<PathBuf> {
    let (mut found, mut next) = (vec![trial.to_owned()], 0);
    while let Some(trial) = found.get(next) {
        let entries = fs::read_dir(trial).into_iter().flatten().flatten();
        let outs = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(file::SHRUNK));
        let runs = outs.flat_map(|out| Store::at(out.path()).trials().unwrap_or_default());
        for run in runs.filter_map(|run| run.canonicalize().ok()) {
            if !found.contains(&run) {
                found.push(run);
            }
        }
        next += 1;
    }
    found
}

/// Heals one trial, and says what was done; `None` if there was nothing to do.
pub(crate) fn heal_trial(folder: &Path) -> Result<Option<String>, String> {
    let processes = if folder.join(file::JOURNAL).is_file() { heal(folder) } else { Ok(Healed::Already) };
    let killed = match processes.map_err(|error| error.to_string())? {
        Healed::Running { pid } => {
            return Ok(Some(format!("still runs as process {pid}; nothing was changed")));
        }
        Healed::Already => None,
        Healed::Now { killed } => Some(killed),
    };
    // Commands come first, because they may need the nodes' directories, here or on the hosts.
    let undone = match UndoJournal::outstanding(folder)? {
        Outstanding::InUse => return Ok(Some("still runs, or is being healed; nothing was changed".into())),
        Outstanding::Nothing => None,
        Outstanding::Commands(journal) => match run_commands(folder, &journal) {
            Err(why) if !journal.is_empty() => {
                return Err(format!("{why}\nrun `elenchus heal` again to retry"));
            }
            ran => Some(ran),
        },
    };
    let (undone, failed) = undone.map_or((None, None), |ran| (ran.clone().ok(), ran.err()));
    let mut done = Vec::from_iter(undone);
    let has_hosts = undo::has_host_list(folder);
    if has_hosts {
        let hosts = undo::heal(folder).map_err(|error| error.to_string())?;
        done.extend(killed.is_none().then(|| "no process was left on this machine".into()));
        done.push(format!("nothing is left on its {hosts} hosts"));
    }
    if killed.is_some() || !done.is_empty() || failed.is_some() {
        let had_data = folder.join(file::DATA).exists() && remove(folder, Part::Data).is_ok();
        let has_done_more = !done.is_empty();
        done.splice(..0, killed.map(|killed| healed(&killed, had_data, has_done_more)));
    }
    redact_if_killed(folder);
    if let Some(why) = failed {
        return Err(format!(
            "{why}\nthe trial's cluster is gone, so they are not retried; everything else was healed"
        ));
    }
    Ok((!done.is_empty()).then(|| done.join("; ")))
}

/// Removes the secrets from the logs of a trial that could not do so itself. Every `heal` tries that, because the user
/// may have set the variables of the secrets since the last one.
fn redact_if_killed(folder: &Path) {
    let has_ended = read_json::<TrialRecord>(&folder.join(file::TRIAL))
        .is_ok_and(|record| record.end != TrialEnd::Running);
    if has_ended || lock::is_running(folder) {
        return;
    }
    let Ok(plan) = verdicts::plan(folder) else { return };
    redact::trial(&plan, folder);
    let removed = Redaction::read(folder).unwrap_or_default().variables;
    let named =
        plan.cluster.iter().flat_map(|cluster| cluster.secrets()).map(|(_, variable)| variable.to_owned());
    let withheld = plan.require_secrets().err().into_iter().flat_map(|missing| missing.variables);
    let is_lacking = |variable: &String| !removed.contains(variable) && std::env::var_os(variable).is_none();
    let lacking = Vec::from_iter(named.chain(withheld).filter(is_lacking));
    if !lacking.is_empty() {
        message!(
            "elenchus: the logs in {} may still have secrets; set {} as in the trial, and run `elenchus heal` again",
            folder.display(),
            lacking.join(", ")
        );
    }
}

/// Runs the commands that undo the faults of a trial, and names them.
fn run_commands(folder: &Path, journal: &UndoJournal) -> Result<String, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let results = runtime.map_err(|error| error.to_string())?.block_on(journal.undo_all());
    let errors: Vec<String> =
        results.iter().filter_map(|ran| Some(ran.as_ref().err()?.to_string())).collect();
    if errors.is_empty() {
        return Ok(format!("ran: {}", results.into_iter().flatten().collect::<Vec<_>>().join(", ")));
    }
    Err(format!(
        "{}: {} of {} undo commands failed\n  {}",
        folder.display(),
        errors.len(),
        results.len(),
        errors.join("\n  ")
    ))
}

/// Describes what was done.
fn healed(killed: &[i32], had_data: bool, has_done_more: bool) -> String {
    match (killed, had_data) {
        ([], false) if has_done_more => "healed".into(),
        ([], false) => "healed; nothing had been left behind".into(),
        ([], true) => "healed; removed the nodes' data".into(),
        (killed, _) => format!("healed; killed these processes: {killed:?}"),
    }
}
