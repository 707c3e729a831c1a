//! Runs `cluster.audit.data-check` for each node, once all have stopped.

use super::command_timeout;
use super::record::{AuditRecord, DataCheck};
use crate::plan::TrialSpec;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::Command;
use elenchus_host::machines::{Containers, Machines};
use elenchus_report::escape::shorten;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::command::Invocation;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Prints the exit code after the output, so that an error can only mean that the command did not finish.
const WITH_CODE: [&str; 4] = ["sh", "-c", r#""$@" 2>&1; printf '\n%s' "$?""#, "sh"];
/// The shell's codes for a program that is not executable, or not found.
const NOT_RUN: [u8; 2] = [126, 127];
const LINES_MAX: usize = 200;
const LINE_CHARS_MAX: usize = 1_000;

/// Adds the results to the record of the trial in `folder`.
pub(in crate::run) async fn check_data(
    system: &DescribedSystem,
    machines: &dyn Machines,
    plan: &TrialSpec,
    folder: &Path,
) -> Result<(), String> {
    let command = plan.audit.as_ref().and(plan.audit_table()).and_then(|table| table.data_check.as_ref());
    let Some(command) = command else { return Ok(()) };
    let mut record = AuditRecord::read(folder)?;
    if machines.containers().is_some() {
        // The container of a check sees the volume itself, and not what only the simulated disk has.
        machines.settle().await.map_err(|why| why.to_string())?;
    }
    let limit = command_timeout(plan);
    let run = async |instance: &NodeId| {
        let invocation = system.invocation(command, instance, &[], &BTreeMap::new())?;
        match machines.containers() {
            Some(containers) => run_in_container(containers, instance, &invocation, limit).await,
            None => run_on_machine(system, instance, invocation, limit).await,
        }
    };
    for instance in plan.audited_instances() {
        let (code, output) = run(&instance).await.unwrap_or_else(|why| (None, why.to_string()));
        let lines = Vec::from_iter(output.trim().lines());
        let output =
            lines[lines.len().saturating_sub(LINES_MAX)..].iter().map(|line| shorten(line, LINE_CHARS_MAX));
        let code = code.filter(|code| !NOT_RUN.contains(code));
        record.data_checks.push(DataCheck { instance, code, output: output.collect() });
    }
    record.write(folder).map_err(|error| error.to_string())
}

/// Returns the exit code and the output.
async fn run_on_machine(
    system: &DescribedSystem,
    instance: &NodeId,
    invocation: Invocation,
    limit: Duration,
) -> Result<(Option<u8>, String), Cause> {
    let (host, directory) = system.machine(instance);
    let printed = invocation.prefixed(&WITH_CODE.map(str::to_owned)).run(&*host, directory, limit).await?;
    let (output, code) = printed.rsplit_once('\n').unwrap_or_default();
    Ok((code.parse().ok(), output.into()))
}

/// The same without a shell, which an image may lack.
async fn run_in_container(
    containers: &dyn Containers,
    instance: &NodeId,
    invocation: &Invocation,
    limit: Duration,
) -> Result<(Option<u8>, String), Cause> {
    let (_, env) = invocation.resolved(limit)?;
    let command = Command { argv: invocation.words().to_vec(), env };
    let (code, output) = containers.run_beside(instance, command, limit).await?;
    Ok((code.try_into().ok(), output))
}
