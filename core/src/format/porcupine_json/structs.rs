//! Decodes the input and the output of an operation, which are structs of the user's Go program.
//!
//! Go prints every field of a struct, so a field that an operation does not use has its zero value.

use super::GoHabits;
use crate::access::Access;
use crate::event::Kind;
use crate::mapping::{IGNORED, Mapping};
use crate::value::Value;
use std::collections::HashMap;
use std::sync::Arc;

/// The fields of an input, besides `op`.
pub(super) const INPUT_FIELDS: [&str; 8] = ["f", "key", "value", "from", "to", "amount", "owner", "version"];
/// The fields of an output, besides `value`.
pub(super) const OUTPUT_FIELDS: [&str; 7] = ["ok", "exists", "unknown", "error", "type", "saw", "fence"];

/// The functions that have the numbers 0, 1 and 2 in the labs of MIT 6.5840.
pub(super) const NUMBERED: [&str; 3] = ["get", "put", "append"];

/// The input of an operation.
pub(super) struct Input {
    pub f: Arc<str>,
    pub key: Option<Value>,
    pub value: Value,
}

/// The return of an operation.
pub(super) struct End {
    pub at: i64,
    pub kind: Kind,
    pub output: Value,
    pub error: Option<Value>,
    /// Whether the output is a zero value in a struct.
    pub may_be_unset: bool,
}

impl End {
    /// The time of a return that never came.
    pub const NEVER: i64 = i64::MAX;

    /// The end of an operation that never returned, if the user's model can get something from its output.
    pub(crate) fn of_partial_result(output: Value) -> Option<End> {
        (!output.is_nil()).then_some(End {
            at: End::NEVER,
            kind: Kind::Info,
            output,
            error: None,
            may_be_unset: false,
        })
    }
}

/// Decodes the structs of one file.
pub(super) struct Decoder<'m> {
    pub mapping: &'m Mapping,
    pub habits: GoHabits,
    /// The functions that the numbers stand for if no rule names them.
    numbered: [&'static str; 3],
    /// Which of these numbers occur.
    pub guessed: [bool; 3],
    /// Whether an input has `from` and `to`.
    pub has_cas_fields: bool,
    names: HashMap<Box<str>, Arc<str>>,
}

