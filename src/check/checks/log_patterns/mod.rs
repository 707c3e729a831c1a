//! The verdict `log-patterns`: no line of the nodes' logs matches a `[[log-pattern]]`.
//!
//! The logs are complete only after the trial, so they are not searched by the child process that starts
//! with it. The search needs no supervision: it has bounded memory, and tests its deadline after each line.

#[cfg(test)]
mod tests;

use crate::check::log_files::{LogFile, LogFiles};
use crate::check::signature;
use crate::check::trial::RecordedTrial;
use crate::files::logs::{Escapes, Lines, LongLine, PIECE_MAX, Pattern, Undecided};
use crate::files::redaction::Redaction;
use crate::plan::TrialSpec;
use elenchus_core::budget::Budget;
use elenchus_core::figure;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

pub(in crate::check) const CHECKER: &str = "log-patterns";
const CLASS: &str = "log-pattern";

/// How many matches are listed, besides the first of each pattern. Each is the first of one pattern in one file.
const LISTED_MAX: usize = 20;
/// How many characters of a matching line are shown, and how many of them follow the match at most
/// if its beginning has to be cut.
const SHOWN_MAX: usize = 150;
const SHOWN_AFTER: usize = 70;

/// `None` if the trial's plan has no patterns.
pub(super) fn verdict(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    let patterns = &trial.plan.log_patterns;
    (!patterns.is_empty()).then(|| check(trial.directory, trial.logs(), patterns, trial.timeout))
}

/// Whether a node logged each of the trial's `[log-events]`.
pub(crate) fn events(folder: &Path, plan: &TrialSpec) -> BTreeMap<String, bool> {
    let is_logged = |pattern: &str| {
        let logs = LogFiles::of(folder, &plan.instances_and_workers());
        check(folder, &logs, &[pattern.into()], plan.check_timeout.0).validity == Validity::Invalid
    };
    plan.settings.log_events().map(|(name, pattern)| (name.clone(), is_logged(pattern))).collect_map()
}

fn check(folder: &Path, logs: &LogFiles, patterns: &[String], time: Duration) -> Verdict {
    let mut gaps = logs.gaps.clone();
    let redaction = Redaction::read(folder).unwrap_or_else(|error| {
        gaps.push(error.to_string());
        Redaction::default()
    });
    let mut search = Search {
        folder,
        redaction,
        patterns: Vec::new(),
        budget: Budget::new(time, usize::MAX),
        files: 0,
        lines: 0,
        matches: 0,
        listed: Vec::new(),
        gaps,
    };
    for text in patterns {
        match Pattern::new(text) {
            Ok(pattern) => search.patterns.push(pattern),
            Err(why) => search.gaps.push(format!("the plan has an invalid pattern: {why}")),
        }
    }
    for node in &logs.instances {
        search.node(node, &logs.files);
    }
    search.verdict()
}

struct Search<'f> {
    folder: &'f Path,
    redaction: Redaction,
    patterns: Vec<Pattern>,
    budget: Budget,
    files: u64,
    lines: u64,
    matches: u64,
    listed: Vec<Match>,
    /// Why something was not searched.
    gaps: Vec<String>,
}

#[derive(Serialize)]
struct Match {
    node: NodeId,
    /// Relative to the trial's directory.
    file: String,
    line: u64,
    pattern: String,
    text: String,
}

