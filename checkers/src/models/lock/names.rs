//! Finds the lock that an operation is about in its value.
//!
//! Many logs have no key column for locks: the value of `acquire` and `release` is the lock's name, or a map
//! that contains the name at `:lock` (`:name`, `:resource`). Each name is a separate lock. If several locks
//! were checked as one, every correct system would appear to violate mutual exclusion. A release without a
//! name ends the last acquire of its process.
//!
//! Some clients write an identifier of the request or of themselves there instead. If these were used as
//! names, no two operations would be about the same lock, and nothing would be checked. They are recognized
//! by releases whose text no acquire has. If a log does not show which it is (no text is repeated, or the
//! values are numbers), it is checked both ways, and there is a verdict only if both agree.

use super::owners;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched, Watch};
use elenchus_core::event::{Event, Index, Kind};
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::{HashMap, HashSet};

/// Wraps a checker that expects the names of locks in the key column, so that it accepts histories with the
/// names in the values.
pub(in crate::models) struct NamedLocks {
    /// The checker of the locks.
    pub checker: Box<dyn Checker>,
    /// Whether a number can be a name; for a semaphore it is the number of permits.
    pub numbers: bool,
}

impl Checker for NamedLocks {
    fn name(&self) -> &str {
        self.checker.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_watched(history, budget, &Unwatched)
    }

    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let numbers = self.numbers;
        let says_more = |value| plain_name(value, numbers).is_some() || field(value).is_some();
        if !history
            .invocations()
            .any(|call| is_about_locks(&history.event(call)) && says_more(history.value(call)))
        {
            return owners::check(&*self.checker, history, budget, watch);
        }
        let meaning = meaning(history, numbers);
        let named = names_in_keys(history, &names(history, meaning != Meaning::Requests, numbers), numbers)?;
        if meaning != Meaning::Unclear {
            return owners::check(&*self.checker, &named, budget, watch);
        }
        let check = |history: &History| owners::check(&*self.checker, history, budget, &Unwatched);
        let apart = check(&named)?;
        let as_one = check(&names_in_keys(history, &HashMap::new(), numbers)?)?;
        if apart.validity == as_one.validity {
            return Ok(apart);
        }
        let why = format!(
            "cannot tell whether the values of `acquire` name locks or requests: the history is {} if \
             each names a separate lock, and {} if there is only one lock; write {{:lock \"a\"}} for lock \
             \"a\", or choose with --map acquire:value=key,release:value=key or --map acquire:value=ignore,release:value=ignore",
            validity_text(apart.validity),
            validity_text(as_one.validity)
        );
        Ok(Verdict::new(self.name(), Validity::Unknown, why))
    }
}

fn validity_text(validity: Validity) -> &'static str {
    match validity {
        Validity::Valid => "valid",
        Validity::Invalid => "invalid",
        Validity::Unknown => "unknown",
    }
}

/// The meaning of plain values of `acquire` and `release`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meaning {
    Locks,
    Requests,
    Unclear,
}

/// The plain value of an operation on a lock, if it may be a name.
fn plain_name(value: &Value, numbers: bool) -> Option<Value> {
    match (value, value.as_text()) {
        // A string and a keyword with the same text are the same name.
        (_, Some(text)) => Some(Value::str(text)),
        (Value::Int(_), None) if numbers => Some(value.clone()),
        _ => None,
    }
}

/// The name of a lock in a map.
fn field(value: &Value) -> Option<Value> {
    let name = ["lock", "name", "resource"].iter().find_map(|name| super::field(value, name))?;
    Some(name.as_text().map_or_else(|| name.clone(), Value::str))
}

fn meaning(history: &History, numbers: bool) -> Meaning {
    let of = |f: &'static str| {
        let of_function = move |call: &Index| history.event(*call).f == f;
        history.invocations().filter(of_function).filter_map(|call| plain_name(history.value(call), numbers))
    };
    let (mut acquired, mut again) = (HashSet::new(), false);
    for name in of("acquire") {
        again |= !acquired.insert(name);
    }
    let released: HashSet<Value> = of("release").collect();
    let are_numbers = acquired.iter().chain(&released).any(|name| matches!(name, Value::Int(_)));
    match acquired.len() {
        0 | 1 if released.is_subset(&acquired) => Meaning::Locks,
        _ if !released.is_empty() && released.is_disjoint(&acquired) => Meaning::Requests,
        _ if are_numbers || released.is_empty() && !again => Meaning::Unclear,
        _ => Meaning::Locks,
    }
}

