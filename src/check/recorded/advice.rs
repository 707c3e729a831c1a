//! Guesses rules from the names in a history. `suggestions` tries them.

use super::input::Input;
use elenchus_checkers::models::catalogue::{CATALOGUE, Entry};
use elenchus_core::mapping::without_time_unit;
use std::collections::{BTreeMap, BTreeSet};

/// Our fields, each with the names that other programs give it, in lower case and without separators.
const FIELDS: [(&str, &str); 14] = [
    ("type", "phase event stage status"),
    ("f", "kind optype operation opcode method function fn cmd command action verb name type op"),
    ("process", "client clientid thread threadid worker pid proc"),
    ("call", "start started begin began invoke invoked invocation call called"),
    ("return", "end ended finish finished complete completed completion return returned"),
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
/// The names of a value that only a completion has.
const RESULTS: &str = "result res ret out";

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

/// The position of compare-and-set among them.
const CAS: usize = 2;

fn has(names: &str, name: &str) -> bool {
    names.split(' ').any(|other| other == name)
}

/// A key of the file, as the names for one of our fields have it. That of a time may end like `call_time_us`.
fn plain(key: &str, ours: &str) -> String {
    if !OF_OPERATIONS.contains(&ours) {
        return key.to_ascii_lowercase().replace(['-', '_'], "");
    }
    let name = without_time_unit(key).0.replace(['-', '_'], "");
    let stem = ["timestamp", "time", "ts", "at"].iter().find_map(|ending| name.strip_suffix(ending));
    stem.unwrap_or(&name).to_owned()
}

/// The lists of rules that may fit the fields and types in the beginning of a file, in JSON or EDN. The likeliest is first.
pub(super) fn for_fields(beginning: &str) -> Vec<Vec<String>> {
    let words = Words::of(beginning);
    let rules = by_names(&words);
    let is_flat = !words.has_key("input")
        && (words.has_key("call") || rules.iter().any(|rule| rule.ends_with("=call")));
    // Beside the value of its argument, the result of a whole operation is its output, which may have fields again.
    let as_output = |rule: &String| match rule.strip_suffix("=value") {
        Some(key) if is_flat && has(RESULTS, &key.to_ascii_lowercase()) => format!("{key}=output"),
        _ => rule.clone(),
    };
    let mut lists = vec![rules.iter().map(as_output).collect(), rules];
    lists.dedup();
    lists
}

fn by_names(words: &Words<'_>) -> Vec<String> {
    let Words { keys, texts } = words;
    let has_key = |ours: &str| words.has_key(ours);
    let has_like = |ours: &str| {
        let mut fields = FIELDS.iter().filter(|(own, _)| *own == ours);
        has_key(ours) || fields.any(|(_, theirs)| keys.iter().any(|key| has(theirs, &plain(key, ours))))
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
        let candidates = names.flat_map(|name| keys.iter().filter(move |key| plain(key, ours) == name));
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
    fn has_key(&self, name: &str) -> bool {
        self.keys.iter().any(|key| key.eq_ignore_ascii_case(name))
    }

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

/// The rules for a history whose `cas` takes `[key from to]`. Its reads may take the bare key.
pub(super) fn for_keys_in_lists(input: &Input) -> Vec<String> {
    let history = &input.recording.history;
    let calls = || history.invocations().map(|call| history.event(call));
    let mut swaps =
        calls().filter(|call| has(FUNCTIONS[CAS], &call.f.to_ascii_lowercase().replace('_', "-"))).peekable();
    let has_triples =
        swaps.peek().is_some() && swaps.all(|call| matches!(call.value.as_items(), Some([_, _, _])));
    if !has_triples || !history.keys().is_empty() {
        return Vec::new();
    }
    let with_bare_keys = calls().filter(|call| !call.value.is_nil() && call.value.as_items().is_none());
    let rules = BTreeSet::from_iter(with_bare_keys.map(|call| format!("{}:value=key", call.f)));
    ["0=key".to_owned()].into_iter().chain(rules).collect()
}
