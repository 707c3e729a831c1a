//! Waits for the calls at which a trial has faults, and records what follows them.
//!
//! All connections of an application share it. A second fault is armed in the same instant as the first one hits, because a
//! driver may reconnect within a millisecond.

use super::call_log::{Calls, locked};
use super::calls::{Kind, Message, Shape};
use super::writes::Write;
use elenchus_core::call_fault::{Action, CallFault, CallFaultLog, Hit, Lull, Reply, Step};
use elenchus_core::process::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

/// How many messages are recorded before the first fault, and after each.
const STEPS_BEFORE: usize = 6;
const STEPS_AFTER: usize = 18;
const LULL_MIN: Duration = Duration::from_secs(1);
const TIMED_CALLS_MAX: usize = 1_000;

/// The call faults of one trial.
#[derive(Clone)]
pub struct CallFaults(Arc<Mutex<State>>);

struct State {
    /// Those that have not hit yet. Only the first is armed.
    pending: VecDeque<CallFault>,
    /// How many messages have matched it.
    matches: u64,
    strikes: Vec<Strike>,
    announce: UnboundedSender<Strike>,
    is_watching: bool,
    connections: u64,
    exchange: VecDeque<Step>,
    steps_left: usize,
    recovery: BTreeMap<String, Calls>,
    /// For each caller and call, its last value since the first fault, and the longest time without one.
    values: BTreeMap<(String, String), (Instant, Duration)>,
}

/// A fault that has hit. The proxy carries out what happens to its connection, and the trial the rest.
#[derive(Clone)]
pub struct Strike {
    pub fault: CallFault,
    /// The node to which the call went.
    pub node: NodeId,
    pub(super) began: Instant,
    /// The write that the server had just committed.
    write: Option<Write>,
    course: watch::Sender<Course>,
}

/// What has followed a fault so far.
#[derive(Default)]
struct Course {
    ended: Option<Instant>,
    has_given_up: bool,
    overtaken_by: Option<String>,
    is_write_repeated: bool,
}

/// One connection of an application.
pub(super) struct Connection {
    pub caller: String,
    pub node: NodeId,
    pub number: u64,
}

impl CallFaults {
    /// The receiver gets each fault when it hits.
    pub fn new(faults: Vec<CallFault>) -> (CallFaults, UnboundedReceiver<Strike>) {
        let (announce, strikes) = unbounded_channel();
        let state = State {
            is_watching: !faults.is_empty(),
            pending: faults.into(),
            matches: 0,
            strikes: Vec::new(),
            announce,
            connections: 0,
            exchange: VecDeque::new(),
            steps_left: 0,
            recovery: BTreeMap::new(),
            values: BTreeMap::new(),
        };
        (CallFaults(Arc::new(Mutex::new(state))), strikes)
    }

    /// The faults that have hit so far.
    pub fn strikes(&self) -> Vec<Strike> {
        locked(&self.0).strikes.clone()
    }

    /// Lets no further fault hit, and says what has happened up to now.
    pub fn disarm(&self) -> CallFaultLog {
        let mut state = locked(&self.0);
        state.is_watching = false;
        let exchange = if state.strikes.is_empty() { Vec::new() } else { state.exchange.clone().into() };
        CallFaultLog {
            hits: state.strikes.iter().map(Strike::hit).collect(),
            exchange,
            recovery: state.recovery.iter().flat_map(|(caller, calls)| calls.of(caller)).collect(),
            lulls: state.lulls(),
        }
    }

    pub(super) fn is_watching(&self) -> bool {
        locked(&self.0).is_watching
    }

    pub(super) fn connection(&self, caller: &str, node: &NodeId) -> Connection {
        let mut state = locked(&self.0);
        state.connections += 1;
        Connection { caller: caller.into(), node: node.clone(), number: state.connections }
    }

    /// Returns the fault that hits this message. `write` is what the server has committed with it.
    pub(super) fn see(
        &self,
        connection: &Connection,
        message: &Message,
        write: Option<Write>,
    ) -> Option<Strike> {
        let mut state = locked(&self.0);
        if !state.is_watching {
            return None;
        }
        if let Some(began) = state.strikes.first().map(|first| first.began) {
            state.time(connection, message, began);
            state.recovery.entry(connection.caller.clone()).or_default().count(message.clone());
        }
        for earlier in state.strikes.iter().filter(|earlier| write.is_some() && earlier.write == write) {
            earlier.course.send_modify(|course| course.is_write_repeated = true);
        }
        let strike = state.strike(connection, message, write);
        state.record(connection, message, strike.as_ref().map(|strike| strike.fault.action));
        strike
    }
}

