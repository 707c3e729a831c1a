//! Writes the results of a campaign or a hunt, beside those of its earlier runs.

use super::examine::{Keep, Trial};
use crate::plan::TrialSpec;
use crate::store::results::{Head, Results, Row, Rows, Shard};
use crate::store::search::CoverageLog;
use crate::store::search::coverage_log::COVERAGE;
use std::fs;
use std::path::Path;

/// What a command prints while its trials run.
pub(crate) trait Printer {
    /// A result that is now in the file, and among `rows`.
    fn row(&self, row: &Row, rows: &Rows);

    /// Is called regularly, with the number of running trials.
    fn tick(&self, rows: &Rows, running: usize);
}

pub(crate) struct Recorder<'a> {
    pub(super) folder: &'a Path,
    keep: Keep,
    pub results: Results,
    /// The states that simulated trials reached.
    pub coverage_log: Option<CoverageLog>,
}

impl<'a> Recorder<'a> {
    /// Reads the results of earlier runs from `folder`, or creates it.
    pub fn open(
        folder: &'a Path,
        first: &TrialSpec,
        head: &Head,
        keep: Keep,
    ) -> Result<Recorder<'a>, String> {
        let closed = folder.parent().map_or(Ok(()), elenchus_host::directory::create_closed);
        closed
            .and_then(|()| fs::create_dir_all(folder))
            .map_err(|e| format!("cannot create {}: {e}", folder.display()))?;
        let mut results = Results::open(folder, head).map_err(|error| error.to_string())?;
        // What broke them, such as a full disk, may have been fixed. A hunt may have no time to retry them.
        if head.budget.is_none() || head.planned(Shard::WHOLE, &results.rows) > results.rows.len() {
            results.rows.retain(|_, row| !row.is_provisional());
        }
        let is_simulated = first.testbed().can().virtual_time;
        let coverage_log = is_simulated
            .then(|| CoverageLog::open(folder, |trial| results.rows.contains_key(&trial)))
            .transpose()
            .map_err(|error| format!("{}/{COVERAGE}: {error}", folder.display()))?;
        Ok(Recorder { folder, keep, results, coverage_log })
    }

    pub fn rows(&self) -> &Rows {
        &self.results.rows
    }

    pub(super) fn trial(&self, number: usize, plan: TrialSpec) -> Trial {
        Trial::numbered(number, plan, self.folder, self.keep)
    }

    pub(super) fn add(&mut self, mut row: Row, printer: &dyn Printer) -> Result<(), String> {
        if let Some(coverage_log) = &mut self.coverage_log {
            let coverage = std::mem::take(&mut row.reached);
            let gain =
                coverage_log.add(row.trial, &coverage).map_err(|error| format!("{COVERAGE}: {error}"))?;
            row.new_states = gain.new.len();
        }
        // A campaign may have millions of rows.
        row.details = Default::default();
        let added = self.results.add(row.clone());
        printer.row(&row, self.rows());
        added.map_err(|error| error.to_string())
    }
}
