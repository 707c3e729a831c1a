//! Watches one connection of an application: counts its calls, and finds the message at which it has a fault.

use super::call_faults::{CallFaults, Connection, Strike};
use super::call_log::{CallLog, locked};
use super::calls::{Conversation, Kind, Position, Side};
use super::cut::Cut;
use super::writes::Writes;
use elenchus_core::call_fault::Action;
use elenchus_core::process::NodeId;
use std::sync::Mutex;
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
}

/// The two directions of its connection are forwarded concurrently.
pub(super) struct Tap {
    caller: Caller,
    connection: Connection,
    state: Mutex<State>,
}

struct State {
    conversation: Conversation,
    /// `None` in a trial without call faults.
    writes: Option<Writes>,
    last_request: Instant,
    /// The fault that holds a reply.
    delay: Option<Strike>,
}

impl Tap {
    pub fn new(caller: &Caller) -> Tap {
        let state = State {
            conversation: Conversation::default(),
            writes: caller.faults.is_watching().then(Writes::default),
            last_request: Instant::now(),
            delay: None,
        };
        let connection = caller.faults.connection(&caller.name, &caller.node);
        Tap { caller: caller.clone(), connection, state: Mutex::new(state) }
    }

    /// Returns the fault that hits a message in these bytes.
    pub fn watch(&self, side: Side, bytes: &[u8]) -> Option<Cut> {
        let State { conversation, writes, last_request, delay } = &mut *locked(&self.state);
        let Some(writes) = writes else {
            conversation.watch(side, bytes, &mut |message, _| self.caller.log.count(message));
            return None;
        };
        if side == Side::Client {
            writes.send(bytes);
        }
        let mut cut = None;
        let mut start = 0;
        conversation.watch(side, bytes, &mut |message, Position { unread, is_in_transaction }| {
            if cut.is_some() {
                return;
            }
            if message.kind == Kind::Request {
                let has_waited = |strike: &&Strike| strike.began.max(*last_request).elapsed() >= TIMEOUT_MIN;
                delay.iter().filter(has_waited).for_each(|strike| strike.overtake(&message.name));
                *last_request = Instant::now();
            }
            let write = writes.see(&message, is_in_transaction);
            let strike = self.caller.faults.see(&self.connection, &message, write);
            cut = strike.map(|strike| Cut { at: start, strike });
            start = bytes.len().saturating_sub(unread);
            self.caller.log.count(message);
        });
        if let Some(Cut { strike, .. }) =
            cut.as_ref().filter(|cut| cut.strike.fault.action == Action::DelayReply)
        {
            *delay = Some(strike.clone());
        }
        cut
    }

    /// Notes that the client sends nothing more.
    pub fn close(&self) {
        locked(&self.state).delay.iter().for_each(Strike::give_up);
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        self.close();
    }
}
