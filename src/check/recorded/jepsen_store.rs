//! The histories in a store of Jepsen, which has a directory for each test and in it one for each run.

use super::input::Input;
use crate::check::job::Job;
use crate::files::is_trial;
use elenchus_checkers::models::fit;
use elenchus_checkers::transactions;
use std::borrow::Cow;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The files of a run that have its history. The first one that exists is checked: the others repeat it.
const HISTORIES: [&str; 3] = ["history.edn", "history.txt", LOG];
pub(super) const LOG: &str = "jepsen.log";

/// What may follow the name of a file of a run.
const SUFFIXES: [&str; 3] = ["", ".gz", ".zst"];
/// The options with which Jepsen tests name the levels that they check. `--isolation` is not one of them: it is
/// what the sessions ask for, and databases differ in what that promises.
const LEVEL_OPTIONS: [&str; 3] = ["consistency-models", "consistency-model", "expected-consistency-model"];

/// The command line and the options of a test are logged before its first operation.
const HEAD_BYTES: u64 = 1 << 20;

/// The histories at a path that a user named: of the directory of a run, of a test or of a whole store, the
/// history of each run, sorted by name. Any other path is returned as it is.
pub fn histories(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() || is_trial(path) {
        return vec![path.into()];
    }
    let found = (0..=2).map(|depth| runs(path, depth)).find(|runs| !runs.is_empty());
    found.unwrap_or_else(|| vec![path.into()])
}

/// A file, or else its compressed form.
fn existing(path: &Path) -> Option<PathBuf> {
    let name = path.file_name()?.to_str()?;
    SUFFIXES.iter().map(|suffix| path.with_file_name(format!("{name}{suffix}"))).find(|file| file.is_file())
}

/// The histories of the runs that are `depth` directories below this one.
fn runs(folder: &Path, depth: u32) -> Vec<PathBuf> {
    if depth == 0 {
        // A run that cannot be read must be refused, not skipped.
        let names =
            HISTORIES.iter().chain(&["history.edn.xz", "history.edn.bz2", "history.edn.zip", "test.jepsen"]);
        return names.filter_map(|name| existing(&folder.join(name))).take(1).collect();
    }
    // Jepsen links to the latest run, which is in the store under its own name.
    let is_folder = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().filter(is_folder);
    let mut folders: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    folders.sort();
    folders.iter().flat_map(|folder| runs(folder, depth - 1)).collect()
}

/// The job with the isolation levels that the log of its run names, if it checks transactions and the user named
/// no level. The note says where they come from, or why they are not used.
pub(super) fn with_logged_levels<'j>(job: &'j Job, input: &Input) -> (Cow<'j, Job>, Option<String>) {
    let path = Path::new(&job.path);
    let log = existing(&path.with_file_name(LOG)).unwrap_or_default();
    let is_named = |name: &&str| SUFFIXES.iter().any(|suffix| path.ends_with(format!("{name}{suffix}")));
    let is_of_run = input.sessions.is_none() && HISTORIES.iter().any(is_named);
    let has_levels = job.model.as_deref().is_none_or(|model| {
        ["list-append", "rw-register", "predicate"].contains(&model.trim_start_matches("txn-"))
    });
    let applies = is_of_run && has_levels && fit::transactions(&input.recording.history).is_some();
    let Some(levels) = applies.then(|| head(&log)).flatten().and_then(|head| logged_levels(&head)) else {
        return (Cow::Borrowed(job), None);
    };
    let (named, log) = (levels.join(", "), log.display());
    if !job.conditions.is_empty() {
        return (Cow::Borrowed(job), Some(format!("--consistency overrides the level in {log}, {named}")));
    }
    // A pass for the other levels alone would not answer what the test asked.
    if let Some(other) = levels.iter().find(|level| transactions::named(level).is_none()) {
        let note = format!(
            "warning: {log} names `{other}`, which cannot be checked; choose a level with --consistency"
        );
        return (Cow::Borrowed(job), Some(note));
    }
    let note = format!("checking {named}, as named in {log}; use --consistency for another level");
    (Cow::Owned(Job { conditions: levels, ..job.clone() }), Some(note))
}

pub(super) fn head(log: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    let (source, _) = super::input::unpacked(&existing(log)?).ok()?;
    source.take(HEAD_BYTES).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The levels on the command line of a run, or else in its map of options, which also has the defaults.
fn logged_levels(log: &str) -> Option<Vec<String>> {
    let command = log.split_once("Command line:").and_then(|(_, rest)| rest.trim_start().lines().next());
    let mut options = ["Running test:", "Test options:"]
        .iter()
        .filter_map(|title| log.split_once(title))
        .map(|(_, rest)| rest);
    levels_after("--", command.unwrap_or_default())
        .or_else(|| options.find_map(|options| levels_after(":", options)))
}

/// The value of the last option that names levels: `a,b`, `"a, b"`, `:a` or `[:a :b]`.
fn levels_after(prefix: &str, text: &str) -> Option<Vec<String>> {
    let after = |option: &str| {
        let name = format!("{prefix}{option}");
        let mut rests = text.rmatch_indices(&name).map(|(at, _)| &text[at + name.len()..]);
        rests.find(|rest| rest.starts_with(SEPARATORS))
    };
    value_of(LEVEL_OPTIONS.into_iter().find_map(after)?)
}

/// What follows the name of an option.
const SEPARATORS: [char; 4] = ['=', ' ', '\n', '\r'];

/// The names in the value of an option, given the text after its name.
pub(super) fn value_of(rest: &str) -> Option<Vec<String>> {
    let value = rest.strip_prefix(SEPARATORS)?.trim_start().trim_start_matches('#');
    let list = match value.strip_prefix(['"', '\'', '[', '(', '{']) {
        Some(rest) => rest.split(['"', '\'', ']', ')', '}']).next()?,
        None => value.split(|c: char| c.is_whitespace() || c == '}').next()?,
    };
    let names = list.split(|c: char| c == ',' || c.is_whitespace()).map(|name| name.trim_start_matches(':'));
    let levels: Vec<String> = names.filter(|name| !["", "nil"].contains(name)).map(str::to_owned).collect();
    (!levels.is_empty()).then_some(levels)
}
