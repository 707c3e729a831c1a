//! The name of a command, and whether its reply means that it has changed data.
//!
//! A reply does not say that its command writes, so this needs a table. A command that is not in it is never a write.

use super::super::digest::Digest;
use super::super::{Write, names};
use super::reader::{Summary, Value};
use super::scripts;
use std::collections::HashMap;
use std::sync::LazyLock;

/// The commands whose first argument is a value or a password.
const WITHOUT_KEY: [&str; 5] = ["AUTH", "ECHO", "HELLO", "MIGRATE", "PING"];
/// The commands with which a driver opens a connection. They affect only that connection.
const GREETINGS: [&str; 7] =
    ["HELLO", "AUTH", "PING", "SELECT", "CLIENT SETINFO", "CLIENT SETNAME", "CLIENT MAINT_NOTIFICATIONS"];
const EXPIRY_OPTIONS: [&[u8]; 4] = [b"EX", b"PX", b"EXAT", b"PXAT"];

/// The reply, other than an error, by which a command says that it has changed data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sign {
    Any,
    NotNull,
    PositiveNumber,
    /// What it has taken. With another value, it is another write.
    Popped,
    /// The same, if the server keeps it elsewhere.
    Moved,
    /// The same after the name of a stream or a cursor, which is there even if it has taken nothing.
    Claimed,
    /// The reply of a script tells nothing. Only its text can.
    Script,
}

impl Sign {
    fn takes(self) -> bool {
        matches!(self, Sign::Popped | Sign::Moved | Sign::Claimed)
    }
}

#[derive(Clone, Copy)]
struct Rule {
    sign: Sign,
    is_idempotent: bool,
}

const fn idempotent(sign: Sign) -> Rule {
    Rule { sign, is_idempotent: true }
}

const fn cumulative(sign: Sign) -> Rule {
    Rule { sign, is_idempotent: false }
}

const WRITING: [(Rule, &str); 9] = [
    (
        idempotent(Sign::Any),
        "BITOP FLUSHALL FLUSHDB GEOADD GEOSEARCHSTORE GETSET HMSET HSET LSET LTRIM MSET PFMERGE PSETEX RENAME RESTORE \
         SDIFFSTORE SETBIT SETEX SETRANGE SINTERSTORE SUNIONSTORE ZADD ZDIFFSTORE ZINTERSTORE ZRANGESTORE ZUNIONSTORE",
    ),
    (idempotent(Sign::NotNull), "JSON.MERGE JSON.MSET JSON.SET SET"),
    (
        idempotent(Sign::PositiveNumber),
        "COPY DEL DELEX EXPIRE EXPIREAT HDEL HEXPIRE HEXPIREAT HPERSIST HPEXPIRE HPEXPIREAT HSETEX HSETNX JSON.DEL MOVE \
         MSETEX MSETNX PERSIST PEXPIRE PEXPIREAT PFADD RENAMENX SADD SETNX SMOVE SREM UNLINK XACK XACKDEL XDEL XDELEX \
         XTRIM ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE",
    ),
    (
        cumulative(Sign::NotNull),
        "APPEND DECR DECRBY HINCRBY HINCRBYFLOAT INCR INCRBY INCRBYFLOAT JSON.ARRAPPEND JSON.NUMINCRBY LPUSH RPUSH XADD \
         ZINCRBY",
    ),
    (cumulative(Sign::PositiveNumber), "LINSERT LPUSHX LREM PUBLISH RPUSHX SPUBLISH"),
    (
        cumulative(Sign::Popped),
        "BLMPOP BLPOP BRPOP BZMPOP BZPOPMAX BZPOPMIN GETDEL HGETDEL LMPOP LPOP RPOP SPOP ZMPOP ZPOPMAX ZPOPMIN",
    ),
    (cumulative(Sign::Moved), "BLMOVE BRPOPLPUSH LMOVE RPOPLPUSH XCLAIM"),
    (cumulative(Sign::Claimed), "XAUTOCLAIM XREADGROUP"),
    (idempotent(Sign::Script), "EVAL EVALSHA FCALL"),
];

