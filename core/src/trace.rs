//! A line of a node's trace: one step of its protocol.
//!
//! The names are those of etcd's raft traces and a few more; `docs/reference/trace-format.md` lists them. Nodes
//! and simulators write these lines, [`mod@json`] encodes and decodes them, consensus checkers judge them.
//!
//! Every field but the node is optional, because **an absent field is unknown**, never a contradiction. The
//! lines of one node are in the order of its steps. The order between two nodes follows only from the numbers
//! of messages: a message was sent before it was received.
//!
//! Deliberately absent: times. No judgement depends on a clock.

pub mod json;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// The known names of lines. Others are allowed; checkers use only the node's state of such a line.
pub mod name {
    /// The state that a node read from its disk when it started.
    pub const INIT_STATE: &str = "InitState";
    /// The node is a follower now.
    pub const BECOME_FOLLOWER: &str = "BecomeFollower";
    /// The node is a pre-candidate now: it asks for pre-votes.
    pub const BECOME_PRE_CANDIDATE: &str = "BecomePreCandidate";
    /// The node is a candidate now, and votes for itself.
    pub const BECOME_CANDIDATE: &str = "BecomeCandidate";
    /// The node is the leader now. Its log is still the one with which it was elected.
    pub const BECOME_LEADER: &str = "BecomeLeader";
    /// A leader appended entries to its log.
    pub const REPLICATE: &str = "Replicate";
    /// The log from `first` on is now exactly `entries`.
    pub const APPEND: &str = "Append";
    /// The log up to `index` is durable.
    pub const PERSIST: &str = "Persist";
    /// A snapshot up to `base` has replaced the log.
    pub const INSTALL_SNAPSHOT: &str = "InstallSnapshot";
    /// The state machine after exactly `index` has this `digest`.
    pub const STATE: &str = "State";
    /// The commit index has advanced.
    pub const COMMIT: &str = "Commit";
    /// A configuration change was proposed.
    pub const CHANGE_CONF: &str = "ChangeConf";
    /// Another configuration is in force now.
    pub const APPLY_CONF_CHANGE: &str = "ApplyConfChange";
    /// A request for a vote was sent.
    pub const SEND_REQUEST_VOTE_REQUEST: &str = "SendRequestVoteRequest";
    /// A request for a vote was received.
    pub const RECEIVE_REQUEST_VOTE_REQUEST: &str = "ReceiveRequestVoteRequest";
    /// A vote or a refusal was sent.
    pub const SEND_REQUEST_VOTE_RESPONSE: &str = "SendRequestVoteResponse";
    /// A vote or a refusal was received.
    pub const RECEIVE_REQUEST_VOTE_RESPONSE: &str = "ReceiveRequestVoteResponse";
    /// The same for pre-votes.
    pub const SEND_REQUEST_PRE_VOTE_REQUEST: &str = "SendRequestPreVoteRequest";
    /// The same for pre-votes.
    pub const RECEIVE_REQUEST_PRE_VOTE_REQUEST: &str = "ReceiveRequestPreVoteRequest";
    /// The same for pre-votes.
    pub const SEND_REQUEST_PRE_VOTE_RESPONSE: &str = "SendRequestPreVoteResponse";
    /// The same for pre-votes.
    pub const RECEIVE_REQUEST_PRE_VOTE_RESPONSE: &str = "ReceiveRequestPreVoteResponse";
    /// Entries, or a heartbeat, were sent.
    pub const SEND_APPEND_ENTRIES_REQUEST: &str = "SendAppendEntriesRequest";
    /// Entries, or a heartbeat, were received.
    pub const RECEIVE_APPEND_ENTRIES_REQUEST: &str = "ReceiveAppendEntriesRequest";
    /// The answer to entries or to a heartbeat was sent.
    pub const SEND_APPEND_ENTRIES_RESPONSE: &str = "SendAppendEntriesResponse";
    /// The answer to entries or to a heartbeat was received.
    pub const RECEIVE_APPEND_ENTRIES_RESPONSE: &str = "ReceiveAppendEntriesResponse";
    /// A chunk of a snapshot was sent.
    pub const SEND_SNAPSHOT: &str = "SendSnapshot";
    /// A chunk of a snapshot was received.
    pub const RECEIVE_SNAPSHOT: &str = "ReceiveSnapshot";
    /// The answer to a chunk of a snapshot was sent.
    pub const SEND_SNAPSHOT_RESPONSE: &str = "SendSnapshotResponse";
    /// The answer to a chunk of a snapshot was received.
    pub const RECEIVE_SNAPSHOT_RESPONSE: &str = "ReceiveSnapshotResponse";
    /// The leader sent the request to start an election (leadership transfer).
    pub const SEND_TIMEOUT_NOW: &str = "SendTimeoutNow";
    /// The request to start an election was received.
    pub const RECEIVE_TIMEOUT_NOW: &str = "ReceiveTimeoutNow";
    /// A message of another protocol than Raft was sent; its `type` says which.
    pub const SEND_MESSAGE: &str = "SendMessage";
    /// A message of another protocol than Raft was received.
    pub const RECEIVE_MESSAGE: &str = "ReceiveMessage";
    /// An acceptor promised the ballot or epoch `term`, for the instance `index` or for all.
    pub const PROMISE: &str = "Promise";
    /// A proposer proposed the value `digest` for the instance `index` in the ballot `term`. `entries` are the values
    /// that its `quorum` had accepted, each with its ballot.
    pub const PROPOSE: &str = "Propose";
    /// An acceptor accepted the value `digest` for the instance `index` in the ballot `term`. In Zab: the
    /// proposal `index` of the epoch `term`, or without `index` that epoch's initial history.
    pub const ACCEPT: &str = "Accept";
    /// The node knows that the value `digest` is chosen for the instance `index`. If it counted the acceptors
    /// itself, they are the `quorum`, and `entries` has the ballot in which each of them accepted.
    pub const CHOOSE: &str = "Choose";
    /// The primary of the epoch `term` broadcast its transaction `index` with the changes `digest`.
    pub const BROADCAST: &str = "Broadcast";
    /// The node delivered the transaction `index` of the epoch `term`. A primary names the `quorum` that stored it.
    pub const DELIVER: &str = "Deliver";
    /// A replica of PBFT has the prepares of a `quorum` for the requests `digest` at the number `index` in the view `term`.
    pub const PREPARED: &str = "Prepared";
    /// The same with commits: the replica executes these requests at this number.
    pub const COMMITTED: &str = "Committed";
    /// A `quorum` has confirmed the checkpoint at the number `index`.
    pub const STABLE: &str = "Stable";
    /// The replica enters the view `term`, for which a `quorum` has asked.
    pub const NEW_VIEW: &str = "NewView";
    /// The node begins to lie. Its later lines are not checked.
    pub const LIE: &str = "Lie";
    /// The node begins its operation `digest` on the key `index`.
    pub const COORDINATE: &str = "Coordinate";
    /// The operation takes the version `term` from the answers of a `quorum`; `entries` has the version of each answer.
    pub const READ_QUORUM: &str = "ReadQuorum";
    /// A `quorum` has acknowledged the version `term` to the operation.
    pub const WRITE_QUORUM: &str = "WriteQuorum";
    /// The group serves `keys`, after `index` splits.
    pub const SERVE: &str = "Serve";
    /// The group commits its part of the transaction `digest`.
    pub const COMMIT_TRANSACTION: &str = "CommitTransaction";
    /// The group aborts its part of the transaction `digest`.
    pub const ABORT_TRANSACTION: &str = "AbortTransaction";

