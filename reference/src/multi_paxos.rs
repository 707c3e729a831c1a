//! Multi-Paxos: a log of values, each chosen by the synod protocol, with a leader that runs phase 1 once for
//! all of them.
//!
//! After Lamport, "Paxos Made Simple" (2001), section 3, and van Renesse and Altinbuken, "Paxos Made
//! Moderately Complex" (2015). Every node is acceptor, learner and possible leader.
//!
//! - A **slot** of the log holds one value: the commands that the leader collected while it waited for the slots
//!   before. An empty value is a no-op.
//! - **Phase 1**: a node that hears no leader chooses a higher ballot and asks all acceptors to promise it, for
//!   every slot that it does not know to be chosen. With the promises of a quorum it leads. It proposes again what
//!   they had accepted, for each slot the value of the highest ballot, and fills gaps with no-ops.
//! - **Phase 2**: the leader asks all acceptors to accept a value in its ballot. With the answers of a quorum
//!   the value is chosen, and executed after those of all slots before.
//! - **Flexible quorums** (Howard, Malkhi and Spiegelman, 2016): only quorums of different phases must
//!   intersect, so their sizes need `q1 + q2 > n`, and no majorities.
//!
//! The module `acceptor` holds the promises, `leader` what a leader adds to them.

mod acceptor;
mod contact;
mod leader;
mod registration;

use crate::ballot::{Ballot, Quorums};
use crate::consensus::{Command, Core, Node, State, hash};
use crate::protocol::{Peer, Status, Tick};
use acceptor::{Accepted, Acceptor};
use elenchus_core::trace::{Line, Role as TraceRole, TraceMessage, name};
use leader::{Leader, Preparation};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use registration::PROTOCOL;

/// The position of a value in the log, from 1.
pub type Slot = u64;

/// The commands of a slot.
pub type Value = Vec<Command>;

/// A bug that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    /// Quorums of the two phases are disjoint: `q1 + q2 = n`.
    DisjointQuorums,
    /// A new leader leaves gaps as they are.
    LeaveGaps,
    /// A leader executes chosen values that another node sends it.
    LeaderLearnsValues,
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the comment of each message names its fields")]
pub enum Message {
    /// Phase 1a: promise this ballot for all slots from `from` on.
    Prepare { ballot: Ballot, from: Slot },
    /// Phase 1b: promised. The acceptor has accepted these values, and has dropped those of slots before `kept`,
    /// which are chosen.
    Promise { ballot: Ballot, kept: Slot, accepted: Vec<(Slot, Accepted)> },
    /// Phase 2a: accept this value.
    Accept { ballot: Ballot, slot: Slot, value: Value },
    /// Phase 2b: accepted.
    Accepted { ballot: Ballot, slot: Slot },
    /// The acceptor has promised a higher ballot.
    Refused { promised: Ballot },
    /// The leader is alive, and the values of all slots before `next` are chosen.
    Chosen { ballot: Ballot, next: Slot },
    /// The sender lacks the chosen values from this slot on.
    Missing { from: Slot },
    /// These values are chosen, from the slot `first` on.
    Values { first: Slot, values: Vec<Value> },
    /// The state before the slot `next`, because the values before it are dropped.
    Snapshot { next: Slot, state: State },
    /// A client's command for the leader.
    Forward(Command),
}

/// What a node stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The values before this slot are in the snapshot.
    Next(Slot),
    /// It has promised this ballot.
    Promised(Ballot),
    /// It has accepted this value.
    Accepted(Slot, Accepted),
}

/// One node of a Multi-Paxos cluster.
#[derive(Debug)]
pub(crate) struct MultiPaxos {
    quorums: Quorums,
    flaw: Option<Flaw>,
    acceptor: Acceptor,
    /// The first slot whose value is not executed here.
    next: Slot,
    /// The values that were executed since the latest snapshot, for nodes that lack them.
    executed: BTreeMap<Slot, Value>,
    /// When the node may ask again for values that it lacks.
    ask_at: Tick,
    role: Role,
    /// When the node tries to lead, if no leader is heard until then.
    election_at: Tick,
    /// The other nodes that it has heard lately, and for how many heartbeats those were no quorum.
    contacts: BTreeSet<Peer>,
    quiet: u32,
}

#[derive(Debug)]
enum Role {
    /// It follows the node with the ballot that it has promised, if it has heard from it since.
    Follower { leader: Option<Peer> },
    /// Phase 1.
    Candidate(Preparation),
    /// Phase 2.
    Leader(Leader),
}

