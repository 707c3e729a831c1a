//! Reduces what a program printed to the line that matters, and to an identity that is the same in every run.

use super::exits::Status;
use super::formats::{CLEARED_SOCKET, COMMON_FRAMES, CONSEQUENCES, HELPER_FRAMES, JAVA_MISTAKES, Layout};
use super::scan::Report;
use super::{captured, erlang, regex};
use elenchus_core::process::NodeId;
use regex_automata::meta::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// A helper and its caller. With more frames, one bug would have a signature for each path to it.
const FRAMES: usize = 2;
/// The crash handler of a C program adds its own frames.
const C_FRAMES: usize = 6;
/// The end of a long message is usually data.
const WORDS_MAX: usize = 24;
/// How many lines a program may log after the one with its reason to stop.
const EPILOGUE_LINES: usize = 25;

static COMMON: LazyLock<Regex> = LazyLock::new(|| regex(&[COMMON_FRAMES]));
static HELPER: LazyLock<Regex> = LazyLock::new(|| regex(&[HELPER_FRAMES]));
static JAVA_MISTAKE: LazyLock<Regex> = LazyLock::new(|| regex(&[JAVA_MISTAKES]));
static PYTHON_MISTAKE: LazyLock<Regex> =
    LazyLock::new(|| regex(&[r"^(Type|Attribute|Name|UnboundLocal)Error\b"]));
static NODE_JS_MISTAKE: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^(Type|Reference|Range)Error\b"]));
static LOGGED_NODE_JS_MISTAKE: LazyLock<Regex> =
    LazyLock::new(|| regex(&[r"(^|\s)(Type|Reference|Range)Error: "]));
/// `fetch` reports a lost connection as a `TypeError`.
static NODE_JS_FETCH: LazyLock<Regex> = LazyLock::new(|| regex(&[r"\bTypeError: (fetch failed|terminated)"]));
static NODE_JS_ERROR: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^\w*Error\b"]));
static NODE_JS_FRAME: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^    at (?:async )?([\w.$<>]+) [(\[]"]));
static CLEARED: LazyLock<Regex> = LazyLock::new(|| regex(&[CLEARED_SOCKET]));
static JAVA_EXCEPTION: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^([\w$]+\.)+[A-Z][\w$]*(:|$)"]));
/// A file's name and a line in it, without the directory of the build.
static LOCATION: LazyLock<Regex> = LazyLock::new(|| regex(&[r#"([\w.-]+\.[a-zA-Z]+(?::|", line )\d+)"#]));
static RACING_WRITE: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^\s*(Previous w|W)rite (at|of) "]));
static PYTHON_LIBRARY: LazyLock<Regex> = LazyLock::new(|| regex(&[r"python\d[\d.]*/|-packages/|<frozen "]));
static CONSEQUENCE: LazyLock<Regex> = LazyLock::new(|| regex(&[CONSEQUENCES]));
/// Rust's own messages, which only their line numbers tell apart.
static GENERIC: LazyLock<Regex> = LazyLock::new(|| {
    regex(&["^(called `|index out|range |attempt to|assertion `|explicit panic|internal error|not )"])
});
static C_FRAME: LazyLock<Regex> =
    LazyLock::new(|| regex(&[r"\((\w+)\+0x\w+\) ?\[0x\w+\]$", r"^\s*(?:#\d+|@)\s+0x\w+\s+(?:in )?([\w:]+)"]));
static PYTHON_EXCEPTION: LazyLock<Regex> = LazyLock::new(|| regex(&[r"^[^\s:(-]+(:|$)"]));
/// A line of a stack trace, or one without words.
static FILLER: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[r"^\s|^[^a-zA-Z]*$|\[0x\w+\]$|^#\d|^\S+\([^()]*\)$|^Aborted|^elenchus: process "])
});
/// After this line, MySQL and MariaDB print pages about the machine.
static CRASH_HANDLER: LazyLock<Regex> = LazyLock::new(|| regex(&[r" got signal \d+ ;$"]));
static FATAL: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[concat!(
        r"\b(FATAL|PANIC|EMER|EMERG|CRIT|CRITICAL|FTL|ASSERTION FAILED)\b|^F\d{4}|^(Caused by: )?(\w+\.)+\w*(Exception|Error)\b",
        r#"|(?i)(^|^[\d/:.TZ -]+|level\W+|\[)(fatal|panic)\b|\bassert\w*\b.*\bfail"#,
    )])
});

