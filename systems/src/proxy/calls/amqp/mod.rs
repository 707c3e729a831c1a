//! AMQP 0-9-1 (section 4.2 of its specification). Each method is a call, or the reply to one.

mod publishes;

use super::pieces::{Piece, Want, big_endian};
use super::{Decoded, Decoder, Effect, Found, Kind, Shape, Side, Undecodable};
use publishes::Publishes;

pub(super) const HEADER: &[u8; 8] = b"AMQP\0\0\x09\x01";
/// A frame's type, channel and length.
const FRAME_HEADER_BYTES: usize = 7;
const METHOD_FRAME: u8 = 1;
const HEARTBEAT_FRAME: u8 = 8;
/// The other two carry the properties and the body of a message.
const FRAME_TYPES: [u8; 4] = [METHOD_FRAME, 2, 3, HEARTBEAT_FRAME];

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

#[derive(Clone, Copy)]
struct Frame {
    kind: u8,
    channel: u16,
    /// Of what follows its header.
    length: usize,
}

#[derive(Default)]
pub(super) struct Amqp {
    has_started: bool,
    /// The frame whose rest each side sends next.
    from_client: Option<Frame>,
    from_server: Option<Frame>,
    publishes: Publishes,
}

impl Amqp {
    fn request(&mut self, channel: u16, mut name: String, arguments: &[u8]) -> Decoded {
        match name.as_str() {
            "basic.publish" => name = self.publishes.add(channel, arguments)?,
            "channel.open" => self.publishes.reset(channel),
            "confirm.select" | "tx.select" => self.publishes.follow(channel),
            "tx.commit" | "tx.rollback" => self.publishes.end_transaction(channel),
            _ => {}
        }
        Ok(vec![Found::new(Kind::Request, name)])
    }

    fn reply(&mut self, frame: Frame, name: String, arguments: &[u8]) -> Vec<Found> {
        let reply = |shape, request: &str| Found::new(Kind::Reply(shape), request.to_owned());
        vec![match name.as_str() {
            "connection.start" => reply(Shape::Value, "connect"),
            "connection.tune" => reply(Shape::Value, "connection.start-ok"),
            "basic.get-empty" => reply(Shape::Empty, "basic.get"),
            "basic.ack" => return self.confirmation(frame, arguments, Shape::Value),
            "basic.nack" => return self.confirmation(frame, arguments, Shape::Error),
            "tx.commit-ok" => {
                let effect = Effect::of(self.publishes.take_transaction(frame.channel));
                Found { effect, ..reply(Shape::Value, "tx.commit") }
            }
            "tx.rollback-ok" => {
                self.publishes.take_transaction(frame.channel);
                reply(Shape::Value, "tx.rollback")
            }
            _ => match name.strip_suffix("-ok") {
                Some(request) => reply(Shape::Value, request),
                None => Found::new(Kind::Push, name),
            },
        }]
    }

    /// One frame may be the reply to several messages.
    fn confirmation(&mut self, frame: Frame, arguments: &[u8], shape: Shape) -> Vec<Found> {
        let mut replies = Vec::new();
        for write in self.publishes.take_confirmed(frame.channel, arguments) {
            let mut reply = Found::new(Kind::Reply(shape), write.call.clone());
            if shape != Shape::Error {
                reply.effect = Effect::Committed(vec![write]);
            }
            // Only the last reply contains the frame, so that a fault at any of them withholds it.
            reply.bytes_ago = FRAME_HEADER_BYTES.saturating_add(frame.length);
            replies.push(reply);
        }
        match replies.last_mut() {
            Some(last) => last.bytes_ago = 0,
            None => replies.push(Found::new(Kind::Reply(shape), "basic.publish".into())),
        }
        replies
    }
}

impl Decoder for Amqp {
    fn protocol(&self) -> &'static str {
        "amqp"
    }

    fn want(&self, side: Side) -> Want {
        let length = |next: Option<Frame>| next.map_or(FRAME_HEADER_BYTES, |frame| frame.length);
        match side {
            _ if !self.has_started => Want::Skim(HEADER.len()),
            Side::Client => Want::Bytes(length(self.from_client)),
            Side::Server => Want::Skim(length(self.from_server)),
        }
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        const FRAME_END_BYTES: usize = 1;
        if !std::mem::replace(&mut self.has_started, true) {
            return Ok(vec![Found::new(Kind::Request, "connect".into())]);
        }
        let next = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        match (next.take(), piece.kept) {
            (None, &[kind, high, low, ref length @ ..]) if FRAME_TYPES.contains(&kind) => {
                let length = big_endian(length).ok_or(Undecodable)?.saturating_add(FRAME_END_BYTES);
                *next = Some(Frame { kind, channel: u16::from_be_bytes([high, low]), length });
                Ok(Vec::new())
            }
            (Some(frame @ Frame { kind: METHOD_FRAME, .. }), &[0, class, 0, method, ref arguments @ ..]) => {
                match side {
                    Side::Client => self.request(frame.channel, name(class, method), arguments),
                    Side::Server => Ok(self.reply(frame, name(class, method), arguments)),
                }
            }
            (None | Some(Frame { kind: METHOD_FRAME, .. }), _) => Err(Undecodable),
            (Some(frame), _) => {
                if side == Side::Client && frame.kind != HEARTBEAT_FRAME {
                    self.publishes.add_content(frame.channel, piece);
                }
                Ok(Vec::new())
            }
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
