//! Options that a check does not use. None is dropped silently: one that could change the verdict is refused,
//! and one that cannot causes a warning, so that a single command line can serve files of several models.

use super::manifest::Row;
use super::model;
use crate::check::job::{FailedCas, Job, NilReading};
use elenchus_checkers::models::initial_values::InitialValues;
use elenchus_checkers::transactions::{self, Level};
use elenchus_core::event::Kind;
use elenchus_core::format::sessions::SessionFormat;
use elenchus_core::format::{Format, edn};
use elenchus_core::history::{EventRef, History};
use elenchus_core::mapping::Mapping;
use elenchus_core::plain;
use elenchus_core::sorting::CollectMap;
use elenchus_core::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The models with compare-and-set. Each key has one value.
const REGISTERS: [&str; 3] = ["register", "cas-register", "kv"];
/// The models whose keys are in the steps of transactions.
pub(super) const TRANSACTIONS: [&str; 4] = ["multi-register", "list-append", "rw-register", "predicate"];
/// The other models that can take a read of nil for a read without an answer.
const NIL_READS: [&str; 6] = ["counter", "multi-register", "set", "set-full", "grow-only-set", "append-log"];
/// The functions whose answer is a value of the object.
pub(super) const READS: [&str; 11] =
    ["read", "get", "peek", "top", "dequeue", "drain", "take", "pop", "poll", "take-max", "take-min"];

/// Validates the options of a job before any file is read.
pub fn validate(job: &Job) -> Result<(), String> {
    if let Some(name) = &job.format
        && Format::named(name).is_none()
        && SessionFormat::named(name).is_none()
    {
        let sessions = SessionFormat::ALL.iter().map(|format| format.name());
        let known = Format::ALL.map(Format::name).into_iter().chain(sessions).collect::<Vec<_>>().join(", ");
        return Err(format!("--format: unknown format `{name}`; expected one of {known}"));
    }
    job.model.as_deref().map_or(Ok(()), model::validate)?;
    job.conditions.iter().try_for_each(|name| model::validate_condition(name))?;
    mapping(job)?;
    initial(job).map(drop)
}

/// Refuses a model program that a file has named, and not the user.
pub(super) fn refuse_untrusted_model(job: &Job) -> Result<(), String> {
    match job.model_program() {
        Some(program) if !job.run_checkers => {
            Err(format!("the model is the program {program}; if you trust it, pass --run-checkers"))
        }
        _ => Ok(()),
    }
}

/// The value of `--map`.
pub(super) fn mapping(job: &Job) -> Result<Mapping, String> {
    let mapping = Mapping::parse(&job.map).map_err(|error| format!("--map: {error}"))?;
    Ok(if job.model_program().is_some() { mapping.with_whole_structs() } else { mapping })
}

/// Refuses a memory limit so small that it probably lacks its unit.
pub fn validate_memory(bytes: usize) -> Result<(), String> {
    if bytes < 1 << 20 {
        return Err(format!("--memory: {bytes} bytes is too small; use at least 1MiB"));
    }
    Ok(())
}

/// The warning about an option that changes nothing.
pub fn no_effect(option: &str, why: &str) -> String {
    format!("warning: {option} has no effect: {why}")
}

/// A value in EDN or JSON. Read as EDN, `{"x":1}` would have the keyword `:1`, and `null` would be a symbol.
pub(super) fn read_value(text: &str) -> Result<Value, String> {
    match plain::parse_json(text) {
        Ok(value @ (Value::Map(_) | Value::Vector(_) | Value::Nil)) => Ok(value),
        _ => edn::read_value(text).map_err(|error| error.to_string()),
    }
}

/// The value of `--initial`.
pub fn initial(job: &Job) -> Result<Option<Value>, String> {
    let initial = job.initial.as_deref().map(read_value).transpose();
    let initial = initial.map_err(|why| format!("--initial: {why}"))?;
    if let Some(Value::Map(pairs)) = &initial {
        let mut keys = BTreeSet::new();
        if let Some((key, _)) = pairs.iter().find(|(key, _)| !keys.insert(key)) {
            return Err(format!("--initial: key {key} has two initial values"));
        }
    }
    Ok(initial)
}

/// The warnings about options that this model does not use, or why one of them is refused.
pub fn warnings(job: &Job, model: &str, history: &History) -> Result<Vec<String>, String> {
    if job.negative_balances && model != "bank" {
        return Err(format!("--negative-balances: applies only to the bank model, but the model is {model}"));
    }
    let all = [
        failed_cas(job, model, history)?,
        nil_reads(job, model, history)?,
        initial_map(job, model, history)?,
        initial_type(job, history)?,
        ignored_sessions(job, history),
    ];
    Ok(all.into_iter().flatten().collect())
}

