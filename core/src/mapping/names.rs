//! Renames functions, and moves the fields of events and the entries of their values to where the models read them.

use super::rule::{Ours, Rule};
use super::values::{is_update, refusal};
use super::{IGNORED, IGNORED_EVENT, Mapping};
use crate::event::{Event, Kind};
use crate::history::{History, HistoryBuilder, Malformed};
use crate::value::Value;
use std::borrow::Cow;

/// The fields that are entries of an argument or a result.
const ENTRIES: [&str; 6] = ["from", "to", "amount", "owner", "fence", "version"];

impl Mapping {
    /// The history with our names of functions and fields.
    pub fn translate_names<'h>(&self, history: &'h History) -> Result<Cow<'h, History>, Malformed> {
        let is_needed = |rule: &Rule| match rule.ours {
            Ours::Function(_) => history.invoked_names().iter().any(|f| rule.names(f)),
            // A reader has already left out the events of a function.
            Ours::Ignore
                if history
                    .nemesis_events()
                    .any(|note| note.f == IGNORED_EVENT && rule.is_value(note.value)) =>
            {
                false
            }
            _ => rule.field().is_some() && !(rule.function.is_none() && rule.is_for_readers()),
        };
        if !self.rules.iter().any(is_needed) {
            return Ok(Cow::Borrowed(history));
        }
        let builder = HistoryBuilder::packing().with_mapping(self.clone());
        let translated = history.rewritten_into(builder, &mut |call, done| {
            let argument = call.value.clone();
            self.name_items(call);
            self.translate_event(call);
            if let Some(done) = done {
                if self.repeats_named_item(done, &argument) {
                    self.name_items(done);
                }
                self.translate_event(done);
                // The completion of an update often repeats its argument.
                if done.value == argument && !argument.is_nil() && is_update(call) {
                    done.value = call.value.clone();
                }
            }
            Ok(())
        })?;
        Ok(Cow::Owned(translated))
    }

    /// Turns a list into a map, if rules such as `0=key` name some of its items. The other items become its `value`.
    fn name_items(&self, event: &mut Event) {
        let Some(items) = event.value.as_items() else { return };
        let is_named = |at: usize| self.applying(Some(&event.f)).any(|rule| rule.position() == Some(at));
        let (named, others): (Vec<_>, Vec<_>) =
            items.iter().cloned().enumerate().partition(|(at, _)| is_named(*at));
        if named.is_empty() {
            return;
        }
        let mut entries =
            Vec::from_iter(named.into_iter().map(|(at, item)| (Value::str(&at.to_string()), item)));
        match &others[..] {
            [] => {}
            [(_, only)] => entries.push((Value::str("value"), only.clone())),
            _ => entries.push((Value::str("value"), Value::vector(others.into_iter().map(|(_, item)| item)))),
        }
        event.value = Value::Map(entries.into());
    }

    /// Whether a completion has the layout of its argument. Otherwise a list in it is the result itself.
    fn repeats_named_item(&self, done: &Event, argument: &Value) -> bool {
        let Some(first) = self.applying(Some(&done.f)).filter_map(Rule::position).min() else { return false };
        let named = argument.as_items().map_or(Some(argument), |items| items.get(first));
        argument.is_nil() || done.value.as_items().and_then(|items| items.get(first)) == named
    }

    fn translate_event(&self, event: &mut Event) {
        self.move_fields(event);
        if let Some(ours) = self.renamed_function(&event.f) {
            event.f = ours.into();
        }
        join_cas(event);
    }

    fn move_fields(&self, event: &mut Event) {
        let f = event.f.clone();
        let mut found = Vec::new();
        for rule in self.applying(Some(&f)) {
            if let Some(ours) = rule.field()
                && let Some(content) = take(event, rule)
            {
                rule.mark_used();
                found.push((ours, content));
            }
        }
        // What is left of a result with a flag is usually its value.
        if !found.is_empty() && found.iter().all(|(ours, _)| !ENTRIES.contains(ours)) {
            let own = take_entry(&mut event.value, |name, _| name.eq_ignore_ascii_case("value"));
            found.splice(..0, own.map(|content| ("value", content)));
        }
        // The flags qualify the value, so they come last.
        found.sort_by_key(|(ours, _)| {
            ["exists", "ok", "saw", "error", "unknown"].iter().position(|flag| flag == ours)
        });
        for (ours, content) in found {
            put(event, ours, content);
        }
    }
}

