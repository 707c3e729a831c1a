//! Finds values that a client wrote as one type and read as another: the number 83 and the text `"83"`.
//!
//! For a checker these are two values, so that it finds a read of a value that was never written. The verdict
//! stays, because the system itself may mix up the types; the warning with it names the events.

use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{EventRef, History, StepFunction};
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use rustc_hash::FxHashMap;
use std::collections::{HashMap, HashSet};

/// Two events whose values differ only in their type.
#[derive(Clone, Debug, PartialEq)]
pub struct TypeMismatch {
    /// The position in the log of the later event.
    pub event: Index,
    /// Its value, or a part of it.
    pub value: Value,
    /// The position of the event that it contradicts.
    pub earlier: Index,
    /// The value there.
    pub other: Value,
    /// Whether these are keys: the two are then different objects.
    pub of_keys: bool,
}

impl TypeMismatch {
    /// Its stable name.
    pub const NAME: &'static str = "type-mismatch";

    /// A description of the mismatch.
    pub fn sentence(&self) -> String {
        let TypeMismatch { event, value, earlier, other, of_keys } = self;
        let (value, other) = (typed(value), typed(other));
        match of_keys {
            false => format!(
                "event {event}: {value} was read, but {other} was written (event {earlier}): the client \
                 seems to mix up types"
            ),
            true => format!(
                "event {event}: the key is {value}, but {other} in event {earlier}: they are treated as \
                 different keys"
            ),
        }
    }
}

/// The most values of the evidence that are compared. Only a warning depends on it.
const COMPARED_MAX: usize = 1 << 12;

/// Finds a value that was read according to the evidence of an invalid verdict, that no operation wrote, and
/// that was written as another type.
pub fn type_mismatch(history: &History, verdict: &Verdict) -> Option<TypeMismatch> {
    // These checkers refuse a field of the wrong type, and a lease's id may resemble a key.
    let is_typed = [crate::leases::NAME, crate::revisions::NAME].contains(&verdict.checker.as_str());
    if verdict.validity != Validity::Invalid || is_typed {
        return None;
    }
    let mut exhibits: Vec<_> = verdict.anomalies.iter().flat_map(|anomaly| &anomaly.operations).collect();
    exhibits.order_by_key(|exhibit| !exhibit.guilty);
    let ends = exhibits.iter().flat_map(|exhibit| [exhibit.done, Some(exhibit.call)]).flatten();
    let seen = ends.flat_map(|index| read_by(&history.event(index)).into_iter().map(move |v| (index, v)));
    let mut read: FxHashMap<Content<'_>, (Index, &Value)> = FxHashMap::default();
    for (index, value) in seen.take(COMPARED_MAX) {
        if let Some(content) = content(value) {
            read.entry(content).or_insert((index, value));
        }
    }
    if read.is_empty() {
        return None;
    }
    let mut written: HashSet<&Value> = HashSet::new();
    let mut found: Vec<(Index, &Value, Index, &Value)> = Vec::new();
    let is_read = |value: &Value| content(value).is_some_and(|content| read.contains_key(&content));
    // The history would keep each `cas` that it unpacks.
    let is_unrelated_cas = |call: &Index| {
        history.event_without_value(*call).f == "cas"
            && matches!(history.uncached_value(*call).as_items(), Some([_, to @ Value::Int(_)]) if !is_read(to))
    };
    for call in history.invocations().filter(|call| !is_unrelated_cas(call)) {
        for_each_written(history, call, |other| {
            let Some((event, value)) = content(other).and_then(|content| read.get(&content)) else { return };
            if other == *value {
                written.insert(other);
            } else if differs_in_type(value, other) && found.len() < COMPARED_MAX {
                found.push((*event, value, call, other));
            }
        });
    }
    let (event, value, earlier, other) = found.into_iter().find(|(_, value, ..)| !written.contains(value))?;
    Some(TypeMismatch { event, value: value.clone(), earlier, other: other.clone(), of_keys: false })
}

/// Finds two keys that differ only in their type.
pub fn key_mismatch(history: &History) -> Option<TypeMismatch> {
    let mut known: HashMap<Content<'_>, &Value> = HashMap::new();
    let pair = history.keys().iter().find_map(|key| {
        let other = *known.entry(content(key)?).or_insert(key);
        differs_in_type(key, other).then_some((key, other))
    });
    let (value, other) = pair?;
    let first = |key: &Value| history.invocations().find(|call| history.event(*call).key == Some(key));
    let (event, earlier) = (first(value)?, first(other)?);
    Some(TypeMismatch { event, value: value.clone(), earlier, other: other.clone(), of_keys: true })
}

