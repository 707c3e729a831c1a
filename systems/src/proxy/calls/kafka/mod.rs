//! Kafka (<https://kafka.apache.org/protocol>).
//!
//! This file names the requests by their API, and matches the responses. `produce`, `fetch` and `topics` look into the
//! bodies that matter, with `reader`.

mod fetch;
mod produce;
mod reader;
mod topics;

use super::pending::Unanswered;
use super::pieces::{Piece, Want, big_endian};
use super::{Decoded, Decoder, Effect, Found, Kind, Shape, Side, Undecodable, names};
use produce::Produce;
use reader::Reader;

const LENGTH_BYTES: usize = 4;
/// The APIs from key 0 on. Those that only brokers and administrators use have no name here.
const APIS: &str = "Produce Fetch ListOffsets Metadata - - - - OffsetCommit OffsetFetch FindCoordinator JoinGroup \
                    Heartbeat LeaveGroup SyncGroup DescribeGroups ListGroups SaslHandshake ApiVersions CreateTopics \
                    DeleteTopics DeleteRecords InitProducerId OffsetForLeaderEpoch AddPartitionsToTxn AddOffsetsToTxn \
                    EndTxn - TxnOffsetCommit - - - DescribeConfigs AlterConfigs - - SaslAuthenticate CreatePartitions";
const LATER_APIS: [(usize, &str); 6] = [
    (68, "ConsumerGroupHeartbeat"),
    (71, "GetTelemetrySubscriptions"),
    (72, "PushTelemetry"),
    (76, "ShareGroupHeartbeat"),
    (78, "ShareFetch"),
    (79, "ShareAcknowledge"),
];

/// Whether a client's first bytes are a length, and the key and version of an API with which a connection may begin.
pub(super) fn opens(prefix: &[u8]) -> bool {
    // Lower versions could be the start of PostgreSQL or ZooKeeper.
    matches!(
        prefix,
        [0, 0, _, _, 0, 17 | 18, 0, 0..=20, ..] | [0, 0, _, _, 0, 3, 0, 4..=20, ..] | [0, _, _, _, 0, 0..=2 | 8..=14 | 22, 0, 1..=20, ..]
    )
}

fn api_name(key: usize) -> String {
    let later = LATER_APIS.iter().find(|(known, _)| *known == key).map(|(_, name)| *name);
    let name = APIS.split(' ').nth(key).filter(|name| *name != "-").or(later);
    name.map_or_else(|| format!("API {key}"), Into::into)
}

enum Api {
    Produce(Produce),
    Fetch,
    Metadata,
    /// It stores offsets, or ends a transaction.
    Commit,
    Other,
}

struct Request {
    name: String,
    api: Api,
    version: u16,
    is_flexible: bool,
}

#[derive(Default)]
pub(super) struct Kafka {
    /// The length of the message that each side sends next.
    from_client: Option<usize>,
    from_server: Option<usize>,
    unanswered: Unanswered<Request>,
    /// The topic of the last `Fetch` that has named one.
    fetched_topic: String,
}

impl Kafka {
    /// Returns its correlation id too.
    fn read_request(&mut self, message: Piece<'_>) -> Option<(usize, Request)> {
        let mut reader = Reader::new(message.kept);
        let api_name = api_name(reader.number(2)?);
        let version = reader.number(2)? as u16;
        let id = reader.number(4)?;
        let _client = reader.text()?;
        // It matters only where the body is read.
        let is_flexible =
            matches!((api_name.as_str(), version), ("Produce" | "Metadata", 9..) | ("Fetch", 12..));
        reader.version = version;
        reader.is_flexible = is_flexible;
        reader.skip_tags()?;
        let api = match api_name.as_str() {
            "Produce" => Api::Produce(Produce::read(&mut reader, message.overflow)?),
            "Fetch" => {
                if let Some(topic) = fetch::first_topic(&mut reader) {
                    self.fetched_topic = topic;
                }
                Api::Fetch
            }
            "Metadata" => Api::Metadata,
            "OffsetCommit" | "TxnOffsetCommit" | "EndTxn" | "ShareAcknowledge" => Api::Commit,
            _ => Api::Other,
        };
        let topic = match &api {
            Api::Produce(produce) => &produce.topic,
            Api::Fetch => &self.fetched_topic,
            Api::Metadata | Api::Commit | Api::Other => "",
        };
        let name = names::shortened(format!("{api_name} {topic}").trim_end());
        Some((id, Request { name, api, version, is_flexible }))
    }

    fn request(&mut self, message: Piece<'_>) -> Decoded {
        let (id, request) = self.read_request(message).ok_or(Undecodable)?;
        let found = Found::new(Kind::Request, request.name.clone());
        if !matches!(request.api, Api::Produce(Produce { expects_reply: false, .. })) {
            self.unanswered.add(id, request)?;
        }
        Ok(vec![found])
    }

    fn reply(&mut self, message: &[u8]) -> Option<Found> {
        let mut reader = Reader::new(message);
        let Request { name, api, version, is_flexible } = self.unanswered.remove(reader.number(4)?)?;
        reader.version = version;
        reader.is_flexible = is_flexible;
        reader.skip_tags()?;
        let (shape, effect) = match api {
            Api::Produce(produce) => return Some(produce.answer(name, &mut reader)),
            Api::Fetch => (fetch::shape(&mut reader).unwrap_or(Shape::Value), Effect::None),
            Api::Metadata => {
                topics::learn(&mut reader);
                (Shape::Value, Effect::None)
            }
            Api::Commit => (Shape::Value, Effect::Unknown),
            Api::Other => (Shape::Value, Effect::None),
        };
        Some(Found { effect, ..Found::new(Kind::Reply(shape), name) })
    }
}

impl Decoder for Kafka {
    fn protocol(&self) -> &'static str {
        "kafka"
    }

    fn want(&self, side: Side) -> Want {
        Want::Bytes(
            if side == Side::Client { self.from_client } else { self.from_server }.unwrap_or(LENGTH_BYTES),
        )
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        let next = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        match next.take() {
            Some(_) if side == Side::Client => self.request(piece),
            Some(_) => Ok(vec![self.reply(piece.kept).ok_or(Undecodable)?]),
            None => {
                *next = big_endian(piece.kept);
                Ok(Vec::new())
            }
        }
    }
}
