//! The messages between the servers of a cluster.
//!
//! They are the RPCs of the dissertation as one-way messages: request and response are separate, and each may
//! be lost, duplicated or delayed. A heartbeat is not an empty AppendEntries but a message of its own,
//! because its answer does not depend on durable data and must not wait for the disk (reads wait for it,
//! section 6.4). The encoding is that of `codec`.

use std::sync::Arc;

use crate::codec::{Reader, Write};
use crate::raft::entry::{Entry, EntryId, Index, Term};
use crate::raft::membership::Membership;

/// A message with the sender's term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    /// The sender's term when it created the message.
    pub term: Term,
    /// The contents.
    pub body: Body,
}

/// The contents of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Body {
    /// Asks whether the receiver would vote for the sender in the next term (section 9.6).
    PreVote {
        /// The last entry of the sender's log.
        last: EntryId,
    },
    /// Answers [`Body::PreVote`].
    PreVoteResponse {
        /// The term of the request that this answers.
        asked: Term,
        /// Whether it would.
        granted: bool,
    },
    /// Asks for the receiver's vote (section 3.4).
    RequestVote {
        /// The last entry of the sender's log.
        last: EntryId,
        /// Whether the election is part of a leadership transfer (section 3.10): then servers vote although
        /// they have heard the leader.
        transfer: bool,
    },
    /// Answers [`Body::RequestVote`].
    RequestVoteResponse {
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Replicates entries (section 3.5).
    AppendEntries {
        /// The entry before the first of `entries`.
        previous: EntryId,
        /// The entries.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// Answers [`Body::AppendEntries`]: the follower's log equals the leader's up to this index, durably.
    Appended {
        /// The index.
        matched: Index,
    },
    /// Answers [`Body::AppendEntries`]: the follower's log does not contain `previous`.
    AppendRejected {
        /// The index of the missing `previous`.
        previous: Index,
        /// The term of the follower's entry at that index; `None` if its log is shorter.
        conflict: Option<Term>,
        /// The first index of that term in the follower's log, or the index after its end.
        hint: Index,
    },
    /// Confirms the leadership, and tells the follower which entries it can apply.
    Heartbeat {
        /// The commit index, limited to the entries that are known to be in the receiver's log.
        commit: Index,
        /// The round of confirmation (section 6.4).
        round: u64,
    },
    /// Answers [`Body::Heartbeat`].
    HeartbeatResponse {
        /// Its round.
        round: u64,
    },
    /// A chunk of a snapshot (section 5).
    InstallSnapshot {
        /// The last entry that the snapshot covers.
        last: EntryId,
        /// The configuration in force there; `None` for the initial one.
        membership: Option<Arc<Membership>>,
        /// The length of the complete snapshot, in bytes.
        total: u64,
        /// The position of this chunk.
        offset: u64,
        /// The chunk.
        data: Vec<u8>,
    },
    /// Answers a chunk of a snapshot and asks for the next one. The last chunk is answered by
    /// [`Body::Appended`].
    SnapshotReceived {
        /// The last index that the snapshot covers.
        index: Index,
        /// The number of bytes received so far.
        offset: u64,
    },
    /// The leader asks the receiver to start an election at once (section 3.10).
    TimeoutNow,
}

impl Message {
    /// Whether the sender's state must be durable before the message is sent (section 3.8).
    ///
    /// A vote and an acknowledgement of entries must survive a crash of the sender, and a request for votes
    /// implies a vote for the sender itself. A leader may send entries before its own disk has them (section
    /// 10.2.1). The answer to a heartbeat only says that its sender had not voted for a later leader *at that
    /// time*; with such a vote, durable or not, it would be in a later term.
    pub(crate) fn waits_for_disk(&self) -> bool {
        matches!(
            self.body,
            Body::RequestVote { .. } | Body::RequestVoteResponse { granted: true } | Body::Appended { .. }
        )
    }

    /// Appends the encoded message.
    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.u8(self.kind());
        bytes.u64(self.term.0);
        match &self.body {
            Body::PreVote { last } => write_id(bytes, *last),
            Body::RequestVote { last, transfer } => {
                write_id(bytes, *last);
                bytes.u8(u8::from(*transfer));
            }
            Body::PreVoteResponse { asked, granted } => {
                bytes.u64(asked.0);
                bytes.u8(u8::from(*granted));
            }
            Body::RequestVoteResponse { granted } => bytes.u8(u8::from(*granted)),
            Body::AppendEntries { previous, entries, commit } => {
                write_id(bytes, *previous);
                bytes.u64(commit.0);
                write_entries(bytes, entries);
            }
            Body::Appended { matched } => bytes.u64(matched.0),
            Body::AppendRejected { previous, conflict, hint } => {
                bytes.u64(previous.0);
                bytes.u8(u8::from(conflict.is_some()));
                bytes.u64(conflict.unwrap_or_default().0);
                bytes.u64(hint.0);
            }
            Body::Heartbeat { commit, round } => {
                bytes.u64(commit.0);
                bytes.u64(*round);
            }
            Body::HeartbeatResponse { round } => bytes.u64(*round),
            Body::InstallSnapshot { last, membership, total, offset, data } => {
                write_id(bytes, *last);
                write_membership(bytes, membership.as_deref());
                bytes.u64(*total);
                bytes.u64(*offset);
                bytes.bytes(data);
            }
            Body::SnapshotReceived { index, offset } => {
                bytes.u64(index.0);
                bytes.u64(*offset);
            }
            Body::TimeoutNow => {}
        }
    }

    /// Decodes a message; `None` if the bytes are invalid.
    pub(crate) fn decode(mut reader: Reader<'_>) -> Option<Message> {
        let kind = reader.u8()?;
        let term = read_term(&mut reader)?;
        let r = &mut reader;
        let body = match kind {
            1 => Body::PreVote { last: read_id(r)? },
            2 => Body::PreVoteResponse { asked: read_term(r)?, granted: r.u8()? != 0 },
            3 => Body::RequestVote { last: read_id(r)?, transfer: r.u8()? != 0 },
            4 => Body::RequestVoteResponse { granted: r.u8()? != 0 },
            5 => {
                let (previous, commit) = (read_id(r)?, read_index(r)?);
                Body::AppendEntries { previous, entries: read_entries(r)?, commit }
            }
            6 => Body::Appended { matched: read_index(r)? },
            7 => {
                let (previous, known, term, hint) =
                    (read_index(r)?, r.u8()? != 0, read_term(r)?, read_index(r)?);
                Body::AppendRejected { previous, conflict: known.then_some(term), hint }
            }
            8 => Body::Heartbeat { commit: read_index(r)?, round: r.u64()? },
            9 => Body::HeartbeatResponse { round: r.u64()? },
            10 => Body::InstallSnapshot {
                last: read_id(r)?,
                membership: read_membership(r)?,
                total: r.u64()?,
                offset: r.u64()?,
                data: r.bytes()?.to_vec(),
            },
            11 => Body::SnapshotReceived { index: read_index(r)?, offset: r.u64()? },
            12 => Body::TimeoutNow,
            _ => return None,
        };
        reader.end()?;
        Some(Message { term, body })
    }

    fn kind(&self) -> u8 {
        match self.body {
            Body::PreVote { .. } => 1,
            Body::PreVoteResponse { .. } => 2,
            Body::RequestVote { .. } => 3,
            Body::RequestVoteResponse { .. } => 4,
            Body::AppendEntries { .. } => 5,
            Body::Appended { .. } => 6,
            Body::AppendRejected { .. } => 7,
            Body::Heartbeat { .. } => 8,
            Body::HeartbeatResponse { .. } => 9,
            Body::InstallSnapshot { .. } => 10,
            Body::SnapshotReceived { .. } => 11,
            Body::TimeoutNow => 12,
        }
    }
}

