//! The trace of a node: protocol events as typed lines ([`elenchus_core::trace`]).
//!
//! Every line has the node, its role, term, vote and commit index, and the last index of its log. A line
//! about a message also has the message and its identifier, which is the same in the lines of sender and
//! receiver. A line about a change of the log precedes all lines about its consequences. Nodes are numbered
//! from "1".

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use elenchus_core::trace::{Config, EntryMark, Line, Mark, Node, Role, TraceMessage, name};

use crate::protocol::Peer;
use crate::raft::entry::{Entry, EntryId, Index};
use crate::raft::log::Log;
use crate::raft::message::{Body, Message};
use crate::raft::{Raft, RaftStatus};
use crate::replica::envelope::MessageId;

/// How detailed a trace is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Trace {
    /// No trace.
    Off,
    /// Starts, changes of role and, about once a second, the commit index.
    #[default]
    Roles,
    /// Also every message, entry, commit and sync.
    All,
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Trace::Off => "off",
            Trace::Roles => "roles",
            Trace::All => "all",
        })
    }
}

impl FromStr for Trace {
    type Err = String;

    fn from_str(name: &str) -> Result<Trace, String> {
        let all = [Trace::Off, Trace::Roles, Trace::All];
        let found = all.into_iter().find(|trace| trace.to_string() == name);
        found.ok_or_else(|| format!("unknown trace level {name:?}: use off, roles or all"))
    }
}

/// A line with the status of a node.
#[inline(always)]
pub(crate) fn line(me: Peer, name: &'static str, status: &RaftStatus) -> Line {
    Line {
        role: Some(match status.role {
            "leader" => Role::Leader,
            "candidate" => Role::Candidate,
            "pre-candidate" => Role::PreCandidate,
            _ => Role::Follower,
        }),
        term: Some(status.term.0),
        vote: Some(status.vote.map(node)),
        commit: Some(status.commit.0),
        log: Some(status.last.0),
        ..Line::new(name, node(me))
    }
}

/// The name of the event for a change of role.
pub(crate) fn role_change_name(status: &RaftStatus) -> &'static str {
    match status.role {
        "leader" => name::BECOME_LEADER,
        "candidate" => name::BECOME_CANDIDATE,
        "pre-candidate" => name::BECOME_PRE_CANDIDATE,
        _ => name::BECOME_FOLLOWER,
    }
}

/// A line about a message.
#[inline(always)]
pub(crate) fn message_line(
    me: Peer,
    direction: Direction,
    status: &RaftStatus,
    (from, to): (Peer, Peer),
    message_id: MessageId,
    message: &Message,
) -> Line {
    let mut traced = Box::new(TraceMessage::new(node(from), node(to)));
    (traced.kind, traced.term) = (Some(message_type(&message.body).into()), Some(message.term.0));
    (traced.boot, traced.number) = (Some(message_id.boot), Some(message_id.number));
    add_details(&mut traced, &message.body);
    Line { message: Some(traced), ..line(me, event_name(direction, &message.body), status) }
}

/// A line with the log's entries from `first` on.
#[inline(always)]
pub(crate) fn append_line(me: Peer, raft: &Raft, first: Index) -> Line {
    let entries = marks(raft.log(), first);
    Line { first: Some(first.0), entries, ..line(me, name::APPEND, &raft.status()) }
}

/// A line with the initial state of a server.
pub(crate) fn init_line(me: Peer, boot: u64, raft: &Raft, trace: Trace) -> Line {
    let mut line = line(me, name::INIT_STATE, &raft.status());
    line.boot = Some(boot);
    line.config = Some(config(raft));
    if trace == Trace::All {
        let base = raft.log().base();
        line.base = Some(mark(base));
        line.entries = marks(raft.log(), base.index.next());
    }
    line
}

/// A line with a new configuration in force and the index of its entry.
pub(crate) fn config_line(me: Peer, raft: &Raft) -> Line {
    let (index, _) = raft.membership();
    Line {
        config: Some(config(raft)),
        index: Some(index.0),
        ..line(me, name::APPLY_CONF_CHANGE, &raft.status())
    }
}

fn config(raft: &Raft) -> Config {
    let (_, membership) = raft.membership();
    let nodes = |peers: &BTreeSet<Peer>| peers.iter().map(|peer| node(*peer)).collect();
    Config {
        voters: nodes(&membership.voters),
        outgoing: nodes(&membership.outgoing),
        learners: nodes(&membership.learners),
    }
}

/// A node's name in a trace: numbers from 1.
pub(crate) fn node(peer: Peer) -> Node {
    Node::Number(u64::from(peer.0) + 1)
}

/// An entry's name in a trace.
pub(crate) fn mark(id: EntryId) -> Mark {
    Mark { index: id.index.0, term: id.term.0 }
}

fn marks(log: &Log, first: Index) -> Vec<EntryMark> {
    let mark = |entry: &Entry| EntryMark { term: entry.term.0, digest: Some(digest(&entry.data)) };
    log.entries_from(first).map(mark).collect()
}

