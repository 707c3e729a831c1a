//! A model check of the consensus core: every interleaving of three servers, up to a bound.
//!
//! A state consists of three cores and the messages in transit. The possible events of a state are: an
//! election timeout of any server, the arrival of any message in any order (a lost message never arrives), a
//! proposal to any leader, the removal of any voter by any leader, and a restart of any server, which keeps
//! [`Raft::hard_state`] and the log. All changes are durable at once. Slow disks, duplicated messages,
//! heartbeats, pre-votes and snapshots are covered by the random schedules. The bounds limit terms,
//! proposals, restarts, changes and, for the larger explorations, the number of events.
//!
//! States are stored as hashes of 64 bits (hash compaction: among ten million states, the probability that
//! one is missed is below 1 in 100,000). The servers are symmetric, so only server 0 may act first.

use std::collections::hash_map::{DefaultHasher, Entry as Slot};
use std::collections::{BTreeSet, HashMap};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use elenchus_reference::bug::{Bug, Bugs};
use elenchus_reference::protocol::Peer;
use elenchus_reference::raft::entry::{Entry, EntryId, Index, Term};
use elenchus_reference::raft::membership_change::MembershipChange;
use elenchus_reference::raft::message::{Body, Message};
use elenchus_reference::raft::{Config, Effects, Raft};

const SERVERS: u16 = 3;

/// The bounds of an exploration.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    /// The highest term that an election timeout may lead to.
    term: u64,
    /// The total number of proposals.
    proposals: u8,
    /// The total number of restarts.
    restarts: u8,
    /// The total number of requested changes of the membership.
    changes: u8,
    /// The most events in a run.
    depth: usize,
}

/// A server and the hash of its state.
#[derive(Clone)]
struct Server {
    raft: Arc<Raft>,
    hash: u64,
}

/// A message in transit: sender, receiver, contents.
type InTransit = (Peer, Peer, Arc<Message>);

#[derive(Clone)]
struct State {
    servers: Vec<Server>,
    messages: Vec<InTransit>,
    proposals: u8,
    restarts: u8,
    changes: u8,
    history: Arc<History>,
}

/// The history of the run that led to a state.
#[derive(Clone, Default, Hash)]
struct History {
    /// The leaders, with their terms.
    leaders: Vec<(Term, Peer)>,
    /// The committed entries, each with the term of the first server that knew it to be committed.
    committed: Vec<(Entry, Term)>,
}

/// An event.
#[derive(Clone, Debug)]
enum Event {
    Timeout(Peer),
    Restart(Peer),
    Propose(Peer),
    /// A leader is asked to remove a voter.
    Remove(Peer, Peer),
    Arrive(Peer, Peer, Arc<Message>),
}

/// The result of an exploration.
#[derive(Debug, Default)]
struct Report {
    states: usize,
    depth: usize,
    /// Whether all states were reached without the bound on events.
    complete: bool,
    /// The most committed entries and the most leaders in one run.
    committed: usize,
    leaders: usize,
    /// The first violation, and the events that lead to it.
    violation: Option<(String, Vec<Event>)>,
}

fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl State {
    fn new(bugs: Bugs) -> State {
        State::with_servers(SERVERS, bugs)
    }

    fn with_servers(servers: u16, bugs: Bugs) -> State {
        let server = |me| {
            let config = Config { pre_vote: false, bugs, ..Config::new(Peer(me), servers) };
            Server::new(Raft::new(config, Default::default(), None, Vec::new()))
        };
        let servers = (0..servers).map(server).collect();
        State {
            servers,
            messages: Vec::new(),
            proposals: 0,
            restarts: 0,
            changes: 0,
            history: Arc::default(),
        }
    }

    /// The state after `event`, which must not violate a property, and after the delivery of all messages to
    /// `receivers`, including answers between them. Other messages stay in transit.
    fn after_delivery(self, event: &Event, receivers: &[u16]) -> State {
        let mut state = self.after(event).unwrap();
        for (from, to, message) in state.messages.clone() {
            if receivers.contains(&to.0) && state.messages.contains(&(from, to, message.clone())) {
                state = state.after(&Event::Arrive(from, to, message)).unwrap();
            }
        }
        state
    }

    fn peers(&self) -> impl Iterator<Item = Peer> + use<> {
        (0..self.servers.len() as u16).map(Peer)
    }

    fn fingerprint(&self) -> u64 {
        let mut messages: Vec<u64> = self.messages.iter().map(hash_of).collect();
        messages.sort_unstable();
        let servers: Vec<u64> = self.servers.iter().map(|server| server.hash).collect();
        hash_of(&(servers, messages, self.proposals, self.restarts, self.changes, &self.history))
    }

    fn raft(&self, peer: Peer) -> &Raft {
        &self.servers[usize::from(peer.0)].raft
    }

    fn events(&self, bounds: &Bounds, depth: usize) -> Vec<Event> {
        let mut events = Vec::new();
        for peer in self.peers() {
            let raft = self.raft(peer);
            if !raft.is_leader() && raft.term().0 < bounds.term && (depth > 0 || peer == Peer(0)) {
                events.push(Event::Timeout(peer));
            }
            if raft.is_leader() && self.proposals < bounds.proposals {
                events.push(Event::Propose(peer));
            }
            if raft.is_leader() && self.changes < bounds.changes {
                let voters = &raft.membership().1.voters;
                events.extend(voters.iter().map(|voter| Event::Remove(peer, *voter)));
            }
            if self.restarts < bounds.restarts && depth > 0 {
                events.push(Event::Restart(peer));
            }
        }
        let mut seen = Vec::new();
        for (from, to, message) in &self.messages {
            let in_transit = (*from, *to, message);
            if !seen.contains(&in_transit) {
                seen.push(in_transit);
                events.push(Event::Arrive(*from, *to, message.clone()));
            }
        }
        events
    }

    /// The state after `event`, or the property that it violates.
    fn after(&self, event: &Event) -> Result<State, String> {
        let mut next = self.clone();
        let at = match event {
            Event::Timeout(peer) | Event::Restart(peer) | Event::Propose(peer) | Event::Remove(peer, _) => {
                *peer
            }
            Event::Arrive(_, to, _) => *to,
        };
        let before = self.raft(at);
        let mut raft = before.clone();
        let mut fx = Effects::default();
        match event {
            Event::Timeout(_) => raft.election_timeout(&mut fx),
            Event::Propose(_) => {
                next.proposals += 1;
                raft.propose(vec![next.proposals].into(), &mut fx);
            }
            Event::Remove(_, voter) => {
                next.changes += 1;
                let mut change = MembershipChange {
                    voters: raft.membership().1.voters.clone(),
                    learners: BTreeSet::new(),
                    joint: false,
                };
                change.voters.remove(voter);
                // A refused change has no effect.
                let _ = raft.change_membership(&change, &mut fx);
            }
            Event::Restart(_) => {
                next.restarts += 1;
                let entries = raft.log().entries_from(Index(1)).cloned().collect();
                raft = Raft::new(raft.config().clone(), raft.hard_state(), None, entries);
            }
            Event::Arrive(from, to, message) => {
                let in_transit = (*from, *to, message.clone());
                let place = self.messages.iter().position(|other| *other == in_transit);
                next.messages.swap_remove(place.expect("it is in transit"));
                raft.receive(*from, (**message).clone(), &mut fx);
            }
        }
        raft.vote_persisted(raft.term(), &mut fx);
        raft.log_persisted(raft.log().last_index(), &mut fx);
        if let Some(why) = fx.contradiction {
            return Err(format!("State Machine Safety: {why}"));
        }
        next.messages.extend(fx.messages.into_iter().map(|(to, message)| (at, to, Arc::new(message))));
        let restarted = matches!(event, Event::Restart(_));
        next.history = check(&self.history, at, (!restarted).then_some(before), &raft, self)?;
        next.servers[usize::from(at.0)] = Server::new(raft);
        next.drop_irrelevant();
        Ok(next)
    }

    /// Drops messages that can no longer have an effect, so that states which differ only in them are equal.
    fn drop_irrelevant(&mut self) {
        let servers = &self.servers;
        self.messages.retain(|(_, to, message)| {
            let raft = &servers[usize::from(to.0)].raft;
            let role = raft.status().role;
            let current = message.term == raft.term();
            match message.body {
                _ if message.term > raft.term() => true,
                Body::RequestVoteResponse { granted } => granted && current && role == "candidate",
                Body::Appended { .. } | Body::AppendRejected { .. } => current && role == "leader",
                Body::HeartbeatResponse { .. } => false,
                _ => true,
            }
        });
    }
}

