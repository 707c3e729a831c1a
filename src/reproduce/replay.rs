//! Runs a simulated trial again and compares its output byte for byte, or runs a script.

use crate::check::judge::Judge;
use crate::check::verdicts::Verdicts;
use crate::files::{self, file, traces};
use crate::plan::{TrialSpec, this_build};
use crate::registry::Registry;
use crate::reproduce::shrink::ScriptedRun;
use crate::run::launch::carry_out;
use elenchus_core::verdict::{Validity, Verdict};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The runs of one simulated trial, in a temporary directory that is removed when this is dropped.
pub struct Replay<'a> {
    registry: &'a Registry,
    plan: &'a TrialSpec,
    scratch: TempDir,
}

/// Why a replay is not compared as usual.
pub enum Note {
    /// Another build made the plan.
    OtherBuild,
    /// The history of that build differs, so two new runs are compared.
    RunTwice,
}

/// The run whose history is checked.
const SECOND: &str = "second";

impl<'a> Replay<'a> {
    /// Creates the temporary directory.
    pub fn new(registry: &'a Registry, plan: &'a TrialSpec) -> Result<Replay<'a>, String> {
        let scratch = TempDir::with_prefix("elenchus-replay-").map_err(|e| {
            format!("cannot create a temporary directory: {e}; set TMPDIR to another location")
        })?;
        Ok(Replay { registry, plan, scratch })
    }

    /// The temporary directory. A signal that ends the process does not remove it.
    pub fn directory(&self) -> &Path {
        self.scratch.path()
    }

    /// Runs the trial and compares it with the `stored` one, or else with another run. Returns the number of
    /// identical lines.
    pub fn compare(&self, stored: Option<PathBuf>, note: impl Fn(Note)) -> Result<usize, String> {
        let first = stored.map_or_else(|| self.run("first"), Ok)?;
        let second = self.run(SECOND)?;
        let compared = compare(&first, &second, self.plan);
        if !is_of_other_build(self.plan) {
            return compared;
        }
        note(Note::OtherBuild);
        compared.or_else(|_| {
            note(Note::RunTwice);
            compare(&second, &self.run("third")?, self.plan)
        })
    }

    /// Checks the history that [`Replay::compare`] has produced.
    pub fn verdicts(&self, run_checkers: bool) -> Result<Verdicts, String> {
        Judge::default().trial(&self.directory().join(SECOND), run_checkers)
    }

    fn run(&self, name: &str) -> Result<PathBuf, String> {
        let folder = self.directory().join(name);
        fs::create_dir_all(&folder)
            .and_then(|()| files::write_verbatim_json(&folder.join(file::PLAN), self.plan))
            .map_err(|e| format!("{}: {e}", folder.display()))?;
        carry_out(self.registry, self.plan, &folder)?;
        Ok(folder)
    }
}

/// Whether another build made the plan.
pub fn is_of_other_build(plan: &TrialSpec) -> bool {
    plan.build.as_deref() != Some(this_build())
}

/// Whether a path is to be read as a script.
pub fn is_script(path: &Path) -> bool {
    let is_json = path.is_file() && path.extension().is_some_and(|extension| extension == "json");
    // A plan without a script is run as a trial. A file that is no plan is refused later, by the reader of
    // scripts.
    is_json && files::read_json::<TrialSpec>(path).map_or(true, |plan| plan.script.is_some())
}

/// Runs a script. Returns the verdict on its violation, and any other violation.
pub fn run_script(registry: &Registry, plan: &TrialSpec) -> Result<Vec<Verdict>, String> {
    let mut verdicts = ScriptedRun::complete(registry, plan)?.verdicts;
    let violation = plan.script.as_ref().map(|script| script.violation.checker.as_str());
    // Other checkers may have examined nothing, which is no reason for `unknown` here.
    verdicts.retain(|verdict| {
        Some(verdict.checker.as_str()) == violation || verdict.validity == Validity::Invalid
    });
    Ok(verdicts)
}

/// Compares two runs, and returns their number of lines. An error names the first line that differs.
fn compare(first: &Path, second: &Path, plan: &TrialSpec) -> Result<usize, String> {
    let mut files = vec![PathBuf::from(file::HISTORY)];
    files.extend(plan.nodes.iter().map(|node| traces::path(Path::new(""), node, plan.compresses_traces())));
    let lines = |name: &PathBuf| {
        let open = |folder: &Path| {
            let path = folder.join(name);
            let file = traces::open(&traces::uncompressed(&path)).or_else(|_| traces::open(&path));
            file.map(BufReader::new).map_err(|e| format!("{}: {e}", path.display()))
        };
        equal_lines([open(first)?, open(second)?]).map_err(|what| format!("{}: {what}", name.display()))
    };
    files.iter().map(lines).sum()
}

fn equal_lines(mut files: [impl BufRead; 2]) -> Result<usize, String> {
    let (mut lines, mut count) = ([Vec::new(), Vec::new()], 0);
    loop {
        for (file, line) in files.iter_mut().zip(&mut lines) {
            line.clear();
            file.read_until(b'\n', line).map_err(|e| e.to_string())?;
        }
        if lines[0] != lines[1] {
            let [then, now] = lines.map(|line| String::from_utf8_lossy(line.trim_ascii_end()).into_owned());
            return Err(format!("line {} differs\n  then: {then:.300}\n  now:  {now:.300}", count + 1));
        }
        if lines[0].is_empty() {
            return Ok(count);
        }
        count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_differs_is_named() {
        let said = equal_lines(["a\nb\nc\n", "a\nb\nd\n"].map(str::as_bytes)).unwrap_err();
        assert!(said.contains("line 3 differs") && said.contains("then: c") && said.contains("now:  d"));
        assert!(equal_lines(["a\n", "a\nb\n"].map(str::as_bytes)).unwrap_err().contains("line 2"));
    }
}
