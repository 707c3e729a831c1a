//! The results of a campaign: one line for each trial, a summary, and the joined results of several shards.
//!
//! The first line of `results.jsonl` identifies the campaign; every trial adds a line when it has ended.
//! This lets an interrupted campaign resume, and independent shards be merged.

pub(crate) mod causes;
pub(crate) mod cells;
pub(crate) mod crash_points;
pub(crate) mod findings;
pub(crate) mod index;
pub(crate) mod junit;
mod merge;
mod recorded;
pub(crate) mod scopes;
mod shard;
pub(crate) mod sweep;
mod sweep_notes;

pub use crate::terminal::Ending;
pub(crate) use merge::results_in;
pub use merge::{Merged, merge};
pub use shard::Shard;

use crate::check::confirmation::{self, Confirmation};
use crate::check::observers::call_faults::Swept;
use crate::check::observers::timing::Timing;
use crate::files::Coverage;
use crate::plan::TrialSpec;
use crate::settings::Nodes;
use crate::settings::quantity::Span;
use elenchus_secrets as secrets;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// The file's name.
pub const RESULTS: &str = "results.jsonl";
/// The class of a violation whose checker gave none.
pub(crate) const UNNAMED: &str = "unnamed";
/// The largest file that an index is made from: about two million trials.
const INDEXED_BYTES_MAX: u64 = 1 << 30;

/// How a campaign chooses its trials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Search {
    /// Each trial is drawn from its seed.
    #[default]
    Random,
    /// The same, with random link priorities (PCT, ASPLOS 2010).
    Pct,
    /// An alias of `pct`.
    Guided,
}

impl Search {
    /// Whether the trials have no priorities.
    pub fn is_random(&self) -> bool {
        *self == Search::Random
    }
}

/// The first line, which identifies the campaign. It is the same in all shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Head {
    /// The version of this format.
    pub version: u32,
    /// The campaign's name.
    pub name: String,
    /// The program's version.
    pub program: String,
    /// The command that runs the first trial again.
    pub first: String,
    /// The number of trials in all shards; 0 for a hunt.
    pub trials: usize,
    /// The time with which a hunt began. A later run may give it more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Span>,
    /// How the trials are chosen.
    #[serde(default, skip_serializing_if = "Search::is_random")]
    pub search: Search,
    /// What the campaign tests. Earlier releases did not record it.
    #[serde(default, skip_serializing_if = "Identity::is_empty")]
    pub identity: Identity,
}

/// A checksum for each part of what a campaign tests: its plan, and its files, programs and images by name.
pub type Identity = BTreeMap<String, String>;

/// The parts of a command, whichever way a release has ordered and spelled them.
fn flags(command: &str) -> BTreeSet<String> {
    let parts = |part: &str| match part.split_once(' ') {
        Some(("bug", bugs)) => bugs.split(',').map(|bug| format!("bug {bug}")).collect(),
        Some(("nodes", nodes)) => vec![format!("nodes {:?}", nodes.parse::<Nodes>())],
        _ => vec![part.to_owned()],
    };
    secrets::hide_in_command(command).split(" --").flat_map(parts).collect()
}

impl Head {
    /// The number of trials of a complete shard. A hunt with these results has another one while it has time.
    pub(crate) fn planned(&self, shard: Shard, rows: &Rows) -> usize {
        match self.budget {
            Some(_) if rows.values().any(|row| row.sweep.as_ref().is_some_and(|swept| swept.is_last)) => {
                rows.len()
            }
            Some(budget) => rows.len() + usize::from(u128::from(spent_ms(rows)) < budget.0.as_millis()),
            None => shard.share(self.trials),
        }
    }

