//! Zab, the atomic broadcast of ZooKeeper: a primary orders changes, and all nodes deliver them in this order.
//!
//! After Junqueira, Reed and Serafini, "Zab: High-performance broadcast for primary-backup systems" (DSN 2011),
//! whose names are used here. A transaction has a **zxid**: the epoch of its primary, and a counter.
//!
//! | phase | messages | module |
//! |---|---|---|
//! | 0, election | `Vote`: the node with the latest history becomes the prospective leader | `election` |
//! | 1, discovery | `FollowerInfo` (CEPOCH), `NewEpoch` (NEWEPOCH), `AckEpoch` (ACK-E) | `discovery` |
//! | 2, synchronization | `NewLeader` (NEWLEADER), `AckLeader` (ACK-LD), `UpToDate` | `synchronization` |
//! | 3, broadcast | `Propose`, `Ack`, `Commit` | `broadcast` |
//!
//! The paper leaves the election open and lets the leader take the latest history of its quorum in phase 1. Here, as in
//! ZooKeeper, the node with the latest history is elected, and a leader that meets a later one in phase 1 resigns.
//! Each node has epochs of its own, so that two prospective leaders cannot choose the same.
//! The paper assumes channels that keep the order of messages. Here a follower that misses a proposal says what it
//! has, and the leader synchronizes it again; the number of the follower's starts stands for the connection.
//!
//! Writes and reads after a `sync` are transactions, so they are linearizable. A node in phase 3 also answers
//! reads from its own state: these are sequentially consistent, not linearizable.

mod broadcast;
mod discovery;
mod election;
mod registration;
mod synchronization;

use crate::consensus::{Command, Core, Node, State, hash};
use crate::protocol::{Peer, Status, Tick};
use elenchus_core::trace::{Line, Role as TraceRole, TraceMessage, name};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

pub use registration::PROTOCOL;

/// The number of an epoch: of a primary.
pub type Epoch = u64;

/// The identifier of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Zxid {
    /// The epoch of the primary that proposed it.
    pub epoch: Epoch,
    /// Its position in the epoch, from 1.
    pub counter: u64,
}

/// The changes of one transaction: the commands that the primary collected.
pub type Changes = Vec<Command>;

/// A bug that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    /// A follower acknowledges the leader's history without storing it.
    AckUnstoredHistory,
    /// A new leader does not ask for the epochs and histories of a quorum.
    SkipDiscovery,
    /// A follower takes proposals of its old epoch after it has accepted a newer one.
    IgnoresPromise,
    /// A node stops voting as soon as it has decided.
    ElectionLivelock,
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the comment of each message names its fields")]
pub enum Message {
    /// The sender looks for a leader; this is its history.
    Vote(History),
    /// The sender follows the receiver, and has accepted this epoch (CEPOCH).
    FollowerInfo { accepted: Epoch },
    /// The leader begins this epoch (NEWEPOCH).
    NewEpoch { epoch: Epoch },
    /// The follower has accepted the epoch, and has this history (ACK-E). `boot` counts its starts.
    AckEpoch { epoch: Epoch, boot: u64, history: History },
    /// The leader's history after `after`, up to which the follower's is the same (NEWLEADER). `base` replaces
    /// everything before, if the leader has dropped what the follower needs.
    NewLeader {
        epoch: Epoch,
        boot: u64,
        base: Option<(Zxid, State)>,
        after: Zxid,
        transactions: Vec<(Zxid, Changes)>,
    },
    /// The follower has the leader's history (ACK-LD).
    AckLeader { epoch: Epoch, last: Zxid },
    /// A quorum has the leader's history, and everything up to `committed` is committed. `boot` counts the starts of
    /// the receiver.
    UpToDate { epoch: Epoch, boot: u64, committed: Zxid },
    /// A transaction that follows `after`.
    Propose { after: Zxid, zxid: Zxid, changes: Changes },
    /// The follower has stored everything up to this transaction.
    Ack { epoch: Epoch, last: Zxid },
    /// Everything up to this transaction is committed.
    Commit { epoch: Epoch, committed: Zxid },
    /// The leader is alive, and has proposed everything up to `last`.
    Ping { epoch: Epoch, last: Zxid },
    /// A client's command for the leader.
    Forward(Command),
}

