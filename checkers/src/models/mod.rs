//! Sequential models and the vocabularies of their operations, used by workloads and by `elenchus check`.
//!
//! Each operation has a `key`, any [`Value`], that names the object on which it acts. In a history without
//! keys the key is `nil`, and it is written without a key column.
//!
//! | module | object | checked by |
//! |---|---|---|
//! | [`register`] | read, write, compare-and-set | [`crate::linearizability`] |
//! | [`kv`] | get, put, append, compare-and-set, delete | [`crate::linearizability`] |
//! | [`multi_register`] | transactions that read and write registers | [`crate::linearizability`] |
//! | [`queue`] | enqueue, dequeue, peek: first in, first out | [`crate::linearizability`] |
//! | [`mod@bag`] | put, take: in any order | [`crate::linearizability`] |
//! | `total_queue` | enqueue, dequeue, drain: every enqueued value is dequeued | by itself |
//! | [`table`] | user-defined, as a table of transitions | [`crate::linearizability`] |
//! | [`stack`] | push, pop, peek | [`crate::linearizability`] |
//! | [`priority_queue`] | insert, poll, peek | [`crate::linearizability`] |
//! | [`set`] | add, read all | [`crate::set_full`] |
//! | [`grow_only_set`] | add, read all | [`crate::linearizability`] |
//! | [`element_set`] | add, remove, contains | [`crate::linearizability`] |
//! | [`counter`] | read, add, fetch-and-add, reset | [`crate::linearizability`] |
//! | [`mutex`], [`reentrant_mutex`], [`fenced_mutex`] | acquire, release | [`crate::linearizability`] |
//! | [`semaphore`] | acquire and release permits | [`crate::linearizability`] |
//! | [`append_log`] | append, read at an offset, read or poll all | [`crate::linearizability`] |
//! | [`watch`] | write, watch all changes | [`crate::watch`] |
//! | [`bank`] | transfer, read all balances | [`crate::bank`] |
//!
//! The [`catalogue`] lists the models by name, and [`fit`] checks whether the recorded values fit a model.

pub mod append_log;
pub mod bag;
pub mod bank;
pub mod catalogue;
mod collection;
pub mod compiled;
pub mod counter;
pub mod element_set;
pub mod fenced_mutex;
pub mod fit;
pub mod grow_only_set;
mod ignore_nil_reads;
mod initial_value_hint;
pub mod initial_values;
mod interner;
mod intervals;
pub mod kv;
pub mod lock;
pub mod multi_register;
pub mod mutex;
mod needs_update;
pub mod priority_queue;
pub mod queue;
pub mod reentrant_mutex;
pub mod register;
pub mod results;
pub mod semaphore;
pub mod set;
mod set_checker;
pub mod stack;
pub mod table;
pub(crate) mod total_queue;
mod versioned_kv;
pub mod watch;

#[cfg(test)]
pub(crate) mod testing;

use crate::linearizability::Case;
use elenchus_core::model::Model;
use elenchus_core::value::Value;

/// The key column of an operation on the object `key`; nil is written without one.
fn key_column(key: &Value) -> Option<Value> {
    (!key.is_nil()).then(|| key.clone())
}

/// The object that a key column names; nil without one.
fn key_of(column: Option<&Value>) -> Value {
    column.cloned().unwrap_or(Value::Nil)
}

/// The key of an anomaly after a preposition, such as " from key 4"; empty if there is only one object.
fn with_key<M: Model>(preposition: &str, case: &Case<'_, M>) -> String {
    case.key.as_ref().map_or_else(String::new, |key| format!(" {preposition} key {key}"))
}

/// Bytes on the heap that a value occupies.
fn heap(value: &Value) -> usize {
    let items = |items: &[Value]| items.iter().map(|v| size_of::<Value>() + heap(v)).sum();
    match value {
        Value::BigInt(text)
        | Value::Decimal(text)
        | Value::Str(text)
        | Value::Keyword(text)
        | Value::Symbol(text) => text.len(),
        Value::List(list) | Value::Vector(list) | Value::Set(list) => items(list),
        Value::Map(pairs) => pairs.iter().map(|(k, v)| 2 * size_of::<Value>() + heap(k) + heap(v)).sum(),
        Value::Tagged(tagged) => tagged.0.len() + 2 * size_of::<Value>() + heap(&tagged.1),
        Value::Nil | Value::Bool(_) | Value::Int(_) | Value::Float(_) | Value::Char(_) => 0,
    }
}