    /// How this campaign differs from another one. The program's version does not count, so that a campaign resumes
    /// after an upgrade. If the system under test is a part of the program, the identity names the build.
    pub fn difference(&self, other: &Head) -> Option<String> {
        let (own, others) = (&self.identity, &other.identity);
        let is_recorded = !own.is_empty() && !others.is_empty();
        let names = own.keys().chain(others.keys().filter(|name| !own.contains_key(*name)));
        let changed: Vec<&str> =
            names.filter(|name| own.get(*name) != others.get(*name)).map(String::as_str).collect();
        Some(if self.search != other.search {
            format!("its search is {:?}, not {:?}", self.search, other.search).to_lowercase()
        } else if self.trials != other.trials {
            format!("it has {} trials, not {}", self.trials, other.trials)
        } else if self.version != other.version {
            format!("its results have format version {}, not {}", self.version, other.version)
        } else if is_recorded && !changed.is_empty() {
            format!("it differs in {}", changed.join(", "))
        } else if !is_recorded && flags(&self.first) != flags(&other.first) {
            // With an identity this does not count, because it has the paths of one machine.
            format!("its first trial is `{}`, not `{}`", self.first, other.first)
        } else {
            return None;
        })
    }
}

/// The trials that have ended, by their position.
pub type Rows = BTreeMap<usize, Row>;

/// What a trial of a hunt drew: for each key, positions in its list of values.
pub type Drawn = BTreeMap<String, Vec<usize>>;

/// How much of its budget a hunt with these results has spent.
pub(crate) fn spent_ms(rows: &Rows) -> u64 {
    rows.values().filter_map(|row| row.spent_ms).max().unwrap_or(0)
}

/// One trial that has ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Row {
    /// Its position among the campaign's trials, from 0.
    pub trial: usize,
    /// The workload.
    pub workload: String,
    /// The kinds of fault that could be injected.
    pub nemesis: String,
    /// The seed.
    pub seed: u64,
    /// The result.
    pub end: Ending,
    /// Whether progress was required and not checked, although the trial is otherwise valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_progress: bool,
    /// The violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub found: Vec<Found>,
    /// The reason if it is not valid, or a warning.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// The time from the beginning of the trial to the first visible anomaly, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_ns: Option<u64>,
    /// The number of operations in the main phase.
    pub operations: u64,
    /// The number of operations that succeeded, including the final reads.
    pub ok: u64,
    /// The number of abstract states that a simulated cluster reached.
    #[serde(default)]
    pub states: usize,
    /// The number of those that no earlier trial had reached.
    #[serde(default)]
    pub new_states: usize,
    /// The states themselves; `coverage.jsonl` keeps them.
    #[serde(skip)]
    pub reached: Coverage,
    /// In a guided campaign of an earlier version, the trial whose schedule was mutated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<usize>,
    /// The kinds of fault that hit.
    #[serde(default)]
    pub hit: Vec<String>,
    /// In an invalid live trial, the other kinds that were injected. One may have caused the violation that cut it off.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_injected: Vec<String>,
    /// In a live trial, the number of faults that hit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults: Option<u64>,
    /// In a live trial, how fast the system was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timing: Option<Timing>,
    /// The scenarios that ran, and whether each hit with all its steps or showed a violation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scenarios: BTreeMap<String, bool>,
    /// The campaign's log events, and whether each was reached.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub events: BTreeMap<String, bool>,
    /// The crash points that its nodes passed, and whether a fault hit at each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub crash_points: BTreeMap<String, bool>,
    /// What the faults did at those points.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub crash_point_actions: crate::check::observers::crash_points::Actions,
    /// In a hunt, what it drew.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub drawn: Drawn,
    /// In the hunt of an application, its faults and their outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sweep: Option<Swept>,
    /// In a hunt, how much of the budget was spent when it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spent_ms: Option<u64>,
    /// Whether a node did not answer in the end because it had exited.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_node_down: bool,
    /// Whether its warning is about a crash or a failed assertion, so that it is not shown as valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_caveat: bool,
    /// The signatures of the violations that the campaign accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<String>,
    /// The audit's checks, each with the reason if it was skipped.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub audited: BTreeMap<String, Option<String>>,
    /// Whether its warning is about a stall.
    #[serde(skip)]
    pub has_stall: bool,
    /// The number of terms with a leader, if the nodes' traces show it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<u64>,
    /// Whether its series ended before it could be confirmed. It runs again when that resumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unconfirmed: bool,
    /// What only `test` and `retest` show.
    #[serde(skip)]
    pub details: Details,
    /// The real time that it took, including the check, in milliseconds.
    pub ms: u64,
    /// The command that runs it again.
    pub again: String,
}

