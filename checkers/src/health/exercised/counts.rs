//! Counts races, refusals, deletes and writes that survived a fault, in one pass over any history.

use super::Exercised;
use elenchus_core::access::Access;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log;
use elenchus_core::history::{EventRef, History};
use elenchus_core::value::Value;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};
use std::hash::BuildHasher;

#[derive(Debug, Default)]
pub(super) struct Counts {
    /// Answered writes that began while another write that uses one of their keys was open.
    pub racing: usize,
    pub refused: usize,
    pub deletes: usize,
    /// Writes that were acknowledged before a fault began, and returned by a read after it ended.
    pub read_back: usize,
    pub has_cas: bool,
    /// Whether an operation's name does not say if it writes.
    pub has_unknown_access: bool,
    pub has_faults: bool,
}

/// The hash of a key or value. A collision can only change a count by one.
type Id = u32;

fn id(value: &Value) -> Id {
    FxBuildHasher.hash_one(value) as Id
}

impl Counts {
    pub(super) fn of(history: &History, rules: &Exercised) -> Counts {
        // For each fault, where it ended and where it began.
        let faults = fault_log::spans(history);
        let faults =
            faults.iter().filter_map(|fault| Some((fault.until()?.0, fault.inject.or(fault.from())?.0)));
        let mut faults: Vec<_> = faults.collect();
        faults.sort_unstable();
        let mut counts = Counts { has_faults: !faults.is_empty(), ..Counts::default() };
        let mut open: FxHashMap<Id, u32> = FxHashMap::default();
        let mut racing = FxHashSet::default();
        // By key and value, where each write that has not been read back was acknowledged.
        let mut unread: FxHashMap<Id, FxHashMap<Id, _>> = FxHashMap::default();
        let has_other_readers = history.names().iter().any(|f| matches!(&**f, "watch" | "txn"));
        let mut last_events = vec![0; history.keys().len()];
        for index in 0..history.len() as Index {
            history.key_id(index).into_iter().for_each(|key| last_events[key as usize] = index);
        }
        for event in crate::trial::client_events(history) {
            let call = history.partner(event.index).map_or(event.index, |other| other.min(event.index));
            let call = EventRef { value: &history.uncached_value(call), ..history.event_without_value(call) };
            let access = Access::of(call.f, call.value, rules.writes.as_deref());
            let is_write = access == Access::Write;
            let keys = if is_write { keys(&call, rules.has_pairs) } else { Vec::new() };
            if event.kind == Kind::Invoke {
                counts.has_cas |= call.f == "cas";
                counts.has_unknown_access |= access == Access::Unknown;
                if keys.iter().any(|key| open.contains_key(key)) {
                    racing.insert(call.index);
                }
                keys.into_iter().for_each(|key| *open.entry(key).or_default() += 1);
                continue;
            }
            for key in keys {
                if let Some(writes @ 2..) = open.remove(&key) {
                    open.insert(key, writes - 1);
                }
            }
            let is_answered = event.kind == Kind::Ok || event.is_refusal();
            counts.racing += usize::from(racing.remove(&call.index) && is_answered);
            counts.refused += usize::from(is_write && event.is_refusal());
            if event.kind != Kind::Ok {
                continue;
            }
            counts.deletes += usize::from(call.f == "delete" || call.f == "write" && call.value.is_nil());
            let steps = call.value.as_items().filter(|_| call.f == "txn").unwrap_or_default().iter();
            counts.deletes += steps
                .filter_map(|step| step.as_items()?.first()?.as_text())
                .filter(|f| *f == "delete")
                .count();
            if !counts.has_faults {
                continue;
            }
            let event = EventRef { value: &history.uncached_value(event.index), ..event };
            let ended = faults.partition_point(|(end, _)| *end < call.index);
            let began = faults[..ended].last().map_or(0, |(_, began)| *began);
            for (is_written, key, value) in effects(&call, &event, is_write) {
                let writes = unread.entry(id(key)).or_default();
                if is_written {
                    writes.insert(id(value), event.index);
                    continue;
                }
                for value in value.as_items().unwrap_or(std::slice::from_ref(value)).iter().map(id) {
                    if writes.get(&value).is_some_and(|acknowledged| *acknowledged < began) {
                        writes.remove(&value);
                        counts.read_back += 1;
                    }
                }
            }
            // A long trial retires most of its keys. Only watches and transactions read keys that they do not name.
            if !has_other_readers
                && let Some(key) = history.key_id(event.index)
                && last_events[key as usize] == event.index
            {
                unread.remove(&id(&history.keys()[key as usize]));
            }
        }
        counts
    }
}

fn field<'v>(map: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(fields) = map else { return None };
    fields.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

/// The keys that a write uses.
fn keys(call: &EventRef<'_>, has_pairs: bool) -> Vec<Id> {
    let keys: Vec<&Value> = match (call.f, call.value.as_items()) {
        ("txn", Some(steps)) => steps.iter().filter_map(|step| step.as_items()?.get(1)).collect(),
        ("transfer", _) => ["from", "to"].into_iter().filter_map(|name| field(call.value, name)).collect(),
        _ => vec![call.key.unwrap_or(&Value::Nil)],
    };
    let of_pair = |key: &Value| key.as_int().filter(|_| has_pairs).map(|key| id(&Value::Int(key / 2)));
    keys.into_iter().map(|key| of_pair(key).unwrap_or_else(|| id(key))).collect()
}

/// What a successful operation wrote (`true`) or read: keys with their values.
fn effects<'h>(
    call: &EventRef<'h>,
    done: &EventRef<'h>,
    is_write: bool,
) -> impl Iterator<Item = (bool, &'h Value, &'h Value)> {
    // The steps of a transaction are [f key value], and the changes of a watch [revision key value].
    let parts = match call.f {
        "txn" => done.value.as_items(),
        _ => field(done.value, "changes").and_then(Value::as_items),
    };
    let part = |part: &'h Value| match part.as_items()? {
        [f, ..] if matches!(f.as_text(), Some("rp" | "delete")) => None,
        [f, key, pair] if f.as_text() == Some("update") => Some((true, key, pair.as_items()?.last()?)),
        [f, key, value] => Some((f.as_text().is_some_and(|f| f != "r"), key, value)),
        _ => None,
    };
    let value = match (call.f, call.value.as_items()) {
        ("cas", Some([_, to])) => to,
        ("add-and-fetch", _) => done.value,
        _ if is_write => field(call.value, "element").unwrap_or(call.value),
        _ => done.value,
    };
    let whole = parts.is_none().then_some((is_write, call.key.unwrap_or(&Value::Nil), value));
    parts.into_iter().flatten().filter_map(part).chain(whole)
}
