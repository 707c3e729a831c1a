//! Finds the reports of failures in a log, in one pass and in bounded memory.

use super::formats::{FORMATS, Format, HINTS, Layout};
use super::wrappers::{self, Prefix, Start};
use super::{captured, regex};
use crate::files::logs::{Escapes, Lines};
use elenchus_core::budget::Budget;
use elenchus_report::escape::shorten;
use regex_automata::meta::Regex;
use std::borrow::Cow;
use std::io;
use std::path::Path;
use std::sync::{LazyLock, OnceLock};

/// How many lines a message may have before its proof.
const MESSAGE_LINES_MAX: usize = 40;
/// How many lines of other threads may interrupt a report.
const FOREIGN_LINES_MAX: usize = 4;
/// How much of a report is kept.
const BYTES_MAX: usize = 128 << 10;
/// How many records may be inside each other, as a program's JSON is inside Docker's.
const RECORD_DEPTH_MAX: usize = 3;
pub(super) const LINE_CHARS_MAX: usize = 2_000;

/// What continues a Python traceback after its message.
const CHAINED: [&str; 2] = ["During handling of the above", "The above exception was"];

static HINT: LazyLock<Regex> = LazyLock::new(|| regex(&[HINTS]));
static HEADERS: LazyLock<Regex> =
    LazyLock::new(|| regex(&Vec::from_iter(FORMATS.iter().map(|format| format.header))));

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
    prefix: Prefix,
    bytes: usize,
    is_proven: bool,
    /// The latest lines, which belong to it only if more of its body follows.
    foreign: Vec<String>,
    awaits_message: bool,
    has_lost_indentation: bool,
}

impl Report {
    /// The report that begins in this line, after any part of its prefix.
    fn begin(text: &str, starts: &[Start], line: u64, end: u64) -> Option<Report> {
        let (position, compiled) = starts.iter().enumerate().find_map(|(position, start)| {
            let compiled = Compiled::of_header(&text[start.offset..])?;
            // Only a stack tells a report from a value.
            (compiled.proof.is_some() || !start.may_be_value).then_some((position, compiled))
        })?;
        let header = &text[starts[position].offset..];
        // A header that is not anchored includes its prefix.
        let prefix = Prefix::new(text, if position == 0 { starts } else { &starts[..=position] });
        Some(Report {
            compiled,
            line,
            end,
            lines: vec![shorten(header, LINE_CHARS_MAX)],
            prefix,
            bytes: 0,
            is_proven: compiled.proof.is_none(),
            foreign: Vec::new(),
            has_lost_indentation: false,
            awaits_message: match compiled.format.layout {
                Layout::Rust => header.ends_with(':'),
                layout => matches!(layout, Layout::Python | Layout::PythonAtExit),
            },
        })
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

    /// Whether the program may have caught the failure, and printed this itself.
    pub fn may_be_caught(&self) -> bool {
        self.format().layout == Layout::PythonAtExit || self.is_recovered_panic()
    }

    /// Go's runtime prints the stack of a panic, and a program prints that of the function that has recovered.
    fn is_recovered_panic(&self) -> bool {
        if !["panic: ", "fatal error: "].iter().any(|start| self.lines[0].starts_with(start)) {
            return false;
        }
        let stack = self.lines.iter().skip_while(|line| !line.starts_with("goroutine "));
        let functions =
            Vec::from_iter(stack.take_while(|it| !it.is_empty()).filter_map(|it| self.function(it)));
        // A deferred function that panics again is above the first panic too, and then the runtime lists both.
        let is_repeated =
            self.lines.iter().any(|it| it.starts_with("\tpanic: ") || it.contains(" [recovered"));
        let is_deferred = functions.iter().position(|function| *function == "panic").is_some_and(|at| at > 0);
        functions.first() == Some(&"runtime/debug.Stack")
            || self.lines[0].starts_with("panic: ") && is_deferred && !is_repeated
    }

    /// Whether a Python traceback reaches the top of its program. That of a caught exception ends at its handler.
    pub fn is_whole_traceback(&self) -> bool {
        let outermost = self.lines.iter().find_map(|line| self.function(line));
        matches!(outermost, Some("<module>" | "_run_module_as_main"))
    }

    /// The line with the indentation that it has lost, for example to a shell's `read`.
    fn indented<'l>(&mut self, line: &'l str) -> Cow<'l, str> {
        static JAVA_FRAME: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^(at \S+\(|\.\.\. \d+ more$)"]));
        static PYTHON_EXCEPTION: LazyLock<Regex> =
            LazyLock::new(|| regex(&[r"^([\w<>]+\.)*[A-Z_]\w*(: |$)"]));
        if !matches!(self.format().layout, Layout::Python | Layout::PythonAtExit) {
            let is_frame = self.format().class == "exception" && JAVA_FRAME.is_match(line);
            return if is_frame { format!("\t{line}").into() } else { line.into() };
        }
        if line.starts_with("File \"") {
            self.has_lost_indentation = true;
            return format!("  {line}").into();
        }
        let follows_frame =
            self.has_lost_indentation && self.lines.last().is_some_and(|it| self.function(it).is_some());
        let is_code = follows_frame && !PYTHON_EXCEPTION.is_match(line);
        let is_marker = !line.is_empty() && line.bytes().all(|byte| b"~^".contains(&byte));
        if is_code || is_marker { format!("    {line}").into() } else { line.into() }
    }

