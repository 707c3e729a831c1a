//! The operations on a queue: traffic while faults are injected, and the final drain.

use super::{ACKNOWLEDGE, DISCONNECT, Guarantee, PUBLISH, RECEIVE, RELEASE, note};
use crate::messages::ending::{Answer, PAUSE, Quiet};
use crate::messages::{call, items};
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::random::Rng;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape};
use rustc_hash::FxHashMap;
use std::time::Duration;

/// About so many messages wait beyond the backlog, since a crash can only lose those that do.
const DEPTH: usize = 20;
/// The messages of one `publish` while a backlog is built, and of one `receive` of the drain.
const FILL_BATCH: u64 = 50;
const DRAIN_BATCH: i64 = 100;
/// One message in so many is held and then released, so that faults meet unacknowledged deliveries.
const HELD_ONE_IN: i64 = 16;
const HOLD: Duration = Duration::from_secs(2);
/// Now and then a consumer disconnects instead. The pause doubles within these bounds, since a client may be slow to
/// start again.
const DISCONNECT_PAUSE_MIN: Duration = Duration::from_secs(1);
const DISCONNECT_PAUSE_MAX: Duration = Duration::from_secs(16);
/// The most messages that the drain publishes to see every operation succeed.
const PUBLISHED_MAX: u32 = 5;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Confirmed,
    Delivered,
    /// An `acknowledge` may have removed it.
    Acknowledged,
}

/// The messages that one client has received.
#[derive(Clone, Default)]
struct Consumer {
    to_acknowledge: Vec<Value>,
    to_release: Vec<Value>,
    release_at: Time,
}

/// What the events so far have shown.
struct Progress {
    guarantee: Guarantee,
    stages: FxHashMap<i64, Stage>,
    /// How many messages are at each stage.
    counts: [usize; 3],
    consumers: Vec<Consumer>,
    /// The last message that was published.
    last: i64,
}

impl Progress {
    fn new(guarantee: Guarantee, shape: &Shape) -> Progress {
        let consumers = vec![Consumer::default(); shape.concurrency as usize];
        Progress { guarantee, stages: FxHashMap::default(), counts: [0; 3], consumers, last: 0 }
    }

    /// Returns whether the message was at an earlier stage.
    fn advance(&mut self, message: &Value, stage: Stage) -> bool {
        let Some(message) = message.as_int().filter(|it| self.stages.get(it) < Some(&stage)) else {
            return false;
        };
        if let Some(before) = self.stages.insert(message, stage) {
            self.counts[before as usize] -= 1;
        }
        self.counts[stage as usize] += 1;
        true
    }

    fn update(&mut self, event: &Event<Call, Value>, is_final: bool) {
        let last = self.last;
        let is_held = |message: i64| if is_final { message == last } else { message % HELD_ONE_IN == 1 };
        let slot = event.slot.0 as usize;
        let (op, outcome) = match &event.what {
            What::Invoked(op) if op.f == ACKNOWLEDGE => return self.consumers[slot].to_acknowledge.clear(),
            What::Invoked(op) if op.f == RELEASE => return self.consumers[slot].to_release.clear(),
            What::Invoked(op) if op.f == PUBLISH => return self.last += items(&op.value).len() as i64,
            What::Done(op, outcome) => (op, outcome),
            _ => return,
        };
        // A release asks for a second delivery.
        let may_release = !self.guarantee.allows_loss();
        match (op.f, outcome) {
            (PUBLISH, Outcome::Ok(_)) => {
                items(&op.value).iter().for_each(|it| _ = self.advance(it, Stage::Confirmed))
            }
            (RECEIVE, Outcome::Ok(messages)) => {
                for message in items(messages) {
                    let is_first = self.advance(message, Stage::Delivered);
                    let consumer = &mut self.consumers[slot];
                    if is_first && may_release && message.as_int().is_some_and(is_held) {
                        if consumer.to_release.is_empty() {
                            consumer.release_at = event.time + HOLD;
                        }
                        consumer.to_release.push(message.clone());
                    } else {
                        consumer.to_acknowledge.push(message.clone());
                    }
                }
            }
            (ACKNOWLEDGE, Outcome::Fail(_)) if may_release => {
                self.consumers[slot].to_release.extend_from_slice(items(&op.value))
            }
            (ACKNOWLEDGE, _) => {
                items(&op.value).iter().for_each(|it| _ = self.advance(it, Stage::Acknowledged))
            }
            _ => {}
        }
        if outcome.is_info() {
            self.consumers[slot] = Consumer::default();
        }
    }

    /// The operation that a client owes by this time.
    fn settle(&self, slot: Slot, now: Time) -> Option<Call> {
        let consumer = &self.consumers[slot.0 as usize];
        let (f, messages) = match consumer.to_acknowledge.is_empty() {
            false => (ACKNOWLEDGE, &consumer.to_acknowledge),
            true if !consumer.to_release.is_empty() && consumer.release_at <= now => {
                (RELEASE, &consumer.to_release)
            }
            true => return None,
        };
        Some(call(f, Value::vector(messages.iter().cloned())))
    }

    fn publish(&self, count: u64) -> Call {
        call(PUBLISH, Value::vector((1..=count as i64).map(|n| Value::Int(self.last + n))))
    }
}

pub(in crate::messages) struct Traffic {
    rng: Rng,
    progress: Progress,
    disconnect_at: Time,
    disconnect_pause: Duration,
}

impl Traffic {
    pub fn new(guarantee: Guarantee, rng: Rng, shape: &Shape) -> Traffic {
        let progress = Progress::new(guarantee, shape);
        Traffic { rng, progress, disconnect_at: Time::ZERO, disconnect_pause: DISCONNECT_PAUSE_MIN }
    }

