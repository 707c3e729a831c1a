//! Checks consensus from the trace files of nodes.
//!
//! Files are read as streams, so that their size does not matter. An incomplete last line is what a crash leaves: it is
//! counted and skipped. So are ordinary lines of a log, if the file has lines of a trace beside them. Any other invalid
//! line is an error that names the line, because a trace that is misread could hide a violation.

use super::growing_traces::GrowingTraces;
use crate::files::{file, text_file, traces};
use crate::plan::TrialSpec;
use crate::settings::TraceLevel;
use elenchus_checkers::consensus::{Consensus, Findings, NAME, Source};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Incremental};
use elenchus_core::format::{ReadError, encoding};
use elenchus_core::history::{History, Malformed};
use elenchus_core::trace::{json, name};
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_nemeses::FaultKind;
use serde::de::IgnoredAny;
use serde_json::error::Category;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// The lines between two looks at the budget. If it has run out, the verdict is not `valid`.
const BUDGET_CHECK_LINES: u64 = 16_384;

/// Why a trace cannot be checked.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// A file or directory cannot be read.
    #[error("cannot read {}: {error}", path.display())]
    Read {
        /// Which.
        path: PathBuf,
        /// Why.
        error: io::Error,
    },
    /// A directory without trace files.
    #[error("{} has no trace: it contains no .jsonl or .ndjson file", .0.display())]
    Empty(PathBuf),
    /// A file that was named twice.
    #[error("{} is given twice", .0.display())]
    Twice(PathBuf),
    /// A line that is not part of a trace.
    #[error("{}: line {number}, {what}", path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        number: u64,
        /// The column, and what is wrong.
        what: String,
    },
}

/// The result for some files.
#[derive(Clone, Debug, PartialEq)]
pub struct Judged {
    /// What the invariants say.
    pub findings: Findings,
    /// Incomplete lines.
    pub torn: u64,
    /// Whether time ran out before the last line.
    pub cut_short: bool,
}

/// The trace files at these paths. Of a directory, or of a trial's directory, all of them, sorted by name.
pub fn files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, TraceError> {
    let mut found = Vec::new();
    for path in paths {
        if !path.is_dir() {
            found.push(path.clone());
            continue;
        }
        let inner = path.join(file::TRACE);
        let folder = if inner.is_dir() { inner } else { path.clone() };
        let read = |error| TraceError::Read { path: folder.clone(), error };
        let mut inside = Vec::new();
        for entry in fs::read_dir(&folder).map_err(read)? {
            let path = entry.map_err(read)?.path();
            let plain = traces::uncompressed(&path);
            let lines = plain.extension().is_some_and(|ext| ext == "jsonl" || ext == "ndjson");
            // Beside the plain file, the compressed one is a copy, and perhaps incomplete.
            if lines && path.is_file() && (plain == path || !plain.exists()) {
                inside.push(path);
            }
        }
        if inside.is_empty() {
            return Err(TraceError::Empty(folder));
        }
        inside.sort();
        found.extend(inside);
    }
    // A trace that is read twice contradicts itself.
    let mut known = BTreeSet::new();
    match found.iter().find(|path| fs::canonicalize(path).is_ok_and(|whole| !known.insert(whole))) {
        Some(twice) => Err(TraceError::Twice(twice.clone())),
        None => Ok(found),
    }
}

/// Checks files; `-` is standard input.
pub fn judge(files: &[PathBuf], mut judge: Consensus, budget: &Budget) -> Result<Judged, TraceError> {
    let (mut torn, mut cut_short) = (0, false);
    for path in files {
        let error = |error| TraceError::Read { path: path.clone(), error };
        let mut file = TraceFile::new(path, &mut judge);
        let input: Box<dyn Read> = match path.as_os_str() == "-" {
            true => Box::new(io::stdin()),
            false => traces::open(path).map_err(error)?,
        };
        let mut lines = text_file::lines(BufReader::with_capacity(1 << 18, input)).map_err(error)?;
        cut_short |= !file.read_on(&mut lines, &mut judge, budget)?;
        torn += file.finish(&mut judge, cut_short)?;
    }
    Ok(Judged { findings: judge.finish(), torn, cut_short })
}

