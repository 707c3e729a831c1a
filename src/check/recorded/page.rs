//! The report of a recorded history: the same page as for a trial, written into a directory of its own.

use super::input::{HABITS, Habits, Input, UNTIMED};
use super::saved_options;
use crate::check::dot_file::is_same_file;
use crate::check::job::Job;
use crate::check::report;
use crate::check::verdicts::Verdicts;
use crate::files::{self, file};
use elenchus_core::format::jsonl;
use elenchus_core::plain;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use elenchus_secrets::{self as secrets, HistoryFilter};
use std::fs;
use std::path::{Path, PathBuf};

/// Writes the checked history, its verdicts and the report into `folder`. Returns the path of the page.
pub fn write(
    folder: &Path,
    job: &Job,
    input: &Input,
    model: Option<&str>,
    verdicts: &[Verdict],
) -> Result<PathBuf, String> {
    let reason = |path: &Path, e: &dyn std::fmt::Display| format!("{}: {e}", path.display());
    let history = folder.join(file::HISTORY);
    if !can_be_overwritten(folder, &history) {
        return Err(format!(
            "{} contains files that `check` did not write; choose an empty or new directory",
            folder.display()
        ));
    }
    fs::create_dir_all(folder).map_err(|e| reason(folder, &e))?;
    // The history of an earlier report may be the input.
    let is_input = is_same_file(&history, &job.history());
    if !is_input {
        let mut lines = lines(job, input, model);
        if let Some(mut filter) = HistoryFilter::new(secrets::known()) {
            filter.apply(&mut lines);
        }
        files::write_verbatim(&history, &lines).map_err(|e| reason(&history, &e))?;
    }
    saved_options::write(folder, job, input, is_input).map_err(|e| reason(folder, &e))?;
    let verdicts_file = folder.join(file::VERDICTS);
    files::write_json(&verdicts_file, &Verdicts::of(verdicts.to_vec()))
        .map_err(|e| reason(&verdicts_file, &e))?;
    let built = report::build(folder).map_err(|e| e.to_string())?;
    Ok(built.page)
}

/// The key in a history's header that marks a directory written by `check`.
const CHECKED: &str = "checked";

/// Whether the directory can be overwritten: it is empty, or `check` wrote it.
fn can_be_overwritten(folder: &Path, history: &Path) -> bool {
    let others = [file::PLAN, file::JOURNAL, file::TRIAL].iter().any(|name| folder.join(name).exists());
    let ours = || {
        let first = fs::read(history).ok()?;
        let end = first.iter().position(|&byte| byte == b'\n').unwrap_or(first.len());
        let header = jsonl::read(&first[..end]).ok()?.header?;
        header.extra.iter().any(|(name, _)| name == CHECKED).then_some(())
    };
    let is_empty = || fs::read_dir(folder).map_or(true, |mut entries| entries.next().is_none());
    !others && (is_empty() || ours().is_some())
}

/// The history as JSON lines, with its origin in the header.
fn lines(job: &Job, input: &Input, model: Option<&str>) -> Vec<u8> {
    let path = Path::new(&job.path);
    let name = if path == Path::new("-") { "standard input".into() } else { path.display().to_string() };
    let given = input.recording.header.clone();
    let mut header = given.unwrap_or_else(|| jsonl::Header {
        workload: model.unwrap_or_default().to_owned(),
        ..jsonl::Header::default()
    });
    header.version = jsonl::VERSION;
    if header.name.is_empty() {
        header.name.clone_from(&name);
    }
    header.extra.retain(|(name, _)| name != CHECKED && name != HABITS);
    if input.habits != Habits::default() {
        header.extra.push((HABITS.into(), plain::to_value(&input.habits)));
    }
    header.extra.push((CHECKED.into(), Value::str(&name)));
    header.extra.extend(input.sessions.map(|format| (UNTIMED.into(), Value::str(format.name()))));
    let mut out = Vec::new();
    jsonl::write_header(&mut out, &header);
    for event in input.recording.history.events() {
        jsonl::write_event(&mut out, &event);
    }
    out
}
