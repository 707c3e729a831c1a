//! The node as its core sees it.

use super::messages::{Assembly, frames};
use super::storage::{self, FORMAT, Item, Stored};
use super::{Command, Core, Settings};
use crate::bug::Bugs;
use crate::journal::Journal;
use crate::kv::Kv;
use crate::kv::request::Request;
use crate::kv::spacing;
use crate::protocol::{Connection, Output, Peer, Status, SyncId, Tick, Timer, emit};
use crate::replica::Trace;
use crate::replica::envelope::MessageId;
use crate::replica::trace::{digest, node};
use crate::wire::{self, Answer, Json, ToClient, ToNode};
use elenchus_core::random::Rng;
use elenchus_core::trace::{self, Line, TraceMessage, name};
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The longest request in bytes.
const REQUEST_BYTES_MAX: usize = 8 << 20;
/// The most clients that wait for an answer; the oldest are dropped first and never answered.
const WAITING_MAX: usize = 100_000;

/// The node on which a [`Core`] runs: its clock, disk, peers and clients.
pub struct Node<C: Core> {
    settings: Settings,
    phase: Phase,
    rng: Rng,
    boot: u64,
    /// The time for the core, which never goes back.
    now: Tick,
    /// How far that is ahead of the node's clock.
    ahead: u64,
    wake_at: Option<Tick>,
    /// What the driver's timer is set to, on the node's clock.
    timer_at: Option<Tick>,
    journal: Journal,
    /// Records since the last snapshot.
    stored: u64,
    /// The size of the last rewritten file. Cores without a log keep their whole state in records.
    image_bytes: u64,
    /// What the core is started with, once the number of starts is durable.
    recovered: Vec<C::Record>,
    kv: Kv,
    delivered: u64,
    commands: u64,
    /// The clients that wait, by the number of the command: their connection, and the number of their request.
    waiting: BTreeMap<u64, (Connection, u64)>,
    messages: u64,
    own_messages: VecDeque<C::Message>,
    /// What waits for the sync in progress.
    awaiting_sync: Vec<Waiting<C::Message>>,
    /// What waits for the next sync.
    awaiting_next_sync: Vec<Waiting<C::Message>>,
    assembly: Assembly,
    out: Vec<Output>,
}

/// What waits until something is durable.
enum Waiting<M> {
    Message(Peer, M),
    Line(Box<Line>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It waits until the number of starts is durable, which is part of the identifiers of its messages.
    Starting,
    Running,
    Halted,
}

/// What a core does.
impl<C: Core> Node<C> {
    /// The number of this node.
    pub fn me(&self) -> Peer {
        self.settings.me
    }

    /// All nodes, this one included.
    pub fn peers(&self) -> impl Iterator<Item = Peer> + use<C> {
        (0..self.settings.peers).map(Peer)
    }

    /// The smallest number of nodes that is more than half of them.
    pub fn majority(&self) -> usize {
        usize::from(self.settings.peers) / 2 + 1
    }

    /// How often the node has started, this time included.
    pub fn boot(&self) -> u64 {
        self.boot
    }

    /// The time, which never goes back.
    pub fn now(&self) -> Tick {
        self.now
    }

    /// What the node's clock shows. It goes back when the clock does.
    pub fn clock(&self) -> Tick {
        Tick(self.now.0 - self.ahead)
    }

    /// The settings of the node.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The time between two messages with which a leader shows that it is alive.
    pub fn heartbeat(&self) -> Duration {
        self.settings.heartbeat
    }

    /// A random time after which a node without such a message acts. It differs between nodes, so that they do
    /// not act at once.
    pub fn patience(&mut self) -> Duration {
        let shortest = self.settings.patience;
        self.rng.duration(shortest, 2 * shortest)
    }

    /// The time after `wait`.
    pub fn after(&self, wait: Duration) -> Tick {
        Tick(self.now.0.saturating_add(u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX)))
    }

    /// Asks for [`Core::wake`] at this time. It replaces an earlier request.
    pub fn wake_at(&mut self, at: Tick) {
        self.wake_at = Some(at);
    }

