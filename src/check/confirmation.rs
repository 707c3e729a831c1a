//! `confirmation.json`: what further runs of a trial have shown about its violation.

use crate::files::{self, ReadError};
use crate::settings::quantity::Span;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const FILE: &str = "confirmation.json";
const VERSION: u32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    /// It occurred again in a run that had the machine to itself.
    Recurred,
    /// The same violation of another trial has recurred.
    Known,
    NotRecurred,
    /// With more time, the workers went on after the test's deadline.
    Late,
    LateOrLost,
    /// The budget or a signal ended the series first.
    Unfinished,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Confirmation {
    version: u32,
    pub outcome: Outcome,
    /// The trial failed alike when its workers were given so much more time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failed_with_patience: Option<Span>,
}

impl Confirmation {
    pub fn new(outcome: Outcome, failed_with_patience: Option<Span>) -> Confirmation {
        Confirmation { version: VERSION, outcome, failed_with_patience }
    }

    /// `None` for a trial that was not in doubt.
    pub(super) fn read(directory: &Path) -> Result<Option<Confirmation>, ReadError> {
        let path = directory.join(FILE);
        if path.is_file() { files::read_json(&path).map(Some) } else { Ok(None) }
    }

    pub(super) fn write(self, directory: &Path) -> io::Result<()> {
        files::write_json(&directory.join(FILE), &self)
    }

    /// Why the violation is not proven, if it is not.
    pub fn doubt(self) -> Option<&'static str> {
        match self.outcome {
            Outcome::Recurred | Outcome::Known => None,
            Outcome::NotRecurred => Some("seen once, but not confirmed by a trial that ran alone"),
            Outcome::Late => {
                Some("probably only late, since the workers went on after the test's deadline; raise that")
            }
            Outcome::LateOrLost => {
                Some("late or lost, which a trial with more time could not tell; raise the test's deadlines")
            }
            Outcome::Unfinished => Some("seen once, but there was no time to confirm it"),
        }
    }

    /// The reason for a verdict, with what is known now.
    pub fn qualify(self, why: &str) -> String {
        match (self.doubt(), self.failed_with_patience) {
            (Some(doubt), _) => format!("{doubt}: {why}"),
            (None, Some(time)) => format!("{why}; it also failed when the workers were given {time} more"),
            (None, None) => why.to_owned(),
        }
    }
}
