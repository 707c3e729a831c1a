//! The user's model or generator, as a process that answers one line at a time (`docs/reference/test-programs.md`).
//!
//! Checkers and workloads start no processes themselves, so they get a [`TestProgram`].

use crate::value::Value;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;

/// What a test program can serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    /// The steps of a sequential specification.
    Model,
    /// The operations of a workload.
    Generator,
    /// A check of a whole history.
    Check,
}

impl Part {
    /// Its name in greetings, and in the variable that selects it.
    pub fn name(self) -> &'static str {
        match self {
            Part::Model => "model",
            Part::Generator => "generator",
            Part::Check => "check",
        }
    }
}

/// A program as a plan keeps it, so that its trial can be checked again after the files have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredProgram {
    /// The directory in which the original files were.
    pub root: PathBuf,
    /// The file or directory that is run, relative to that.
    pub entry: String,
    /// The text of each file, by its relative path.
    pub sources: BTreeMap<String, String>,
}

impl StoredProgram {
    /// Where the original is.
    pub fn path(&self) -> PathBuf {
        self.root.join(&self.entry)
    }
}

/// A program that can be started any number of times.
pub trait TestProgram: Send + Sync {
    /// The name of its file, for messages.
    fn name(&self) -> &str;

    /// Starts it, and waits for the greeting of this part.
    fn start(&self, part: Part) -> Result<Box<dyn Connection>, String>;
}

/// A running program. It ends when this is dropped.
pub trait Connection: Send {
    /// Whether its greeting says that the model has a key function.
    fn has_keys(&self) -> bool;

    /// Sends a line, and returns the next one. After an error, the connection is useless.
    fn exchange(&mut self, request: &str, limit: Duration) -> Result<String, Trouble>;
}

/// Why a request has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The program reported an error, perhaps at this position of the request.
    Error {
        /// Its text.
        message: String,
        /// The position.
        at: Option<usize>,
    },
    /// It did not answer in time.
    Silent,
    /// It exited or broke the protocol, as this clause says.
    Gone(String),
}

/// The longest part of a response or a traceback that is shown, in characters.
const SHOWN_MAX: usize = 2_000;

/// Sends a request, and decodes the `ok` of its response.
pub fn ask<T: DeserializeOwned>(
    connection: &mut dyn Connection,
    request: &str,
    limit: Duration,
) -> Result<T, Trouble> {
    #[derive(Deserialize)]
    struct Success<T> {
        ok: T,
    }
    #[derive(Deserialize)]
    struct Failure {
        error: String,
        at: Option<usize>,
    }
    let line = connection.exchange(request, limit)?;
    let unfit = match serde_json::from_str::<Success<T>>(&line) {
        Ok(success) => return Ok(success.ok),
        Err(unfit) => unfit,
    };
    Err(match serde_json::from_str::<Failure>(&line) {
        Ok(Failure { error, at }) => Trouble::Error { message: one_line(&error, SHOWN_MAX), at },
        Err(_) => Trouble::Gone(format!("gave an invalid response ({unfit}): {}", one_line(&line, 200))),
    })
}

/// The beginning of a program's text, as one line without control characters.
pub fn one_line(text: &str, characters_max: usize) -> String {
    // Python underlines the failed expression, which means nothing once the lines are joined.
    let has_words = |line: &&str| !line.chars().all(|c| "^~".contains(c));
    let lines = Vec::from_iter(text.lines().map(str::trim).filter(has_words));
    let joined = lines.join(" | ").replace(char::is_control, " ");
    match joined.char_indices().nth(characters_max) {
        Some((end, _)) => format!("{}…", &joined[..end]),
        None => joined,
    }
}

/// Appends a value as the JSON that a program gets. Keywords become strings, sets become lists, tags are dropped, and the
/// keys of maps become text.
pub fn write_json(value: &Value, json: &mut String) {
    match value {
        Value::Nil => json.push_str("null"),
        Value::Bool(truth) => _ = write!(json, "{truth}"),
        Value::Int(number) => _ = write!(json, "{number}"),
        Value::BigInt(digits) => json.push_str(digits),
        Value::Float(number) if number.is_finite() => _ = write!(json, "{number:?}"),
        Value::Float(number) => write_string(&number.to_string(), json),
        Value::Char(character) => write_string(&character.to_string(), json),
        Value::Str(text) | Value::Keyword(text) | Value::Symbol(text) | Value::Decimal(text) => {
            write_string(text, json);
        }
        Value::Tagged(tagged) => write_json(&tagged.1, json),
        Value::List(items) | Value::Vector(items) | Value::Set(items) => {
            json.push('[');
            for (at, item) in items.iter().enumerate() {
                json.push_str(if at == 0 { "" } else { "," });
                write_json(item, json);
            }
            json.push(']');
        }
        Value::Map(entries) => {
            json.push('{');
            for (at, (key, item)) in entries.iter().enumerate() {
                json.push_str(if at == 0 { "" } else { "," });
                match key.as_text() {
                    Some(text) => write_string(text, json),
                    None => write_string(&key.to_string(), json),
                }
                json.push(':');
                write_json(item, json);
            }
            json.push('}');
        }
    }
}

/// Appends text as a JSON string.
pub fn write_string(text: &str, json: &mut String) {
    if text.bytes().all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\') {
        json.extend(["\"", text, "\""]);
    } else {
        json.push_str(&serde_json::Value::from(text).to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_edn_value_becomes_plain_json() {
        let value =
            crate::format::edn::read_value(r#"{0 #{:a} :b (1.0 nil "x\n\"") [1] #inst "2020"}"#).unwrap();
        let mut json = String::new();
        write_json(&value, &mut json);
        assert_eq!(json, r#"{"0":["a"],"b":[1.0,null,"x\n\""],"[1]":"2020"}"#);
    }

    #[test]
    fn a_traceback_becomes_one_harmless_line() {
        assert_eq!(one_line("KeyError\n  x[1]\n  ~^^^\n\u{1b}[2J", 100), "KeyError | x[1] |  [2J");
        assert_eq!(one_line("ééé", 2), "éé…");
    }
}
