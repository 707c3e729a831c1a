//! Clients that append to lists and read them, and their history.
//!
//! Lists make all effects visible: each write adds a unique token, and each answer contains the list up to
//! some token. Some writes append; others compare the list with the one read last and replace it, so that a
//! lost update loses a token. The final list is the order in which writes took effect. Every answer must be a
//! prefix of it, at least as long as all answers that were received before the operation began
//! (linearizability).

use std::collections::BTreeMap;

use elenchus_core::random::{Rng, Seed};
use elenchus_reference::protocol::Peer;
use elenchus_reference::wire::{Answer, Command, Datum, ToClient, ToNode};

use super::MS;

const KEYS: u64 = 3;
/// The time after which a client sends again.
const RESEND_AFTER: u64 = 250 * MS;
/// The time after which it gives up.
const DEADLINE: u64 = 6_000 * MS;

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It returned the list of its key.
    Ok(String),
    /// It certainly had no effect.
    NotDone,
    /// It may have had an effect.
    InDoubt,
}

/// One operation.
#[derive(Clone, Debug)]
pub struct Operation {
    pub key: u64,
    /// What a write appends.
    pub token: Option<String>,
    /// The expected list of a compare-and-set; `None` for an append.
    pub from: Option<String>,
    pub invoked: u64,
    pub ended: u64,
    pub outcome: Outcome,
    /// Whether it is by a client that only reads. These do not count as work in the [`Summary`].
    by_reader: bool,
}

/// The next action of a client.
pub struct NextAction {
    pub send: Option<(Peer, Vec<u8>)>,
    /// The time until the next call of [`Clients::advance`].
    pub again: u64,
}

pub struct Clients {
    clients: Vec<Client>,
    peers: u16,
    rng: Rng,
    pub history: Vec<Operation>,
}

#[derive(Default)]
struct Client {
    /// If it only reads, the node that it stays with.
    reads_from: Option<Peer>,
    session: Option<u64>,
    number: u64,
    id: u64,
    sent: u64,
    pending: Option<Pending>,
    idle_until: u64,
    /// The latest list that it read, by key.
    last_lists: BTreeMap<u64, String>,
}

struct Pending {
    operation: Operation,
    node: Peer,
    /// The numbers of requests whose effect is unknown.
    unanswered: Vec<u64>,
}

impl Clients {
    /// `count` clients that also write, and a reader for each node. The others soon block in writes to a
    /// leader that is cut off, and would never see its stale state.
    pub fn new(count: usize, peers: u16, seed: Seed) -> Clients {
        let readers = (0..peers).map(|node| Client { reads_from: Some(Peer(node)), ..Client::default() });
        let clients = (0..count).map(|_| Client::default()).chain(readers).collect();
        Clients { clients, peers, rng: seed.stream("clients").rng(), history: Vec::new() }
    }

    pub fn count(&self) -> usize {
        self.clients.len()
    }

    /// Does what is due for a client.
    pub fn advance(&mut self, at: usize, now: u64) -> NextAction {
        let client = &mut self.clients[at];
        if client.pending.as_ref().is_some_and(|pending| now >= pending.operation.invoked + DEADLINE) {
            self.finish(at, now, None);
            return NextAction { send: None, again: MS };
        }
        if now < client.idle_until {
            return NextAction { send: None, again: client.idle_until - now };
        }
        if client.pending.is_none() {
            self.begin(at, now);
        } else if now < client.sent + RESEND_AFTER {
            return NextAction { send: None, again: client.sent + RESEND_AFTER - now };
        }
        NextAction { send: self.send(at, now), again: RESEND_AFTER }
    }

    fn begin(&mut self, at: usize, now: u64) {
        let client = &mut self.clients[at];
        let by_reader = client.reads_from.is_some();
        let token = (!by_reader && self.rng.chance(2, 3)).then(|| {
            client.number += 1;
            format!("{at}.{};", client.number)
        });
        let key = self.rng.below(KEYS);
        let node = Peer(self.rng.below(u64::from(self.peers)) as u16);
        let compares = token.is_some() && self.rng.chance(1, 3);
        let from = compares.then(|| client.last_lists.get(&key).cloned().unwrap_or_default());
        let operation = Operation {
            key,
            token,
            from,
            invoked: now,
            ended: u64::MAX,
            outcome: Outcome::InDoubt,
            by_reader,
        };
        client.pending = Some(Pending { operation, node, unanswered: Vec::new() });
    }

    fn send(&mut self, at: usize, now: u64) -> Option<(Peer, Vec<u8>)> {
        let client = &mut self.clients[at];
        let pending = client.pending.as_mut()?;
        client.sent = now;
        client.id += 1;
        let id = client.id;
        let key = format!("k{}", pending.operation.key);
        let get = Command::Get { key: key.clone() };
        let message = match (&pending.operation.token, client.session) {
            (Some(_), None) => ToNode::Register { id },
            (Some(token), Some(session)) => {
                pending.unanswered.push(id);
                let text = |list: &str| Some(Datum::Text(list.to_owned()));
                let change = match &pending.operation.from {
                    None => Command::Append { key, text: token.clone() },
                    Some(from) => {
                        let to = Datum::Text(format!("{from}{token}"));
                        Command::Cas { key, from: if from.is_empty() { None } else { text(from) }, to }
                    }
                };
                let commands = vec![change, get];
                ToNode::Write { id, session, number: client.number, commands }
            }
            (None, _) => {
                pending.unanswered.push(id);
                ToNode::Read { id, commands: vec![get] }
            }
        };
        // Sometimes use another node: deduplication must work across nodes.
        if self.rng.chance(1, 4) {
            pending.node = Peer(self.rng.below(u64::from(self.peers)) as u16);
        }
        Some((client.reads_from.unwrap_or(pending.node), serde_json::to_vec(&message).unwrap()))
    }

