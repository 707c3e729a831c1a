//! Redis: RESP2 and RESP3 (<https://redis.io/docs/latest/develop/reference/protocol-spec/>).

use super::pending::Pending;
use super::pieces::Want;
use super::{Decoded, Decoder, Kind, Shape, Side, Undecodable, names};

const DEPTH_MAX: usize = 32;
/// The words of a command up to the first key of a script.
const WORDS_KEPT: usize = 4;
/// How many different commands of a transaction are in its name.
const QUEUED_MAX: usize = 16;
/// The commands whose first argument is a value or a password.
const WITHOUT_KEY: [&str; 5] = ["AUTH", "ECHO", "HELLO", "MIGRATE", "PING"];
/// The first words of what a subscriber receives in RESP2.
const PUSHES: [&[u8]; 3] = [b"message", b"pmessage", b"smessage"];

/// What is known about the value that is being read.
#[derive(Default)]
struct Reader {
    /// How many items each open array still lacks.
    open: Vec<usize>,
    /// The length of the string that comes next.
    string: Option<usize>,
    value: Value,
}

#[derive(Default)]
struct Value {
    /// The first byte, which is its type.
    tag: Option<u8>,
    words: Vec<Vec<u8>>,
    has_content: bool,
}

impl Reader {
    /// Returns the value that this piece completes.
    fn take(&mut self, piece: &[u8]) -> Result<Option<Value>, Undecodable> {
        if let Some(length) = self.string.take() {
            self.value.has_content |= length > 0;
            if self.value.words.len() < WORDS_KEPT {
                self.value.words.push(piece[..piece.len().min(length)].to_vec());
            }
            return Ok(self.end_item());
        }
        let (&tag, line) = piece.trim_ascii_end().split_first().ok_or(Undecodable)?;
        self.value.tag.get_or_insert(tag);
        let count = || str::from_utf8(line).ok()?.parse::<u32>().ok().map(|count| count as usize);
        match tag {
            b'$' | b'*' if line == b"-1" => {}
            b'$' | b'=' | b'!' => {
                self.string = Some(count().ok_or(Undecodable)?);
                return Ok(None);
            }
            b'*' | b'~' | b'>' | b'%' if line != b"0" => {
                let items =
                    count().filter(|count| *count > 0 && self.open.len() < DEPTH_MAX).ok_or(Undecodable)?;
                self.open.push(if tag == b'%' { items.saturating_mul(2) } else { items });
                return Ok(None);
            }
            b'*' | b'~' | b'>' | b'%' | b'_' | b'-' => {}
            b'+' | b':' | b',' | b'(' | b'#' => self.value.has_content |= line != b"0" && line != b"f",
            _ => return Err(Undecodable),
        }
        Ok(self.end_item())
    }

    fn end_item(&mut self) -> Option<Value> {
        while let Some(lacking) = self.open.last_mut() {
            *lacking -= 1;
            if *lacking > 0 {
                return None;
            }
            self.open.pop();
        }
        Some(std::mem::take(&mut self.value))
    }
}

/// What a reply means.
enum Awaited {
    Result,
    /// `MULTI`, or a command after it. `EXEC` stands for the whole transaction.
    Queueing,
    /// One confirmation for each channel.
    Subscription,
}

#[derive(Default)]
pub(super) struct Redis {
    from_client: Reader,
    from_server: Reader,
    pending: Pending<Awaited>,
    /// The commands since `MULTI`.
    transaction: Option<Vec<String>>,
    has_subscribed: bool,
}

impl Redis {
    fn request(&mut self, command: &Value) -> Decoded {
        let name = name(&command.words).ok_or(Undecodable)?;
        if name == "MULTI" {
            self.transaction = Some(Vec::new());
        }
        let Some(queued) = &mut self.transaction else {
            let is_subscription = name.split(' ').next().is_some_and(|verb| verb.ends_with("SUBSCRIBE"));
            self.has_subscribed |= is_subscription;
            return self
                .pending
                .request(name, if is_subscription { Awaited::Subscription } else { Awaited::Result });
        };
        let is_last = name == "EXEC" || name == "DISCARD";
        if is_last || !queued.contains(&name) && queued.len() < QUEUED_MAX {
            queued.push(name);
        }
        if !is_last {
            return self.pending.expect(String::new(), Awaited::Queueing).map(|()| None);
        }
        let whole = names::shortened(&queued.join("; "));
        self.transaction = None;
        self.pending.request(whole, Awaited::Result)
    }

    fn reply(&mut self, value: &Value) -> Option<(Kind, String)> {
        let may_be_push = value.tag == Some(b'>') || value.tag == Some(b'*') && self.has_subscribed;
        let first = value.words.first().filter(|_| may_be_push).map(Vec::as_slice).unwrap_or_default();
        let is_confirmation = first.ends_with(b"subscribe");
        if PUSHES.contains(&first) || value.tag == Some(b'>') && !is_confirmation {
            let channel = value.words.get(1).map(|channel| names::word(channel)).unwrap_or_default();
            return Some((
                Kind::Push,
                names::shortened(format!("{} {channel}", names::identifier(first)).trim_end()),
            ));
        }
        let shape = match value.tag {
            Some(b'-' | b'!') => Shape::Error,
            _ if value.has_content => Shape::Value,
            _ => Shape::Empty,
        };
        match self.pending.first()? {
            Awaited::Result | Awaited::Queueing if is_confirmation => None,
            Awaited::Queueing => self.pending.reply(shape).and(None),
            Awaited::Result | Awaited::Subscription => self.pending.reply(shape),
        }
    }
}

impl Decoder for Redis {
    fn protocol(&self) -> &'static str {
        "redis"
    }

    fn want(&self, side: Side) -> Want {
        const LINE_END: usize = 2;
        let reader = if side == Side::Client { &self.from_client } else { &self.from_server };
        // The second word may be a script, whose hash is its name.
        match reader.string.map(|length| length.saturating_add(LINE_END)) {
            None => Want::Line,
            Some(length) if reader.value.words.len() < WORDS_KEPT => Want::Bytes(length),
            Some(length) => Want::Skim(length),
        }
    }

    fn take(&mut self, side: Side, piece: &[u8]) -> Decoded {
        match side {
            Side::Client => self.from_client.take(piece)?.map_or(Ok(None), |command| self.request(&command)),
            Side::Server => Ok(self.from_server.take(piece)?.and_then(|value| self.reply(&value))),
        }
    }
}

/// The command and its first key. A script has one name, whether it is sent as its text or as its hash.
fn name(words: &[Vec<u8>]) -> Option<String> {
    const HASH_CHARS: usize = 6;
    let verb = names::identifier(words.first()?).to_ascii_uppercase();
    let script = |hash: &str| {
        let key = words.get(3).filter(|_| words[2] != b"0").map(|key| names::word(key)).unwrap_or_default();
        format!(
            "EVAL {} {key}",
            String::from_iter(hash.chars().filter(char::is_ascii_hexdigit).take(HASH_CHARS))
        )
    };
    let name = match (verb.as_str(), words.get(1)) {
        ("EVAL" | "EVAL_RO", Some(text)) => script(&names::hash(text)),
        ("EVALSHA" | "EVALSHA_RO", Some(hash)) => script(&String::from_utf8_lossy(hash).to_ascii_lowercase()),
        (_, Some(key)) if !WITHOUT_KEY.contains(&verb.as_str()) => format!("{verb} {}", names::word(key)),
        _ => verb,
    };
    Some(names::shortened(name.trim_end()))
}
