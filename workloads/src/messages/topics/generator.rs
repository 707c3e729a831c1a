//! The traffic while faults are injected, and the final polls.

use super::syntax::{self, ABORT, ASSIGN, COMMIT_OFFSETS, FENCE, POLL, SEEK, SEND, SUBSCRIBE, TXN};
use super::{PARTITIONS, all_partitions};
use crate::messages::call;
use crate::messages::ending::PAUSE;
use crate::messages::log::rules::messages;
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::random::Rng;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape};
use std::collections::BTreeSet;
use std::time::Duration;

/// How often one consumer is replaced or reassigned. The group needs time between its rebalances.
const CHANGE_INTERVAL: Duration = Duration::from_secs(3);

fn step(name: &str) -> Value {
    Value::vector([Value::str(name)])
}

fn send(partition: &str, message: i64) -> Value {
    Value::vector([Value::str(SEND), Value::str(partition), message.into()])
}

fn poll() -> Call {
    call(POLL, Value::vector([step(POLL)]))
}

fn has_polled(results: &Value) -> bool {
    syntax::named(results, POLL).flat_map(syntax::records).next().is_some()
}

/// The clients in even slots form the consumer group, and the others assign themselves partitions.
pub(super) struct Traffic {
    has_transactions: bool,
    rng: Rng,
    sent: i64,
    has_consumer: Vec<bool>,
    changed: Time,
    /// Whether a member has polled a message since the last one joined.
    is_group_working: bool,
}

impl Traffic {
    pub fn new(has_transactions: bool, shape: &Shape) -> Traffic {
        let rng = shape.seed.stream("topics").rng();
        Traffic {
            has_transactions,
            rng,
            sent: 0,
            has_consumer: vec![false; shape.concurrency as usize],
            changed: Time::ZERO,
            is_group_working: false,
        }
    }

    fn send(&mut self) -> Value {
        self.sent += 1;
        let partition: &&str = self.rng.pick(&PARTITIONS);
        send(partition, self.sent)
    }

    fn assignment(&mut self) -> Value {
        let left_out = *self.rng.pick(&PARTITIONS);
        Value::vector(PARTITIONS.into_iter().filter(|partition| *partition != left_out).map(Value::str))
    }

    fn transaction(&mut self, is_member: bool) -> Call {
        let mut steps = Vec::from_iter((0..self.rng.between(2, 4)).map(|_| self.send()));
        if is_member {
            // A second poll could lose the partitions of the first in a rebalance.
            steps.insert(0, step(POLL));
            steps.push(step(COMMIT_OFFSETS));
        } else if self.rng.chance(1, 2) {
            steps.insert(self.rng.between(0, steps.len() as u64) as usize, step(POLL));
        }
        match self.rng.below(32) {
            0 => steps.push(step(FENCE)),
            1..8 => steps.push(step(ABORT)),
            _ => {}
        }
        call(TXN, Value::vector(steps))
    }
}

impl Generator<Call, Value> for Traffic {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        let Some(slot) = cx.pick() else { return Next::Wait(None) };
        let is_member = slot.0.is_multiple_of(2);
        let is_change_due =
            cx.now.since(self.changed) > CHANGE_INTERVAL && (!is_member || self.is_group_working);
        let op = if !self.has_consumer[slot.0 as usize] || is_change_due {
            self.is_group_working &= !is_member;
            self.changed = cx.now;
            if is_member { call(SUBSCRIBE, all_partitions()) } else { call(ASSIGN, self.assignment()) }
        } else {
            match (self.rng.below(4), self.has_transactions) {
                (0, _) | (1, false) => call(SEND, Value::vector([self.send()])),
                (1, true) if !is_member => poll(),
                (_, true) => self.transaction(is_member),
                (_, false) => poll(),
            }
        };
        Next::Invoke(slot, Action::Client(op))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Call, Value>) {
        let What::Done(op, outcome) = &event.what else { return };
        if outcome.is_info() || !syntax::has_steps(op.f) {
            self.has_consumer[event.slot.0 as usize] = outcome.is_ok();
        }
        if let Outcome::Ok(results) = outcome
            && event.slot.0.is_multiple_of(2)
        {
            self.is_group_working |= has_polled(results);
        }
    }
}

/// Repeats each kind of operation, and sends a last message to each partition. One client of each node then polls from
/// the beginning up to those messages, which are visible only once all transactions before them have ended.
pub(super) struct FinalPolls {
    timeout: Duration,
    /// The operations before the polls, each with a partition, the next one last. One is open at a time.
    first: Vec<(&'static str, &'static str)>,
    sent: i64,
    last_messages: BTreeSet<i64>,
    readers: Vec<Reader>,
    /// `None` during the main phase.
    began: Option<Time>,
}

