//! Standard output for results, standard error for messages.
//!
//! Either may be closed or full: the reader of a pipe exits, a terminal is closed, a disk fills up. That must
//! not change a verdict, so nothing here fails. Text from clients, nodes and files may contain control
//! characters. They are escaped, and can neither change the terminal's colours nor overwrite other lines.
//! The known secrets are removed from all text, before it is escaped, shortened or wrapped.

mod wrap;

use anstream::{AutoStream, ColorChoice};
use clap::builder::styling::{AnsiColor, Style};
use elenchus_secrets::{self as secrets, Syntax};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt::Arguments;
use std::io::{ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// Writes one line to standard output, as `println!` does, and ignores that it cannot be written.
macro_rules! output {
    () => { $crate::terminal::line(format_args!("")) };
    ($($text:tt)*) => { $crate::terminal::line(format_args!($($text)*)) };
}

/// Writes one line to standard error, wrapped on a terminal, and ignores that it cannot be written.
macro_rules! message {
    () => { $crate::terminal::message(format_args!("")) };
    ($($text:tt)*) => { $crate::terminal::message(format_args!($($text)*)) };
}

/// See `output!`.
pub(crate) fn line(text: Arguments<'_>) {
    write_stdout((shown(&text.to_string()) + "\n").as_bytes());
}

/// What `output!` prints for this text.
pub(crate) fn shown(text: &str) -> String {
    // A result is JSON or prose, and the search for JSON tells them apart.
    visible(&secrets::hide_as(Syntax::Json, text))
}

/// Writes a value as it is, for a shell that has asked for it. Nothing else may print a secret.
pub(crate) fn secret(value: &str) {
    write_stdout(format!("{value}\n").as_bytes());
}

/// See `message!`.
pub(crate) fn message(text: Arguments<'_>) {
    clear_status();
    let text = visible(&secrets::hide(&text.to_string()));
    write_stderr(&wrap::message(&text, width_of(std::io::stderr())));
}

fn write_stderr(text: &str) {
    // An error on standard error cannot be reported anywhere.
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// The number of columns, if standard output is a terminal.
pub(crate) fn width() -> Option<usize> {
    width_of(std::io::stdout())
}

fn width_of(stream: impl AsFd + IsTerminal) -> Option<usize> {
    let columns = || terminal_size::terminal_size_of(&stream).map_or(80, |(width, _)| width.0.into());
    stream.is_terminal().then(columns)
}

/// Prints a command to copy, which is never wrapped. If a terminal is too narrow for both, it gets a line of its own.
pub(crate) fn command(label: &str, command: &str) {
    let length = label.chars().count() + 1 + command.chars().count();
    let indent = " ".repeat(label.len() - label.trim_start().len() + 2);
    match width() {
        Some(width) if length > width => line(format_args!("{label}\n{indent}{command}")),
        _ => line(format_args!("{label} {command}")),
    }
}

/// Prints `label` and `text` as one line, which is wrapped on a terminal.
pub(crate) fn wrapped(label: &str, text: &str) {
    write_stdout(wrap::labelled(&visible_label(label), &visible(&in_line(text)), width()).as_bytes());
}

/// Like [`wrapped`], with a verdict word in the label. The word is coloured unless standard output is a pipe
/// or `NO_COLOR` is set.
pub(crate) fn verdict(ending: impl Into<Ending>, [before, word, after]: [&str; 3], text: &str) {
    let [before, word, after] = [before, word, after].map(visible_label);
    let mut lines = wrap::labelled(&format!("{before}{word}{after}"), &visible(&in_line(text)), width());
    if AutoStream::choice(&std::io::stdout()) != ColorChoice::Never {
        let style = style(ending.into());
        lines.replace_range(before.len()..before.len() + word.len(), &format!("{style}{word}{style:#}"));
    }
    write_stdout(lines.as_bytes());
}

fn visible_label(label: &str) -> String {
    visible(&secrets::hide_as(Syntax::Code, label))
}

/// The result of a trial.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ending {
    /// No violation was found.
    Valid,
    /// Not decided.
    Unknown,
    /// The trial itself failed.
    #[default]
    Broken,
    /// A violation was found.
    Invalid,
}

fn style(ending: Ending) -> Style {
    let colour = match ending {
        Ending::Valid => AnsiColor::Green,
        Ending::Unknown => AnsiColor::Yellow,
        Ending::Broken => AnsiColor::Magenta,
        Ending::Invalid => AnsiColor::Red,
    };
    colour.on_default().bold()
}

/// Whether the current line of standard error is a status line.
static HAS_STATUS: AtomicBool = AtomicBool::new(false);

/// The start of every status line: the progress bar of a campaign.
static STATUS_PREFIX: Mutex<String> = Mutex::new(String::new());

/// Whether several trials run at once, so that only their parent writes the status line.
static IS_SHARED: AtomicBool = AtomicBool::new(false);

pub(crate) fn set_shared(is_shared: bool) {
    IS_SHARED.store(is_shared, Ordering::Relaxed);
}

pub(crate) fn is_shared() -> bool {
    IS_SHARED.load(Ordering::Relaxed)
}

/// Sets the start of all later status lines.
pub(crate) fn set_status_prefix(prefix: String) {
    *STATUS_PREFIX.lock().unwrap_or_else(PoisonError::into_inner) = prefix;
}

/// See [`set_status_prefix`].
pub(crate) fn status_prefix() -> String {
    STATUS_PREFIX.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Replaces the current line of standard error, which must be a terminal. Any other output erases it.
pub(crate) fn status(text: Arguments<'_>) {
    let text = format!("{}{text}", status_prefix());
    write_stderr(&status_line(&text));
    HAS_STATUS.store(!text.is_empty(), Ordering::Relaxed);
}

/// Erases the status line, if there is one.
pub(crate) fn clear_status() {
    if HAS_STATUS.swap(false, Ordering::Relaxed) {
        write_stderr(&status_line(""));
    }
}

/// The text for the current line, with line wrapping turned off: a wrapped line could not be replaced.
fn status_line(text: &str) -> String {
    format!("\r\x1b[K\x1b[?7l{}\x1b[?7h", visible(&secrets::hide(text)))
}

/// Writes a script or a document to standard output, with its control characters.
pub(crate) fn bytes(bytes: &[u8]) {
    write_stdout(secrets::hide_as(Syntax::Code, &String::from_utf8_lossy(bytes)).as_bytes());
}

fn write_stdout(bytes: &[u8]) {
    static REPORTED: AtomicBool = AtomicBool::new(false);
    clear_status();
    let mut out = std::io::stdout().lock();
    // A closed pipe is normal: its reader needs no more output.
    if let Err(e) = out.write_all(bytes).and_then(|()| out.flush())
        && e.kind() != ErrorKind::BrokenPipe
        && !REPORTED.swap(true, Ordering::Relaxed)
    {
        message!("elenchus: cannot write to standard output: {e}");
    }
}

/// The text with all characters escaped that control the terminal.
fn visible(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' | '\t' => escaped.push(character),
            // Control characters, and those that change the direction of text.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => escape(character, &mut escaped),
            _ if character.is_control() => escape(character, &mut escaped),
            _ => escaped.push(character),
        }
    }
    escaped
}