/// Why a program failed.
#[derive(Clone, Debug)]
pub(super) struct Cause {
    pub class: &'static str,
    /// What its fingerprint is made from.
    pub identity: String,
    /// The line of the source code, which tells the bugs of one function apart; empty if it is not known.
    pub site: String,
    /// The line that matters; empty if there is none.
    pub quote: String,
    /// The top frames, or the location.
    pub place: String,
    pub is_accident: bool,
    /// Whether servers end threads or Erlang processes in this way by design when a fault hits them.
    pub is_routine: bool,
    pub lines: Vec<String>,
}

impl Cause {
    /// `None` if the report only follows from something else.
    pub fn of_report(report: Report, nodes: &[NodeId]) -> Option<Cause> {
        if report.format().layout == Layout::Erlang {
            return erlang::cause(report.lines);
        }
        let Essence { quote, message, place, frames, site } = Essence::of(&report)?;
        if CONSEQUENCE.is_match(message) {
            return None;
        }
        // An assertion quotes source code, in which numbers and strings are constant.
        let is_code = report.format().class == "assertion" && !message.starts_with("Check failed");
        let message = match is_code {
            true => message.split(", File: ").next().unwrap_or(message).to_owned(),
            false => stable(&without_strings(message.split(" [recovered").next().unwrap_or(message)), nodes),
        };
        let is_mistake =
            errors(quote, &report.lines).any(|line| JAVA_MISTAKE.is_match(line)) && !CLEARED.is_match(&place);
        Some(Cause {
            class: report.format().class,
            identity: format!("{message}\n{}", frames.join("\n")),
            site: site.into(),
            quote: quote.into(),
            place,
            is_accident: report.format().is_accident,
            is_routine: report.format().layout == Layout::Logged && !is_mistake,
            lines: report.lines,
        })
    }

    /// Its message, and those of the exceptions that it wraps.
    pub fn errors(&self) -> impl Iterator<Item = &str> {
        errors(&self.quote, &self.lines)
    }

    /// Whether it is an uncaught exception of Python, Java or Node.js that no lost connection justifies.
    pub fn is_programming_error(&self) -> bool {
        let is_of_java =
            self.errors().any(|line| JAVA_MISTAKE.is_match(line)) && !CLEARED.is_match(&self.place);
        let is_named = PYTHON_MISTAKE.is_match(&self.quote) || NODE_JS_MISTAKE.is_match(&self.quote);
        let is_uncaught = self.class == "exception" && (is_of_java || is_named);
        (is_uncaught || self.ends_with_node_js_mistake()) && !NODE_JS_FETCH.is_match(&self.quote)
    }

    /// Whether it is an exit right after such an error was printed with its stack, as by `main().catch(…)`.
    fn ends_with_node_js_mistake(&self) -> bool {
        let is_own = |line: &&String| !line.trim().is_empty() && !line.starts_with("elenchus: ");
        let last = Vec::from_iter(self.lines.iter().rev().filter(is_own));
        let frames = last.iter().take_while(|line| line.starts_with("    at ")).count();
        let is_quoted = last.get(frames).is_some_and(|line| **line == self.quote);
        self.class == "exit" && frames > 0 && is_quoted && LOGGED_NODE_JS_MISTAKE.is_match(&self.quote)
    }

    /// Whether `identity` says no more than that one function has dereferenced nil somewhere.
    pub fn is_vague(&self) -> bool {
        self.identity.contains("nil pointer dereference") && self.identity.lines().count() <= 2
    }

    /// The part of its identity that stays the same if one bug shows in several ways.
    pub fn outline(&self) -> Option<String> {
        if self.class == "data-race" { self.racing_writes() } else { self.outer_errors() }
    }