#[derive(Clone, Default)]
struct Reader {
    /// The last messages that it has yet to get; `None` until it has rewound.
    awaited: Option<BTreeSet<i64>>,
    due: Time,
    /// When it began to read, or last got a message.
    moved: Option<Time>,
    has_given_up: bool,
}

impl FinalPolls {
    pub fn new(has_transactions: bool, timeout: Duration, shape: &Shape) -> FinalPolls {
        let others = [TXN, ASSIGN, SUBSCRIBE].into_iter().filter(|f| *f != TXN || has_transactions);
        FinalPolls {
            timeout: timeout + PAUSE,
            first: PARTITIONS
                .map(|partition| (SEND, partition))
                .into_iter()
                .chain(others.map(|f| (f, PARTITIONS[0])))
                .collect(),
            sent: 0,
            last_messages: BTreeSet::new(),
            readers: vec![Reader::default(); shape.nodes.min(shape.concurrency) as usize],
            began: None,
        }
    }

    fn before_polls(&self, (f, partition): (&'static str, &str), now: Time) -> Next<Call> {
        let readers = (0..).map(Slot).zip(&self.readers);
        let (slot, reader) = readers.min_by_key(|(_, reader)| reader.due).expect("a trial has a client");
        if reader.due > now {
            return Next::Wait(Some(reader.due));
        }
        let value = if syntax::has_steps(f) {
            Value::vector([send(partition, self.sent + 1)])
        } else {
            all_partitions()
        };
        Next::Invoke(slot, Action::Client(call(f, value)))
    }
}

impl Generator<Call, Value> for FinalPolls {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        let began = *self.began.get_or_insert(cx.now);
        match self.first.last() {
            Some(_) if !cx.all_free() => return Next::Wait(None),
            Some(next) if cx.now <= began + RECOVERY_TIME_MAX + PAUSE => {
                return self.before_polls(*next, cx.now);
            }
            _ => self.first.clear(),
        }
        let has_all_ends = self.last_messages.len() == PARTITIONS.len();
        let is_done = |reader: &Reader| {
            reader.has_given_up || has_all_ends && reader.awaited.as_ref().is_some_and(BTreeSet::is_empty)
        };
        let free = (0..)
            .map(Slot)
            .zip(&mut self.readers)
            .filter(|(slot, reader)| cx.is_free(*slot) && !is_done(reader));
        match free.min_by_key(|(_, reader)| reader.due) {
            None if cx.all_free() => Next::Done,
            None => Next::Wait(None),
            Some((_, reader)) if reader.due > cx.now => Next::Wait(Some(reader.due)),
            Some((slot, reader)) => {
                reader.has_given_up = cx.now.since(*reader.moved.get_or_insert(cx.now)) > self.timeout;
                Next::Invoke(
                    slot,
                    Action::Client(if reader.awaited.is_some() {
                        poll()
                    } else {
                        call(SEEK, all_partitions())
                    }),
                )
            }
        }
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Call, Value>) {
        if let What::Invoked(op) = &event.what {
            self.sent = syntax::named(&op.value, SEND)
                .filter_map(|step| step.last()?.as_int())
                .fold(self.sent, i64::max);
        }
        let (What::Done(op, outcome), Some(_)) = (&event.what, self.began) else { return };
        let Some(reader) = self.readers.get_mut(event.slot.0 as usize) else { return };
        match (op.f, outcome) {
            (SEEK, Outcome::Ok(_)) => reader.awaited = Some(self.last_messages.clone()),
            (POLL, Outcome::Ok(results)) => reader.note_poll(results, event.time),
            (f, Outcome::Ok(_)) => {
                self.first.pop();
                self.last_messages.extend((f == SEND).then_some(self.sent));
                // Each node's client takes a turn, so that the recovery check sees them all.
                reader.due = event.time;
            }
            _ => {
                reader.awaited = None;
                reader.due = event.time + PAUSE;
            }
        }
    }
}

impl Reader {
    fn note_poll(&mut self, results: &Value, now: Time) {
        self.due = now + PAUSE;
        for (_, message) in
            syntax::named(results, POLL).flat_map(syntax::records).flat_map(|(_, pairs)| messages(pairs))
        {
            if let Some((awaited, message)) = self.awaited.as_mut().zip(message.as_int()) {
                awaited.remove(&message);
            }
            self.due = now;
            self.moved = Some(now);
        }
    }
}
