//! Primary-backup replication: the lowest-numbered reachable node is the primary. It numbers the
//! commands, sends them to every node it can reach, and replies once they have stored them.
//!
//! The bug: each side of a partition has its own primary.

use elenchus_core::client::Capability;
use elenchus_core::trace::{Line, Role, TraceMessage, name};
use elenchus_reference::consensus::{Command, Core, CoreReplica, Node, State};
use elenchus_reference::protocol::{Peer, Status, Tick};
use elenchus_reference::protocols::Protocol;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The protocol that `--protocol primary-backup` selects.
pub const PROTOCOL: Protocol = Protocol {
    name: "primary-backup",
    about: "the reachable node with the lowest number orders all commands",
    make: |settings| Ok(Box::new(CoreReplica::new(settings.common.clone(), PrimaryBackup::default))),
    offers: &[Capability::Kv, Capability::Append, Capability::Txn],
    rate: 500.0,
    ..Protocol::DEFAULT
};

/// A message between two nodes.
#[derive(Clone, Serialize, Deserialize)]
pub enum Message {
    /// The sender is alive.
    Alive,
    /// A command for the primary.
    Forward(Command),
    /// The primary's command with this number.
    Update(u64, Command),
    /// The sender has stored the command with this number.
    Stored(u64),
    /// The sender is missing earlier commands.
    Behind,
    /// The store's state before the command with this number.
    State(u64, State),
}

/// One node.
#[derive(Default)]
pub struct PrimaryBackup {
    /// When each of the other nodes was last heard from.
    heard: BTreeMap<Peer, Tick>,
    /// The number of the last command that this node has stored.
    last: u64,
    /// On the primary: that command, until every reachable node has stored it.
    open: Option<(Command, BTreeSet<Peer>)>,
    /// On the primary: the commands queued behind it.
    waiting: VecDeque<Command>,
    is_primary: bool,
}

impl PrimaryBackup {
    /// The nodes that this one can reach, itself included.
    fn reachable(&self, node: &Node<Self>) -> BTreeSet<Peer> {
        let is_fresh = |at: &Tick| node.now().0 - at.0 < 5 * node.heartbeat().as_nanos() as u64;
        let others = self.heard.iter().filter(|(_, at)| is_fresh(at)).map(|(peer, _)| *peer);
        others.chain([node.me()]).collect()
    }

    /// Executes the open command if all reachable nodes have stored it, and sends the next one.
    fn advance(&mut self, node: &mut Node<Self>) {
        let reachable = self.reachable(node);
        if let Some((command, _)) = self.open.take_if(|(_, missing)| missing.is_disjoint(&reachable)) {
            node.deliver(&command);
        }
        if self.open.is_none()
            && let Some(command) = self.waiting.pop_front()
        {
            self.last += 1;
            node.store((self.last, Some(command.clone())));
            node.send_when_stored(node.me(), Message::Stored(self.last));
            node.send_to_others(&Message::Update(self.last, command.clone()));
            self.open = Some((command, reachable));
        }
    }
}

impl Core for PrimaryBackup {
    type Message = Message;
    /// The number of a command, and the command unless a snapshot covers it.
    type Record = (u64, Option<Command>);

    fn start(&mut self, records: Vec<Self::Record>, node: &mut Node<Self>) {
        for (number, command) in records {
            self.last = number;
            command.iter().for_each(|command| node.deliver(command));
        }
        self.heard = node.peers().map(|peer| (peer, node.now())).collect();
        self.wake(node);
    }

    fn receive(&mut self, from: Peer, message: Message, node: &mut Node<Self>) {
        self.heard.insert(from, node.now());
        match message {
            Message::Alive => {}
            Message::Forward(command) => self.waiting.push_back(command),
            Message::Update(number, _) if number > self.last + 1 => node.send(from, Message::Behind),
            Message::Update(number, command) => {
                if number > self.last {
                    self.last = number;
                    node.store((number, Some(command.clone())));
                    node.deliver(&command);
                }
                node.send_when_stored(from, Message::Stored(number));
            }
            Message::Stored(number) => {
                if let Some((_, missing)) = self.open.as_mut().filter(|_| number == self.last) {
                    missing.remove(&from);
                }
            }
            Message::Behind => {
                let next = self.last + u64::from(self.open.is_none());
                node.send(from, Message::State(next, node.state()));
            }
            Message::State(next, state) => {
                if next > self.last + 1 && node.install(&state) {
                    self.last = next - 1;
                }
            }
        }
        self.advance(node);
    }

    fn wake(&mut self, node: &mut Node<Self>) {
        let is_primary = self.reachable(node).first() == Some(&node.me());
        if is_primary != self.is_primary {
            self.is_primary = is_primary;
            let (name, role) = match is_primary {
                true => (name::BECOME_LEADER, Role::Leader),
                false => (name::BECOME_FOLLOWER, Role::Follower),
            };
            node.trace(Line { role: Some(role), ..node.line(name) });
        }
        node.send_to_others(&Message::Alive);
        // Messages can be lost.
        if let Some((command, missing)) = &self.open {
            missing.iter().for_each(|to| node.send(*to, Message::Update(self.last, command.clone())));
        }
        self.advance(node);
        let next = node.after(node.heartbeat());
        node.wake_at(next);
    }

    fn request(&mut self, command: Command, node: &mut Node<Self>) -> Result<(), String> {
        match self.reachable(node).first() {
            Some(primary) if *primary != node.me() => node.send(*primary, Message::Forward(command)),
            _ => self.waiting.push_back(command),
        }
        self.advance(node);
        Ok(())
    }

    fn records(&mut self) -> Vec<Self::Record> {
        match &self.open {
            Some((command, _)) => vec![(self.last - 1, None), (self.last, Some(command.clone()))],
            None => vec![(self.last, None)],
        }
    }

    fn status(&self, node: &Node<Self>) -> Status {
        let role = if self.is_primary { "leader" } else { "follower" };
        let leader = self.reachable(node).first().copied();
        Status { role: role.into(), term: 0, leader, commit: self.last, applied: 0, last: self.last }
    }

    fn describe(message: &Message, traced: TraceMessage) -> TraceMessage {
        let (kind, index) = match message {
            Message::Alive => ("Ping", None),
            Message::Forward(_) => ("Forward", None),
            Message::Update(number, _) => ("Update", Some(*number)),
            Message::Stored(number) => ("Stored", Some(*number)),
            Message::Behind => ("Behind", None),
            Message::State(number, _) => ("State", Some(*number)),
        };
        TraceMessage { kind: Some(kind.into()), index, ..traced }
    }
}
