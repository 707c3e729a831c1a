//! The bundled cluster: protocol core, log encoding, framing and client sessions, all without IO; the node
//! program, which connects them to sockets and files; a simulator; and the known bugs that can be enabled.
//!
//! It shares no code with the checkers.

pub mod ballot;
pub mod bug;
pub mod clock;
mod codec;
pub mod consensus;
pub mod frame;
pub mod hello;
mod journal;
mod kv;
pub mod multi_paxos;
pub mod multi_raft;
#[cfg(unix)]
pub mod node;
pub mod paxos;
mod pbft;
pub mod protocol;
pub mod protocols;
mod quorum;
pub mod raft;
pub mod replica;
pub mod session;
pub mod sim;
pub mod timers;
mod tolerance;
pub mod wal;
pub mod wire;
pub mod zab;
