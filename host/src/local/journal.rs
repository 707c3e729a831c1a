//! `journal.jsonl` in the directory of a trial: what must be undone if all processes of the trial were killed
//! at once.
//!
//! A trial cleans up after itself in every case but one: `kill -9` of all its processes at the same time. So
//! each process is entered in the journal before it does anything, and `elenchus heal` ends those that are
//! left. A pid counts only with the start time, the boot and the pid namespace in which it was written, so
//! that no other process is ever killed. All processes of a node also inherit a token that no other trial has
//! ([`Journal::token`]): it identifies daemons that have left their process group and session.

use super::processes::{self, Identity, Process};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The name of the journal in the directory of a trial.
pub const FILE: &str = "journal.jsonl";
/// The environment variable that contains the token of the trial.
pub const VARIABLE: &str = "ELENCHUS_TRIAL";
const VERSION: u32 = 1;

/// The role of a process in its trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The command that the user started.
    Outer,
    /// The process that starts and ends the others.
    Supervisor,
    /// The process that runs clients and nemeses.
    Controller,
    /// A node's process.
    Node,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    /// The first line.
    Trial { version: u32, boot: String, pids: String, token: String },
    /// A process, as the outer process sees pids.
    Process { role: Role, identity: Identity },
    /// Everything was undone.
    Done {},
}

/// The open journal of a running trial. Each line is a single `write`, so several processes may append.
#[derive(Debug)]
pub struct Journal {
    file: File,
    token: String,
}

impl Journal {
    /// Begins the journal of the trial in `folder`, and enters this process.
    pub fn create(folder: &Path) -> io::Result<Journal> {
        let file = OpenOptions::new().append(true).create_new(true).open(folder.join(FILE))?;
        let token = format!("{:016x}{:016x}", RandomState::new().hash_one(1), RandomState::new().hash_one(2));
        let journal = Journal { file, token: token.clone() };
        journal.append(&Line::Trial {
            version: VERSION,
            boot: processes::boot_id()?,
            pids: processes::pid_namespace()?,
            token,
        })?;
        journal.enter_pid(Role::Outer, std::process::id() as i32)?;
        Ok(journal)
    }

    /// A string that is in the environment of all nodes of this trial, and of no other process.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Its file.
    pub(super) fn file(&self) -> &File {
        &self.file
    }

    /// Enters the process with this pid.
    pub(crate) fn enter_pid(&self, role: Role, pid: i32) -> io::Result<()> {
        let process = Process::find(pid).ok_or_else(|| io::Error::other(format!("process {pid} is gone")))?;
        self.enter(role, process.identity)
    }

    /// Enters a process.
    pub fn enter(&self, role: Role, identity: Identity) -> io::Result<()> {
        self.append(&Line::Process { role, identity })
    }

    /// Records that everything was undone.
    pub fn done(&self) -> io::Result<()> {
        self.append(&Line::Done {})
    }

    fn append(&self, line: &Line) -> io::Result<()> {
        (&self.file).write_all(&super::protocol::encode(line))
    }
}

/// What [`heal`] found in a trial's directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Healed {
    /// Nothing to do: the trial had cleaned up, or was healed before.
    Already,
    /// The trial still runs, under this process: nothing was changed.
    Running {
        /// The command that the user started.
        pid: i32,
    },
    /// These processes were left, if any, and were ended.
    Now {
        /// Their pids.
        killed: Vec<i32>,
    },
}

/// Why a trial's directory could not be healed.
#[derive(Debug, thiserror::Error)]
pub enum HealError {
    /// The journal cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// The journal.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// The file is no valid journal.
    #[error("{}:{line}: this version cannot read the journal: {why}", path.display())]
    Unreadable {
        /// The journal.
        path: PathBuf,
        /// The number of the line, from 1.
        line: usize,
        /// The error.
        why: String,
    },
    /// These processes do not end.
    #[error("{}: processes {left:?} did not exit", path.display())]
    Left {
        /// The journal.
        path: PathBuf,
        /// Their pids.
        left: Vec<i32>,
    },
}

/// Ends what is left of the trial in `folder`, unless the command that runs it still exists. Idempotent.
pub fn heal(folder: &Path) -> Result<Healed, HealError> {
    let path = folder.join(FILE);
    let io = |source| HealError::Io { path: path.clone(), source };
    let text = fs::read_to_string(&path).map_err(io)?;
    let lines = read(&path, &text)?;
    if lines.contains(&Line::Done {}) || lines.is_empty() {
        return Ok(Healed::Already);
    }
    let here = (processes::boot_id().map_err(io)?, processes::pid_namespace().map_err(io)?);
    let mut killed = BTreeSet::new();
    if let Some(Line::Trial { boot, pids, token, .. }) = lines.first()
        && here == (boot.clone(), pids.clone())
    {
        let entered = |wanted: fn(Role) -> bool| -> Vec<Identity> {
            let lines = lines.iter().filter_map(|line| match line {
                Line::Process { role, identity } if wanted(*role) => Some(*identity),
                _ => None,
            });
            lines.filter(|identity| identity.is_alive()).collect()
        };
        if let Some(outer) = entered(|role| role == Role::Outer).first() {
            return Ok(Healed::Running { pid: outer.pid });
        }
        let assignment = format!("{VARIABLE}={token}");
        let left = || -> Vec<Identity> {
            let marked =
                Process::all().into_iter().filter(|p| !p.is_zombie && p.has_environment(&assignment));
            let mut left = entered(|role| role != Role::Outer);
            left.extend(marked.map(|p| p.identity));
            left
        };
        end(left, &mut killed).map_err(|left| HealError::Left { path: path.clone(), left })?;
        super::resources::sweep(token).map_err(io)?;
    }
    let file = OpenOptions::new().append(true).open(&path).map_err(io)?;
    // The last line may be incomplete: it must not be joined with the new one.
    let whole = text.rfind('\n').map_or(0, |end| end + 1);
    file.set_len(whole as u64).map_err(io)?;
    Journal { file, token: String::new() }.done().map_err(io)?;
    Ok(Healed::Now { killed: killed.into_iter().collect() })
}

fn read(path: &Path, text: &str) -> Result<Vec<Line>, HealError> {
    let unreadable = |line, why| HealError::Unreadable { path: path.to_owned(), line, why };
    let last = text.lines().count();
    let mut lines = vec![];
    for (number, line) in text.lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        match serde_json::from_slice(line.as_bytes()) {
            Ok(line) => lines.push(line),
            // The writer was killed while it wrote this line, before it did what the line announces.
            Err(_) if number + 1 == last && !text.ends_with('\n') => {}
            Err(error) => return Err(unreadable(number + 1, error.to_string())),
        }
    }
    match lines.first() {
        None | Some(Line::Trial { version: VERSION, .. }) => Ok(lines),
        Some(Line::Trial { version, .. }) => Err(unreadable(1, format!("version {version}"))),
        Some(_) => Err(unreadable(1, "the first line does not describe a trial".into())),
    }
}

/// Kills the processes that `left` returns until there are none.
fn end(left: impl Fn() -> Vec<Identity>, killed: &mut BTreeSet<i32>) -> Result<(), Vec<i32>> {
    let deadline = Instant::now() + Duration::from_secs(5);
    loop {
        let found = left();
        if found.is_empty() {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(found.iter().map(|identity| identity.pid).collect());
        }
        for identity in found {
            identity.kill();
            killed.insert(identity.pid);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}
