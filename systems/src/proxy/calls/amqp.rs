//! AMQP 0-9-1 (section 4.2 of its specification). Each method is a call, or the reply to one.

use super::pieces::{Want, big_endian};
use super::{Decoded, Decoder, Kind, Shape, Side, Undecodable};

pub(super) const HEADER: &[u8; 8] = b"AMQP\0\0\x09\x01";
/// A frame's type, channel and length.
const FRAME_HEADER_BYTES: usize = 7;
const METHOD_FRAME: u8 = 1;
const FRAME_TYPES: [u8; 4] = [METHOD_FRAME, 2, 3, 8];

/// The id and the name of each class, with those of its methods.
const CLASSES: [(u8, &str, &str); 7] = [
    (
        10,
        "connection",
        "10 start 11 start-ok 20 secure 21 secure-ok 30 tune 31 tune-ok 40 open 41 open-ok 50 close 51 close-ok 60 blocked 61 unblocked",
    ),
    (20, "channel", "10 open 11 open-ok 20 flow 21 flow-ok 40 close 41 close-ok"),
    (
        40,
        "exchange",
        "10 declare 11 declare-ok 20 delete 21 delete-ok 30 bind 31 bind-ok 40 unbind 51 unbind-ok",
    ),
    (
        50,
        "queue",
        "10 declare 11 declare-ok 20 bind 21 bind-ok 30 purge 31 purge-ok 40 delete 41 delete-ok 50 unbind 51 unbind-ok",
    ),
    (
        60,
        "basic",
        "10 qos 11 qos-ok 20 consume 21 consume-ok 30 cancel 31 cancel-ok 40 publish 50 return 60 deliver 70 get 71 get-ok \
         72 get-empty 80 ack 90 reject 110 recover 111 recover-ok 120 nack",
    ),
    (85, "confirm", "10 select 11 select-ok"),
    (90, "tx", "10 select 11 select-ok 20 commit 21 commit-ok 30 rollback 31 rollback-ok"),
];

#[derive(Default)]
pub(super) struct Amqp {
    has_started: bool,
    /// The type of the frame whose rest each side sends next, and the length of that.
    from_client: Option<(u8, usize)>,
    from_server: Option<(u8, usize)>,
}

impl Decoder for Amqp {
    fn protocol(&self) -> &'static str {
        "amqp"
    }

    fn want(&self, side: Side) -> Want {
        let next = if side == Side::Client { self.from_client } else { self.from_server };
        Want::Skim(if self.has_started {
            next.map_or(FRAME_HEADER_BYTES, |(_, length)| length)
        } else {
            HEADER.len()
        })
    }

    fn take(&mut self, side: Side, piece: &[u8]) -> Decoded {
        const FRAME_END_BYTES: usize = 1;
        if !std::mem::replace(&mut self.has_started, true) {
            return Ok(Some((Kind::Request, "connect".into())));
        }
        let next = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        match (next.take(), piece) {
            (None, [frame, _, _, length @ ..]) if FRAME_TYPES.contains(frame) => {
                *next =
                    Some((*frame, big_endian(length).ok_or(Undecodable)?.saturating_add(FRAME_END_BYTES)));
                Ok(None)
            }
            (Some((METHOD_FRAME, _)), &[0, class, 0, method, ..]) => {
                Ok(Some(message(side, name(class, method))))
            }
            (None | Some((METHOD_FRAME, _)), _) => Err(Undecodable),
            (Some(_), _) => Ok(None),
        }
    }
}

fn name(class: u8, method: u8) -> String {
    let known = || {
        let (_, class, methods) = CLASSES.iter().find(|(id, ..)| *id == class)?;
        let method = methods.split(' ').skip_while(|word| word.parse() != Ok(method)).nth(1)?;
        Some(format!("{class}.{method}"))
    };
    known().unwrap_or_else(|| format!("method {class}.{method}"))
}

fn message(side: Side, name: String) -> (Kind, String) {
    let reply = |shape, request: &str| (Kind::Reply(shape), request.to_owned());
    match name.as_str() {
        _ if side == Side::Client => (Kind::Request, name),
        "connection.start" => reply(Shape::Value, "connect"),
        "connection.tune" => reply(Shape::Value, "connection.start-ok"),
        "basic.get-empty" => reply(Shape::Empty, "basic.get"),
        "basic.ack" => reply(Shape::Value, "basic.publish"),
        "basic.nack" => reply(Shape::Error, "basic.publish"),
        _ => name
            .strip_suffix("-ok")
            .map_or_else(|| (Kind::Push, name.clone()), |request| reply(Shape::Value, request)),
    }
}
