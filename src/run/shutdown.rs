//! Stops the nodes of a trial, by their system's own command if it has one, and keeps their logs.
//!
//! The history is complete by then. A failure here is a line of `setup.log`; only the checks of logs depend on it.

use crate::files::{CollectedLogs, file};
use crate::plan::TrialSpec;
use crate::run::earlier_logs::EarlierLogs;
use crate::run::live::LiveCluster;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_host::logs::{KEPT_MAX, fresh};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// How long the instances of one stage may take to stop.
const STOP_LIMIT: Duration = Duration::from_secs(10);

/// Stops every instance for which the system has a command, the last stage first, and waits until it
/// has ended. Returns a line for each; the caller kills the instances that still run.
pub async fn stop(cluster: &LiveCluster, system: &dyn System, plan: &TrialSpec) -> Vec<String> {
    cluster.end_restarts();
    let mut lines = Vec::new();
    for stage in plan.stages().iter().rev() {
        lines.extend(stop_stage(cluster, system, stage).await);
    }
    lines
}

async fn stop_stage(cluster: &LiveCluster, system: &dyn System, nodes: &[NodeId]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut asked = Vec::new();
    let deadline = tokio::time::Instant::now() + STOP_LIMIT;
    for node in nodes {
        let Some(stop) = system.stop(node) else { continue };
        cluster.forget_death(node);
        match tokio::time::timeout_at(deadline, stop).await {
            Ok(Ok(said)) => {
                lines.push(format!("{node} was asked to stop: {said}"));
                asked.push(node);
            }
            Ok(Err(why)) => lines.push(format!("cannot ask {node} to stop: {why}")),
            Err(_) => lines.push(format!("cannot ask {node} to stop: timed out after {STOP_LIMIT:?}")),
        }
    }
    for node in asked {
        let ended = async {
            loop {
                match cluster.died(node) {
                    Some(status) => break status,
                    None => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        };
        lines.push(match tokio::time::timeout_at(deadline, ended).await {
            Ok(status) => format!("{node} stopped: it {status}"),
            Err(_) => format!("{node} did not stop within {STOP_LIMIT:?}; killing it"),
        });
    }
    lines
}

/// Copies the logs of the nodes into the trial's folder when it is dropped, so on every way out of a trial.
pub struct Collector {
    system: Rc<dyn System>,
    nodes: Vec<NodeId>,
    folder: PathBuf,
    earlier: Option<Rc<EarlierLogs>>,
    /// Further files of each node, which need not exist.
    pub(super) optional: BTreeMap<NodeId, Vec<PathBuf>>,
}

impl Collector {
    /// A collector for the trial in `folder`.
    pub fn new(system: Rc<dyn System>, nodes: &[NodeId], folder: &Path) -> Collector {
        Collector {
            system,
            nodes: nodes.to_vec(),
            folder: folder.into(),
            earlier: None,
            optional: BTreeMap::new(),
        }
    }

    /// The copies from before restarts, which the cluster must ask for, if the plan needs them.
    pub(super) fn earlier(&mut self, plan: &TrialSpec) -> Option<Rc<EarlierLogs>> {
        self.earlier = EarlierLogs::new(plan, self.system.clone(), &self.folder, |node, mut paths, to| {
            let copied = tokio::task::spawn_blocking(move || {
                paths.retain(|path| path.exists());
                keep_all(&node, &paths, &to)
            });
            Box::pin(async { copied.await.unwrap_or_else(|error| vec![error.to_string()]) })
        });
        self.earlier.clone()
    }

    fn collect(&self) -> Vec<String> {
        let logs = self.folder.join(file::LOGS);
        let keep = |node: &NodeId| {
            let mut paths = self.system.logs(node);
            paths.extend(self.optional.get(node).into_iter().flatten().filter(|path| path.exists()).cloned());
            keep_all(node, &paths, &logs.join(node.as_str()))
        };
        let mut lines: Vec<String> = self.nodes.iter().flat_map(keep).collect();
        lines.extend(self.earlier.iter().flat_map(|earlier| earlier.finish()));
        lines
    }
}

/// Copies the logs of a node into a directory. Returns a line for each failure.
fn keep_all(node: &NodeId, paths: &[PathBuf], to: &Path) -> Vec<String> {
    let (mut lines, mut left) = (Vec::new(), KEPT_MAX);
    for from in paths {
        if from.is_symlink() {
            lines.push(format!("{node}: cannot save {}: it is a symbolic link", from.display()));
        } else if let Err(why) = fs::create_dir_all(to).and_then(|()| keep(from, &fresh(to, from), &mut left))
        {
            lines.push(format!("{node}: cannot save {}: {why}", from.display()));
        }
    }
    lines
}

impl Drop for Collector {
    fn drop(&mut self) {
        let lines = self.collect();
        let path = self.folder.join(file::SETUP);
        if let Ok(mut file) = fs::OpenOptions::new().create(true).append(true).open(path) {
            // The log only explains. Nothing fails because it cannot be written.
            let _ = lines.iter().try_for_each(|line| writeln!(file, "{line}"));
        }
        CollectedLogs::write(&self.folder, lines);
    }
}

/// Copies a file or a folder. Links are not followed: they may lead anywhere.
fn keep(from: &Path, to: &Path, left: &mut u64) -> io::Result<()> {
    let kind = from.symlink_metadata()?;
    if kind.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            keep(&entry.path(), &to.join(entry.file_name()), left)?;
        }
    } else if kind.is_file() {
        if kind.len() > *left {
            return Err(io::Error::other(format!("larger than the limit of {} MiB", KEPT_MAX >> 20)));
        }
        *left -= fs::copy(from, to)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_kept_whole_and_replaces_nothing() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().join("ending");
        let (from, to) = (folder.join("from"), folder.join("to"));
        fs::create_dir_all(from.join("inner")).expect("a temporary folder");
        fs::create_dir_all(&to).expect("a temporary folder");
        fs::write(from.join("inner/a.log"), "a").expect("written");
        std::os::unix::fs::symlink("/etc", from.join("link")).expect("a link");
        for name in ["from", "from.2"] {
            let path = fresh(&to, &from);
            assert_eq!(path, to.join(name));
            keep(&from, &path, &mut 10).expect("kept");
            assert_eq!(fs::read_to_string(path.join("inner/a.log")).expect("it is there"), "a");
            assert!(!path.join("link").exists(), "links are not followed");
        }
        assert!(keep(&from, &to.join("x"), &mut 0).is_err(), "too much is refused");
    }
}