    /// The lines of the program that write in a data race. Each of their readers gives another report.
    fn racing_writes(&self) -> Option<String> {
        let accesses = self.lines.split(|line| line.is_empty()).take(2);
        let writes = accesses.filter(|access| access.iter().any(|line| RACING_WRITE.is_match(line)));
        let location = |access: &[String]| {
            let frame =
                access.iter().position(|line| self.place.split(" and ").any(|own| line.contains(own)))?;
            access[frame..].iter().take(2).find_map(|line| captured(&LOCATION, line)).map(str::to_owned)
        };
        let locations: BTreeSet<String> = writes.map(location).collect::<Option<_>>()?;
        (!self.place.is_empty() && !locations.is_empty()).then(|| Vec::from_iter(locations).join("\n"))
    }

    /// If its message is a chain of wrapped errors: the place, the outermost error and the root cause. One bug can strike
    /// in any of the calls between them, as in `cannot append: sync wal: file already closed`.
    fn outer_errors(&self) -> Option<String> {
        let words = |error: &str| stable(&without_strings(error), &[]);
        let errors = self.quote.split(": ").map(words).filter(|error| error.contains(' '));
        let [outermost, .., root] = &Vec::from_iter(errors)[..] else { return None };
        Some([self.place.as_str(), &self.site, outermost, root].join("\n"))
    }

    /// Its lines for a report. Those of a plain exit begin long before the one that matters.
    pub fn shown_lines(&self) -> &[String] {
        const LEAD_LINES: usize = 10;
        let fatal =
            self.lines.iter().rposition(|line| self.class == "exit" && *line == self.quote && is_fatal(line));
        &self.lines[fatal.map_or(0, |position| position.saturating_sub(LEAD_LINES))..]
    }

    /// The uncaught exception with which these last lines of a Node.js process end, if they do.
    pub fn of_node_js(lines: &[String]) -> Option<Cause> {
        let end =
            lines.iter().rposition(|line| !line.trim().is_empty() && !line.starts_with("elenchus: "))?;
        lines[end].strip_prefix("Node.js v")?;
        let start = lines[..end].iter().rposition(|line| NODE_JS_ERROR.is_match(line))?;
        let frames = lines[start..end].iter().filter_map(|line| captured(&NODE_JS_FRAME, line));
        let place = frames.take(1).collect();
        let quote = lines[start].clone();
        Some(Cause {
            class: "exception",
            identity: format!("{}\n{place}", stable(&without_strings(&quote), &[])),
            site: String::new(),
            quote,
            place,
            is_accident: false,
            is_routine: false,
            lines: lines[start..end].to_vec(),
        })
    }

    /// The cause of an exit after these `lines`, none of which is a known report.
    pub fn of_exit(status: Status, lines: Vec<String>, nodes: &[NodeId]) -> Cause {
        let mut prose = lines.iter().rev().filter(|line| !FILLER.is_match(line));
        let fatal = prose.clone().take(EPILOGUE_LINES).find(|line| FATAL.is_match(line));
        // A program says why it exits or aborts. Any other signal comes after an arbitrary line.
        let last = prose.next().filter(|_| status.is_voluntary());
        let handler = lines.iter().rfind(|line| status.is_fatal_signal() && CRASH_HANDLER.is_match(line));
        let quote = fatal.or(handler).or(last).cloned().unwrap_or_default();
        let frames = lines.iter().filter_map(|line| captured(&C_FRAME, line));
        let frames = Vec::from_iter(frames.filter(|function| !COMMON.is_match(function)).take(C_FRAMES));
        Cause {
            class: if status.is_fatal_signal() { "signal" } else { "exit" },
            identity: format!("{}\n{}\n{}", status.shell_code(), stable(&quote, nodes), frames.join("\n")),
            site: String::new(),
            quote,
            place: frames.first().copied().unwrap_or_default().into(),
            is_accident: status.is_fatal_signal() && !status.is_voluntary(),
            is_routine: false,
            lines,
        }
    }
}

fn errors<'l>(quote: &'l str, lines: &'l [String]) -> impl Iterator<Item = &'l str> {
    [quote].into_iter().chain(lines.iter().filter_map(|line| line.strip_prefix("Caused by: ")))
}

pub(super) fn is_fatal(line: &str) -> bool {
    FATAL.is_match(line)
}

