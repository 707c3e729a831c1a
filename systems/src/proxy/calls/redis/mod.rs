//! Redis: RESP2 and RESP3 (<https://redis.io/docs/latest/develop/reference/protocol-spec/>).
//!
//! This file matches replies with commands. `reader` reads both, `commands` names them and finds the writes, and
//! `scripts` knows what each script does.

mod commands;
mod reader;
mod scripts;

pub use commands::is_greeting;

use super::editor::Edge;
use super::pending::Pending;
use super::pieces::{Piece, Want};
use super::{Decoded, Decoder, Effect, Found, Kind, Shape, Side, Undecodable, names};
use commands::Command;
use elenchus_core::call_fault::{Action, Loss};
use reader::{ITEMS_MAX, Reader, Reading, Value};

/// How many different commands of a transaction are in its name.
const QUEUED_MAX: usize = 16;
/// The first words of what a subscriber receives in RESP2.
const PUSHES: [&[u8]; 3] = [b"message", b"pmessage", b"smessage"];
const READ_ONLY: &str = "READONLY You can't write against a read only replica.";

/// What a reply means.
enum Awaited {
    Result(Command),
    /// `MULTI`, or a command after it. `EXEC` stands for the whole transaction.
    Queueing,
    /// The results of these commands.
    Transaction(Vec<Command>),
    /// One confirmation for each channel.
    Subscription,
    /// The reply to a stand-in, instead of which the client gets this error.
    Refusal(String),
}

impl Awaited {
    /// What its first known script does.
    fn detail(&self) -> String {
        let detail = match self {
            Awaited::Result(command) => command.detail(),
            Awaited::Transaction(commands) => commands.iter().find_map(Command::detail),
            Awaited::Queueing | Awaited::Subscription | Awaited::Refusal(_) => None,
        };
        detail.unwrap_or_default()
    }

    fn needs_primary(&self) -> bool {
        match self {
            Awaited::Result(command) => command.needs_primary(),
            Awaited::Transaction(commands) => commands.iter().any(Command::needs_primary),
            Awaited::Queueing | Awaited::Subscription | Awaited::Refusal(_) => false,
        }
    }

    /// What a fault costs at its request, or at a reply of this shape.
    fn loss(&self, reply: Option<Shape>) -> Loss {
        let commands = match self {
            Awaited::Result(command) => std::slice::from_ref(command),
            Awaited::Transaction(commands) if !commands.is_empty() => commands,
            _ => return Loss::Unknown,
        };
        match reply {
            None if commands.iter().all(Command::takes) => Loss::Turn,
            Some(Shape::Value) if commands.iter().any(Command::removes) => Loss::Item,
            _ if commands.iter().all(|command| command.is_dispensable) => Loss::CacheEntry,
            _ => Loss::Unknown,
        }
    }

    fn effect(&self, call: &str, reply: &Value) -> Effect {
        Effect::of(match self {
            Awaited::Result(command) => Vec::from_iter(command.write(call, &reply.summary)),
            // An aborted transaction has no items.
            Awaited::Transaction(commands) if commands.len() == reply.items.len() => commands
                .iter()
                .zip(&reply.items)
                .filter_map(|(command, item)| command.write(call, item))
                .collect(),
            Awaited::Transaction(_) | Awaited::Queueing | Awaited::Subscription | Awaited::Refusal(_) => {
                Vec::new()
            }
        })
    }
}

/// The commands since `MULTI`.
#[derive(Default)]
struct Queued {
    /// The distinct ones, with `MULTI` itself.
    names: Vec<String>,
    commands: Vec<Command>,
}

/// Which commands the server answers, as `CLIENT REPLY` has set it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Answering {
    #[default]
    All,
    NotTheNext,
    None,
}

impl Answering {
    /// Returns whether the server answers this command.
    fn advance(&mut self, words: &[Vec<u8>]) -> bool {
        let is = |text: &str| {
            let mut pairs = text.split(' ').zip(words);
            text.split(' ').count() == words.len() && pairs.all(|(a, b)| b.eq_ignore_ascii_case(a.as_bytes()))
        };
        let before = *self;
        let (after, is_answered) = match before {
            _ if is("CLIENT REPLY ON") || is("RESET") => (Answering::All, true),
            Answering::None => (Answering::None, false),
            _ if is("CLIENT REPLY OFF") => (Answering::None, false),
            _ if is("CLIENT REPLY SKIP") => (Answering::NotTheNext, false),
            _ => (Answering::All, before == Answering::All),
        };
        *self = after;
        is_answered
    }
}

#[derive(Default)]
pub(super) struct Redis {
    from_client: Reader,
    from_server: Reader,
    pending: Pending<Awaited>,
    transaction: Option<Queued>,
    answering: Answering,
    has_subscribed: bool,
    /// What the client gets instead of the server's last value.
    replacement: Option<String>,
}

