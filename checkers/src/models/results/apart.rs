//! Checks the sizes and flags of a long history apart from its values.
//!
//! One order must explain both, but finding it takes a plain search, which few histories are short enough for. On their
//! own, sizes are the history of a counter, and flags that of a register with two values. These are quick to check.

use super::measured::Claim;
use crate::linearizability::Subject;
use crate::models::catalogue::{self, Choices};
use crate::models::register::NilReads;
use elenchus_core::access::Access;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Event, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::HashMap;

/// The most operations on one key whose results and values are checked together.
const TOGETHER_MAX: usize = 48;

/// What some results are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aspect {
    /// The number of items in a collection.
    Items,
    /// The length of a key's text.
    Length,
    /// Whether a key exists.
    Existence,
}

/// The checker of such results.
pub(super) struct Measures {
    /// The checker of results and values together.
    pub together: Box<dyn Checker>,
    pub aspects: Vec<Aspect>,
    pub choices: Choices,
}

/// An operation of a counter or a register: its function, its argument, and its result if it succeeded.
type Projected = (&'static str, Value, Value);

impl Checker for Measures {
    fn name(&self) -> &str {
        self.together.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let mut lengths: HashMap<Option<u32>, usize> = HashMap::new();
        history.invocations().for_each(|call| *lengths.entry(history.key_id(call)).or_default() += 1);
        if lengths.values().all(|length| *length <= TOGETHER_MAX) {
            return self.together.check(history, budget);
        }
        let verdicts = self.aspects.iter().map(|aspect| self.check_aspect(*aspect, history, budget));
        let verdicts = verdicts.collect::<Result<Vec<_>, _>>()?;
        Ok(verdicts.into_iter().max_by_key(|verdict| verdict.validity).expect("there is an aspect"))
    }
}

impl Measures {
    fn check_aspect(&self, aspect: Aspect, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let absent = self.choices.initial.clone().unwrap_or(Value::Nil);
        let (model, initial, shown) = match aspect {
            Aspect::Items => {
                ("counter", count(absent.as_items().map_or(0, <[Value]>::len)), "a counter of the items")
            }
            Aspect::Length => ("counter", length(&absent), "a counter of the bytes"),
            Aspect::Existence => {
                ("cas-register", Value::Bool(false), "a register that says whether the key exists")
            }
        };
        let projected = history.rewritten(&mut |call, done| {
            let result = done.as_ref().filter(|done| done.kind == Kind::Ok).map(|done| &done.value);
            let is_unknown_read = &*call.f == "get" && self.choices.nil_reads == NilReads::SawNothing;
            let result = result.filter(|result| !(is_unknown_read && result.is_nil()));
            let is_blind_read = &*call.f == "get" && result.is_none();
            let (f, argument, answer) = match aspect {
                Aspect::Items => as_items(call, result),
                Aspect::Length => as_length(call, result, &absent),
                Aspect::Existence => as_existence(call, result, &absent),
            };
            call.f = f.into();
            call.value = argument;
            if let Some(done) = done {
                let kind = if is_blind_read { Kind::Fail } else { done.kind };
                *done = Event { kind, f: call.f.clone(), value: answer, error: None, ..done.clone() };
            }
            Ok(())
        })?;
        // The model's own checker has decided whether the history shows enough.
        let choices = Choices { initial: Some(initial), subject: Subject::History, ..Choices::default() };
        let entry = catalogue::named(model).expect("it is in the catalogue");
        let mut verdict =
            (entry.checker)(&choices).expect("the initial value fits").check(&projected, budget)?;
        verdict.why += &match verdict.validity {
            Validity::Valid => ", and so are the results of the updates, in an order of their own".into(),
            _ => format!("; the operations are shown as those of {shown}"),
        };
        Ok(verdict)
    }
}

fn count(number: usize) -> Value {
    Value::Int(number as i64)
}

fn length(value: &Value) -> Value {
    count(if value.is_nil() { 0 } else { value.as_text().map_or_else(|| value.to_string().len(), str::len) })
}

fn as_items(call: &Event, result: Option<&Value>) -> Projected {
    let adds = Access::of(&call.f, &call.value, None) == Access::Write;
    let is_peek = matches!(&*call.f, "peek" | "top");
    match (adds, result.and_then(Claim::decoded), result) {
        (true, Some(Claim::Size(size)), _) => ("add-and-fetch", count(1), size.into()),
        (true, Some(Claim::Offset(offset)), _) => ("fetch-and-add", count(1), offset.into()),
        (true, ..) => ("add", count(1), Value::Nil),
        (false, _, Some(Value::Nil)) => ("read", Value::Nil, count(0)),
        (false, ..) => ("add", Value::Int(if is_peek { 0 } else { -1 }), Value::Nil),
    }
}

/// The value that a `put`, a `cas` or a `delete` leaves.
fn written<'v>(call: &'v Event, absent: &'v Value) -> &'v Value {
    match (&*call.f, call.value.as_items()) {
        ("cas", Some([_, to])) => to,
        ("delete", _) => absent,
        _ => &call.value,
    }
}

fn as_length(call: &Event, result: Option<&Value>, absent: &Value) -> Projected {
    match (&*call.f, result.and_then(Claim::decoded)) {
        ("get", _) => ("read", Value::Nil, length(result.unwrap_or(&Value::Nil))),
        ("append", Some(Claim::Size(size))) => ("add-and-fetch", length(&call.value), size.into()),
        ("append", _) => ("add", length(&call.value), Value::Nil),
        _ => ("reset", length(written(call, absent)), Value::Nil),
    }
}

fn as_existence(call: &Event, result: Option<&Value>, absent: &Value) -> Projected {
    match (&*call.f, result.and_then(Claim::decoded)) {
        ("get", _) => ("read", Value::Nil, Value::Bool(result != Some(absent))),
        (_, Some(Claim::Existed(existed))) => {
            ("cas", Value::vector([existed, false].map(Value::Bool)), Value::Nil)
        }
        ("append", _) => ("write", Value::Bool(true), Value::Nil),
        _ => ("write", Value::Bool(written(call, absent) != absent), Value::Nil),
    }
}