/// Removes the field that a rule names from an event, or else from its value.
fn take(event: &mut Event, rule: &Rule) -> Option<Value> {
    if let Some(at) = event.extra.iter().position(|(name, _)| rule.names(name)) {
        return Some(event.extra.remove(at).1);
    }
    let entry = take_entry(&mut event.value, |name, content| rule.names_field(name, content));
    let is_argument =
        rule.function.is_some() && rule.names_field("value", &event.value) && event.kind == Kind::Invoke;
    match entry {
        None if is_argument => Some(std::mem::replace(&mut event.value, Value::Nil)),
        entry => entry,
    }
}

/// Removes an entry from a map. Nil replaces a map that has no other.
fn take_entry(map: &mut Value, is_meant: impl Fn(&str, &Value) -> bool) -> Option<Value> {
    let Value::Map(entries) = map else { return None };
    let at = entries
        .iter()
        .position(|(name, content)| name.as_text().is_some_and(|name| is_meant(name, content)))?;
    let mut others = std::mem::take(entries).into_vec();
    let (_, content) = others.remove(at);
    *map = if others.is_empty() { Value::Nil } else { Value::Map(others.into()) };
    Some(content)
}

/// Gives an event the field with our name.
fn put(event: &mut Event, ours: &'static str, content: Value) {
    let is_call = event.kind == Kind::Invoke;
    let is_true = !matches!(content, Value::Nil | Value::Bool(false) | Value::Int(0));
    match ours {
        IGNORED => {}
        "key" => event.key = Some(content).filter(|key| !key.is_nil()).or(event.key.take()),
        "input" if !is_call => {}
        "output" if is_call => {}
        "value" if content.is_nil() && !matches!(event.value, Value::Map(_)) => {}
        "value" | "input" | "output" => replace_value(event, content),
        _ if ENTRIES.contains(&ours) => add_entry(event, ours, content),
        _ if is_call => {}
        "exists" if matches!(&*event.f, "delete" | "remove" | "contains") => {
            event.value = Value::Bool(is_true)
        }
        "exists" if !is_true => event.value = Value::Nil,
        "ok" if !is_true && event.kind == Kind::Ok => {
            event.kind = Kind::Fail;
            event.error = Some(refusal(None));
        }
        "saw" if event.kind == Kind::Fail => event.error = Some(refusal(Some(content))),
        "unknown" if is_true => event.kind = Kind::Info,
        "error" if is_true && content.as_text() != Some("") => {
            if event.kind == Kind::Ok {
                event.kind = Kind::Info;
            }
            event.error = Some(content);
        }
        _ => {}
    }
}

/// The other entries of a map become extra fields, so that the user is told that they were not checked.
fn replace_value(event: &mut Event, content: Value) {
    let Value::Map(entries) = std::mem::replace(&mut event.value, content) else { return };
    for (name, value) in entries {
        let name = name.as_text().map_or_else(|| name.to_string(), str::to_owned);
        event.extra.push((name.into(), value));
    }
}

fn add_entry(event: &mut Event, name: &'static str, content: Value) {
    if content.is_nil() && !matches!(name, "from" | "to") {
        return;
    }
    let mut entries = match std::mem::replace(&mut event.value, Value::Nil) {
        Value::Map(entries) => entries.into_vec(),
        Value::Nil => Vec::new(),
        // An operation that only shares its fields with a cas keeps its value.
        other if content.is_nil() => return event.value = other,
        other => vec![(Value::str("value"), other)],
    };
    entries.push((Value::str(name), content));
    event.value = Value::Map(entries.into());
}

/// A cas takes `[from to]`, where `to` may have been its value.
fn join_cas(event: &mut Event) {
    let Value::Map(entries) = &event.value else { return };
    let entry =
        |name: &str| entries.iter().find(|(own, _)| own.as_text() == Some(name)).map(|(_, value)| value);
    if &*event.f == "cas"
        && entries.len() == 2
        && let Some((from, to)) = entry("from").zip(entry("to").or(entry("value")))
    {
        event.value = Value::vector([from.clone(), to.clone()]);
    }
}
