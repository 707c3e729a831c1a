//! The files that all stages share: the directory of a trial, `store/<name>/<UTC time>/[<seed>/]`, and what is in it.
//!
//! `store/current` and `store/latest` point at the trial that began last, or at the first finding of a hunt or a
//! campaign. They are set when it begins, so
//! that a trial that was killed can be found too. Every stage reads only its trial's folder, so that a folder
//! can be moved and judged again.
//!
//! [`write_whole`] and [`write_json`] remove the known secrets. `src/output_rules.rs` lists who may write in another way.

pub(crate) mod commands;
#[cfg(test)]
pub(crate) mod generated;
pub(crate) mod lock;
pub(crate) mod logs;
pub(crate) mod open_files;
pub(crate) mod output;
pub(crate) mod programs;
pub(crate) mod redaction;
pub(crate) mod text_file;
pub(crate) mod traces;
pub mod utc;

pub use elenchus_core::store::file;

use elenchus_core::format::{Format, Recording};
use elenchus_core::store::history_file::{self, HistoryError};
use elenchus_secrets::{self as secrets, Syntax};
use elenchus_systems::sql::ServerInfo;
use nix::fcntl::OFlag;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// How a trial ran: `trial.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrialRecord {
    /// The version of this format.
    pub version: u32,
    /// How the nodes were isolated: `namespaces`, `proxy`, `none`.
    pub isolation: String,
    /// Why the nodes were isolated in this way.
    pub isolation_why: String,
    /// Whether the cluster was empty when the trial began; absent if this was not examined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wiped: Option<bool>,
    /// The prefix of all keys of the trial. It is new in each trial, so that data of earlier trials is not
    /// read.
    #[serde(default)]
    pub prefix: String,
    /// Faults that were not requested by name and that some host does not support, each with the host and the
    /// reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The assumptions of the system.
    pub assumptions: Vec<String>,
    /// When it began (UTC).
    pub began: String,
    /// When it ended (UTC).
    #[serde(default)]
    pub ended: Option<String>,
    /// `running`, `completed`, `interrupted` or `broken`; `running` in a finished folder means that the
    /// controller was killed.
    pub end: TrialEnd,
    /// The reason, if it did not complete.
    #[serde(default)]
    pub why: Option<String>,
    /// What the server's version command printed, if the campaign has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_version: Option<String>,
    /// The parts of the campaign that a running cluster does not allow, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_run: Vec<String>,
    /// The safety settings that differ from the server's defaults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<String>,
    /// The program's version.
    pub program: String,
}

/// How a trial ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TrialEnd {
    /// It runs, or its controller was killed.
    Running,
    /// It ran to its planned end.
    Completed,
    /// The user interrupted it.
    Interrupted,
    /// The trial itself failed.
    Broken,
}

/// What the servers of a SQL database reported: `sql-servers.json`.
#[derive(Serialize, Deserialize)]
pub(crate) struct SqlServers {
    version: u32,
    pub servers: Vec<ServerInfo>,
}

impl SqlServers {
    pub fn new(servers: Vec<ServerInfo>) -> SqlServers {
        SqlServers { version: 1, servers }
    }
}

/// Written when the nodes' logs have been collected: `logs.json`. Without it they may be incomplete.
#[derive(Serialize, Deserialize)]
pub(crate) struct CollectedLogs {
    version: u32,
    /// A line for each log that is missing or incomplete.
    pub failures: Vec<String>,
    /// The bytes of each log, by its path in the trial's directory. Earlier releases did not record them.
    #[serde(default)]
    pub sizes: BTreeMap<String, u64>,
}

impl CollectedLogs {
    pub fn path(folder: &Path) -> PathBuf {
        folder.join("logs.json")
    }

    pub fn write(folder: &Path, failures: Vec<String>) {
        let collected = CollectedLogs { version: 1, failures, sizes: CollectedLogs::sizes(folder) };
        // If it cannot be written, log patterns are `unknown`; nothing else needs it.
        let _ = write_json(&CollectedLogs::path(folder), &collected);
    }

    fn sizes(folder: &Path) -> BTreeMap<String, u64> {
        let mut sizes = BTreeMap::new();
        let mut pending = vec![PathBuf::from(file::LOGS)];
        while let Some(directory) = pending.pop() {
            for entry in folder.join(&directory).read_dir().into_iter().flatten().flatten() {
                let path = directory.join(entry.file_name());
                let Ok(data) = entry.metadata() else { continue };
                if data.is_dir() {
                    pending.push(path);
                } else if data.is_file() && !logs::is_compressed(&entry.path()) {
                    // Redaction changes the size of a compressed log, whose own format shows a loss.
                    sizes.extend(path.to_str().map(|path| (path.to_owned(), data.len())));
                }
            }
        }
        // A name that loses a secret in this file could not be found again.
        sizes.retain(|path, _| secrets::known().hide_everywhere(path) == *path);
        sizes
    }
}

