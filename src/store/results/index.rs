//! Writes the `index.html` of a campaign, or of its merged shards.
//!
//! An index depends only on the files in the campaign's directories, so any command can write it again. Its
//! links are relative, and lead only to files that exist.

use super::findings::accepted_counts;
use super::{Ending, Head, Row, Rows, causes, sweep};
use crate::check::report::cause::Cause;
use crate::check::report::index::campaign::{self, Campaign, Finding};
use crate::check::report::index::{Entry, Link, Status};
use crate::files::output::Output;
use crate::files::{self, file};
use crate::store::results::Shard;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The name of a campaign's index, and of a report's page.
pub const INDEX: &str = "index.html";

/// The index of the campaign or shard in this directory.
pub fn read(directory: &Path) -> Result<Campaign, String> {
    let (head, mut rows) = super::read(directory).map_err(|error| error.to_string())?;
    super::settle_progress(&mut rows);
    let shard = Shard::of_directory(directory);
    let mut index = unlinked(&head, &rows, shard, head.planned(shard, &rows));
    index.findings = findings(&head, &rows, &[directory.to_owned()]);
    for (trial, row) in index.trials.iter_mut().zip(listed(&rows)) {
        trial.links = links(directory, Path::new(""), row);
    }
    Ok(index)
}

/// The trials of an index. Those that missed their call are only in the table of calls.
fn listed(rows: &Rows) -> impl Iterator<Item = &Row> {
    rows.values().filter(|row| !row.is_void())
}

fn unlinked(head: &Head, rows: &Rows, shard: Shard, planned: usize) -> Campaign {
    let trials = Vec::from_iter(listed(rows).map(|row| entry(head, row)));
    let missing = planned.saturating_sub(rows.len()).max(sweep::untested(rows, shard));
    let planned = trials.len() + missing.max(sweep::other_gap(rows).map_or(0, |_| 1));
    Campaign {
        name: head.name.clone(),
        planned,
        trials,
        calls: sweep::table(rows),
        accepted: accepted_counts(rows),
        ..Campaign::default()
    }
}

/// The findings of a hunt, whose trials may be in any of the `shards`.
fn findings(head: &Head, rows: &Rows, shards: &[PathBuf]) -> Vec<Finding> {
    if head.budget.is_none() {
        return Vec::new();
    }
    let shown = |mut finding: causes::Finding<'_>| {
        let cause = finding.explanation.map(|explanation| &explanation.cause);
        // A trial of a sweep has nothing to shrink: its fault is the cause.
        let swept = finding.trials.iter().find(|row| row.sweep.is_some());
        Finding {
            signature: finding.signatures.remove(0),
            symptoms: finding.signatures,
            trials: finding.trials.len(),
            doubts: cause.map(|cause| cause.doubts.clone()).unwrap_or_default(),
            cause: cause.map(Cause::paragraph).or(swept.map(|row| row.why.clone())),
        }
    };
    let explanations = causes::read(rows, shards);
    causes::grouped(rows, Ending::Invalid, &explanations).into_iter().map(shown).collect()
}

/// Writes the index of the campaign or shard in this directory, and returns its content.
pub fn write(directory: &Path) -> Result<Campaign, String> {
    let (index, path) = (read(directory)?, directory.join(INDEX));
    files::write_whole(&path, campaign::render(&index).as_bytes())
        .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    Ok(index)
}

/// The index of merged results, without links.
pub fn merged(head: &Head, rows: &BTreeMap<usize, Row>, shards: &[PathBuf]) -> Campaign {
    Campaign { findings: findings(head, rows, shards), ..unlinked(head, rows, Shard::WHOLE, head.trials) }
}

/// Writes the index of merged results to `path`, with links into the directories of the `shards`.
///
/// Valid trials are linked only through their shard's index, which `store prune` keeps up to date.
pub fn write_merged(
    path: &Path,
    head: &Head,
    rows: &BTreeMap<usize, Row>,
    shards: &[PathBuf],
) -> io::Result<()> {
    let home = parent(path);
    fs::create_dir_all(home)?;
    let (home, path) =
        (home.canonicalize()?, home.canonicalize()?.join(path.file_name().unwrap_or_default()));
    let mut index = merged(head, rows, shards);
    let shards: BTreeSet<PathBuf> =
        shards.iter().map(|shard| shard.canonicalize()).collect::<io::Result<_>>()?;
    for shard in &shards {
        let (way, own) = (relative(&home, shard), shard.join(INDEX));
        if own.is_file() && own != path {
            let name = shard.file_name().unwrap_or_default().to_string_lossy();
            index.links.push(Link::new(name, href(&way.join(INDEX))));
        }
        for (trial, row) in index.trials.iter_mut().zip(listed(rows)) {
            if trial.links.is_empty() && row.end != Ending::Valid {
                trial.links = links(shard, &way, row);
            }
        }
    }
    Output::INDEX.write(&path, &campaign::render(&index))
}

/// The directory of a file; `.` for a plain name.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A relative path as a URL.
pub fn href(path: &Path) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');
    percent_encode(path.as_os_str().as_bytes(), ENCODED).to_string()
}

impl From<Ending> for Status {
    fn from(end: Ending) -> Status {
        match end {
            Ending::Valid => Status::Valid,
            Ending::Unknown => Status::Unknown,
            Ending::Broken => Status::Broken,
            Ending::Invalid => Status::Invalid,
        }
    }
}

fn entry(head: &Head, row: &Row) -> Entry {
    let anomalies = row.found.iter().filter(|_| row.end == Ending::Invalid);
    let classes = anomalies.map(|found| {
        found.signature.as_ref().unwrap_or(if found.class == super::UNNAMED {
            &found.checker
        } else {
            &found.class
        })
    });
    // Scenarios hit under the names of their steps.
    let kinds = row.nemesis.split('+').filter(|kind| !["none", "swarm", "scenarios"].contains(kind));
    Entry {
        name: head.name.clone(),
        status: row.end.into(),
        workload: row.workload.clone(),
        nemesis: kinds.map(str::to_owned).collect(),
        seed: Some(row.seed),
        path: row.directory(),
        checkers: row.found.iter().map(|found| found.checker.clone()).collect(),
        classes: classes.cloned().collect(),
        why: if row.why.is_empty() { row.call_faults().unwrap_or_default() } else { row.why.clone() },
        hit: row.hit.clone(),
        again: row.again.clone(),
        ..Entry::default()
    }
}

/// The link to a trial's report, or else to its setup log. `way` leads from the page to the campaign.
fn links(campaign: &Path, way: &Path, row: &Row) -> Vec<Link> {
    let trial = PathBuf::from(row.directory());
    let targets = [("report", trial.join(file::REPORT).join(INDEX)), ("setup log", trial.join(file::SETUP))];
    let target = targets.into_iter().find(|(_, path)| campaign.join(path).is_file());
    Vec::from_iter(target.map(|(text, path)| Link::new(text, href(&way.join(path)))))
}

/// The path from one canonical directory to another.
fn relative(from: &Path, to: &Path) -> PathBuf {
    let shared = from.iter().zip(to).take_while(|(a, b)| a == b).count();
    from.iter().skip(shared).map(|_| "..".as_ref()).chain(to.iter().skip(shared)).collect()
}
