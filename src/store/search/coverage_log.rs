//! The states that a campaign has reached, on disk: `coverage.jsonl`, one line for each trial.
//!
//! The line of a trial is written before its result. A line without a result belongs to a trial that will run
//! again, and is dropped when the campaign resumes.

use super::{Gain, Known};
use crate::files::{self, Coverage};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

/// The file's name.
pub const COVERAGE: &str = "coverage.jsonl";

/// The open file, and the states in it.
#[derive(Debug)]
pub struct CoverageLog {
    file: File,
    known: Known,
}

impl CoverageLog {
    /// Opens the log in a folder, or creates it. `has_ended` tells which trials have results.
    pub fn open(folder: &Path, has_ended: impl Fn(usize) -> bool) -> io::Result<CoverageLog> {
        let path = folder.join(COVERAGE);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(error),
        };
        let (mut known, mut kept) = (Known::default(), String::new());
        for (at, line) in text.split_inclusive('\n').enumerate().filter(|(_, line)| line.ends_with('\n')) {
            let gain: Gain = serde_json::from_slice(line.as_bytes()).map_err(|error| {
                io::Error::new(io::ErrorKind::InvalidData, format!("line {}: {error}", at + 1))
            })?;
            if has_ended(gain.trial) {
                known.add_recorded(&gain);
                kept.push_str(line);
            }
        }
        if kept != text {
            files::write_verbatim(&path, kept.as_bytes())?;
        }
        let file = File::options().append(true).create(true).open(&path)?;
        Ok(CoverageLog { file, known })
    }

    /// Adds the next trial.
    pub fn add(&mut self, trial: usize, coverage: &Coverage) -> io::Result<Gain> {
        let gain = self.known.take(trial, coverage);
        let mut line = serde_json::to_vec(&gain)?;
        line.push(b'\n');
        self.file.write_all(&line)?;
        Ok(gain)
    }

    /// The states reached so far.
    pub fn known(&self) -> &Known {
        &self.known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reopened_log_keeps_only_trials_with_results() {
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path();
        let reach = |states: &[u64]| Coverage { states: states.to_vec() };
        let mut log = CoverageLog::open(folder, |_| true).unwrap();
        log.add(0, &reach(&[1, u64::MAX])).unwrap();
        log.add(1, &reach(&[2])).unwrap();
        let path = folder.join(COVERAGE);
        let torn = std::fs::read_to_string(&path).unwrap() + "{\"tri";
        std::fs::write(&path, torn).unwrap();
        let mut log = CoverageLog::open(folder, |trial| trial == 0).unwrap();
        assert_eq!(log.known().distinct(), 2);
        assert_eq!(log.add(1, &reach(&[2, 3])).unwrap().new, [2, 3]);
        assert_eq!(CoverageLog::open(folder, |_| true).unwrap().known().distinct(), 4);
        std::fs::write(&path, "what?\n").unwrap();
        assert!(CoverageLog::open(folder, |_| true).unwrap_err().to_string().contains("line 1"));
    }
}