/// The states that a trial reached: `states.json` in its folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The abstract states, hashed, in ascending order.
    pub states: Vec<u64>,
}

/// The folder of all trials.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

impl Store {
    /// The store at this path; nothing is created yet.
    pub fn at(root: impl Into<PathBuf>) -> Store {
        Store { root: root.into() }
    }

    /// The path.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The directory of a campaign's trials, named in ASCII and without spaces. The path ends up in the
    /// nodes' shell commands and configuration files; ZooKeeper, for one, misreads other letters there.
    pub(crate) fn campaign_directory(&self, name: &str) -> PathBuf {
        let mut plain = String::new();
        for original in name.chars() {
            let ascii = deunicode::deunicode_char(original);
            let is_kept = |c: &char| c.is_ascii_alphanumeric() || original.is_ascii() && "-_.".contains(*c);
            let kept: String = ascii.unwrap_or_default().chars().filter(is_kept).collect();
            plain.push_str(if kept.is_empty() { "-" } else { &kept });
        }
        plain.truncate(200);
        self.root.join(plain)
    }

    /// Creates the folder of a trial; `time` is [`crate::files::utc::basic`], `member` is its seed if there
    /// are several trials.
    pub fn create(&self, name: &str, time: &str, member: Option<u64>) -> io::Result<PathBuf> {
        let folder = self.create_unlinked(name, time, member)?;
        link_latest(&self.root, &folder)?;
        Ok(folder)
    }

    /// The same, but `latest` stays as it is.
    pub(crate) fn create_unlinked(&self, name: &str, time: &str, member: Option<u64>) -> io::Result<PathBuf> {
        let campaign = self.campaign_directory(name);
        elenchus_host::directory::create_closed(&campaign)?;
        let mut folder = campaign.join(time);
        if let Some(seed) = member {
            folder.push(seed.to_string());
        }
        fs::create_dir_all(&folder)?;
        folder.canonicalize()
    }

    /// Every trial's folder, oldest first: a folder with a plan, a history or a journal.
    pub fn trials(&self) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for name in folders(&self.root)? {
            for time in folders(&name)? {
                if is_trial(&time) {
                    found.push(time);
                } else {
                    found.extend(folders(&time)?.into_iter().filter(|member| is_trial(member)));
                }
            }
        }
        found.sort();
        Ok(found)
    }
}

/// Creates the directory of a trial that belongs to no store, inside a temporary one that other users cannot enter.
pub(crate) fn temporary_trial(prefix: &str) -> io::Result<(tempfile::TempDir, PathBuf)> {
    let temporary = tempfile::TempDir::with_prefix(prefix)?;
    elenchus_host::directory::create_closed(temporary.path())?;
    let trial = temporary.path().join("trial");
    fs::create_dir(&trial)?;
    Ok((temporary, trial))
}

/// Points the links `current` and `latest` in a directory at a trial. Each is replaced in one step, so that it
/// exists at every moment. A user's own file or link of that name stays.
pub(crate) fn link_latest(directory: &Path, folder: &Path) -> io::Result<()> {
    let root = directory.canonicalize()?;
    let target = folder.strip_prefix(&root).unwrap_or(folder);
    ["current", "latest"].into_iter().try_for_each(|name| {
        let link = root.join(name);
        // Ours leads to a trial, or did until that was removed.
        let is_ours = link.symlink_metadata().is_err()
            || link.is_symlink() && (is_trial(&link) || link.read_link().is_ok_and(|it| is_trial_path(&it)));
        if !is_ours {
            message!("elenchus: {} is not a link to a trial, and was not changed", link.display());
            return Ok(());
        }
        let fresh = root.join(format!(".{name}.{}", std::process::id()));
        let _ = fs::remove_file(&fresh);
        std::os::unix::fs::symlink(target, &fresh)?;
        fs::rename(&fresh, link)
    })
}

/// Whether a path contains a time in the form of [`utc::basic`], or the directory of a hunt or a campaign.
fn is_trial_path(path: &Path) -> bool {
    let shape = path.to_string_lossy().replace(|c: char| c.is_ascii_digit(), "0");
    ["00000000T000000.000Z", "/hunt-0", "/campaign-0"].iter().any(|part| shape.contains(part))
}

