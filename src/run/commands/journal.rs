//! `undo.jsonl`: the commands that undo a trial's faults, for `elenchus heal`.
//!
//! An entry is on disk before its fault's command runs, and is closed after it has succeeded. Whoever
//! uses the journal holds a lock on the file, so nobody undoes the faults of a running trial.

use super::Place;
use elenchus_core::host::Host;
use elenchus_core::outcome::Cause;
use elenchus_core::quantity::Span;
use elenchus_host::docker::{Engine, NOT_RUNNING, Project};
use elenchus_secrets::{self as secrets, Missing};
use elenchus_systems::described::command::Invocation;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FILE: &str = "undo.jsonl";
const VERSION: u32 = 1;

/// A command that undoes a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Undo {
    /// What it does, such as `start n1`. This identifies the entry.
    pub description: String,
    pub command: Invocation,
    pub directory: PathBuf,
    pub limit: Span,
    pub place: Place,
}

impl Undo {
    /// The removal of a Compose project.
    pub fn of_project(project: &Project) -> Undo {
        Undo {
            description: format!("remove the containers, networks and volumes of {}", project.name),
            command: Invocation::default(),
            directory: PathBuf::new(),
            limit: Span(Duration::ZERO),
            place: Place::Project { host: project.engine.host.clone(), name: project.name.clone() },
        }
    }

    /// The same with a `change` to the JSON of its command.
    fn changed(&self, change: fn(&mut Value)) -> Result<Undo, Cause> {
        let mut command = json!(self.command);
        change(&mut command);
        let command = serde_json::from_value(command).map_err(|error| error.to_string())?;
        Ok(Undo { command, ..self.clone() })
    }

    async fn run(&self, host: &dyn Host) -> Result<(), Cause> {
        if let Place::Project { host, name } = &self.place {
            return Project { engine: Engine::connect(host.clone()).await?, name: name.clone() }
                .remove()
                .await;
        }
        match self.command.run(host, &self.directory, self.limit.0).await {
            // The container is removed next.
            Err(why) if why.0 == NOT_RUNNING && self.place.has_lost_its_cluster() => Ok(()),
            ran => ran.map(drop),
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    Version(u32),
    Pending(Undo),
    Done(String),
}

/// The journal of one trial. Its first entry creates the file.
pub(crate) struct UndoJournal {
    path: PathBuf,
    file: RefCell<Option<Flock<File>>>,
    /// The oldest first.
    pending: RefCell<Vec<Undo>>,
}

/// What a trial has left to undo.
pub(crate) enum Outstanding {
    Nothing,
    /// The trial is still running, or another process is healing it.
    InUse,
    Commands(UndoJournal),
}

impl UndoJournal {
    /// The empty journal of the trial in this directory.
    pub fn new(directory: &Path) -> UndoJournal {
        UndoJournal {
            path: UndoJournal::path(directory),
            file: RefCell::default(),
            pending: RefCell::default(),
        }
    }

    /// The journal's file in a trial's directory.
    pub fn path(directory: &Path) -> PathBuf {
        directory.join(FILE)
    }

    /// Reads the journal of the trial in this directory, and locks it.
    pub fn outstanding(directory: &Path) -> Result<Outstanding, String> {
        let journal = UndoJournal::new(directory);
        let path = journal.path.display().to_string();
        let failed = |error: io::Error| format!("{path}: {error}");
        let file = match File::open(&journal.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Outstanding::Nothing),
            opened => opened.map_err(failed)?,
        };
        // An exclusive lock on NFS needs a file that is open for writing; a store may be read-only.
        let file = OpenOptions::new().read(true).append(true).open(&journal.path).unwrap_or(file);
        let mut file = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Err((_, Errno::EWOULDBLOCK)) => return Ok(Outstanding::InUse),
            locked => locked.map_err(|(_, errno)| failed(errno.into()))?,
        };
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(failed)?;
        // A torn last line was never synced, so the command that it announces did not run.
        let whole = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        for (number, line) in (1..).zip(bytes[..whole].split_inclusive(|byte| *byte == b'\n')) {
            match serde_json::from_slice(line).map_err(|error| format!("{path}:{number}: {error}"))? {
                Line::Version(VERSION) => {}
                Line::Version(other) => return Err(format!("{path}: version {other} is not supported")),
                Line::Pending(undo) => journal.pending.borrow_mut().push(undo),
                Line::Done(description) => journal.forget(&description),
            }
        }
        if journal.is_empty() {
            return Ok(Outstanding::Nothing);
        }
        if file.metadata().map_err(failed)?.uid() != nix::unistd::geteuid().as_raw() {
            return Err(format!("{path} contains another user's commands: run `elenchus heal` as that user"));
        }
        file.set_len(whole as u64).map_err(failed)?;
        journal.file.replace(Some(file));
        Ok(Outstanding::Commands(journal))
    }

    /// Adds an entry, unless one with its description is pending. After an error the fault must not be
    /// injected.
    pub fn record(&self, undo: Undo) -> Result<(), Cause> {
        if !self.is_pending(&undo.description) {
            self.append(&Line::Pending(undo.changed(secrets::withhold)?))?;
            self.pending.borrow_mut().push(undo);
        }
        Ok(())
    }