/// Limits terms and indices, so that they can be incremented without overflow. Valid values are far below the
/// limit.
fn in_range(value: u64) -> Option<u64> {
    (value < 1 << 60).then_some(value)
}

fn read_term(reader: &mut Reader<'_>) -> Option<Term> {
    reader.u64().and_then(in_range).map(Term)
}

fn read_index(reader: &mut Reader<'_>) -> Option<Index> {
    reader.u64().and_then(in_range).map(Index)
}

/// Writes term and index.
pub(crate) fn write_id(bytes: &mut Vec<u8>, id: EntryId) {
    bytes.u64(id.term.0);
    bytes.u64(id.index.0);
}

/// Reads the result of [`write_id`].
pub(crate) fn read_id(reader: &mut Reader<'_>) -> Option<EntryId> {
    Some(EntryId { term: read_term(reader)?, index: read_index(reader)? })
}

/// Writes a configuration as the data of an entry, after its length; `None` is the initial one.
pub(crate) fn write_membership(bytes: &mut Vec<u8>, membership: Option<&Membership>) {
    match membership {
        Some(membership) => bytes.bytes(&membership.encode()),
        None => bytes.bytes(&[]),
    }
}

/// Reads the result of [`write_membership`].
pub(crate) fn read_membership(reader: &mut Reader<'_>) -> Option<Option<Arc<Membership>>> {
    match reader.bytes()? {
        [] => Some(None),
        bytes => Membership::decode(bytes).map(|membership| Some(membership.into())),
    }
}

