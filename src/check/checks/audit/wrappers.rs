//! Removes what loggers and supervisors wrap around a program's lines: prefixes, JSON and logfmt.
//!
//! Only metadata counts as a prefix, and only messages, errors and stacks are taken from a record. A value that the
//! program has logged therefore never looks like the beginning of a line.

use super::regex;
use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input};
use serde_json::{Map, Value};
use std::sync::LazyLock;

/// How many parts a prefix may have, and how many bytes.
const PARTS_MAX: usize = 16;
const PREFIX_BYTES_MAX: usize = 400;

/// The keys of a record that are searched, in lower case and without punctuation.
const MESSAGE_KEYS: [&str; 7] = ["msg", "message", "log", "event", "body", "fields", "record"];
const STACK_KEYS: [&str; 8] = [
    "stack",
    "stacktrace",
    "errorstacktrace",
    "exceptionstacktrace",
    "traceback",
    "excinfo",
    "exctext",
    "throwable",
];
const ERROR_KEYS: [&str; 4] = ["exception", "thrown", "error", "err"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// The level of an error.
    Severe,
    Metadata,
    /// A logger's name, which may also be the label of a value.
    Name,
}

/// Each includes the one character that separates it from the rest, whose own indentation matters.
const PARTS: [(Part, &str); 10] = [
    (Part::Severe, r"(?i)\[?(error|erro?|severe|fatal|crit|critical|alert|emerg) *\]?(: ?|\s)"),
    (Part::Metadata, r"(?i)(trace|debug|info|notice|warn|warning|std(out|err)( [FP])?)(: ?|\s|$)"),
    // Compose, foreman, pm2 and the Java Service Wrapper.
    (Part::Metadata, r"(jvm )?[\w.|-]+ *\| ?"),
    // The words that `date` prints besides the month.
    (Part::Metadata, r"((Mon|Tue|Wed|Thu|Fri|Sat|Sun),?|[AP]M|UTC|[A-Z]{1,3}T|MSK|[+-]\d{2,4})(\s|$)"),
    // The host and the program in syslog and the journal.
    (Part::Metadata, r"([\w.-]+ )?[\w.@/()-]+\[\d+\]: ?"),
    // Dates, times and ids, also those of glog and TAI64N.
    (Part::Metadata, r"([IWEF@]?\d[\w:.,/+#-]*|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)(\s|$)"),
    (Part::Metadata, r"(\[([^\[\]]|\[[^\]]*\])*\]|\([^()]*\)|<[\d.]+>):?\s?"),
    (Part::Metadata, r"[-|:>]+\s"),
    (Part::Name, r"[\w$-]+(([./]|::)[\w$-]+)+(:\d+)?[\]:]?\s"),
    (Part::Name, r"[\w.-]+: ?"),
];

static PART: LazyLock<Regex> = LazyLock::new(|| regex(&PARTS.map(|(_, pattern)| pattern)));
static LOGFMT_PAIR: LazyLock<Regex> = LazyLock::new(|| regex(&[r#"[\w.@-]+=("([^"\\]|\\.)*"|[^\s"]*)\s*"#]));

/// A place in a line at which the program's own text may begin.
#[derive(Clone, Copy)]
pub(super) struct Start {
    pub offset: usize,
    /// Whether the text may be a labelled value instead, as in `INFO stored: …`.
    pub may_be_value: bool,
}

/// The beginning of a line, and the end of each part of its prefix.
pub(super) fn starts(line: &str) -> Vec<Start> {
    let mut starts = vec![Start { offset: 0, may_be_value: false }];
    let mut parts = Vec::new();
    let mut offset = 0;
    while parts.len() < PARTS_MAX
        && let Some(found) = PART.search(&rest_of(line, offset, PREFIX_BYTES_MAX))
    {
        parts.push(PARTS[found.pattern().as_usize()].0);
        let may_be_value = parts.contains(&Part::Name) && !parts.contains(&Part::Severe);
        starts.push(Start { offset: found.end(), may_be_value });
        // Levels and names are often padded.
        offset = line.len() - line[found.end()..].trim_start_matches(' ').len();
        if offset > found.end() {
            starts.push(Start { offset, may_be_value });
        }
    }
    starts
}

fn rest_of(line: &str, offset: usize, bytes_max: usize) -> Input<'_> {
    Input::new(line).range(offset..line.len().min(offset.saturating_add(bytes_max))).anchored(Anchored::Yes)
}

/// The prefix of a report's first line. A supervisor repeats its part on the other lines, and a logger may not.
pub(super) struct Prefix {
    text: String,
    /// Where its parts end.
    ends: Vec<usize>,
}

impl Prefix {
    /// The prefix that ends at the last of these `starts`.
    pub fn new(line: &str, starts: &[Start]) -> Prefix {
        let ends = Vec::from_iter(starts.iter().map(|start| start.offset));
        Prefix { text: line[..ends.last().copied().unwrap_or(0)].into(), ends }
    }

    /// A later line without the parts that it shares with this prefix. Their numbers may differ.
    pub fn strip<'l>(&self, line: &'l str) -> &'l str {
        let mut rest = line;
        for part in self.ends.windows(2) {
            match strip_alike(&self.text[part[0]..part[1]], rest) {
                Some(shorter) => rest = shorter,
                None => break,
            }
        }
        rest
    }
}

