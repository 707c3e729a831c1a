//! The parts of a recorded history that no checker looks at. Each causes a warning. If it may be what the check was
//! about, such as a value under another name, the verdict is `unknown`.

use super::flags::{READS, TRANSACTIONS};
use super::input::Input;
use super::model::LINEARIZABILITY;
use crate::check::conclude;
use crate::check::job::{Job, Judged};
use elenchus_checkers::models::catalogue;
use elenchus_core::event::{Index, Kind};
use elenchus_core::figure;
use elenchus_core::history::{EventRef, History};
use elenchus_core::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Extra fields that say where or when an operation ran, or why it failed.
const METADATA: [&str; 9] = [
    "node",
    "exception",
    "index",
    "process",
    "final?",
    "seek-to-beginning?",
    "rebalance-log",
    "poll-ms",
    "unseen",
];
/// Other names for `value` and `key`, in lower case.
const VALUE_NAMES: &str = "value values val v result output out ret return response input arg args argument";
const KEY_NAMES: &str = "key keys k object obj register";
/// The functions that need neither an argument nor a result.
const WITHOUT_VALUE: [&str; 10] =
    ["acquire", "release", "lock", "unlock", "delete", "inc", "increment", "dec", "decrement", "crash"];
/// The functions whose results only the linearizability checker compares with their arguments.
const UPDATES: [&str; 8] = ["add", "write", "enqueue", "transfer", "broadcast", "assign", "seek", "release"];
/// The entries that a model reads in the maps of a function: a part of the model's name, functions, and entries.
const ENTRIES: [(&str, &str, &str); 5] = [
    ("", "acquire release", "lock name resource owner client hold permits fence token"),
    ("bank", "transfer", "from to amount"),
    ("watch", "watch", "from last next end changes"),
    ("guarded-set", "add", "element token"),
    ("echo", "echo", "echo type in_reply_to msg_id"),
];
/// The most fields or processes that a note names.
const NAMED_MAX: usize = 8;

/// The operations of a user's own model may mean anything.
pub(super) fn is_built_in(model: &str) -> bool {
    catalogue::named(model).is_some() || super::maelstrom::challenge(model).is_some()
}

/// Why no verdict can be trusted, if the file seems to have its keys or values under other names.
pub(super) fn misreading(job: &Job, input: &Input) -> Option<String> {
    let history = input.sessions.is_none().then_some(&input.recording.history)?;
    let (fields, is_built_in) = (extra_fields(history), job.model.as_deref().is_none_or(is_built_in));
    misnamed_key(history, &fields).or_else(|| missing_value(history, &fields, is_built_in))
}

/// Adds the warnings.
pub(super) fn warn(input: &Input, judged: &mut Judged) {
    let history = &input.recording.history;
    let Some(model) = judged.model.as_deref().filter(|_| input.sessions.is_none()) else { return };
    let fields = extra_fields(history);
    if !fields.is_empty() {
        let names: Vec<String> = fields.iter().take(NAMED_MAX).map(|name| format!("`{name}`")).collect();
        let more = if fields.len() > NAMED_MAX { ", …" } else { "" };
        judged.notes.push(format!("warning: fields that the check does not use: {}{more}", names.join(", ")));
    }
    judged.notes.extend(other_process(history));
    judged.notes.extend(process_names(history));
    if is_built_in(model) && !TRANSACTIONS.contains(&model) && model != "long-fork" {
        let has_checked_results = !input.mapping.results().is_empty()
            || judged.verdicts.iter().any(|verdict| {
                verdict.checker == LINEARIZABILITY || figure::RESULTS_READ_AS.of(verdict).is_some()
            });
        let ignored = [ignored_value(history, model, has_checked_results), ignored_entry(history, model)];
        for warning in ignored.into_iter().flatten().chain(super::assumed::warnings(input, model)) {
            conclude::qualify(&mut judged.verdicts, &warning);
            judged.notes.push(warning);
        }
    }
}

