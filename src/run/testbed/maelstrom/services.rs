//! The services that nodes can send requests to.

use super::message::{fields, string};
use elenchus_core::plain::parse_json;
use elenchus_core::random::Rng;
use serde_json::Value;
use std::collections::{HashMap, VecDeque};

/// The names of the services.
pub(crate) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// How many versions `seq-kv` keeps, and so how stale its answers can be.
const SEQUENTIAL_VERSIONS: u64 = 32;
/// The most bytes that one store holds.
const BYTES_MAX: usize = 256 << 20;
/// The memory that a value needs beside its text and its key.
const ENTRY_BYTES: usize = 200;

/// A key-value store that remembers its latest versions. Keys are in canonical form; values are as written.
#[derive(Default)]
struct Store {
    /// The values of each key with the versions that they were written in, the oldest first.
    values: HashMap<String, VecDeque<(u64, Box<str>)>>,
    version: u64,
    bytes: usize,
}

impl Store {
    fn get(&self, key: &str, version: u64) -> Option<&str> {
        self.values.get(key)?.iter().rfind(|(written, _)| *written <= version).map(|(_, value)| &**value)
    }

    /// Makes a new version, and forgets the values that none of the last `kept` versions has.
    fn put(&mut self, key: &str, value: &str, kept: u64) {
        let size = |value: &str| ENTRY_BYTES + key.len() + value.len();
        self.version += 1;
        self.bytes += size(value);
        let values = self.values.entry(key.into()).or_default();
        values.push_back((self.version, value.into()));
        while values.get(1).is_some_and(|(written, _)| written + kept <= self.version + 1) {
            self.bytes -= values.pop_front().map_or(0, |(_, old)| size(&old));
        }
    }
}

/// A request to a key-value store.
#[derive(Clone, Copy)]
enum Request<'b> {
    Read,
    Write(&'b str),
    Cas { from: &'b str, to: &'b str, creates: bool },
}

/// JSON in a form that is the same for equal values.
fn canonical(json: &str) -> String {
    parse_json(json).map_or_else(|_| json.into(), |value| value.to_string())
}

fn are_equal(one: &str, other: &str) -> bool {
    one == other || canonical(one) == canonical(other)
}

