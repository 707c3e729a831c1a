//! The clients' operations in the form that plots need: times, outcomes, lanes.
//!
//! A long trial has millions, so they are not stored: each pass makes them from the history, as plain numbers. Text is
//! only created for those that are drawn individually.
//!
//! A *lane* is a row of a timeline. If the concurrency is known, it is the slot of the process, so that a process that
//! was replaced after an `info` needs no further row. Otherwise processes share a lane if their operations do not overlap.

use crate::escape::shorten;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::sync::Arc;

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
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Op {
    /// Position of its invocation in the log.
    pub call: Index,
    /// When it was invoked, in nanoseconds of the trial.
    pub called: u64,
    /// When its completion was logged, unless it is open.
    pub(crate) until: u64,
    /// The process that performed it.
    pub process: u32,
    /// Its row in a timeline.
    pub lane: u32,
    /// Its function, as position in [`Operations::functions`].
    pub f: u16,
    /// Its key, for [`Operations::key_text`].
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
#[derive(Clone, Debug, PartialEq)]
pub struct Operations {
    /// How many there are.
    pub count: usize,
    /// The functions, in the order of their first call.
    pub functions: Vec<String>,
    /// The number of lanes.
    pub lanes: u32,
    history: Arc<History>,
    /// The position in `functions` of each name of the history that a client calls.
    function_numbers: Vec<Option<u16>>,
    lane_rule: LaneRule,
    /// The operations that have a role, by their calls.
    roles: BTreeMap<Index, Role>,
}

/// Which lane a process has.
#[derive(Clone, Debug, PartialEq)]
enum LaneRule {
    /// Its number modulo the concurrency.
    Slots(u32),
    Shared(BTreeMap<u32, u32>),
}

impl LaneRule {
    fn lane(&self, process: u32) -> u32 {
        match self {
            LaneRule::Slots(slots) => process % slots,
            LaneRule::Shared(lanes) => lanes[&process],
        }
    }
}

impl Operations {
    /// The operations of a history; `concurrency` is the number of slots, if it is known.
    pub fn of(history: Arc<History>, concurrency: Option<u32>) -> Operations {
        let lane_rule = match concurrency {
            Some(slots) if slots > 0 => LaneRule::Slots(slots),
            _ => LaneRule::Shared(share_lanes(&history)),
        };
        let mut functions = Vec::new();
        let mut function_numbers = vec![None; history.names().len()];
        let mut count = 0;
        let mut lanes = 0;
        for call in history.invocations() {
            let name = usize::from(history.name_id(call));
            function_numbers[name].get_or_insert_with(|| {
                functions.push(history.names()[name].to_string());
                (functions.len() - 1) as u16
            });
            count += 1;
            lanes = lanes.max(lane_rule.lane(history.process(call).0) + 1);
        }
        Operations { count, functions, lanes, history, function_numbers, lane_rule, roles: BTreeMap::new() }
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = Op> {
        self.history.invocations().map(|call| self.op(call))
    }

    /// Those that no order explains.
    pub fn guilty(&self) -> impl Iterator<Item = Op> {
        self.roles.iter().filter(|(_, role)| **role == Role::Guilty).map(|(call, _)| self.op(*call))
    }

    #[inline(always)] // Most passes use a few fields, and the others are then not loaded.
    fn op(&self, call: Index) -> Op {
        let history = &*self.history;
        let done = history.partner(call);
        let process = history.process(call).0;
        Op {
            call,
            called: history.time(call).0,
            until: done.map_or(0, |done| history.time(done).0),
            process,
            lane: self.lane_rule.lane(process),
            f: self.function_numbers[usize::from(history.name_id(call))].unwrap_or_default(),
            key: history.key_id(call),
            outcome: outcome_of(done.map(|done| history.kind(done))),
            role: self.roles.get(&call).copied().unwrap_or(Role::None),
        }
    }

    /// The number of keys.
    pub fn key_count(&self) -> usize {
        self.history.keys().len()
    }

    /// The name of a key.
    pub fn key_text(&self, key: u32) -> String {
        value_text(&self.history.keys()[key as usize], KEY_CHARS_MAX)
    }

    /// Gives the operation that was invoked at this position of the log, if there is one, at least this role.
    pub(crate) fn raise_role(&mut self, call: Index, role: Role) {
        let history = &self.history;
        let is_event = (call as usize) < history.len();
        if is_event && history.kind(call) == Kind::Invoke && !history.process(call).is_nemesis() {
            let known = self.roles.entry(call).or_insert(role);
            *known = role.max(*known);
        }
    }

    /// Chooses the operations that are drawn individually: all if there are at most `count_max`; otherwise
    /// first those that prove an anomaly, then the indeterminate ones, then an even selection of the others.
    pub fn choose(&self, count_max: usize) -> Vec<Op> {
        if self.count <= count_max {
            return self.iter().collect();
        }
        let rank = |op: &Op| match op {
            Op { role: Role::Evidence | Role::Guilty, .. } => 0,
            Op { outcome: Outcome::Info | Outcome::Open, .. } => 1,
            _ => 2,
        };
        let mut counts = [0; 3];
        self.iter().for_each(|op| counts[rank(&op)] += 1);
        let mut room = count_max;
        let mut samples = counts.map(|total| {
            let wanted = room.min(total);
            room -= wanted;
            EvenSample { total, wanted, seen: 0, taken: 0 }
        });
        self.iter().filter(|op| samples[rank(op)].takes_next()).collect()
    }
}

/// Takes `wanted` of `total` items, at equal distances.
struct EvenSample {
    total: usize,
    wanted: usize,
    seen: usize,
    taken: usize,
}

impl EvenSample {
    fn takes_next(&mut self) -> bool {
        let is_due = self.taken < self.wanted && self.seen == self.taken * self.total / self.wanted;
        self.seen += 1;
        self.taken += usize::from(is_due);
        is_due
    }
}

/// Gives each process the lowest lane whose last process had ended before it began.
fn share_lanes(history: &History) -> BTreeMap<u32, u32> {
    let mut lifetimes: BTreeMap<u32, (Index, Index)> = BTreeMap::new();
    for call in history.invocations() {
        let end = history.partner(call).unwrap_or(Index::MAX);
        let entry = lifetimes.entry(history.process(call).0).or_insert((call, end));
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
    lane_of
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
pub(crate) fn value_text(value: &Value, chars_max: usize) -> String {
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