impl Redis {
    fn request(&mut self, value: &Value) -> Decoded {
        let (name, command) = Command::read(value).ok_or(Undecodable)?;
        let is_answered = self.answering.advance(&value.words);
        let is_refusable = is_answered && name != "DISCARD";
        let (name, awaited) = self.call(name, command);
        let refusals =
            if is_refusable && awaited.needs_primary() { vec![Action::ReadOnly] } else { Vec::new() };
        let found = match awaited {
            Awaited::Queueing => Vec::new(),
            _ => {
                vec![Found {
                    detail: awaited.detail(),
                    refusals,
                    loss: awaited.loss(None),
                    ..Found::new(Kind::Request, name.clone())
                }]
            }
        };
        if is_answered {
            self.pending.expect(name, awaited)?;
        }
        Ok(found)
    }

    /// The name of the call that this command completes, and what its reply means.
    fn call(&mut self, name: String, command: Command) -> (String, Awaited) {
        if name == "MULTI" {
            self.transaction = Some(Queued { names: vec![name], commands: Vec::new() });
            return (String::new(), Awaited::Queueing);
        }
        let Some(mut queued) = self.transaction.take() else {
            let is_subscription = name.split(' ').next().is_some_and(|verb| verb.ends_with("SUBSCRIBE"));
            self.has_subscribed |= is_subscription;
            return (name, if is_subscription { Awaited::Subscription } else { Awaited::Result(command) });
        };
        if name == "EXEC" || name == "DISCARD" {
            queued.names.push(name);
            return (names::shortened(&queued.names.join("; ")), Awaited::Transaction(queued.commands));
        }
        if !queued.names.contains(&name) && queued.names.len() < QUEUED_MAX {
            queued.names.push(name);
        }
        if queued.commands.len() < ITEMS_MAX {
            queued.commands.push(command);
        }
        self.transaction = Some(queued);
        (String::new(), Awaited::Queueing)
    }

    fn reply(&mut self, value: &Value) -> Option<Found> {
        let may_be_push = value.tag == Some(b'>') || value.tag == Some(b'*') && self.has_subscribed;
        let first = value.words.first().filter(|_| may_be_push).map(Vec::as_slice).unwrap_or_default();
        let is_confirmation = first.ends_with(b"subscribe");
        if PUSHES.contains(&first) || value.tag == Some(b'>') && !is_confirmation {
            let channel = value.words.get(1).map(|channel| names::word(channel)).unwrap_or_default();
            let name = names::shortened(format!("{} {channel}", names::identifier(first)).trim_end());
            return Some(Found::new(Kind::Push, name));
        }
        if is_confirmation && !matches!(self.pending.first()?, Awaited::Subscription) {
            return None;
        }
        let shape = match value.tag {
            Some(b'-' | b'!') => Shape::Error,
            _ if matches!(self.pending.first()?, Awaited::Refusal(_)) => Shape::Error,
            _ if value.has_content => Shape::Value,
            _ => Shape::Empty,
        };
        match self.pending.reply(shape)? {
            (_, Awaited::Queueing) => None,
            (found, Awaited::Refusal(error)) => {
                self.replacement = Some(error);
                Some(found)
            }
            (found, awaited) => {
                let request = if let Awaited::Result(command) = &awaited { command.digest() } else { None };
                Some(Found {
                    loss: awaited.loss(Some(shape)),
                    detail: awaited.detail(),
                    effect: awaited.effect(&found.name, value),
                    request,
                    is_interim: value.asks_for_script,
                    ..found
                })
            }
        }
    }
}

impl Decoder for Redis {
    fn protocol(&self) -> &'static str {
        "redis"
    }

    fn want(&self, side: Side) -> Want {
        if side == Side::Client { self.from_client.want() } else { self.from_server.want() }
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        if side == Side::Client {
            let command = self.from_client.take(piece, Reading::Command)?;
            return command.map_or(Ok(Vec::new()), |command| self.request(&command));
        }
        let reading = match self.pending.first() {
            Some(Awaited::Transaction(_)) => Reading::Replies,
            _ => Reading::Reply,
        };
        let value = self.from_server.take(piece, reading)?;
        Ok(Vec::from_iter(value.and_then(|value| self.reply(&value))))
    }

    fn edge(&self, side: Side) -> Edge {
        let reader = if side == Side::Client { &self.from_client } else { &self.from_server };
        if reader.is_within_value() { Edge::WithinMessage } else { Edge::BetweenMessages }
    }

    fn refuse(&mut self, _action: Action, request: &mut Vec<u8>) {
        let Some(awaited) = self.pending.last_mut() else { return };
        let (stand_in, error) = match awaited {
            // This is how a server answers that was demoted after it had queued the commands.
            Awaited::Transaction(_) => {
                ("DISCARD", format!("EXECABORT Transaction discarded because of: {READ_ONLY}"))
            }
            _ => ("PING", READ_ONLY.to_owned()),
        };
        *request = format!("*1\r\n${}\r\n{stand_in}\r\n", stand_in.len()).into();
        *awaited = Awaited::Refusal(error);
    }

    fn rewrite(&mut self, side: Side, message: &mut Vec<u8>) {
        if let Some(error) = self.replacement.take_if(|_| side == Side::Server) {
            *message = format!("-{error}\r\n").into();
        }
    }
}
