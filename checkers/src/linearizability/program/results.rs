//! Whether the recorded results of a function say anything that a model should check.

use super::calls::{Recorded, contains, field};
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The results that only say that a request was served, in lower case.
const ACKNOWLEDGEMENTS: [&str; 8] = ["", "ok", "done", "success", "succeeded", "ack", "acked", "pong"];
/// The fields and results by which a Porcupine history says that an operation got no reply.
const NO_REPLY: [&str; 6] = ["unknown", "timeout", "timedout", "indeterminate", "err", "error"];
/// A number that an update has returned so often, and no other, is a status.
const REPEATS_MIN: usize = 3;
/// The most results of a function that are kept as examples.
const EXAMPLES_MAX: usize = 4;

/// What the results of a function say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    /// They are nil, a word such as `ok`, or a part of the argument. Only for a read is that an answer.
    Blank,
    /// They are always the same. For an update, that is an acknowledgement.
    Constant,
    Informative,
}

pub(super) struct Results<'h> {
    pub content: Content,
    /// A few that differ from each other.
    pub examples: BTreeSet<&'h Value>,
}

/// The scalars that the results have under one name.
#[derive(Default)]
struct Field<'h> {
    first: Option<&'h Value>,
    count: usize,
    varies: bool,
}

/// The results of each function that has any, by its name.
pub(super) fn by_function(operations: &[Recorded]) -> BTreeMap<String, Results<'_>> {
    let mut functions: BTreeMap<_, (BTreeMap<&str, Field<'_>>, BTreeSet<&Value>)> = BTreeMap::new();
    for operation in operations {
        let Outcome::Ok(result) = &operation.outcome else { continue };
        if is_no_reply(result) {
            continue;
        }
        let (fields, examples) = functions.entry(operation.op.name()).or_default();
        if examples.len() < EXAMPLES_MAX {
            examples.insert(result);
        }
        visit_scalars(result, "", &mut |name, scalar| {
            if !contains(&operation.op.value, scalar) && operation.op.key.as_ref() != Some(scalar) {
                let field = fields.entry(name).or_default();
                field.varies |= *field.first.get_or_insert(scalar) != scalar;
                field.count += 1;
            }
        });
    }
    let summaries = functions.into_iter().map(|(name, (fields, examples))| {
        let content = fields.iter().map(|(name, field)| field.content(name)).max().unwrap_or(Content::Blank);
        (name.into_owned(), Results { content, examples })
    });
    summaries.collect()
}

impl Field<'_> {
    fn content(&self, name: &str) -> Content {
        let Some(value) = self.first else { return Content::Blank };
        let is_in_struct = !name.is_empty();
        match value {
            _ if self.varies => Content::Informative,
            _ if is_blank(value) && (is_in_struct || !matches!(value, Value::Bool(_) | Value::Int(_))) => {
                Content::Blank
            }
            Value::Bool(true) if is_one_of(&ACKNOWLEDGEMENTS[1..], name) => Content::Blank,
            // These are counts of rows, and the statuses of HTTP.
            Value::Int(0 | 1 | 200..=204) => Content::Constant,
            Value::Int(_) | Value::BigInt(_) | Value::Float(_) if self.count < REPEATS_MIN => {
                Content::Informative
            }
            _ => Content::Constant,
        }
    }
}

/// Whether it is an acknowledgement, or what Go prints for a field that was not set.
fn is_blank(value: &Value) -> bool {
    matches!(value, Value::Nil | Value::Bool(false) | Value::Int(0))
        || value.as_text().is_some_and(|text| is_one_of(&ACKNOWLEDGEMENTS, text))
}

fn is_no_reply(result: &Value) -> bool {
    result.as_text().is_some_and(|text| is_one_of(&NO_REPLY, text))
        || NO_REPLY.iter().filter_map(|name| field(result, name)).any(|flag| !is_blank(flag))
}

fn is_one_of(words: &[&str], text: &str) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(text))
}

/// Calls `visit` with each scalar of a value, and the name of the nearest entry around it.
fn visit_scalars<'v>(value: &'v Value, name: &'v str, visit: &mut dyn FnMut(&'v str, &'v Value)) {
    match value {
        Value::List(items) | Value::Vector(items) | Value::Set(items) => {
            items.iter().for_each(|item| visit_scalars(item, name, visit));
        }
        Value::Map(entries) => {
            entries.iter().for_each(|(key, item)| visit_scalars(item, key.as_text().unwrap_or(name), visit));
        }
        scalar => visit(name, scalar),
    }
}
