//! Compares the results of a check with the verdicts that a manifest expects.

use super::process::watchdog::{Answer, Outcome};
use super::recorded::manifest::Row;
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeSet;
use std::path::Path;

/// A history that was checked.
pub struct Checked<'a> {
    /// The history, and what was expected of it.
    pub row: &'a Row,
    /// The result.
    pub outcome: &'a Outcome,
}

/// How the verdict relates to the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// No verdict was expected.
    NotExpected,
    /// The verdict is the expected one.
    Agrees,
    /// The history could not be decided, although a verdict was expected.
    Undecided,
    /// The verdict is the opposite of the expected one.
    Disagrees,
}

impl Checked<'_> {
    /// The file or directory.
    pub fn path(&self) -> &Path {
        Path::new(&self.row.job.path)
    }

    /// The verdicts; none if the history could not be checked.
    pub fn verdicts(&self) -> &[Verdict] {
        match &self.outcome.answer {
            Answer::Verdicts(verdicts) => verdicts,
            Answer::Refused(_) | Answer::Broken(_) => &[],
        }
    }

    /// The worst of the verdicts, if there are any.
    pub fn validity(&self) -> Option<Validity> {
        match &self.outcome.answer {
            Answer::Verdicts(verdicts) => Some(Verdict::merge(verdicts)),
            Answer::Refused(_) | Answer::Broken(_) => None,
        }
    }

    /// Compares the verdict with the expected one.
    pub fn agreement(&self) -> Agreement {
        match (self.row.expected, self.validity()) {
            (None, _) => Agreement::NotExpected,
            (Some(expected), Some(found)) if expected == found => {
                if self.row.anomalies.iter().all(|name| self.has(name)) {
                    Agreement::Agrees
                } else {
                    Agreement::Disagrees
                }
            }
            (_, Some(Validity::Unknown) | None) => Agreement::Undecided,
            _ => Agreement::Disagrees,
        }
    }

    /// Whether an anomaly with this name was found.
    pub fn has(&self, name: &str) -> bool {
        self.anomalies().contains(name)
    }

    /// The names of the anomalies that were found.
    pub fn anomalies(&self) -> BTreeSet<&str> {
        let verdicts = self.verdicts().iter();
        let counted =
            verdicts.clone().filter_map(|verdict| verdict.figures.get(figure::ANOMALIES.name())?.as_object());
        let listed = verdicts.flat_map(|verdict| &verdict.anomalies).map(|anomaly| &anomaly.class);
        counted.flat_map(|counts| counts.keys()).chain(listed).map(String::as_str).collect()
    }
}

/// The summary of many files.
#[derive(Debug, Default)]
pub struct Summary {
    pub files: usize,
    pub valid: usize,
    pub invalid: usize,
    pub unknown: usize,
    pub refused: usize,
    pub expected: usize,
    pub agree: usize,
    pub disagree: usize,
}

impl Summary {
    /// Adds a result.
    pub fn count(&mut self, checked: &Checked<'_>) {
        self.files += 1;
        match checked.validity() {
            Some(Validity::Valid) => self.valid += 1,
            Some(Validity::Invalid) => self.invalid += 1,
            Some(Validity::Unknown) => self.unknown += 1,
            None => self.refused += 1,
        }
        self.expected += usize::from(checked.row.expected.is_some());
        self.agree += usize::from(checked.agreement() == Agreement::Agrees);
        self.disagree += usize::from(checked.agreement() == Agreement::Disagrees);
    }
}
