//! The five properties of figure 3.2 in Ongaro 2014, checked after every step of every server. Also checked:
//! the commit index never decreases, a leader commits only entries of its own term by counting, and any
//! majorities of successive configurations share a server.

use std::collections::BTreeMap;

use elenchus_reference::protocol::Peer;
use elenchus_reference::raft::Raft;
use elenchus_reference::raft::entry::{Entry, EntryId, Index, Term};
use elenchus_reference::raft::membership::Membership;
use elenchus_reference::replica::RaftReplica;

/// The observations so far.
#[derive(Debug, Default)]
pub struct Invariants {
    leaders: BTreeMap<Term, Peer>,
    /// Each entry that was in any log, and the term of the entry before it.
    entries: BTreeMap<EntryId, (Entry, Option<Term>)>,
    /// Each committed entry, and the term of the first server that knew it to be committed.
    committed: BTreeMap<Index, (Entry, Term)>,
    /// Each committed configuration.
    memberships: BTreeMap<Index, Membership>,
    nodes: BTreeMap<Peer, NodeState>,
    /// The encoded state machine after some entries.
    states: BTreeMap<Index, Vec<u8>>,
    /// The number of installed snapshots.
    pub installed: usize,
}

#[derive(Debug, Default)]
struct NodeState {
    applied: Index,
    base: EntryId,
    last: EntryId,
    commit: Index,
    leader_of: Option<Term>,
}

impl Invariants {
    pub fn leaders(&self) -> usize {
        self.leaders.len()
    }

    pub fn committed(&self) -> usize {
        self.committed.len()
    }

    pub fn states(&self) -> usize {
        self.states.len()
    }

    /// A server was restarted from its disk.
    pub fn restarted(&mut self, node: Peer) {
        self.nodes.remove(&node);
    }

    pub fn check(&mut self, node: Peer, replica: &RaftReplica) {
        let raft = replica.raft();
        let state = self.nodes.entry(node).or_default();
        let applied = replica.applied();
        if state.applied < applied && applied.0.is_multiple_of(16) {
            let encoded = replica.kv().encode();
            let known = self.states.entry(applied).or_insert_with(|| encoded.clone());
            assert!(*known == encoded, "State Machine Safety: {node:?} differs after entry {applied}");
        }
        self.installed +=
            usize::from(state.last.index > Index(0) && state.last.index < raft.log().base().index);
        // A snapshot can replace the beginning of a log, and leave its end as it was.
        let (base, last) = (raft.log().base(), raft.log().last());
        if (state.base, state.last) != (base, last) {
            check_log_matching(&mut self.entries, raft);
        }
        assert!(state.commit <= raft.commit(), "Commit Monotonic: {node:?} from {}", state.commit);
        if state.commit < raft.commit() {
            check_state_machine_safety(&mut self.committed, state.commit, raft);
            check_succession(&mut self.memberships, &self.committed, state.commit, raft);
        }
        let leader_of = raft.is_leader().then(|| raft.term());
        if let Some(term) = leader_of {
            let leader = *self.leaders.entry(term).or_insert(node);
            assert_eq!(leader, node, "Election Safety: two leaders in term {term}");
            if state.leader_of == leader_of {
                let kept = raft.log().term_at(state.last.index);
                assert_eq!(kept, Some(state.last.term), "Leader Append-Only: {node:?} in term {term}");
                if state.commit < raft.commit() {
                    let of = raft.log().term_at(raft.commit());
                    assert_eq!(
                        of, leader_of,
                        "Own Term: {node:?} commits by counting what it did not propose"
                    );
                }
            } else {
                check_leader_completeness(&self.committed, raft);
            }
        }
        *state = NodeState { applied, base, last, commit: raft.commit(), leader_of };
    }
}

/// Log Matching: two logs with the same entry are equal up to it. Checked by induction: the same index and
/// term mean the same entry, after an entry of the same term.
fn check_log_matching(entries: &mut BTreeMap<EntryId, (Entry, Option<Term>)>, raft: &Raft) {
    let log = raft.log();
    for index in log.base().index.0 + 1..=log.last_index().0 {
        let entry = log.get(Index(index)).expect("it is in the log");
        let before = log.term_at(Index(index - 1));
        let id = EntryId { term: entry.term, index: Index(index) };
        let known = entries.entry(id).or_insert_with(|| (entry.clone(), before));
        assert_eq!((&known.0, known.1), (entry, before), "Log Matching: {id:?}");
    }
}

/// State Machine Safety: no two servers apply different entries at an index.
fn check_state_machine_safety(committed: &mut BTreeMap<Index, (Entry, Term)>, from: Index, raft: &Raft) {
    for index in from.0 + 1..=raft.commit().0 {
        // Entries in a snapshot are compared through the state machine.
        let Some(entry) = raft.log().get(Index(index)) else { continue };
        let known = committed.entry(Index(index)).or_insert_with(|| (entry.clone(), raft.term()));
        assert_eq!(&known.0, entry, "State Machine Safety: entry {index}");
    }
}

/// Each committed configuration differs in one voter from the one before it (section 4.1), or is joint with
/// it (section 4.3). If a snapshot covers entries in between, there may have been other configurations, and
/// nothing is checked.
fn check_succession(
    memberships: &mut BTreeMap<Index, Membership>,
    committed: &BTreeMap<Index, (Entry, Term)>,
    from: Index,
    raft: &Raft,
) {
    for index in (from.0 + 1..=raft.commit().0).map(Index) {
        let entry = raft.log().get(index);
        let Some(next) = entry.and_then(|entry| Membership::decode(&entry.data)) else { continue };
        let before = memberships.range(..index).next_back();
        let (known, before) = before
            .map(|(index, before)| (*index, before.clone()))
            .unwrap_or_else(|| (Index(0), Membership::initial(raft.config().peers)));
        let between = committed.range(known.next()..index).count() as u64;
        let fits = match (before.is_joint(), next.is_joint()) {
            _ if known.0 + between + 1 < index.0 => true,
            (false, false) => before.voters.symmetric_difference(&next.voters).count() <= 1,
            (false, true) => next.outgoing == before.voters,
            (true, false) => next == before.leave_joint(),
            (true, true) => false,
        };
        assert!(fits, "Succession: {next:?} of entry {index} cannot follow {before:?}");
        memberships.insert(index, next);
    }
}

/// Leader Completeness: a new leader has all entries that were committed in earlier terms.
fn check_leader_completeness(committed: &BTreeMap<Index, (Entry, Term)>, raft: &Raft) {
    let log = raft.log();
    for (index, (entry, term)) in committed.range(log.base().index.next()..) {
        if *term < raft.term() {
            let term = raft.term();
            assert_eq!(log.get(*index), Some(entry), "Leader Completeness: entry {index} in term {term}");
        }
    }
}