/// A file whose lines are being checked.
pub(super) struct TraceFile {
    pub path: PathBuf,
    source: Source,
    /// The beginning of the next line.
    line: Vec<u8>,
    number: u64,
    torn: u64,
    /// Whether the file has a line of a trace.
    is_trace: bool,
    /// Its first line that is none.
    ordinary: Option<(u64, String)>,
}

impl TraceFile {
    pub fn new(path: &Path, judge: &mut Consensus) -> TraceFile {
        let source = judge
            .source(&traces::uncompressed(path).file_name().unwrap_or(path.as_os_str()).to_string_lossy());
        TraceFile {
            path: path.into(),
            source,
            line: Vec::new(),
            number: 0,
            torn: 0,
            is_trace: false,
            ordinary: None,
        }
    }

    /// Checks all complete lines. `false` if time ran out before.
    pub fn read_on(
        &mut self,
        lines: &mut dyn BufRead,
        judge: &mut Consensus,
        budget: &Budget,
    ) -> Result<bool, TraceError> {
        loop {
            let read = lines.read_until(b'\n', &mut self.line);
            read.map_err(|error| TraceError::Read { path: self.path.clone(), error })?;
            if !self.line.ends_with(b"\n") {
                return Ok(true);
            }
            self.judge_line(judge)?;
            self.line.clear();
            if self.number.is_multiple_of(BUDGET_CHECK_LINES) && budget.is_over() {
                return Ok(false);
            }
        }
    }

    /// Checks a last line without a line feed. Returns the number of incomplete lines.
    pub fn finish(mut self, judge: &mut Consensus, cut_short: bool) -> Result<u64, TraceError> {
        self.judge_line(judge)?;
        match self.ordinary.filter(|_| !self.is_trace && !cut_short) {
            Some((number, what)) => Err(TraceError::Line { path: self.path, number, what }),
            None => Ok(self.torn),
        }
    }

    fn judge_line(&mut self, judge: &mut Consensus) -> Result<(), TraceError> {
        self.number += 1;
        let (text, number) = (self.line.trim_ascii(), self.number);
        let Some(start) = object_start(text) else {
            if !text.is_empty() {
                self.ordinary.get_or_insert_with(|| (number, not_an_object(text)));
            }
            return Ok(());
        };
        match json::read(&text[start..]) {
            Ok(Some(line)) if line.name == name::APPEND && line.first == Some(0) => {
                let what =
                    "`first` is 0, but log indices start at 1: add 1 to every index in the trace".into();
                return Err(TraceError::Line { path: self.path.clone(), number, what });
            }
            Ok(Some(line)) => {
                self.is_trace = true;
                judge.observe_at(&line, self.source, number);
            }
            Ok(None) => {}
            // The node crashed while it wrote this line, so it never took the step.
            Err(e) if e.classify() == Category::Eof => self.torn += 1,
            // A key of a trace may mean something else in a line of a log.
            Err(_) if is_log_object(text) => {}
            Err(e) => {
                return Err(TraceError::Line {
                    path: self.path.clone(),
                    number,
                    what: wrong(&text[start..], start, &e),
                });
            }
        }
        Ok(())
    }
}

/// Where the object of a trace begins in a line; a logger may have put a time and a level before it. `None`: the line
/// is an ordinary line of a log.
fn object_start(line: &[u8]) -> Option<usize> {
    if line.starts_with(b"{") {
        return Some(0);
    }
    let nid = line.windows(5).position(|window| window == b"\"nid\"")?;
    (0..nid).find(|at| line[*at] == b'{' && line[at + 1..].trim_ascii_start().starts_with(b"\""))
}

/// Whether a line is an object of a log and no line of a trace, which names its node.
fn is_log_object(line: &[u8]) -> bool {
    !line.windows(5).any(|window| window == b"\"nid\"") && serde_json::from_slice::<IgnoredAny>(line).is_ok()
}

/// Why a line is not part of a trace.
fn not_an_object(line: &[u8]) -> String {
    match std::str::from_utf8(line) {
        Ok(_) => "column 1: expected a JSON object on each line".into(),
        Err(error) => {
            let ReadError { column, what, .. } = encoding::not_utf8(line, error);
            format!("column {column}: {what}")
        }
    }
}

