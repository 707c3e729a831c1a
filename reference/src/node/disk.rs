//! A node's files: the data folder, and the thread that writes and syncs.
//!
//! Commands are executed in order. The thread takes all waiting commands at once: adjacent writes are merged,
//! and all syncs of a file share one fsync (group commit). When a sync is reported, more data than it covers
//! may be durable, which is the same as if the node had crashed a little later.
//!
//! Any error ends the thread, and with it the node. Nothing is tried again: after a failed fsync the kernel
//! may have dropped the pages, and the next fsync would report success (the PostgreSQL fsync errors of 2018).

use crate::protocol::SyncId;
use nix::fcntl::{Flock, FlockArg};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use thiserror::Error;
use tokio::sync::mpsc::UnboundedSender;

/// The lock file of a data folder in use. Names with a leading dot do not belong to the replica.
const LOCK: &str = ".lock";

/// Why the node's files cannot be used.
#[derive(Debug, Error)]
pub enum DiskError {
    /// Another node uses the folder.
    #[error("another node is using the data directory {0}: stop it, or choose another directory")]
    Locked(PathBuf),
    /// A system call failed.
    #[error("cannot {action} {path}: {source}")]
    Io {
        /// The operation.
        action: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// A name that no file of a replica has.
    #[error("unexpected file {path}: a replica's file names must be UTF-8, with no slash and no leading dot")]
    InvalidName {
        /// The path.
        path: PathBuf,
    },
    /// The thread has ended without an error.
    #[error("the node's disk thread exited unexpectedly")]
    ThreadEnded,
}

/// Converts an [`io::Error`] to a [`DiskError::Io`].
fn io_error<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> DiskError + 'a {
    move |source| DiskError::Io { action, path: path.to_owned(), source }
}

/// A data folder, locked against other nodes as long as this value exists.
#[derive(Debug)]
pub struct DataFolder {
    path: PathBuf,
    /// The open folder, to sync its entries.
    directory: File,
    _lock: Flock<File>,
}

impl DataFolder {
    /// Locks the folder, and creates it if it does not exist.
    pub fn open(path: &Path) -> Result<DataFolder, DiskError> {
        std::fs::create_dir_all(path).map_err(io_error("make", path))?;
        let lock = path.join(LOCK);
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(&lock);
        let file = file.map_err(io_error("open", &lock))?;
        let locked =
            Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| match errno {
                nix::errno::Errno::EWOULDBLOCK => DiskError::Locked(path.to_owned()),
                errno => io_error("lock", &lock)(errno.into()),
            })?;
        let directory = File::open(path).map_err(io_error("open", path))?;
        Ok(DataFolder { path: path.to_owned(), directory, _lock: locked })
    }

    /// Names and contents of all files of the replica.
    pub fn read(&self) -> Result<Vec<(String, Vec<u8>)>, DiskError> {
        let mut files = Vec::new();
        for entry in std::fs::read_dir(&self.path).map_err(io_error("list", &self.path))? {
            let path = entry.map_err(io_error("list", &self.path))?.path();
            let name = path.file_name().and_then(|name| name.to_str()).map(str::to_owned);
            let Some(name) = name else { return Err(DiskError::InvalidName { path }) };
            if !name.starts_with('.') {
                let bytes = std::fs::read(&path).map_err(io_error("read", &path))?;
                files.push((name, bytes));
            }
        }
        files.sort();
        Ok(files)
    }

    /// The path of a file.
    fn path_of(&self, name: &str) -> Result<PathBuf, DiskError> {
        let plain = !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0']);
        let path = self.path.join(name);
        if plain { Ok(path) } else { Err(DiskError::InvalidName { path }) }
    }

    fn sync_directory(&self) -> Result<(), DiskError> {
        self.directory.sync_all().map_err(io_error("sync", &self.path))
    }
}

