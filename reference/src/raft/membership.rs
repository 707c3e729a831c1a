//! The membership of a cluster: the configuration in force, and the earlier ones in a server's log (chapter
//! 4).
//!
//! A configuration is a log entry and in force as soon as it is in the log, committed or not (section 4.1).
//! When the entry is removed, the previous configuration is in force again. The core does not interpret other
//! entries; the first byte tells configurations from requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::codec::{Reader, Write};
use crate::protocol::Peer;
use crate::raft::entry::{Entry, Index};

/// The first byte of an entry that is a configuration.
const TAG: u8 = 0xc0;
/// The version of the encoding.
const VERSION: u8 = 1;

/// One configuration.
///
/// Invariant: `voters` is not empty. Unless the configuration is joint, no voter is a learner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Membership {
    /// The servers that vote and whose logs count for commitment.
    pub voters: BTreeSet<Peer>,
    /// The voters of the old configuration, if this one is joint: majorities of both are then needed (section
    /// 4.3). Otherwise empty.
    pub outgoing: BTreeSet<Peer>,
    /// The servers that receive the log and have no vote (section 4.2.1).
    pub learners: BTreeSet<Peer>,
}

impl Membership {
    /// The initial configuration, in which all `peers` nodes are voters.
    pub fn initial(peers: u16) -> Membership {
        Membership::new((0..peers).map(Peer), [])
    }

    /// A configuration that is not joint.
    pub fn new(
        voters: impl IntoIterator<Item = Peer>,
        learners: impl IntoIterator<Item = Peer>,
    ) -> Membership {
        let (voters, learners) = (voters.into_iter().collect(), learners.into_iter().collect());
        Membership { voters, outgoing: BTreeSet::new(), learners }
    }

    /// Whether two majorities are needed.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `peer` has a vote.
    pub(crate) fn is_voter(&self, peer: Peer) -> bool {
        self.voters.contains(&peer) || self.outgoing.contains(&peer)
    }

    /// Whether `peer` receives the log.
    pub fn contains(&self, peer: Peer) -> bool {
        self.is_voter(peer) || self.learners.contains(&peer)
    }

    /// All voters, in order.
    pub(crate) fn all_voters(&self) -> BTreeSet<Peer> {
        self.voters.union(&self.outgoing).copied().collect()
    }

    /// All servers that receive the log, in order.
    pub fn members(&self) -> BTreeSet<Peer> {
        self.all_voters().union(&self.learners).copied().collect()
    }

    /// The largest value that a majority has reached. For a joint configuration both majorities must have
    /// reached it.
    pub(crate) fn quorum_value<T: Ord + Copy>(&self, reached: impl Fn(Peer) -> T) -> T {
        self.value_at(|voters| voters / 2 + 1, reached)
    }

    /// The largest value that half of the voters have reached, which is not a majority if their number is
    /// even. For a bug.
    pub(super) fn half_value<T: Ord + Copy>(&self, reached: impl Fn(Peer) -> T) -> T {
        self.value_at(|voters| (voters / 2).max(1), reached)
    }

    fn value_at<T: Ord + Copy>(&self, needed: impl Fn(usize) -> usize, reached: impl Fn(Peer) -> T) -> T {
        let by = |set: &BTreeSet<Peer>| {
            let mut all = set.iter().map(|peer| reached(*peer));
            let first = all.next().expect("there is a voter");
            // This runs for each acknowledgement, and the usual cluster needs no allocation.
            let (mut few, mut many) = ([first; 8], Vec::new());
            let values = if set.len() <= few.len() {
                &mut few[..set.len()]
            } else {
                many.resize(set.len(), first);
                &mut many[..]
            };
            values[1..].iter_mut().zip(all).for_each(|(place, value)| *place = value);
            let is_reached =
                |value: &&T| values.iter().filter(|other| other >= value).count() >= needed(set.len());
            *values.iter().filter(is_reached).max().expect("all voters have reached the least value")
        };
        let of_voters = by(&self.voters);
        if self.is_joint() { of_voters.min(by(&self.outgoing)) } else { of_voters }
    }

    /// Whether the servers for which `yes` is true are a majority.
    pub fn is_quorum(&self, yes: impl Fn(Peer) -> bool) -> bool {
        let has_majority =
            |set: &BTreeSet<Peer>| set.iter().filter(|peer| yes(**peer)).count() > set.len() / 2;
        has_majority(&self.voters) && (!self.is_joint() || has_majority(&self.outgoing))
    }

    /// The joint configuration between this one and `next`.
    #[must_use]
    pub(crate) fn joint_with(&self, next: &Membership) -> Membership {
        Membership { outgoing: self.voters.clone(), ..next.clone() }
    }

    /// The new configuration after a joint one.
    #[must_use]
    pub fn leave_joint(&self) -> Membership {
        Membership { outgoing: BTreeSet::new(), ..self.clone() }
    }

    /// Encodes the configuration as the data of an entry.
    pub fn encode(&self) -> Arc<[u8]> {
        let mut bytes = vec![TAG, VERSION];
        for set in [&self.voters, &self.outgoing, &self.learners] {
            bytes.u16(set.len() as u16);
            set.iter().for_each(|peer| bytes.u16(peer.0));
        }
        bytes.into()
    }

    /// Decodes the data of an entry; `None` if it is not a configuration.
    pub fn decode(data: &[u8]) -> Option<Membership> {
        let rest = data.strip_prefix(&[TAG, VERSION])?;
        let mut reader = Reader::new(rest);
        let mut set = || {
            let count = reader.u16()?;
            let peers = reader.many(u32::from(count), |reader| reader.u16().map(Peer))?;
            Some(peers.into_iter().collect::<BTreeSet<_>>())
        };
        let membership = Membership { voters: set()?, outgoing: set()?, learners: set()? };
        reader.end()?;
        (!membership.voters.is_empty()).then_some(membership)
    }
}