/// The content of a value, regardless of its type.
#[derive(PartialEq, Eq, Hash)]
enum Content<'v> {
    /// A number, as the bits of the nearest float.
    Number(u64),
    Text(&'v str),
}

fn content(value: &Value) -> Option<Content<'_>> {
    let number = |n: f64| n.is_finite().then(|| Content::Number((n + 0.0).to_bits()));
    match value {
        Value::Int(n) => number(*n as f64),
        Value::Float(n) => number(*n),
        Value::BigInt(text) | Value::Decimal(text) => {
            text.trim_end_matches(['N', 'M']).parse().ok().and_then(number)
        }
        Value::Str(text) | Value::Keyword(text) | Value::Symbol(text) => {
            let text = text.trim();
            text.parse().ok().and_then(number).or(Some(Content::Text(text)))
        }
        Value::Bool(known) => Some(Content::Text(if *known { "true" } else { "false" })),
        _ => None,
    }
}

/// Whether two values with the same content have different types, or one has blanks around its text. Two
/// different large integers may have the same nearest float.
fn differs_in_type(a: &Value, b: &Value) -> bool {
    a != b && !matches!((a, b), (Value::Int(_), Value::Int(_)) | (Value::BigInt(_), Value::BigInt(_)))
}

/// The value with the name of its type.
fn typed(value: &Value) -> String {
    let name = match value {
        Value::Int(_) | Value::BigInt(_) => "the number",
        Value::Float(_) | Value::Decimal(_) => "the decimal number",
        Value::Str(_) => "the string",
        Value::Keyword(_) => "the keyword",
        Value::Symbol(_) => "the symbol",
        _ => "the value",
    };
    format!("{name} {value}")
}

/// The single values that an operation observed according to this event: in its answer, or as the expected
/// value of a cas.
fn read_by<'h>(event: &EventRef<'h>) -> Vec<&'h Value> {
    match (event.kind, event.f, event.value.as_items()) {
        (Kind::Ok, _, Some(steps)) if is_transaction(steps) => of_steps(steps, &["r", "read"]),
        (Kind::Ok, "cas", _) => Vec::new(),
        (Kind::Ok, ..) => singles(event.value).collect(),
        (Kind::Fail, ..) => event.error.into_iter().flat_map(singles).collect(),
        (Kind::Invoke, "cas", Some([from, _])) => vec![from],
        _ => Vec::new(),
    }
}

/// Calls `take` with the single values that an invocation writes.
fn for_each_written<'h>(history: &'h History, call: Index, mut take: impl FnMut(&'h Value)) {
    if let Some(steps) = history.packed_steps(call) {
        let writes = steps.iter().filter(|step| step.function != StepFunction::Read);
        return writes.flat_map(|step| singles(history.packed().value(step).0)).for_each(take);
    }
    let call = history.event(call);
    match (call.f, call.value.as_items()) {
        (_, Some(steps)) if is_transaction(steps) => {
            of_steps(steps, &["w", "write", "append"]).into_iter().for_each(take);
        }
        ("cas", Some([_, to])) => take(to),
        _ => singles(call.value).for_each(take),
    }
}

/// The function and the value of a transaction's step, such as `[:append key value]`.
fn step(item: &Value) -> Option<(&str, &Value)> {
    match item.as_items()? {
        [f, _, value] => Some((f.as_text()?, value)),
        _ => None,
    }
}

fn is_transaction(items: &[Value]) -> bool {
    items.iter().any(|item| step(item).is_some())
}

/// The single values in the steps with these functions.
fn of_steps<'h>(steps: &'h [Value], functions: &[&str]) -> Vec<&'h Value> {
    let steps = steps.iter().filter_map(step).filter(|(f, _)| functions.contains(f));
    steps.flat_map(|(_, value)| singles(value)).collect()
}

