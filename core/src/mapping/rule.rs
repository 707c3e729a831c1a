//! One rule of a mapping: `THEIRS=OURS`, or `F:THEIRS=OURS` for the operations of one function.
//!
//! The word on the right decides what the left side is: a function, a field, a type or a value.

use crate::event::Kind;
use crate::format::edn;
use crate::plain;
use crate::value::Value;
use std::sync::atomic::{AtomicBool, Ordering};

/// The fields that a rule can name.
const FIELDS: [&str; 21] = [
    "process", "type", "f", "time", "key", "value", "error", "input", "output", "call", "return", "from",
    "to", "amount", "owner", "fence", "version", "ok", "exists", "unknown", "saw",
];

/// The left side of a rule about all results of a function.
const RESULT: &str = "result";

/// What the result of an update says about the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultMeaning {
    /// The value or the count before the update.
    Previous,
    /// The value or the count after it.
    New,
    /// The number of items, or the length of a text, after it.
    Size,
    /// The number of items before it.
    Offset,
    /// Whether it changed the object.
    Changed,
    /// A fencing token.
    Token,
    /// Nothing.
    Ignored,
}

impl ResultMeaning {
    const ALL: [ResultMeaning; 7] =
        [Self::Previous, Self::New, Self::Size, Self::Offset, Self::Changed, Self::Token, Self::Ignored];

    /// Its word in a rule.
    pub fn word(self) -> &'static str {
        match self {
            Self::Previous => "previous",
            Self::New => "new",
            Self::Size => "size",
            Self::Offset => "offset",
            Self::Changed => "changed",
            Self::Token => "token",
            Self::Ignored => "ignore",
        }
    }

    /// The rule that gives the results of this function this meaning.
    pub fn rule(self, f: &str) -> String {
        format!("{f}:{RESULT}={}", self.word())
    }
}

/// The right side of a rule.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Ours {
    Function(String),
    Field(&'static str),
    /// The function or the field is left out.
    Ignore,
    /// The value stands for nil.
    Absent,
    /// The type, result or error stands for this kind of event. `ok` is also the name of a field.
    Kind(Kind),
    /// The result or error means that the system looked at its state, and declined.
    Refused,
    Result(ResultMeaning),
}

/// A rule that cannot be understood.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{rule}`: {what}")]
pub struct RuleError {
    rule: String,
    what: String,
}

#[derive(Debug)]
pub(super) struct Rule {
    /// As the user wrote it.
    pub text: String,
    /// The only function to which it applies.
    pub function: Option<String>,
    /// The left side as a name.
    pub name: String,
    /// The left side as a value.
    pub value: Value,
    pub ours: Ours,
    is_used: AtomicBool,
}

impl Rule {
    pub fn parse(text: &str) -> Result<Rule, RuleError> {
        let refuse = |what: &str| RuleError { rule: text.into(), what: what.into() };
        let Some((left, word)) = text.rsplit_once('=') else {
            return Err(refuse("expected THEIRS=OURS, such as set=write, ping=ignore, Kind=f or -1=absent"));
        };
        let (function, theirs) = split_function(left.trim());
        let word = word.trim().trim_start_matches(':');
        let is_about_results = function.is_some() && theirs == RESULT;
        let result = ResultMeaning::ALL.into_iter().find(|meaning| meaning.word() == word);
        let ours = match (word, result) {
            ("", _) => return Err(refuse("expected a name after `=`; `ignore` leaves something out")),
            (_, Some(meaning)) if is_about_results => Ours::Result(meaning),
            ("ignore", _) => Ours::Ignore,
            (_, Some(_)) if theirs == RESULT => {
                return Err(refuse(&format!("name the function too, as in add:{RESULT}={word}")));
            }
            ("absent", _) => Ours::Absent,
            ("refused", _) => Ours::Refused,
            ("invoke", _) => Ours::Kind(Kind::Invoke),
            ("ok", _) => Ours::Kind(Kind::Ok),
            ("failed" | "fail", _) => Ours::Kind(Kind::Fail),
            ("indeterminate" | "info", _) => Ours::Kind(Kind::Info),
            _ => FIELDS
                .iter()
                .find(|field| **field == word)
                .map_or(Ours::Function(word.into()), |f| Ours::Field(f)),
        };
        match &ours {
            Ours::Function(_) if is_about_results => {
                let words = ResultMeaning::ALL.map(ResultMeaning::word).join(", ");
                return Err(refuse(&format!("expected one of {words} after `=`")));
            }
            Ours::Function(_) if function.is_some() => {
                let what = "expected a field, `ignore`, `absent`, `ok`, `failed`, `refused` or `indeterminate` after `=`";
                return Err(refuse(what));
            }
            Ours::Function(_) | Ours::Field(_) | Ours::Ignore if theirs.is_empty() => {
                return Err(refuse("expected a name before `=`"));
            }
            _ => {}
        }
        let value = value_of(theirs);
        Ok(Rule {
            text: text.into(),
            function: function.map(str::to_owned),
            name: value.as_text().unwrap_or(theirs).into(),
            value,
            ours,
            is_used: AtomicBool::new(false),
        })
    }

