//! The output of all runs of the command, in `logs/command/output.log`.

use crate::terminal;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

/// How much of the end of a run's output is searched for failed tests.
const SEARCHED_BYTES: u64 = 256 << 10;
/// How much of it the history keeps.
const LAST_LINES: usize = 30;
const LAST_CHARS: usize = 3_000;
/// A longer line is shown in pieces.
const LINE_BYTES_MAX: usize = 64 << 10;
/// How much of a run is shown while it runs. A terminal is slow, and the trial waits for it.
const SHOWN_BYTES_MAX: u64 = 1 << 20;
const SHOWN_AT_ONCE: u64 = 128 << 10;

/// The output of one run.
pub(super) struct Output {
    file: File,
    start: u64,
    /// What was read, but not yet shown, because its line has not ended.
    unshown: Vec<u8>,
    /// How many more bytes may be read for showing.
    room: u64,
}

impl Output {
    /// Marks the beginning of a run in the file.
    pub fn begin(path: &Path, title: &str) -> io::Result<Output> {
        let mut file = OpenOptions::new().read(true).create(true).append(true).open(path)?;
        let separator = if file.metadata()?.len() == 0 { "" } else { "\n" };
        writeln!(file, "{separator}--- {title} ---")?;
        let start = file.seek(SeekFrom::End(0))?;
        Ok(Output { file, start, unshown: Vec::new(), room: SHOWN_BYTES_MAX })
    }

    /// Prints some of the lines that are new. Returns whether there may be more.
    pub fn show(&mut self) -> bool {
        // The verdict does not depend on what is shown.
        let read =
            (&self.file).take(self.room.min(SHOWN_AT_ONCE)).read_to_end(&mut self.unshown).unwrap_or(0);
        self.room -= read as u64;
        let complete = match self.unshown.iter().rposition(|byte| *byte == b'\n') {
            None if self.unshown.len() > LINE_BYTES_MAX => self.unshown.len(),
            last => last.map_or(0, |last| last + 1),
        };
        print(&String::from_utf8_lossy(self.unshown.drain(..complete).as_slice()));
        read > 0
    }

    /// Prints what is left when the run has ended: all of it, or else its last lines.
    pub fn show_rest(&mut self) {
        while self.show() {}
        let length = self.file.metadata().map_or(0, |file| file.len());
        if length <= self.start + SHOWN_BYTES_MAX {
            return print(&String::from_utf8_lossy(&self.unshown));
        }
        message!(
            "--- too much output to show; the trial's logs/command/output.log has more. It ends with: ---"
        );
        print(&last_lines(&self.end()));
    }

    /// Its last part, in whole lines.
    pub fn end(&mut self) -> String {
        let length = self.file.metadata().map_or(0, |file| file.len());
        let from = self.start.max(length.saturating_sub(SEARCHED_BYTES));
        let mut bytes = Vec::new();
        let _ = self
            .file
            .seek(SeekFrom::Start(from))
            .and_then(|_| (&self.file).take(SEARCHED_BYTES).read_to_end(&mut bytes));
        // The first line may be cut, even within a secret.
        let text = String::from_utf8_lossy(&bytes);
        Vec::from_iter(text.lines().skip(usize::from(from > self.start)).map(plain)).join("\n")
    }
}

fn print(output: &str) {
    let lines = Vec::from_iter(output.lines().map(|line| terminal::in_line(&plain(line)).to_string()));
    if !lines.is_empty() {
        message!("{}", lines.join("\n"));
    }
}

/// The last lines of a run's output, as many as the history keeps.
pub(super) fn last_lines(output: &str) -> String {
    let mut chars = 0;
    let fits = |line: &&str| {
        chars += line.chars().count();
        chars <= LAST_CHARS
    };
    let mut lines = Vec::from_iter(output.trim_end().lines().rev().take(LAST_LINES).take_while(fits));
    lines.reverse();
    lines.join("\n")
}

/// A line without its colours and tabs, and without what a progress bar has overwritten.
fn plain(line: &str) -> String {
    let visible = line.rsplit('\r').find(|part| !part.is_empty()).unwrap_or_default();
    let mut parts = visible.split("\x1b[");
    let mut text = parts.next().unwrap_or_default().to_owned();
    text.extend(
        parts.map(|part| part.split_once(|c: char| c.is_ascii_alphabetic()).map_or(part, |(_, rest)| rest)),
    );
    text.replace('\t', "    ")
}