/// All that a trial's verdicts say, of which a campaign stores only the first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Details {
    /// Why it is not valid, with any crashes.
    pub reasons: String,
    /// Its crashes and warnings.
    pub remarks: String,
    pub signatures: Vec<String>,
}

impl Row {
    /// The trial of this plan, as long as it has no verdict.
    pub(crate) fn broken(trial: usize, plan: &TrialSpec, nemesis: String) -> Row {
        Row {
            trial,
            workload: plan.workload.clone(),
            nemesis,
            seed: plan.seed.0,
            end: Ending::Broken,
            again: plan.again.clone(),
            ..Row::default()
        }
    }

    /// Whether it runs again when its series resumes.
    pub(crate) fn is_provisional(&self) -> bool {
        self.end == Ending::Broken || self.is_unconfirmed
    }

    /// Takes note of what further runs of its trial have shown.
    pub(crate) fn confirm(&mut self, confirmation: Confirmation) {
        let of_violations = self.found.iter_mut().flat_map(|found| &mut found.why);
        for why in of_violations.chain([&mut self.why, &mut self.details.reasons]) {
            *why = confirmation.qualify(why);
        }
        if confirmation.doubt().is_some() {
            self.end = Ending::Unknown;
        }
        self.is_unconfirmed = confirmation.outcome == confirmation::Outcome::Unfinished;
        if let Some(swept) = &mut self.sweep {
            swept.has_recurred = confirmation.outcome == confirmation::Outcome::Recurred;
        }
    }

    /// The same trial where no other can check progress for it.
    pub(crate) fn alone(self) -> Row {
        if self.lacks_progress { Row { end: Ending::Unknown, ..self } } else { self }
    }

    /// All that is to say about its result: its reasons, or the remarks on a valid trial.
    pub(crate) fn account(&self) -> &str {
        match self.end {
            Ending::Valid => &self.details.remarks,
            Ending::Broken => &self.why,
            Ending::Unknown | Ending::Invalid => &self.details.reasons,
        }
    }

    /// A trial with this result, and violations that are given as `CHECKER/CLASS`.
    #[cfg(test)]
    pub(crate) fn example(end: Ending, found: &[&str]) -> Row {
        let found = found.iter().flat_map(|name| name.split_once('/'));
        let found = found.map(|(checker, class)| Found {
            checker: checker.into(),
            class: class.into(),
            first_ns: None,
            why: None,
            signature: None,
            family: None,
        });
        let text = r#"{"trial": 0, "workload": "set", "nemesis": "none", "seed": 1, "end": "valid",
            "operations": 1, "ok": 1, "ms": 1, "again": ""}"#;
        Row { end, found: found.collect(), ..serde_json::from_str(text).expect("it is a row") }
    }

    /// The name of its directory in that of the campaign, where it may no longer exist.
    pub(crate) fn directory(&self) -> String {
        trial_directory(self.trial, &self.workload, self.seed)
    }
}

/// The name of a trial's directory in that of its campaign.
pub(crate) fn trial_directory(trial: usize, workload: &str, seed: u64) -> String {
    format!("{trial:05}-{}-{seed}", workload.replace('/', "-"))
}

/// A violation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Found {
    /// The checker that found it.
    pub checker: String,
    /// Its class.
    pub class: String,
    /// The time from the beginning of the trial until it was visible, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_ns: Option<u64>,
    /// Its sentence, if its checker found several with separate causes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Its signature, unless that is its checker and its class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
    /// What it has in common with the other signatures of the same crash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub family: Option<String>,
}

/// Results that cannot be read, or that belong to another campaign.
#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    /// The file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        error: io::Error,
    },
    /// A line cannot be parsed.
    #[error("{}: line {line}: {what}", path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// What is wrong.
        what: String,
    },
    /// Another process runs this campaign.
    #[error("{}: another process is running this campaign; wait for it to finish", .0.display())]
    Busy(PathBuf),
    /// The results belong to another campaign.
    #[error("{} has results from another campaign: {what}", path.display())]
    Other {
        /// The file.
        path: PathBuf,
        /// The first difference.
        what: String,
    },
}

