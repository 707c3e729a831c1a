//! The flags for CI that `test`, `campaign` and `merge` share.

use super::exit::Exit;
use crate::check::report::index::campaign::Campaign;
use crate::check::report::index::markdown;
use crate::files::output::Output;
use crate::store::results::junit::{self, TestCase};
use crate::store::results::{Rows, sweep};
use clap::{Args, ValueEnum};
use std::path::{Path, PathBuf};

/// `--fail-on`, `--junit` and `--summary`.
#[derive(Clone, Debug, Args)]
pub(super) struct CiArgs {
    /// Which verdicts give a non-zero exit code
    #[arg(long, value_enum, value_name = "VERDICT", default_value = "unknown")]
    fail_on: FailOn,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE", value_parser = Output::JUNIT.parser())]
    junit: Option<PathBuf>,
    /// Also write a summary in Markdown
    ///
    /// On GitHub Actions, give "$GITHUB_STEP_SUMMARY" to show it on the page of the run.
    #[arg(long, value_name = "FILE", value_parser = Output::SUMMARY.parser())]
    summary: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FailOn {
    /// Both `unknown` and `invalid`.
    Unknown,
    /// Only `invalid`.
    Invalid,
    /// None; a trial that could not run still fails.
    Never,
}

impl CiArgs {
    /// The exit code for this result.
    pub fn exit(&self, result: Exit) -> Exit {
        match (self.fail_on, result) {
            (FailOn::Invalid | FailOn::Never, Exit::Unknown) | (FailOn::Never, Exit::Invalid) => Exit::Valid,
            _ => result,
        }
    }

    /// The same for a series of trials. A sweep that has tested nothing is more than undecided.
    pub fn exit_of_series(&self, result: Exit, rows: &Rows) -> Exit {
        if self.fail_on == FailOn::Invalid && result == Exit::Unknown && sweep::has_tested_nothing(rows) {
            message!("elenchus: no fault has hit, so the hunt fails in spite of --fail-on invalid");
            return result;
        }
        self.exit(result)
    }

    /// Writes the JUnit file, if one was requested.
    pub fn write_junit(&self, cases: &[TestCase]) {
        if let Some(path) = &self.junit {
            write_file(Output::JUNIT, path, &junit::render(cases));
        }
    }

    /// Writes the Markdown summary, if one was requested.
    pub fn write_summary(&self, campaign: impl FnOnce() -> Campaign) {
        if let Some(path) = &self.summary {
            write_file(Output::SUMMARY, path, &markdown::render(&campaign()));
        }
    }
}

fn write_file(kind: Output, path: &Path, text: &str) {
    if let Err(e) = kind.write(path, text) {
        message!("elenchus: cannot write {}: {e}; the verdict is not affected", path.display());
    }
}
