//! The published messages that the broker has yet to confirm or commit. Otherwise it never says whether it took one.

use super::super::digest::Digest;
use super::super::pending::PENDING_MAX;
use super::super::pieces::Piece;
use super::super::{Undecodable, Write, names};
use std::collections::{BTreeMap, HashMap, VecDeque};

/// The rest of such a routing key is random.
const GENERATED_PREFIXES: [&str; 2] = ["amq.gen-", "amq.rabbitmq.reply-to."];

#[derive(Default)]
pub(super) struct Publishes {
    /// For each channel with confirmations or transactions, the number of its last message. The first has 1.
    counts: HashMap<u16, u64>,
    /// By channel and number, the name and the digest of each message.
    waiting: BTreeMap<(u16, u64), (String, Digest)>,
    /// The channel and the last message of each transaction whose end has no reply yet.
    transactions: VecDeque<(u16, u64)>,
}

impl Publishes {
    pub fn reset(&mut self, channel: u16) {
        self.counts.remove(&channel);
        self.take(channel, 0, u64::MAX);
        self.transactions.retain(|(other, _)| *other != channel);
    }

    /// The broker will confirm or commit this channel's messages from now on.
    pub fn follow(&mut self, channel: u16) {
        self.counts.entry(channel).or_insert(0);
    }

    /// Returns the name of the call.
    pub fn add(&mut self, channel: u16, arguments: &[u8]) -> Result<String, Undecodable> {
        let name = name(arguments).unwrap_or_else(|| "basic.publish".into());
        if let Some(count) = self.counts.get_mut(&channel) {
            *count += 1;
            let mut digest = Digest::default();
            digest.field(arguments);
            self.waiting.insert((channel, *count), (name.clone(), digest));
        }
        if self.waiting.len() > PENDING_MAX { Err(Undecodable) } else { Ok(name) }
    }

    /// Adds the properties of the channel's last message, or a part of its body.
    pub fn add_content(&mut self, channel: u16, frame: Piece<'_>) {
        if let Some(count) = self.counts.get(&channel)
            && let Some((_, digest)) = self.waiting.get_mut(&(channel, *count))
        {
            digest.extend(frame.kept);
            digest.overflow(frame.overflow);
        }
    }

    pub fn end_transaction(&mut self, channel: u16) {
        if let Some(count) = self.counts.get(&channel)
            && self.transactions.len() < PENDING_MAX
        {
            self.transactions.push_back((channel, *count));
        }
    }

    /// The messages of the channel's oldest transaction.
    pub fn take_transaction(&mut self, channel: u16) -> Vec<Write> {
        let oldest = self.transactions.iter().position(|(other, _)| *other == channel);
        let Some((_, last)) = oldest.and_then(|at| self.transactions.remove(at)) else { return Vec::new() };
        self.take(channel, 0, last)
    }

    /// The messages that `basic.ack` or `basic.nack` with these arguments means.
    pub fn take_confirmed(&mut self, channel: u16, arguments: &[u8]) -> Vec<Write> {
        const MULTIPLE: u8 = 1;
        let Some((number, [flags, ..])) = arguments.split_first_chunk() else { return Vec::new() };
        let last = u64::from_be_bytes(*number);
        let first = if flags & MULTIPLE == 0 { last } else { 0 };
        self.take(channel, first, last)
    }

    fn take(&mut self, channel: u16, first: u64, last: u64) -> Vec<Write> {
        let messages = self.waiting.extract_if((channel, first)..=(channel, last), |_, _| true);
        messages
            .map(|(_, (call, digest))| Write { call, digest: digest.finish(), is_idempotent: false })
            .collect()
    }
}

/// The exchange. For the default exchange it is the routing key, which is then the name of a queue.
fn name(arguments: &[u8]) -> Option<String> {
    const RESERVED_BYTES: usize = 2;
    let (exchange, rest) = short_string(arguments.get(RESERVED_BYTES..)?)?;
    let (routing_key, _) = short_string(rest)?;
    let target = if exchange.is_empty() { routing_key } else { exchange };
    let target = match GENERATED_PREFIXES.iter().find(|prefix| target.starts_with(prefix.as_bytes())) {
        Some(prefix) => format!("{prefix}#"),
        None => names::word(target),
    };
    Some(names::shortened(format!("basic.publish {target}").trim_end()))
}

/// The string at the start, and what follows it.
fn short_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first()?;
    rest.split_at_checked(usize::from(*length))
}
