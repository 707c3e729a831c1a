//! The adapter between the library and the node.
//!
//! The library does no IO. After each call the adapter asks it for work ([`RawNode::ready`]): what to store, what to
//! send, what to execute. Its guarantees depend on three rules:
//!
//! - A message in `persisted_messages` is only sent once everything stored before it is durable.
//! - The library learns that a `Ready` is stored only once it is durable: the node sends itself a message
//!   that waits for the sync. Otherwise a leader would count local entries that a crash can lose.
//! - A `Ready` is handled completely before the next call.

use crate::log::Log;
use crate::protobuf_bytes;
use elenchus_core::random::Seed;
use elenchus_core::trace::{EntryMark, Line, Mark, Role, TraceMessage, name};
use elenchus_reference::consensus::{Command, Core, Node, Settings, State, hash};
use elenchus_reference::protocol::{Peer, Status};
use raft::eraftpb::{ConfState, Entry, HardState, Message as RaftMessage, MessageType, Snapshot};
use raft::{Config, RawNode, Ready, SnapshotStatus, StateRole};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The number of ticks between heartbeats. More ticks make it less likely that two nodes time out
/// in the same one.
const HEARTBEAT_TICKS: usize = 4;

/// How many applied entries stay in memory for lagging nodes. Nodes further behind get a snapshot.
const KEPT_ENTRIES: u64 = 100;

/// The maximum size of a message with several entries, in bytes.
const MESSAGE_BYTES_MAX: u64 = 256 << 10;

/// A message between two nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    /// A message from the library.
    Raft(#[serde(with = "protobuf_bytes")] RaftMessage),
    /// A client's command for the leader.
    Forward(Command),
    /// From a node to itself: the `Ready` with this number is stored.
    Stored(u64),
}