/// What a log line in JSON says, without its level, time and stack trace. `hide` removes secrets.
pub(super) fn structured_message(line: &str, hide: impl Fn(&str) -> String) -> Option<String> {
    const CHARS_MAX: usize = 160;
    let fields: serde_json::Value = serde_json::from_str(line).ok()?;
    let text = |names: [&str; 2]| names.into_iter().find_map(|name| fields[name].as_str());
    let message = text(["msg", "message"])?;
    // Without an error, any other field may have the reason.
    let error = text(["error", "err"])?;
    let whole = hide(&format!("{message}: {error}"));
    match whole.rsplit_once(": ") {
        // A wrapped error ends with its root cause.
        Some((context, root)) if whole.chars().count() > CHARS_MAX => {
            Some(format!("{}: {root}", elenchus_report::escape::shorten(context, CHARS_MAX / 2)))
        }
        _ => Some(whole),
    }
}

/// The parts of a report that identify it.
struct Essence<'r> {
    quote: &'r str,
    message: &'r str,
    place: String,
    frames: Vec<&'r str>,
    site: &'r str,
}

impl<'r> Essence<'r> {
    fn of(report: &'r Report) -> Option<Essence<'r>> {
        let lines = &report.lines;
        let function = |line: &'r String| report.function(line).filter(|function| !COMMON.is_match(function));
        let stacks = lines.split(|line| line.is_empty());
        let with = |quote: &'r str, message: &'r str, frames: Vec<&'r str>| Essence {
            quote,
            message,
            place: frames.first().copied().unwrap_or_default().into(),
            frames,
            site: "",
        };
        let top = || {
            let mut tops =
                stacks.clone().map(|stack| Vec::from_iter(stack.iter().filter_map(function).take(FRAMES)));
            tops.find(|top| !top.is_empty()).unwrap_or_default()
        };
        Some(match report.format().layout {
            Layout::Plain => Essence { site: site_of(report), ..with(&lines[0], report.headline(), top()) },
            Layout::Abort | Layout::ChildSignal | Layout::ChildExit | Layout::ClientExit => {
                with(&lines[0], report.headline(), top())
            }
            Layout::Logged => {
                // Some layouts have an empty line before the exception. Any other stack is that of a later entry.
                let exception = lines[1..].iter().find(|line| !line.trim().is_empty())?;
                if !JAVA_EXCEPTION.is_match(exception) {
                    return None;
                }
                Essence { site: site_of(report), ..with(exception, exception, top()) }
            }
            Layout::Erlang => return None,
            Layout::Race => {
                let mut accesses =
                    Vec::from_iter(stacks.take(2).filter_map(|stack| stack.iter().find_map(function)));
                accesses.sort_unstable();
                accesses.dedup();
                Essence { place: accesses.join(" and "), ..with(&lines[0], report.headline(), accesses) }
            }
            Layout::Python | Layout::PythonAtExit => {
                let ends_stack = |pair: &[String]| pair[0].starts_with(' ') && !pair[1].starts_with(' ');
                // Of a chain of exceptions, only the last was not caught.
                let lines =
                    &lines[lines.iter().rposition(|line| line.starts_with("Traceback ")).unwrap_or(0)..];
                let end = lines.windows(2).position(ends_stack)? + 1;
                // Threads that fail at once mix their lines, and then the exception may have been a harmless one.
                if !PYTHON_EXCEPTION.is_match(&lines[end]) {
                    return None;
                }
                let frames = lines[..end].iter().rev().filter_map(|line| report.function(line));
                let mut own = lines[..end].iter().rev().filter(|line| !PYTHON_LIBRARY.is_match(line));
                let site = own.find_map(|line| report.function(line).and(captured(&LOCATION, line)));
                let site = site.unwrap_or_default();
                Essence { site, ..with(&lines[end], &lines[end], frames.take(FRAMES).collect()) }
            }
            Layout::Rust => {
                // Before Rust 1.73, the message was in the header.
                let (message, location) = match report.headline().rsplit_once("', ") {
                    Some((message, location)) => (message.trim_start_matches('\''), location),
                    None => (lines.get(1).map_or("", String::as_str), report.headline()),
                };
                let with_line = location.rsplit('/').next()?;
                let frame =
                    if GENERIC.is_match(message) { with_line } else { with_line.split(':').next()? };
                Essence {
                    quote: message,
                    message,
                    place: location.into(),
                    frames: vec![frame],
                    site: with_line,
                }
            }
        })
    }
}