    /// Takes the line, if it continues the report.
    fn take(&mut self, line: &str, end: u64) -> bool {
        let Compiled { proof, body, format, .. } = self.compiled;
        // The headers of Erlang look like the rest of its reports.
        if format.layout == Layout::Erlang && self.compiled.header.is_match(line) {
            return false;
        }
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

/// Puts the lines of one log together into reports.
struct Scanner<F> {
    open: Option<Report>,
    found: F,
    /// The number of the current line in the file, and the offset after it.
    line: u64,
    end: u64,
}

impl<F: FnMut(Report)> Scanner<F> {
    /// Reads a line of the file, or one inside `depth` records.
    fn read(&mut self, text: &str, depth: usize) {
        let has_hint = HINT.is_match(text);
        if !has_hint && self.open.is_none() {
            return;
        }
        let starts = wrappers::starts(text);
        if depth < RECORD_DEPTH_MAX
            && let Some(texts) = wrappers::record_texts(text, &starts)
        {
            return self.read_record(&texts, depth + 1);
        }
        if let Some(report) = &mut self.open {
            let line = report.indented(report.prefix.strip(text));
            if report.take(&line, self.end) {
                return;
            }
        }
        if has_hint && let Some(report) = Report::begin(text, &starts, self.line, self.end) {
            self.finish();
            self.open = Some(report);
        } else {
            self.skip(text);
        }
    }

    fn read_record(&mut self, texts: &[String], depth: usize) {
        if texts.is_empty() {
            self.skip("…");
        }
        for line in texts.iter().flat_map(|text| text.strip_suffix('\n').unwrap_or(text).split('\n')) {
            self.read(&Escapes::default().strip(line.trim_end_matches('\r')), depth);
        }
    }

    fn skip(&mut self, text: &str) {
        if self.open.as_mut().is_some_and(|report| !report.skip(report.prefix.strip(text))) {
            self.finish();
        }
    }

    fn finish(&mut self) {
        if let Some(report) = self.open.take()
            && report.is_proven
        {
            (self.found)(report);
        }
    }
}

/// Calls `found` with each report in a log, and returns the number of its lines.
pub(super) fn scan(path: &Path, budget: &Budget, found: impl FnMut(Report)) -> io::Result<u64> {
    let mut scanner = Scanner { open: None, found, line: 0, end: 0 };
    let mut lines = Lines::open(path)?;
    let mut begins_line = true;
    while let Some(piece) = lines.next_piece()? {
        if !std::mem::replace(&mut begins_line, piece.ends_line) {
            continue;
        }
        scanner.line += 1;
        scanner.end = piece.end;
        if scanner.line.is_multiple_of(1024) && budget.is_over() {
            return Err(io::Error::other(format!("`check-timeout` was reached at line {}", scanner.line)));
        }
        scanner.read(&Escapes::default().strip(&piece.text), 0);
    }
    scanner.finish();
    Ok(scanner.line)
}
