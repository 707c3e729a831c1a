//! Lists the logs in a trial's directory.

use crate::files::{CollectedLogs, file, read_json};
use elenchus_core::process::NodeId;
use elenchus_host::logs::CLIENT_LOG;
use elenchus_report::log_lines::LOG_SIZES;
use elenchus_systems::antithesis;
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
    /// How the output of local nodes grew: the time in nanoseconds, the instance, and its size then.
    pub sizes: Vec<(u64, String, u64)>,
}

impl LogFiles {
    pub fn of(folder: &Path, instances: &[NodeId]) -> LogFiles {
        let gaps = match read_json::<CollectedLogs>(&CollectedLogs::path(folder)) {
            Ok(collected) => collected.failures,
            Err(error) => vec![format!("the logs were not collected: {error}")],
        };
        let sizes = fs::read_to_string(folder.join(LOG_SIZES)).unwrap_or_default();
        let sizes = sizes.lines().flat_map(serde_json::from_str).collect();
        let mut logs = LogFiles { instances: instances.to_vec(), files: Vec::new(), gaps, sizes };
        instances.iter().for_each(|instance| logs.add(folder, instance));
        let cut = Vec::from_iter(logs.files.iter().filter_map(|log| logs.lost_bytes(folder, log)));
        logs.gaps.extend(cut);
        logs
    }

    /// Says so if a node's output was cut off after the trial, as by a copy that failed.
    fn lost_bytes(&self, folder: &Path, log: &LogFile) -> Option<String> {
        if log.kind != LogKind::Output {
            return None;
        }
        let (.., seen) = self.sizes.iter().rfind(|(_, instance, _)| instance == log.instance.as_str())?;
        let path = folder.join(&log.path);
        let size = path.metadata().ok()?.len();
        // People replace names and paths before they share a trial. That shortens a log too, but leaves whole lines.
        if size >= *seen || last_byte(&path, size) == Some(b'\n') {
            return None;
        }
        Some(format!("{} has only {size} of its {seen} bytes", log.path.display()))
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

fn last_byte(file: &Path, size: u64) -> Option<u8> {
    let offset = size.checked_sub(1)?;
    let mut byte = [0];
    fs::File::open(file).ok()?.read_exact_at(&mut byte, offset).ok()?;
    Some(byte[0])
}

fn entries(folder: &Path, directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = folder.join(directory).read_dir()?;
    let mut paths =
        entries.map(|entry| Ok(directory.join(entry?.file_name()))).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}