/// What a node stores.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    /// The entries up to this one are executed. Without data, their result is the state that the node has stored.
    Snapshot(#[serde(with = "protobuf_bytes")] Snapshot),
    /// A log entry.
    Entry(#[serde(with = "protobuf_bytes")] Entry),
    /// Term, vote and commit index.
    HardState(#[serde(with = "protobuf_bytes")] HardState),
}

/// One node of a cluster that runs TiKV's Raft.
pub struct RaftRs {
    config: Config,
    tick: Duration,
    raft: RawNode<Log>,
    /// The seed of the election timeouts.
    seed: Seed,
    ticks: usize,
    /// The role and the term that the trace shows.
    traced: (StateRole, u64),
}

impl RaftRs {
    /// A node before its first start.
    pub fn new(settings: &Settings) -> RaftRs {
        let tick = settings.heartbeat / HEARTBEAT_TICKS as u32;
        let config = Config {
            id: id(settings.me),
            heartbeat_tick: HEARTBEAT_TICKS,
            election_tick: (settings.patience.as_nanos() / tick.as_nanos()) as usize,
            max_size_per_msg: MESSAGE_BYTES_MAX,
            // As in TiKV.
            check_quorum: true,
            pre_vote: true,
            ..Config::default()
        };
        let members = ConfState::from(((0..settings.peers).map(|peer| id(Peer(peer))), []));
        let raft = raw_node(&config, Log::new(members));
        let seed = settings.seed.stream("election").nth(config.id);
        RaftRs { config, tick, raft, seed, ticks: 0, traced: (StateRole::Follower, 0) }
    }

    fn propose(&mut self, command: &Command, node: &mut Node<Self>) -> Result<(), String> {
        let bytes = postcard::to_vec(command).expect("memory can be written");
        self.raft.propose(Vec::new(), bytes).map_err(|error| error.to_string())?;
        self.handle_ready(node);
        Ok(())
    }

    /// Handles the library's work until there is none left.
    fn handle_ready(&mut self, node: &mut Node<Self>) {
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            self.trace_role(node);
            for message in ready.take_messages() {
                node.send(peer(message.to), with_state(message, node));
            }
            self.store(&ready, node);
            for message in ready.take_persisted_messages() {
                node.send_when_stored(peer(message.to), with_state(message, node));
            }
            node.send_when_stored(node.me(), Message::Stored(ready.number()));
            // This comes last, because a snapshot sent above must not include these entries.
            for entry in ready.take_committed_entries() {
                self.execute(&entry, node);
            }
            self.raft.advance_append_async(ready);
        }
        // The entries in a snapshot only count as applied once the snapshot is stored.
        let applied = self.raft.store().applied.min(self.raft.raft.raft_log.persisted);
        self.raft.advance_apply_to(applied);
    }

    /// Stores and traces new data. The commit index comes last, because it refers to the traced
    /// log.
    fn store(&mut self, ready: &Ready, node: &mut Node<Self>) {
        let log = self.raft.mut_store();
        if !ready.snapshot().is_empty() {
            install(ready.snapshot(), node);
            log.restore(ready.snapshot());
            node.store(Record::Snapshot(ready.snapshot().clone()));
            let covered = ready.snapshot().get_metadata();
            let base = Some(Mark { index: covered.index, term: covered.term });
            node.trace(Line { base, ..node.line(name::INSTALL_SNAPSHOT) });
        }
        if let Some(first) = ready.entries().first() {
            log.append(ready.entries());
            ready.entries().iter().for_each(|entry| node.store(Record::Entry(entry.clone())));
            let mark = |entry: &Entry| EntryMark { term: entry.term, digest: Some(hash(&&*entry.data)) };
            let entries = ready.entries().iter().map(mark).collect();
            node.trace(Line { first: Some(first.index), entries, ..node.line(name::APPEND) });
        }
        if let Some(state) = ready.hs() {
            if state.commit > log.hard_state.commit {
                node.trace(Line { commit: Some(state.commit), ..node.line(name::COMMIT) });
            }
            log.hard_state = state.clone();
            // A commit index alone need not be stored: the node will learn it again.
            if ready.must_sync() {
                node.store(Record::HardState(state.clone()));
            }
        }
    }

    /// An entry without data marks the start of a leader's term.
    fn execute(&mut self, entry: &Entry, node: &mut Node<Self>) {
        if !entry.data.is_empty() {
            match postcard::from_bytes(&entry.data) {
                Ok(command) => node.deliver(&command),
                Err(_) => {
                    return node.halt("cannot decode an entry; was it written by a newer version?");
                }
            }
        }
        self.raft.mut_store().applied = entry.index;
    }

    /// Traces a new role or term. This comes before log changes, so a new leader appears with the
    /// log it was elected with.
    fn trace_role(&mut self, node: &mut Node<Self>) {
        let raft = &self.raft.raft;
        if self.traced != (raft.state, raft.term) {
            self.traced = (raft.state, raft.term);
            let (name, role) = match raft.state {
                StateRole::Follower => (name::BECOME_FOLLOWER, Role::Follower),
                StateRole::PreCandidate => (name::BECOME_PRE_CANDIDATE, Role::PreCandidate),
                StateRole::Candidate => (name::BECOME_CANDIDATE, Role::Candidate),
                StateRole::Leader => (name::BECOME_LEADER, Role::Leader),
            };
            let log = Some(self.raft.store().last());
            node.trace(Line { role: Some(role), term: Some(raft.term), log, ..node.line(name) });
        }
    }
}

impl Core for RaftRs {
    type Message = Message;
    type Record = Record;

    fn start(&mut self, records: Vec<Record>, node: &mut Node<Self>) {
        let log = self.raft.mut_store();
        for record in records {
            match record {
                Record::Snapshot(snapshot) => {
                    install(&snapshot, node);
                    log.restore(&snapshot);
                }
                Record::Entry(entry) => log.append(&[entry]),
                Record::HardState(state) => log.hard_state = state,
            }
        }
        let config = Config { applied: log.applied, ..self.config.clone() };
        self.raft = raw_node(&config, std::mem::take(log));
        self.wake(node);
    }

    fn receive(&mut self, _from: Peer, message: Message, node: &mut Node<Self>) {
        match message {
            // An error means that the message can be ignored, for example because its sender is not
            // a member.
            Message::Raft(message) => drop(self.raft.step(message)),
            // Another node has become the leader; the client will retry.
            Message::Forward(_) if self.raft.raft.state != StateRole::Leader => {}
            Message::Forward(command) => drop(self.propose(&command, node)),
            Message::Stored(number) => self.raft.on_persist_ready(number),
        }
        self.handle_ready(node);
    }

    fn wake(&mut self, node: &mut Node<Self>) {
        node.wake_at(node.after(self.tick));
        // The library draws an unseeded timeout whenever its role changes. It only reads the
        // timeout during a tick, so set a seeded one before each.
        let (term, shortest) = (self.raft.raft.term, self.config.election_tick as u64);
        let timeout = self.seed.nth(term).rng().between(shortest, 2 * shortest - 1);
        self.raft.raft.set_randomized_election_timeout(timeout as usize);
        self.raft.tick();
        // A snapshot may be lost, and the library sends nothing else until it is told the outcome.
        self.ticks += 1;
        if self.ticks.is_multiple_of(self.config.election_tick) {
            node.peers().for_each(|peer| self.raft.report_snapshot(id(peer), SnapshotStatus::Failure));
        }
        self.handle_ready(node);
    }

    fn request(&mut self, command: Command, node: &mut Node<Self>) -> Result<(), String> {
        match self.raft.raft.leader_id {
            raft::INVALID_ID => Err("no leader is known".into()),
            leader if leader == self.config.id => self.propose(&command, node),
            leader => {
                node.send(peer(leader), Message::Forward(command));
                Ok(())
            }
        }
    }

    fn records(&mut self) -> Vec<Record> {
        let log = self.raft.mut_store();
        log.compact(KEPT_ENTRIES);
        let entries = log.after_applied().iter().cloned().map(Record::Entry);
        [Record::Snapshot(log.snapshot_of_applied()), Record::HardState(log.hard_state.clone())]
            .into_iter()
            .chain(entries)
            .collect()
    }

    fn status(&self, _node: &Node<Self>) -> Status {
        let raft = &self.raft.raft;
        let role = match raft.state {
            StateRole::Follower => "follower",
            StateRole::PreCandidate => "pre-candidate",
            StateRole::Candidate => "candidate",
            StateRole::Leader => "leader",
        };
        Status {
            role: role.into(),
            term: raft.term,
            leader: (raft.leader_id != raft::INVALID_ID).then(|| peer(raft.leader_id)),
            commit: raft.raft_log.committed,
            applied: 0,
            last: raft.raft_log.last_index(),
        }
    }

    fn describe(message: &Message, traced: TraceMessage) -> TraceMessage {
        let Message::Raft(message) = message else {
            return TraceMessage { kind: Some("Forward".into()), ..traced };
        };
        TraceMessage {
            kind: Some(format!("{:?}", message.get_msg_type()).into()),
            term: Some(message.term),
            log_term: Some(message.log_term),
            index: Some(message.index),
            entries: Some(message.entries.len() as u64),
            commit: Some(message.commit),
            reject: Some(message.reject),
            ..traced
        }
    }
}

/// The library's ID for a node. It reserves 0 for "none".
fn id(peer: Peer) -> u64 {
    u64::from(peer.0) + 1
}

fn peer(id: u64) -> Peer {
    Peer(u16::try_from(id - 1).expect("only this program gives numbers"))
}

fn raw_node(config: &Config, log: Log) -> RawNode<Log> {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    RawNode::new(config, log, &logger).expect("the settings and the log are valid")
}

/// Adds the node's state to an outgoing snapshot.
fn with_state(mut message: RaftMessage, node: &Node<RaftRs>) -> Message {
    if message.get_msg_type() == MessageType::MsgSnapshot {
        let state = postcard::to_vec(&node.state()).expect("memory can be written");
        message.mut_snapshot().data = state.into();
    }
    Message::Raft(message)
}

/// Restores the state from a snapshot, if it has one. The node keeps its own state if that is the
/// same, since the entries in between may contain no commands.
fn install(snapshot: &Snapshot, node: &mut Node<RaftRs>) {
    if !snapshot.data.is_empty() {
        match postcard::from_bytes::<State>(&snapshot.data) {
            Ok(state) => drop(node.install(&state)),
            Err(_) => node.halt("cannot decode a snapshot; was it written by a newer version?"),
        }
    }
}