    /// Ends a consumer that holds messages, if it is time for that.
    fn disconnect(&self, slot: Slot, now: Time) -> Option<Call> {
        let held = &self.progress.consumers[slot.0 as usize].to_release;
        (self.disconnect_at <= now && !held.is_empty())
            .then(|| call(DISCONNECT, Value::vector(held.iter().cloned())))
    }
}

impl Generator<Call, Value> for Traffic {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        let Some(slot) = cx.pick() else { return Next::Wait(None) };
        let (depth, backlog) =
            (self.progress.counts[Stage::Confirmed as usize], self.progress.guarantee.backlog);
        let owed = self.progress.settle(slot, cx.now).or_else(|| self.disconnect(slot, cx.now));
        let op = owed.unwrap_or_else(|| {
            if depth < backlog {
                self.progress.publish(FILL_BATCH)
            } else if self.rng.chance(1, if depth < backlog + DEPTH { 4 } else { 2 }) {
                call(RECEIVE, Value::Int(self.rng.between(1, 5) as i64))
            } else {
                self.progress.publish(self.rng.between(1, 3))
            }
        });
        Next::Invoke(slot, Action::Client(op))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Call, Value>) {
        self.progress.update(event, false);
        if matches!(&event.what, What::Invoked(op) if op.f == DISCONNECT) {
            self.disconnect_at = event.time + self.disconnect_pause;
            self.disconnect_pause = DISCONNECT_PAUSE_MAX.min(2 * self.disconnect_pause);
        }
    }
}

/// Publishes once more, and receives on every node until the queue is empty and nothing is missing, or the nodes have
/// settled. That last message is also released once, so that every operation shows its recovery.
pub(in crate::messages) struct Drain {
    progress: Progress,
    timeout: Duration,
    nodes: Vec<Quiet>,
    /// When each slot may go on.
    due: Vec<Time>,
    /// Whether each slot's last operation found the queue empty.
    was_empty: Vec<bool>,
    /// When the drain began, or a message last got further; `None` during the main phase.
    moved: Option<Time>,
    /// Whether a final publish is open, and how many were confirmed.
    is_publishing: bool,
    published: u32,
    /// The functions that have not succeeded since healing.
    unanswered: Vec<&'static str>,
}

impl Drain {
    pub fn new(guarantee: Guarantee, timeout: Duration, shape: &Shape) -> Drain {
        Drain {
            progress: Progress::new(guarantee, shape),
            timeout: timeout + PAUSE,
            nodes: vec![Quiet::default(); shape.nodes.min(shape.concurrency) as usize],
            due: vec![Time::ZERO; shape.concurrency as usize],
            was_empty: vec![false; shape.concurrency as usize],
            moved: None,

            is_publishing: false,
            published: 0,
            unanswered: [PUBLISH, ACKNOWLEDGE]
                .into_iter()
                .chain((!guarantee.allows_loss()).then_some(RELEASE))
                .collect(),
        }
    }
}

impl Generator<Call, Value> for Drain {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        let idle = cx.now.since(*self.moved.get_or_insert(cx.now));
        let is_late = idle > RECOVERY_TIME_MAX + PAUSE;
        let [confirmed, delivered, _] = self.progress.counts;
        let is_whole = confirmed + delivered == 0 || self.progress.guarantee.allows_loss();
        let may_end = is_whole && self.progress.guarantee.allows_redelivery();
        let is_done = |quiet: &Quiet| match quiet.answer() {
            None => is_late && idle > self.timeout,
            Some(answer) => answer == Answer::Empty && may_end || quiet.settled(self.timeout).is_some(),
        };
        let needs_message =
            self.published == 0 || is_whole && !self.unanswered.is_empty() && self.published < PUBLISHED_MAX;
        let must_publish = needs_message && !self.is_publishing && !is_late;
        let is_over = self.nodes.iter().all(is_done)
            && !must_publish
            && (is_late || !is_whole || self.unanswered.is_empty());
        let mut wake = None;
        for slot in (0..cx.concurrency()).map(Slot).filter(|slot| cx.is_free(*slot)) {
            let due = self.due[slot.0 as usize];
            let op = match self.progress.settle(slot, Time::MAX) {
                Some(op) => op,
                None if is_over => continue,
                None if due > cx.now => {
                    wake = Some(wake.unwrap_or(due).min(due));
                    continue;
                }
                // Only after an empty answer, so that a queue that rejects it is still drained.
                None if must_publish && self.was_empty[slot.0 as usize] => {
                    self.is_publishing = true;
                    self.progress.publish(1)
                }
                None => call(RECEIVE, Value::Int(DRAIN_BATCH)),
            };
            return Next::Invoke(slot, Action::Client(op));
        }
        if is_over && cx.all_free() { Next::Done } else { Next::Wait(wake) }
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Call, Value>) {
        let before = self.progress.counts;
        self.progress.update(event, self.moved.is_some());
        let (What::Done(op, outcome), Some(_)) = (&event.what, self.moved) else { return };
        let (slot, answer) = (event.slot.0 as usize, Answer::of(outcome));
        let node = slot % self.nodes.len();
        note(&mut self.nodes, node, op.f, answer, event.time);
        self.was_empty[slot] = answer == Answer::Empty;
        self.is_publishing &= op.f != PUBLISH;
        if self.progress.counts != before {
            self.moved = Some(event.time);
        }
        match (op.f, answer) {
            (f, Answer::Messages) => {
                self.published += u32::from(f == PUBLISH);
                self.unanswered.retain(|other| *other != f);
            }
            _ => self.due[slot] = event.time + PAUSE,
        }
    }
}
