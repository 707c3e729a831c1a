//! What the event loop, the rate limiter and the built-in workloads tell each other beside events.

use crate::time::Time;

/// A part of the [`Context`](super::Context). It says when faults happen, but not what they are.
#[derive(Clone, Debug, Default)]
pub struct Cues {
    /// When the next fault is due.
    pub next_fault: Option<Time>,
    /// How many faults have been healed and how many leaders elected. Each may have lost data.
    pub recoveries: u64,
    /// The optional requests that the clients are known to serve.
    pub served: Vec<OptionalRequest>,
    /// When the generator has an operation that must not wait for [`stagger`](super::Compose::stagger).
    pub urgent: Option<Time>,
}

/// A request that released workloads never sent, so that a client written for them may lack it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionalRequest {
    /// The removal of a key.
    Delete,
    /// A compare-and-set that expects a value in a key that is absent.
    CasOfAbsentKey,
}

impl OptionalRequest {
    /// The function of the note in a history that says that one was left out.
    pub const NOTE: &str = crate::note::NoteKind::LeftOut.name();

    /// Its name in messages and notes.
    pub fn name(self) -> &'static str {
        match self {
            OptionalRequest::Delete => "delete",
            OptionalRequest::CasOfAbsentKey => "cas of an absent key",
        }
    }
}
