//! The clients' operations in the form that plots need: times, outcomes, lanes.
//!
//! All operations of a trial are here, as plain numbers; text is only created for those that are drawn
//! individually. A *lane* is a row of a timeline. If the concurrency is known, it is the slot of the process,
//! so that a process that was replaced after an `info` needs no further row. Otherwise processes share a lane
//! if their operations do not overlap.

use crate::escape::shorten;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use std::collections::BTreeMap;
use std::fmt::{self, Write};

/// The outcome of an operation, according to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Outcome {
    /// It took effect.
    Ok,
    /// It certainly did not.
    Fail,
    /// In doubt: the client gave up.
    Info,
    /// In doubt: the log has no completion.
    Open,
}

impl Outcome {
    /// The word in the log; `open` for an operation without a completion.
    pub fn name(self) -> &'static str {
        ["ok", "fail", "info", "open"][self as usize]
    }
}

/// The role of an operation in the anomalies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Role {
    /// None.
    None,
    /// It is part of the proof.
    Evidence,
    /// No order of the operations explains its answer.
    Guilty,
}

/// One operation of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    /// Position of its invocation in the log.
    pub call: Index,
    /// When it was invoked, in nanoseconds of the trial.
    pub called: u64,
    /// When its completion was logged, unless it is open. A long trial has too many operations for an `Option` here.
    pub(crate) until: u64,
    /// The process that performed it.
    pub process: u32,
    /// Its row in a timeline.
    pub lane: u32,
    /// Its function, as position in [`Operations::functions`].
    pub f: u16,
    /// Its key, as position in [`Operations::keys`].
    pub key: Option<u32>,
    /// Its outcome.
    pub outcome: Outcome,
    /// Its role in the anomalies.
    pub role: Role,
}

impl Op {
    /// When its completion was logged, if it was.
    pub fn ended(&self) -> Option<u64> {
        (self.outcome != Outcome::Open).then_some(self.until)
    }

    /// The time from the call to the completion in nanoseconds, if there is a completion.
    pub fn took(&self) -> Option<u64> {
        self.ended().map(|ended| ended.saturating_sub(self.called))
    }
}

/// All operations of the clients, in the order of their calls.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Operations {
    /// The operations.
    pub all: Vec<Op>,
    /// The functions, in the order of their first call.
    pub functions: Vec<String>,
    /// The keys, in the order of their first call.
    pub keys: Vec<String>,
    /// The number of lanes.
    pub lanes: u32,
}

impl Operations {
    /// The operations of a history; `concurrency` is the number of slots, if it is known.
    pub fn of(history: &History, concurrency: Option<u32>) -> Operations {
        let mut operations = Operations::default();
        let mut numbers = vec![None; history.names().len()];
        let keys = history.keys().iter().map(|key| value_text(key, KEY_CHARS_MAX)).collect();
        for call in history.invocations() {
            let (done, name) = (history.partner(call), usize::from(history.name_id(call)));
            let f = *numbers[name].get_or_insert_with(|| {
                operations.functions.push(history.names()[name].to_string());
                (operations.functions.len() - 1) as u16
            });
            operations.all.push(Op {
                call,
                called: history.time(call).0,
                until: done.map_or(0, |done| history.time(done).0),
                process: history.process(call).0,
                lane: 0,
                f,
                key: history.key_id(call),
                outcome: outcome_of(done.map(|done| history.kind(done))),
                role: Role::None,
            });
        }
        operations.keys = keys;
        operations.lanes = match concurrency {
            Some(slots) if slots > 0 => assign_slots(&mut operations.all, slots),
            _ => share_lanes(history, &mut operations.all),
        };
        operations
    }

    /// The operation that was invoked at this position of the log.
    pub fn at(&mut self, call: Index) -> Option<&mut Op> {
        let at = self.all.binary_search_by_key(&call, |op| op.call).ok()?;
        self.all.get_mut(at)
    }

    /// Chooses the operations that are drawn individually: all if there are at most `count_max`; otherwise
    /// first those that prove an anomaly, then the indeterminate ones, then an even selection of the others.
    pub fn choose(&self, count_max: usize) -> Vec<u32> {
        let numbers = 0..self.all.len() as u32;
        if self.all.len() <= count_max {
            return numbers.collect();
        }
        let rank = |i: u32| match self.all[i as usize] {
            Op { role: Role::Evidence | Role::Guilty, .. } => 0,
            Op { outcome: Outcome::Info | Outcome::Open, .. } => 1,
            _ => 2,
        };
        let mut chosen: Vec<u32> = Vec::with_capacity(count_max);
        for wanted in 0..3 {
            let of_rank: Vec<u32> = numbers.clone().filter(|&i| rank(i) == wanted).collect();
            let room = count_max - chosen.len();
            let take = of_rank.len().min(room);
            chosen.extend((0..take).map(|i| of_rank[i * of_rank.len() / take]));
        }
        chosen.sort_unstable();
        chosen
    }
}