/// The results file of a campaign.
#[derive(Debug)]
pub struct Results {
    path: PathBuf,
    file: File,
    /// Keeps other processes from writing to the file while it is open. Not every file system supports locks.
    _lock: Option<Flock<File>>,
    /// The trials so far, by their position.
    pub rows: Rows,
}

impl Results {
    /// Opens the results of this campaign in a directory, or creates the file.
    pub fn open(folder: &Path, head: &Head) -> Result<Results, ResultsError> {
        let path = folder.join(RESULTS);
        let fail = |error| ResultsError::File { path: path.clone(), error };
        let file = File::options().append(true).create(true).open(&path).map_err(fail)?;
        let lock = match Flock::lock(file.try_clone().map_err(fail)?, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => Some(lock),
            Err((_, Errno::EWOULDBLOCK)) => return Err(ResultsError::Busy(path)),
            Err(_) => None,
        };
        let text = std::fs::read_to_string(&path).map_err(fail)?;
        let (found, rows) = parse(&path, &text)?;
        if let Some(what) = found.and_then(|found| found.difference(head)) {
            return Err(ResultsError::Other { path, what });
        }
        // An interrupted program may have left an incomplete last line.
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        file.set_len(whole as u64).map_err(fail)?;
        let mut results = Results { path: path.clone(), file, _lock: lock, rows };
        if whole == 0 {
            results.line(head)?;
        }
        Ok(results)
    }

    /// Adds a trial.
    pub fn add(&mut self, row: Row) -> Result<(), ResultsError> {
        self.line(&row)?;
        self.rows.insert(row.trial, row);
        Ok(())
    }

    /// Notes that a hunt has spent so much of its budget, by repeating its last result with that time.
    pub fn note_spent(&mut self, ms: u64) -> Result<(), ResultsError> {
        match self.rows.values().max_by_key(|row| row.spent_ms) {
            Some(last) => self.add(Row { spent_ms: Some(ms), ..last.clone() }),
            None => Ok(()),
        }
    }

    fn line(&mut self, value: &impl Serialize) -> Result<(), ResultsError> {
        crate::files::append_json(&self.file, value)
            .map_err(|error| ResultsError::File { path: self.path.clone(), error })
    }
}

/// The results in a campaign's directory, which may be damaged, or still in use.
pub(crate) fn read(directory: &Path) -> Result<(Head, Rows), ResultsError> {
    let path = directory.join(RESULTS);
    let bytes = crate::files::read_limited(&path, INDEXED_BYTES_MAX);
    let bytes = bytes.map_err(|error| ResultsError::File { path: path.clone(), error })?;
    parse_begun(&path, &String::from_utf8_lossy(&bytes))
}

/// As [`parse`], for a file that must have its first line.
fn parse_begun(path: &Path, text: &str) -> Result<(Head, Rows), ResultsError> {
    let (head, rows) = parse(path, text)?;
    let empty = || ResultsError::Line { path: path.into(), line: 1, what: "the file is empty".into() };
    Ok((head.ok_or_else(empty)?, rows))
}

/// The first line, and the trials. A last line without a line end is ignored, since it is incomplete.
fn parse(path: &Path, text: &str) -> Result<(Option<Head>, Rows), ResultsError> {
    let whole = text.rfind('\n').map_or("", |end| &text[..end]);
    let (mut head, mut rows) = (None::<Head>, BTreeMap::<usize, Row>::new());
    for (at, line) in whole.lines().enumerate() {
        let wrong = |error: serde_json::Error| ResultsError::Line {
            path: path.into(),
            line: at + 1,
            what: error.to_string(),
        };
        if at == 0 {
            head = Some(serde_json::from_slice(line.as_bytes()).map_err(wrong)?);
        } else {
            let mut row: Row = serde_json::from_slice(line.as_bytes()).map_err(wrong)?;
            // Earlier releases stored some secrets, and no plan is at hand that would make them known.
            row.again = secrets::hide_recognised(&row.again);
            if head.as_ref().is_some_and(|head| head.budget.is_none() && row.trial >= head.trials) {
                let what = format!("the campaign has no trial {}", row.trial);
                return Err(ResultsError::Line { path: path.into(), line: at + 1, what });
            }
            // No other result is ever replaced by a better one.
            if rows.get(&row.trial).is_none_or(|known| known.is_provisional() || known.end <= row.end) {
                rows.insert(row.trial, row);
            }
        }
    }
    Ok((head, rows))
}

