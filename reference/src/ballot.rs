//! The numbers of ballots, and the sizes of quorums.

use crate::protocol::Peer;
use serde::{Deserialize, Serialize};

/// The number of a ballot. Each node has numbers of its own: ballot `b` belongs to node `b mod n`, as "Paxos Made
/// Simple" suggests in section 2.5. 0 is no ballot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ballot(pub u64);

impl Ballot {
    /// The lowest ballot of a node above this one.
    pub(crate) fn next_of(self, node: Peer, nodes: usize) -> Ballot {
        let (node, nodes) = (u64::from(node.0), nodes as u64);
        let round = (self.0 + nodes - node) / nodes;
        Ballot(round * nodes + node)
    }
}

/// How many acceptors must answer in each phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorums {
    /// In phase 1, in which a proposer reads what was accepted.
    pub promises: u16,
    /// In phase 2, in which it writes a value.
    pub accepts: u16,
}

impl Quorums {
    /// Majorities.
    pub(crate) fn majorities(nodes: u16) -> Quorums {
        Quorums { promises: nodes / 2 + 1, accepts: nodes / 2 + 1 }
    }

    /// Quorums of these sizes; an error says why they do not protect a value that was chosen.
    pub fn of(promises: u16, accepts: u16, nodes: u16) -> Result<Quorums, String> {
        let is_in_range = (1..=nodes).contains(&promises) && (1..=nodes).contains(&accepts);
        if is_in_range && promises + accepts > nodes {
            return Ok(Quorums { promises, accepts });
        }
        Err(format!(
            "invalid quorums of {promises} and {accepts} for {nodes} nodes: each must be between 1 and \
             {nodes}, and their sum must exceed {nodes} so that they intersect"
        ))
    }

    /// For a mistake: half of the nodes counts as a majority, so that two quorums need not meet.
    pub(crate) fn halves(nodes: u16) -> Quorums {
        Quorums { promises: (nodes / 2).max(1), accepts: nodes - nodes / 2 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ballot_is_higher_and_belongs_to_one_node() {
        for nodes in 1..6 {
            for node in 0..nodes {
                for promised in 0..20 {
                    let next = Ballot(promised).next_of(Peer(node), usize::from(nodes));
                    assert_eq!(next.0 % u64::from(nodes), u64::from(node));
                    assert!(
                        next.0 > promised && next.0 <= promised + u64::from(nodes),
                        "{promised} {next:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn quorums_of_different_phases_intersect() {
        assert_eq!(Quorums::of(4, 2, 5), Ok(Quorums { promises: 4, accepts: 2 }));
        for (promises, accepts) in [(3, 2), (0, 5), (6, 1), (2, 3)] {
            assert!(Quorums::of(promises, accepts, 5).is_err());
        }
    }
}