/// The names of the clients' extra fields, and `error` if a successful operation has one.
fn extra_fields(history: &History) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for event in history.annotated_events() {
        names.extend(event.extra.iter().filter(|(_, value)| !value.is_nil()).map(|(name, _)| &**name));
        let is_misplaced =
            matches!(event.kind, Kind::Invoke | Kind::Ok) && event.error.is_some_and(|e| !e.is_nil());
        names.extend(is_misplaced.then_some("error"));
    }
    names.retain(|name| !METADATA.contains(name));
    names
}

/// The numbers under which counterexamples show the clients that the file names with strings.
fn process_names(history: &History) -> Option<String> {
    let clients = history.annotated_events().filter(|event| !event.process.is_nemesis());
    let names: BTreeMap<_, _> =
        clients.filter_map(|event| Some((event.process.0, field(&event, "process")?))).collect();
    let shown: Vec<_> =
        names.iter().take(NAMED_MAX).map(|(number, name)| format!("{name} is {number}")).collect();
    let more = if names.len() > NAMED_MAX { ", …" } else { "" };
    (!names.is_empty()).then(|| format!("processes are numbered as they appear: {}{more}", shown.join(", ")))
}

fn is_one_of(names: &str, name: &str) -> bool {
    names.split(' ').any(|other| other.eq_ignore_ascii_case(name))
}

fn field<'h>(event: &EventRef<'h>, name: &str) -> Option<&'h Value> {
    event.extra.iter().find(|(own, value)| &**own == name && !value.is_nil()).map(|(_, value)| value)
}

/// Several objects that were checked as one.
fn misnamed_key(history: &History, fields: &BTreeSet<&str>) -> Option<String> {
    let differs = |name: &&&str| {
        let keyless = history.annotated_events().filter(|event| event.key.is_none());
        let mut keys = keyless.filter_map(|event| field(&event, name));
        keys.next().is_some_and(|first| !history.keys().is_empty() || keys.any(|key| key != first))
    };
    let name = fields.iter().filter(|name| is_one_of(KEY_NAMES, name)).find(differs)?;
    Some(format!(
        "the field `{name}` is not used, but seems to name objects; use --map {name}=key, or --map {name}=ignore"
    ))
}

/// Operations whose arguments or results were all taken as nil.
fn missing_value(history: &History, fields: &BTreeSet<&str>, is_built_in: bool) -> Option<String> {
    let has_values = history.unpacked_values().len() > 1 || !history.packed().is_empty();
    if fields.is_empty() && has_values {
        return None;
    }
    let is_read = |f: &str| READS.contains(&f) || f == "generate";
    // For each function, the events that should have a value: whether one does, and the fields of those that do not.
    let mut by_f: BTreeMap<&str, (bool, BTreeSet<&str>)> = BTreeMap::new();
    let mut beside_values = BTreeSet::new();
    for call in history.invocations() {
        let f = &*history.names()[usize::from(history.name_id(call))];
        let at = if is_read(f) { success(history, call) } else { Some(call) };
        let Some(at) = at.filter(|_| !WITHOUT_VALUE.contains(&f) && history.packed_steps(call).is_none())
        else {
            continue;
        };
        let event = history.event_without_value(at);
        let is_nil = history.uncached_value(at).is_nil();
        let (has_value, instead) = by_f.entry(f).or_default();
        *has_value |= !is_nil;
        let names = if is_nil { instead } else { &mut beside_values };
        names.extend(event.extra.iter().filter(|(_, value)| !value.is_nil()).map(|(name, _)| &**name));
    }
    by_f.iter().find_map(|(f, (has_value, instead))| {
        let mut others =
            instead.iter().filter(|name| fields.contains(*name) && !beside_values.contains(*name));
        let alias = others.clone().find(|name| is_one_of(VALUE_NAMES, name));
        // Reads of an empty object rightly have no value.
        let is_suspect = is_built_in && !has_value;
        match alias.or_else(|| others.next().filter(|_| is_suspect)) {
            Some(name) => Some(format!(
                "`{f}` has no `value`, but the unused field `{name}`; use --map {name}=value, or --map {name}=ignore"
            )),
            None => (is_suspect && !has_values && !is_read(f))
                .then(|| "no event has a `value`, so nothing was checked".into()),
        }
    })
}

