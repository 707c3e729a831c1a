//! Signed messages, and certificates of them.
//!
//! A signature here is a hash of the content and the signer, and no cryptography. It detects every change that the
//! module `liar` makes, because a liar signs only in its own name.

use crate::consensus::{Command, CommandId, State, hash};
use crate::protocol::Peer;
use crate::wire::Answer;
use elenchus_core::random::Seed;
use elenchus_core::trace::TraceMessage;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

/// The number of a view, from 1. The nodes are its primary in turn.
pub type View = u64;
/// A sequence number, from 1.
pub type Number = u64;
/// The requests of one sequence number. An empty batch is the null request.
pub type Batch = Rc<[Signed<Command>]>;
/// A prepare, a commit or a checkpoint of one replica.
pub type Vote = Signed<Statement>;

pub(super) fn digest(batch: &[Signed<Command>]) -> u64 {
    hash(&batch)
}

/// Content with the signature of a node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Signed<T> {
    pub content: T,
    pub by: Peer,
    signature: u64,
}

impl<T: Serialize> Signed<T> {
    pub fn new(content: T, by: Peer) -> Signed<T> {
        Signed { signature: signature(hash(&content), by), content, by }
    }

    pub(crate) fn is_authentic(&self) -> bool {
        self.signature == signature(hash(&self.content), self.by)
    }
}

fn signature(hash: u64, by: Peer) -> u64 {
    Seed(hash).nth(u64::from(by.0)).0
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Prepare,
    Commit,
    Checkpoint,
}

/// What a vote says. A checkpoint has view 0, and the digest of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    pub phase: Phase,
    pub view: View,
    pub number: Number,
    pub digest: u64,
}

/// The signatures of several replicas under one statement, in the order of the replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Certificate {
    pub statement: Statement,
    pub signatures: Vec<(Peer, u64)>,
}

impl Certificate {
    /// The certificate of these votes, if they are enough.
    pub fn of<'v>(
        statement: Statement,
        votes: impl Iterator<Item = &'v Vote> + Clone,
        quorum: usize,
    ) -> Option<Certificate> {
        (votes.clone().count() >= quorum).then(|| Certificate {
            statement,
            signatures: votes.map(|vote| (vote.by, vote.signature)).collect(),
        })
    }

    /// The replicas whose signatures are authentic.
    pub(crate) fn signers(&self) -> impl Iterator<Item = Peer> {
        let hash = hash(&self.statement);
        self.signatures.iter().filter(move |(by, signed)| *signed == signature(hash, *by)).map(|(by, _)| *by)
    }

    pub fn proves(&self, phase: Phase, quorum: usize) -> bool {
        let are_distinct = self.signatures.is_sorted_by(|one, next| one.0 < next.0);
        self.statement.phase == phase && are_distinct && self.signers().count() >= quorum
    }
}

/// A batch with the certificate that it is prepared, or committed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Certified {
    pub certificate: Certificate,
    pub batch: Batch,
}

impl Certified {
    pub fn number(&self) -> Number {
        self.certificate.statement.number
    }

    pub fn proves(&self, phase: Phase, quorum: usize) -> bool {
        self.certificate.proves(phase, quorum) && self.certificate.statement.digest == digest(&self.batch)
    }
}

/// A replica asks for a view. It says what it has prepared after its stable checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ViewChange {
    pub view: View,
    pub stable: Option<Certificate>,
    pub prepared: Vec<Certified>,
}

/// The primary begins a view with the view changes of a quorum. Each replica derives the pre-prepares from them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewView {
    pub view: View,
    pub changes: Vec<Signed<ViewChange>>,
}

/// How far a replica is. It needs no signature: it only makes others repeat their messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Progress {
    pub view: View,
    pub has_entered: bool,
    /// The view of the receiver's view change that the sender has.
    pub knows_change: View,
    pub executed: Number,
    pub stable: Option<Certificate>,
}

/// A message between two nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    Request(Vec<Signed<Command>>),
    /// The prepare of the primary, with its batch.
    PrePrepare(Vote, Batch),
    Vote(Vote),
    Reply(Signed<(CommandId, Answer)>),
    ViewChange(Signed<ViewChange>),
    NewView(Signed<NewView>),
    Status(Progress),
    /// Batches that the receiver has missed.
    Committed(Vec<Certified>),
    /// The state at a stable checkpoint.
    State(Certificate, State),
}

impl Message {
    pub(super) fn describe(&self, traced: TraceMessage) -> TraceMessage {
        let (kind, term, index) = match self {
            Message::Request(_) => ("Request", None, None),
            Message::PrePrepare(Signed { content, .. }, _) => {
                ("PrePrepare", Some(content.view), Some(content.number))
            }
            Message::Vote(Signed { content, .. }) => match content.phase {
                Phase::Prepare => ("Prepare", Some(content.view), Some(content.number)),
                Phase::Commit => ("Commit", Some(content.view), Some(content.number)),
                Phase::Checkpoint => ("Checkpoint", None, Some(content.number)),
            },
            Message::Reply(_) => ("Reply", None, None),
            Message::ViewChange(change) => ("ViewChange", Some(change.content.view), None),
            Message::NewView(new_view) => ("NewView", Some(new_view.content.view), None),
            Message::Status(status) => ("Status", Some(status.view), Some(status.executed)),
            Message::Committed(batches) => ("Committed", None, batches.first().map(Certified::number)),
            Message::State(certificate, _) => ("State", None, Some(certificate.statement.number)),
        };
        TraceMessage { kind: Some(kind.into()), term, index, ..traced }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_needs_distinct_signers_of_its_own_statement() {
        let statement = Statement { phase: Phase::Commit, view: 1, number: 7, digest: 9 };
        let of = |signers: [u16; 3]| {
            Certificate::of(statement, signers.map(|by| Vote::new(statement, Peer(by))).iter(), 3).unwrap()
        };
        assert!(of([0, 1, 3]).proves(Phase::Commit, 3));
        assert!(!of([0, 1, 3]).proves(Phase::Prepare, 3));
        assert!(!of([0, 1, 1]).proves(Phase::Commit, 3));
        let altered = Certificate { statement: Statement { number: 8, ..statement }, ..of([0, 1, 3]) };
        assert!(!altered.proves(Phase::Commit, 3));
        assert!(!Certified { certificate: of([0, 1, 3]), batch: Batch::default() }.proves(Phase::Commit, 3));
    }
}
