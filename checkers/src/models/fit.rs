//! Checks whether the values in a recorded history fit the model that its functions suggest.
//!
//! `read` and `write` are functions of registers, but also of grow-only sets, logs, accounts and
//! transactions. A model that is guessed from function names alone would report violations of correct
//! systems. So the values are checked too: registers, queues and stores return single values, as they were
//! written.

use super::catalogue::{CATALOGUE, Entry};
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{EventRef, History, StepFunction};
use elenchus_core::value::Value;
use std::collections::HashSet;

/// A value that does not fit the guessed model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Misfit {
    /// The position in the log of the event with this value.
    pub event: Index,
    /// Models with the same functions that have such values.
    pub others: Vec<&'static str>,
}

/// Finds a value that does not fit this model, which was guessed from the names of functions. With `whole`, a
/// list that is written is a single value.
pub fn misfit(entry: &Entry, history: &History, whole: bool) -> Option<Misfit> {
    if !has_collections(history) {
        return None;
    }
    match entry.name {
        "register" | "cas-register" if whole && compound_argument(history).is_some() => None,
        "register" | "cas-register" => {
            let event = compound_answer(history, |_| true).or_else(|| compound_argument(history))?;
            Some(Misfit { event, others: collections(history, event) })
        }
        "kv" | "fifo-queue" | "bag" | "stack" => {
            let arguments: HashSet<&Value> = history.invocations().map(|call| history.value(call)).collect();
            let event = compound_answer(history, |value| !arguments.contains(value))?;
            Some(Misfit { event, others: Vec::new() })
        }
        _ => None,
    }
}

impl Misfit {
    /// Explains the misfit and which options resolve it. `history` is the history in which it was found.
    pub fn sentence(&self, entry: &Entry, history: &History) -> String {
        let (event, name) = (history.event(self.event), entry.name);
        let value = shortened(event.value);
        let what = match event.kind {
            Kind::Invoke => format!("`{} {value}` (event {}) writes a collection", event.f, event.index),
            _ => format!("`{}` returned {value} (event {}), which is a collection", event.f, event.index),
        };
        let others = match &self.others[..] {
            [] => String::new(),
            others => format!("--model {} if each `write` adds a value, or ", others.join(", ")),
        };
        format!("{what}, so the object may not be a {name}: use {others}--model {name} if it is one")
    }
}

/// Transactions among the operations of a history: lists of steps, such as `[[:r x nil] [:append y 3]]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transactions {
    /// The position in the log of the first one's invocation.
    pub first: Index,
    /// Whether one of them appends to a list; otherwise they read and write registers.
    pub append: bool,
}

/// Finds the transactions of a history, if there are any.
pub fn transactions(history: &History) -> Option<Transactions> {
    if !has_collections(history) {
        return None;
    }
    let appends = |step: &Value| step.as_items().is_some_and(|step| step[0].as_text() == Some("append"));
    let appends = |call: Index| match history.packed_steps(call) {
        Some(steps) => Some(steps.iter().any(|step| step.function == StepFunction::Append)),
        None => steps(&history.uncached_value(call)).map(|steps| steps.iter().any(appends)),
    };
    let mut found = history.invocations().filter_map(|call| Some((call, appends(call)?))).peekable();
    let first = found.peek()?.0;
    Some(Transactions { first, append: found.any(|(_, appends)| appends) })
}

/// Whether a value is a list of steps, such as `[[:r x nil] [:append y 3]]`.
pub fn is_transaction(value: &Value) -> bool {
    steps(value).is_some()
}