/// How late a history is: compared by the epoch of its leader, then by its last transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct History {
    /// The last epoch in which the node was synchronized (`f.a` in the paper).
    pub current: Epoch,
    /// Its last transaction.
    pub last: Zxid,
}

/// What a node stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// It has accepted this epoch (`f.p` in the paper).
    Accepted(Epoch),
    /// It was synchronized in this epoch (`f.a`).
    Current(Epoch),
    /// Everything up to here is in the snapshot.
    Base(Zxid),
    /// It has dropped the transactions after this one.
    Truncated(Zxid),
    /// It has added a transaction to its history.
    Added(Zxid, Changes),
}

/// One node of a Zab cluster.
#[derive(Debug)]
pub(crate) struct Zab {
    flaw: Option<Flaw>,
    accepted: Epoch,
    current: Epoch,
    /// Everything up to here is in the snapshot of the store.
    base: Zxid,
    /// The history after that.
    transactions: BTreeMap<Zxid, Changes>,
    /// The last transaction that was delivered.
    delivered: Zxid,
    role: Role,
    /// When the node looks for another leader.
    patience_until: Tick,
    /// What the leader had proposed at its last ping.
    pinged: Zxid,
    /// The nodes that it has heard while looking for a leader, each with the round of its last message.
    heard: BTreeMap<Peer, u32>,
}

#[derive(Debug)]
enum Role {
    /// Phase 0, with the latest votes of the other nodes, and how often this node has voted.
    Looking { votes: BTreeMap<Peer, History>, rounds: u32 },
    /// It follows a leader.
    Following { leader: Peer, is_synchronized: bool },
    /// It leads, or tries to.
    Leading(Leader),
}

/// What a leader knows of its followers.
#[derive(Debug, Default)]
struct Leader {
    /// Its epoch, once a quorum follows it.
    epoch: Option<Epoch>,
    /// The epochs that the followers had accepted.
    followers: BTreeMap<Peer, Epoch>,
    /// The followers that have accepted the epoch, with their starts and histories.
    accepted_by: BTreeMap<Peer, (u64, History)>,
    /// Those among them with which discovery ended.
    discovered: Vec<Peer>,
    /// Up to which transaction each synchronized follower has stored its history.
    stored: BTreeMap<Peer, Zxid>,
    /// Whether a quorum was synchronized, so that clients can be served.
    is_established: bool,
    /// Commands that are in no transaction yet.
    waiting: Changes,
    /// The nodes that were heard since the leader last checked that it has a quorum.
    heard: BTreeSet<Peer>,
}

impl Leader {
    /// The synchronized nodes that have stored this transaction.
    fn holders(&self, zxid: Zxid) -> impl Iterator<Item = Peer> {
        self.stored.iter().filter(move |(_, last)| **last >= zxid).map(|(peer, _)| *peer)
    }
}