fn success(history: &History, call: Index) -> Option<Index> {
    history.partner(call).filter(|done| history.kind(*done) == Kind::Ok)
}

/// The first argument of a function that takes none, or result of a function that has none.
fn ignored_value(history: &History, model: &str, has_checked_results: bool) -> Option<String> {
    let has_offsets = ["append-log", "kafka"].contains(&model);
    let role = |f: &str| {
        let is_read = READS.contains(&f) && !has_offsets || ["generate", "delete"].contains(&f);
        let is_update = UPDATES.contains(&f) && !has_checked_results;
        (is_read, is_update)
    };
    let roles: Vec<(bool, bool)> = history.names().iter().map(|f| role(f)).collect();
    history.invocations().find_map(|call| {
        let (is_read, is_update) = roles[usize::from(history.name_id(call))];
        if !(is_update || is_read && !history.value(call).is_nil()) {
            return None;
        }
        let done = success(history, call)?;
        let (argument, result) = (history.value(call), history.value(done));
        let (what, value, at) = if is_read { ("argument", argument, call) } else { ("result", result, done) };
        // Knossos copies results into invocations, and Go prints zero values.
        let is_blank = match value.as_text() {
            Some(text) => text.is_empty() || text.eq_ignore_ascii_case("ok"),
            None => matches!(value, Value::Nil | Value::Bool(true)) || is_read && *value == Value::Int(0),
        };
        let has_revision =
            model == "watch" && matches!(result.as_items(), Some([own, Value::Int(_)]) if own == argument);
        (!is_blank && !has_revision && argument != result).then(|| {
            let f = history.event(call).f;
            let value = crate::terminal::shortened(&value.to_string()).to_string();
            let advice = if is_read {
                format!("; if it names an object, use --map {f}:value=key")
            } else {
                String::new()
            };
            format!("warning: the {what} {value} of `{f}` (event {at}) is not checked{advice}")
        })
    })
}

/// The first entry of a map that the model does not read, or key of a watch, which covers all keys.
fn ignored_entry(history: &History, model: &str) -> Option<String> {
    let known =
        |f: &str| ENTRIES.iter().find(|(name, functions, _)| model.contains(name) && is_one_of(functions, f));
    let entries: Vec<_> = history.names().iter().map(|f| known(f)).collect();
    entries.iter().any(Option::is_some).then_some(())?;
    let mut events = history.invocations().flat_map(|call| [call].into_iter().chain(success(history, call)));
    events.find_map(|at| {
        let ((.., names), event) = (entries[usize::from(history.name_id(at))]?, history.event(at));
        let pairs = if let Value::Map(pairs) = event.value { &pairs[..] } else { &[] };
        let mut keys = pairs.iter().map(|(key, _)| key);
        let entry = keys.find(|key| !names.split(' ').any(|name| key.as_text() == Some(name)));
        let key = event.key.filter(|_| event.f == "watch").map(|key| format!("key {key}"));
        let what = entry.map(|name| format!("entry {name}")).or(key)?;
        Some(format!("warning: the {what} of `{}` (event {at}) is not checked", event.f))
    })
}

/// EDN takes any keyword for the nemesis, whose events are not checked.
fn other_process(history: &History) -> Option<String> {
    let mut named = history.nemesis_events().filter(|event| event.kind == Kind::Invoke);
    let (index, name) = named.find_map(|event| Some((event.index, field(&event, "process")?)))?;
    Some(format!(
        "warning: the process {name} (event {index}) counts as a nemesis, and is not checked; give clients numbers"
    ))
}