impl MultiPaxos {
    /// A node before its first start.
    pub(crate) fn with_flaw(quorums: Quorums, flaw: Option<Flaw>) -> MultiPaxos {
        MultiPaxos {
            quorums,
            flaw,
            acceptor: Acceptor::default(),
            next: 1,
            executed: BTreeMap::new(),
            ask_at: Tick(0),
            role: Role::Follower { leader: None },
            election_at: Tick(0),
            contacts: BTreeSet::new(),
            quiet: 0,
        }
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    fn follow(&mut self, leader: Option<Peer>, node: &mut Node<Self>) {
        if !matches!(self.role, Role::Follower { .. }) {
            let line = self.line(name::BECOME_FOLLOWER, TraceRole::Follower, node);
            node.trace(line);
        }
        self.role = Role::Follower { leader };
        self.wait_for_leader(node);
    }

    fn wait_for_leader(&mut self, node: &mut Node<Self>) {
        let patience = node.patience();
        self.election_at = node.after(patience);
        node.wake_at(self.election_at);
    }

    /// Phase 1a. The ballot is durable before it is used: after a restart the node must not use it for other
    /// values.
    fn campaign(&mut self, node: &mut Node<Self>) {
        let ballot = self.acceptor.promised.next_of(node.me(), node.peers().count());
        self.promise(ballot, node);
        self.role = Role::Candidate(Preparation::new(ballot));
        self.listen_afresh();
        let line =
            Line { term: Some(ballot.0), ..self.line(name::BECOME_CANDIDATE, TraceRole::Candidate, node) };
        node.trace(line);
        for to in node.peers() {
            node.send_when_stored(to, Message::Prepare { ballot, from: self.next });
        }
        self.wait_for_leader(node);
    }

    /// The node hears of a higher ballot.
    fn outdone(&mut self, ballot: Ballot, node: &mut Node<Self>) {
        let own = match &self.role {
            Role::Follower { .. } => return,
            Role::Candidate(preparation) => preparation.ballot,
            Role::Leader(leader) => leader.ballot,
        };
        if ballot > own {
            self.follow(None, node);
        }
    }

    /// Executes the value of the next slot. `line` says how the node knows that it is chosen.
    fn execute(&mut self, value: Value, line: Line, node: &mut Node<Self>) {
        let digest = Some(hash(&value));
        node.trace(Line { index: Some(self.next), digest, ..line });
        value.iter().for_each(|command| node.deliver(command));
        self.executed.insert(self.next, value);
        self.next += 1;
    }

    /// The leader of `ballot` knows that the values before `next` are chosen. This node has the right ones if it
    /// accepted them in the same ballot.
    fn learn(&mut self, leader: Peer, ballot: Ballot, next: Slot, node: &mut Node<Self>) {
        while self.next < next {
            match self.acceptor.accepted.get(&self.next) {
                Some(accepted) if accepted.ballot == ballot => {
                    let value = accepted.value.clone();
                    self.execute(value, node.line(name::CHOOSE), node);
                }
                _ if node.now() < self.ask_at => return,
                _ => {
                    self.ask_at = node.after(node.heartbeat());
                    return node.send(leader, Message::Missing { from: self.next });
                }
            }
        }
    }

    /// Sends a node what it lacks: the values, or the state if they are dropped.
    fn help(&self, to: Peer, from: Slot, node: &mut Node<Self>) {
        if from >= self.next {
            return;
        }
        let values: Option<Vec<Value>> =
            (from..self.next).map(|slot| self.executed.get(&slot).cloned()).collect();
        match values {
            Some(values) => node.send(to, Message::Values { first: from, values }),
            None => node.send(to, Message::Snapshot { next: self.next, state: node.state() }),
        }
    }

    fn line(&self, name: &'static str, role: TraceRole, node: &Node<Self>) -> Line {
        Line { role: Some(role), term: Some(self.acceptor.promised.0), ..node.line(name) }
    }
}

impl Core for MultiPaxos {
    type Message = Message;
    type Record = Record;

    fn start(&mut self, records: Vec<Record>, node: &mut Node<Self>) {
        for record in records {
            match record {
                Record::Next(next) => (self.next, self.acceptor.kept) = (next, next),
                Record::Promised(ballot) => self.acceptor.promised = ballot,
                Record::Accepted(slot, accepted) => drop(self.acceptor.accepted.insert(slot, accepted)),
            }
        }
        let line = self.line(name::BECOME_FOLLOWER, TraceRole::Follower, node);
        node.trace(line);
        self.wait_for_leader(node);
    }