impl<'m> Decoder<'m> {
    pub fn new(mapping: &'m Mapping, numbered: [&'static str; 3]) -> Decoder<'m> {
        let habits = GoHabits::default();
        Decoder {
            mapping,
            habits,
            numbered,
            guessed: [false; 3],
            has_cas_fields: false,
            names: HashMap::new(),
        }
    }

    /// The interned name.
    pub fn name(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return known.clone();
        }
        let new: Arc<str> = name.into();
        self.names.insert(name.into(), new.clone());
        new
    }

    /// Our name of a field, in lower case.
    pub fn field(&self, f: Option<&str>, name: &Value, content: &Value) -> String {
        self.mapping.field(f, name.as_text().unwrap_or_default(), content).to_ascii_lowercase()
    }

    fn names_function(&self, (name, content): &(Value, Value)) -> bool {
        matches!(&*self.field(None, name, content), "f" | "op")
    }

    /// Decodes an input. The names of its fields may be in upper or lower case.
    pub fn input(&mut self, input: Value) -> Result<Input, String> {
        const EXPECTED: &str = "expected an input such as {\"f\":\"write\",\"key\":\"x\",\"value\":1}";
        let Value::Map(fields) = input else { return Err(format!("{EXPECTED}, found {input}")) };
        if fields.is_empty() {
            return Err(format!("{EXPECTED}, but this one is empty: {UNEXPORTED}"));
        }
        let mut functions = fields.iter().filter(|field| self.names_function(field));
        let function = match (functions.next(), functions.next()) {
            (Some((_, function)), None) => function,
            (_, Some((name, _))) => return Err(format!("duplicate input key {name}")),
            (None, None) => return Err(format!("{EXPECTED}, but this one has no \"f\"")),
        };
        let f = self.function(function)?;
        let mut known: [Option<Value>; INPUT_FIELDS.len()] = Default::default();
        for (name, content) in fields {
            let ours = self.field(Some(&f), &name, &content);
            if matches!(&*ours, "op" | IGNORED) || self.mapping.ignores(&f) {
                continue;
            }
            let Some(at) = INPUT_FIELDS.iter().position(|field| *field == ours) else {
                return Err(format!(
                    "unknown input key {name}: expected f (or op), key, value, version, from, to, amount or owner{}",
                    how_to_ignore(&name)
                ));
            };
            // A struct may have one field for the value of a put, and another one for that of an append.
            match &known[at] {
                Some(earlier) if !is_zero(earlier) && !is_zero(&content) => {
                    return Err(format!("duplicate input key {name}"));
                }
                Some(_) if is_zero(&content) => {}
                _ => known[at] = Some(content),
            }
        }
        let [_, key, value, from, to, amount, owner, version] = known;
        self.has_cas_fields |= from.is_some() && to.is_some();
        let value = value.unwrap_or(Value::Nil);
        let entry = |name: &str, content: Value| (Value::str(name), content);
        let (f, value) = match (self.mapping.function(&f), version) {
            ("get", Some(_)) => (self.name(GET_VERSIONED), Value::Nil),
            ("put", Some(version)) => (self.name(PUT_VERSIONED), Value::vector([value, version])),
            (_, Some(_)) => return Err(format!("expected get or put in an input with a version, found {f}")),
            (ours, None) => {
                let value = match (ours, from, to, amount, owner) {
                    ("cas", Some(from), Some(to), ..) => Value::vector([from, to]),
                    ("cas", Some(from), None, ..) if value.as_items().is_none() => {
                        Value::vector([from, value])
                    }
                    ("transfer", Some(from), Some(to), amount, _) => {
                        let amount = amount.unwrap_or(value);
                        Value::Map([entry("from", from), entry("to", to), entry("amount", amount)].into())
                    }
                    ("acquire" | "release", .., Some(owner)) => Value::Map([entry("owner", owner)].into()),
                    (.., Some(amount), _) if value.is_nil() => amount,
                    _ => value,
                };
                (f, value)
            }
        };
        Ok(Input { f, key, value })
    }

    /// The function of an input that stays whole: its `f` or `op` as it is written, or else `call`.
    pub fn function_in(&mut self, input: &Value) -> Result<Arc<str>, String> {
        let fields = match input {
            Value::Map(fields) if fields.is_empty() => {
                return Err(format!("this input is empty: {UNEXPORTED}"));
            }
            Value::Map(fields) => &fields[..],
            _ => &[],
        };
        let function = fields.iter().find(|field| self.names_function(field));
        Ok(match function {
            Some((_, function)) => {
                self.name(&function.as_text().map_or_else(|| function.to_string(), str::to_owned))
            }
            None => self.name("call"),
        })
    }

    /// The name of a function as the file has it. Only a number that no rule names gets that of the labs.
    fn function(&mut self, function: &Value) -> Result<Arc<str>, String> {
        let written = function.as_text().map_or_else(|| function.to_string(), str::to_ascii_lowercase);
        let has_rule = self.mapping.renamed_function(&written).is_some() || self.mapping.ignores(&written);
        if has_rule || function.as_text().is_some() {
            return Ok(self.name(&written));
        }
        let number = function.as_int().and_then(|number| usize::try_from(number).ok());
        let Some(number) = number.filter(|number| *number < NUMBERED.len()) else {
            let [get, put, append] = NUMBERED;
            return Err(format!(
                "expected a function: its name, or 0 ({get}), 1 ({put}), 2 ({append}), found {function}; name it as \
                 in --map {function}=delete"
            ));
        };
        self.guessed[number] = true;
        Ok(self.name(self.numbered[number]))
    }

    /// Decodes an output: a value, or an object with further fields.
    pub fn output(&mut self, at: i64, input: &Input, output: Value) -> Result<End, String> {
        let mapping = self.mapping;
        let f = mapping.function(&input.f);
        if [GET_VERSIONED, PUT_VERSIONED].contains(&f) {
            return decode_versioned(at, input, &output, mapping);
        }
        let mut end = End { at, kind: Kind::Ok, output: Value::Nil, error: None, may_be_unset: false };
        let fields = match output {
            _ if mapping.ignores(&input.f) => return Ok(end),
            Value::Map(fields) => fields,
            // A bare boolean says whether the swap happened.
            Value::Bool(_) if f == "cas" => [(Value::str("ok"), output)].into(),
            Value::Nil if f == "cas" => [].into(),
            output => return Ok(End { output, ..end }),
        };
        let is_read = Access::of(f, &input.value, None) == Access::Read;
        if fields.is_empty() && is_read {
            self.habits.has_empty_read = true;
        }
        let mut saw = None;
        let mut exists = None;
        let mut is_ok = false;
        for (name, content) in fields {
            match (&*self.field(Some(&input.f), &name, &content), content) {
                ("ok", Value::Bool(true)) if f == "contains" && end.output.is_nil() => is_ok = true,
                (IGNORED, _) | ("ok", Value::Bool(true)) | ("unknown", Value::Bool(false)) => {}
                ("value", value) if end.output.is_nil() || is_zero(&end.output) => end.output = value,
                ("value", value) if is_zero(&value) => {}
                ("fence", fence) if f == "acquire" => {
                    end.output = Value::Map([(Value::str("fence"), fence)].into())
                }
                ("fence", _) => {}
                ("saw", value) => saw = Some(value),
                ("exists", Value::Bool(there)) => exists = Some(there),
                ("ok", Value::Bool(false)) if end.kind == Kind::Ok => end.kind = Kind::Fail,
                ("ok", Value::Bool(false)) => {}
                ("unknown", Value::Bool(true)) => end.kind = Kind::Info,
                // An operation has no type. What a rule calls so is its status.
                ("error" | "type", error)
                    if is_no_error(&error) || mapping.means_success(&input.f, &error) => {}
                ("error" | "type", error) => {
                    end.kind = Kind::Info;
                    end.error = Some(error);
                }
                (_, content) => {
                    return Err(format!(
                        "expected the output keys value, ok, saw, exists, unknown (boolean) or error \
                         (string), found {name} with {content}{}",
                        how_to_ignore(&name)
                    ));
                }
            }
        }
        self.habits.tells_absence |= exists.is_some();
        match exists {
            Some(there) if matches!(f, "delete" | "remove" | "contains") && is_zero(&end.output) => {
                end.output = Value::Bool(there);
            }
            Some(false) => end.output = Value::Nil,
            // Without a value, `Ok` is the answer.
            None if is_ok && end.output.is_nil() => end.output = Value::Bool(true),
            _ => {}
        }
        match end.kind {
            // Go prints a zero value if no value was found, so only `saw` is an observation.
            Kind::Fail => {
                end.output = input.value.clone();
                end.error = Some(Value::vector([Value::str("refused")].into_iter().chain(saw)));
            }
            // The status may yet turn out to mean success, and the user's model gets any partial result.
            Kind::Info
                if !end.output.is_nil() && (mapping.keeps_structs || input.value.is_nil() || is_read) => {}
            Kind::Info => end.output = input.value.clone(),
            _ if f == "cas" => {
                // The result false says that the cas did not succeed after all.
                if end.output == Value::Bool(true) || is_zero(&end.output) && end.output != Value::Bool(false)
                {
                    end.output = input.value.clone();
                }
            }
            _ => end.may_be_unset = is_zero(&end.output),
        }
        Ok(end)
    }
}

