//! Single-decree Paxos, the synod protocol: for each key, the nodes choose one value and never another.
//!
//! After Lamport, "Paxos Made Simple" (2001), section 2. Every node is proposer, acceptor and learner. Keys are
//! independent instances.
//!
//! 1. A proposer chooses a ballot number and asks all acceptors to promise it. An acceptor that has promised no
//!    higher one does so, and says what it has accepted.
//! 2. With the promises of a majority, the proposer asks all acceptors to accept a value: the one that was accepted in
//!    the highest ballot, or its own if there is none. With the answers of a majority the value is chosen.
//!
//! To learn whether a value is chosen, a node does the same without a value of its own: if a majority has accepted
//! nothing, nothing was chosen when it asked. Proposers that compete wait for a random time.
//!
//! Clients send a cas of an absent key (`propose`) and a get (`learn`).

mod registration;

use crate::ballot::Ballot;
use crate::consensus::{Command, Core, Node, hash};
use crate::kv::request::Request;
use crate::protocol::{Peer, Status, Tick};
use crate::wire::{self, Answer, Datum};
use elenchus_core::trace::{EntryMark, Line, TraceMessage, name};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

pub use registration::PROTOCOL;

/// The role of a node without a leader.
pub const ROLE: &str = "replica";

/// The longest pause of a proposer that was refused for the first time. It grows with every attempt.
const PAUSE: Duration = Duration::from_millis(60);

/// The most times that it grows.
const GROWS_MAX: u32 = 8;

/// Once its own ballot is durable, a proposer waits for two more syncs, each of which may wait for an earlier one.
const SYNCS: u32 = 4;

/// A longer sync, or a pause of the node, says nothing about the next one.
const SYNC_MAX: Duration = Duration::from_secs(5);

/// A mistake that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// An acceptor does not store its promises.
    ForgetPromise,
    /// A proposer proposes its own value, although the quorum has accepted another.
    PreferOwnValue,
    /// A proposer counts the answers to all its ballots together.
    CountBallotsTogether,
}

/// A proposed value, and the write that proposed it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Proposed {
    /// The value.
    pub value: Datum,
    /// The client's session and the number of its write. They tell whether a client has set the value itself.
    by: (u64, u64),
}

/// A message about one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    key: String,
    body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Body {
    /// Phase 1a: promise this ballot.
    Prepare { ballot: Ballot },
    /// Phase 1b: promised. The acceptor has accepted this before.
    Promise { ballot: Ballot, accepted: Option<(Ballot, Proposed)> },
    /// Phase 2a: accept this value.
    Accept { ballot: Ballot, proposed: Proposed },
    /// Phase 2b: accepted.
    Accepted { ballot: Ballot },
    /// The acceptor has promised a higher ballot.
    Refused { promised: Ballot },
    /// This value is chosen.
    Chosen { proposed: Proposed },
}

/// What a node stores: the new state of its acceptor for a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    key: String,
    acceptor: Acceptor,
}

/// The acceptor of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Acceptor {
    promised: Ballot,
    accepted: Option<(Ballot, Proposed)>,
}

/// One node.
#[derive(Debug, Default)]
pub(crate) struct Paxos {
    mistake: Option<Mistake>,
    acceptors: BTreeMap<String, Acceptor>,
    /// What this node knows to be chosen.
    chosen: BTreeMap<String, Proposed>,
    proposers: BTreeMap<String, Proposer>,
}

/// The proposer of one key.
#[derive(Debug)]
struct Proposer {
    ballot: Ballot,
    /// The clients that wait for the decision.
    clients: Vec<Command>,
    /// Those that asked after phase 1 began. If that finds nothing, something may have been chosen since.
    late: Vec<Command>,
    promises: BTreeMap<Peer, Option<(Ballot, Proposed)>>,
    /// In phase 2, the proposed value, and the acceptors that have accepted it, each with the ballot of its answer.
    proposed: Option<(Proposed, BTreeMap<Peer, Ballot>)>,
    attempts: u32,
    retry_at: Tick,
    /// When its ballot began, and how long that took to become durable.
    began: Tick,
    sync: Duration,
}