    fn receive(&mut self, from: Peer, message: Message, node: &mut Node<Self>) {
        self.contacts.extend((from != node.me()).then_some(from));
        match message {
            Message::Prepare { ballot, from: first } => self.prepare(from, ballot, first, node),
            Message::Promise { ballot, kept, accepted } => self.promised(from, ballot, kept, accepted, node),
            Message::Accept { ballot, slot, value } => self.accept(from, ballot, slot, value, node),
            Message::Accepted { ballot, slot } => self.accepted(from, ballot, slot, node),
            Message::Refused { promised } => {
                // The next ballot of this node must be higher.
                self.promise(promised, node);
                self.outdone(promised, node);
            }
            Message::Chosen { ballot, next } => {
                if ballot >= self.acceptor.promised && from != node.me() {
                    self.heard(from, ballot, node);
                    self.learn(from, ballot, next, node);
                }
            }
            Message::Missing { from: contact::PING } => {
                node.send(from, Message::Values { first: contact::PING, values: Vec::new() })
            }
            Message::Missing { from: slot } => self.help(from, slot, node),
            // These may have been chosen in a higher ballot. The leader's next `Chosen` would cover their slots,
            // and its followers would execute what they accepted from it instead.
            Message::Values { .. } | Message::Snapshot { .. }
                if matches!(self.role, Role::Leader(_)) && !self.has(Flaw::LeaderLearnsValues) => {}
            Message::Values { first, values } => {
                for (slot, value) in (first..).zip(values) {
                    if slot == self.next {
                        self.execute(value, node.line(name::CHOOSE), node);
                    }
                }
                self.try_to_lead(node);
            }
            Message::Snapshot { next, state } => {
                // After slots that are all no-ops there is nothing to install.
                if next > self.next && (state.delivered == node.delivered() || node.install(&state)) {
                    self.next = next;
                }
                self.try_to_lead(node);
            }
            Message::Forward(command) => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.waiting.push(command);
                    self.propose(node);
                }
            }
        }
    }

    fn wake(&mut self, node: &mut Node<Self>) {
        match &self.role {
            Role::Leader(_) => self.keep_leading(node),
            Role::Candidate(_) if node.now() >= self.election_at => self.campaign_again(node),
            _ if node.now() >= self.election_at => self.campaign(node),
            _ => node.wake_at(self.election_at),
        }
    }

    fn request(&mut self, command: Command, node: &mut Node<Self>) -> Result<(), String> {
        match &mut self.role {
            Role::Leader(leader) => {
                leader.waiting.push(command);
                self.propose(node);
            }
            Role::Follower { leader: Some(leader) } => {
                let leader = *leader;
                node.send(leader, Message::Forward(command));
            }
            _ => return Err("no leader is known".into()),
        }
        Ok(())
    }

    fn records(&mut self) -> Vec<Record> {
        self.executed.clear();
        self.acceptor.drop_before(self.next);
        let accepted = self.acceptor.accepted.iter();
        let accepted = accepted.map(|(slot, accepted)| Record::Accepted(*slot, accepted.clone()));
        [Record::Next(self.next), Record::Promised(self.acceptor.promised)]
            .into_iter()
            .chain(accepted)
            .collect()
    }

    fn status(&self, node: &Node<Self>) -> Status {
        let (role, leader) = match &self.role {
            Role::Follower { leader } => ("follower", *leader),
            Role::Candidate(_) => ("candidate", None),
            Role::Leader(_) => ("leader", Some(node.me())),
        };
        let last = self.acceptor.accepted.keys().next_back().copied().unwrap_or(self.next - 1);
        Status {
            role: role.into(),
            term: self.acceptor.promised.0,
            leader,
            commit: self.next - 1,
            applied: 0,
            last,
        }
    }

    fn describe(message: &Message, traced: TraceMessage) -> TraceMessage {
        let (kind, term, index) = match message {
            Message::Prepare { ballot, from } => ("Prepare", Some(ballot.0), Some(*from)),
            Message::Promise { ballot, .. } => ("Promise", Some(ballot.0), None),
            Message::Accept { ballot, slot, .. } => ("Accept", Some(ballot.0), Some(*slot)),
            Message::Accepted { ballot, slot } => ("Accepted", Some(ballot.0), Some(*slot)),
            Message::Refused { promised } => ("Refused", Some(promised.0), None),
            Message::Chosen { ballot, next } => ("Chosen", Some(ballot.0), Some(*next - 1)),
            Message::Missing { from: contact::PING } => ("Ping", None, None),
            Message::Values { first: contact::PING, .. } => ("Pong", None, None),
            Message::Missing { from } => ("Missing", None, Some(*from)),
            Message::Values { first, .. } => ("Values", None, Some(*first)),
            Message::Snapshot { next, .. } => ("Snapshot", None, Some(*next - 1)),
            Message::Forward(_) => ("Forward", None, None),
        };
        TraceMessage { kind: Some(kind.into()), term, index, ..traced }
    }
}