impl Search<'_> {
    fn node(&mut self, node: &NodeId, files: &[LogFile]) {
        let files_before = self.files;
        for LogFile { path, .. } in files.iter().filter(|log| log.is_of(node)) {
            if let Err(error) = self.file(node, path) {
                self.gaps.push(format!("{}: {error}", path.display()));
            }
        }
        if self.files == files_before {
            self.gaps.push(format!("{node} has no log"));
        }
    }

    fn file(&mut self, node: &NodeId, path: &Path) -> io::Result<()> {
        self.files += 1;
        let mut lines = Lines::open(&self.folder.join(path))?;
        let mut is_listed = vec![false; self.patterns.len()];
        let original =
            Vec::from_iter(self.patterns.iter().map(|it| self.redaction.original_matches(path, &it.text)));
        // The searches in the current line, if it has several pieces; `None` once one has its answer.
        let mut long: Vec<Option<LongLine<'_>>> = Vec::new();
        let (mut line, mut undecided, mut escapes) = (1, None, Escapes::default());
        while let Some(piece) = lines.next_piece()? {
            if self.budget.is_over() {
                return Err(io::Error::other(format!("`check-timeout` was reached at line {line}")));
            }
            if long.is_empty() && !piece.ends_line {
                long.extend(self.patterns.iter().map(|pattern| Some(LongLine::new(pattern))));
            }
            let shown = escapes.strip(&piece.text);
            for (index, pattern) in self.patterns.iter().enumerate() {
                let found = match long.get_mut(index) {
                    None => Ok(pattern.find_in_either(&shown, &piece.text)),
                    Some(None) => continue,
                    Some(Some(search)) => {
                        search.find(&shown, piece.ends_line).map(|end| end.map(|end| (&*shown, end)))
                    }
                };
                // What counts is the line as the node wrote it, with its secrets.
                let found = match original[index].get(&line) {
                    Some(true) => Ok(Some((&*shown, 0))),
                    Some(false) => Ok(None),
                    None => found,
                };
                match found {
                    Ok(None) => continue,
                    Err(Undecided) => undecided = undecided.or(Some(line)),
                    Ok(Some((text, end))) => {
                        self.matches += 1;
                        if !std::mem::replace(&mut is_listed[index], true)
                            && (self.listed.len() < LISTED_MAX
                                || self.listed.iter().all(|it| it.pattern != pattern.text))
                        {
                            let (node, file) = (node.clone(), path.display().to_string());
                            let (pattern, text) = (pattern.text.clone(), excerpt(text, end));
                            self.listed.push(Match { node, file, line, pattern, text });
                        }
                    }
                }
                if let Some(search) = long.get_mut(index) {
                    *search = None;
                }
            }
            if piece.ends_line {
                long.clear();
                escapes = Escapes::default();
                line += 1;
                self.lines += 1;
            }
        }
        undecided.map_or(Ok(()), |line| {
            Err(io::Error::other(format!(
                "line {line} is longer than {} MiB and contains non-ASCII text, so `\\b` cannot be \
                 matched: use `(?-u:\\b)`",
                PIECE_MAX >> 20
            )))
        })
    }

    fn verdict(self) -> Verdict {
        let Search { files, lines, matches, listed, gaps, .. } = self;
        let more = |count: u64| if count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        let (validity, why) = match (listed.first(), gaps.first()) {
            (Some(first), _) => (Validity::Invalid, first.sentence() + &more(matches)),
            (None, Some(gap)) => {
                (Validity::Unknown, format!("not all logs were searched: {gap}{}", more(gaps.len() as u64)))
            }
            (None, None) if lines == 0 => {
                (Validity::Unknown, "all logs are empty: list the nodes' log files in `cluster.logs`".into())
            }
            (None, None) => {
                (Validity::Valid, format!("no match in the nodes' logs (files: {files}, lines: {lines})"))
            }
        };
        let mut verdict = Verdict::new(CHECKER, validity, why)
            .with_figure("files", files)
            .with_figure("lines", lines)
            .with_figure("matches", matches)
            .with_figure("first_matches", json!(listed))
            .with(figure::NOT_SEARCHED, gaps);
        verdict.class = (validity == Validity::Invalid).then(|| CLASS.into());
        verdict.anomalies = listed.iter().map(Match::anomaly).collect();
        let signatures = Vec::from_iter(listed.iter().map(|it| signature::new(CHECKER, CLASS, &it.pattern)));
        if signatures.is_empty() { verdict } else { verdict.with(figure::SIGNATURES, signatures) }
    }
}

impl Match {
    fn sentence(&self) -> String {
        let Match { node, file, line, pattern, text } = self;
        // Backticks delimit quoted text in a sentence.
        let [pattern, text] = [pattern, text].map(|text| text.replace('`', "'"));
        format!("{node} logged `{text}` at {file}:{line}, which matches `{pattern}`")
    }

    fn anomaly(&self) -> Anomaly {
        let (operations, context) = (Vec::new(), Vec::new());
        Anomaly { class: CLASS.into(), key: None, sentence: self.sentence(), operations, context }
    }
}

/// The part of a line around the match that ends at this offset.
fn excerpt(line: &str, end: usize) -> String {
    let hidden = elenchus_secrets::hide(line);
    // Marks are shorter or longer than what they replace.
    let end = line.get(..end).map_or(end, |before| elenchus_secrets::hide(before).len());
    let line = &*hidden;
    let before = line.char_indices().take_while(|(at, _)| *at < end).count();
    let length = line.chars().count();
    let skipped = match before <= SHOWN_MAX {
        true => 0,
        false => length.min(before + SHOWN_AFTER) - SHOWN_MAX,
    };
    let shown: String = line.chars().skip(skipped).take(SHOWN_MAX).collect();
    let cut = |is_cut| if is_cut { "…" } else { "" };
    format!("{}{shown}{}", cut(skipped > 0), cut(skipped + SHOWN_MAX < length))
}