impl Server {
    fn new(raft: Raft) -> Server {
        Server { hash: hash_of(&raft), raft: Arc::new(raft) }
    }
}

/// Checks the five properties of figure 3.2 for a step of server `at` from `before` to `raft`.
fn check(
    history: &Arc<History>,
    at: Peer,
    before: Option<&Raft>,
    raft: &Raft,
    state: &State,
) -> Result<Arc<History>, String> {
    for peer in state.peers().filter(|peer| *peer != at) {
        log_matching(raft, state.raft(peer))?;
    }
    let mut history = history.clone();
    if raft.is_leader() {
        let term = raft.term();
        match before.filter(|before| before.is_leader() && before.term() == term) {
            Some(before) => append_only(before, raft)?,
            None => {
                if let Some((_, other)) = history.leaders.iter().find(|(with_leader, _)| *with_leader == term)
                {
                    return Err(format!("Election Safety: {other:?} and {at:?} are leaders of term {term}"));
                }
                leader_completeness(&history, raft)?;
                Arc::make_mut(&mut history).leaders.push((term, at));
            }
        }
    }
    for index in 1..=raft.commit().0 {
        let entry = raft.log().get(Index(index)).ok_or("a server has committed what it does not have")?;
        match history.committed.get(index as usize - 1) {
            Some((known, _)) if known == entry => {}
            Some(_) => return Err(format!("State Machine Safety: two entries {index}")),
            None => Arc::make_mut(&mut history).committed.push((entry.clone(), raft.term())),
        }
    }
    Ok(history)
}

fn log_matching(a: &Raft, b: &Raft) -> Result<(), String> {
    let shared = a.log().last_index().min(b.log().last_index()).0;
    let same = |index: &u64| a.log().term_at(Index(*index)) == b.log().term_at(Index(*index));
    let Some(last) = (1..=shared).rev().find(same) else { return Ok(()) };
    match (1..=last).find(|index| a.log().get(Index(*index)) != b.log().get(Index(*index))) {
        Some(index) => Err(format!("Log Matching: logs agree at {last} but not at {index}")),
        None => Ok(()),
    }
}

fn append_only(before: &Raft, after: &Raft) -> Result<(), String> {
    let EntryId { term, index } = before.log().last();
    let kept = after.log().term_at(index) == Some(term);
    if kept { Ok(()) } else { Err(format!("Leader Append-Only: entry {index} is gone")) }
}

fn leader_completeness(history: &History, raft: &Raft) -> Result<(), String> {
    for (index, (entry, known)) in (1..).zip(&history.committed) {
        if *known < raft.term() && raft.log().get(Index(index)) != Some(entry) {
            let term = raft.term();
            return Err(format!("Leader Completeness: the leader of term {term} lacks entry {index}"));
        }
    }
    Ok(())
}