impl Paxos {
    /// A node before its first start.
    pub fn new(mistake: Option<Mistake>) -> Paxos {
        Paxos { mistake, ..Paxos::default() }
    }

    /// Phase 1a, with a ballot that is durable before it is used: after a restart the node must not use it for
    /// another value.
    fn prepare(&mut self, key: &str, node: &mut Node<Self>) {
        let acceptor = self.acceptors.entry(key.to_owned()).or_default();
        let ballot = acceptor.promised.next_of(node.me(), node.peers().count());
        acceptor.promised = ballot;
        self.store_promise(key, node);
        let Some(proposer) = self.proposers.get_mut(key) else { return };
        proposer.attempts += 1;
        proposer.began = node.now();
        proposer.retry_at = node.after(SYNC_MAX * SYNCS);
        proposer.ballot = ballot;
        proposer.clients.append(&mut proposer.late);
        proposer.promises.clear();
        if self.mistake != Some(Mistake::CountBallotsTogether) {
            proposer.proposed = None;
        }
        for to in node.peers() {
            node.send_when_stored(to, Message { key: key.to_owned(), body: Body::Prepare { ballot } });
        }
    }

    /// Starts the timer for lost messages, when the first ones leave. It allows for disks as slow as this node's.
    fn await_answers(&mut self, key: &str, ballot: Ballot, node: &mut Node<Self>) {
        let Some(proposer) = self.proposers.get_mut(key).filter(|it| it.ballot == ballot) else { return };
        proposer.sync = Duration::from_nanos(node.now().0.saturating_sub(proposer.began.0)).min(SYNC_MAX);
        let pause = node.heartbeat() * proposer.attempts.min(GROWS_MAX);
        let pause = node.rng().duration(pause, 2 * pause) + proposer.sync * SYNCS;
        proposer.retry_at = node.after(pause);
        self.set_timer(node);
    }

    fn store_promise(&self, key: &str, node: &mut Node<Self>) {
        if self.mistake != Some(Mistake::ForgetPromise) {
            self.store(key, node);
        }
    }

    fn store(&self, key: &str, node: &mut Node<Self>) {
        node.store(Record { key: key.to_owned(), acceptor: self.acceptors[key].clone() });
    }

    /// Phase 2a, once a majority has promised.
    fn propose(&mut self, key: &str, node: &mut Node<Self>) {
        let Some(proposer) = self.proposers.get_mut(key) else { return };
        let ballot = proposer.ballot;
        let reports = || proposer.promises.values().flatten();
        let highest = reports().max_by_key(|(ballot, _)| *ballot).map(|(_, proposed)| proposed.clone());
        let own = proposer.clients.iter().chain(&proposer.late).find_map(wish);
        let proposed = match self.mistake {
            Some(Mistake::PreferOwnValue) => own.or(highest),
            _ => highest.or(own),
        };
        let Some(proposed) = proposed else {
            // Nothing was chosen when the clients asked.
            let nothing = Answer::Done { results: vec![None] };
            proposer.clients.drain(..).for_each(|client| node.answer(&client, nothing.clone()));
            if proposer.late.is_empty() {
                self.proposers.remove(key);
            } else {
                self.prepare(key, node);
            }
            return;
        };
        let entries = reports()
            .map(|(ballot, proposed)| EntryMark { term: ballot.0, digest: Some(hash(proposed)) })
            .collect();
        let instance = Some(hash(&key));
        node.trace(Line {
            term: Some(ballot.0),
            index: instance,
            digest: Some(hash(&proposed)),
            first: instance,
            entries,
            quorum: node.quorum(proposer.promises.keys().copied()),
            ..node.line(name::PROPOSE)
        });
        let earlier = proposer.proposed.take().map(|(_, acceptors)| acceptors).unwrap_or_default();
        proposer.proposed = Some((proposed.clone(), earlier));
        node.broadcast(&Message { key: key.to_owned(), body: Body::Accept { ballot, proposed } });
    }

