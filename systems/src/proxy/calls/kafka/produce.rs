//! `Produce`, whose first batch of records stands for the whole request.

use super::super::digest::Digest;
use super::super::resends::is_resend;
use super::super::{Effect, Found, Kind, Shape, Write};
use super::reader::Reader;
use super::topics;
use std::ops::Range;

/// Where a batch has its producer's id and epoch and its first sequence number, and where its records begin.
const PRODUCER: Range<usize> = 43..57;
const RECORDS: usize = 61;
/// The id of a producer that is not idempotent.
const NO_PRODUCER: [u8; 8] = [0xff; 8];

pub(super) struct Produce {
    pub topic: String,
    pub expects_reply: bool,
    is_transactional: bool,
    /// Of the topic and the records.
    digest: u64,
    /// The digest by which the broker recognises the batch when it gets it again.
    sequence: Option<u64>,
}

impl Produce {
    /// `overflow` is the digest of the part that was not kept.
    pub fn read(reader: &mut Reader<'_>, overflow: Option<u64>) -> Option<Produce> {
        let is_transactional = reader.version >= 3 && !reader.text()?.is_empty();
        let acks = reader.number(2)?;
        let _timeout = reader.take(4)?;
        let _topics = reader.count()?;
        let topic = topics::read(reader)?;
        let _partitions = reader.count()?;
        let partition = reader.take(4)?;
        let batch = reader.records()?;
        let mut digest = Digest::default();
        digest.field(topic.as_bytes());
        digest.field(batch.get(RECORDS..).unwrap_or(batch));
        digest.overflow(overflow);
        let producer = batch.get(PRODUCER).filter(|producer| !producer.starts_with(&NO_PRODUCER));
        let sequence = producer.map(|producer| Digest::of(&[topic.as_bytes(), partition, producer].concat()));
        Some(Produce { topic, expects_reply: acks != 0, is_transactional, digest: digest.finish(), sequence })
    }

    pub fn answer(&self, name: String, response: &mut Reader<'_>) -> Found {
        if accept_all(response).is_none() {
            return Found::new(Kind::Reply(Shape::Error), name);
        }
        let mut found = Found::new(Kind::Reply(Shape::Value), name);
        if self.is_transactional {
            found.effect = Effect::Uncommitted;
        } else if !self.sequence.is_some_and(is_resend) {
            let write = Write { call: found.name.clone(), digest: self.digest, is_idempotent: false };
            found.effect = Effect::Committed(vec![write]);
            found.request = Some(self.digest);
        }
        found
    }
}

/// `None` unless every partition has accepted its records.
fn accept_all(response: &mut Reader<'_>) -> Option<()> {
    response.skip_array(|topic| {
        topics::read(topic)?;
        topic.skip_array(accept_partition)?;
        topic.skip_tags()
    })
}

fn accept_partition(partition: &mut Reader<'_>) -> Option<()> {
    let _index = partition.take(4)?;
    let error = partition.number(2)?;
    if error != 0 {
        return None;
    }
    let _offset = partition.take(8)?;
    // The time of appending, and the start of the log.
    partition.skip_since(2, 8)?;
    partition.skip_since(5, 8)?;
    if partition.version >= 8 {
        let _no_rejected_records = partition.count()?;
        let _message = partition.text()?;
    }
    partition.skip_tags()
}