/// Explores all states within the bounds breadth-first, up to the first violation.
fn explore(start: State, bounds: Bounds) -> Report {
    let mut predecessors: HashMap<u64, (u64, Option<Event>)> = HashMap::new();
    predecessors.insert(start.fingerprint(), (0, None));
    let mut layer = vec![(start.fingerprint(), start)];
    let mut report = Report { complete: true, ..Report::default() };
    while !layer.is_empty() {
        let mut next = Vec::new();
        for (fingerprint, state) in layer {
            report.committed = report.committed.max(state.history.committed.len());
            report.leaders = report.leaders.max(state.history.leaders.len());
            if report.depth == bounds.depth {
                report.complete = false;
                continue;
            }
            for event in state.events(&bounds, report.depth) {
                match state.after(&event) {
                    Ok(after) => {
                        let reached = after.fingerprint();
                        if let Slot::Vacant(slot) = predecessors.entry(reached) {
                            slot.insert((fingerprint, Some(event)));
                            next.push((reached, after));
                        }
                    }
                    Err(why) => {
                        let mut events = path(&predecessors, fingerprint);
                        events.push(event);
                        report.states = predecessors.len();
                        report.violation = Some((why, events));
                        return report;
                    }
                }
            }
        }
        layer = next;
        report.depth += usize::from(!layer.is_empty() && report.depth < bounds.depth);
    }
    report.states = predecessors.len();
    report
}

fn path(predecessors: &HashMap<u64, (u64, Option<Event>)>, mut at: u64) -> Vec<Event> {
    let mut events = Vec::new();
    while let Some((parent, Some(event))) = predecessors.get(&at) {
        events.push(event.clone());
        at = *parent;
    }
    events.reverse();
    events
}

/// Explores without a violation. `ELENCHUS_MODEL_DEEPER=2` allows two events more than a regular test has
/// time for.
#[track_caller]
fn assert_safe(name: &str, bounds: Bounds) -> Report {
    assert_safe_from(State::new(Bugs::NONE), name, bounds)
}

#[track_caller]
fn assert_safe_from(start: State, name: &str, mut bounds: Bounds) -> Report {
    let deeper = std::env::var("ELENCHUS_MODEL_DEEPER").ok().and_then(|steps| steps.parse().ok());
    bounds.depth += deeper.unwrap_or(0);
    let report = explore(start, bounds);
    println!(
        "{name}: {} states to depth {}{}, up to {} leaders and {} committed entries in a run",
        report.states,
        report.depth,
        if report.complete { " (all there are)" } else { "" },
        report.leaders,
        report.committed
    );
    if let Some((why, events)) = &report.violation {
        panic!("{why}\n{events:#?}");
    }
    report
}

/// Checks that the bug violates `property`, and that the correct core violates nothing within the same
/// bounds.
fn assert_violated(bug: Bug, bounds: Bounds, property: &str) {
    assert_violated_from(State::new, bug, bounds, property);
}

/// Like [`assert_violated`], from another initial state.
fn assert_violated_from(start: impl Fn(Bugs) -> State, bug: Bug, bounds: Bounds, property: &str) {
    let report = explore(start(Bugs::NONE.with(bug)), bounds);
    let (why, events) = report.violation.expect("the bug causes a violation");
    println!("{bug}: {why}, after {} states, in {} steps:", report.states, events.len());
    events.iter().for_each(|event| println!("  {event:?}"));
    assert!(why.starts_with(property), "{why}");
    let bounds = Bounds { depth: events.len(), ..bounds };
    assert!(explore(start(Bugs::NONE), bounds).violation.is_none());
}

#[test]
fn forget_vote_violates_election_safety() {
    let bounds = Bounds { term: 1, proposals: 0, restarts: 1, changes: 0, depth: 12 };
    assert_violated(Bug::ForgetVote, bounds, "Election Safety");
}

#[test]
fn vote_twice_violates_election_safety() {
    let bounds = Bounds { term: 1, proposals: 0, restarts: 0, changes: 0, depth: 12 };
    assert_violated(Bug::VoteTwice, bounds, "Election Safety");
}

#[test]
fn vote_ignores_log_violates_leader_completeness() {
    let bounds = Bounds { term: 2, proposals: 0, restarts: 0, changes: 0, depth: 12 };
    assert_violated(Bug::VoteIgnoresLog, bounds, "Leader Completeness");
}