/// The configurations in a server's log, by the index of their entries.
///
/// Invariant: it is never empty. The first one was in force at the latest snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct MembershipHistory(BTreeMap<Index, Arc<Membership>>);

impl MembershipHistory {
    /// `first` is in force from `index` on; its entry is at `index` or before.
    pub fn new(index: Index, first: Arc<Membership>) -> MembershipHistory {
        MembershipHistory(BTreeMap::from([(index, first)]))
    }

    /// The configuration in force, and the index of its entry.
    pub fn current(&self) -> (Index, &Arc<Membership>) {
        let (index, membership) = self.0.last_key_value().expect("there is always one");
        (*index, membership)
    }

    /// The configuration that would be in force without the current one, if it is known.
    pub fn previous(&self) -> Option<&Membership> {
        self.0.values().nth_back(1).map(|membership| &**membership)
    }

    /// The configuration in force at `index`.
    pub fn at(&self, index: Index) -> Option<&Arc<Membership>> {
        self.0.range(..=index).next_back().map(|(_, membership)| membership)
    }

    /// Records an entry that was added to the log. Returns true if it is a configuration.
    pub fn record(&mut self, index: Index, entry: &Entry) -> bool {
        let Some(membership) = Membership::decode(&entry.data) else { return false };
        self.0.insert(index, membership.into());
        true
    }

    /// Removes the configurations from `index` on, after the log was truncated there. Returns true if there
    /// were any. The first one stays, because a snapshot covers it.
    pub fn truncate(&mut self, index: Index) -> bool {
        let first = *self.0.keys().next().expect("there is always one");
        !self.0.split_off(&index.max(first.next())).is_empty()
    }

    /// Drops configurations that are no longer needed once a snapshot covers the log up to `index`.
    pub fn compact(&mut self, index: Index) {
        while self.0.keys().nth(1).is_some_and(|second| *second <= index) {
            self.0.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::entry::Term;
    use elenchus_core::random::Seed;

    fn peers(numbers: &[u16]) -> BTreeSet<Peer> {
        numbers.iter().copied().map(Peer).collect()
    }

    fn joint(voters: &[u16], outgoing: &[u16], learners: &[u16]) -> Membership {
        Membership { voters: peers(voters), outgoing: peers(outgoing), learners: peers(learners) }
    }

    #[test]
    fn a_majority_is_more_than_half_of_an_odd_or_even_number() {
        for (voters, least) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4)] {
            let membership = Membership::initial(voters);
            for yes in 0..=voters {
                assert_eq!(membership.is_quorum(|peer| peer.0 < yes), yes >= least, "{yes} of {voters}");
            }
        }
    }

    #[test]
    fn section_4_3_a_joint_configuration_needs_both_majorities_and_learners_do_not_count() {
        let membership = joint(&[2, 3, 4], &[0, 1, 2], &[5, 6]);
        for (yes, quorum) in [
            (&[0, 1, 2][..], false),
            (&[2, 3, 4], false),
            (&[1, 2, 3], true),
            (&[0, 1, 3, 4], true),
            (&[2, 5, 6], false),
        ] {
            let yes = peers(yes);
            assert_eq!(membership.is_quorum(|peer| yes.contains(&peer)), quorum, "{yes:?}");
        }
        assert_eq!(membership.members(), peers(&[0, 1, 2, 3, 4, 5, 6]));
        assert_eq!(membership.quorum_value(|peer| 10 - peer.0), 7);
    }

    #[test]
    fn a_configuration_is_decoded_as_it_was_encoded_and_other_data_is_not() {
        for membership in [Membership::initial(5), joint(&[1, 9], &[0, 1, 2], &[3])] {
            let bytes = membership.encode();
            assert_eq!(Membership::decode(&bytes), Some(membership));
            for length in 0..bytes.len() {
                assert_eq!(Membership::decode(&bytes[..length]), None);
            }
            let mut rng = Seed(3).rng();
            for _ in 0..2_000 {
                let mut damaged = bytes.to_vec();
                damaged[rng.below(bytes.len() as u64) as usize] = rng.next_u64() as u8;
                if let Some(read) = Membership::decode(&damaged) {
                    assert!(!read.voters.is_empty());
                }
            }
        }
        assert_eq!(Membership::decode(&joint(&[], &[1], &[]).encode()), None, "there must be a voter");
    }

    #[test]
    fn the_latest_configuration_in_the_log_is_in_force() {
        let entry = |membership: &Membership| Entry { term: Term(1), data: membership.encode() };
        let (first, second, third) =
            (Membership::initial(3), Membership::initial(2), joint(&[0], &[0, 1], &[]));
        let mut known = MembershipHistory::new(Index(0), first.clone().into());
        assert!(!known.record(Index(1), &Entry { term: Term(1), data: [].into() }));
        assert!(known.record(Index(4), &entry(&second)));
        assert!(known.record(Index(9), &entry(&third)));
        assert_eq!(known.current(), (Index(9), &third.clone().into()));
        assert_eq!(known.previous(), Some(&second));
        assert_eq!(known.at(Index(8)), Some(&second.clone().into()));
        assert_eq!(known.at(Index(3)), Some(&first.into()));
        let mut cut = known.clone();
        assert!(!cut.truncate(Index(10)));
        assert!(cut.truncate(Index(9)));
        assert_eq!(cut.current(), (Index(4), &second.clone().into()));
        known.compact(Index(5));
        assert_eq!((known.at(Index(3)), known.at(Index(5))), (None, Some(&second.into())));
        known.compact(Index(50));
        assert_eq!((known.current().0, known.previous()), (Index(9), None));
    }
}