static RULES: LazyLock<HashMap<&str, Rule>> = LazyLock::new(|| {
    WRITING.iter().flat_map(|(rule, verbs)| verbs.split_whitespace().map(|verb| (verb, *rule))).collect()
});

/// `verb` is in upper case.
pub(super) fn can_write(verb: &str) -> bool {
    RULES.contains_key(verb)
}

/// Whether each success of this command adds to the data again.
pub(super) fn always_adds(verb: &str) -> bool {
    RULES.get(verb).is_some_and(|rule| rule.sign == Sign::NotNull && !rule.is_idempotent)
}

/// `name` is that of a call.
pub fn is_greeting(name: &str) -> bool {
    let is_named = |greeting: &&str| {
        name.strip_prefix(greeting).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    GREETINGS.iter().any(is_named)
}

/// Whether it takes an item from a queue.
pub(super) fn takes(verb: &str) -> bool {
    RULES.get(verb).is_some_and(|rule| rule.sign.takes())
}

/// What is remembered about a command until its reply.
pub(super) struct Command {
    /// Its rule and its digest, if it can write.
    writing: Option<(Rule, u64)>,
    /// The hash of its script.
    script: Option<String>,
    is_publication: bool,
    /// Whether a cache can do without it.
    pub is_dispensable: bool,
}

impl Command {
    /// Returns its name too. It learns the text of any script in the command.
    pub fn read(value: &Value) -> Option<(String, Command)> {
        let words = &value.words[..];
        let verb = names::identifier(words.first()?).to_ascii_uppercase();
        let script = match (verb.as_str(), &words[1..]) {
            ("EVAL" | "EVAL_RO", [text, ..]) => Some(scripts::learn(text)),
            ("EVALSHA" | "EVALSHA_RO", [hash, ..]) => Some(scripts::hash_in(hash)),
            ("SCRIPT", [action, text]) if action.eq_ignore_ascii_case(b"LOAD") => {
                scripts::learn(text);
                None
            }
            _ => None,
        };
        let name = name(&verb, words, script.as_deref());
        let writing = rule(&verb, words).map(|rule| (rule, digest(&verb, value, script.as_deref())));
        let is_dispensable = is_greeting(&name) || fills_cache(&verb, words);
        Some((name, Command { writing, script, is_publication: verb.ends_with("PUBLISH"), is_dispensable }))
    }

    /// Whether a replica would refuse it.
    pub fn needs_primary(&self) -> bool {
        self.writing.is_some() && !self.is_publication && !self.has_read_only_script()
    }

    fn has_read_only_script(&self) -> bool {
        self.script.as_deref().and_then(scripts::known).is_some_and(|script| !script.can_write)
    }

    fn has_adding_script(&self) -> bool {
        self.script.as_deref().and_then(scripts::known).is_some_and(|script| script.always_adds)
    }

    /// Whether it takes an item from a queue, itself or in its script.
    pub fn takes(&self) -> bool {
        let has_taking_script =
            self.script.as_deref().and_then(scripts::known).is_some_and(|script| script.takes);
        has_taking_script || self.writing.is_some_and(|(rule, _)| rule.sign.takes())
    }

    /// Whether the server no longer has what it returns.
    pub fn removes(&self) -> bool {
        self.writing.is_some_and(|(rule, _)| rule.sign == Sign::Popped)
    }

    /// `None` unless it can write.
    pub fn digest(&self) -> Option<u64> {
        self.writing.map(|(_, digest)| digest)
    }

    /// The commands in its script.
    pub fn detail(&self) -> Option<String> {
        Some(scripts::known(self.script.as_ref()?)?.commands)
    }

    /// The write that this reply confirms. `call` is the name of the command, or of its transaction.
    pub fn write(&self, call: &str, reply: &Summary) -> Option<Write> {
        let (Rule { sign, is_idempotent }, request) = self.writing?;
        let has_written = match sign {
            _ if reply.is_error => false,
            Sign::Any => true,
            Sign::NotNull | Sign::Popped | Sign::Moved => reply.count > 0,
            Sign::PositiveNumber => reply.has_positive_number,
            Sign::Claimed => reply.count > 1,
            Sign::Script => !self.has_read_only_script(),
        };
        if !has_written {
            return None;
        }
        let digest = if sign.takes() { Digest::of_all(&[request, reply.digest.finish()]) } else { request };
        let is_idempotent = is_idempotent && !self.has_adding_script();
        Some(Write { call: call.into(), digest, is_idempotent })
    }
}

/// Whether it sets a key that expires. With `NX`, it takes a lock instead.
fn fills_cache(verb: &str, words: &[Vec<u8>]) -> bool {
    let options = words.get(3..).unwrap_or_default();
    match verb {
        "SETEX" | "PSETEX" => true,
        "SET" => EXPIRY_OPTIONS.iter().any(|expiry| is_among(options, expiry)) && !is_among(options, b"NX"),
        _ => false,
    }
}

fn is_among(options: &[Vec<u8>], option: &[u8]) -> bool {
    options.iter().any(|word| word.eq_ignore_ascii_case(option))
}

/// Some options change what the reply means.
fn rule(verb: &str, words: &[Vec<u8>]) -> Option<Rule> {
    let after = |count: usize| words.get(count..).unwrap_or_default();
    match verb {
        // The reply is the old value.
        "SET" if is_among(after(3), b"GET") && !is_among(after(3), b"XX") => Some(idempotent(Sign::Any)),
        "ZADD" => {
            // Its options precede the first score.
            let count = after(2).iter().take_while(|word| word.iter().all(u8::is_ascii_alphabetic)).count();
            let options = &after(2)[..count];
            Some(if is_among(options, b"INCR") {
                cumulative(Sign::NotNull)
            } else if is_among(options, b"NX") || is_among(options, b"CH") {
                idempotent(Sign::PositiveNumber)
            } else {
                idempotent(Sign::Any)
            })
        }
        // Without `>`, it reads again what it has taken before.
        "XREADGROUP" if !is_among(words, b">") => None,
        _ => RULES.get(verb).copied(),
    }
}

fn digest(verb: &str, command: &Value, script: Option<&str>) -> u64 {
    let mut digest = command.summary.digest.clone();
    match script {
        Some(hash) => digest.field(hash.as_bytes()),
        None => {
            digest.field(verb.as_bytes());
            digest.field(command.words.get(1).map(Vec::as_slice).unwrap_or_default());
        }
    }
    digest.finish()
}

/// The command and its first key. A script has one name, whether it is sent as its text or as its hash.
fn name(verb: &str, words: &[Vec<u8>], script: Option<&str>) -> String {
    const HASH_CHARS: usize = 6;
    let key = match verb {
        _ if script.is_some() => words.get(3).filter(|_| words[2] != b"0"),
        "XREAD" => first_stream(words),
        // The names of the group and the consumer come first, and either may be `streams`.
        "XREADGROUP" => first_stream(words.get(4..).unwrap_or_default()),
        _ if WITHOUT_KEY.contains(&verb) => None,
        _ => words.get(1),
    };
    let key = key.map(|key| names::word(key)).unwrap_or_default();
    let name = match script {
        Some(hash) => format!("EVAL {} {key}", &hash[..hash.len().min(HASH_CHARS)]),
        None => format!("{verb} {key}"),
    };
    names::shortened(name.trim_end())
}

fn first_stream(words: &[Vec<u8>]) -> Option<&Vec<u8>> {
    words.iter().skip_while(|word| !word.eq_ignore_ascii_case(b"STREAMS")).nth(1)
}