    /// Whether the left side is this name. Go's programs capitalise theirs.
    pub fn names(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// Whether the left side is this value. A string, a keyword and a symbol with one text are the same.
    pub fn is_value(&self, value: &Value) -> bool {
        match (self.value.as_text(), value.as_text()) {
            (Some(own), Some(other)) => own == other,
            _ => self.value == *value,
        }
    }

    /// The same for an error, which is text even if it reads like another value, as `"nil"` does.
    pub fn is_error(&self, error: &Value) -> bool {
        self.is_value(error) || error.as_text() == Some(&self.name)
    }

    /// Whether it names a field that has this content. `value=ok` means the status `value`, unless that field is a flag.
    pub fn names_field(&self, name: &str, content: &Value) -> bool {
        let means_status = self.ours == Ours::Kind(Kind::Ok) && self.names("value");
        self.field().is_some() && self.names(name) && (!means_status || matches!(content, Value::Bool(_)))
    }

    /// The item of a list that it names as a field, as in `0=key`.
    pub fn position(&self) -> Option<usize> {
        if matches!(self.ours, Ours::Field(_)) { usize::try_from(self.value.as_int()?).ok() } else { None }
    }

    /// The field that the left side is, if it can be one.
    pub fn field(&self) -> Option<&'static str> {
        match self.ours {
            Ours::Field(field) => Some(field),
            Ours::Kind(Kind::Ok) => Some("ok"),
            Ours::Ignore => Some(super::IGNORED),
            _ => None,
        }
    }

    /// Notes that the rule has changed something.
    pub fn mark_used(&self) -> &Rule {
        self.is_used.store(true, Ordering::Relaxed);
        self
    }

    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }
}

/// The function before the first colon, unless that colon belongs to a value.
fn split_function(left: &str) -> (Option<&str>, &str) {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_./?!".contains(c));
    match left.split_once(':') {
        Some((function, rest)) if is_name(function) => (Some(function), rest.trim()),
        _ => (None, left),
    }
}

/// A value in JSON or EDN, or else a string. A shell removes the quotes around `""` and `"not found"`.
fn value_of(text: &str) -> Value {
    plain::parse_json(text).ok().or_else(|| edn::read_value(text).ok()).unwrap_or_else(|| Value::str(text))
}

/// The rules of a list, which has commas between them. A comma within quotes or brackets belongs to a value.
pub(super) fn split(list: &str) -> Vec<&str> {
    let mut rules = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (at, c) in list.char_indices() {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '[' | '{' | '(' => depth += 1,
            ']' | '}' | ')' => depth = depth.saturating_sub(1),
            // A comma before the `=` is in a text whose quotes the shell has removed.
            ',' if depth == 0 && list[start..at].contains('=') => {
                rules.push(list[start..at].trim());
                start = at + 1;
            }
            _ => {}
        }
    }
    let last = list[start..].trim();
    if !last.is_empty() || rules.is_empty() {
        rules.push(last);
    }
    rules
}

impl RuleError {
    pub(super) fn conflict(rule: &Rule, earlier: &Rule) -> RuleError {
        RuleError {
            rule: rule.text.clone(),
            what: format!("contradicts `{}`; remove one of them", earlier.text),
        }
    }
}