/// Where the innermost function of the program itself has failed.
fn site_of(report: &Report) -> &str {
    let lines = &report.lines;
    if report.format().frame.is_none() {
        return captured(&LOCATION, &lines[0]).unwrap_or_default();
    }
    let is_own = |function: &str| !COMMON.is_match(function) && !HELPER.is_match(function);
    let frame = lines.iter().position(|line| report.function(line).is_some_and(is_own));
    // Go has the location on the next line.
    let mut candidates = lines.iter().skip(frame.unwrap_or(lines.len())).take(2);
    candidates.find_map(|line| captured(&LOCATION, line)).unwrap_or_default()
}

/// A message without the values that it quotes, unless that is all it has.
pub(super) fn without_strings(message: &str) -> String {
    static STRING: LazyLock<Regex> = LazyLock::new(|| regex(&[r#""[^"]*"|\B'[^']*'"#]));
    let rest = Vec::from_iter(STRING.split(message).filter_map(|span| message.get(span.range()))).join(" ");
    if rest.contains(char::is_alphabetic) { rest } else { message.into() }
}

/// The words of a message, without numbers, addresses, ids, paths, dates and the names of nodes.
pub(super) fn stable(message: &str, nodes: &[NodeId]) -> String {
    const CALENDAR: &str =
        "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM";
    let is_variable = |word: &str| {
        word.len() < 2
            || word.contains(|c: char| c.is_ascii_digit() || c == '/')
            || word.bytes().all(|byte| byte.is_ascii_hexdigit())
            || CALENDAR.split(' ').any(|name| name == word)
            || nodes.iter().any(|node| node.as_str() == word)
    };
    let words = message.split(|c: char| !c.is_alphanumeric() && !"_-./".contains(c));
    let words = words.map(|word| word.trim_matches(['.', '-'])).filter(|word| !is_variable(word));
    Vec::from_iter(words.take(WORDS_MAX)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_errors_with_the_same_ends_have_one_outline() {
        let outline = |line: &str| Cause::of_exit(Status::Code(2), vec![line.into()], &[]).outline();
        let write = outline("panic: cannot append: write /d/1/wal: file already closed");
        assert!(write.is_some());
        assert_eq!(write, outline("panic: cannot append: sync /d/2/wal: file already closed"));
        assert_ne!(write, outline("panic: cannot append: write /d/1/wal: bad file descriptor"));
        assert_ne!(write, outline("panic: cannot compact: write /d/1/wal: file already closed"));
        assert_eq!(outline("panic: file already closed"), None);
    }

    #[test]
    fn races_with_the_same_write_have_one_outline() {
        let outline = |reader: &str, write_line: u32| {
            let report = format!(
                "WARNING: DATA RACE\nRead at 0xc0 by goroutine 7:\n  main.{reader}()\n      /s/{reader}.go:5 +0x1\n\n\
                 Previous write at 0xc0 by goroutine 8:\n  runtime.mapassign()\n      /go/map.go:9 +0x0\n  main.count()\n      \
                 /s/count.go:{write_line} +0x2"
            );
            let exit = Cause::of_exit(Status::Code(66), report.lines().map(str::to_owned).collect(), &[]);
            Cause { class: "data-race", place: format!("main.count and main.{reader}"), ..exit }.outline()
        };
        assert_eq!(outline("show", 74).as_deref(), Some("count.go:74"));
        assert_eq!(outline("show", 74), outline("reset", 74));
        assert_ne!(outline("show", 74), outline("show", 80));
    }

    #[test]
    fn a_node_js_process_may_catch_the_mistake_that_it_dies_of() {
        let is_mistake = |output: &str| {
            let lines = output.lines().map(str::to_owned).collect();
            Cause::of_exit(Status::Code(1), lines, &[]).is_programming_error()
        };
        let stack = "\n    at done (/w.js:10:7)\n    at async main (/w.js:12:71)";
        assert!(is_mistake(&format!("TypeError: x is not a function{stack}")));
        assert!(is_mistake(&format!("worker failed: ReferenceError: x is not defined{stack}")));
        assert!(!is_mistake(&format!("worker failed: TypeError: fetch failed{stack}")));
        assert!(!is_mistake(&format!(
            "TypeError: x is not a function{stack}\nError: Connection is closed.{stack}"
        )));
        assert!(!is_mistake("TypeError: x is not a function"));
    }
}