/// The steps of a transaction, if the value is one.
fn steps(value: &Value) -> Option<&[Value]> {
    const STEPS: [&str; 9] = ["r", "w", "read", "write", "append", "rp", "insert", "update", "delete"];
    let is_step = |step: &Value| match step.as_items() {
        Some([f, _] | [f, _, _]) => f.as_text().is_some_and(|f| STEPS.contains(&f)),
        _ => false,
    };
    value.as_items().filter(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// The first `ok` completion with a list, set or map for which `counts` returns true.
fn compound_answer(history: &History, counts: impl Fn(&Value) -> bool) -> Option<Index> {
    let answers = |event: &EventRef<'_>| event.kind == Kind::Ok && !event.process.is_nemesis();
    // The completion of a write or a cas usually repeats its arguments.
    let repeats = |event: &EventRef<'_>| {
        history.partner(event.index).is_some_and(|call| history.value(call) == event.value)
    };
    let found = history
        .events()
        .filter(answers)
        .find(|event| is_compound(event.value) && event.f != "cas" && !repeats(event) && counts(event.value));
    found.map(|event| event.index)
}

/// The first `write` or `cas` of a list, set or map.
fn compound_argument(history: &History) -> Option<Index> {
    history.invocations().find(|call| {
        let event = history.event(*call);
        match event.value.as_items() {
            Some([from, to]) if event.f == "cas" => is_compound(from) || is_compound(to),
            _ => event.f != "cas" && is_compound(event.value),
        }
    })
}

fn has_collections(history: &History) -> bool {
    !history.packed().is_empty() || history.values().iter().any(is_compound)
}

fn is_compound(value: &Value) -> bool {
    matches!(value, Value::List(_) | Value::Vector(_) | Value::Set(_) | Value::Map(_))
}

/// The models that collect all written values and return such collections.
fn collections(history: &History, event: Index) -> Vec<&'static str> {
    let answers: &[&str] = match history.value(event) {
        _ if history.invocations().any(|call| !matches!(history.event(call).f, "read" | "write")) => &[],
        _ if compound_argument(history).is_some() => &[],
        Value::Set(_) => &["set", "grow-only-set"],
        Value::List(_) | Value::Vector(_) => &["set", "grow-only-set", "append-log"],
        _ => &[],
    };
    CATALOGUE.iter().map(|entry| entry.name).filter(|name| answers.contains(name)).collect()
}

/// How many characters of a value are shown.
const SHOWN_MAX: usize = 40;

fn shortened(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::super::catalogue::named;
    use super::*;
    use elenchus_core::format;

    /// Creates a history of completed operations, each with function, argument and answer.
    fn history(operations: &[(&str, &str, &str)]) -> History {
        let event = |(f, asked, said): &(&str, &str, &str)| {
            [("invoke", asked), ("ok", said)]
                .map(|(kind, value)| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
        };
        let text: String = operations.iter().flat_map(event).collect();
        format::read(text.as_bytes(), None).expect("it is EDN").history
    }

    fn found(model: &str, operations: &[(&str, &str, &str)]) -> Option<(Index, Vec<&'static str>)> {
        let entry = named(model).expect("it is known");
        misfit(entry, &history(operations), false).map(|misfit| (misfit.event, misfit.others))
    }

    #[test]
    fn reads_of_collections_do_not_fit_a_register() {
        let written = ("write", "1", "1");
        let of = |answer| found("register", &[written, ("read", "nil", answer)]);
        assert_eq!(of("[1 2]"), Some((3, vec!["set", "grow-only-set", "append-log"])));
        assert_eq!(of("#{1 2}"), Some((3, vec!["set", "grow-only-set"])));
        assert_eq!(of("{:a 1}"), Some((3, vec![])));
        assert_eq!(of("\"[1 2]\""), None);
        assert_eq!(of("nil"), None);
        assert_eq!(
            found("register", &[("write", "{:a 1}", "nil"), ("read", "nil", "nil")]),
            Some((0, vec![]))
        );
        assert_eq!(found("cas-register", &[written, ("cas", "[1 2]", "[1 2]"), ("read", "nil", "2")]), None);
        assert_eq!(found("cas-register", &[written, ("cas", "[1 [2 3]]", "nil")]), Some((2, vec![])));
    }

    #[test]
    fn a_queue_returns_only_values_that_were_enqueued() {
        let enqueue = ("enqueue", "1", "1");
        assert_eq!(found("fifo-queue", &[enqueue, ("dequeue", "nil", "[1 2]")]), Some((3, vec![])));
        assert_eq!(found("fifo-queue", &[enqueue, ("dequeue", "nil", "2")]), None);
        assert_eq!(found("fifo-queue", &[("enqueue", "[1 2]", "nil"), ("dequeue", "nil", "[1 2]")]), None);
        assert_eq!(found("kv", &[("put", "1", "1"), ("get", "nil", "#{1 2}")]), Some((3, vec![])));
    }

    #[test]
    fn transactions_are_recognized_by_their_steps() {
        let found = |value| transactions(&history(&[("write", "1", "1"), ("read", value, value)]));
        for steps in ["[[:r 0 nil] [:r 1 nil]]", "([\"w\" \"x\" 3])", "[[:read :x]]"] {
            assert_eq!(found(steps), Some(Transactions { first: 2, append: false }), "{steps}");
        }
        assert_eq!(found("[[:r 4 nil] [:append 4 2]]"), Some(Transactions { first: 2, append: true }));
        for other in ["[]", "[1 2]", "[[1 2] [3 4]]", "[:r 0 nil]", "{:r 0}", "nil", "[[:cas 1 2]]"] {
            assert_eq!(found(other), None, "{other}");
        }
    }
}