    /// All known names.
    pub const ALL: [&str; 50] = [
        INIT_STATE,
        BECOME_FOLLOWER,
        BECOME_PRE_CANDIDATE,
        BECOME_CANDIDATE,
        BECOME_LEADER,
        REPLICATE,
        APPEND,
        PERSIST,
        INSTALL_SNAPSHOT,
        STATE,
        COMMIT,
        CHANGE_CONF,
        APPLY_CONF_CHANGE,
        SEND_REQUEST_VOTE_REQUEST,
        RECEIVE_REQUEST_VOTE_REQUEST,
        SEND_REQUEST_VOTE_RESPONSE,
        RECEIVE_REQUEST_VOTE_RESPONSE,
        SEND_REQUEST_PRE_VOTE_REQUEST,
        RECEIVE_REQUEST_PRE_VOTE_REQUEST,
        SEND_REQUEST_PRE_VOTE_RESPONSE,
        RECEIVE_REQUEST_PRE_VOTE_RESPONSE,
        SEND_APPEND_ENTRIES_REQUEST,
        RECEIVE_APPEND_ENTRIES_REQUEST,
        SEND_APPEND_ENTRIES_RESPONSE,
        RECEIVE_APPEND_ENTRIES_RESPONSE,
        SEND_SNAPSHOT,
        RECEIVE_SNAPSHOT,
        SEND_SNAPSHOT_RESPONSE,
        RECEIVE_SNAPSHOT_RESPONSE,
        SEND_TIMEOUT_NOW,
        RECEIVE_TIMEOUT_NOW,
        SEND_MESSAGE,
        RECEIVE_MESSAGE,
        PROMISE,
        PROPOSE,
        ACCEPT,
        CHOOSE,
        BROADCAST,
        DELIVER,
        PREPARED,
        COMMITTED,
        STABLE,
        NEW_VIEW,
        LIE,
        COORDINATE,
        READ_QUORUM,
        WRITE_QUORUM,
        SERVE,
        COMMIT_TRANSACTION,
        ABORT_TRANSACTION,
    ];
}

