//! dbcop's JSON: an array of sessions, alone or as the field `data` of an object.
//!
//! A session is an array of transactions: `{"events": [{"Write": {"variable": 0, "version": 1}}], "committed": true}`.

use crate::format::fields::NAMES;
use crate::format::json::Reader;
use crate::format::text::ParseError;
use crate::history::{History, SessionsBuilder, StepFunction, StepValue};
use crate::process::Process;
use crate::value::Value;
use rustc_hash::FxHashSet;

type Parsed<T> = Result<T, Box<ParseError>>;

/// Whether a text begins with sessions, or with an object that has them in `data` or has dbcop's `params`.
pub(super) fn detect(text: &[u8]) -> bool {
    let begins_with = |reader: &mut Reader<'_>, keys: &[&str]| {
        reader.takes(b'{') && matches!(reader.key(&mut true), Ok(Some(key)) if keys.contains(&&*key))
    };
    let has_sessions = |reader: &mut Reader<'_>| {
        let is_nested = reader.takes(b'[') && reader.takes(b'[');
        while b"[],".iter().any(|byte| reader.takes(*byte)) {}
        is_nested && begins_with(reader, &["events", "committed"])
    };
    let (mut reader, mut first) = (Reader::new(text), true);
    if !reader.takes(b'{') {
        return has_sessions(&mut reader);
    }
    while let Ok(Some(key)) = reader.key(&mut first) {
        match &*key {
            "data" => return has_sessions(&mut reader),
            "params" if begins_with(&mut Reader::new(&text[reader.at..]), &["id"]) => return true,
            key if NAMES.contains(&key) || reader.value(0).is_err() => return false,
            _ => {}
        }
    }
    false
}

pub(super) fn read(text: &[u8]) -> Parsed<History> {
    let (mut reader, mut builder, mut ranks) = (Reader::new(text), SessionsBuilder::default(), Vec::new());
    if reader.takes(b'{') {
        let (mut first, mut has_data) = (true, false);
        while let Some(key) = reader.key(&mut first)? {
            match key.as_ref() {
                "data" if has_data => return Err(ParseError::new(reader.at, "duplicate key `data`")),
                "data" => {
                    has_data = true;
                    ranks = sessions(&mut reader, &mut builder)?;
                }
                _ => drop(reader.value(0)?),
            }
        }
        if !has_data {
            return Err(ParseError::new(0, "expected the sessions in the field \"data\""));
        }
    } else {
        ranks = sessions(&mut reader, &mut builder)?;
    }
    reader.end("the end of the input after the sessions")?;
    // As in dbcop, version 0 is the initial one unless it is written.
    let (steps, zero) = (&mut builder.packed.steps, StepValue::Own(Value::Int(0)));
    let zeros = steps.iter().filter(|step| step.function == StepFunction::Write && step.value == zero);
    let written: FxHashSet<u32> = zeros.map(|step| step.key).collect();
    for step in steps.iter_mut().filter(|step| step.value == zero && !written.contains(&step.key)) {
        step.value = StepValue::Own(Value::Nil);
    }
    builder
        .seal(|transaction| ranks[transaction as usize])
        .map_err(|malformed| ParseError::new(0, malformed.to_string()))
}

/// Returns how far into its session each transaction is. Sessions usually ran side by side, so this order is a good
/// first guess for the checker.
fn sessions(reader: &mut Reader<'_>, builder: &mut SessionsBuilder) -> Parsed<Vec<u64>> {
    let (mut ranks, mut process) = (Vec::new(), Process(0));
    array(reader, "an array of sessions", |reader| {
        array(reader, "a session: an array of transactions", |reader| transaction(reader, builder, process))?;
        let count = (builder.transactions.len() - ranks.len()) as u64;
        ranks.extend((0..count).map(|at| (at << 32) / count));
        process.0 += 1;
        Ok(())
    })?;
    Ok(ranks)
}

fn transaction(reader: &mut Reader<'_>, builder: &mut SessionsBuilder, process: Process) -> Parsed<()> {
    if !reader.takes(b'{') {
        return reader.expected("a transaction: `{`");
    }
    let (start, number) = (reader.at - 1, builder.transactions.len() as u32);
    let (mut first, mut has_events, mut is_committed) = (true, false, None);
    while let Some(key) = reader.key(&mut first)? {
        reader.peek();
        let at = reader.at;
        match key.as_ref() {
            "events" if !std::mem::replace(&mut has_events, true) => {
                array(reader, "an array of events", |reader| {
                    reader.peek();
                    let (at, event) = (reader.at, reader.value(0)?);
                    let what = "expected an event with integers, such as {\"Read\": {\"variable\": 0, \"version\": 1}} or [\"r\", 0, 1]";
                    let (is_write, key, value) = step(&event).ok_or_else(|| ParseError::new(at, what))?;
                    builder.push(number, is_write, key.clone(), value.clone());
                    Ok(())
                })?
            }
            "committed" if is_committed.is_none() => match reader.value(0)? {
                Value::Bool(committed) => is_committed = Some(committed),
                other => return Err(ParseError::new(at, format!("expected true or false, found {other}"))),
            },
            _ => {
                return Err(ParseError::new(
                    at,
                    format!("expected \"events\" and \"committed\" once each, found \"{key}\""),
                ));
            }
        }
    }
    let missing = || ParseError::new(start, "a transaction needs \"events\" and \"committed\"");
    builder.transactions.push((process, is_committed.filter(|_| has_events).ok_or_else(missing)?));
    Ok(())
}

/// Whether an event writes, its variable and its version.
fn step(event: &Value) -> Option<(bool, &Value, &Value)> {
    let (f, key, value) = match (event, event.as_items()) {
        (_, Some([f, key, value])) => (f, key, value),
        (Value::Map(tagged), _) => {
            let [(f, Value::Map(fields))] = &tagged[..] else { return None };
            let field = |name: &str| Some(&fields.iter().find(|(key, _)| key.as_text() == Some(name))?.1);
            (f, field("variable")?, field("version").filter(|_| fields.len() == 2)?)
        }
        _ => return None,
    };
    // `"1"` and `1.0` would differ from `1`, and their reads would look like anomalies.
    let is_name = key.as_text().is_some_and(|name| name.parse::<f64>().is_err());
    let is_integer = |number: &Value| matches!(number, Value::Int(_) | Value::BigInt(_));
    if !((is_name || is_integer(key)) && (value.is_nil() || is_integer(value))) {
        return None;
    }
    match f.as_text()? {
        "Read" | "r" => Some((false, key, value)),
        "Write" | "w" if !value.is_nil() => Some((true, key, value)),
        _ => None,
    }
}

fn array<'a>(
    reader: &mut Reader<'a>,
    what: &str,
    mut item: impl FnMut(&mut Reader<'a>) -> Parsed<()>,
) -> Parsed<()> {
    if !reader.takes(b'[') {
        return reader.expected(what);
    }
    let mut first = true;
    while !reader.takes(b']') {
        if !std::mem::take(&mut first) && !reader.takes(b',') {
            return reader.expected("`,` or `]`");
        }
        item(reader)?;
    }
    Ok(())
}