/// A value, or those in a list, a set or a map of values.
fn singles(value: &Value) -> impl Iterator<Item = &Value> {
    let (items, pairs): (&[Value], &[(Value, Value)]) = match value {
        Value::Nil => (&[], &[]),
        Value::List(items) | Value::Vector(items) | Value::Set(items) => (items, &[]),
        Value::Map(pairs) => (&[], pairs),
        single => (std::slice::from_ref(single), &[]),
    };
    items.iter().chain(pairs.iter().map(|(_, value)| value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::budget::Budget;
    use elenchus_core::format;

    /// The mismatch found with the verdict on completed operations, given as function, argument and answer.
    fn found(model: &str, operations: &[(&str, &str, &str)]) -> Option<TypeMismatch> {
        let event = |(f, argument, answer): &(&str, &str, &str)| {
            [("invoke", argument), ("ok", answer)]
                .map(|(kind, value)| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
        };
        let text: String = operations.iter().flat_map(event).collect();
        let history = format::read(text.as_bytes(), None).expect("it is EDN").history;
        let entry = crate::models::catalogue::named(model).expect("it is known");
        let checker = (entry.checker)(&Default::default()).expect("nothing was chosen");
        let verdict = checker.check(&history, &Budget::unlimited()).expect("it decodes");
        let found = type_mismatch(&history, &verdict);
        if let Some(found) =
            found.as_ref().filter(|_| !["set", "list-append", "rw-register"].contains(&model))
        {
            assert!(verdict.why.contains(&found.sentence()), "{}", verdict.why);
        }
        found
    }

    #[track_caller]
    fn assert_mismatch(model: &str, operations: &[(&str, &str, &str)], words: &str) {
        let found = found(model, operations).expect("two types were mixed up");
        assert!(found.sentence().contains(words), "{}", found.sentence());
    }

    #[test]
    fn a_value_that_is_read_as_another_type_is_found() {
        let words = "event 3: the string \"83\" was read, but the number 83 was written (event 0)";
        assert_mismatch("register", &[("write", "83", "83"), ("read", "nil", "\"83\"")], words);
        assert_mismatch("register", &[("write", "1", "1"), ("read", "nil", "1.0")], "the decimal number 1.0");
        assert_mismatch(
            "register",
            &[("write", "\"7\"", "\"7\""), ("read", "nil", "7")],
            "the string \"7\" was written",
        );
        assert_mismatch("register", &[("write", ":a", ":a"), ("read", "nil", "\"a\"")], "the keyword :a");
        assert_mismatch(
            "register",
            &[("write", "true", "true"), ("read", "nil", "\"true\"")],
            "the value true",
        );
        assert_mismatch("register", &[("write", "\"a\"", "nil"), ("read", "nil", "\"a\\n\"")], "was read");
        assert_mismatch(
            "register",
            &[("write", "1", "1"), ("cas", "[\"1\" 2]", "[\"1\" 2]")],
            "the string \"1\"",
        );
        assert_mismatch(
            "fifo-queue",
            &[("enqueue", "5", "5"), ("dequeue", "nil", "\"5\"")],
            "the string \"5\"",
        );
        assert_mismatch("kv", &[("put", "5", "5"), ("get", "nil", "\"5\"")], "the string \"5\"");
        assert_mismatch("set", &[("add", "5", "5"), ("read", "nil", "[\"5\"]")], "the string \"5\"");
    }

    #[test]
    fn the_steps_of_transactions_are_compared() {
        let words = "event 3: the string \"9\" was read, but the number 9 was written (event 0)";
        let (append, write) = ("[[:append :a 9]]", "[[:w :a 9]]");
        let lists = [("txn", append, append), ("txn", "[[:r :a nil]]", "[[:r :a [\"9\"]]]")];
        assert_mismatch("list-append", &lists, words);
        let registers = [("txn", write, write), ("txn", "[[:r :a nil]]", "[[:r :a \"9\"]]")];
        assert_mismatch("rw-register", &registers, words);
    }

    #[test]
    fn a_value_that_was_written_as_it_was_read_is_no_mismatch() {
        let both =
            [("write", "1", "1"), ("write", "\"1\"", "\"1\""), ("write", "2", "2"), ("read", "nil", "\"1\"")];
        assert_eq!(found("register", &both), None);
        assert_eq!(found("register", &[("write", "1", "1"), ("read", "nil", "3")]), None);
        let large = [("write", "9007199254740993", "nil"), ("read", "nil", "9007199254740992")];
        assert_eq!(found("register", &large), None);
    }

    #[test]
    fn keys_that_differ_only_in_their_type_are_found() {
        let keyed = |key: &str| {
            format!(
                "{{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"key\":{key}}}\n{{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"key\":{key},\"value\":null}}\n"
            )
        };
        let history = |keys: [&str; 2]| {
            format::read(keys.map(keyed).concat().as_bytes(), None).expect("it is JSON").history
        };
        let found = key_mismatch(&history(["7", "\"7\""])).expect("two keys");
        assert_eq!((found.event, found.earlier), (2, 0));
        assert!(found.sentence().contains("treated as different keys"), "{}", found.sentence());
        assert_eq!(key_mismatch(&history(["7", "\"8\""])), None);
    }
}