impl State {
    fn strike(&mut self, connection: &Connection, message: &Message, write: Option<Write>) -> Option<Strike> {
        let fault = self.pending.front()?;
        let is_right_kind = match reply_of(message.kind) {
            None => fault.action.is_at_request(),
            Some(reply) => !fault.action.is_at_request() && fault.reply.is_none_or(|wanted| wanted == reply),
        };
        if !is_right_kind || fault.caller != connection.caller || fault.call != message.name {
            return None;
        }
        self.matches += 1;
        if self.matches < fault.nth {
            return None;
        }
        self.matches = 0;
        let strike = Strike {
            fault: self.pending.pop_front()?,
            node: connection.node.clone(),
            began: Instant::now(),
            write,
            course: watch::Sender::default(),
        };
        self.strikes.push(strike.clone());
        // The receiver is gone only after the end of the trial.
        let _ = self.announce.send(strike.clone());
        Some(strike)
    }

    /// `began` is the time of the first fault.
    fn time(&mut self, connection: &Connection, message: &Message, began: Instant) {
        if matches!(message.kind, Kind::Reply(Shape::Value) | Kind::Push)
            && self.values.len() < TIMED_CALLS_MAX
        {
            let key = (connection.caller.clone(), message.name.clone());
            let (last, longest) = self.values.entry(key).or_insert((began, Duration::ZERO));
            *longest = last.elapsed().max(*longest);
            *last = Instant::now();
        }
    }

    fn lulls(&self) -> Vec<Lull> {
        let long = self.values.iter().filter(|(_, (_, longest))| *longest >= LULL_MIN);
        long.map(|((caller, call), (_, longest))| Lull {
            caller: caller.clone(),
            call: call.clone(),
            ms: longest.as_millis() as u64,
        })
        .collect()
    }

    fn record(&mut self, connection: &Connection, message: &Message, fault: Option<Action>) {
        let mut faults = self.strikes.iter().map(|strike| &strike.fault).chain(&self.pending);
        if !faults.any(|fault| fault.caller == connection.caller) {
            return;
        }
        if fault.is_some() {
            self.steps_left = STEPS_AFTER;
        } else if self.strikes.is_empty() {
            self.exchange.drain(..self.exchange.len().saturating_sub(STEPS_BEFORE - 1));
        } else if self.steps_left == 0 {
            return;
        } else {
            self.steps_left -= 1;
        }
        self.exchange.push_back(Step {
            caller: connection.caller.clone(),
            connection: connection.number,
            call: message.name.clone(),
            reply: reply_of(message.kind),
            fault,
        });
    }
}

impl Strike {
    /// Notes that the fault is no longer in force. A silent or delayed connection then goes on.
    pub fn end(&self) {
        self.course.send_modify(|course| _ = course.ended.get_or_insert_with(Instant::now));
    }

    pub async fn ended(&self) {
        // It has a sender itself, so the channel cannot close.
        let _ = self.course.subscribe().wait_for(|course| course.ended.is_some()).await;
    }

    /// Ends it, because the caller has closed the connection.
    pub(super) fn give_up(&self) {
        self.course.send_modify(|course| course.has_given_up |= course.ended.is_none());
        self.end();
    }

    /// Ends it, because the caller no longer waits for the reply, and has sent this call.
    pub(super) fn overtake(&self, call: &str) {
        self.course.send_modify(|course| {
            if course.ended.is_none() {
                course.overtaken_by = Some(call.into());
            }
        });
        self.end();
    }

    fn hit(&self) -> Hit {
        let course = self.course.borrow();
        let ms = |until: Instant| until.duration_since(self.began).as_millis() as u64;
        let repeated_write = if course.is_write_repeated { self.write.clone() } else { None };
        Hit {
            fault: self.fault.clone(),
            before_end_ms: ms(Instant::now()),
            lasted_ms: course.ended.map(ms),
            has_given_up: course.has_given_up,
            overtaken_by: course.overtaken_by.clone(),
            is_at_commit: self.write.is_some(),
            repeated_write: repeated_write.map(|write| write.call),
        }
    }
}

/// `None` for a request.
fn reply_of(kind: Kind) -> Option<Reply> {
    match kind {
        Kind::Request => None,
        Kind::Reply(Shape::Value) => Some(Reply::Value),
        Kind::Reply(Shape::Empty) => Some(Reply::Empty),
        Kind::Reply(Shape::Error) => Some(Reply::Error),
        Kind::Push => Some(Reply::Push),
    }
}

#[cfg(test)]
mod tests;