    /// Random numbers, the same for the same seed.
    pub fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Stores a record. It is durable some time later; messages that depend on it are sent with
    /// [`Node::send_when_stored`].
    pub fn store(&mut self, record: C::Record) {
        Item::Record(record).encode(self.journal.next_record());
        self.stored += 1;
    }

    /// Sends a message at once, to this node itself too.
    pub fn send(&mut self, to: Peer, message: C::Message) {
        if to == self.me() {
            return self.own_messages.push_back(message);
        }
        let id = self.new_message_id();
        if self.settings.trace == Trace::All && C::is_traced(&message) {
            let traced = TraceMessage::new(node(self.me()), node(to));
            self.trace_message(name::SEND_MESSAGE, id, &message, traced);
        }
        for bytes in frames(id, &encode(&message)) {
            emit(&mut self.out, || Output::Send { to, bytes });
        }
    }

    pub(crate) fn new_message_id(&mut self) -> MessageId {
        self.messages += 1;
        MessageId { boot: self.boot, number: self.messages }
    }

    /// Sends a message once everything is durable that was stored so far.
    pub fn send_when_stored(&mut self, to: Peer, message: C::Message) {
        self.release_when_stored(Waiting::Message(to, message));
    }

    /// Writes a line to the trace once everything is durable that was stored so far.
    pub fn trace_when_stored(&mut self, line: Line) {
        self.release_when_stored(Waiting::Line(Box::new(line)));
    }

    fn release_when_stored(&mut self, waiting: Waiting<C::Message>) {
        if self.journal.is_dirty() {
            self.awaiting_next_sync.push(waiting);
        } else if self.journal.is_syncing() {
            self.awaiting_sync.push(waiting);
        } else {
            self.release(waiting);
        }
    }

    fn release(&mut self, waiting: Waiting<C::Message>) {
        match waiting {
            Waiting::Message(to, message) => self.send(to, message),
            Waiting::Line(line) => self.trace(*line),
        }
    }

    /// Sends a message to every node, this one included.
    pub fn broadcast(&mut self, message: &C::Message)
    where
        C::Message: Clone,
    {
        self.peers().for_each(|to| self.send(to, message.clone()));
    }

    /// Sends a message to every other node.
    pub fn send_to_others(&mut self, message: &C::Message)
    where
        C::Message: Clone,
    {
        let me = self.me();
        self.peers().filter(|to| *to != me).for_each(|to| self.send(to, message.clone()));
    }

    /// Executes the next command of the order in which all nodes execute them. If its client is connected to this
    /// node, it gets the answer.
    pub fn deliver(&mut self, command: &Command) {
        let answer = self.execute(command);
        self.answer(command, answer);
    }

    /// As [`Node::deliver`], but returns the answer and does not send it.
    pub fn execute(&mut self, command: &Command) -> Answer {
        self.delivered += 1;
        let answer = self.kv.apply(self.delivered, &command.request);
        if self.settings.trace == Trace::All
            && self.delivered.is_multiple_of(spacing(self.settings.state_every, self.delivered))
        {
            let digest = Some(digest(&self.kv.encode()));
            let line = Line { index: Some(self.delivered), digest, ..self.line(name::STATE) };
            self.trace(line);
        }
        answer
    }

    /// The connection on which the client of one of this node's commands waits.
    pub fn connection(&self, command: &Command) -> Option<Connection> {
        self.waiting.get(&command.number).map(|(connection, _)| *connection)
    }

    /// The number of commands that this node has delivered.
    pub fn delivered(&self) -> u64 {
        self.delivered
    }

    /// Answers the client of a command, if it is connected to this node and still waits.
    pub fn answer(&mut self, command: &Command, answer: Answer) {
        if command.origin == self.me()
            && command.boot == self.boot
            && let Some((connection, id)) = self.waiting.remove(&command.number)
        {
            self.reply(connection, id, answer);
        }
    }

