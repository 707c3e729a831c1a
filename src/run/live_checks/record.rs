//! `live-checks.json`: what each live check printed, or why it failed.

use crate::files;
use crate::run::Failed;
use crate::run::checker_process::Ran;
use elenchus_secrets::{self as secrets, Syntax};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) const FILE: &str = "live-checks.json";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LiveCheckRecord {
    version: u32,
    checkers: BTreeMap<String, Run>,
}

/// One run of a program.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Run {
    #[serde(flatten)]
    ending: Ending,
    /// The end of its standard error.
    stderr: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Ending {
    /// It printed this, and exited with 0.
    Stdout(String),
    Failed(String),
}

impl LiveCheckRecord {
    pub(super) fn new(checkers: BTreeMap<String, Run>) -> LiveCheckRecord {
        LiveCheckRecord { version: 1, checkers }
    }

    /// What the program of this name left in the trial in `folder`.
    pub fn read(folder: &Path, name: &str) -> Result<Ran, String> {
        let mut record: LiveCheckRecord =
            files::read_json(&folder.join(FILE)).map_err(|error| error.to_string())?;
        let Run { ending, stderr } =
            record.checkers.remove(name).ok_or_else(|| format!("{FILE} does not mention it"))?;
        let output = match ending {
            Ending::Stdout(text) => Ok(text.into_bytes()),
            Ending::Failed(why) => Err(why),
        };
        Ok(Ran { output, errors: stderr })
    }

    pub(super) fn write(&self, folder: &Path) -> Result<(), Failed> {
        let path = folder.join(FILE);
        files::write_json(&path, self).map_err(|error| Failed::Folder { path, error })
    }
}

impl Run {
    pub fn failed(why: String) -> Run {
        Run { ending: Ending::Failed(why), stderr: String::new() }
    }
}

impl From<Ran> for Run {
    fn from(ran: Ran) -> Run {
        // The record escapes this JSON once more, after which a secret with a quote would not be recognised.
        let without_secrets = |output: &[u8]| {
            let text = String::from_utf8_lossy(output);
            secrets::hide_as(Syntax::Json, &text).to_string()
        };
        let ending = match ran.output {
            Ok(output) => Ending::Stdout(without_secrets(&output)),
            Err(why) => Ending::Failed(why),
        };
        Run { ending, stderr: ran.errors }
    }
}