/// A hash that distinguishes entries and states in traces: eight bytes at a time, mixed as in SplitMix64.
pub(crate) fn digest(bytes: &[u8]) -> u64 {
    let step = |hash: u64, word: u64| {
        let mixed = (hash ^ word).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed ^ (mixed >> 29)).wrapping_mul(0x94d0_49bb_1331_11eb) ^ (mixed >> 32)
    };
    let (whole, rest) = bytes.as_chunks();
    let last = rest.iter().rev().map(|byte| u64::from(*byte)).reduce(|word, byte| word << 8 | byte);
    let words = whole.iter().copied().map(u64::from_le_bytes).chain(last);
    words.fold(step(0x9e37_79b9_7f4a_7c15, bytes.len() as u64), step)
}

/// Whether a line is about sending or receiving a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Send,
    Receive,
}

fn event_name(direction: Direction, body: &Body) -> &'static str {
    let (send, receive) = match body {
        Body::PreVote { .. } => (name::SEND_REQUEST_PRE_VOTE_REQUEST, name::RECEIVE_REQUEST_PRE_VOTE_REQUEST),
        Body::PreVoteResponse { .. } => {
            (name::SEND_REQUEST_PRE_VOTE_RESPONSE, name::RECEIVE_REQUEST_PRE_VOTE_RESPONSE)
        }
        Body::RequestVote { .. } => (name::SEND_REQUEST_VOTE_REQUEST, name::RECEIVE_REQUEST_VOTE_REQUEST),
        Body::RequestVoteResponse { .. } => {
            (name::SEND_REQUEST_VOTE_RESPONSE, name::RECEIVE_REQUEST_VOTE_RESPONSE)
        }
        Body::AppendEntries { .. } | Body::Heartbeat { .. } => {
            (name::SEND_APPEND_ENTRIES_REQUEST, name::RECEIVE_APPEND_ENTRIES_REQUEST)
        }
        Body::Appended { .. } | Body::AppendRejected { .. } | Body::HeartbeatResponse { .. } => {
            (name::SEND_APPEND_ENTRIES_RESPONSE, name::RECEIVE_APPEND_ENTRIES_RESPONSE)
        }
        Body::InstallSnapshot { .. } => (name::SEND_SNAPSHOT, name::RECEIVE_SNAPSHOT),
        Body::SnapshotReceived { .. } => (name::SEND_SNAPSHOT_RESPONSE, name::RECEIVE_SNAPSHOT_RESPONSE),
        Body::TimeoutNow => (name::SEND_TIMEOUT_NOW, name::RECEIVE_TIMEOUT_NOW),
    };
    match direction {
        Direction::Send => send,
        Direction::Receive => receive,
    }
}

fn message_type(body: &Body) -> &'static str {
    match body {
        Body::PreVote { .. } => "MsgPreVote",
        Body::PreVoteResponse { .. } => "MsgPreVoteResp",
        Body::RequestVote { .. } => "MsgVote",
        Body::RequestVoteResponse { .. } => "MsgVoteResp",
        Body::AppendEntries { .. } => "MsgApp",
        Body::Appended { .. } | Body::AppendRejected { .. } => "MsgAppResp",
        Body::Heartbeat { .. } => "MsgHeartbeat",
        Body::HeartbeatResponse { .. } => "MsgHeartbeatResp",
        Body::InstallSnapshot { .. } => "MsgSnap",
        Body::SnapshotReceived { .. } => "MsgSnapStatus",
        Body::TimeoutNow => "MsgTimeoutNow",
    }
}

/// Adds the fields of the message's body.
#[inline(always)]
fn add_details(traced: &mut TraceMessage, body: &Body) {
    let id_fields = |id: &EntryId| (Some(id.term.0), Some(id.index.0));
    match body {
        Body::PreVote { last } | Body::RequestVote { last, .. } => {
            (traced.log_term, traced.index) = id_fields(last)
        }
        Body::PreVoteResponse { granted, .. } | Body::RequestVoteResponse { granted } => {
            traced.reject = Some(!granted)
        }
        Body::AppendEntries { previous, entries, commit } => {
            (traced.log_term, traced.index) = id_fields(previous);
            (traced.entries, traced.commit) = (Some(entries.len() as u64), Some(commit.0));
        }
        Body::Appended { matched } => (traced.index, traced.reject) = (Some(matched.0), Some(false)),
        Body::AppendRejected { previous, conflict, hint } => {
            (traced.log_term, traced.index) = (conflict.map(|term| term.0), Some(previous.0));
            (traced.reject, traced.reject_hint) = (Some(true), Some(hint.0));
        }
        Body::Heartbeat { commit, round } => (traced.commit, traced.round) = (Some(commit.0), Some(*round)),
        Body::HeartbeatResponse { round } => traced.round = Some(*round),
        Body::InstallSnapshot { last, offset, data, .. } => {
            (traced.log_term, traced.index) = id_fields(last);
            (traced.offset, traced.bytes) = (Some(*offset), Some(data.len() as u64));
        }
        Body::SnapshotReceived { index, offset } => {
            (traced.index, traced.offset) = (Some(index.0), Some(*offset))
        }
        Body::TimeoutNow => {}
    }
}
