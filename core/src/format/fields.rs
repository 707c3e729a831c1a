//! The fields of one event, which a reader collects in any order.

use crate::event::Kind;
use crate::history::{Draft, HistoryBuilder, Malformed};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use std::borrow::Cow;
use std::sync::Arc;

/// The fields of an event that were read so far.
#[derive(Default)]
pub(crate) struct Fields<'a> {
    pub index: Option<u64>,
    pub time: Option<Time>,
    pub process: Option<Process>,
    pub kind: Option<Kind>,
    pub f: Option<Cow<'a, str>>,
    pub key: Option<Value>,
    pub value: Option<Value>,
    pub error: Option<Value>,
    pub extra: Vec<(Arc<str>, Value)>,
}

/// The fields that are not extra fields.
pub(crate) const NAMES: [&str; 8] = ["index", "time", "process", "type", "f", "key", "value", "error"];

impl Fields<'_> {
    /// Completes the event of a transaction: some programs record neither its function nor a process, if there is only
    /// one.
    pub fn complete_transaction(&mut self) {
        if self.f.is_some() && self.process.is_some() {
            return;
        }
        let is_step = |step: &Value| matches!(step.as_items(), Some([f, _, ..]) if f.as_text().is_some());
        let steps = self.value.as_ref().and_then(Value::as_items).unwrap_or_default();
        if !steps.is_empty() && steps.iter().all(is_step) {
            self.f.get_or_insert(Cow::Borrowed("txn"));
            self.process.get_or_insert(Process(0));
        }
    }

    /// The first required field that is missing, if any.
    pub fn missing(&self) -> Option<&'static str> {
        if self.process.is_none() {
            Some("process")
        } else if self.kind.is_none() {
            Some("type")
        } else if self.f.is_none() {
            Some("f")
        } else {
            None
        }
    }

    /// Adds the event to a history. A missing time becomes the event's position, a missing value nil.
    ///
    /// # Panics
    /// When a field is [`Fields::missing`].
    pub fn push_to(self, builder: &mut HistoryBuilder) -> Result<(), Malformed> {
        let position = builder.len() as u64;
        let unit = builder.time_unit();
        builder.push_draft(Draft {
            time: Time(self.time.map_or(position, |time| time.0.saturating_mul(unit))),
            process: self.process.expect("readers refuse events without a process"),
            kind: self.kind.expect("readers refuse events without a type"),
            f: &self.f.expect("readers refuse events without a function"),
            key: self.key,
            value: self.value.unwrap_or(Value::Nil),
            steps: &mut [],
            error: self.error,
            extra: self.extra,
        })
    }
}

/// The integer that a JSON number represents: programs that have only floats write `12.0`.
pub(crate) fn whole(value: &Value) -> Option<i64> {
    /// Above this, not every integer can be represented as a float.
    const EXACT_MAX: f64 = (1_i64 << 53) as f64;
    match value {
        Value::Int(n) => Some(*n),
        Value::Float(x) if x.fract() == 0.0 && x.abs() <= EXACT_MAX => Some(*x as i64),
        _ => None,
    }
}

/// Sets a field that may occur only once.
pub(crate) fn set_once<T>(field: &mut Option<T>, name: &str, value: T) -> Result<(), String> {
    match field.replace(value) {
        None => Ok(()),
        Some(_) => Err(format!("duplicate key `{name}`")),
    }
}

/// Escapes the name of an extra field, so that it is not read as a regular one: `time` as `#time`, `#time` as
/// `##time`.
pub(crate) fn escape(name: &str) -> Cow<'_, str> {
    if is_field(name.trim_start_matches('#')) { Cow::Owned(format!("#{name}")) } else { Cow::Borrowed(name) }
}

/// The inverse of [`escape`].
pub(crate) fn unescape(name: &str) -> &str {
    match name.strip_prefix('#') {
        Some(rest) if is_field(rest.trim_start_matches('#')) => rest,
        _ => name,
    }
}

fn is_field(name: &str) -> bool {
    NAMES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_fields_are_escaped_and_unescaped() {
        for name in ["time", "#time", "##time", "node", "#node", "", "#", "times"] {
            assert_eq!(unescape(&escape(name)), name);
            assert!(!is_field(&escape(name)), "{name}");
        }
        assert_eq!(escape("node"), "node");
        assert_eq!(unescape("#node"), "#node");
    }
}