/// Writes the number of entries, then term and data of each.
pub(crate) fn write_entries<'e>(
    bytes: &mut Vec<u8>,
    entries: impl IntoIterator<Item = &'e Entry, IntoIter: Clone>,
) {
    let entries = entries.into_iter();
    bytes.u32(entries.clone().count() as u32);
    for entry in entries {
        bytes.u64(entry.term.0);
        bytes.bytes(&entry.data);
    }
}

/// Reads the result of [`write_entries`].
pub(crate) fn read_entries(reader: &mut Reader<'_>) -> Option<Vec<Entry>> {
    let count = reader.u32()?;
    reader.many(count, |reader| Some(Entry { term: read_term(reader)?, data: reader.bytes()?.into() }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    fn examples() -> Vec<Message> {
        let id = EntryId { term: Term(3), index: Index(9) };
        let entries =
            vec![Entry { term: Term(3), data: [].into() }, Entry { term: Term(4), data: [1, 2, 3].into() }];
        let bodies = [
            Body::PreVote { last: id },
            Body::PreVoteResponse { asked: Term(2), granted: true },
            Body::RequestVote { last: id, transfer: true },
            Body::RequestVoteResponse { granted: false },
            Body::AppendEntries { previous: id, entries, commit: Index(7) },
            Body::Appended { matched: Index(8) },
            Body::AppendRejected { previous: Index(8), conflict: None, hint: Index(4) },
            Body::AppendRejected { previous: Index(8), conflict: Some(Term(2)), hint: Index(4) },
            Body::Heartbeat { commit: Index(1), round: 2 },
            Body::HeartbeatResponse { round: 3 },
            Body::InstallSnapshot { last: id, membership: None, total: 10, offset: 4, data: vec![5, 6] },
            Body::InstallSnapshot {
                last: id,
                membership: Some(Membership::initial(3).into()),
                total: 10,
                offset: 4,
                data: vec![5, 6],
            },
            Body::TimeoutNow,
            Body::SnapshotReceived { index: Index(1), offset: 6 },
        ];
        bodies.map(|body| Message { term: Term(5), body }).to_vec()
    }

    fn encode(message: &Message) -> Vec<u8> {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        bytes
    }

    #[test]
    fn every_message_is_decoded_as_it_was_encoded_and_a_truncated_one_is_invalid() {
        for message in examples() {
            let bytes = encode(&message);
            assert_eq!(Message::decode(Reader::new(&bytes)), Some(message));
            for length in 0..bytes.len() {
                assert_eq!(Message::decode(Reader::new(&bytes[..length])), None);
            }
        }
    }

    #[test]
    fn garbage_never_panics() {
        let mut rng = Seed(5).rng();
        for message in examples() {
            let bytes = encode(&message);
            for _ in 0..2_000 {
                let mut damaged = bytes.clone();
                for _ in 0..=rng.below(3) {
                    let at = rng.below(bytes.len() as u64) as usize;
                    damaged[at] = rng.next_u64() as u8;
                }
                let _ = Message::decode(Reader::new(&damaged));
            }
        }
        for length in 0..200 {
            let noise: Vec<u8> = (0..length).map(|_| rng.next_u64() as u8).collect();
            let _ = Message::decode(Reader::new(&noise));
        }
    }
}