fn how_to_ignore(name: &Value) -> String {
    format!(" (if it does not matter, use --map {}=ignore)", name.as_text().unwrap_or_default())
}

/// Why Go prints a struct as `{}`.
pub(super) const UNEXPORTED: &str = "Go's encoding/json prints only exported fields, so begin the names of the struct's fields with a capital letter";

/// Whether Go gives this value to a field that was not set.
pub(super) fn is_zero(value: &Value) -> bool {
    matches!(value, Value::Nil | Value::Int(0) | Value::Bool(false)) || value.as_text() == Some("")
}

fn is_no_error(error: &Value) -> bool {
    is_zero(error)
        || error
            .as_text()
            .is_some_and(|text| ["ok", "success"].iter().any(|word| text.eq_ignore_ascii_case(word)))
}

const GET_VERSIONED: &str = "get-versioned";
const PUT_VERSIONED: &str = "put-versioned";

/// Decodes an output of the versioned store of MIT 6.5840 (`KvOutput` in its `models1/kv.go`).
fn decode_versioned(at: i64, input: &Input, output: &Value, mapping: &Mapping) -> Result<End, String> {
    let expected = || format!("expected an output with Value, Version and Err, found {output}");
    let Value::Map(fields) = output else { return Err(expected()) };
    let field = |name: &str| {
        let is_meant = |ours: &str| ours.eq_ignore_ascii_case(name) || (name, ours) == ("err", "error");
        let found = fields
            .iter()
            .find(|(key, value)| key.as_text().is_some_and(|key| is_meant(mapping.field(None, key, value))));
        found.map(|(_, value)| value.clone()).filter(|_| fields.len() <= 3).ok_or_else(expected)
    };
    let (error, absent) = (field("err")?, Value::vector([Value::Nil, Value::Int(0)]));
    let refused = |saw: Option<Value>| Some(Value::vector([Value::str("refused")].into_iter().chain(saw)));
    let (kind, output, error) = match (&*input.f, error.as_text().unwrap_or_default()) {
        (GET_VERSIONED, "OK") => (Kind::Ok, Value::vector([field("value")?, field("version")?]), None),
        (GET_VERSIONED, "ErrNoKey") => (Kind::Ok, absent, None),
        (_, "OK") => (Kind::Ok, input.value.clone(), None),
        (_, "ErrNoKey") => (Kind::Fail, input.value.clone(), refused(Some(absent))),
        (PUT_VERSIONED, "ErrVersion") => (Kind::Fail, input.value.clone(), refused(None)),
        (_, "ErrMaybe" | "ErrWrongLeader" | "ErrWrongGroup") => {
            (Kind::Info, input.value.clone(), Some(error))
        }
        _ => {
            return Err(format!(
                "expected OK, ErrNoKey, ErrVersion (of a put), ErrMaybe, ErrWrongLeader or ErrWrongGroup, found {error}"
            ));
        }
    };
    Ok(End { at, kind, output, error, may_be_unset: false })
}
