//! Joins the results of a campaign's shards.

use super::{Head, RESULTS, ResultsError, Row, Shard, index, parse_begun};
use crate::store::search::Gain;
use crate::store::search::coverage_log::COVERAGE;
use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The results of several shards.
#[derive(Debug)]
pub struct Merged {
    /// The campaign.
    pub head: Head,
    /// The trials, by their position.
    pub rows: BTreeMap<usize, Row>,
    /// What the user should know about them.
    pub warnings: Vec<String>,
}

/// Joins the results of shards: files, or the directories that hold them. A trial that is in several of them
/// counts once, with its worst result: live trials are not deterministic.
pub fn merge(paths: &[PathBuf]) -> Result<Merged, ResultsError> {
    let files: Vec<PathBuf> = paths.iter().flat_map(|path| results_in(path)).collect();
    let (mut heads, mut rows, mut warnings) = (Vec::<Head>::new(), BTreeMap::<usize, Row>::new(), Vec::new());
    let (mut shards, mut complete) = (1, HashSet::new());
    for path in &files {
        let text =
            fs::read_to_string(path).map_err(|error| ResultsError::File { path: path.clone(), error })?;
        let (head, more) = parse_begun(path, &text)?;
        let foreign = |what| ResultsError::Other { path: path.clone(), what };
        if let Some((what, other)) =
            heads.iter().zip(&files).find_map(|(known, at)| Some((head.difference(known)?, at)))
        {
            return Err(foreign(format!("{what}, compared with {}", other.display())));
        }
        if head.identity.is_empty() && files.len() > 1 {
            warnings.push(format!(
                "{} is from an earlier release, and only its first trial shows that it belongs to this campaign",
                path.display()
            ));
        }
        if let Some(first) = heads.first().filter(|first| first.program != head.program) {
            warnings.push(format!(
                "{} was begun by Elenchus {}, but {} by {}",
                path.display(),
                head.program,
                files[0].display(),
                first.program
            ));
        }
        let shard = Shard::of_directory(index::parent(path));
        shards = shards.max(shard.of);
        complete.extend((head.planned(shard, &more) == more.len()).then_some(shard.index));
        heads.push(head);
        for (trial, row) in more {
            let Some(known) = rows.get_mut(&trial) else {
                rows.insert(trial, row);
                continue;
            };
            let planned =
                |row: &Row| format!("{} under {} with seed {}", row.workload, row.nemesis, row.seed);
            if planned(known) != planned(&row) {
                return Err(foreign(format!(
                    "its trial {trial} is {}, not {}",
                    planned(&row),
                    planned(known)
                )));
            }
            if known.end != row.end {
                let ends = format!("{:?} and {:?}", known.end, row.end).to_lowercase();
                warnings.push(format!(
                    "trial {trial} (seed {}) is both {ends}; the worse result counts",
                    row.seed
                ));
            }
            if known.end < row.end {
                *known = row;
            }
        }
    }
    if files.len() > 1 {
        count_new_states(&files, &mut rows);
    }
    let nothing =
        || ResultsError::Line { path: PathBuf::new(), line: 0, what: "no results were given".into() };
    let mut head = heads.into_iter().next().ok_or_else(nothing)?;
    if head.budget.is_some() {
        // Each shard of a hunt that is missing or unfinished has at least one more trial.
        head.trials = rows.len() + shards - complete.len();
    }
    Ok(Merged { head, rows, warnings })
}

/// A shard counts the states that are new to itself. Without the coverage of every shard, none is counted.
fn count_new_states(files: &[PathBuf], rows: &mut BTreeMap<usize, Row>) {
    let mut gains: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    for text in files.iter().filter_map(|file| fs::read_to_string(file.with_file_name(COVERAGE)).ok()) {
        for gain in text.lines().filter_map(|line| serde_json::from_str::<Gain>(line).ok()) {
            gains.entry(gain.trial).or_default().extend(gain.new);
        }
    }
    let (is_complete, mut seen) = (rows.keys().all(|trial| gains.contains_key(trial)), HashSet::new());
    for (trial, row) in rows {
        let states = gains.remove(trial).filter(|_| is_complete).unwrap_or_default();
        row.new_states = states.into_iter().filter(|state| seen.insert(*state)).count();
    }
}

/// The results files that a path stands for: itself, that of a campaign's directory, or all in a store.
pub(crate) fn results_in(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    let own = path.join(RESULTS);
    let children =
        |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let below = children(path).flat_map(|name| children(&name).collect::<Vec<_>>());
    let mut found: Vec<PathBuf> =
        below.map(|shard| shard.join(RESULTS)).filter(|file| file.is_file()).collect();
    found.sort();
    if own.exists() || found.is_empty() { vec![own] } else { found }
}