/// The lock of each invocation that names one; `plain_are_names` says whether plain values are names.
fn names(history: &History, plain_are_names: bool, numbers: bool) -> HashMap<Index, Value> {
    let own = |event: &EventRef<'_>| match plain_name(event.value, numbers) {
        Some(name) => plain_are_names.then_some(name),
        None => field(event.value),
    };
    let calls = || history.invocations().map(|call| history.event(call)).filter(is_about_locks);
    let all: HashSet<Value> = calls().filter_map(|call| own(&call)).collect();
    let only = all.iter().next().filter(|_| all.len() == 1);
    let (mut names, mut held) = (HashMap::new(), HashMap::new());
    for call in calls() {
        let name = match call.f {
            "release" => own(&call).or_else(|| held.get(&call.process).or(only).cloned()),
            _ => own(&call),
        };
        if let Some(name) = name {
            if call.f == "acquire" {
                held.insert(call.process, name.clone());
            }
            names.insert(call.index, name);
        }
    }
    names
}

fn is_about_locks(event: &EventRef<'_>) -> bool {
    !event.process.is_nemesis() && matches!(event.f, "acquire" | "release")
}

/// The same history, with the same positions, with these names in the key column and without plain values.
fn names_in_keys(
    history: &History,
    names: &HashMap<Index, Value>,
    numbers: bool,
) -> Result<History, Malformed> {
    let named = |event: EventRef<'_>| {
        let own = event.to_event();
        if !is_about_locks(&event) {
            return own;
        }
        let call = match event.kind {
            Kind::Invoke => Some(event.index),
            _ => history.partner(event.index),
        };
        // A completion usually repeats the name, which adds no information.
        let asked = call.and_then(|call| plain_name(history.value(call), numbers));
        let repeats = asked.is_some() && asked == plain_name(&own.value, numbers);
        let value = if repeats { Value::Nil } else { own.value };
        let key = match (call.and_then(|call| names.get(&call)), own.key.filter(|key| !key.is_nil())) {
            (None, column) => column,
            (Some(name), None) => Some(name.clone()),
            (Some(name), Some(column)) => Some(Value::vector([column, name.clone()])),
        };
        Event { key, value, ..own }
    };
    History::seal(history.events().map(named))
}

#[cfg(test)]
mod tests {
    use crate::models::catalogue::{Choices, named};
    use elenchus_core::budget::Budget;
    use elenchus_core::format;
    use elenchus_core::value::Value;
    use elenchus_core::verdict::{Validity, Verdict};

    /// Checks completed operations that ran one after the other: process, function and value.
    fn judge(model: &str, operations: &[(u32, &str, &str)]) -> Verdict {
        let event = |(process, f, value): &(u32, &str, &str)| {
            ["invoke", "ok"]
                .map(|kind| format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n"))
        };
        let text: String = operations.iter().flat_map(event).collect();
        let history = format::read(text.as_bytes(), None).expect("it is EDN").history;
        let initial = (model == "semaphore").then_some(Value::Int(1));
        let choices = Choices { initial, ..Choices::default() };
        let checker = (named(model).expect("it is known").checker)(&choices).expect("it is a checker");
        checker.check(&history, &Budget::unlimited()).expect("it decodes")
    }

    const MODELS: [&str; 6] =
        ["mutex", "owned-mutex", "reentrant-mutex", "fenced-mutex", "reentrant-fenced-mutex", "semaphore"];

    /// Two processes acquire one after the other, then both release, with these values.
    fn side_by_side<'a>(first: &'a str, second: &'a str) -> [(u32, &'a str, &'a str); 4] {
        [(0, "acquire", first), (1, "acquire", second), (0, "release", first), (1, "release", second)]
    }

