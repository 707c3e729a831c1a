//! Operations as the checker keeps them: what they wrote and returned, in about a hundred bytes each.
//!
//! The rest of a request stays in the history, and is decoded again where it is needed.

use super::Decoded;
use elenchus_core::coordination::{self, Change, Key, Op, Reply, Revision};
use elenchus_core::event::{Index, Kind};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::varint;

pub(super) struct Operation {
    pub process: Process,
    pub call: Index,
    /// After all events if it is indeterminate.
    pub done: Index,
    end: Kind,
    is_applied: bool,
    /// Whether it opens or polls a stream.
    pub is_of_stream: bool,
    /// Whether it has a condition or reads a range, so that its request is needed to check it.
    pub reads: bool,
    /// Empty unless it is a commit.
    pub writes: Box<[(Key, Option<i64>)]>,
    content: Content,
}

enum Content {
    Snapshot { revision: Revision, entries: Changes },
    Messages(Box<[Message]>),
}

/// As [`coordination::Message`].
pub(super) enum Message {
    Created { watch: u32, revision: Revision },
    Events { watch: u32, changes: Changes },
    Progress(Revision),
    Compacted { watch: u32, revision: Revision },
}

/// Changes as their differences from the one before, which mostly takes three bytes.
pub(super) struct Changes(Box<[u8]>);

impl Changes {
    fn of(changes: &[Change]) -> Changes {
        let mut bytes = Vec::with_capacity(8 * changes.len());
        let mut last_revision = 0;
        let mut last_value = 0;
        for &Change { key, value, revision } in changes {
            varint::write(&mut bytes, if value.is_some() { i64::from(key) } else { !i64::from(key) });
            varint::write(&mut bytes, revision - std::mem::replace(&mut last_revision, revision));
            if let Some(value) = value {
                varint::write(&mut bytes, value - std::mem::replace(&mut last_value, value));
            }
        }
        Changes(bytes[..].into())
    }
}

fn unpack(mut bytes: &[u8]) -> impl Iterator<Item = Change> {
    let mut revision = 0;
    let mut value = 0;
    std::iter::from_fn(move || {
        let key = varint::read(&mut bytes)?;
        revision += varint::read(&mut bytes)?;
        if key < 0 {
            return Some(Change { key: !key as Key, value: None, revision });
        }
        value += varint::read(&mut bytes)?;
        Some(Change { key: key as Key, value: Some(value), revision })
    })
}

impl Message {
    /// `None` for the end of a stream, which claims nothing.
    pub fn of(message: &coordination::Message) -> Option<Message> {
        use coordination::Message::*;
        let number = |watch: usize| u32::try_from(watch).unwrap_or(u32::MAX);
        Some(match *message {
            Created { watch, revision } => Message::Created { watch: number(watch), revision },
            Events { watch, ref changes } => {
                Message::Events { watch: number(watch), changes: Changes::of(changes) }
            }
            Progress(revision) => Message::Progress(revision),
            Compacted { watch, revision } => Message::Compacted { watch: number(watch), revision },
            Closed(_) => return None,
        })
    }

    pub fn changes(&self) -> impl Iterator<Item = Change> {
        unpack(if let Message::Events { changes, .. } = self { &changes.0 } else { &[] })
    }
}

impl Operation {
    pub fn of(decoded: &Decoded) -> Operation {
        let content = match &decoded.outcome {
            Outcome::Ok(Reply::Snapshot(reply)) => {
                Content::Snapshot { revision: reply.revision, entries: Changes::of(&reply.entries) }
            }
            Outcome::Ok(Reply::Messages(all)) => {
                let mut messages = Vec::with_capacity(all.len());
                messages.extend(all.iter().filter_map(Message::of));
                Content::Messages(messages.into())
            }
            _ => Content::Messages(Box::default()),
        };
        let end = match decoded.outcome {
            Outcome::Ok(_) => Kind::Ok,
            Outcome::Fail(_) => Kind::Fail,
            Outcome::Info(_) => Kind::Info,
        };
        let (writes, reads) = match &decoded.op {
            Op::Commit(commit) => (&commit.writes[..], commit.if_revision.is_some() || commit.read.is_some()),
            other => (&[][..], matches!(other, Op::ReadRange(_))),
        };
        Operation {
            process: decoded.process,
            call: decoded.call,
            done: decoded.done,
            end,
            is_applied: matches!(&decoded.outcome, Outcome::Ok(Reply::Snapshot(reply)) if reply.applied),
            is_of_stream: matches!(decoded.op, Op::OpenStream(_) | Op::PollStream(_)),
            reads,
            writes: writes.into(),
            content,
        }
    }

    pub fn is_ok(&self) -> bool {
        self.end == Kind::Ok
    }

    pub fn is_indeterminate(&self) -> bool {
        self.end == Kind::Info
    }

    /// The store's revision in the reply to a commit or a range read.
    pub fn revision(&self) -> Option<Revision> {
        if let Content::Snapshot { revision, .. } = self.content { Some(revision) } else { None }
    }

    /// The revision of an acknowledged write.
    pub(crate) fn applied_at(&self) -> Option<Revision> {
        self.revision().filter(|_| self.is_applied && !self.writes.is_empty())
    }

    pub fn messages(&self) -> &[Message] {
        if let Content::Messages(messages) = &self.content { messages } else { &[] }
    }

    /// The entries or events that it returned.
    pub fn changes(&self) -> impl Iterator<Item = Change> {
        let entries =
            if let Content::Snapshot { entries, .. } = &self.content { &entries.0[..] } else { &[] };
        unpack(entries).chain(self.messages().iter().flat_map(Message::changes))
    }
}