/// A command to the thread. See the outputs of the same names in [`crate::protocol::Output`].
#[derive(Debug)]
pub enum Command {
    /// Write bytes at an offset.
    Write {
        /// File name.
        file: String,
        /// The offset.
        offset: u64,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Truncate to a length.
    Truncate {
        /// File name.
        file: String,
        /// The length.
        length: u64,
    },
    /// Make the file durable, then report.
    Sync {
        /// The number to report.
        id: SyncId,
        /// File name.
        file: String,
    },
    /// Rename a file, durably.
    Rename {
        /// The old name.
        from: String,
        /// The new name.
        to: String,
    },
    /// Remove a file.
    Remove {
        /// File name.
        file: String,
    },
    /// Report when all earlier commands have been executed.
    Barrier(SyncSender<()>),
}

/// A handle of the thread. Dropping it waits until all commands are executed, and unlocks the folder.
#[derive(Debug)]
pub struct Disk {
    commands: Option<Sender<Vec<Command>>>,
    thread: Option<JoinHandle<Result<(), DiskError>>>,
}

impl Disk {
    /// Starts the thread. It reports completed syncs; a closed channel means that the thread has failed.
    pub fn start(folder: DataFolder, reports: UnboundedSender<Vec<SyncId>>) -> io::Result<Disk> {
        let (commands, waiting) = channel();
        let run_worker = move || run_worker(folder, &waiting, &reports);
        let thread = std::thread::Builder::new().name("disk".to_owned()).spawn(run_worker)?;
        Ok(Disk { commands: Some(commands), thread: Some(thread) })
    }

    /// Queues commands. A thread that has failed ignores them.
    pub(crate) fn submit(&self, commands: Vec<Command>) {
        if let Some(sender) = self.commands.as_ref().filter(|_| !commands.is_empty()) {
            let _ = sender.send(commands);
        }
    }

    /// Blocks until all commands so far are executed.
    pub(crate) fn wait_for_all(&mut self) -> Result<(), DiskError> {
        let (done, wait) = sync_channel(1);
        self.submit(vec![Command::Barrier(done)]);
        wait.recv().map_err(|_| self.failure())
    }

    /// The error of the thread, which must have failed.
    pub fn failure(&mut self) -> DiskError {
        self.commands = None;
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(Err(error))) => error,
            _ => DiskError::ThreadEnded,
        }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if self.thread.is_some() {
            // A late error does not matter: data that was not reported as synced is not durable.
            self.failure();
        }
    }
}

/// The thread's main loop, until its handle is dropped or an operation fails.
fn run_worker(
    folder: DataFolder,
    commands: &Receiver<Vec<Command>>,
    reports: &UnboundedSender<Vec<SyncId>>,
) -> Result<(), DiskError> {
    let mut worker = Worker::new(folder);
    while let Ok(first) = commands.recv() {
        for command in first.into_iter().chain(commands.try_iter().flatten()) {
            worker.execute(command)?;
        }
        let synced = worker.finish_batch()?;
        if !synced.is_empty() && reports.send(synced).is_err() {
            return Ok(());
        }
    }
    Ok(())
}

/// Executes commands; the last write and the syncs are deferred to the end of a batch.
struct Worker {
    folder: DataFolder,
    files: BTreeMap<String, File>,
    /// The last write, which the next one may continue.
    last_write: Option<(String, u64, Vec<u8>)>,
    /// Files written since their last sync.
    dirty: BTreeSet<String>,
    /// Files to sync at the end of the batch, and the numbers to report then.
    to_sync: BTreeSet<String>,
    syncs: Vec<SyncId>,
    /// Whether a file was created since the folder was last synced.
    names_changed: bool,
}

impl Worker {
    fn new(folder: DataFolder) -> Worker {
        Worker {
            folder,
            files: BTreeMap::new(),
            last_write: None,
            dirty: BTreeSet::new(),
            to_sync: BTreeSet::new(),
            syncs: Vec::new(),
            names_changed: false,
        }
    }