/// The slot of each process is its number modulo the concurrency.
fn assign_slots(all: &mut [Op], slots: u32) -> u32 {
    all.iter_mut().for_each(|op| op.lane = op.process % slots);
    slots.min(all.iter().map(|op| op.lane + 1).max().unwrap_or(0))
}

/// Gives each process the lowest lane whose last process had ended before it began.
fn share_lanes(history: &History, all: &mut [Op]) -> u32 {
    let mut lifetimes: BTreeMap<u32, (Index, Index)> = BTreeMap::new();
    for op in all.iter() {
        let end = history.partner(op.call).unwrap_or(Index::MAX);
        let entry = lifetimes.entry(op.process).or_insert((op.call, end));
        entry.1 = entry.1.max(end);
    }
    let mut by_start: Vec<(Index, Index, u32)> =
        lifetimes.iter().map(|(&p, &(from, to))| (from, to, p)).collect();
    by_start.sort_unstable();
    let mut lanes: Vec<Index> = Vec::new();
    let mut lane_of: BTreeMap<u32, u32> = BTreeMap::new();
    for (from, to, process) in by_start {
        let free = lanes.iter().position(|&until| until < from);
        let lane = free.unwrap_or_else(|| {
            lanes.push(0);
            lanes.len() - 1
        });
        lanes[lane] = to;
        lane_of.insert(process, lane as u32);
    }
    all.iter_mut().for_each(|op| op.lane = lane_of[&op.process]);
    lanes.len() as u32
}

fn outcome_of(done: Option<Kind>) -> Outcome {
    match done {
        Some(Kind::Ok) => Outcome::Ok,
        Some(Kind::Fail) => Outcome::Fail,
        Some(Kind::Info) => Outcome::Info,
        Some(Kind::Invoke) | None => Outcome::Open,
    }
}

/// The arguments and the result of an operation in at most `chars_max` characters: `1`, `→ 3`, `[1 2] ·
/// refused, saw 5`. The function, the key and the outcome are shown beside it.
pub fn text_of(history: &History, op: &Op, chars_max: usize) -> String {
    let asked = &*history.uncached_value(op.call);
    let done = history.partner(op.call).map(|index| history.event_without_value(index));
    let mut text = String::new();
    if !asked.is_nil() {
        text.push_str(&value_text(asked, chars_max));
    }
    let Some(done) = done else { return text };
    let result = &*history.uncached_value(done.index);
    let part = match (done.kind, done.error) {
        (Kind::Ok, _) if result == asked && !asked.is_nil() => String::new(),
        (Kind::Ok, _) => format!("→ {}", value_text(result, chars_max)),
        (_, Some(error)) => format!("· {}", error_text(error, chars_max)),
        (_, None) => String::new(),
    };
    if !text.is_empty() && !part.is_empty() {
        text.push(' ');
    }
    text.push_str(&part);
    shorten(&text, chars_max)
}

fn error_text(error: &Value, chars_max: usize) -> String {
    match error.as_items() {
        Some([kind, saw]) if kind.as_text() == Some("refused") => {
            format!("refused, saw {}", value_text(saw, chars_max))
        }
        Some([kind]) if kind.as_text() == Some("refused") => "refused".to_owned(),
        _ => value_text(error, chars_max),
    }
}

/// A value as text, strings without quotes, in at most `chars_max` characters.
pub fn value_text(value: &Value, chars_max: usize) -> String {
    if let Value::Str(text) = value {
        return shorten(text, chars_max);
    }
    let mut clip = Clip { text: String::new(), room: chars_max * 4 };
    // An error only means that the limit is reached, so that a value with a million elements is not formatted
    // to its end.
    let _ = write!(clip, "{value}");
    shorten(&clip.text, chars_max)
}

/// A string with a limited length.
struct Clip {
    text: String,
    room: usize,
}

impl Write for Clip {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        if self.text.len() > self.room {
            return Err(fmt::Error);
        }
        self.text.push_str(more);
        Ok(())
    }
}

/// The node of a process: slot `i` uses node `i mod nodes`.
pub fn node_of(process: u32, concurrency: Option<u32>, nodes: &[String]) -> Option<&str> {
    let slots = concurrency.filter(|&slots| slots > 0)?;
    if nodes.is_empty() || process == Process::NEMESIS.0 {
        return None;
    }
    nodes.get((process % slots) as usize % nodes.len()).map(String::as_str)
}

const KEY_CHARS_MAX: usize = 40;