fn strip_alike<'l>(mut part: &str, mut line: &'l str) -> Option<&'l str> {
    let is_digit = |c: char| c.is_ascii_digit();
    // TAI64N times are hexadecimal.
    let is_in_number = |c: char| c.is_ascii_hexdigit();
    while let Some(next) = part.chars().next() {
        if is_digit(next) && line.starts_with(is_digit) {
            part = part.trim_start_matches(is_in_number);
            line = line.trim_start_matches(is_in_number);
        } else if line.is_empty() && part.trim().is_empty() {
            break;
        } else {
            part = &part[next.len_utf8()..];
            line = line.strip_prefix(next)?;
        }
    }
    Some(line)
}

/// The message of a line in JSON or logfmt, and then its stack or its error. `None` for any other line.
pub(super) fn record_texts(line: &str, starts: &[Start]) -> Option<Vec<String>> {
    let mut rests = starts.iter().filter(|start| !start.may_be_value).map(|start| &line[start.offset..]);
    let fields = rests.find_map(|rest| json_fields(rest).or_else(|| logfmt_fields(rest)))?;
    Some(texts_of(&fields))
}

fn json_fields(text: &str) -> Option<Map<String, Value>> {
    if text.starts_with('{') { serde_json::from_str(text).ok() } else { None }
}

fn logfmt_fields(text: &str) -> Option<Map<String, Value>> {
    let mut fields = Map::new();
    let mut offset = 0;
    while offset < text.len() {
        let pair = LOGFMT_PAIR.search(&rest_of(text, offset, usize::MAX))?;
        let (key, value) = text[pair.range()].trim_end().split_once('=')?;
        fields.insert(key.into(), unquoted(value).into());
        offset = pair.end();
    }
    if fields.is_empty() { None } else { Some(fields) }
}

/// The text of a logfmt value. Go's quoting has escapes that JSON lacks, and those are kept as they are.
fn unquoted(value: &str) -> String {
    let Some(inner) = value.strip_prefix('"').and_then(|it| it.strip_suffix('"')) else {
        return value.into();
    };
    let unescape = |part: &str| part.replace("\\n", "\n").replace("\\t", "\t").replace("\\\"", "\"");
    Vec::from_iter(inner.split("\\\\").map(unescape)).join("\\")
}

fn texts_of(fields: &Map<String, Value>) -> Vec<String> {
    let under = |names: &[&str]| {
        let is_named = |key: &str| {
            names.contains(&key.replace(|c: char| !c.is_ascii_alphabetic(), "").to_ascii_lowercase().as_str())
        };
        let values = fields.iter().filter(|(key, _)| is_named(key));
        Vec::from_iter(values.flat_map(|(_, value)| match value {
            Value::String(text) => vec![text.clone()],
            Value::Object(inner) => texts_of(inner),
            _ => Vec::new(),
        }))
    };
    let stacks = under(&STACK_KEYS);
    // A stack repeats its error.
    [under(&MESSAGE_KEYS), if stacks.is_empty() { under(&ERROR_KEYS) } else { stacks }].concat()
}