#[test]
fn forget_term_violates_election_safety() {
    let bounds = Bounds { term: 1, proposals: 0, restarts: 1, changes: 0, depth: 12 };
    assert_violated(Bug::ForgetTerm, bounds, "Election Safety");
}

#[test]
fn commit_minority_violates_leader_completeness() {
    let bounds = Bounds { term: 2, proposals: 0, restarts: 0, changes: 0, depth: 12 };
    assert_violated(Bug::CommitMinority, bounds, "Leader Completeness");
}

#[test]
#[ignore = "long: over 100,000 states"]
fn one_term_with_restarts_and_proposals_is_safe() {
    let report =
        assert_safe("one term", Bounds { term: 1, proposals: 2, restarts: 1, changes: 0, depth: 40 });
    assert!(report.complete && report.committed == 3 && report.states > 100_000);
}

#[test]
#[ignore = "long: over 100,000 states"]
fn two_terms_are_safe() {
    let report =
        assert_safe("two terms", Bounds { term: 2, proposals: 1, restarts: 1, changes: 0, depth: 12 });
    assert!(report.leaders == 2 && report.committed == 3 && report.states > 300_000);
}

#[test]
#[ignore = "long: over 100,000 states"]
fn three_terms_are_safe() {
    let report =
        assert_safe("three terms", Bounds { term: 3, proposals: 0, restarts: 0, changes: 0, depth: 11 });
    assert!(report.leaders == 3 && report.committed >= 1 && report.states > 300_000);
}

/// Server 0 is the leader of term 1, and server 1 has received its entries.
fn with_leader(bugs: Bugs) -> State {
    let state = State::new(bugs).after_delivery(&Event::Timeout(Peer(0)), &[1]);
    let (from, to, vote) =
        state.messages.iter().find(|(from, to, _)| (from.0, to.0) == (1, 0)).cloned().unwrap();
    state.after_delivery(&Event::Arrive(from, to, vote), &[1])
}

#[test]
fn changes_of_the_membership_are_safe() {
    let bounds = Bounds { term: 2, proposals: 0, restarts: 1, changes: 2, depth: crate::sample::size(8, 9) };
    let report = assert_safe_from(with_leader(Bugs::NONE), "changes", bounds);
    assert!(report.leaders == 2 && report.committed >= 3, "{report:?}");
}

#[test]
fn membership_two_at_once_violates_leader_completeness() {
    let bounds = Bounds { term: 2, proposals: 0, restarts: 0, changes: 2, depth: 8 };
    assert_violated_from(with_leader, Bug::MembershipTwoAtOnce, bounds, "Leader Completeness");
}

/// Server 0 is the leader of term 1; its entries have not reached any server, and it was asked to remove
/// server 3. Server 2 is the leader of term 2 by the votes of servers 1 and 3.
fn two_leaders(bugs: Bugs) -> State {
    let elected = |mut state: State, leader: u16, voters: &[u16], receivers: &[u16]| {
        state = state.after_delivery(&Event::Timeout(Peer(leader)), receivers);
        for voter in voters {
            let vote =
                state.messages.iter().find(|(from, to, _)| (from.0, to.0) == (*voter, leader)).cloned();
            let (from, to, vote) = vote.unwrap();
            state = state.after(&Event::Arrive(from, to, vote)).unwrap();
        }
        state.messages.retain(|(from, _, message)| {
            from.0 == leader && matches!(message.body, Body::AppendEntries { .. })
        });
        state
    };
    let mut state = elected(State::with_servers(4, bugs), 0, &[1, 2], &[1, 2]);
    state.messages.clear();
    state = state.after(&Event::Remove(Peer(0), Peer(3))).unwrap();
    elected(state, 2, &[1, 3], &[0, 1, 3])
}

#[test]
fn membership_before_commit_violates_leader_completeness() {
    let bounds = Bounds { term: 3, proposals: 0, restarts: 0, changes: 2, depth: 8 };
    assert_violated_from(two_leaders, Bug::MembershipBeforeCommit, bounds, "Leader Completeness");
}
