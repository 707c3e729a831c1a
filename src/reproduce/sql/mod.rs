//! `repro.sql`: a script for a few sessions that reproduces an isolation anomaly of a SQL trial.
//!
//! A script is *confirmed* if three things hold. The trial's checker finds the anomaly in the results that the script
//! lists. The database returns exactly those results. And the outcome is another one if the transactions run one at a
//! time, in any order. The last two need no understanding of the statements, so they also hold for a script that was edited.
//! A last run shows that the difference is not due to rows that earlier runs left behind.
//!
//! | module | what it does |
//! |---|---|
//! | `derive` | finds the transactions of a trial's anomalies |
//! | `witness` | those transactions, simpler ones with the same anomaly, and their interleavings |
//! | `plain` | their plainest statements |
//! | `transcript` | the statements as they were sent, with those of nearby transactions |
//! | `render`, `script` | write and parse the file |
//! | `hermitage` | reads a page of Hermitage, and compares runs with it |
//! | `words` | splits SQL into words |
//! | `guard` | refuses a script that could change what the database already has |
//! | `runner` | runs a script, and decides whether it is confirmed |
//! | `outcome` | what is compared between its runs |
//! | `search` | tries witnesses and interleavings until one is confirmed |

pub(crate) mod database;
mod derive;
mod guard;
pub(crate) mod hermitage;
mod outcome;
mod plain;
mod render;
pub(crate) mod runner;
pub(crate) mod script;
mod search;
mod transcript;
mod witness;
mod words;

#[cfg(test)]
mod tests;

pub(crate) use elenchus_report::sql::{REPRO, Repro};

use crate::check::verdicts::Verdicts;
use crate::files::{self, TrialEnd, TrialRecord, file, read_json, text_file};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::terminal;
use elenchus_core::verdict::Validity;
use elenchus_report::sql::log;
use render::Target;
use runner::{Runner, Status};
use std::io::IsTerminal;
use std::path::Path;
use transcript::Transcript;
use witness::Witness;

/// Whether the trials of this plan can have a script.
pub(crate) fn applies(plan: &TrialSpec) -> bool {
    let is_sql = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.database().is_some());
    is_sql && derive::has_transactions(plan)
}

/// Writes the script of a trial that has just been checked, if it has an isolation anomaly. Nothing that happens here
/// changes the verdict, so it happens in another process.
pub(crate) fn after_trial(plan: &TrialSpec, folder: &Path, verdicts: &Verdicts) {
    if verdicts.validity == Validity::Valid {
        // The statements are only shown for anomalies. Failing to remove them is harmless.
        let _ = std::fs::remove_file(folder.join(log::FILE));
    }
    if applies(plan)
        && derive::anomalies(verdicts).next().is_some()
        && let Err(why) = crate::run::launch::process::start(folder, &["--repro"], false)
    {
        message!("elenchus: {REPRO}: {why}; the verdict is not affected");
    }
}

/// Derives the script of the trial in `folder`, confirms it, and writes it there.
pub(crate) fn write(registry: &Registry, plan: &TrialSpec, folder: &Path) -> Result<(), String> {
    let draft = Draft::of(plan, folder)?;
    let record = read_json::<TrialRecord>(&folder.join(file::TRIAL));
    let not_now = if record.is_ok_and(|record| record.end == TrialEnd::Interrupted) {
        Some("the trial was interrupted")
    } else if plan.cluster.as_ref().is_some_and(|cluster| cluster.has_units() && !cluster.is_unwiped()) {
        Some("starting the database again would wipe the data of the trial")
    } else {
        None
    };
    // There is a script even if this process is killed.
    draft.save(folder, not_now.unwrap_or("interrupted"))?;
    if not_now.is_some() { Ok(()) } else { draft.confirm(registry, plan, folder) }
}

/// The script of a trial before it has run.
pub(crate) struct Draft {
    target: Target,
    /// The most useful first; one of the two is not empty.
    witnesses: Vec<Witness>,
    transcripts: Vec<Transcript>,
}

impl Draft {
    /// Derives it from the trial in `folder`.
    pub fn of(plan: &TrialSpec, folder: &Path) -> Result<Draft, String> {
        let (witnesses, transcripts) = derive::witnesses(plan, folder)?;
        Ok(Draft { witnesses, transcripts, target: Target::of(plan, folder)? })
    }

    /// The simplest witness in the trial's own order.
    fn text(&self, status: &Status) -> String {
        match self.witnesses.first() {
            Some(witness) => plain::text(&self.target, &witness.minimal(), status, &[]),
            None => self.transcripts[0].core().page(&self.target).text(&self.target, status, &[]),
        }
    }

    /// Writes it into `folder`, with the reason why it has not run.
    pub fn save(&self, folder: &Path, why: &str) -> Result<(), String> {
        save(folder, &self.text(&Status::NotChecked(why.into())))
    }

    /// Whether the trial has no script yet, or this one as it was written, without having run it.
    pub fn is_pending(&self, folder: &Path) -> bool {
        let path = folder.join(REPRO);
        let status = Repro::read(folder).map(|repro| repro.status).unwrap_or_default();
        let why =
            status.strip_prefix(&format!("{}: ", elenchus_report::sql::NOT_CHECKED)).unwrap_or_default();
        !path.exists()
            || text_file::read(&path).is_ok_and(|text| text == self.text(&Status::NotChecked(why.into())))
    }

    /// Searches for a script that the database of `plan` confirms, and writes the result into `folder`.
    pub fn confirm(&self, registry: &Registry, plan: &TrialSpec, folder: &Path) -> Result<(), String> {
        if std::io::stderr().is_terminal() {
            terminal::status(format_args!("confirming {REPRO}"));
        }
        let found = database::with(registry, plan, async |sql, stop| {
            Runner::with(sql, stop, async |runner| search::run(runner, self).await).await
        });
        terminal::clear_status();
        let found = found.and_then(|found| found).unwrap_or_else(|why| Err(Status::NotChecked(why)));
        save(folder, &found.unwrap_or_else(|status| self.text(&status)))
    }
}

fn save(folder: &Path, text: &str) -> Result<(), String> {
    let path = folder.join(REPRO);
    files::write_whole(&path, text.as_bytes())
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}
