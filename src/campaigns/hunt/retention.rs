//! Decides which trials of a hunt keep their directories.

use crate::check::verdicts::Verdicts;
use crate::files::{file, read_json};
use crate::plan::TrialSpec;
use crate::store::prune::disk_usage;
use crate::store::remove::{Part, remove};
use crate::store::results::causes::Explanation;
use crate::store::results::{Ending, Row, Rows, trial_directory};
use elenchus_core::verdict::Validity;
use std::path::Path;

/// The most trials that are kept with one signature.
const EXAMPLES_MAX: usize = 3;

/// The directory of a hunt, and how much of it the finished trials may use.
pub(crate) struct Retention<'a> {
    pub folder: &'a Path,
    pub bytes_max: u64,
}

impl Retention<'_> {
    /// Removes the trials that an earlier run left without a result, unless they show a violation. Their
    /// successors draw other workloads, and so would not replace them.
    pub fn sweep(&self, rows: &Rows) {
        for path in self.folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()) {
            let is_invalid = read_json::<Verdicts>(&path.join(file::VERDICTS))
                .is_ok_and(|verdicts| verdicts.validity == Validity::Invalid);
            if !is_invalid && number_of(&path).is_some_and(|trial| !rows.contains_key(&trial)) {
                let _ = remove(&path, Part::Whole);
            }
        }
    }

    /// Removes the directory of a trial that has just ended, unless it is needed or there is room for it.
    pub(super) fn admit(&self, row: &Row, earlier: &Rows, explanations: &[Explanation]) {
        if row.end == Ending::Valid {
            return;
        }
        let path = |row: &Row| self.folder.join(row.directory());
        if row.is_void() {
            let _ = remove(&path(row), Part::Whole);
            return;
        }
        let kept = Vec::from_iter(earlier.values().filter(|it| it.end != Ending::Valid && path(it).is_dir()));
        // Another bug may have the signature of one that is understood.
        let is_explained =
            |row: &Row, signature: &str| explanations.iter().any(|it| it.explains(row, signature));
        let examples = |signature: String| {
            let same = kept.iter().filter(|it| it.findings().contains_key(&signature));
            same.filter(|it| is_explained(it, &signature) == is_explained(row, &signature)).count()
        };
        let examples = row.findings().into_keys().map(examples).min().unwrap_or(0);
        let is_first_finding = row.end == Ending::Invalid && examples == 0;
        let bytes = || kept.iter().chain([&row]).map(|it| disk_usage(&path(it))).sum::<u64>();
        if !is_first_finding && (examples >= EXAMPLES_MAX || bytes() > self.bytes_max) {
            let _ = remove(&path(row), Part::Whole);
        }
    }
}

/// The number of the trial in this directory, unless a user has renamed or copied it.
fn number_of(directory: &Path) -> Option<usize> {
    let name = directory.file_name()?.to_str()?;
    let trial = name.split('-').next()?.parse().ok()?;
    let plan: TrialSpec = read_json(&directory.join(file::PLAN)).ok()?;
    (name == trial_directory(trial, &plan.workload, plan.seed.0)).then_some(trial)
}
