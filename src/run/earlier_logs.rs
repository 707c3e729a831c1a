//! Copies of the files in `cluster.logs` from before a restart, which may overwrite them.
//!
//! They are kept in `logs/INSTANCE/earlier-N/`. A copy is removed again once a later file begins with its text, so a
//! log that is only appended to or rotated is searched once.

use crate::files::file;
use crate::files::logs::decompressed;
use crate::plan::TrialSpec;
use elenchus_core::LocalFuture;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// How long a copy may delay a fault.
const COPY_LIMIT: Duration = Duration::from_secs(4);

/// Copies those of an instance's files that exist into a directory of this machine. Returns a line for each failure.
type Fetch = dyn Fn(NodeId, Vec<PathBuf>, PathBuf) -> LocalFuture<'static, Vec<String>>;

pub(crate) struct EarlierLogs {
    system: Rc<dyn System>,
    /// `logs/` of the trial.
    directory: PathBuf,
    fetch: Box<Fetch>,
    /// The directories of each instance's copies, the oldest first.
    copies: RefCell<BTreeMap<NodeId, Vec<PathBuf>>>,
    failures: RefCell<Vec<String>>,
}

impl EarlierLogs {
    /// `None` unless a line of the logs can fail the trial, because copying delays restarts.
    pub fn new(
        plan: &TrialSpec,
        system: Rc<dyn System>,
        folder: &Path,
        fetch: impl Fn(NodeId, Vec<PathBuf>, PathBuf) -> LocalFuture<'static, Vec<String>> + 'static,
    ) -> Option<Rc<EarlierLogs>> {
        let (directory, fetch) = (folder.join(file::LOGS), Box::new(fetch));
        let (copies, failures) = Default::default();
        (!plan.log_patterns.is_empty() || plan.has_strict_audit())
            .then(|| Rc::new(EarlierLogs { system, directory, fetch, copies, failures }))
    }

    /// Copies the logs of an instance as they are now.
    pub async fn save(&self, instance: &NodeId) {
        let paths = self.system.logs(instance);
        if paths.is_empty() {
            return;
        }
        let earlier = self.copies.borrow().get(instance).cloned().unwrap_or_default();
        let to = self.directory.join(instance.as_str()).join(format!("earlier-{}", earlier.len() + 1));
        self.copies.borrow_mut().entry(instance.clone()).or_default().push(to.clone());
        let fetched =
            tokio::time::timeout(COPY_LIMIT, (self.fetch)(instance.clone(), paths, to.clone())).await;
        let late =
            || vec![format!("{instance}: its logs were not saved within {COPY_LIMIT:?} before a restart")];
        self.failures.borrow_mut().extend(fetched.unwrap_or_else(|_| late()));
        let _ = tokio::task::spawn_blocking(move || remove_repeated(&earlier, &files(&to))).await;
    }

    /// Removes the copies that the final logs repeat, and returns a line for each log that could not be copied.
    pub fn finish(&self) -> Vec<String> {
        for (instance, copies) in &*self.copies.borrow() {
            let mut last = files(&self.directory.join(instance.as_str()));
            last.retain(|path| !copies.iter().any(|copy| path.starts_with(copy)));
            // Log patterns do not search that file.
            last.retain(|path| !path.ends_with(elenchus_host::logs::CLIENT_LOG));
            remove_repeated(copies, &last);
        }
        self.failures.take()
    }
}

/// The files at or below a path.
fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| files(&entry.path())).collect(),
        Err(_) => path.is_file().then(|| path.to_owned()).into_iter().collect(),
    }
}

/// Removes the files at or below these paths with which a later file begins, and the directories that are left empty.
/// What cannot be compared or removed is only searched twice.
fn remove_repeated(paths: &[PathBuf], later: &[PathBuf]) {
    for path in paths {
        if let Ok(entries) = fs::read_dir(path) {
            remove_repeated(&entries.flatten().map(|entry| entry.path()).collect::<Vec<_>>(), later);
            let _ = fs::remove_dir(path);
        } else if later.iter().any(|later| begins_with(later, path).unwrap_or(false)) {
            let _ = fs::remove_file(path);
        }
    }
}

fn begins_with(whole: &Path, start: &Path) -> io::Result<bool> {
    let (mut whole, mut start, mut same_length) = (decompressed(whole)?, decompressed(start)?, Vec::new());
    loop {
        let piece = start.fill_buf()?;
        same_length.resize(piece.len(), 0);
        whole.read_exact(&mut same_length)?;
        if piece.is_empty() || piece != same_length {
            return Ok(piece.is_empty());
        }
        start.consume(same_length.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, write::GzEncoder};
    use std::io::Write;

    #[test]
    fn only_what_was_overwritten_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let mut rotated = GzEncoder::new(Vec::new(), Compression::fast());
        rotated.write_all(b"c\nd\n").unwrap();
        let logs: [(&str, &[u8]); 6] = [
            ("old/appended", b"a\n"),
            ("old/deep/rotated", b"c\n"),
            ("old/overwritten", b"a\nx\n"),
            ("old/truncated", b"a\nb\nx\n"),
            ("new/appended", b"a\nb\n"),
            ("new/rotated.gz", &rotated.finish().unwrap()),
        ];
        let at = |name| directory.path().join(name);
        for (name, text) in logs {
            fs::create_dir_all(at(name).parent().unwrap()).unwrap();
            fs::write(at(name), text).unwrap();
        }
        remove_repeated(&[at("old")], &files(&at("new")));
        let mut left = files(&at("old"));
        left.sort();
        assert_eq!(left, [at("old/overwritten"), at("old/truncated")]);
        assert!(!at("old/deep").exists());
    }
}