impl Zab {
    /// A node before its first start.
    pub(crate) fn with_flaw(flaw: Option<Flaw>) -> Zab {
        Zab {
            flaw,
            accepted: 0,
            current: 0,
            base: Zxid::default(),
            transactions: BTreeMap::new(),
            delivered: Zxid::default(),
            role: Role::Looking { votes: BTreeMap::new(), rounds: 0 },
            patience_until: Tick(0),
            pinged: Zxid::default(),
            heard: BTreeMap::new(),
        }
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    /// The last transaction of the history.
    fn last(&self) -> Zxid {
        self.transactions.keys().next_back().copied().unwrap_or(self.base)
    }

    fn history(&self) -> History {
        History { current: self.current, last: self.last() }
    }

    fn add(&mut self, zxid: Zxid, changes: Changes, node: &mut Node<Self>) {
        node.store(Record::Added(zxid, changes.clone()));
        self.transactions.insert(zxid, changes);
    }

    /// Accepts an epoch. That is a promise to take no more transactions from the leaders of earlier ones.
    fn promise(&mut self, epoch: Epoch, node: &mut Node<Self>) {
        self.accepted = epoch;
        self.has_progress(node);
        node.store(Record::Accepted(epoch));
        node.trace_when_stored(Line { term: Some(epoch), ..node.line(name::PROMISE) });
    }

    /// Adds a proposal to the history, and acknowledges it to its leader once it is durable.
    fn accept(&mut self, leader: Peer, zxid: Zxid, changes: Changes, node: &mut Node<Self>) {
        let (term, index, digest) = (Some(zxid.epoch), Some(zxid.counter), Some(hash(&changes)));
        self.add(zxid, changes, node);
        node.trace_when_stored(Line { term, index, digest, ..node.line(name::ACCEPT) });
        node.send_when_stored(leader, Message::Ack { epoch: zxid.epoch, last: zxid });
    }

    /// Delivers everything up to this transaction that the node has.
    fn deliver(&mut self, up_to: Zxid, node: &mut Node<Self>) {
        if up_to <= self.delivered {
            return;
        }
        for (zxid, changes) in self.transactions.range((Excluded(self.delivered), Included(up_to))) {
            let (term, index) = (Some(zxid.epoch), Some(zxid.counter));
            let quorum = match &self.role {
                Role::Leading(leader) => node.quorum(leader.holders(*zxid)),
                _ => None,
            };
            node.trace(Line { term, index, digest: Some(hash(changes)), quorum, ..node.line(name::DELIVER) });
            changes.iter().for_each(|command| node.deliver(command));
            self.delivered = *zxid;
        }
    }

    fn follows(&self, node: Peer) -> bool {
        matches!(self.role, Role::Following { leader, .. } if leader == node)
    }

    fn line(&self, name: &'static str, role: TraceRole, node: &Node<Self>) -> Line {
        Line { role: Some(role), term: Some(self.accepted), ..node.line(name) }
    }

    fn wait(&mut self, node: &mut Node<Self>) {
        self.has_progress(node);
        node.wake_at(self.patience_until);
    }

    /// Waits longer, because the phase before has ended. With slow disks all phases together would take too long.
    fn has_progress(&mut self, node: &mut Node<Self>) {
        let patience = node.patience();
        self.patience_until = node.after(patience);
    }
}

impl Core for Zab {
    type Message = Message;
    type Record = Record;

    fn start(&mut self, records: Vec<Record>, node: &mut Node<Self>) {
        for record in records {
            match record {
                Record::Accepted(epoch) => self.accepted = epoch,
                Record::Current(epoch) => self.current = epoch,
                Record::Base(zxid) => (self.base, self.delivered) = (zxid, zxid),
                Record::Truncated(after) => drop(self.transactions.split_off(&after.next())),
                Record::Added(zxid, changes) => drop(self.transactions.insert(zxid, changes)),
            }
        }
        self.look(node);
    }

    fn receive(&mut self, from: Peer, message: Message, node: &mut Node<Self>) {
        if let Role::Looking { rounds, .. } = self.role {
            self.heard.insert(from, rounds);
        }
        match message {
            Message::Vote(history) => self.voted(from, history, node),
            Message::FollowerInfo { accepted } => self.follower_found(from, accepted, node),
            Message::NewEpoch { epoch } => self.new_epoch(from, epoch, node),
            Message::AckEpoch { epoch, boot, history } => {
                self.epoch_accepted(from, epoch, boot, history, node)
            }
            Message::NewLeader { epoch, boot, base, after, transactions } => {
                if self.follows(from) && epoch == self.accepted && boot == node.boot() {
                    self.synchronize(base, after, transactions, node);
                }
            }
            Message::AckLeader { epoch, last } => self.synchronized(from, epoch, last, node),
            Message::UpToDate { epoch, boot, committed } => {
                if self.follows(from) && epoch == self.current && boot == node.boot() {
                    self.up_to_date(committed, node);
                }
            }
            Message::Ack { epoch, last } => self.acknowledged(from, epoch, last, node),
            Message::Propose { after, zxid, changes } => self.proposed(from, after, zxid, changes, node),
            Message::Commit { epoch, committed } => {
                if self.follows(from) && epoch == self.current {
                    self.deliver(committed, node);
                }
            }
            Message::Ping { epoch, last } => self.pinged(from, epoch, last, node),
            Message::Forward(command) => {
                if let Role::Leading(leader) = &mut self.role {
                    leader.waiting.push(command);
                    self.propose(node);
                }
            }
        }
    }

