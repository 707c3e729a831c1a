//! Suggests the mapping with which a refused history would fit. A suggestion is never applied unasked.

use super::input::Input;
use elenchus_checkers::models::catalogue::{CATALOGUE, Entry};
use std::collections::{BTreeMap, BTreeSet};

/// Our fields, each with the names that other programs give it, in lower case and without separators.
const FIELDS: [(&str, &str); 14] = [
    ("type", "phase event stage status"),
    ("f", "kind optype operation opcode method function fn cmd command action verb name type op"),
    ("process", "client clientid thread threadid worker pid proc"),
    ("call", "start starttime startns begin invoke invoked invokedat calltime"),
    ("return", "end endtime endns finish complete completed completedat returntime"),
    ("key", "k keyname object obj register path name"),
    ("value", "val v data payload arg args argument result res ret out count"),
    ("exists", "found present hit"),
    ("error", "err errmsg errorcode status outcome"),
    ("ok", "success succeeded swapped applied"),
    ("unknown", "timeout timedout indeterminate ambiguous"),
    ("from", "old oldvalue expected expect prev src source"),
    ("to", "new newvalue dst dest target"),
    ("amount", "delta amt"),
];

/// The fields that only an operation of Porcupine has, and those that only an event has.
const OF_OPERATIONS: [&str; 2] = ["call", "return"];
const OF_EVENTS: [&str; 1] = ["type"];

const STATUS: &str = "status outcome";

/// Our types, each with the names that other programs give it.
const TYPES: [(&str, &str); 4] = [
    ("invoke", "call begin start request invocation"),
    ("ok", "return end success response complete done"),
    ("failed", "failure failed"),
    ("indeterminate", "timeout unknown indeterminate"),
];

/// Names of one function. Those of the built-in models are among them.
const FUNCTIONS: [&str; 15] = [
    "read get load fetch lookup find select query scan list members strong-read read-all",
    "write put set store update assign upsert swap getset get-and-set exchange",
    "cas compare-and-set compare-and-swap compareandswap compareandset cmpxchg",
    "delete remove del erase rm unset srem",
    "inc increment incr",
    "dec decrement decr",
    "add insert incrby sadd",
    "enqueue push put insert enq offer produce rpush lpush",
    "dequeue pop take poll deq consume lpop rpop",
    "peek top front head",
    "acquire lock try-lock trylock",
    "release unlock",
    "contains has member exists",
    "transfer move pay",
    "append concat",
];

fn has(names: &str, name: &str) -> bool {
    names.split(' ').any(|other| other == name)
}

/// The rules for the fields and types in the beginning of a file, in JSON or EDN.
pub(super) fn for_fields(beginning: &str) -> Vec<String> {
    let Words { keys, texts } = Words::of(beginning);
    let plain = |name: &str| name.to_ascii_lowercase().replace(['-', '_'], "");
    let has_key = |ours: &str| keys.iter().any(|key| key.eq_ignore_ascii_case(ours));
    let has_like = |ours: &str| {
        let mut fields = FIELDS.iter().filter(|(own, _)| *own == ours);
        has_key(ours) || fields.any(|(_, theirs)| keys.iter().any(|key| has(theirs, &plain(key))))
    };
    let is_of_operations = has_key("input") || OF_OPERATIONS.iter().all(|ours| has_like(ours));
    let foreign = if is_of_operations { &OF_EVENTS[..] } else { &OF_OPERATIONS[..] };
    let mut named: BTreeSet<&str> = BTreeSet::new();
    let mut rules = Vec::new();
    for (ours, theirs) in FIELDS.into_iter().filter(|(ours, _)| !foreign.contains(ours)) {
        let is_present = match ours {
            "type" => has_key("type") && (has_key("f") || has_key("op")),
            "f" => has_key("f") || is_of_operations && has_key("op"),
            "process" => has_key("process") || is_of_operations && has_key("clientid"),
            // An argument and a result may each have a name of their own.
            "value" => false,
            _ => has_key(ours),
        };
        // `type` names the function only if something else names the type.
        let is_free = |key: &str| {
            is_of_operations || key != "type" || rules.iter().any(|rule: &String| rule.ends_with("=type"))
        };
        // The status of an event is not an error.
        let names =
            theirs.split(' ').filter(|name| is_of_operations || ours != "error" || !has(STATUS, name));
        let candidates = names.flat_map(|name| keys.iter().filter(move |key| plain(key) == name));
        let found: Vec<&str> =
            candidates.copied().filter(|key| !is_present && is_free(key) && !named.contains(key)).collect();
        for key in found.into_iter().take(if ours == "value" { usize::MAX } else { 1 }) {
            named.insert(key);
            rules.push(format!("{key}={ours}"));
        }
    }
    if !is_of_operations && !texts.contains("invoke") {
        for (ours, theirs) in TYPES {
            let found = texts
                .iter()
                .filter(|text| has(theirs, &text.to_ascii_lowercase()) || text.eq_ignore_ascii_case(ours));
            rules.extend(
                found
                    .filter(|text| !["ok", "fail", "info"].contains(*text))
                    .map(|text| format!("{text}={ours}")),
            );
        }
    }
    rules
}

