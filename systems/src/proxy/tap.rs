//! Watches one connection of an application: counts its calls, and finds the message at which it has a fault.

use super::call_faults::{CallFaults, Connection, Seen};
use super::call_log::{CallLog, locked};
use super::calls::{Conversation, Kind, Position, Side};
use super::cut::Cut;
use super::ledger::Delivery;
use super::strike::Strike;
use super::test_events::TestEvents;
use elenchus_core::call_fault::Action;
use elenchus_core::origin::Origin;
use elenchus_core::process::NodeId;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A caller that sends its next call sooner than this has not timed out, but has several calls in flight.
const TIMEOUT_MIN: Duration = Duration::from_millis(150);

/// The way from one process of an application to one node.
#[derive(Clone)]
pub(crate) struct Caller {
    pub name: String,
    pub node: NodeId,
    pub log: CallLog,
    pub faults: CallFaults,
    pub events: TestEvents,
}

/// The two directions of its connection are forwarded concurrently.
pub(super) struct Tap {
    caller: Caller,
    connection: Connection,
    port: u16,
    state: Mutex<State>,
}

struct State {
    conversation: Conversation,
    /// That of the last request, which its replies share.
    origin: Arc<Origin>,
    last_request: Instant,
    /// The fault that holds a reply.
    delay: Option<Strike>,
    /// What becomes of further replies.
    delivery: Delivery,
}

impl Tap {
    /// `port` is that of the client.
    pub fn new(caller: &Caller, port: u16) -> Tap {
        let state = State {
            conversation: Conversation::default(),
            origin: caller.events.current_test(),
            last_request: Instant::now(),
            delay: None,
            delivery: Delivery::Delivered,
        };
        let connection = caller.faults.connection(&caller.name, &caller.node);
        Tap { caller: caller.clone(), connection, port, state: Mutex::new(state) }
    }

    /// Returns the fault that hits a message in these bytes.
    pub fn watch(&self, side: Side, bytes: &[u8]) -> Option<Cut> {
        let State { conversation, origin, last_request, delay, delivery } = &mut *locked(&self.state);
        let Caller { log, faults, events, .. } = &self.caller;
        if side == Side::Client {
            *origin = events.origin_of_request(self.port);
        }
        let mut cut: Option<Cut> = None;
        let mut start = 0;
        conversation.watch(side, bytes, &mut |message, Position { unread }| {
            let origin = if message.kind == Kind::Push { events.current_test() } else { origin.clone() };
            let seen = Seen { message, origin };
            if let Some(Cut { strike, .. }) = &cut {
                strike.withhold(&seen);
                return faults.count_writes(&self.connection, &seen, Delivery::Lost);
            }
            if seen.message.kind == Kind::Request {
                let has_waited = |strike: &&Strike| strike.began.max(*last_request).elapsed() >= TIMEOUT_MIN;
                delay.iter().filter(has_waited).for_each(|strike| strike.overtake(&seen.message.name));
                *last_request = Instant::now();
            }
            cut = faults.see(&self.connection, &seen).map(|strike| Cut { at: start, strike });
            start = bytes.len().saturating_sub(unread);
            faults.count_writes(
                &self.connection,
                &seen,
                if cut.is_some() { Delivery::Lost } else { *delivery },
            );
            log.count(&seen);
        });
        if let Some(Cut { strike, .. }) =
            cut.as_ref().filter(|cut| cut.strike.fault.action == Action::DelayReply)
        {
            *delay = Some(strike.clone());
        }
        cut
    }

    /// Notes that the client has left, or that a fault keeps all further replies from it.
    pub fn close(&self) {
        let mut state = locked(&self.state);
        state.delivery = Delivery::Lost;
        state.delay.iter().for_each(Strike::give_up);
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        self.close();
    }
}
