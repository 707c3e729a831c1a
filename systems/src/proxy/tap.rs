//! Watches one connection of an application: counts its calls, and finds the message at which it has a fault.

use super::call_faults::{CallFaults, Connection, Seen};
use super::call_log::{CallLog, locked};
use super::calls::{Conversation, Editor, Kind, Message, Position, Side};
use super::cut::Cut;
use super::ledger::Delivery;
use super::setup_calls::SetupCalls;
use super::strike::Strike;
use super::test_events::TestEvents;
use elenchus_core::call_fault::Action;
use elenchus_core::origin::Origin;
use elenchus_core::process::NodeId;
use std::borrow::Cow;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A caller that sends its next call sooner than this has not timed out, but has several calls in flight.
const TIMEOUT_MIN: Duration = Duration::from_millis(150);

/// The way from one process of an application to one node.
#[derive(Clone)]
pub(crate) struct Caller {
    pub name: String,
    pub node: NodeId,
    /// See [`ApplicationCall::server`](elenchus_core::application_call::ApplicationCall::server).
    pub server: Arc<str>,
    pub log: CallLog,
    pub faults: CallFaults,
    pub events: TestEvents,
}

/// The two directions of its connection are forwarded concurrently.
pub(super) struct Tap {
    caller: Caller,
    connection: Connection,
    port: u16,
    setup: Option<SetupCalls>,
    state: Mutex<State>,
}

struct State {
    conversation: Conversation,
    /// Only if a fault may need it.
    editor: Option<Editor>,
    /// The fault that has made the connection read-only.
    demotion: Option<Strike>,
    /// That of the last request, which its replies share.
    origin: Arc<Origin>,
    last_request: Instant,
    /// The fault that holds a reply.
    delay: Option<Strike>,
    /// What becomes of further replies.
    delivery: Delivery,
    /// The beginning of an error reply that a fault may yet hit.
    begun_error: Vec<u8>,
}

impl Tap {
    /// `port` is that of the client.
    pub fn new(caller: &Caller, port: u16) -> Tap {
        let state = State {
            conversation: Conversation::default(),
            editor: caller.faults.may_edit(&caller.name).then(Editor::default),
            demotion: None,
            origin: caller.events.current_test(),
            last_request: Instant::now(),
            delay: None,
            delivery: Delivery::Delivered,
            begun_error: Vec::new(),
        };
        let connection = caller.faults.connection(&caller.name, &caller.node);
        let setup = caller.faults.spared(&caller.name);
        Tap { caller: caller.clone(), connection, port, setup, state: Mutex::new(state) }
    }

    /// Returns the bytes to pass on, and the fault that cuts them short.
    pub fn watch<'b>(&self, side: Side, bytes: &'b [u8]) -> (Cow<'b, [u8]>, Option<Cut>) {
        let State { conversation, editor, demotion, origin, last_request, delay, delivery, begun_error } =
            &mut *locked(&self.state);
        let Caller { server, log, faults, events, .. } = &self.caller;
        if side == Side::Client {
            *origin = events.origin_of_request(self.port);
        }
        // A connection may outlast the set-up, so this is decided for each message.
        let setup = self.setup.as_ref().filter(|setup| setup.is_running());
        let mut cut: Option<Cut> = None;
        let mut start = 0;
        let mut see = |message: Message, Position { unread }| {
            let origin = if message.kind == Kind::Push { events.current_test() } else { origin.clone() };
            if !self.caller.counts_as_call(&origin) {
                start = bytes.len().saturating_sub(unread);
                return None;
            }
            let seen = Seen { message, origin, server: server.clone() };
            if let Some(setup) = setup {
                setup.count(&seen);
                return None;
            }
            if let Some(Cut { strike, .. }) = &cut {
                strike.withhold(&seen);
                faults.count_writes(&self.connection, &seen, Delivery::Lost);
                return None;
            }
            if seen.message.kind == Kind::Request {
                let has_waited = |strike: &&Strike| strike.began.max(*last_request).elapsed() >= TIMEOUT_MIN;
                delay.iter().filter(has_waited).for_each(|strike| strike.overtake(&seen.message.name));
                *last_request = Instant::now();
            }
            cut = faults.see(&self.connection, &seen).map(|strike| Cut { at: start, strike });
            let refusal =
                cut.take_if(|cut| Editor::carries_out(cut.strike.fault.action)).map(|cut| cut.strike);
            start = bytes.len().saturating_sub(unread);
            faults.count_writes(
                &self.connection,
                &seen,
                if cut.is_some() { Delivery::Lost } else { *delivery },
            );
            log.count(&seen);
            if cut.is_some() { None } else { refusal_of(&seen.message, refusal, demotion) }
        };
        let mut passed = if let Some(editor) = editor {
            let edited = editor.edit(conversation, side, bytes, &mut see);
            cut.iter_mut().for_each(|cut| cut.at = edited.length_of(cut.at));
            start = edited.length_of(start);
            Cow::Owned(edited.bytes)
        } else {
            conversation.watch(side, bytes, &mut |message, position| _ = see(message, position));
            Cow::Borrowed(bytes)
        };
        if side == Side::Server {
            let is_open = cut.is_none() && !bytes.is_empty();
            let must_hold = is_open && conversation.is_amid_error() && faults.awaits_reply(&self.caller.name);
            // Unless a message has ended in these bytes, they go on with the one that is held.
            let with_held = |at: usize| if at == 0 { 0 } else { at + begun_error.len() };
            cut.iter_mut().for_each(|cut| cut.at = with_held(cut.at));
            let held_from = must_hold.then(|| with_held(start));
            if !begun_error.is_empty() {
                passed = Cow::Owned([&std::mem::take(begun_error), &*passed].concat());
            }
            if let Some(at) = held_from {
                *begun_error = passed.to_mut().split_off(at);
            }
        }
        if let Some(Cut { strike, .. }) =
            cut.as_ref().filter(|cut| cut.strike.fault.action == Action::DelayReply)
        {
            *delay = Some(strike.clone());
        }
        (passed, cut)
    }

    /// Notes that the client has left, or that a fault keeps all further replies from it.
    pub fn close(&self) {
        let mut state = locked(&self.state);
        state.delivery = Delivery::Lost;
        state.delay.iter().chain(&state.demotion).for_each(Strike::give_up);
    }
}

/// How the server refuses a request: because a fault has just `hit` it, or because the connection is still read-only.
fn refusal_of(request: &Message, hit: Option<Strike>, demotion: &mut Option<Strike>) -> Option<Action> {
    if let Some(strike) = hit {
        let action = strike.fault.action;
        if action == Action::ReadOnly {
            *demotion = Some(strike);
        }
        return Some(action);
    }
    let is_read_only = demotion.as_ref().is_some_and(Strike::is_in_force);
    (is_read_only && request.refusals.contains(&Action::ReadOnly)).then_some(Action::ReadOnly)
}

impl Drop for Tap {
    fn drop(&mut self) {
        self.close();
    }
}