    fn execute(&mut self, command: Command) -> Result<(), DiskError> {
        match command {
            Command::Write { file, offset, bytes } => self.write(file, offset, bytes),
            Command::Sync { id, file } => {
                self.to_sync.insert(file);
                self.syncs.push(id);
                Ok(())
            }
            Command::Truncate { file, length } => {
                self.flush()?;
                let path = self.folder.path_of(&file)?;
                self.open(&file)?.set_len(length).map_err(io_error("truncate", &path))?;
                self.dirty.insert(file);
                Ok(())
            }
            Command::Rename { from, to } => self.rename(from, to),
            Command::Remove { file } => {
                self.flush()?;
                self.sync_files()?;
                self.dirty.remove(&file);
                self.files.remove(&file);
                let path = self.folder.path_of(&file)?;
                std::fs::remove_file(&path).map_err(io_error("remove", &path))
            }
            Command::Barrier(done) => {
                self.flush()?;
                // The receiver may have been dropped.
                let _ = done.send(());
                Ok(())
            }
        }
    }

    fn write(&mut self, file: String, offset: u64, bytes: Vec<u8>) -> Result<(), DiskError> {
        if let Some((last, start, last_bytes)) = &mut self.last_write
            && *last == file
            && *start + last_bytes.len() as u64 == offset
        {
            last_bytes.extend_from_slice(&bytes);
            return Ok(());
        }
        self.flush()?;
        self.last_write = Some((file, offset, bytes));
        Ok(())
    }

    /// Carries out the deferred write.
    fn flush(&mut self) -> Result<(), DiskError> {
        let Some((file, offset, bytes)) = self.last_write.take() else { return Ok(()) };
        let path = self.folder.path_of(&file)?;
        self.open(&file)?.write_all_at(&bytes, offset).map_err(io_error("write", &path))?;
        self.dirty.insert(file);
        Ok(())
    }

    fn rename(&mut self, from: String, to: String) -> Result<(), DiskError> {
        self.flush()?;
        self.to_sync.insert(from.clone());
        self.sync_files()?;
        let (source, target) = (self.folder.path_of(&from)?, self.folder.path_of(&to)?);
        std::fs::rename(&source, &target).map_err(io_error("rename", &source))?;
        self.files.remove(&to);
        if let Some(handle) = self.files.remove(&from) {
            self.files.insert(to, handle);
        }
        self.folder.sync_directory()
    }

    /// Carries out the deferred write and syncs. Returns the syncs to report.
    fn finish_batch(&mut self) -> Result<Vec<SyncId>, DiskError> {
        self.flush()?;
        self.sync_files()?;
        Ok(std::mem::take(&mut self.syncs))
    }

    fn sync_files(&mut self) -> Result<(), DiskError> {
        for file in std::mem::take(&mut self.to_sync) {
            if self.dirty.remove(&file) {
                let path = self.folder.path_of(&file)?;
                self.open(&file)?.sync_data().map_err(io_error("sync", &path))?;
            }
        }
        if std::mem::take(&mut self.names_changed) {
            self.folder.sync_directory()?;
        }
        Ok(())
    }