/// The verdicts of a campaign, counted by workload and nemesis. To fit a terminal of `width` columns, the
/// columns after the counts are dropped and the nemesis is shortened.
pub fn table<'r>(rows: impl Iterator<Item = &'r Row>, width: Option<usize>) -> String {
    /// The widths of the workload with the counts, and of the columns after them.
    const COUNTS: usize = 48;
    const DETAILS: usize = 33;
    let mut groups: BTreeMap<(&str, &str), Vec<&Row>> = BTreeMap::new();
    for row in rows {
        groups.entry((&row.workload, &row.nemesis)).or_default().push(row);
    }
    let longest = groups.keys().map(|(_, nemesis)| nemesis.chars().count()).max().unwrap_or(0);
    let has_details = width.is_none_or(|width| COUNTS + longest + DETAILS <= width);
    let wide = longest.min(width.map_or(60, |width| width.saturating_sub(COUNTS))).max(7);
    let mut text = String::new();
    let mut line = |workload: &str, nemesis: &str, counts: [&str; 5], details: [&str; 3]| {
        let ([trials, valid, invalid, unknown, broken], [states, first, seconds]) = (counts, details);
        let _ = write!(
            text,
            "{workload:10} {nemesis:wide$} {trials:>6} {valid:>6} {invalid:>7} {unknown:>7} {broken:>6}"
        );
        if has_details {
            let _ = write!(text, " {states:>10}  {first:>10} {seconds:>9}");
        }
        text.push('\n');
    };
    let counts = ["trials", "valid", "invalid", "unknown", "broken"];
    line("workload", "nemesis", counts, ["new states", "first seen", "seconds"]);
    for ((workload, nemesis), rows) in &groups {
        let count = |end| rows.iter().filter(|row| row.end == end).count().to_string();
        let [valid, invalid, unknown, broken] =
            [Ending::Valid, Ending::Invalid, Ending::Unknown, Ending::Broken].map(count);
        let states = rows.iter().map(|row| row.new_states).sum::<usize>();
        let is_counted = states > 0 || rows.iter().all(|row| row.states == 0);
        let states = if is_counted { states.to_string() } else { "-".into() };
        let first = median(rows.iter().filter_map(|row| row.first_ns).collect());
        let first = first.map_or_else(|| "-".into(), |ns| format!("{:.1} s", ns as f64 / 1e9));
        let seconds = format!("{:.1}", rows.iter().map(|row| row.ms).sum::<u64>() as f64 / 1e3);
        let is_cut = width.is_some() && nemesis.chars().count() > wide;
        let nemesis = if is_cut { format!("{nemesis:.0$}…", wide - 1) } else { (*nemesis).to_owned() };
        let trials = rows.len().to_string();
        line(workload, &nemesis, [&trials, &valid, &invalid, &unknown, &broken], [&states, &first, &seconds]);
    }
    text
}

/// In how many trials each kind of fault hit; `None` if none did. A kind that never hit was not tested.
pub fn hits<'r>(rows: impl Iterator<Item = &'r Row>) -> Option<String> {
    let rows: Vec<&Row> = rows.collect();
    let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
    for kind in rows.iter().flat_map(|row| &row.hit) {
        *kinds.entry(kind).or_default() += 1;
    }
    let all: Vec<String> = kinds.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    let least = rows.iter().filter_map(|row| row.terms).min();
    let least = least.map_or_else(String::new, |least| format!("; at least {least} terms in each"));
    (!all.is_empty())
        .then(|| format!("trials (of {}) that each fault hit: {}{least}", rows.len(), all.join(", ")))
}

/// The median; for an even number of values, the higher of the middle two.
pub fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// The worst result of all trials; without any trial it is `unknown`.
pub fn worst<'r>(rows: impl Iterator<Item = &'r Row>) -> Ending {
    rows.filter(|row| !row.is_void()).map(|row| row.end).max().unwrap_or(Ending::Unknown)
}