    /// The state of the store, for a node that has missed too many commands.
    pub fn state(&self) -> State {
        State { delivered: self.delivered, bytes: self.kv.encode() }
    }

    /// Replaces the store by that of another node, if that one is ahead. Returns false if it is not.
    pub fn install(&mut self, state: &State) -> bool {
        if state.delivered <= self.delivered {
            return false;
        }
        match Kv::decode(&state.bytes, Bugs::NONE) {
            Some(kv) => (self.kv, self.delivered) = (kv, state.delivered),
            None => self.halt("cannot decode the state sent by another node; is it running a newer version?"),
        }
        // Records refer to the state, so that both are stored together.
        self.journal.rewrite();
        let line = self.line(name::INSTALL_SNAPSHOT);
        self.trace(line);
        true
    }

    /// A line of the trace with the name of this node.
    pub fn line(&self, name: &'static str) -> Line {
        Line::new(name, node(self.me()))
    }

    /// These nodes as the `quorum` of a line.
    pub fn quorum(&self, counted: impl IntoIterator<Item = Peer>) -> Option<Box<trace::Quorum>> {
        let nodes = counted.into_iter().map(node).collect();
        Some(Box::new(trace::Quorum { nodes, of: u64::from(self.settings.peers) }))
    }

    /// Writes a line to the trace, if it is as detailed as that.
    pub fn trace(&mut self, line: Line) {
        let is_brief = line.role.is_some();
        if self.settings.trace == Trace::All || (is_brief && self.settings.trace == Trace::Roles) {
            self.out.push(Output::Trace(line));
        }
    }

    /// Ends the node, because it cannot continue.
    pub fn halt(&mut self, why: &str) {
        self.phase = Phase::Halted;
        self.out.push(Output::Halt(why.to_owned()));
    }
}

/// The state of a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
pub struct State {
    /// After how many commands.
    pub delivered: u64,
    bytes: Vec<u8>,
}

impl State {
    /// A hash that distinguishes states.
    pub fn digest(&self) -> u64 {
        digest(&self.bytes) ^ self.delivered
    }
}

/// A hash that distinguishes values in a trace.
pub fn hash(value: &impl Serialize) -> u64 {
    digest(&encode(value))
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(128);
    postcard::to_extend(value, &mut bytes).expect("memory can be written");
    bytes
}