    fn open(&mut self, name: &str) -> Result<&File, DiskError> {
        if !self.files.contains_key(name) {
            let path = self.folder.path_of(name)?;
            let is_new = !path.exists();
            let file = OpenOptions::new().write(true).create(true).truncate(false).open(&path);
            self.files.insert(name.to_owned(), file.map_err(io_error("open", &path))?);
            self.names_changed |= is_new;
        }
        Ok(&self.files[name])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::TempDir;

    fn write(file: &str, offset: u64, bytes: &[u8]) -> Command {
        Command::Write { file: file.into(), offset, bytes: bytes.to_vec() }
    }

    fn sync(id: u64, file: &str) -> Command {
        Command::Sync { id: SyncId(id), file: file.into() }
    }

    /// Executes the commands as one batch and returns the files.
    fn after(scratch: &TempDir, commands: Vec<Command>) -> Result<Vec<(String, Vec<u8>)>, DiskError> {
        let mut worker = Worker::new(DataFolder::open(scratch.path())?);
        for command in commands {
            worker.execute(command)?;
        }
        worker.finish_batch()?;
        assert!(worker.dirty.iter().all(|name| worker.files.contains_key(name)));
        worker.folder.read()
    }

    fn file(name: &str, bytes: &[u8]) -> (String, Vec<u8>) {
        (name.into(), bytes.to_vec())
    }

    #[test]
    fn commands_are_executed_in_order() {
        let scratch = TempDir::new().unwrap();
        let commands = vec![
            write("log", 0, b"abc"),
            write("log", 3, b"def"),
            sync(1, "log"),
            write("log", 6, b"ghi"),
            Command::Truncate { file: "log".into(), length: 7 },
            write("log", 7, b"!"),
            write("log", 1, b"B"),
            write("other", 2, b"x"),
            write("gone", 0, b"y"),
            Command::Remove { file: "gone".into() },
            write("log", 8, b"?"),
        ];
        let files = after(&scratch, commands).unwrap();
        assert_eq!(files, [file("log", b"aBcdefg!?"), file("other", b"\0\0x")]);
    }

    #[test]
    fn a_renamed_file_is_written_under_its_new_name() {
        let scratch = TempDir::new().unwrap();
        let commands = vec![
            write("log", 0, b"old and long"),
            write("log.new", 0, b"new"),
            Command::Rename { from: "log.new".into(), to: "log".into() },
            write("log", 3, b"er"),
            write("log.new", 0, b"next"),
        ];
        assert_eq!(after(&scratch, commands).unwrap(), [file("log", b"newer"), file("log.new", b"next")]);
    }

    #[test]
    fn a_second_node_cannot_use_the_folder() {
        let scratch = TempDir::new().unwrap();
        let first = DataFolder::open(scratch.path()).unwrap();
        assert!(matches!(DataFolder::open(scratch.path()), Err(DiskError::Locked(_))));
        drop(first);
        assert!(DataFolder::open(scratch.path()).is_ok());
    }

    #[test]
    fn names_outside_of_the_folder_are_rejected() {
        for name in ["../x", "/etc/x", "", ".", "..", ".lock", "a/b", "a\0b"] {
            let scratch = TempDir::new().unwrap();
            let result = after(&scratch, vec![write(name, 0, b"x")]);
            assert!(matches!(result, Err(DiskError::InvalidName { .. })), "{name:?}: {result:?}");
        }
    }

    #[test]
    fn a_subfolder_in_the_data_folder_is_an_error() {
        let scratch = TempDir::new().unwrap();
        std::fs::create_dir_all(scratch.path().join("folder")).unwrap();
        let folder = DataFolder::open(scratch.path()).unwrap();
        assert!(matches!(folder.read(), Err(DiskError::Io { action: "read", .. })));
    }

    #[test]
    fn the_thread_reports_syncs_in_order_and_errors_once() {
        let scratch = TempDir::new().unwrap();
        let (reports, mut reports_received) = tokio::sync::mpsc::unbounded_channel();
        let mut disk = Disk::start(DataFolder::open(scratch.path()).unwrap(), reports).unwrap();
        let mut synced = Vec::new();
        for id in 1..=50 {
            disk.submit(vec![write("log", id - 1, b"x"), sync(id, "log")]);
        }
        while synced.len() < 50 {
            synced.extend(
                reports_received.blocking_recv().expect("it has not failed").into_iter().map(|SyncId(id)| id),
            );
        }
        assert_eq!(synced, (1..=50).collect::<Vec<_>>());

        disk.wait_for_all().unwrap();
        disk.submit(vec![Command::Remove { file: "never there".into() }, sync(51, "log")]);
        assert!(reports_received.blocking_recv().is_none(), "nothing is reported after an error");
        assert!(matches!(disk.wait_for_all(), Err(DiskError::Io { action: "remove", .. })));
    }

    #[test]
    fn dropping_the_disk_unlocks_the_folder() {
        let scratch = TempDir::new().unwrap();
        let (reports, _said) = tokio::sync::mpsc::unbounded_channel();
        let disk = Disk::start(DataFolder::open(scratch.path()).unwrap(), reports).unwrap();
        disk.submit(vec![write("log", 0, b"kept")]);
        drop(disk);
        let folder = DataFolder::open(scratch.path()).unwrap();
        assert_eq!(folder.read().unwrap(), [file("log", b"kept")]);
    }
}
