//! The checker programs of a trial.

use super::test_program::TestProgram;
use super::{Impossible, custom};
use crate::files::programs::locate;
use crate::plan::{CheckerProgram, NAME_RULE, is_name};
use crate::settings::Campaign;
use crate::settings::custom::CheckerTable;
use crate::settings::quantity::Span;
use std::path::Path;
use toml::Spanned;

/// The name of the verdict of a test program's live check.
const LIVE_CHECK: &str = "live-check";

/// The names that were never free. This list must not grow: any other built-in verdict gives way to the user's.
const RESERVED: [&str; 28] = [
    "availability",
    "bank",
    "check",
    "consensus",
    "convergence",
    "crashes",
    "durability",
    "evidence",
    "faults",
    "fencing-tokens",
    "final-operations",
    "isolation",
    "linearizability",
    "log-patterns",
    "long-fork",
    "model",
    "mutual-exclusion",
    "perf",
    "progress",
    "recovery",
    "set",
    "set-full",
    "sql-sessions",
    "stats",
    "total-queue",
    "trial",
    "watch",
    "wipe",
];

/// The programs of the campaign, which must exist on this machine.
pub(super) fn programs(campaign: &Campaign) -> Result<Vec<CheckerProgram>, Impossible> {
    let mut programs = Vec::from_iter(live_check(campaign)?);
    for table in &campaign.checker {
        let name = table.name.get_ref();
        if !is_name(name) {
            return Err(refuse(&table.name, format!("`{name}` is not a valid name: use {NAME_RULE}")));
        }
        if RESERVED.contains(&name.as_str()) {
            return Err(refuse(&table.name, format!("`{name}` is a built-in checker; choose another name")));
        }
        if programs.iter().any(|program| program.name == *name) {
            return Err(refuse(&table.name, format!("two checkers are named `{name}`; rename one")));
        }
        if let Some(timeout) = table.timeout.as_ref().filter(|timeout| timeout.get_ref().0.is_zero()) {
            return Err(refuse(timeout, "the timeout must be greater than 0".into()));
        }
        let directory = std::path::absolute(campaign.folder.join("."))
            .ok()
            .filter(|directory| directory.to_str().is_some())
            .ok_or_else(|| refuse(&table.command, "the campaign's path must be valid UTF-8".into()))?;
        let live = is_live(table, campaign)?;
        let default_timeout = if live { CheckerProgram::LIVE_TIMEOUT } else { campaign.check_timeout() };
        programs.push(CheckerProgram {
            name: name.clone(),
            command: command(table, &directory).map_err(|why| refuse(&table.command, why))?,
            directory,
            timeout: table.timeout.as_ref().map_or(default_timeout, |timeout| *timeout.get_ref()),
            live,
            test_program: false,
        });
    }
    Ok(programs)
}

/// The live check of the workload's `program`, if that has one.
fn live_check(campaign: &Campaign) -> Result<Option<CheckerProgram>, Impossible> {
    let Some(program) = TestProgram::of(campaign)? else { return Ok(None) };
    let Some(check) = &program.parts.check else { return Ok(None) };
    if let Err(why) = campaign.testbed().can().live_checks {
        return Err(custom::refuse(program.name, format!("program: {why}; remove its live check")));
    }
    Ok(Some(CheckerProgram {
        name: LIVE_CHECK.into(),
        command: vec![program.path.to_string_lossy().into_owned()],
        directory: program.path.parent().unwrap_or(&program.path).to_owned(),
        timeout: check.timeout.map_or(CheckerProgram::LIVE_TIMEOUT, Span),
        live: true,
        test_program: true,
    }))
}

/// Whether the program runs during the trial; an error if it could not reach the nodes.
fn is_live(table: &CheckerTable, campaign: &Campaign) -> Result<bool, Impossible> {
    let Some(live) = table.live.as_ref().filter(|live| *live.get_ref()) else { return Ok(false) };
    match campaign.testbed().can().live_checks {
        Ok(()) => Ok(true),
        Err(why) => Err(refuse(live, format!("{why}: remove `live`, and check only the history"))),
    }
}

fn refuse<T>(value: &Spanned<T>, what: String) -> Impossible {
    Impossible { key: "checker", what, at: Some(value.span().start) }
}

/// The command with `{campaign}` filled in. Other braces stay, since they are common in scripts.
fn command(table: &CheckerTable, directory: &Path) -> Result<Vec<String>, String> {
    let written = table.command.get_ref();
    let files = written.iter().filter_map(|word| word.strip_prefix("{campaign}/"));
    if let Some(missing) = files.map(|file| directory.join(file)).find(|file| !file.exists()) {
        return Err(format!("{} does not exist; create it, or fix the command", missing.display()));
    }
    let fill = |word: &String| word.replace("{campaign}", &directory.to_string_lossy());
    let mut command: Vec<String> = written.iter().map(fill).collect();
    let program = command.first_mut().ok_or("the command is empty")?;
    if program.contains('/') {
        *program = directory.join(&program).to_string_lossy().into_owned();
    }
    match locate(program, directory) {
        Some(_) => Ok(command),
        None if program.contains('/') => Err(format!("{program} is not an executable file")),
        None => Err(format!("the program `{program}` is not in PATH; install it, or give its full path")),
    }
}