/// Where in a line the error of its object is, and what was expected. The object begins `start` bytes after the line.
fn wrong(object: &[u8], start: usize, error: &serde_json::Error) -> String {
    if std::str::from_utf8(object).is_err() {
        return not_an_object(object);
    }
    let what = error.to_string();
    let place = format!(" at line {} column {}", error.line(), error.column());
    format!("column {}: {}", start + error.column(), what.strip_suffix(&place).unwrap_or(&what))
}

impl Judged {
    /// The verdict. It is not `valid` if some lines were not read.
    pub fn verdict(&self) -> Verdict {
        let mut verdict = self.findings.verdict();
        if self.cut_short && verdict.validity != Validity::Invalid {
            verdict.validity = Validity::Unknown;
            verdict.why = format!(
                "the time limit (--check-timeout) was reached before all lines were read; result so far: {}",
                verdict.why
            );
        }
        if self.torn > 0 { verdict.with_figure("torn", self.torn) } else { verdict }
    }
}

/// The checker of the traces in a trial's directory.
pub struct Traces {
    /// The directory of the traces.
    pub folder: PathBuf,
    /// Whether the trial damaged files, after which nodes may lose acknowledged entries.
    pub forgetful: bool,
}

impl Traces {
    /// The checker for a planned trial, if its nodes write traces.
    pub fn of(trial: &Path, plan: &TrialSpec) -> Option<Traces> {
        let has_traces = plan.testbed().can().trace.is_ok() && plan.trace != TraceLevel::Off;
        has_traces
            .then(|| Traces { folder: trial.join(file::TRACE), forgetful: plan.has_fault(FaultKind::Damage) })
    }

    pub(super) fn consensus(&self) -> Consensus {
        if self.forgetful { Consensus::new().with_forgetful_disks() } else { Consensus::new() }
    }

    /// How large the files are together, in bytes.
    pub fn size(folder: &Path) -> u64 {
        let files = files(&[folder.to_path_buf()]).unwrap_or_default();
        files.iter().filter_map(|path| Some(fs::metadata(path).ok()?.len())).sum()
    }
}

impl Checker for Traces {
    fn name(&self) -> &str {
        NAME
    }

    fn incremental(&self) -> Option<Box<dyn Incremental + '_>> {
        Some(Box::new(GrowingTraces::new(self)))
    }

    /// Reads the traces and ignores the history.
    fn check(&self, _: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let consensus = self.consensus();
        let judged =
            files(std::slice::from_ref(&self.folder)).and_then(|files| judge(&files, consensus, budget));
        Ok(match judged {
            Ok(judged) => judged.verdict(),
            Err(why) => Verdict::new(NAME, Validity::Unknown, format!("the traces cannot be checked: {why}")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const LEADS: &str = r#"{"name":"BecomeLeader","nid":"1","state":{"term":2}}"#;

    fn check(text: &str, budget: &Budget) -> Result<Verdict, TraceError> {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        fs::write(&file, text).expect("our own file");
        judge(&[file.path().into()], Consensus::new(), budget).map(|judged| judged.verdict())
    }

    #[test]
    fn a_violation_after_the_time_limit_makes_the_verdict_unknown() {
        let text = format!("{LEADS}\n").repeat(BUDGET_CHECK_LINES as usize) + &LEADS.replace('1', "3");
        let whole = check(&text, &Budget::unlimited()).unwrap();
        assert_eq!(whole.validity, Validity::Invalid);
        let cut = check(&text, &Budget::new(Duration::ZERO, usize::MAX)).unwrap();
        assert_eq!(cut.validity, Validity::Unknown);
        assert!(cut.why.contains("--check-timeout"), "{}", cut.why);
    }

    #[test]
    fn an_object_after_a_prefix_may_begin_with_a_space() {
        let rival = LEADS.replace('1', "3").replace('{', "{ ");
        let verdict = check(&format!("{LEADS}\nINFO {{raft}} {rival}\n"), &Budget::unlimited());
        assert_eq!(verdict.unwrap().class.as_deref(), Some("two-leaders"));
    }

    #[test]
    fn a_log_that_starts_at_index_0_is_refused() {
        let append = r#"{"name":"Append","nid":"1","first":0,"entries":[[2]]}"#;
        let error = check(&format!("{LEADS}\n{append}\n"), &Budget::unlimited()).unwrap_err();
        assert!(error.to_string().contains("line 2, `first` is 0"), "{error}");
    }
}
