//! The first frame of every connection to a node: the sender, and the node that it wants to reach.
//!
//! Ports are reused. Without this frame a node or client that is left over from another trial could connect
//! to this cluster, and its messages would be accepted. The identifier is not a secret and does not protect
//! against attackers.

use crate::protocol::Peer;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The version of frames, messages and this hello; both ends must have the same.
pub(crate) const VERSION: u32 = 2;

/// The first frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hello {
    /// `VERSION` of the sender.
    pub version: u32,
    /// The identifier of the cluster: one random number for all its nodes and clients, a new one for each
    /// trial.
    pub cluster: u64,
    /// What the sender is.
    pub caller: Caller,
}

/// The kind of sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Caller {
    /// A client (or the nemesis): frames of [`crate::wire::ToNode`] follow.
    Client,
    /// A peer: frames of its protocol's messages follow; nothing is sent back on this connection.
    Peer {
        /// The sender.
        from: Peer,
        /// The node that it wants to reach.
        to: Peer,
    },
}

/// Why a connection is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum HelloError {
    /// The first frame is not a hello.
    #[error("the first frame is not a hello: {0}")]
    Malformed(String),
    /// The versions differ.
    #[error("the sender uses version {0}, but this node uses version {VERSION}")]
    Version(u32),
    /// The sender belongs to another cluster.
    #[error("the sender belongs to another cluster ({0:#x})")]
    Cluster(u64),
    /// The sender is not a peer of this node, or wants to reach another one.
    #[error("peer {from} wants to reach node {to}, but this is node {me} of {peers}", from = from.0, to = to.0, me = me.0)]
    Peer {
        /// The sender.
        from: Peer,
        /// The node that it wants to reach.
        to: Peer,
        /// This node.
        me: Peer,
        /// The number of nodes.
        peers: u16,
    },
}

impl Hello {
    /// A client's hello.
    pub fn client(cluster: u64) -> Hello {
        Hello { version: VERSION, cluster, caller: Caller::Client }
    }

    /// A peer's hello.
    pub fn peer(cluster: u64, from: Peer, to: Peer) -> Hello {
        Hello { version: VERSION, cluster, caller: Caller::Peer { from, to } }
    }

    /// The payload of the first frame.
    pub fn payload(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a hello has only numbers and names")
    }

    /// Parses and checks the first frame of a connection to node `me` of the `peers` nodes of `cluster`.
    pub fn verify(payload: &[u8], cluster: u64, me: Peer, peers: u16) -> Result<Caller, HelloError> {
        let hello: Hello =
            serde_json::from_slice(payload).map_err(|error| HelloError::Malformed(error.to_string()))?;
        if hello.version != VERSION {
            return Err(HelloError::Version(hello.version));
        }
        if hello.cluster != cluster {
            return Err(HelloError::Cluster(hello.cluster));
        }
        match hello.caller {
            Caller::Peer { from, to } if to != me || from == me || from.0 >= peers => {
                Err(HelloError::Peer { from, to, me, peers })
            }
            caller => Ok(caller),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: Peer = Peer(1);

    fn verify(hello: Hello) -> Result<Caller, HelloError> {
        Hello::verify(&hello.payload(), 7, ME, 3)
    }

    #[test]
    fn clients_and_peers_of_the_cluster_are_accepted() {
        assert_eq!(verify(Hello::client(7)), Ok(Caller::Client));
        assert_eq!(verify(Hello::peer(7, Peer(2), ME)), Ok(Caller::Peer { from: Peer(2), to: ME }));
    }

    #[test]
    fn other_clusters_nodes_and_protocols_are_rejected() {
        assert_eq!(verify(Hello::client(8)), Err(HelloError::Cluster(8)));
        assert_eq!(verify(Hello::peer(8, Peer(2), ME)), Err(HelloError::Cluster(8)));
        assert_eq!(verify(Hello { version: 1, ..Hello::client(7) }), Err(HelloError::Version(1)));
        for (from, to) in [(2, 0), (1, 1), (3, 1), (u16::MAX, 1)] {
            assert!(matches!(verify(Hello::peer(7, Peer(from), Peer(to))), Err(HelloError::Peer { .. })));
        }
        for garbage in [&b""[..], b"GET / HTTP/1.1", b"{}", b"null", b"\xff\xfe"] {
            assert!(matches!(Hello::verify(garbage, 7, ME, 3), Err(HelloError::Malformed(_))));
        }
    }
}
