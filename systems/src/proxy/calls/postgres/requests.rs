//! Groups the client's messages into calls: one for each simple query, and one for each statement that is executed.

use super::super::digest::Digest;
use super::super::pending::{Pending, Prepared};
use super::super::pieces::{Piece, big_endian};
use super::super::sql::{Dialect, Query};
use super::super::{Decoded, Found, Undecodable};
use super::{Awaited, End, Frame, LENGTH_BYTES, id};

/// What both directions know about `COPY FROM STDIN`.
#[derive(Default)]
pub(super) struct CopyIn {
    /// Whether the server has asked the current statement for data, and the client has not sent all of it.
    pub awaits_data: bool,
    /// The digest of the data that the client has last completed.
    pub data: u64,
}

#[derive(Default)]
pub(super) struct Requests {
    prepared: Prepared<Vec<u8>, Query>,
    /// The extended query so far, and the type of its last message.
    open: Option<(Query, u8)>,
    /// Whether `Sync` has ended the last call.
    has_synced: bool,
    /// The server ignores `Sync` while it waits for data. The one after the data then ends the same call.
    repeats_sync: bool,
    copied: Digest,
}

impl Requests {
    /// Whether the last message is an `Execute`, whose call the next message completes.
    pub fn is_executing(&self) -> bool {
        matches!(self.open, Some((_, b'E')))
    }

    pub fn take(
        &mut self,
        frame: Frame,
        body: Piece<'_>,
        copy: &mut CopyIn,
        pending: &mut Pending<Awaited>,
    ) -> Decoded {
        let mut found = Vec::new();
        if b"QFPBDE".contains(&frame.tag) {
            self.has_synced = false;
            if let Some((query, _)) = self.open.take_if(|(_, last)| *last == b'E') {
                found.push(send(query, End::Pipelined, pending)?);
            }
        }
        if let Some((query, end)) = self.completed(frame, body, copy) {
            found.push(send(query, end, pending)?);
        }
        Ok(found)
    }

    /// The call that this message completes.
    fn completed(&mut self, mut frame: Frame, body: Piece<'_>, copy: &mut CopyIn) -> Option<(Query, End)> {
        let text = || {
            let text = body.kept.split(|byte| *byte == 0).next().unwrap_or_default();
            Query::parse(text, body.overflow, Dialect::Postgres)
        };
        let tag = frame.tag;
        match tag {
            b'Q' => return Some((text(), End::Ready)),
            b'F' => return Some((Query::named("a function call"), End::Ready)),
            // A statement is a call once it is executed. pg8000 flushes after every message.
            b'H' if matches!(self.open, Some((_, b'B'))) => {}
            b'H' => return self.open.take().map(|(query, last)| (query, End::Answer(last))),
            b'S' if self.repeats_sync => self.repeats_sync = false,
            b'S' => {
                self.has_synced = true;
                return Some((
                    self.open.take().map_or_else(|| Query::named("sync"), |(query, _)| query),
                    End::Ready,
                ));
            }
            b'P' => {
                let query = text();
                self.open = Some((query.preparation(), tag));
                self.prepared.add(frame.ids.pop()?, query);
            }
            b'B' => {
                let query = self.prepared.get(&frame.ids.pop()?).cloned().unwrap_or_else(Query::unknown);
                self.open = Some((query.with_parameters(parameters(body)), tag));
            }
            b'D' | b'E' => self.open.get_or_insert_with(|| (Query::named("fetch"), tag)).1 = tag,
            b'C' => _ = self.prepared.remove(&id(body.kept.strip_prefix(b"S")?)),
            b'd' => {
                self.copied.extend(body.kept);
                self.copied.overflow(body.overflow);
            }
            b'c' | b'f' => {
                self.repeats_sync = std::mem::take(&mut copy.awaits_data) && self.has_synced;
                copy.data = std::mem::take(&mut self.copied).finish();
            }
            _ => {}
        }
        None
    }
}

pub(super) fn send(query: Query, end: End, pending: &mut Pending<Awaited>) -> Result<Found, Undecodable> {
    pending.statement(query.name.clone(), Awaited { end, query, refusal: None })
}

/// The digest of the values in `Bind`, if it has any. A driver may change the formats around them once it prepares.
fn parameters(bind: Piece<'_>) -> Option<u64> {
    const NULL: usize = u32::MAX as usize;
    let (formats, rest) = split_count(bind.kept)?;
    let (count, values) = split_count(rest.get(2 * formats..)?)?;
    if count == 0 {
        return None;
    }
    let mut end = 0_usize;
    for _ in 0..count {
        let Some(length) = values.get(end..).and_then(big_endian) else {
            end = values.len();
            break;
        };
        end = (end + LENGTH_BYTES).saturating_add(if length == NULL { 0 } else { length });
    }
    let mut digest = Digest::default();
    digest.extend(&values[..end.min(values.len())]);
    digest.overflow(bind.overflow);
    Some(digest.finish())
}

fn split_count(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (count, rest) = bytes.split_first_chunk()?;
    Some((usize::from(u16::from_be_bytes(*count)), rest))
}