    #[test]
    fn each_name_is_a_separate_lock() {
        for model in MODELS {
            // Two requests for locks with different names, and one by another owner for the first lock.
            for (one, other, same) in [
                ("\"red\"", "\"blue\"", "\"red\""),
                (":red", ":blue", ":red"),
                ("{:lock \"red\"}", "{:lock \"blue\"}", "{:lock \"red\"}"),
                ("{:name 1 :owner 7}", "{:name 2 :owner 8}", "{:name 1 :owner 8}"),
            ] {
                let verdict = judge(model, &side_by_side(one, other));
                assert_eq!(verdict.validity, Validity::Valid, "{model} {one}: {}", verdict.why);
                assert!(!verdict.why.contains("warning"), "{}", verdict.why);
                assert_eq!(verdict.figures["keys"], 2);
                let verdict = judge(model, &side_by_side(one, same));
                assert_eq!(verdict.validity, Validity::Invalid, "{model} {one}: {}", verdict.why);
            }
        }
    }

    #[test]
    fn the_anomaly_names_the_lock_that_was_held_twice() {
        let mut operations = side_by_side("\"red\"", "\"blue\"").to_vec();
        operations.insert(2, (2, "acquire", "\"blue\""));
        let verdict = judge("mutex", &operations);
        assert_eq!(verdict.class.as_deref(), Some("double-hold"), "{}", verdict.why);
        assert_eq!(verdict.anomalies[0].key.as_deref(), Some("\"blue\""));
    }

    #[test]
    fn a_release_without_a_name_ends_the_last_acquire_of_its_process() {
        for model in ["mutex", "owned-mutex", "reentrant-mutex"] {
            let twice = [
                (0, "acquire", "\"a\""),
                (1, "acquire", "\"b\""),
                (0, "release", "nil"),
                (2, "acquire", "\"a\""),
                (1, "release", "nil"),
            ];
            let verdict = judge(model, &twice);
            assert_eq!(verdict.validity, Validity::Valid, "{model}: {}", verdict.why);
            let verdict = judge(model, &[&twice[..], &[(3, "acquire", "\"a\"")]].concat());
            assert_eq!(verdict.validity, Validity::Invalid, "{model}: {}", verdict.why);
        }
        let by_another = [(0, "acquire", "\"a\""), (1, "release", "nil"), (2, "acquire", "\"a\"")];
        assert_eq!(judge("mutex", &by_another).validity, Validity::Valid);
    }

    #[test]
    fn values_that_may_name_locks_or_requests_are_judged_both_ways() {
        let numbered = |first, second| {
            [(0, "acquire", first), (1, "acquire", second), (0, "release", first), (1, "release", second)]
        };
        let without_release = [(0, "acquire", "\"a\""), (1, "acquire", "\"b\"")];
        for unclear in [&numbered("7", "8")[..], &without_release] {
            let verdict = judge("mutex", unclear);
            assert_eq!(verdict.validity, Validity::Unknown, "{}", verdict.why);
            assert!(
                verdict.why.contains("valid if each names a separate lock, and invalid if"),
                "{}",
                verdict.why
            );
        }
        assert_eq!(judge("mutex", &numbered("7", "7")).validity, Validity::Invalid);
        let in_turn = [(0, "acquire", "7"), (0, "release", "7"), (1, "acquire", "8"), (1, "release", "8")];
        assert_eq!(judge("mutex", &in_turn).validity, Validity::Valid);
        // For a semaphore, numbers are permits.
        assert_eq!(judge("semaphore", &[(0, "acquire", "1"), (0, "release", "1")]).validity, Validity::Valid);
    }

    #[test]
    fn identifiers_of_requests_are_not_names_of_locks() {
        let requests = |second: &'static str| {
            [
                (0, "acquire", "\"a1\""),
                (0, second, "\"b2\""),
                (1, "acquire", "\"c3\""),
                (1, "release", "\"d4\""),
            ]
        };
        let verdict = judge("mutex", &requests("release"));
        assert_eq!(verdict.validity, Validity::Valid, "{}", verdict.why);
        let verdict = judge("mutex", &requests("acquire"));
        assert_eq!(verdict.validity, Validity::Invalid, "{}", verdict.why);
    }
}
