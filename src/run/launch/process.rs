//! The process of one live trial: how it is started, and how it runs.

use super::{carry_out_here, previous_isolation, program, set_previous_isolation};
use crate::files::{TrialRecord, file, read_json};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::terminal;
use elenchus_host::signals::EndSignals;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

/// The result that the process writes to standard output, as a line of JSON.
#[derive(Debug, Serialize, Deserialize)]
struct Report {
    /// Why the trial failed, if it did.
    broken: Option<String>,
}

/// Starts the process of a trial and waits until it ends. Signals that end the program are forwarded to it,
/// the closing of the terminal only with `with_hangup`. `flags` are further flags of `elenchus trial`.
pub(crate) fn start(folder: &Path, flags: &[&str], with_hangup: bool) -> Result<(), String> {
    start_in(folder, flags, with_hangup, None)
}

/// The same, with another `TMPDIR`.
pub(crate) fn start_in(
    folder: &Path,
    flags: &[&str],
    with_hangup: bool,
    temporary: Option<&Path>,
) -> Result<(), String> {
    let failed = |error: io::Error| format!("cannot start the trial process: {error}");
    let signals = EndSignals::take(with_hangup).map_err(failed)?;
    let mut command = Command::new(program().map_err(failed)?);
    command.arg("trial").args(flags).arg(folder).arg("--parent").arg(std::process::id().to_string());
    command.arg(format!("--status={}", terminal::status_prefix()));
    command.args(previous_isolation().map(|means| format!("--previous-isolation={means}")));
    command.args(terminal::is_shared().then_some("--shared"));
    command.envs(temporary.map(|directory| ("TMPDIR", directory)));
    command.envs(elenchus_secrets::withheld_variables());
    terminal::clear_status();
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(failed)?;
    log::debug!("started process {} for {}", child.id(), folder.display());
    let output = child.stdout.take().expect("it is piped");
    if let Err(error) = signals.forward(child.id(), &output) {
        // The trial still ends by itself, but later than the user wants.
        message!("elenchus: cannot forward signals to the trial: {error}");
    }
    let mut line = String::new();
    let read = BufReader::new(output).read_line(&mut line);
    let status = child.wait().map_err(failed)?;
    log::debug!("process {} has ended: {status}", child.id());
    if let Ok(record) = read_json::<TrialRecord>(&folder.join(file::TRIAL)) {
        set_previous_isolation(Some(record.isolation));
    }
    match read.map(|_| serde_json::from_slice::<Report>(line.as_bytes())) {
        Ok(Ok(report)) => report.broken.map_or(Ok(()), Err),
        _ => Err(format!("the trial process exited unexpectedly: {status}")),
    }
}

/// Runs a trial in the process that [`start`] created. Returns the line for its standard output.
pub(crate) fn run(registry: &Registry, plan: &TrialSpec, folder: &Path) -> String {
    let ended = carry_out_here(registry, plan, folder, true);
    // Only this process knows the secrets of a compose file.
    crate::run::redact::trial(plan, folder);
    report(ended)
}

/// The line with which the process returns its result to [`start`].
pub(crate) fn report(result: Result<(), String>) -> String {
    serde_json::to_string(&Report { broken: result.err() }).expect("a report is plain data")
}
