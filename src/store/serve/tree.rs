//! The files that the server may read: those of the trials and campaigns in one store.
//!
//! Paths are relative to the store. [`Tree::resolve`] removes their links, and [`Tree::open`] follows none, so
//! a node that swaps a directory for a link in between gains nothing.

use crate::files::{self, file, is_trial};
use crate::store::layout;
use crate::store::listing::is_campaign;
use crate::store::results::RESULTS;
use crate::store::results::index::INDEX;
use crate::store::search::coverage_log::COVERAGE;
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Component, Path, PathBuf};

/// What a campaign's directory has besides its trials.
const CAMPAIGN_FILES: [&str; 6] = ["", RESULTS, COVERAGE, INDEX, "merged", "merged/index.html"];
/// What shrinking adds to a live trial, besides its runs.
const SHRUNK_FILES: [&str; 7] = [
    "shrunk",
    "shrunk/cause.json",
    "shrunk/runs",
    "shrunk/runs.jsonl",
    "shrunk/shrunk.toml",
    "shrunk/model.json",
    "shrunk/model.toml",
];

/// A store.
#[derive(Clone)]
pub struct Tree {
    /// A canonical path.
    pub root: PathBuf,
}

impl Tree {
    /// The path without links, if it exists and belongs to a trial or a campaign of the store. The second
    /// condition keeps `--store .` from serving a whole project.
    pub fn resolve(&self, path: &Path) -> Option<PathBuf> {
        path.components().all(|part| matches!(part, Component::Normal(_))).then_some(())?;
        let real = self.root.join(path).canonicalize().ok()?;
        let path = real.strip_prefix(&self.root).ok()?;
        self.owns(path).then(|| path.to_owned())
    }

    /// Whether Elenchus wrote this path as a part of a trial or a campaign.
    pub fn owns(&self, path: &Path) -> bool {
        let is_directory = self.root.join(path).is_dir();
        path.ancestors().any(|ancestor| {
            let (directory, rest) = (self.root.join(ancestor), path.strip_prefix(ancestor).unwrap_or(path));
            let is_among = |names: &[&str]| names.iter().any(|name| rest == Path::new(name));
            let of_trial = || {
                layout::has(rest, is_directory, false)
                    || (layout::has(rest, is_directory, true) || is_among(&SHRUNK_FILES))
                        && layout::has_own_plan(&directory)
            };
            is_trial(&directory) && of_trial() || is_among(&CAMPAIGN_FILES) && is_campaign(&directory)
        })
    }

    /// Whether a node may have written the file or directory at this resolved path.
    pub fn is_from_node(&self, path: &Path) -> bool {
        path.ancestors().any(|directory| {
            [file::DATA, file::LOGS, file::TRACE].iter().any(|name| directory.ends_with(name))
                && directory.parent().is_some_and(|parent| is_trial(&self.root.join(parent)))
        })
    }

    /// Whether this resolved path is a trial, and not a node's imitation of one.
    pub fn is_trial(&self, path: &Path) -> bool {
        is_trial(&self.root.join(path)) && !self.is_from_node(path)
    }

    /// Opens the regular file at a resolved path.
    pub fn open(&self, path: &Path) -> io::Result<File> {
        let mut file = File::open(&self.root)?;
        for name in path {
            file = openat(&file, name, OFlag::O_CLOEXEC | files::OPEN_FLAGS, Mode::empty())?.into();
        }
        files::regular(file)
    }

    /// The entries of a directory, sorted, with files before directories. Links are not followed.
    pub fn entries(&self, directory: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
        // A running trial may remove a file at any moment.
        let entries = fs::read_dir(self.root.join(directory))?.flatten();
        let mut entries: Vec<_> = entries
            .filter_map(|entry| Some((directory.join(entry.file_name()), entry.metadata().ok()?)))
            .collect();
        entries.sort_by(|(a, is_a), (b, is_b)| (is_a.is_dir(), a).cmp(&(is_b.is_dir(), b)));
        Ok(entries)
    }
}