    pub fn answered(&mut self, at: usize, bytes: &[u8], now: u64) {
        let ToClient { id, answer } = serde_json::from_slice(bytes).unwrap();
        let client = &mut self.clients[at];
        let pause = self.rng.between(MS, if client.reads_from.is_some() { 100 } else { 30 } * MS);
        let Some(pending) = &mut client.pending else { return };
        let current = pending.unanswered.contains(&id);
        match answer {
            Answer::Session { session } if client.session.is_none() => {
                client.session = Some(session);
                client.sent = 0;
            }
            Answer::Done { results } if current => {
                let list = match results.last().cloned().flatten() {
                    Some(Datum::Text(list)) => list,
                    None => String::new(),
                    Some(other) => panic!("{other:?} is no list"),
                };
                client.last_lists.insert(pending.operation.key, list.clone());
                self.finish(at, now, Some(Outcome::Ok(list)));
                self.clients[at].idle_until = now + pause;
            }
            // Because of the session, no copy of the command can have another result.
            Answer::Refused { saw, .. } if current => {
                if let Some(Datum::Text(list)) = saw {
                    client.last_lists.insert(pending.operation.key, list);
                }
                self.finish(at, now, Some(Outcome::NotDone));
                self.clients[at].idle_until = now + pause;
            }
            Answer::NotDone { .. } => {
                pending.unanswered.retain(|sending| *sending != id);
                if pending.unanswered.is_empty() && self.rng.chance(1, 4) {
                    // Sometimes give up: the answer says that nothing was done.
                    self.finish(at, now, None);
                    return;
                }
                client.idle_until = now + 10 * pause;
                client.sent = 0;
            }
            Answer::InDoubt { .. } if current => {
                client.idle_until = now + 10 * pause;
                client.sent = 0;
            }
            Answer::NoSession if current => self.finish(at, now, None),
            _ => {}
        }
    }

    /// Ends the operation in progress. Without an answer, the outcome follows from the unanswered requests.
    fn finish(&mut self, at: usize, now: u64, outcome: Option<Outcome>) {
        let client = &mut self.clients[at];
        let Some(Pending { mut operation, unanswered, .. }) = client.pending.take() else { return };
        operation.outcome =
            outcome.unwrap_or(if unanswered.is_empty() { Outcome::NotDone } else { Outcome::InDoubt });
        operation.ended = now;
        if operation.outcome == Outcome::InDoubt {
            client.session = None;
        }
        self.history.push(operation);
    }

    /// Ends all operations and checks the history against the final lists.
    pub fn check(&mut self, finals: &BTreeMap<u64, String>) -> Result<Summary, String> {
        for at in 0..self.clients.len() {
            self.finish(at, u64::MAX, None);
        }
        let mut summary = Summary::default();
        for operation in &self.history {
            let list = finals.get(&operation.key).map_or("", String::as_str);
            check_operation(operation, list)?;
            match operation.outcome {
                _ if operation.by_reader => {}
                Outcome::Ok(_) => summary.ok += 1,
                Outcome::NotDone => summary.not_done += 1,
                Outcome::InDoubt => summary.in_doubt += 1,
            }
        }
        (0..KEYS).try_for_each(|key| check_order(&self.history, key))?;
        Ok(summary)
    }
}

/// The number of operations by outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    pub ok: usize,
    pub not_done: usize,
    pub in_doubt: usize,
}

fn check_operation(operation: &Operation, list: &str) -> Result<(), String> {
    if let Outcome::Ok(last_lists) = &operation.outcome
        && !list.starts_with(last_lists.as_str())
    {
        return Err(format!("{operation:?} is no prefix of {list}"));
    }
    let Some(token) = &operation.token else { return Ok(()) };
    let times = list.split_inclusive(';').filter(|other| other == token).count();
    let fits = match &operation.outcome {
        Outcome::Ok(last_lists) => times == 1 && last_lists.ends_with(token.as_str()),
        Outcome::NotDone => times == 0,
        Outcome::InDoubt => times <= 1,
    };
    if fits { Ok(()) } else { Err(format!("{operation:?} took effect {times} times in {list}")) }
}

/// An answer must contain at least as much as every answer that was received before the operation began.
fn check_order(history: &[Operation], key: u64) -> Result<(), String> {
    let reach = |operation: &Operation| match &operation.outcome {
        Outcome::Ok(last_lists) => Some(last_lists.len()),
        _ => None,
    };
    let mut invoked: Vec<_> = history.iter().filter(|o| o.key == key && reach(o).is_some()).collect();
    let mut ended = invoked.clone();
    invoked.sort_by_key(|operation| operation.invoked);
    ended.sort_by_key(|operation| operation.ended);
    let (mut done, mut most) = (ended.into_iter().peekable(), None::<&Operation>);
    for operation in invoked {
        while let Some(earlier) = done.next_if(|earlier| earlier.ended < operation.invoked) {
            if most.is_none_or(|most| reach(most) < reach(earlier)) {
                most = Some(earlier);
            }
        }
        if let Some(most) = most.filter(|most| reach(most) > reach(operation)) {
            return Err(format!("{operation:?} does not see {most:?}"));
        }
        // A write adds its own token, so its answer must be strictly longer.
        if operation.token.is_some() && most.is_some_and(|most| reach(most) == reach(operation)) {
            return Err(format!("{operation:?} sees only what {most:?} saw"));
        }
    }
    Ok(())
}
