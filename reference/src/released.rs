//! Items of earlier releases that have successors. They stay under their old paths, so that programs that
//! use them still compile.
#![allow(deprecated)]

pub(crate) mod zab {
    use crate::zab::{Flaw, Zab};

    /// A mistake that can be switched on.
    #[deprecated(note = "name the bug in `NodeSettings::bugs`, and create the replica with `PROTOCOL.make`")]
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Mistake {
        /// A follower acknowledges the leader's history without storing it.
        AckUnstoredHistory,
        /// A new leader does not ask for the epochs and histories of a quorum.
        SkipDiscovery,
    }

    impl Zab {
        /// A node before its first start.
        pub fn new(mistake: Option<Mistake>) -> Zab {
            Zab::with_flaw(mistake.map(|mistake| match mistake {
                Mistake::AckUnstoredHistory => Flaw::AckUnstoredHistory,
                Mistake::SkipDiscovery => Flaw::SkipDiscovery,
            }))
        }
    }
}

pub(crate) mod multi_paxos {
    use crate::ballot::Quorums;
    use crate::multi_paxos::{Flaw, MultiPaxos};

    /// A mistake that can be switched on.
    #[deprecated(note = "name the bug in `NodeSettings::bugs`, and create the replica with `PROTOCOL.make`")]
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Mistake {
        /// Quorums of the two phases are disjoint: `q1 + q2 = n`.
        DisjointQuorums,
        /// A new leader leaves gaps as they are.
        LeaveGaps,
    }

    impl MultiPaxos {
        /// A node before its first start.
        pub fn new(quorums: Quorums, mistake: Option<Mistake>) -> MultiPaxos {
            let flaw = mistake.map(|mistake| match mistake {
                Mistake::DisjointQuorums => Flaw::DisjointQuorums,
                Mistake::LeaveGaps => Flaw::LeaveGaps,
            });
            MultiPaxos::with_flaw(quorums, flaw)
        }
    }
}
