//! Lists the logs in a trial's directory.

use crate::files::{CollectedLogs, file, read_json};
use elenchus_core::process::NodeId;
use elenchus_host::logs::CLIENT_LOG;
use elenchus_report::log_lines::LOG_SIZES;
use elenchus_systems::antithesis;
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogKind {
    /// The standard output and error of all processes of an instance.
    Output,
    /// A file of `cluster.logs`.
    Listed,
    /// The standard error of its client programs.
    Client,
    /// The output of an Antithesis SDK.
    Assertions,
}

pub(super) struct LogFile {
    pub instance: NodeId,
    pub kind: LogKind,
    /// Relative to the trial's directory.
    pub path: PathBuf,
}

pub(super) struct LogFiles {
    pub instances: Vec<NodeId>,
    /// In the same order on every machine.
    pub files: Vec<LogFile>,
    /// Why some are missing.
    pub gaps: Vec<String>,
    /// Those of the gaps that are logs with fewer bytes than the trial recorded.
    pub cut: Vec<String>,
    /// How the output of local nodes grew: the time in nanoseconds, the instance, and its size then.
    pub sizes: Vec<(u64, String, u64)>,
}

impl LogFiles {
    pub fn of(folder: &Path, instances: &[NodeId]) -> LogFiles {
        let (gaps, collected) = match read_json::<CollectedLogs>(&CollectedLogs::path(folder)) {
            Ok(collected) => (collected.failures, collected.sizes),
            Err(error) => (vec![format!("the logs were not collected: {error}")], BTreeMap::new()),
        };
        let sizes = fs::read_to_string(folder.join(LOG_SIZES)).unwrap_or_default();
        let sizes = sizes.lines().flat_map(serde_json::from_str).collect();
        let mut logs =
            LogFiles { instances: instances.to_vec(), files: Vec::new(), gaps, cut: Vec::new(), sizes };
        instances.iter().for_each(|instance| logs.add(folder, instance));
        logs.cut = logs.shortened(folder, collected);
        logs.gaps.extend(logs.cut.clone());
        logs
    }

    /// A line for each log that was shortened or removed after the trial, as by a copy that failed.
    fn shortened(&self, folder: &Path, collected: BTreeMap<String, u64>) -> Vec<String> {
        let directory = |instance: &str| Path::new(file::LOGS).join(instance);
        let is_of_earlier_release = collected.is_empty();
        let mut recorded = BTreeMap::new();
        // Of several sizes of one log, the last one stays.
        recorded.extend(
            self.sizes.iter().map(|(_, instance, size)| (directory(instance).join("output.log"), *size)),
        );
        recorded.extend(collected.into_iter().map(|(path, size)| (path.into(), size)));
        recorded.retain(|path, _| {
            self.instances.iter().any(|instance| path.starts_with(directory(instance.as_str())))
        });

        let mut lines = Vec::new();
        for (log, recorded) in recorded {
            let path = folder.join(&log);
            let size = path.metadata().map_or(0, |data| data.len());
            if size < recorded && !(is_of_earlier_release && has_only_shorter_names(&path, size, recorded)) {
                lines.push(format!("{} has only {size} of its {recorded} bytes", log.display()));
            }
        }
        lines
    }

    fn add(&mut self, folder: &Path, instance: &NodeId) {
        let directory = Path::new(file::LOGS).join(instance.as_str());
        let mut pending = vec![directory.clone()];
        while let Some(path) = pending.pop() {
            if folder.join(&path).symlink_metadata().is_ok_and(|data| data.is_dir()) {
                match entries(folder, &path) {
                    Ok(entries) => pending.extend(entries.into_iter().rev()),
                    Err(error) => self.gaps.push(format!("{}: {error}", path.display())),
                }
                continue;
            }
            let kind = match &path {
                path if *path == directory.join("output.log") => LogKind::Output,
                path if *path == directory.join(CLIENT_LOG) => LogKind::Client,
                path if antithesis::is_output(path) => LogKind::Assertions,
                _ => LogKind::Listed,
            };
            self.files.push(LogFile { instance: instance.clone(), kind, path });
        }
    }
}

impl LogFile {
    /// Whether it is text that this instance wrote.
    pub fn is_of(&self, instance: &NodeId) -> bool {
        self.instance == *instance && matches!(self.kind, LogKind::Output | LogKind::Listed)
    }
}

/// Earlier releases allowed people to replace a host's name in the logs before they shared a trial. Such a trial keeps
/// its verdict if a long log lacks less than a line.
fn has_only_shorter_names(log: &Path, size: u64, recorded: u64) -> bool {
    const LOST_MAX: u64 = 32;
    let lost = recorded - size;
    if lost > LOST_MAX || lost * 100 > size {
        return false;
    }
    let mut last = [0];
    fs::File::open(log).and_then(|file| file.read_exact_at(&mut last, size - 1)).is_ok() && last == *b"\n"
}

fn entries(folder: &Path, directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = folder.join(directory).read_dir()?;
    let mut paths =
        entries.map(|entry| Ok(directory.join(entry?.file_name()))).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}