/// What the replica does.
impl<C: Core> Node<C> {
    pub(super) fn new(settings: Settings) -> Node<C> {
        Node {
            phase: Phase::Starting,
            rng: settings.seed.rng(),
            boot: 0,
            now: Tick(0),
            ahead: 0,
            wake_at: None,
            timer_at: None,
            journal: Journal::create(&FORMAT, settings.seed.nth(u64::from(settings.me.0)).0),
            stored: 0,
            image_bytes: 0,
            recovered: Vec::new(),
            kv: Kv::new(Bugs::NONE),
            delivered: 0,
            commands: 0,
            waiting: BTreeMap::new(),
            messages: 0,
            own_messages: VecDeque::new(),
            awaiting_sync: Vec::new(),
            awaiting_next_sync: Vec::new(),
            assembly: Assembly::default(),
            out: Vec::new(),
            settings,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    pub(super) fn has_halted(&self) -> bool {
        self.phase == Phase::Halted
    }

    /// The node's clock shows `now`. Outputs go to `out` when the step ends.
    pub(super) fn begin_step(&mut self, now: Tick, out: &mut Vec<Output>) {
        std::mem::swap(&mut self.out, out);
        if now.0.saturating_add(self.ahead) < self.now.0 {
            self.ahead = self.now.0 - now.0;
            // The timer is set by a clock that has gone back.
            self.timer_at = None;
        }
        self.now = Tick(now.0.saturating_add(self.ahead));
    }

    /// Reads the files, and waits until the number of starts is durable.
    pub(super) fn restart(&mut self, files: &[(String, Vec<u8>)]) {
        let (now, ahead, out) = (self.now, self.ahead, std::mem::take(&mut self.out));
        *self = Node { now, ahead, out, ..Node::new(self.settings.clone()) };
        let stored: Option<Stored<C::Record>> = match storage::recover(files) {
            Ok(stored) => stored,
            Err(damage) => return self.halt(&damage.to_string()),
        };
        if files.iter().any(|(name, _)| name == FORMAT.new_file) {
            self.out.push(Output::Remove { file: FORMAT.new_file.to_owned() });
        }
        let mut line = Line { role: None, ..self.line(name::INIT_STATE) };
        self.boot = 1;
        if let Some(stored) = stored {
            if let Some(cut) = stored.cut {
                self.out.push(Output::Truncate { file: FORMAT.file.to_owned(), length: stored.length });
                line.cut = Some(trace::Cut { offset: cut.offset, bytes: cut.bytes });
            }
            if let Some((delivered, state)) = stored.snapshot {
                let Some(kv) = Kv::decode(&state, Bugs::NONE) else {
                    return self.halt("cannot decode the snapshot; was it written by a newer version?");
                };
                (self.kv, self.delivered) = (kv, delivered);
            }
            self.boot = stored.boot + 1;
            self.journal = stored.journal;
            self.stored = stored.records.len() as u64;
            self.recovered = stored.records;
            Item::<C::Record>::Boot(self.boot).encode(self.journal.next_record());
            self.journal.sync_recovered(&mut self.out);
        }
        let Settings { seed, me, .. } = &self.settings;
        self.rng = seed.stream("core").nth(u64::from(me.0)).nth(self.boot).rng();
        if self.settings.trace != Trace::Off {
            line.boot = Some(self.boot);
            self.out.push(Output::Trace(line));
        }
    }

    /// A sync has ended. Returns the records with which the core is to be started, if this was the last thing
    /// to wait for.
    pub(super) fn synced(&mut self, id: SyncId) -> Option<Vec<C::Record>> {
        if !self.journal.sync_completed(id, &mut self.out) {
            return None;
        }
        std::mem::take(&mut self.awaiting_sync).into_iter().for_each(|waiting| self.release(waiting));
        // The sync of the recovered file precedes the sync of the new number of starts.
        (self.phase == Phase::Starting && !self.journal.is_dirty()).then(|| {
            self.phase = Phase::Running;
            std::mem::take(&mut self.recovered)
        })
    }

    /// Answers what the node can answer by itself, and returns all other requests as commands.
    pub(super) fn parse_request(
        &mut self,
        connection: Connection,
        bytes: &[u8],
        core: &C,
    ) -> Option<Command> {
        let message = match wire::parse(bytes) {
            Ok(message) => message,
            Err(malformed) => {
                if let Some(ToClient { id, answer }) = malformed {
                    self.reply(connection, id, answer);
                }
                return None;
            }
        };
        let not_done = |why: &str| Answer::NotDone { why: why.to_owned() };
        let (id, request) = match message {
            ToNode::Register { id } => (id, Request::Register),
            ToNode::Read { id, commands } => (id, Request::Read { commands }),
            ToNode::Write { id, session, number, commands } => {
                (id, Request::Write { session, number, commands })
            }
            ToNode::Peek { id, commands } => {
                let answer = match self.is_running() && core.allows_peeks() {
                    true => self.kv.read(&commands),
                    false => not_done("this node cannot serve local reads right now"),
                };
                self.reply(connection, id, answer);
                return None;
            }
            ToNode::Status { id } | ToNode::Clock { id, .. } => {
                let status = Status { applied: self.delivered, ..core.status(self) };
                let answer = Answer::Status { status, clock_offset_ns: 0 };
                self.reply(connection, id, answer);
                return None;
            }
            ToNode::Configuration { id } | ToNode::Change { id, .. } | ToNode::Transfer { id, .. } => {
                self.reply(
                    connection,
                    id,
                    not_done("this protocol does not support membership changes or leadership transfer"),
                );
                return None;
            }
        };
        let refused = match &request {
            _ if !self.is_running() => Some("the node is starting"),
            Request::Read { commands } if !wire::only_get(commands) => Some("a read may contain only gets"),
            _ if bytes.len() > REQUEST_BYTES_MAX => Some("the request is longer than 8 MiB"),
            _ => None,
        };
        if let Some(why) = refused {
            self.reply(connection, id, not_done(why));
            return None;
        }
        self.commands += 1;
        self.waiting.insert(self.commands, (connection, id));
        if self.waiting.len() > WAITING_MAX {
            self.waiting.pop_first();
        }
        Some(Command { origin: self.me(), boot: self.boot, number: self.commands, request })
    }

    pub(super) fn refuse(&mut self, number: u64, why: String) {
        if let Some((connection, id)) = self.waiting.remove(&number) {
            self.reply(connection, id, Answer::NotDone { why });
        }
    }

    pub(super) fn connection_closed(&mut self, closed: Connection) {
        self.waiting.retain(|_, (connection, _)| *connection != closed);
    }

    fn reply(&mut self, connection: Connection, id: u64, answer: Answer) {
        let bytes = ToClient { id, answer }.to_json();
        emit(&mut self.out, || Output::Reply { connection, bytes });
    }

    pub(super) fn next_own_message(&mut self) -> Option<C::Message> {
        self.own_messages.pop_front()
    }

    /// Decodes a message. One that cannot be decoded is treated as lost.
    pub(super) fn decode_message(&mut self, from: Peer, bytes: &[u8]) -> Option<C::Message> {
        let (id, bytes) = self.assembly.take(from, bytes)?;
        let message = postcard::from_bytes(&bytes).ok()?;
        if self.settings.trace == Trace::All && C::is_traced(&message) {
            let traced = TraceMessage::new(node(from), node(self.me()));
            self.trace_message(name::RECEIVE_MESSAGE, id, &message, traced);
        }
        Some(message)
    }

    fn trace_message(
        &mut self,
        name: &'static str,
        id: MessageId,
        message: &C::Message,
        traced: TraceMessage,
    ) {
        let traced = TraceMessage { boot: Some(id.boot), number: Some(id.number), ..traced };
        let message = Some(Box::new(C::describe(message, traced)));
        let me = node(self.me());
        emit(&mut self.out, || Output::Trace(Line { message, ..Line::new(name, me) }));
    }

    /// Whether the time has come that the core asked for. The driver may fire its timer earlier.
    pub(super) fn take_due_wakeup(&mut self) -> bool {
        self.timer_at = None;
        self.wake_at.take_if(|at| *at <= self.now).is_some()
    }

    /// Writes what was stored, sets the timer, and passes all outputs on.
    pub(super) fn end_step(&mut self, core: &mut C, out: &mut Vec<Output>) {
        if self.phase != Phase::Halted {
            self.flush(core);
            if let Some(at) = self.wake_at {
                let at = Tick(at.0.saturating_sub(self.ahead));
                if self.timer_at.is_none_or(|timer_at| timer_at > at) {
                    self.timer_at = Some(at);
                    emit(&mut self.out, || Output::SetTimer { timer: Timer(0), at });
                }
            }
        }
        std::mem::swap(&mut self.out, out);
    }

    fn flush(&mut self, core: &mut C) {
        let due = spacing(self.settings.snapshot_every, self.delivered.max(self.image_bytes / 8));
        if self.stored >= due && self.phase == Phase::Running {
            self.journal.rewrite();
        }
        let (boot, delivered, kv, stored) = (self.boot, self.delivered, &self.kv, &mut self.stored);
        let image = || {
            let mut bytes = Vec::new();
            Item::<C::Record>::Boot(boot).encode(&mut bytes);
            Item::<C::Record>::Snapshot { delivered, state: kv.encode() }.encode(&mut bytes);
            core.records().into_iter().for_each(|record| Item::Record(record).encode(&mut bytes));
            (*stored, self.image_bytes) = (0, bytes.len() as u64);
            bytes
        };
        if self.journal.flush(image, &mut self.out) {
            self.awaiting_sync = std::mem::take(&mut self.awaiting_next_sync);
        }
    }
}