/// Makes all rows unknown if none has checked the progress that was required. The stored rows stay as they are, since
/// another shard or a later trial may check it. Returns the [`progress_note`].
pub fn settle_progress(rows: &mut Rows) -> Option<String> {
    let lacking = rows.values().filter(|row| row.lacks_progress).count();
    if lacking == rows.len() {
        for row in rows.values_mut() {
            (row.end, row.why) = (Ending::Unknown, "progress is required, but was not checked".into());
        }
    }
    progress_note(lacking, rows.len())
}

/// What to say if so many of all trials did not check the progress that was required.
pub fn progress_note(lacking: usize, all: usize) -> Option<String> {
    (lacking > 0).then(|| match lacking == all {
        true => "unknown: progress is required, but no trial could have shown a stall; raise --time-limit, \
                 lengthen a fault or lower --progress-within"
            .into(),
        false => {
            format!("{lacking} of {all} trials did not check progress: they could not have shown a stall")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head() -> Head {
        Head {
            version: 1,
            name: "c".into(),
            program: "0.1.0".into(),
            first: "elenchus test --sim --seed 1".into(),
            trials: 4,
            budget: None,
            search: Search::Random,
            identity: Identity::new(),
        }
    }

    fn row(trial: usize, end: Ending) -> Row {
        Row {
            trial,
            workload: "register".into(),
            nemesis: "kill".into(),
            seed: trial as u64 + 7,
            end,
            found: Vec::new(),
            why: "because".into(),
            first_ns: (end == Ending::Invalid).then_some(2_500_000_000),
            operations: 10,
            ok: 9,
            states: 40,
            new_states: 2,
            reached: Coverage::default(),
            parent: None,
            hit: vec!["kill".into()],
            terms: Some(3),
            lacks_progress: false,
            ms: 3,
            again: "elenchus test".into(),
            ..Row::example(end, &[])
        }
    }

    #[test]
    fn an_interrupted_campaign_resumes() {
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path().to_owned();
        let mut results = Results::open(&folder, &head()).unwrap();
        results.add(row(0, Ending::Valid)).unwrap();
        results.add(row(2, Ending::Invalid)).unwrap();
        let busy = Results::open(&folder, &head()).unwrap_err().to_string();
        assert!(busy.contains("another process is running"), "{busy}");
        drop(results);
        let path = folder.join(RESULTS);
        let mut text = std::fs::read_to_string(&path).unwrap();
        text.push_str("{\"trial\":3,\"wor");
        std::fs::write(&path, text).unwrap();
        let mut results = Results::open(&folder, &head()).unwrap();
        assert_eq!(results.rows.keys().copied().collect::<Vec<_>>(), [0, 2]);
        results.add(row(3, Ending::Valid)).unwrap();
        drop(results);
        assert_eq!(Results::open(&folder, &head()).unwrap().rows.len(), 3);
        let other = Head { search: Search::Guided, ..head() };
        let refused = Results::open(&folder, &other).unwrap_err().to_string();
        assert!(refused.contains("random, not guided"), "{refused}");
        let other = Head { first: "elenchus test --seed 2".into(), ..head() };
        let refused = Results::open(&folder, &other).unwrap_err().to_string();
        assert!(refused.contains("another campaign") && refused.contains("--seed 2"), "{refused}");
    }

    #[test]
    fn an_unconfirmed_result_is_replaced_and_a_hunt_can_note_its_end_without_one() {
        let directory = tempfile::tempdir().unwrap();
        let head = Head { budget: Some(Span(std::time::Duration::from_secs(9))), ..head() };
        let mut results = Results::open(directory.path(), &head).unwrap();
        results.add(Row { is_unconfirmed: true, ..row(0, Ending::Unknown) }).unwrap();
        results.add(Row { spent_ms: Some(5_000), ..row(0, Ending::Valid) }).unwrap();
        let planned =
            || read(directory.path()).map(|(head, rows)| (rows[&0].end, head.planned(Shard::WHOLE, &rows)));
        assert_eq!(planned().unwrap(), (Ending::Valid, 2));
        results.note_spent(9_500).unwrap();
        assert_eq!(planned().unwrap(), (Ending::Valid, 1));
    }

    #[test]
    fn shards_are_joined_and_other_campaigns_are_refused() {
        let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let [a, b, c] = directories.each_ref().map(|directory| directory.path().to_owned());
        Results::open(&a, &head()).unwrap().add(row(0, Ending::Valid)).unwrap();
        Results::open(&b, &head()).unwrap().add(row(1, Ending::Unknown)).unwrap();
        let rows = merge(&[a.clone(), b.join(RESULTS), a.clone()]).unwrap().rows;
        assert_eq!(rows.len(), 2);
        assert_eq!(worst(rows.values()), Ending::Unknown);
        Results::open(&c, &Head { trials: 9, ..head() }).unwrap();
        assert!(merge(&[a.clone(), c.clone()]).is_err());
        std::fs::write(c.join(RESULTS), "what?\n").unwrap();
        assert!(merge(std::slice::from_ref(&c)).unwrap_err().to_string().contains("line 1"));
    }

    #[test]
    fn the_worst_result_of_a_trial_counts_in_any_order_and_only_a_broken_one_is_replaced() {
        let shard = |rows: &[Row]| {
            let directory = tempfile::tempdir().unwrap();
            let mut results = Results::open(directory.path(), &head()).unwrap();
            rows.iter().for_each(|row| results.add(row.clone()).unwrap());
            directory
        };
        let merged = |shards: &[&[Row]]| {
            let shards: Vec<_> = shards.iter().map(|rows| shard(rows)).collect();
            merge(&shards.iter().map(|it| it.path().into()).collect::<Vec<_>>())
                .map(|it| it.rows[&0].end)
                .ok()
        };
        let [valid, broken, invalid] =
            [Ending::Valid, Ending::Broken, Ending::Invalid].map(|end| [row(0, end)]);
        assert_eq!(merged(&[&invalid, &valid]), Some(Ending::Invalid));
        assert_eq!(merged(&[&valid, &invalid]), Some(Ending::Invalid));
        assert_eq!(merged(&[&[invalid.clone(), valid.clone()].concat()]), Some(Ending::Invalid));
        assert_eq!(merged(&[&[broken, valid.clone()].concat()]), Some(Ending::Valid));
        assert_eq!(merged(&[&valid, &[Row { nemesis: "clock".into(), ..row(0, Ending::Valid) }]]), None);
        assert_eq!(
            merged(&[&valid, &[row(4, Ending::Valid)]]),
            None,
            "it would stand in for a missing trial"
        );
    }

    #[test]
    fn the_table_counts_every_result_and_fits_a_terminal() {
        let rows = [Ending::Valid, Ending::Unknown, Ending::Broken, Ending::Invalid]
            .map(|end| row(end as usize, end));
        let text = table(rows.iter(), None);
        let line = text.lines().nth(1).unwrap();
        let words: Vec<&str> = line.split_whitespace().collect();
        assert_eq!(words, ["register", "kill", "4", "1", "1", "1", "1", "8", "2.5", "s", "0.0"]);
        let expected = "trials (of 4) that each fault hit: kill 4; at least 3 terms in each";
        assert_eq!(hits(rows.iter()).as_deref(), Some(expected));
        let long = [Row { nemesis: "kill+".repeat(20), ..row(0, Ending::Invalid) }];
        let narrow = table(long.iter(), Some(80));
        assert!(narrow.lines().all(|line| line.chars().count() == 80), "{narrow}");
        assert!(narrow.ends_with("…      1      0       1       0      0\n"), "{narrow}");
        assert_eq!(worst(rows.iter()), Ending::Invalid);
        let lacking = Row { lacks_progress: true, ..row(0, Ending::Valid) };
        for (other, expected) in [(lacking.clone(), Ending::Unknown), (row(1, Ending::Valid), Ending::Valid)]
        {
            let mut rows = BTreeMap::from([(0, lacking.clone()), (1, other)]);
            assert!(settle_progress(&mut rows).is_some() && rows[&0].end == expected);
        }
        assert_eq!(worst([].iter()), Ending::Unknown, "no trial decides nothing");
    }
}
