//! Runs the `self-test` of a client program, which shows whether its libraries are installed.

use super::site::run_here;
use crate::plan::TrialSpec;
use crate::preflight::doctor::Finding;
use elenchus_host::shell::quoted;
use std::time::Duration;

/// It loads the client's driver, which takes long on a busy machine.
const TIME_MAX: Duration = Duration::from_secs(120);
/// The most characters of its output that are shown.
const SHOWN_MAX: usize = 300;

/// The result, if the trial's client has a self-test.
pub(crate) fn self_test(trial: &TrialSpec) -> Option<Finding> {
    let cluster = trial.cluster.as_ref()?;
    let command = Some(cluster.client.program()?.self_test).filter(|command| !command.is_empty())?;
    let words = command.iter().map(|word| quoted(&word.replace("{campaign}", &cluster.campaign)));
    let script = format!("{} 2>&1; printf '\\nexit status %s' $?", words.collect::<Vec<_>>().join(" "));
    let output = run_here(&script, TIME_MAX).unwrap_or_else(|error| format!("{error}\nexit status unknown"));
    let (printed, status) = output.rsplit_once("\nexit status ").unzip();
    let last = printed.and_then(|printed| printed.lines().rfind(|line| !line.trim().is_empty()));
    let last = last.map(|line| line.chars().filter(|c| !c.is_control()).take(SHOWN_MAX).collect::<String>());
    let what = "the client's self-test";
    let why = match status {
        Some("0") => return Some(Finding::yes(what, last.unwrap_or_else(|| "passed".into())).needed()),
        Some(status) => last.unwrap_or_else(|| format!("exit status {status}")),
        None => "it timed out or printed too much output".into(),
    };
    Some(Finding::missing(what, why, "install the client's dependencies"))
}
