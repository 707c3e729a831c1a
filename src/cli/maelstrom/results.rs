//! The files that Maelstrom leaves in a test's directory, with the keys and the layout that scripts rely on.

use crate::check::checks::maelstrom::{LIMITS, NETWORK, OPERATIONS, STRICT, remarks, total};
use crate::check::verdicts::Verdicts;
use crate::cli::check::warnings;
use crate::files::{self, file};
use crate::plan::TrialSpec;
use elenchus_checkers::{stats, transactions};
use elenchus_core::format::edn;
use elenchus_core::history::{EventRef, History};
use elenchus_core::plain::from_json;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::maelstrom::final_phase;
use serde_json::{Value as Json, json};
use std::path::Path;
use std::{fs, io};

/// The figures of a workload's verdict that Maelstrom has too, in its order.
const WORKLOAD_FIGURES: &str = "attempt_count attempted_count acknowledged_count stable_count lost_count lost \
    never_read_count never_read stale_count stale worst_stale duplicated_count duplicated range stable_latencies \
    final_reads acceptable error_types bad_error_types";

/// The pictures that Maelstrom has beside its results.
const PICTURES: [&str; 3] = ["latency-raw.png", "latency-quantiles.png", "rate.png"];

type Entries<'k> = Vec<(&'k str, Value)>;

fn map(entries: Entries<'_>) -> Value {
    let key =
        |name: &str| edn::read_value(name).ok().filter(|key| matches!(key, Value::Int(_) | Value::Float(_)));
    let entry = |(name, value): (&str, _)| {
        (key(name).unwrap_or_else(|| Value::keyword(&name.replace('_', "-"))), value)
    };
    Value::Map(entries.into_iter().map(entry).collect())
}

fn valid(validity: Validity) -> (&'static str, Value) {
    let is_known = validity != Validity::Unknown;
    ("valid?", if is_known { Value::Bool(validity == Validity::Valid) } else { Value::keyword("unknown") })
}

fn passes(is_valid: bool) -> (&'static str, Value) {
    ("valid?", Value::Bool(is_valid))
}

/// A figure, with keywords as the keys of its objects.
fn figure(json: &Json) -> Value {
    match json {
        Json::Object(fields) => {
            map(fields.iter().map(|(name, value)| (name.as_str(), figure(value))).collect())
        }
        Json::Array(items) => Value::vector(items.iter().map(figure)),
        other => from_json(other.clone()),
    }
}

fn tally(figures: &Json, is_valid: bool) -> Entries<'static> {
    let counts = [("ok-count", "ok"), ("fail-count", "fail"), ("info-count", "info")];
    let counts = counts.map(|(name, outcome)| (name, figure(&figures[outcome])));
    [passes(is_valid), ("count", figure(&total(figures).into()))].into_iter().chain(counts).collect()
}

fn stats(figures: &Json) -> Value {
    let by_f = || figures["by_f"].as_object().into_iter().flatten();
    let mut entries = tally(figures, by_f().all(|(_, counts)| counts["ok"] != 0));
    entries.push((
        "by-f",
        map(by_f().map(|(f, counts)| (&**f, map(tally(counts, counts["ok"] != 0)))).collect()),
    ));
    map(entries)
}

fn net(figures: &Json) -> Value {
    let part = |name: &'static str| {
        let keys = [
            ("send-count", "sent"),
            ("recv-count", "received"),
            ("msg-count", "sent"),
            ("msgs-per-op", "per_op"),
        ];
        let keys = keys.into_iter().filter(|(_, key)| *key != "per_op" || name != "clients");
        (name, map(keys.map(|(to, from)| (to, figure(&figures[name][from]))).collect()))
    };
    map(vec![part("all"), part("clients"), part("servers"), passes(true)])
}

fn workload(verdict: &Verdict) -> Value {
    let mut entries = vec![valid(verdict.validity)];
    for name in WORKLOAD_FIGURES.split_whitespace() {
        // The keys of `duplicated` are ids.
        let convert = |json: &Json| if name == "duplicated" { from_json(json.clone()) } else { figure(json) };
        entries.extend(verdict.figures.get(name).map(|json| (name, convert(json))));
    }
    let mut classes: Vec<Value> =
        verdict.anomalies.iter().map(|anomaly| Value::keyword(&anomaly.class)).collect();
    classes.sort();
    classes.dedup();
    let sentences = Value::vector(verdict.anomalies.iter().map(|anomaly| Value::str(&anomaly.sentence)));
    match verdict.checker.as_str() {
        _ if classes.is_empty() => {}
        transactions::NAME => {
            entries.extend([("anomaly-types", Value::vector(classes)), ("anomalies", sentences)])
        }
        _ => entries.push(("errors", sentences)),
    }
    map(entries)
}