    /// Closes an entry whose command has succeeded.
    pub fn close(&self, description: &str) -> Result<(), Cause> {
        self.forget(description);
        self.append(&Line::Done(description.to_owned()))
    }

    pub fn is_pending(&self, description: &str) -> bool {
        self.pending.borrow().iter().any(|undo| undo.description == description)
    }

    pub fn is_empty(&self) -> bool {
        self.pending.borrow().is_empty()
    }

    /// Runs the command of this entry and closes it, unless it has failed and may succeed later. Does nothing
    /// if it is not pending.
    pub async fn undo(&self, description: &str) -> Result<(), Cause> {
        let undo = self.pending.borrow().iter().find(|undo| undo.description == description).cloned();
        let Some(undo) = undo else { return Ok(()) };
        let undo = undo.changed(secrets::restore)?;
        Missing::check(&json!(undo.command).to_string())
            .map_err(|missing| format!("{description}: {missing}"))?;
        let host = undo.place.reach(undo.limit.0).await.map_err(|why| format!("{description}: {why}"))?;
        let ran = undo.run(&*host).await;
        if ran.is_ok() || undo.place.has_lost_its_cluster() {
            self.close(description)?;
        }
        ran.map_err(|why| format!("{description}: {why}").into())
    }

    /// Runs all pending commands, the newest first. Returns the description of each that succeeded, and
    /// the error of each other one.
    pub async fn undo_all(&self) -> Vec<Result<String, Cause>> {
        let pending = self.pending.borrow().clone();
        let mut results = Vec::new();
        for Undo { description, .. } in pending.into_iter().rev() {
            results.push(self.undo(&description).await.map(|()| description));
        }
        results
    }

    fn forget(&self, description: &str) {
        self.pending.borrow_mut().retain(|undo| undo.description != description);
    }

    fn append(&self, line: &Line) -> Result<(), Cause> {
        let append = || {
            let mut file = self.file.borrow_mut();
            match &*file {
                Some(file) => write(file, line),
                None => write(file.insert(self.create()?), line),
            }
        };
        append().map_err(|error| format!("{}: {error}", self.path.display()).into())
    }

    fn create(&self) -> io::Result<Flock<File>> {
        let file = OpenOptions::new().append(true).create(true).open(&self.path)?;
        let file = Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno)?;
        write(&file, &Line::Version(VERSION))?;
        if let Some(directory) = self.path.parent() {
            File::open(directory)?.sync_all()?;
        }
        Ok(file)
    }
}

/// Appends a whole line or nothing: after a full disk, the next line must not continue a part of this one.
fn write(mut file: &File, line: &Line) -> io::Result<()> {
    let mut bytes = serde_json::to_vec(line)?;
    bytes.push(b'\n');
    let length = file.metadata()?.len();
    file.write_all(&bytes).and_then(|()| file.sync_data()).inspect_err(|_| drop(file.set_len(length)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn undo(directory: &Path, name: &str, script: &str) -> Undo {
        Undo {
            description: name.into(),
            command: serde_json::from_value(serde_json::json!({ "argv": ["sh", "-c", script] })).unwrap(),
            directory: directory.into(),
            limit: Span(Duration::from_secs(600)),
            place: Place::ThisMachine,
        }
    }

    fn heal(directory: &Path) -> Vec<Result<String, Cause>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        match UndoJournal::outstanding(directory).unwrap() {
            Outstanding::Commands(journal) => runtime.block_on(journal.undo_all()),
            Outstanding::Nothing => Vec::new(),
            Outstanding::InUse => vec![Err("in use".into())],
        }
    }

    #[test]
    fn pending_commands_run_in_reverse_order_until_they_succeed() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path();
        assert_eq!(heal(directory), []);
        let journal = UndoJournal::new(directory);
        for (name, script) in [("a", "true"), ("b", "false"), ("c", "echo no; test -e fixed"), ("a", "false")]
        {
            journal.record(undo(directory, name, script)).unwrap();
        }
        journal.close("b").unwrap();
        assert_eq!(heal(directory), [Err("in use".into())]);
        drop(journal);
        let mut file = OpenOptions::new().append(true).open(directory.join(FILE)).unwrap();
        file.write_all(b"{\"pending\":{\"descr").unwrap();
        assert_eq!(heal(directory), [Err("c: exit status: 1: no".into()), Ok("a".into())]);
        std::fs::write(directory.join("fixed"), "").unwrap();
        assert_eq!(heal(directory), [Ok("c".into())]);
        assert_eq!(heal(directory), []);
    }

    #[test]
    fn a_damaged_line_is_an_error_with_its_number() {
        let temporary = tempfile::tempdir().unwrap();
        std::fs::write(temporary.path().join(FILE), "{\"version\":1}\nnonsense\n").unwrap();
        let error = UndoJournal::outstanding(temporary.path()).err().unwrap();
        assert!(error.contains("undo.jsonl:2: "), "{error}");
    }
}