fn error(code: u8, text: &str) -> String {
    format!(r#""type":"error","code":{code},"text":{}"#, Value::from(text))
}

impl<'b> Request<'b> {
    /// The fields of the reply if the key has this value, and its new value if that changes.
    fn apply(self, held: Option<&str>) -> (String, Option<&'b str>) {
        let change = |to| (!held.is_some_and(|held| are_equal(held, to))).then_some(to);
        match (self, held) {
            (Request::Read, Some(held)) => (format!(r#""type":"read_ok","value":{held}"#), None),
            (Request::Write(value), _) => (r#""type":"write_ok""#.into(), change(value)),
            (Request::Cas { from, .. }, Some(held)) if !are_equal(held, from) => {
                (error(22, &format!("current value {held} is not {from}")), None)
            }
            (Request::Read | Request::Cas { creates: false, .. }, None) => {
                (error(20, "key does not exist"), None)
            }
            (Request::Cas { to, .. }, _) => (r#""type":"cas_ok""#.into(), change(to)),
        }
    }
}

/// The state of all services.
pub(super) struct Services {
    rng: Rng,
    linearizable: Store,
    sequential: Store,
    /// The version of `sequential` that each sender has seen last.
    positions: HashMap<String, u64>,
    /// The replicas of `lww-kv`. As in Maelstrom, they never converge.
    replicas: [Store; 2],
    timestamp: u64,
}

impl Services {
    pub fn new(rng: Rng) -> Services {
        let (linearizable, sequential, positions, replicas) = Default::default();
        Services { rng, linearizable, sequential, positions, replicas, timestamp: 0 }
    }

    /// The body of the reply to a request. An error says why there is none.
    pub fn answer(&mut self, service: &str, sender: &str, body: &str) -> Result<String, &'static str> {
        let [kind, id, key, value, from, to, creates] =
            fields(body, ["type", "msg_id", "key", "value", "from", "to", "create_if_not_exists"]);
        let [id, key, value, from, to] = [id, key, value, from, to].map(|text| text.unwrap_or("null"));
        let creates = service != "lww-kv" && !matches!(creates, None | Some("false" | "null"));
        let reply = match (service, kind.and_then(string).as_deref()) {
            ("lin-tso", Some("ts")) => {
                self.timestamp += 1;
                format!(r#""type":"ts_ok","ts":{}"#, self.timestamp - 1)
            }
            ("lin-tso", _) => return Err("it answers only the type `ts`"),
            (_, Some("read")) => self.execute(service, sender, key, Request::Read)?,
            (_, Some("write")) => self.execute(service, sender, key, Request::Write(value))?,
            (_, Some("cas")) => self.execute(service, sender, key, Request::Cas { from, to, creates })?,
            _ => return Err("it answers only the types `read`, `write` and `cas`"),
        };
        Ok(format!(r#"{{{reply},"in_reply_to":{id}}}"#))
    }

    fn execute(
        &mut self,
        service: &str,
        sender: &str,
        key: &str,
        request: Request<'_>,
    ) -> Result<String, &'static str> {
        let key = canonical(key);
        let (store, kept) = match service {
            "seq-kv" => (&mut self.sequential, SEQUENTIAL_VERSIONS),
            "lww-kv" => (&mut self.replicas[self.rng.below(2) as usize], 1),
            _ => (&mut self.linearizable, 1),
        };
        let mut position = (kept > 1).then(|| self.positions.entry(sender.into()).or_default());
        if let Some(position) = &mut position {
            // A request that changes nothing may be answered from any version that the sender has not passed.
            let oldest = (**position).max((store.version + 1).saturating_sub(kept));
            **position = self.rng.between(oldest, store.version);
            if let (reply, None) = request.apply(store.get(&key, **position)) {
                return Ok(reply);
            }
        }
        let (reply, change) = request.apply(store.get(&key, store.version));
        match change {
            Some(_) if store.bytes > BYTES_MAX => return Err("it is full, with 256 MiB of data"),
            Some(value) => store.put(&key, value, kept),
            None => {}
        }
        position.into_iter().for_each(|position| *position = store.version);
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;
    use serde_json::json;

    fn ask(services: &mut Services, service: &str, sender: &str, body: Value) -> Value {
        serde_json::from_str(&services.answer(service, sender, &body.to_string()).expect("a reply"))
            .expect("JSON")
    }

    #[test]
    fn the_linearizable_store_compares_values_exactly() {
        let mut services = Services::new(Seed(1).rng());
        let mut cas = |from: Value, to: Value, creates| {
            let body = json!({"type": "cas", "msg_id": "a", "key": [1], "from": from, "to": to, "create_if_not_exists": creates});
            let reply = ask(&mut services, "lin-kv", "n0", body);
            assert_eq!(reply["in_reply_to"], "a");
            reply["code"].as_u64()
        };
        assert_eq!(cas(json!(0), json!(1), false), Some(20));
        assert_eq!(cas(json!(0), json!(1), true), None);
        assert_eq!(cas(json!(1.0), json!(2), true), Some(22));
        assert_eq!(cas(json!(1), json!(1_u64 << 60), false), None);
        assert_eq!(cas(json!((1_u64 << 60) + 1), json!(3), false), Some(22));
        assert_eq!(ask(&mut services, "lin-tso", "n0", json!({"type": "ts"}))["ts"], 0);
        assert!(services.answer("lin-kv", "n0", r#"{"type":"delete"}"#).is_err());
    }

    #[test]
    fn integers_of_any_size_are_distinct_keys_and_values() {
        let mut services = Services::new(Seed(1).rng());
        let [one, two] = [1, 2].map(|low: u128| (1 << 100) + low);
        let mut ask =
            |fields: String| services.answer("lin-kv", "n0", &format!("{{{fields}}}")).expect("a reply");
        for value in [one, two] {
            ask(format!(r#""type":"write","key":{one},"value":{{"a":{value},"b":0}}"#));
        }
        assert!(ask(format!(r#""type":"read","key":{two}"#)).contains(r#""code":20"#));
        let mut cas = |from| ask(format!(r#""type":"cas","key":{one},"from":{{"b":0,"a":{from}}},"to":0"#));
        assert!(cas(one).contains(r#""code":22"#) && cas(two).contains("cas_ok"));
    }

    #[test]
    fn sequential_reads_are_stale_but_monotonic_and_a_write_catches_up() {
        let mut services = Services::new(Seed(1).rng());
        let read = |services: &mut Services, sender| {
            ask(services, "seq-kv", sender, json!({"type": "read", "key": "k"}))["value"].as_u64()
        };
        let (mut seen, mut stale) = (None, 0);
        for value in 0..500 {
            ask(&mut services, "seq-kv", "n0", json!({"type": "write", "key": "k", "value": value}));
            assert_eq!(read(&mut services, "n0"), Some(value));
            let before = std::mem::replace(&mut seen, read(&mut services, "n1"));
            assert!(before <= seen);
            stale += u32::from(seen != Some(value));
        }
        assert!(stale > 100 && services.sequential.values["\"k\""].len() == 32, "{stale}");
        ask(&mut services, "seq-kv", "n2", json!({"type": "write", "key": "other", "value": 0}));
        assert_eq!(read(&mut services, "n2"), Some(499));
    }
}
