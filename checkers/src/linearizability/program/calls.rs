//! Operations whose meaning only the user's program knows.

use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::program::{one_line, write_json, write_string};
use elenchus_core::value::Value;
use elenchus_core::workload::{self, Vocabulary};
use std::borrow::Cow;

/// The first words of the functions that a model need not handle if they are indeterminate.
const READS: [&str; 12] =
    ["read", "get", "list", "scan", "peek", "query", "select", "find", "lookup", "count", "size", "contains"];
/// The function of a Porcupine operation whose input has neither `f` nor `op`.
const UNNAMED: &str = "call";
/// The fields by which such inputs tell their operations apart, in lower case.
const NAMING_FIELDS: [&str; 9] =
    ["operation", "optype", "opcode", "kind", "type", "method", "cmd", "command", "action"];
/// The longest text of an operation, in characters.
const TEXT_MAX: usize = 300;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Call {
    pub f: Box<str>,
    pub key: Option<Value>,
    pub value: Value,
    /// What the client had learned although the operation is indeterminate, such as the reads of a transaction.
    pub partial: Option<Value>,
}

pub(super) type Recorded = Operation<Call, Value>;

/// The operations of a history, in the order of their calls.
pub(super) fn of(history: &History) -> Result<Vec<Recorded>, Malformed> {
    let mut operations = history.operations(&AnyCall)?;
    for operation in operations.iter_mut().filter(|operation| operation.outcome.is_info()) {
        let Some(done) = history.partner(operation.call) else { continue };
        let recorded = history.uncached_value(done);
        // Most harnesses repeat the argument there.
        if !recorded.is_nil() && *recorded != operation.op.value {
            operation.op.partial = Some(recorded.into_owned());
        }
    }
    Ok(operations)
}

/// Decodes any operation. It is never used to record one.
struct AnyCall;

impl Vocabulary for AnyCall {
    type Op = Call;
    type Ret = Value;

    fn encode_op(&self, op: &Call) -> workload::Call {
        workload::Call { f: UNNAMED, key: op.key.clone(), value: op.value.clone() }
    }

    fn encode_ret(&self, _op: &Call, ret: &Value) -> Value {
        ret.clone()
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Call, String> {
        Ok(Call { f: f.into(), key: key.cloned(), value: value.clone(), partial: None })
    }

    fn decode_ret(&self, _op: &Call, value: &Value) -> Result<Value, String> {
        Ok(value.clone())
    }
}

impl Call {
    /// The name of its function in verdicts.
    pub fn name(&self) -> Cow<'_, str> {
        let named = || NAMING_FIELDS.iter().find_map(|name| field(&self.value, name));
        match if &*self.f == UNNAMED { named() } else { None } {
            Some(Value::Str(name)) => Cow::Borrowed(name),
            Some(Value::Int(number)) => Cow::Owned(number.to_string()),
            _ => Cow::Borrowed(&self.f),
        }
    }

    /// The operation with an outcome, as the request `define` lists it.
    pub fn definition(&self, outcome: &Outcome<Value>) -> String {
        let mut json = String::with_capacity(96);
        json.push_str("{\"f\":");
        write_string(&self.f, &mut json);
        json.push_str(",\"key\":");
        write_json(self.key.as_ref().unwrap_or(&Value::Nil), &mut json);
        json.push_str(",\"value\":");
        write_json(&self.value, &mut json);
        match outcome {
            Outcome::Ok(result) => {
                json.push_str(",\"type\":\"ok\",\"result\":");
                write_json(result, &mut json);
            }
            Outcome::Fail(Failure::Refused(found)) => {
                json.push_str(",\"type\":\"refused\",\"result\":");
                write_json(found.as_ref().unwrap_or(&Value::Bool(true)), &mut json);
            }
            Outcome::Fail(Failure::NotDone(_)) | Outcome::Info(_) => json.push_str(",\"type\":\"info\""),
        }
        // Released programs take any `result` for a definite one.
        if let Some(partial) = &self.partial {
            json.push_str(",\"partial\":");
            write_json(partial, &mut json);
        }
        json.push('}');
        json
    }

    /// The operation with an outcome, for people: `pay 1004 → "paid"`.
    pub fn text(&self, outcome: &Outcome<Value>) -> String {
        let mut text = self.f.to_string();
        let mut add = |words: &str, value: Option<&Value>| {
            text.push_str(words);
            value.into_iter().for_each(|value| write_json(value, &mut text));
        };
        if !self.value.is_nil() {
            add(" ", Some(&self.value));
        }
        match outcome {
            Outcome::Ok(result) => add(" → ", Some(result)),
            Outcome::Fail(Failure::Refused(Some(found))) => add(" refused, saw ", Some(found)),
            Outcome::Fail(Failure::Refused(None)) => add(" refused", None),
            Outcome::Fail(Failure::NotDone(_)) => add(" failed", None),
            Outcome::Info(_) if self.partial.is_some() => add(" (indeterminate) → ", self.partial.as_ref()),
            Outcome::Info(_) => add(" (indeterminate)", None),
        }
        one_line(&text, TEXT_MAX)
    }
}

/// The entry of a map with this name, in upper or lower case.
pub(super) fn field<'v>(map: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(entries) = map else { return None };
    let is_meant = |key: &Value| key.as_text().is_some_and(|key| key.eq_ignore_ascii_case(name));
    entries.iter().find(|(key, _)| is_meant(key)).map(|(_, value)| value)
}

/// Whether a value is another one, or has it at any depth.
pub(super) fn contains(whole: &Value, part: &Value) -> bool {
    match whole {
        _ if whole == part => true,
        Value::List(items) | Value::Vector(items) | Value::Set(items) => {
            items.iter().any(|it| contains(it, part))
        }
        Value::Map(entries) => {
            entries.iter().any(|(key, value)| contains(key, part) || contains(value, part))
        }
        _ => false,
    }
}

/// Whether the first word of a function's name says that it only reads, as in `list`, `get-all` or `GetBalance`.
pub fn is_named_like_a_read(f: &str) -> bool {
    READS.iter().any(|word| {
        let begins_with_word = f.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
        begins_with_word && !f[word.len()..].starts_with(|c: char| c.is_lowercase())
    })
}

/// Whether the operation certainly had no effect, and observed nothing.
pub(super) fn has_failed(operation: &Recorded) -> bool {
    matches!(operation.outcome, Outcome::Fail(Failure::NotDone(_)))
}