    /// Learns what was chosen, and answers the clients. `line` says how the node knows it.
    fn learn(&mut self, key: &str, proposed: Proposed, line: Line, node: &mut Node<Self>) {
        if !self.chosen.contains_key(key) {
            let (index, digest) = (Some(hash(&key)), Some(hash(&proposed)));
            node.trace(Line { index, digest, ..line });
        }
        if let Some(proposer) = self.proposers.remove(key) {
            let clients = proposer.clients.iter().chain(&proposer.late);
            clients.for_each(|client| node.answer(client, answer(client, &proposed)));
        }
        self.chosen.insert(key.to_owned(), proposed);
    }

    fn set_timer(&self, node: &mut Node<Self>) {
        if let Some(at) = self.proposers.values().map(|proposer| proposer.retry_at).min() {
            node.wake_at(at);
        }
    }
}

impl Core for Paxos {
    type Message = Message;
    type Record = Record;

    fn start(&mut self, records: Vec<Record>, _: &mut Node<Self>) {
        self.acceptors = records.into_iter().map(|Record { key, acceptor }| (key, acceptor)).collect();
    }

    fn receive(&mut self, from: Peer, Message { key, body }: Message, node: &mut Node<Self>) {
        let majority = node.majority();
        let reply = |body| Message { key: key.clone(), body };
        match body {
            Body::Prepare { ballot } => {
                if from == node.me() {
                    self.await_answers(&key, ballot, node);
                }
                let acceptor = self.acceptors.entry(key.clone()).or_default();
                if ballot < acceptor.promised {
                    return node.send(from, reply(Body::Refused { promised: acceptor.promised }));
                }
                let is_new = ballot > acceptor.promised;
                acceptor.promised = ballot;
                let accepted = acceptor.accepted.clone();
                if is_new {
                    self.store_promise(&key, node);
                }
                let instance = Some(hash(&key));
                node.trace_when_stored(Line {
                    term: Some(ballot.0),
                    index: instance,
                    ..node.line(name::PROMISE)
                });
                node.send_when_stored(from, reply(Body::Promise { ballot, accepted }));
            }
            Body::Promise { ballot, accepted } => {
                let Some(proposer) = self.proposers.get_mut(&key) else { return };
                if proposer.ballot != ballot {
                    return;
                }
                let is_new = proposer.promises.insert(from, accepted).is_none();
                if is_new && proposer.promises.len() == majority {
                    self.propose(&key, node);
                }
            }
            Body::Accept { ballot, proposed } => {
                let acceptor = self.acceptors.entry(key.clone()).or_default();
                if ballot < acceptor.promised {
                    return node.send(from, reply(Body::Refused { promised: acceptor.promised }));
                }
                let (index, digest) = (Some(hash(&key)), Some(hash(&proposed)));
                *acceptor = Acceptor { promised: ballot, accepted: Some((ballot, proposed)) };
                self.store(&key, node);
                node.trace_when_stored(Line {
                    term: Some(ballot.0),
                    index,
                    digest,
                    ..node.line(name::ACCEPT)
                });
                node.send_when_stored(from, reply(Body::Accepted { ballot }));
            }
            Body::Accepted { ballot } => {
                let counts_all = self.mistake == Some(Mistake::CountBallotsTogether);
                let Some(proposer) = self.proposers.get_mut(&key) else { return };
                let is_current = proposer.ballot == ballot || counts_all;
                let Some((proposed, accepted_by)) = proposer.proposed.as_mut().filter(|_| is_current) else {
                    return;
                };
                accepted_by.insert(from, ballot);
                if accepted_by.len() >= majority {
                    let proposed = proposed.clone();
                    let ballots =
                        accepted_by.values().map(|ballot| EntryMark { term: ballot.0, digest: None });
                    let line = Line {
                        term: Some(ballot.0),
                        first: Some(hash(&key)),
                        entries: ballots.collect(),
                        quorum: node.quorum(accepted_by.keys().copied()),
                        ..node.line(name::CHOOSE)
                    };
                    self.learn(&key, proposed.clone(), line, node);
                    node.broadcast(&reply(Body::Chosen { proposed }));
                }
            }
            Body::Refused { promised } => {
                // The next ballot must be higher. A promise can be given at any time.
                let acceptor = self.acceptors.entry(key.clone()).or_default();
                if promised > acceptor.promised {
                    acceptor.promised = promised;
                    self.store_promise(&key, node);
                }
                if let Some(proposer) = self.proposers.get_mut(&key)
                    && promised > proposer.ballot
                {
                    let pause = PAUSE * proposer.attempts.min(GROWS_MAX);
                    // The other proposer needs time to finish.
                    let pause = node.rng().duration(Duration::ZERO, pause) + proposer.sync * SYNCS;
                    proposer.retry_at = proposer.retry_at.min(node.after(pause));
                }
            }
            Body::Chosen { proposed } => self.learn(&key, proposed, node.line(name::CHOOSE), node),
        }
        self.set_timer(node);
    }