fn first_event(history: &History, is_wanted: impl Fn(&EventRef<'_>) -> bool) -> Option<EventRef<'_>> {
    history.events().find(|event| !event.process.is_nemesis() && is_wanted(event))
}

fn failed_cas(job: &Job, model: &str, history: &History) -> Result<Option<String>, String> {
    if job.failed_cas.is_none() || REGISTERS.contains(&model) {
        return Ok(None);
    }
    let why = format!("it applies only to registers and kv, but the model is {model}");
    let is_refused = job.failed_cas == Some(FailedCas::Refused);
    match first_event(history, |event| is_refused && event.kind == Kind::Fail && event.f == "cas") {
        Some(_) => Err(format!("--failed-cas: {why}; record a refusal with the error [\"refused\"]")),
        None => Ok(Some(no_effect("--failed-cas", &why))),
    }
}

/// Whether `--nil-reads` applies to this model.
fn has_nil_reads(model: &str) -> bool {
    REGISTERS.contains(&model) || NIL_READS.contains(&model)
}

fn nil_reads(job: &Job, model: &str, history: &History) -> Result<Option<String>, String> {
    if job.nil_reads.is_none() || has_nil_reads(model) {
        return Ok(None);
    }
    let why = format!("the {model} model has no reads without a result");
    let is_nil_read = |event: &EventRef<'_>| {
        event.kind == Kind::Ok && (model == "long-fork" || event.value.is_nil() && READS.contains(&event.f))
    };
    match first_event(history, is_nil_read).filter(|_| job.nil_reads == Some(NilReading::Nothing)) {
        Some(_) => Err(format!("--nil-reads nothing: {why}; record such a read as `fail` or `info`")),
        None => Ok(Some(no_effect("--nil-reads", &why))),
    }
}

/// The checkers that come with formats without times count the order within a session at every level.
fn ignored_sessions(job: &Job, history: &History) -> Option<String> {
    let levels: Vec<_> = job.conditions.iter().filter_map(|name| transactions::named(name)).collect();
    let with_sessions = |level: &&Level| {
        let stronger = transactions::named(&format!("strong-session-{}", level.name))?;
        let is_checked = levels.iter().any(|other| other.implies(stronger));
        (history.is_untimed() && !is_checked).then(|| {
            format!("{} ignores the order within each session; {} checks it", level.name, stronger.name)
        })
    };
    levels.iter().find_map(with_sessions)
}

/// A key of the map that the history lacks is probably misspelt.
fn initial_map(job: &Job, model: &str, history: &History) -> Result<Option<String>, String> {
    let Some(initial @ Value::Map(_)) = initial(job)? else { return Ok(None) };
    let values = match model {
        _ if TRANSACTIONS.contains(&model) => InitialValues::of_steps(&initial, history),
        _ if !REGISTERS.contains(&model) => return Ok(None),
        _ => {
            let Some(values) = InitialValues::of_keys(&initial, history) else {
                return Ok(Some(format!(
                    "--initial: the map {initial} is treated as a single value, not as one value per key"
                )));
            };
            if let Some(condition) = job.conditions.iter().find(|name| !model::is_linearizability(name)) {
                return Err(format!(
                    "--initial: `{condition}` takes one initial value for all keys, not one per key; \
                     check one key at a time with --key"
                ));
            }
            values
        }
    };
    // With `--key`, the other keys were left out on purpose.
    let unused = values.unused.first().filter(|_| job.keys.is_empty() || values.by_key.is_empty());
    Ok(unused.map(|key| match values.unused.len() - 1 {
        0 => format!("warning: --initial: the history has no key {key}"),
        more => format!("warning: --initial: the history has no key {key} (or {more} more keys of the map)"),
    }))
}

/// An initial value that the history has only with another type, such as `1` and `1.0`, can match no read.
fn initial_type(job: &Job, history: &History) -> Result<Option<String>, String> {
    let values = match initial(job)? {
        Some(Value::Map(pairs)) => pairs.into_iter().map(|(_, value)| value).collect(),
        Some(value) => vec![value],
        None => return Ok(None),
    };
    let lookalikes = |value: &Value| match value {
        Value::Int(n) => vec![Value::Float(*n as f64), Value::str(&n.to_string())],
        Value::Str(text) => text.parse().map(Value::Int).into_iter().chain([Value::keyword(text)]).collect(),
        Value::Keyword(text) => vec![Value::str(text)],
        _ => Vec::new(),
    };
    let meant: BTreeMap<Value, &Value> = values
        .iter()
        .flat_map(|value| lookalikes(value).into_iter().map(move |other| (other, value)))
        .collect_map();
    let found = history.unpacked_values().iter().find_map(|other| Some((other, *meant.get(other)?)));
    Ok(found.filter(|(_, value)| !history.unpacked_values().contains(value)).map(|(other, value)| {
        format!("warning: --initial has {value}, but the history has {other}, which is a different value")
    }))
}

/// The warnings about options that do not apply to a trial that is checked by its plan.
pub fn trial_warnings(job: &Job) -> impl Iterator<Item = String> {
    let format = job.format.as_ref().filter(|format| *format != Format::Jsonl.name());
    let format = format.map(|_| no_effect("--format", "a trial's history is always JSON lines"));
    let why = "a trial's report is in its directory; `elenchus report` regenerates it";
    format.into_iter().chain(job.report.as_ref().map(|_| no_effect("--report", why)))
}

/// The warnings about flags that the columns of a manifest override.
pub fn manifest_warnings(flags: &Job, rows: &[Row]) -> impl Iterator<Item = String> {
    let options = |job: &Job| {
        [
            ("format", job.format.clone()),
            ("model", job.model.clone()),
            ("initial", job.initial.clone()),
            ("consistency", (!job.conditions.is_empty()).then(|| job.conditions.join(","))),
            ("map", (!job.map.is_empty()).then(|| job.map.join(","))),
            ("negative-balances", job.negative_balances.then(String::new)),
        ]
    };
    options(flags).into_iter().enumerate().filter_map(move |(at, (name, flag))| {
        let overridden = rows.iter().filter(|row| flag.is_some() && options(&row.job)[at].1 != flag).count();
        let all = rows.len();
        (overridden > 0)
            .then(|| format!("warning: the column `{name}` overrides --{name} in {overridden} of {all} rows"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_initial_values_stay_exact() {
        let wide = "73786976294838206465";
        assert_eq!(read_value(&format!("[{wide}]")), Ok(Value::vector([Value::BigInt(wide.into())])));
    }
}