/// The text of `results.edn`.
pub(super) fn render(Verdicts { verdicts, validity, .. }: &Verdicts) -> String {
    let named = |name| verdicts.iter().find(|verdict| verdict.checker == name);
    let figures = |name| named(name).map_or(Json::Null, |verdict| json!(verdict.figures));
    let operations = figures(OPERATIONS);
    let availability = vec![
        passes(operations["is_available"] != false),
        ("ok-fraction", figure(&operations["ok_fraction"])),
    ];
    let mut entries = ["perf", "timeline", "exceptions"].map(|name| (name, map(vec![passes(true)]))).to_vec();
    entries.extend([
        ("stats", stats(&figures(stats::NAME))),
        ("availability", map(availability)),
        ("net", net(&figures(NETWORK))),
    ]);
    // The checker with Maelstrom's rules is the first.
    entries.extend(verdicts.first().map(|verdict| ("workload", workload(verdict))));
    let others = verdicts.iter().skip(1).filter(|verdict| verdict.checker != OPERATIONS);
    for verdict in others.filter(|verdict| verdict.validity != Validity::Valid || verdict.checker == LIMITS) {
        let entry = map(vec![valid(verdict.validity), ("why", Value::str(&verdict.why))]);
        if entries.iter().all(|(name, _)| *name != verdict.checker) {
            entries.push((&verdict.checker, entry));
        }
    }
    let notes = verdicts.iter().filter(|verdict| STRICT.of(verdict).is_some()).flat_map(warnings);
    let notes: Vec<Value> = notes.chain(verdicts.iter().flat_map(remarks)).map(Value::str).collect();
    entries.extend((!notes.is_empty()).then(|| ("notes", Value::vector(notes))));
    entries.push(valid(*validity));
    let mut text = String::new();
    pretty(&map(entries), 0, &mut text);
    text + "\n"
}

/// Writes the entries of a long map on their own lines, as Clojure's `pprint` does.
fn pretty(value: &Value, column: usize, text: &mut String) {
    let Value::Map(entries) = value else { return *text += &value.to_string() };
    // Scripts count the lines after a key, so short maps must stay on one.
    let is_short = entries.len() <= 3 && entries.iter().all(|(_, value)| !matches!(value, Value::Map(_)));
    let separator = if is_short { ", ".into() } else { format!(",\n{}", " ".repeat(column + 1)) };
    text.push('{');
    for (nth, (key, value)) in entries.iter().enumerate() {
        if nth > 0 {
            *text += &separator;
        }
        let key = format!("{key} ");
        *text += &key;
        pretty(value, column + 1 + key.chars().count(), text);
    }
    text.push('}');
}

/// The value of an event as Maelstrom records it: with its key, and with keywords in the steps of transactions.
fn recorded_value(event: &EventRef<'_>) -> Value {
    let step = |step: &Value| match step.as_items() {
        Some([Value::Str(f), rest @ ..]) => {
            Value::vector([Value::keyword(f)].into_iter().chain(rest.iter().cloned()))
        }
        _ => step.clone(),
    };
    match (event.key, event.value.as_items()) {
        (Some(key), _) => Value::vector([key.clone(), event.value.clone()]),
        (None, Some(steps)) if ["txn", "send", "poll"].contains(&event.f) => {
            Value::vector(steps.iter().map(step))
        }
        _ => event.value.clone(),
    }
}

/// Writes `history.edn` and `history.txt`.
fn write_histories(
    history: &History,
    in_edn: &mut dyn io::Write,
    in_columns: &mut dyn io::Write,
) -> io::Result<()> {
    let mut line = Vec::new();
    let (final_phase, mark) = (final_phase(history), [("final?".into(), Value::Bool(true))]);
    for index in 0..history.len() as u32 {
        let event = EventRef { value: &history.uncached_value(index), ..history.event_without_value(index) };
        let is_final = !event.process.is_nemesis() && final_phase.is_some_and(|start| event.index >= start);
        let (value, extra) = (recorded_value(&event), if is_final { &mark[..] } else { &[] });
        line.clear();
        edn::write_event(&mut line, &EventRef { key: None, value: &value, extra, ..event });
        in_edn.write_all(&line)?;
        let process = if event.process.is_nemesis() { ":nemesis".into() } else { event.process.to_string() };
        let error = event.error.map(|error| format!("\t{error}")).unwrap_or_default();
        writeln!(in_columns, "{process}\t:{}\t:{}\t{value}{error}", event.kind.name(), event.f)?;
    }
    Ok(())
}

/// Writes the files. `results` is the text of [`render`].
pub(super) fn write(trial: &TrialSpec, folder: &Path, results: &str, last_line: &str) -> io::Result<()> {
    let log = format!(
        "INFO jepsen.core: Command line:\n{}\nINFO jepsen.core: {results}\n\n{last_line}\n",
        trial.again
    );
    files::write_whole(&folder.join("results.edn"), results.as_bytes())?;
    files::write_whole(&folder.join("jepsen.log"), log.as_bytes())?;
    let recording = files::read_history(&folder.join(file::HISTORY)).map_err(io::Error::other)?;
    files::write_verbatim_with(&folder.join("history.edn"), &mut |in_edn| {
        files::write_verbatim_with(&folder.join("history.txt"), &mut |in_columns| {
            write_histories(&recording.history, in_edn, in_columns)
        })
    })?;
    for name in PICTURES {
        // A trial without operations has none, and they exist already after `analyze`.
        let _ = fs::hard_link(folder.join(file::REPORT).join(name), folder.join(name));
    }
    Ok(())
}