    fn wake(&mut self, node: &mut Node<Self>) {
        match self.role {
            Role::Looking { .. } => self.vote(node),
            Role::Leading(_) => self.ping(node),
            Role::Following { .. } if node.now() >= self.patience_until => self.look(node),
            Role::Following { leader, .. } => self.join(leader, node),
        }
    }

    fn request(&mut self, command: Command, node: &mut Node<Self>) -> Result<(), String> {
        match &mut self.role {
            Role::Leading(leader) if leader.is_established => {
                leader.waiting.push(command);
                self.propose(node);
            }
            Role::Following { leader, is_synchronized: true } => {
                let leader = *leader;
                node.send(leader, Message::Forward(command));
            }
            _ => return Err("no leader is known".into()),
        }
        Ok(())
    }

    fn records(&mut self) -> Vec<Record> {
        self.base = self.delivered;
        self.transactions = self.transactions.split_off(&self.base.next());
        let state = [Record::Accepted(self.accepted), Record::Current(self.current), Record::Base(self.base)];
        let rest = self.transactions.iter().map(|(zxid, changes)| Record::Added(*zxid, changes.clone()));
        state.into_iter().chain(rest).collect()
    }

    fn status(&self, node: &Node<Self>) -> Status {
        let (role, leader) = match &self.role {
            Role::Looking { .. } => ("candidate", None),
            Role::Following { leader, .. } => ("follower", Some(*leader)),
            Role::Leading(leader) if leader.is_established => ("leader", Some(node.me())),
            Role::Leading(_) => ("candidate", None),
        };
        let place = |zxid: Zxid| zxid.counter;
        Status {
            role: role.into(),
            term: self.accepted,
            leader,
            commit: place(self.delivered),
            applied: 0,
            last: place(self.last()),
        }
    }

    /// The state of a synchronized node is never older than what it showed before.
    fn allows_peeks(&self) -> bool {
        match &self.role {
            Role::Looking { .. } => false,
            Role::Following { is_synchronized, .. } => *is_synchronized,
            Role::Leading(leader) => leader.is_established,
        }
    }

    fn describe(message: &Message, traced: TraceMessage) -> TraceMessage {
        let place = |zxid: &Zxid| (Some(zxid.epoch), Some(zxid.counter));
        let (kind, (term, index)) = match message {
            _ if *message == election::hello() => ("Hello", (None, None)),
            Message::Vote(History { last, .. }) => ("Vote", place(last)),
            Message::FollowerInfo { accepted } => ("FollowerInfo", (Some(*accepted), None)),
            Message::NewEpoch { epoch } => ("NewEpoch", (Some(*epoch), None)),
            Message::AckEpoch { epoch, .. } => ("AckEpoch", (Some(*epoch), None)),
            Message::NewLeader { epoch, .. } => ("NewLeader", (Some(*epoch), None)),
            Message::AckLeader { epoch, .. } => ("AckLeader", (Some(*epoch), None)),
            Message::Propose { zxid, .. } => ("Propose", place(zxid)),
            Message::Ack { last, .. } => ("Ack", place(last)),
            Message::UpToDate { committed, .. } => ("UpToDate", place(committed)),
            Message::Commit { committed, .. } => ("Commit", place(committed)),
            Message::Ping { last, .. } => ("Ping", place(last)),
            Message::Forward(_) => ("Forward", (None, None)),
        };
        TraceMessage { kind: Some(kind.into()), term, index, ..traced }
    }
}

impl Zxid {
    /// The lowest identifier above this one.
    fn next(self) -> Zxid {
        Zxid { counter: self.counter + 1, ..self }
    }
}
