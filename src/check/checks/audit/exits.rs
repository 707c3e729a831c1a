//! The processes that ended by themselves, according to the history.

use super::dependencies::Outage;
use super::scan::LINE_CHARS_MAX;
use crate::check::outline::Outline;
use crate::files::logs::Escapes;
use crate::run::live::{LOG_BYTES_FIELD, UPTIME_FIELD};
use elenchus_core::fault_log::Noted;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_report::escape::shorten;
use serde_json::Value;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

/// How much of a process's last output is examined.
const TAIL_BYTES: u64 = 64 << 10;
const TAIL_LINES: usize = 200;

pub(super) struct Exit {
    pub instance: NodeId,
    pub status: Status,
    pub time: Time,
    /// When its process started; 0 if that is not known.
    pub started: Time,
    /// The size of the instance's output at that moment.
    pub log_bytes: Option<u64>,
    /// Its last few lines. Nothing else is read of a Compose service that is no node.
    pub last_lines: Vec<String>,
    pub during_startup: bool,
    pub during_shutdown: bool,
    pub was_restarted: bool,
    /// Whether the audit had started the instance again.
    pub follows_final_restart: bool,
    /// `was killed by signal 11`
    pub how: String,
    /// The kinds of fault that were active on it.
    pub faults: Vec<String>,
    pub outage: Option<Outage>,
}

impl Exit {
    /// `figures` are what the checker `crashes` has worked out about each.
    pub fn all(outline: &Outline, figures: &[Value]) -> Vec<Exit> {
        let exits = outline.noted(NoteKind::Exit).zip(figures);
        exits.map(|(note, figure)| Exit::of(note, figure, outline)).collect()
    }

    /// Whether it only shows a bug if its output does. Servers end a requested shutdown with all kinds of codes.
    pub fn may_be_clean(&self) -> bool {
        self.during_shutdown && matches!(self.status, Status::Code(_))
    }

    fn of(note: &Noted, figure: &Value, outline: &Outline) -> Exit {
        let mut restarts = outline.noted(NoteKind::FinalRestart).filter(|it| it.index < note.index);
        let number = |field| note.field(field)?.parse::<u64>().ok();
        let how = note.field("status").unwrap_or_default();
        let uptime_ns = number(UPTIME_FIELD).unwrap_or(u64::MAX).saturating_mul(1_000_000);
        Exit {
            instance: NodeId::new(note.field("node").unwrap_or("a node")),
            status: Status::parse(how),
            time: note.time,
            started: Time(note.time.0.saturating_sub(uptime_ns)),
            log_bytes: number(LOG_BYTES_FIELD),
            last_lines: note.field("last").unwrap_or_default().lines().map(str::to_owned).collect(),
            during_startup: figure["during_startup"] == true,
            during_shutdown: note.field("during") == Some(crate::run::live::DURING_SHUTDOWN),
            was_restarted: figure["restarted"] == true,
            follows_final_restart: restarts.any(|it| it.field("node") == note.field("node")),
            how: how.into(),
            faults: serde_json::from_value(figure["faults"].clone()).unwrap_or_default(),
            outage: Outage::of(note),
        }
    }
}

/// How a process ended. The numbers of signals are those of Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Code(u32),
    Signal(u32),
}

pub(super) const SIGABRT: u32 = 6;
pub(super) const SIGBUS: u32 = 7;
/// SIGHUP, SIGINT, SIGKILL and SIGTERM.
const FROM_OUTSIDE: [u32; 4] = [1, 2, 9, 15];
/// Shells and container engines add this to the number of a signal.
const SIGNAL_BASE: u32 = 128;

impl Status {
    /// Reads the status of an `exit` note, whose text is part of the history format.
    pub fn parse(text: &str) -> Status {
        match text.split(' ').find_map(|word| word.parse().ok()).unwrap_or(1) {
            signal if text.contains("signal") => Status::Signal(signal),
            code @ 129..=159 => Status::Signal(code - SIGNAL_BASE),
            code => Status::Code(code),
        }
    }

    pub fn shell_code(self) -> u32 {
        match self {
            Status::Code(code) => code,
            Status::Signal(signal) => SIGNAL_BASE.saturating_add(signal),
        }
    }

    /// Whether the program called `exit` or `abort`.
    pub fn is_voluntary(self) -> bool {
        matches!(self, Status::Code(_) | Status::Signal(SIGABRT))
    }

    pub fn is_from_outside(self) -> bool {
        matches!(self, Status::Signal(signal) if FROM_OUTSIDE.contains(&signal))
    }

    pub fn is_fatal_signal(self) -> bool {
        matches!(self, Status::Signal(_)) && !self.is_from_outside()
    }
}

/// The last lines in a part of a log.
pub(super) fn tail(path: &Path, part: Range<u64>) -> io::Result<Vec<String>> {
    let mut file = crate::files::open_regular(path)?;
    let end = part.end.min(file.metadata()?.len());
    let start = file.seek(SeekFrom::Start(part.start.max(end.saturating_sub(TAIL_BYTES))))?;
    let mut bytes = Vec::new();
    file.take(end.saturating_sub(start)).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    // The first line may be cut, even within a secret.
    let lines = Vec::from_iter(text.lines().skip((start > part.start).into()));
    let last = &lines[lines.len().saturating_sub(TAIL_LINES)..];
    Ok(last.iter().map(|line| shorten(&Escapes::default().strip(line), LINE_CHARS_MAX)).collect())
}