/// The short strings and keywords of a text.
struct Words<'t> {
    keys: BTreeSet<&'t str>,
    /// Those that are values.
    texts: BTreeSet<&'t str>,
}

impl Words<'_> {
    fn of(text: &str) -> Words<'_> {
        let mut words = Words { keys: BTreeSet::new(), texts: BTreeSet::new() };
        let is_json = text.trim_start_matches(['\u{feff}', '[', '{', ' ', '\n', '\r', '\t']).starts_with('"');
        if is_json {
            let parts: Vec<&str> = text.split('"').collect();
            let (pairs, _) = parts[1..].as_chunks();
            for [quoted, after] in pairs {
                let kind =
                    if after.trim_start().starts_with(':') { &mut words.keys } else { &mut words.texts };
                kind.insert(quoted);
            }
            return words;
        }
        for map in text.split('{').skip(1) {
            let mut is_key = true;
            for word in map.split([' ', ',', '}', '\n']).filter(|word| !word.is_empty()) {
                let keyword = word.strip_prefix(':');
                if is_key {
                    words.keys.extend(keyword)
                } else {
                    words.texts.extend(keyword)
                }
                is_key = !is_key || keyword.is_none();
            }
        }
        words
    }
}

/// A model, and the rules with which it has every function of a history.
pub(super) struct Fit {
    pub model: &'static str,
    pub rules: Vec<String>,
}

/// The best fit of this model, or of any. `None` if most operations would have to be ignored, or no rule is needed.
pub(super) fn for_functions(input: &Input, model: Option<&str>) -> Option<Fit> {
    let history = &input.recording.history;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    history
        .invocations()
        .for_each(|call| *counts.entry(history.event_without_value(call).f).or_default() += 1);
    let entries = CATALOGUE.iter().filter(|entry| model.is_none_or(|name| name == entry.name));
    let fits = entries.filter_map(|entry| {
        let renamed: Vec<(&str, Option<&str>)> = counts.keys().map(|f| (*f, synonym(entry, f))).collect();
        let ignored: usize = renamed.iter().filter(|(_, ours)| ours.is_none()).map(|(f, _)| counts[f]).sum();
        let kept: BTreeSet<&str> = renamed.iter().filter_map(|(_, ours)| *ours).collect();
        let changed = renamed.iter().filter(|(f, ours)| Some(*f) != *ours);
        let rules: Vec<String> =
            changed.map(|(f, ours)| format!("{f}={}", ours.unwrap_or("ignore"))).collect();
        let is_useful = kept.len() >= 2.min(counts.len()) && entry.has_all(kept);
        is_useful.then_some((ignored, Fit { model: entry.name, rules }))
    });
    // Java's queues have `poll` as well, and most of them have no priorities.
    let rank = |(ignored, fit): &(usize, Fit)| (*ignored, fit.model.contains("priority"), fit.rules.len());
    let (_, best) = fits.min_by_key(rank)?;
    (!best.rules.is_empty()).then_some(best)
}

/// The model's name for a function.
fn synonym(entry: &Entry, f: &str) -> Option<&'static str> {
    let plain = f.to_ascii_lowercase().replace('_', "-");
    let own = |name: &str| entry.functions.iter().copied().find(|ours| *ours == name);
    own(&plain).or_else(|| {
        FUNCTIONS.iter().filter(|names| has(names, &plain)).flat_map(|names| names.split(' ')).find_map(own)
    })
}

impl Fit {
    /// The suggestion as a clause.
    pub fn clause(&self) -> String {
        let caution = match self.rules.iter().any(|rule| rule.ends_with("=ignore")) {
            true => ", if what that ignores does not change the object",
            false => "",
        };
        format!("the model {} would fit with {}{caution}", self.model, flag(&self.rules))
    }
}

/// These rules as a flag.
pub(super) fn flag(rules: &[String]) -> String {
    format!("--map {}", super::readings::quoted(&rules.join(",")))
}
