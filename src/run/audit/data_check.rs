//! Runs `cluster.audit.data-check` for each node, once all have stopped.

use super::command_timeout;
use super::record::{AuditRecord, DataCheck};
use crate::plan::TrialSpec;
use elenchus_core::process::NodeId;
use elenchus_report::escape::shorten;
use elenchus_systems::described::DescribedSystem;
use std::collections::BTreeMap;
use std::path::Path;

/// Prints the exit code after the output, so that an error can only mean that the command did not finish.
const WITH_CODE: [&str; 4] = ["sh", "-c", r#""$@" 2>&1; printf '\n%s' "$?""#, "sh"];
/// The shell's codes for a program that is not executable, or not found.
const NOT_RUN: [u8; 2] = [126, 127];
const LINES_MAX: usize = 200;
const LINE_CHARS_MAX: usize = 1_000;

/// Adds the results to the record of the trial in `folder`.
pub(in crate::run) async fn check_data(
    system: &DescribedSystem,
    plan: &TrialSpec,
    folder: &Path,
) -> Result<(), String> {
    let command = plan.audit.as_ref().and(plan.audit_table()).and_then(|table| table.data_check.as_ref());
    let Some(command) = command else { return Ok(()) };
    let mut record = AuditRecord::read(folder)?;
    let run = async |instance: &NodeId| {
        let invocation = system.invocation(command, instance, &[], &BTreeMap::new())?;
        let (host, directory) = system.machine(instance);
        invocation.prefixed(&WITH_CODE.map(str::to_owned)).run(&*host, directory, command_timeout(plan)).await
    };
    for instance in plan.audited_instances() {
        let ran = run(&instance).await;
        let (output, code) = match &ran {
            Ok(output) => output.rsplit_once('\n').unwrap_or_default(),
            Err(why) => (&*why.0, ""),
        };
        let lines = Vec::from_iter(output.trim().lines());
        let output =
            lines[lines.len().saturating_sub(LINES_MAX)..].iter().map(|line| shorten(line, LINE_CHARS_MAX));
        let code = code.parse().ok().filter(|code| !NOT_RUN.contains(code));
        record.data_checks.push(DataCheck { instance, code, output: output.collect() });
    }
    record.write(folder).map_err(|error| error.to_string())
}