/// The name of a node in a trace. Numbers are stored as numbers, so that a line needs no allocation for its
/// nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Node {
    /// `"1"`, `"10276657743932975437"`.
    Number(u64),
    /// Any other name.
    Name(Arc<str>),
}

impl Node {
    /// The node with this name.
    pub fn named(name: &str) -> Node {
        let canonical = |number: &u64| number.to_string() == name;
        match name.parse::<u64>().ok().filter(canonical) {
            Some(number) => Node::Number(number),
            None => Node::Name(name.into()),
        }
    }

    /// Whether this means no node: `"0"` or an empty name, as in the vote of a node that has not voted.
    pub fn is_none(&self) -> bool {
        match self {
            Node::Number(number) => *number == 0,
            Node::Name(name) => name.is_empty(),
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Node::Number(number) => number.fmt(f),
            Node::Name(name) => name.fmt(f),
        }
    }
}

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// A follower.
    Follower,
    /// A node that asks for pre-votes.
    PreCandidate,
    /// A candidate in an election.
    Candidate,
    /// The leader.
    Leader,
}

impl Role {
    /// Its name in traces of etcd.
    pub fn name(self) -> &'static str {
        match self {
            Role::Follower => "StateFollower",
            Role::PreCandidate => "StatePreCandidate",
            Role::Candidate => "StateCandidate",
            Role::Leader => "StateLeader",
        }
    }
}

/// The index and the term of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mark {
    /// Its index, from 1; 0 is before the first entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
}

/// A log entry in a trace. Its index follows from its position in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct EntryMark {
    /// Its term.
    pub term: u64,
    /// A hash of its content, if known.
    pub digest: Option<u64>,
}

/// A cluster configuration: one set of voters, or two during a joint configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Config {
    /// The voters; in a joint configuration the new ones.
    pub voters: Vec<Node>,
    /// The old voters of a joint configuration; otherwise empty.
    pub outgoing: Vec<Node>,
    /// Nodes that receive the log and have no vote.
    pub learners: Vec<Node>,
}

/// The nodes whose answers a node counted for a step.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Deserialize)]
pub struct Quorum {
    /// The nodes.
    pub nodes: Vec<Node>,
    /// How many nodes could have answered.
    pub of: u64,
}

impl Quorum {
    /// The nodes that are in both quorums.
    pub fn intersection(&self, other: &Quorum) -> Quorum {
        Quorum {
            nodes: self.nodes.iter().filter(|node| other.nodes.contains(node)).cloned().collect(),
            of: self.of,
        }
    }
}

/// `{1, 3}`.
impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.nodes.iter().map(Node::to_string).collect::<Vec<_>>().join(", "))
    }
}

/// The damaged end of a log file, which was removed after a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cut {
    /// Its position in the file, in bytes.
    pub offset: u64,
    /// Its length, in bytes.
    pub bytes: u64,
}