    fn wake(&mut self, node: &mut Node<Self>) {
        let is_due = |proposer: &Proposer| proposer.retry_at <= node.now();
        let due: Vec<String> =
            self.proposers.iter().filter(|(_, one)| is_due(one)).map(|(key, _)| key.clone()).collect();
        due.iter().for_each(|key| self.prepare(key, node));
        self.set_timer(node);
    }

    fn request(&mut self, command: Command, node: &mut Node<Self>) -> Result<(), String> {
        if command.request == Request::Register {
            // Any number will do that no other session has.
            let session = hash(&(node.me(), node.boot(), &command));
            node.answer(&command, Answer::Session { session });
            return Ok(());
        }
        let is_wish = wish(&command).is_some();
        let key = match command.request.commands() {
            [wire::Command::Cas { key, .. }] if is_wish => key.clone(),
            [wire::Command::Get { key }] => key.clone(),
            _ => {
                return Err(
                    "single-decree Paxos sets a key once: it supports only get, and cas on an absent key"
                        .into(),
                );
            }
        };
        if let Some(proposed) = self.chosen.get(&key) {
            node.answer(&command, answer(&command, proposed));
            return Ok(());
        }
        if let Some(proposer) = self.proposers.get_mut(&key) {
            proposer.late.push(command);
        } else {
            let proposer = Proposer {
                ballot: Ballot(0),
                clients: vec![command],
                late: Vec::new(),
                promises: BTreeMap::new(),
                proposed: None,
                attempts: 0,
                retry_at: Tick(0),
                began: Tick(0),
                sync: Duration::ZERO,
            };
            self.proposers.insert(key.clone(), proposer);
            self.prepare(&key, node);
        }
        self.set_timer(node);
        Ok(())
    }

    fn records(&mut self) -> Vec<Record> {
        let all = self.acceptors.iter();
        all.map(|(key, acceptor)| Record { key: key.clone(), acceptor: acceptor.clone() }).collect()
    }

    fn status(&self, _: &Node<Self>) -> Status {
        let chosen = self.chosen.len() as u64;
        Status { role: ROLE.into(), term: 0, leader: None, commit: chosen, applied: chosen, last: chosen }
    }

    fn describe(message: &Message, traced: TraceMessage) -> TraceMessage {
        let (kind, ballot) = match &message.body {
            Body::Prepare { ballot } => ("Prepare", Some(ballot)),
            Body::Promise { ballot, .. } => ("Promise", Some(ballot)),
            Body::Accept { ballot, .. } => ("Accept", Some(ballot)),
            Body::Accepted { ballot } => ("Accepted", Some(ballot)),
            Body::Refused { promised } => ("Refused", Some(promised)),
            Body::Chosen { .. } => ("Chosen", None),
        };
        let index = Some(hash(&message.key));
        TraceMessage { kind: Some(kind.into()), term: ballot.map(|ballot| ballot.0), index, ..traced }
    }
}

/// The value that a client proposes; `None` if it only asks.
fn wish(command: &Command) -> Option<Proposed> {
    let Request::Write { session, number, commands } = &command.request else { return None };
    let [wire::Command::Cas { from: None, to, .. }] = &commands[..] else { return None };
    Some(Proposed { value: to.clone(), by: (*session, *number) })
}

/// The answer to a client once a value is chosen.
fn answer(client: &Command, chosen: &Proposed) -> Answer {
    match wish(client) {
        None => Answer::Done { results: vec![Some(chosen.value.clone())] },
        Some(own) if own.by == chosen.by => Answer::Done { results: vec![None] },
        Some(_) => Answer::Refused { at: 0, saw: Some(chosen.value.clone()) },
    }
}
