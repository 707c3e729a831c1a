//! Finds the reports of failures in a log, in one pass and in bounded memory.

use super::formats::{FORMATS, Format, HINTS, Layout};
use super::{captured, regex};
use crate::files::logs::{Escapes, Lines};
use elenchus_core::budget::Budget;
use elenchus_report::escape::shorten;
use regex_automata::meta::Regex;
use std::io;
use std::path::Path;
use std::sync::{LazyLock, OnceLock};

/// How many lines a message may have before its proof.
const MESSAGE_LINES_MAX: usize = 40;
/// How many lines of other threads may interrupt a report.
const FOREIGN_LINES_MAX: usize = 4;
/// How much of a report is kept.
const BYTES_MAX: usize = 128 << 10;
pub(super) const LINE_CHARS_MAX: usize = 2_000;

/// What continues a Python traceback after its message.
const CHAINED: [&str; 2] = ["During handling of the above", "The above exception was"];

static HINT: LazyLock<Regex> = LazyLock::new(|| regex(&[HINTS]));
static HEADERS: LazyLock<Regex> = LazyLock::new(|| regex(&FORMATS.map(|format| format.header)));

/// A format whose expressions are compiled, which happens when it is first seen.
struct Compiled {
    format: &'static Format,
    header: Regex,
    proof: Option<Regex>,
    body: Regex,
    frame: Option<Regex>,
}

impl Compiled {
    fn of_header(line: &str) -> Option<&'static Compiled> {
        static ALL: [OnceLock<Compiled>; FORMATS.len()] = [const { OnceLock::new() }; FORMATS.len()];
        if !HINT.is_match(line) {
            return None;
        }
        let number = HEADERS.search_half(&line.into())?.pattern().as_usize();
        let format = &FORMATS[number];
        let compile = |pattern| regex(&[pattern]);
        Some(ALL[number].get_or_init(|| Compiled {
            format,
            header: compile(format.header),
            proof: format.proof.map(compile),
            body: compile(format.body),
            frame: format.frame.map(compile),
        }))
    }
}

/// What a program printed about one failure.
pub(super) struct Report {
    compiled: &'static Compiled,
    /// The number of its first line.
    pub line: u64,
    /// The offset after its last line.
    pub end: u64,
    pub lines: Vec<String>,
    bytes: usize,
    is_proven: bool,
    /// The latest lines, which belong to it only if more of its body follows.
    foreign: Vec<String>,
    awaits_message: bool,
}

impl Report {
    fn begin(compiled: &'static Compiled, header: &str, line: u64, end: u64) -> Report {
        Report {
            compiled,
            line,
            end,
            lines: vec![shorten(header, LINE_CHARS_MAX)],
            bytes: 0,
            is_proven: compiled.proof.is_none(),
            foreign: Vec::new(),
            awaits_message: match compiled.format.layout {
                Layout::Rust => header.ends_with(':'),
                layout => matches!(layout, Layout::Python | Layout::PythonAtExit),
            },
        }
    }

    pub fn format(&self) -> &'static Format {
        self.compiled.format
    }

    /// The message in its header.
    pub fn headline(&self) -> &str {
        captured(&self.compiled.header, &self.lines[0]).unwrap_or(&self.lines[0])
    }

    /// The function, if one of its lines is a frame.
    pub fn function<'l>(&self, line: &'l str) -> Option<&'l str> {
        captured(self.compiled.frame.as_ref()?, line)
    }

    /// Takes the line, if it continues the report.
    fn take(&mut self, line: &str, end: u64) -> bool {
        let Compiled { proof, body, format, .. } = self.compiled;
        // Another thread may log into the last traceback. No exception's name begins like a time.
        let is_interruption =
            format.layout == Layout::PythonAtExit && line.starts_with(|c: char| c.is_ascii_digit());
        if is_interruption && self.awaits_message {
            return true;
        }
        if !self.is_proven && proof.as_ref().is_some_and(|proof| proof.is_match(line)) {
            self.is_proven = true;
        } else if self.awaits_message
            && self.is_proven
            && (format.layout == Layout::Rust || !body.is_match(line))
        {
            self.awaits_message = false;
        } else if !self.awaits_message && matches!(format.layout, Layout::Python | Layout::PythonAtExit) {
            self.awaits_message =
                format.layout == Layout::Python && CHAINED.iter().any(|it| line.starts_with(it));
            if !self.awaits_message {
                return false;
            }
        } else if !body.is_match(line) {
            return false;
        }
        self.end = end;
        for line in self.foreign.drain(..).chain([shorten(line, LINE_CHARS_MAX)]) {
            if self.bytes < BYTES_MAX {
                self.bytes += line.len() + size_of::<String>();
                self.lines.push(if self.bytes < BYTES_MAX {
                    line
                } else {
                    "… (the log has the rest)".into()
                });
            }
        }
        true
    }

    /// Notes a line that is not its own. Returns whether it may still continue.
    fn skip(&mut self, line: &str) -> bool {
        self.foreign.push(shorten(line, LINE_CHARS_MAX));
        match self.is_proven {
            true => self.foreign.len() <= FOREIGN_LINES_MAX,
            false => self.lines.len() + self.foreign.len() <= MESSAGE_LINES_MAX,
        }
    }
}

/// Calls `found` with each report in a log, and returns the number of its lines. The lines of systemd's journal have a
/// prefix.
pub(super) fn scan(
    path: &Path,
    is_journal: bool,
    budget: &Budget,
    mut found: impl FnMut(Report),
) -> io::Result<u64> {
    let mut finish =
        |report: Option<Report>| report.filter(|it| it.is_proven).into_iter().for_each(&mut found);
    let mut lines = Lines::open(path)?;
    let mut open: Option<Report> = None;
    let mut count = 0;
    let mut begins_line = true;
    while let Some(piece) = lines.next_piece()? {
        if !std::mem::replace(&mut begins_line, piece.ends_line) {
            continue;
        }
        count += 1;
        if count % 1024 == 0 && budget.is_over() {
            return Err(io::Error::other(format!("`check-timeout` was reached at line {count}")));
        }
        let shown = Escapes::default().strip(&piece.text);
        let line =
            if is_journal { shown.split_once("]: ").map_or(&*shown, |(_, line)| line) } else { &shown };
        if open.as_mut().is_some_and(|report| report.take(line, piece.end)) {
            continue;
        }
        if let Some(compiled) = Compiled::of_header(line) {
            finish(open.replace(Report::begin(compiled, line, count, piece.end)));
        } else {
            finish(open.take_if(|report| !report.skip(line)));
        }
    }
    finish(open);
    Ok(count)
}