/// The longest recorded value that is printed whole, in characters.
const VALUE_MAX: usize = 160;

/// A sentence with its line ends escaped, so that recorded text stays in one line and cannot look like a line
/// of results. Long values in it (between backticks) are shortened; JSON and the report have them whole.
pub(crate) fn in_line(text: &str) -> Cow<'_, str> {
    let text = secrets::hide(text);
    let text = if text.contains('\n') { text.replace('\n', "\\n").into() } else { text };
    if text.len() <= VALUE_MAX {
        return text;
    }
    let part = |(nth, part)| if nth % 2 == 1 { shortened(part) } else { part.into() };
    text.split('`').enumerate().map(part).collect::<Vec<Cow<'_, str>>>().join("`").into()
}

/// The beginning of a long recorded text, with its length.
pub(crate) fn shortened(text: &str) -> Cow<'_, str> {
    let text = secrets::hide(text);
    match text.char_indices().nth(VALUE_MAX) {
        Some((end, _)) => format!("{}… ({} characters)", &text[..end], text.chars().count()).into(),
        None => text,
    }
}

/// Escapes a character as in JSON, so that a line of JSON keeps its meaning.
fn escape(character: char, escaped: &mut String) {
    escaped.push_str(&format!("\\u{:04x}", u32::from(character)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(visible("\x1b[31mred\x07"), "\\u001b[31mred\\u0007");
        assert_eq!(visible("a\rb\u{9b}2J\u{202e}c"), "a\\u000db\\u009b2J\\u202ec");
        assert_eq!(visible("λ → 5\n\ttwo"), "λ → 5\n\ttwo");
        assert_eq!(in_line("lost\n valid"), "lost\\n valid");
    }

    #[test]
    fn long_values_are_shortened_and_sentences_are_not() {
        let sentence =
            |value: &str| format!("stale read: process 1 read `{value}`, {}", "5 ms later ".repeat(20));
        assert_eq!(in_line(&sentence("1")), sentence("1"));
        let long = sentence(&"é".repeat(161));
        assert_eq!(in_line(&long), sentence(&format!("{}… (161 characters)", "é".repeat(160))));
    }

    #[test]
    fn the_terminal_cuts_a_status_line_at_its_edge() {
        assert_eq!(status_line("5 ok\x07"), "\r\x1b[K\x1b[?7l5 ok\\u0007\x1b[?7h");
    }
}