/// Whether a folder is that of a trial.
pub fn is_trial(folder: &Path) -> bool {
    [file::PLAN, file::HISTORY, file::JOURNAL].iter().any(|name| folder.join(name).is_file())
}

/// Reads the `history.jsonl` of a trial.
pub(crate) fn read_history(path: &Path) -> Result<Recording, HistoryError> {
    Ok(history_file::read_packed(&mut fs::File::open(path)?, Some(Format::Jsonl))?.1)
}

/// Opening a FIFO would wait for a writer, and a link may lead out of the store.
pub(crate) const OPEN_FLAGS: OFlag = OFlag::O_NONBLOCK.union(OFlag::O_NOFOLLOW);

/// Opens a file of a store that may be damaged. It must be a regular file, and not a link to one.
pub(crate) fn open_regular(path: &Path) -> io::Result<fs::File> {
    regular(fs::File::options().read(true).custom_flags(OPEN_FLAGS.bits()).open(path)?)
}

/// The file, if it is a regular one.
pub(crate) fn regular(file: fs::File) -> io::Result<fs::File> {
    if file.metadata()?.is_file() { Ok(file) } else { Err(io::Error::other("not a regular file")) }
}

/// The content of a file that [`open_regular`] accepts, unless it is longer than `bytes_max`.
pub(crate) fn read_limited(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let file = open_regular(path)?;
    let length = file.metadata()?.len();
    if length > bytes_max {
        return Err(io::Error::other(format!("it is larger than {} MiB", bytes_max >> 20)));
    }
    let mut bytes = Vec::with_capacity(length as usize);
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The file in which the checker process tells the controller of a violation. It exists only while the trial runs.
pub(crate) const EARLY_VIOLATION: &str = ".early-violation";

/// Where a doubtful trial's first run is kept while the trial runs again.
pub(crate) fn first_run(trial: &Path) -> PathBuf {
    trial.with_added_extension("unconfirmed")
}

/// Writes a file as [`write_verbatim`] does, but without the known secrets. Its name says what syntax it has.
pub(crate) fn write_whole(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let text = String::from_utf8_lossy(bytes);
    write_verbatim(path, secrets::hide_as(Syntax::of_file(path), &text).as_bytes())
}

/// Replaces a file in one step: readers see the old content or the new one, never a part.
pub fn write_verbatim(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_verbatim_with(path, &mut |file| file.write_all(bytes))
}

/// The same for content that need not fit into memory.
pub(crate) fn write_verbatim_with(
    path: &Path,
    write: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    let fresh = path.with_file_name(name);
    // In a downloaded store, this name may be a link to any other file.
    let _ = fs::remove_file(&fresh);
    let mut file = io::BufWriter::new(fs::File::create(&fresh)?);
    write(&mut file)?;
    file.flush()?;
    fs::rename(&fresh, path)
}

/// The name of the file that an interrupted [`write_whole`] was about to replace, or else the name itself.
pub(crate) fn finished_name(name: &str) -> &str {
    let stem = name.strip_suffix(".new");
    stem.map_or(name, |stem| stem.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches('.'))
}

/// A file that is missing, or does not say what it should.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A file is missing or unreadable.
    #[error("cannot read {}: {error}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        error: std::io::Error,
    },
    /// A file does not say what it should.
    #[error("{}: {what}", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// Where and what.
        what: String,
    },
}

/// Reads a JSON file of a trial's directory.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, ReadError> {
    let text = text_file::read(path).map_err(|error| ReadError::Read { path: path.into(), error })?;
    serde_json::from_slice(text.as_bytes())
        .map_err(|e| ReadError::Format { path: path.into(), what: e.to_string() })
}

/// Writes a value as indented JSON, without the known secrets.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_string_pretty(value)? + "\n";
    write_verbatim(path, secrets::hide_as(Syntax::Json, &text).as_bytes())
}

/// Writes a value as indented JSON.
pub fn write_verbatim_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    write_verbatim(path, (serde_json::to_string_pretty(value)? + "\n").as_bytes())
}

/// Appends a value to a file as one line of JSON, without the known secrets.
pub(crate) fn append_json(mut file: &fs::File, value: &impl Serialize) -> io::Result<()> {
    let line = serde_json::to_string(value)? + "\n";
    file.write_all(secrets::hide_as(Syntax::Json, &line).as_bytes())
}

/// The folders in a folder, sorted, links left out; none if there is no such folder.
pub(crate) fn folders(path: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(e),
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}
