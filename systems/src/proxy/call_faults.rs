//! Waits for the calls at which a trial has faults, and records what follows them.
//!
//! All connections of an application share it. A second fault is armed in the same instant as the first one hits, because a
//! driver may reconnect within a millisecond.

use super::call_log::{Calls, locked};
use super::calls::{Editor, Effect, Kind, Message, Shape, Write, is_named};
use super::ledger::{Delivery, Ledger};
use super::setup_calls::SetupCalls;
use super::strike::Strike;
use elenchus_core::call_fault::{Action, CallFault, CallFaultLog, Lull, Reply, Step};
use elenchus_core::command_run::{COMMAND, Repetition};
use elenchus_core::origin::Origin;
use elenchus_core::process::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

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
    /// For how long the last fault goes on to hit requests.
    refusal: Duration,
    is_next_impossible: bool,
    strikes: Vec<Strike>,
    announce: UnboundedSender<Strike>,
    is_watching: bool,
    connections: u64,
    exchange: VecDeque<Step>,
    steps_left: usize,
    recovery: BTreeMap<String, Calls>,
    /// For each caller and call, its last value since the first fault, and the longest time without one.
    values: BTreeMap<(String, String), (Instant, Duration)>,
    ledger: Ledger,
    setup: Option<SetupCalls>,
}

/// A message, with the test and the lines that it belongs to.
pub(super) struct Seen {
    pub message: Message,
    pub origin: Arc<Origin>,
    /// The server that gets it, or has sent it.
    pub server: Arc<str>,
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
            refusal: Duration::ZERO,
            is_next_impossible: false,
            strikes: Vec::new(),
            announce,
            connections: 0,
            exchange: VecDeque::new(),
            steps_left: 0,
            recovery: BTreeMap::new(),
            values: BTreeMap::new(),
            ledger: Ledger::default(),
            setup: None,
        };
        (CallFaults(Arc::new(Mutex::new(state))), strikes)
    }

    /// Keeps these calls of the command from all faults.
    pub fn spare(&self, setup: SetupCalls) {
        locked(&self.0).setup = Some(setup);
    }

    pub(super) fn spared(&self, caller: &str) -> Option<SetupCalls> {
        if caller == COMMAND { locked(&self.0).setup.clone() } else { None }
    }

    /// The faults that have hit so far.
    pub fn strikes(&self) -> Vec<Strike> {
        locked(&self.0).strikes.clone()
    }

    /// Waits for these faults in a later run of the command. After the last, which must lose a request, all requests of its
    /// caller are lost for this long.
    pub fn arm(&self, faults: Vec<CallFault>, refusal: Duration) {
        let mut state = locked(&self.0);
        state.pending = faults.into();
        state.matches = 0;
        state.refusal = refusal;
        state.is_watching = true;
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
            is_next_impossible: state.is_next_impossible,
        }
    }

    /// Whether a fault that has yet to hit may need to edit a new connection of this caller.
    pub(super) fn may_edit(&self, caller: &str) -> bool {
        locked(&self.0)
            .pending
            .iter()
            .any(|fault| fault.caller == caller && Editor::carries_out(fault.action))
    }

    /// Whether a fault has yet to hit a reply to this caller.
    pub(super) fn awaits_reply(&self, caller: &str) -> bool {
        locked(&self.0).pending.iter().any(|fault| fault.caller == caller && !fault.action.is_at_request())
    }

    pub(super) fn connection(&self, caller: &str, node: &NodeId) -> Connection {
        let mut state = locked(&self.0);
        state.connections += 1;
        Connection { caller: caller.into(), node: node.clone(), number: state.connections }
    }

    /// Returns the fault that hits this message.
    pub(super) fn see(&self, connection: &Connection, seen: &Seen) -> Option<Strike> {
        let mut state = locked(&self.0);
        if !state.is_watching {
            return None;
        }
        if let Some(began) = state.strikes.first().map(|first| first.began) {
            state.time(connection, &seen.message, began);
            state.recovery.entry(connection.caller.clone()).or_default().count(seen);
        }
        state.strikes.iter().for_each(|earlier| earlier.follow(connection, seen));
        let strike = state.strike(connection, seen);
        state.record(connection, seen, strike.as_ref().map(|strike| strike.fault.action));
        strike
    }

    /// Counts the writes that have taken effect with this message.
    pub(super) fn count_writes(&self, connection: &Connection, seen: &Seen, delivery: Delivery) {
        for write in seen.committed() {
            locked(&self.0).ledger.commit(&connection.caller, write, delivery);
        }
    }

    /// The writes that have taken effect several times since this was last asked.
    pub fn take_repetitions(&self) -> Vec<Repetition> {
        locked(&self.0).ledger.take_repetitions()
    }
}

impl State {
    fn strike(&mut self, connection: &Connection, seen: &Seen) -> Option<Strike> {
        let Some(fault) = self.pending.front() else {
            let refuses = |last: &&Strike| {
                let is_own_request = last.fault.caller == connection.caller && seen.reply().is_none();
                is_own_request && last.server == seen.server && last.began.elapsed() < self.refusal
            };
            return self.strikes.last().filter(refuses).cloned();
        };
        if fault.caller != connection.caller || !seen.is_meant_by(fault) {
            return None;
        }
        self.matches += 1;
        if self.matches < fault.nth {
            return None;
        }
        self.matches = 0;
        if fault.action.is_refusal() && !seen.message.refusals.contains(&fault.action) {
            self.is_next_impossible = true;
            self.pending.clear();
            return None;
        }
        let strike = Strike::new(self.pending.pop_front()?, connection, seen);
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

    fn record(&mut self, connection: &Connection, seen: &Seen, fault: Option<Action>) {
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
            call: seen.message.name.clone(),
            reply: seen.reply(),
            fault,
        });
    }
}

impl Seen {
    /// `None` for a request.
    pub fn reply(&self) -> Option<Reply> {
        match self.message.kind {
            Kind::Request => None,
            Kind::Reply(Shape::Value) => Some(Reply::Value),
            Kind::Reply(Shape::Empty) => Some(Reply::Empty),
            Kind::Reply(Shape::Error) => Some(Reply::Error),
            Kind::Push => Some(Reply::Push),
        }
    }

    /// The writes that have taken effect with it.
    pub fn committed(&self) -> &[Write] {
        match &self.message.effect {
            Effect::Committed(writes) => writes,
            Effect::None | Effect::Unknown | Effect::Uncommitted => &[],
        }
    }

    fn is_meant_by(&self, fault: &CallFault) -> bool {
        let is_right_kind = match self.reply() {
            None => fault.action.is_at_request(),
            Some(_) if fault.action.is_at_request() => false,
            Some(reply) => fault.reply.map_or(!self.message.is_interim, |wanted| wanted == reply),
        };
        let is_right_test = fault.test.is_none() || fault.test.as_deref() == self.origin.body();
        is_right_kind
            && is_right_test
            && fault.is_aimed_at(&self.server)
            && is_named(&fault.call, &self.message.name)
    }
}

#[cfg(test)]
mod tests;
