//! Multi-Raft: the keys are divided into ranges, and each range has a Raft group of three replicas.
//!
//! This is the design of CockroachDB (Taft et al. 2020), TiKV (Huang et al. 2020) and YugabyteDB. As in the last,
//! a range is an interval of the hashes of keys. The cluster begins with one range, splits it into four, and then
//! moves replicas from node to node.
//!
//! | module | contents |
//! |---|---|
//! | `range` | the state machine of a range: values, locks, outcomes of transactions, splits |
//! | `group` | a replica of a range: [`crate::raft`] with its timers, records and trace |
//! | `leader` | what the leader of a range does: requests, splits, moves, abandoned locks |
//! | `gateway` | the node that a client asks: routing, and two-phase commit |
//! | `message` | messages and records |

mod gateway;
mod group;
mod leader;
mod message;
mod range;
mod registration;

use crate::consensus::{Command, Core, Node};
use crate::protocol::{Peer, Status};
use crate::raft::membership::Membership;
use elenchus_core::trace::TraceMessage;
use gateway::Gateway;
use group::{Group, Image};
use message::{Change, Message, Reply};
use range::{FIRST, Range, RangeId};
use std::collections::BTreeMap;

pub use registration::PROTOCOL;

/// The number of replicas of a range, if there are as many nodes.
pub(crate) const REPLICAS: u16 = 3;

/// The number of ranges after all splits.
pub const RANGES: u32 = 1 << range::SPLITS_MAX;

/// The range that holds a key after all splits, from 1 to [`RANGES`].
pub fn range_of(key: &str) -> u32 {
    range::range_at(range::position(key))
}

/// A mistake that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A range goes on serving the keys that it has split off.
    KeepSplitKeys,
    /// A range forgets that a transaction is committed.
    ForgetDecision,
}

/// One node: a gateway, and replicas of some ranges.
#[derive(Debug)]
pub(crate) struct MultiRaft {
    mistake: Option<Mistake>,
    groups: BTreeMap<RangeId, Group>,
    gateway: Gateway,
}

impl MultiRaft {
    /// A node before its first start.
    pub fn new(mistake: Option<Mistake>) -> MultiRaft {
        MultiRaft { mistake, groups: BTreeMap::new(), gateway: Gateway::default() }
    }

    /// Acts on the replica of a range, then creates those of the ranges that it has split off. A node that has
    /// no replica yet gets an empty one, which waits for a snapshot.
    fn with_group(
        &mut self,
        id: RangeId,
        node: &mut Node<Self>,
        act: impl FnOnce(&mut Group, &mut Node<Self>),
    ) {
        let group =
            self.groups.entry(id).or_insert_with(|| Group::new(id, Image::default(), self.mistake, node));
        act(group, node);
        for (range, voters) in std::mem::take(&mut group.split_off) {
            self.create(&range, Membership::new(voters, []), node);
        }
    }

    /// Creates the replica of a new range, unless a snapshot came first. An empty replica may have voted.
    fn create(&mut self, range: &Range, membership: Membership, node: &mut Node<Self>) {
        let known = self.groups.get(&range.id());
        if known.is_none_or(|group| group.range.is_none()) {
            let hard = known.map(|group| group.raft.hard_state()).unwrap_or_default();
            let mut group = Group::new(range.id(), Image::first(range, membership, hard), self.mistake, node);
            group.changes().into_iter().for_each(|change| node.store((range.id(), change)));
            group.campaign_early(node);
            self.groups.insert(range.id(), group);
        }
    }
}

impl Core for MultiRaft {
    type Message = Message;
    type Record = (RangeId, Change);

    fn start(&mut self, records: Vec<Self::Record>, node: &mut Node<Self>) {
        let mut images: BTreeMap<RangeId, Image> = BTreeMap::new();
        records.into_iter().for_each(|(id, change)| images.entry(id).or_default().apply(change));
        for (id, image) in images {
            self.groups.insert(id, Group::new(id, image, self.mistake, node));
        }
        self.create(&Range::whole(), Membership::initial(node.settings().peers.min(REPLICAS)), node);
        // The heartbeats of different nodes do not coincide, so that their elections do not either.
        let first = node.patience() / 8;
        node.wake_at(node.after(first));
    }

    fn receive(&mut self, from: Peer, message: Message, node: &mut Node<Self>) {
        match message {
            Message::Raft { range, id, bytes } => {
                self.with_group(range, node, |group, node| group.receive(from, id, &bytes, node))
            }
            Message::Stored { range, id } => {
                self.with_group(range, node, |group, node| group.stored(id, node))
            }
            Message::Rebalance { range, term, splits } => {
                self.with_group(range, node, |group, node| group.rebalance(term, splits, node))
            }
            Message::Request { range, is_broadcast, request } => {
                if self.groups.get(&range).is_some_and(|group| group.raft.is_leader()) {
                    self.with_group(range, node, |group, node| group.serve(request, node));
                } else if !is_broadcast {
                    node.send(from, Message::Reply { range, id: request.id, reply: Reply::NotLeader });
                }
            }
            Message::Reply { range, id, reply } => self.gateway.replied(from, range, id, reply, node),
            Message::Abandoned { id, home, position } => self.gateway.recover(id, home, position, node),
        }
    }

    fn wake(&mut self, node: &mut Node<Self>) {
        for id in self.groups.keys().copied().collect::<Vec<_>>() {
            self.with_group(id, node, Group::tick);
        }
        self.gateway.tick(node);
        // A node has several groups, so that each sends heartbeats less often than a single one.
        node.wake_at(node.after((2 * node.heartbeat()).min(node.settings().patience / 3)));
    }

    fn request(&mut self, command: Command, node: &mut Node<Self>) -> Result<(), String> {
        self.gateway.request(command, node);
        Ok(())
    }

    fn records(&mut self) -> Vec<Self::Record> {
        let of_group = |(id, group): (&RangeId, &mut Group)| {
            group.compact();
            std::iter::repeat(*id).zip(group.changes())
        };
        self.groups.iter_mut().flat_map(of_group).collect()
    }

    /// The status in the first range: faults that aim at leaders hit that of one range.
    fn status(&self, _: &Node<Self>) -> Status {
        let Some(Group { raft, .. }) = self.groups.get(&FIRST) else {
            return Status { role: "follower".into(), term: 0, leader: None, commit: 0, applied: 0, last: 0 };
        };
        let it = raft.status();
        Status {
            role: it.role.into(),
            term: it.term.0,
            leader: raft.leader(),
            commit: it.commit.0,
            applied: 0,
            last: it.last.0,
        }
    }

    fn is_traced(message: &Message) -> bool {
        !matches!(message, Message::Raft { .. })
    }

    fn describe(message: &Message, traced: TraceMessage) -> TraceMessage {
        TraceMessage { kind: Some(message.kind().into()), ..traced }
    }
}