/// A message that the node sent or received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TraceMessage {
    /// Its type: `MsgApp`, `MsgVoteResp`…
    pub kind: Option<Cow<'static, str>>,
    /// Its term.
    pub term: Option<u64>,
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// How often the sender had started when it sent the message. Together with `number` this identifies the
    /// message.
    pub boot: Option<u64>,
    /// The number of the message since that start, from 1.
    pub number: Option<u64>,
    /// The term of the entry at `index`, in requests.
    pub log_term: Option<u64>,
    /// In a request, the index of the entry before the first sent one, or of the last entry of the candidate.
    /// In a positive response, the index up to which the sender's log durably matches the leader's.
    pub index: Option<u64>,
    /// The number of its entries.
    pub entries: Option<u64>,
    /// The commit index of the leader.
    pub commit: Option<u64>,
    /// Whether a response is a refusal.
    pub reject: Option<bool>,
    /// The index at which the leader may try next after a refusal.
    pub reject_hint: Option<u64>,
    /// The round of heartbeats to which it belongs.
    pub round: Option<u64>,
    /// The position of a chunk in its snapshot, in bytes.
    pub offset: Option<u64>,
    /// The length of a chunk of a snapshot, in bytes.
    pub bytes: Option<u64>,
}

impl TraceMessage {
    /// A message of which only sender and receiver are known.
    #[inline]
    pub fn new(from: Node, to: Node) -> TraceMessage {
        TraceMessage {
            kind: None,
            term: None,
            from,
            to,
            boot: None,
            number: None,
            log_term: None,
            index: None,
            entries: None,
            commit: None,
            reject: None,
            reject_hint: None,
            round: None,
            offset: None,
            bytes: None,
        }
    }
}

/// A line of a trace. [`name`] lists the known lines.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Line {
    /// The name of the step.
    pub name: Cow<'static, str>,
    /// The node.
    pub node: Node,
    /// How often the node had started, this time included.
    pub boot: Option<u64>,
    /// Its role after the step.
    pub role: Option<Role>,
    /// Its term.
    pub term: Option<u64>,
    /// Its vote in the term; `Some(None)`: it has not voted.
    pub vote: Option<Option<Node>>,
    /// Its commit index.
    pub commit: Option<u64>,
    /// The last index of its log.
    pub log: Option<u64>,
    /// The message that was sent or received.
    pub message: Option<Box<TraceMessage>>,
    /// The last entry that the snapshot covers.
    pub base: Option<Mark>,
    /// The index of the first of `entries`.
    pub first: Option<u64>,
    /// Log entries from `first` on, or in `InitState` from the one after `base` on.
    pub entries: Vec<EntryMark>,
    /// The index up to which the log is durable, or after which the state machine has this `digest`.
    pub index: Option<u64>,
    /// A hash of the state machine.
    pub digest: Option<u64>,
    /// The configuration from now on.
    pub config: Option<Config>,
    /// The damaged end that was removed from the log.
    pub cut: Option<Cut>,
    /// The nodes whose answers were counted for this step.
    pub quorum: Option<Box<Quorum>>,
    /// The Raft group, if the node is a member of several.
    pub group: Option<u32>,
    /// The positions of the keys that the group serves.
    pub keys: Option<Box<std::ops::Range<u64>>>,
}

impl Line {
    /// Renames every node in the line.
    pub fn rename(&mut self, other: impl Fn(&Node) -> Node) {
        let all = |nodes: &mut Vec<Node>| nodes.iter_mut().for_each(|node| *node = other(node));
        self.node = other(&self.node);
        if let Some(Some(vote)) = &mut self.vote {
            *vote = other(vote);
        }
        if let Some(message) = &mut self.message {
            (message.from, message.to) = (other(&message.from), other(&message.to));
        }
        if let Some(quorum) = &mut self.quorum {
            all(&mut quorum.nodes);
        }
        if let Some(config) = &mut self.config {
            all(&mut config.voters);
            all(&mut config.outgoing);
            all(&mut config.learners);
        }
    }

    /// A line of which only name and node are known.
    #[inline(always)] // A line is large: it is built where it stays.
    pub fn new(name: impl Into<Cow<'static, str>>, node: Node) -> Line {
        Line {
            name: name.into(),
            node,
            boot: None,
            role: None,
            term: None,
            vote: None,
            commit: None,
            log: None,
            message: None,
            base: None,
            first: None,
            entries: Vec::new(),
            index: None,
            digest: None,
            config: None,
            cut: None,
            quorum: None,
            group: None,
            keys: None,
        }
    }
}

/// As one line of JSON.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = Vec::new();
        json::write(self, &mut bytes);
        f.write_str(&String::from_utf8_lossy(&bytes))
    }
}
