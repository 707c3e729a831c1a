//! Recognises the protocol of a connection by its first bytes, before any request is complete.

use serde::{Deserialize, Serialize};

/// The protocol in which clients talk to a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Protocol {
    Amqp,
    Cassandra,
    Consul,
    Etcd,
    Kafka,
    MongoDb,
    MySql,
    Nats,
    Postgres,
    Redis,
    S3,
    ZooKeeper,
}

/// Each has the name of its built-in client, if there is one, and its usual ports with and without TLS.
const PROTOCOLS: [(Protocol, &str, &[u16]); 12] = [
    (Protocol::Amqp, "amqp", &[5672, 5671]),
    (Protocol::Cassandra, "cassandra", &[9042, 9142]),
    (Protocol::Consul, "consul", &[8500, 8501]),
    (Protocol::Etcd, "etcd", &[2379]),
    (Protocol::Kafka, "kafka", &[9092, 9093, 9094]),
    (Protocol::MongoDb, "mongodb", &[27017]),
    (Protocol::MySql, "mysql", &[3306]),
    (Protocol::Nats, "nats", &[4222]),
    (Protocol::Postgres, "postgres", &[5432, 26257]),
    (Protocol::Redis, "redis", &[6379, 6380]),
    (Protocol::S3, "s3", &[]),
    (Protocol::ZooKeeper, "zookeeper", &[2181, 2281]),
];

/// The beginning of `/etcdserverpb.`, as HTTP/2 compresses the path of a gRPC request (RFC 7541, appendix B).
const ETCD_PATH: &[u8] = &[0x60, 0xa9, 0x24, 0x88, 0x2d, 0x9d, 0xcb, 0x65, 0x71];
const ETCD_PATHS: [&str; 6] =
    ["/etcdserverpb.", " /v3/kv/", " /v3/lease/", " /v3/watch", " /v3/lock/", " /v2/keys"];
const CONSUL_PATHS: [&str; 5] = [" /v1/kv/", " /v1/txn", " /v1/session/", " /v1/catalog/", " /v1/agent/"];
/// The commands with which scripts begin that send plain lines to Redis.
const INLINE_COMMANDS: &str = "append auth client config decr decrby del eval expire flushall flushdb hdel hello hincrby \
    hset incr incrby info keys lpop lpush mset multi ping publish rpop rpush sadd select set setex setnx shutdown srem \
    unlink xadd zadd zrem";
const HTTP_METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
/// Its text protocol has some of the same words.
const MEMCACHED_PORT: u16 = 11211;

fn is_inline_command(opening: &[u8]) -> bool {
    let Some(end) = opening.iter().position(u8::is_ascii_whitespace) else { return false };
    INLINE_COMMANDS.split(' ').any(|command| command.as_bytes().eq_ignore_ascii_case(&opening[..end]))
}

/// Whether a client's first bytes are a start-up message of PostgreSQL, or ask for TLS or a cancellation.
pub fn opens_postgres(bytes: &[u8]) -> bool {
    matches!(bytes, [0, 0, _, _, 0, 3, ..] | [0, 0, _, _, 0x04, 0xd2, ..])
}

/// Whether a server's first bytes are the greeting of MySQL.
pub fn opens_mysql(bytes: &[u8]) -> bool {
    matches!(bytes, [_, _, 0, 0, 10, b'0'..=b'9', ..])
}

/// Whether a client's first bytes are a command of Redis.
pub fn opens_redis(bytes: &[u8]) -> bool {
    matches!(bytes, [b'*', b'1'..=b'9', ..])
}

/// Whether a client's first bytes begin with the request line of HTTP/1.
pub(super) fn opens_http(bytes: &[u8]) -> bool {
    let line = bytes.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let method = line.split(|byte| *byte == b' ').next().unwrap_or_default();
    let has_version = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
    has_version && HTTP_METHODS.iter().any(|known| known.as_bytes() == method)
}

/// Whether such a request only begins a WebSocket, as those of debuggers and browsers do.
pub(super) fn opens_websocket(request: &[u8]) -> bool {
    memchr::memmem::find(&request.to_ascii_lowercase(), b"\r\nsec-websocket-key:").is_some()
}

impl Protocol {
    /// That of a system with this kind of client, or else with this port for clients.
    pub fn of(client: &str, port: Option<u16>) -> Option<Protocol> {
        let by_client = PROTOCOLS.iter().find(|(_, name, _)| *name == client);
        let by_port = PROTOCOLS.iter().find(|(_, _, ports)| port.is_some_and(|port| ports.contains(&port)));
        by_client.or(by_port).map(|(protocol, ..)| *protocol)
    }

    /// Whether its servers may listen on a Unix socket.
    pub(super) fn has_unix_sockets(self) -> bool {
        matches!(self, Protocol::MongoDb | Protocol::MySql | Protocol::Postgres | Protocol::Redis)
    }

    /// Whether a server that sends these bytes first speaks it.
    pub(super) fn is_greeting(self, opening: &[u8]) -> bool {
        match self {
            Protocol::MySql => opens_mysql(opening),
            Protocol::Nats => opening.starts_with(b"INFO {"),
            _ => false,
        }
    }

    /// Whether a client speaks it that has begun with `opening`, and now sends `latest` to this port.
    pub(super) fn is_request(self, opening: &[u8], latest: &[u8], port: Option<u16>) -> bool {
        let has = |text: &str| memchr::memmem::find(latest, text.as_bytes()).is_some();
        let is_tls = matches!(opening, [0x16, 3, ..]);
        if is_tls {
            // TLS shows only the name of the server, and sometimes that of the protocol.
            let is_usual_port = Protocol::of("", port) == Some(self);
            return is_usual_port
                || self == Protocol::Postgres && has("\npostgresql")
                || self == Protocol::S3 && has("s3.") && has(".amazonaws.com");
        }
        match self {
            Protocol::Amqp => opening.starts_with(b"AMQP"),
            // The version, flags, a stream, and STARTUP or OPTIONS.
            Protocol::Cassandra => matches!(opening, [3..=6 | 0x41 | 0x42, _, _, _, 1 | 5, 0, 0, ..]),
            Protocol::Consul => CONSUL_PATHS.into_iter().any(has),
            Protocol::Etcd => {
                ETCD_PATHS.into_iter().any(has) || memchr::memmem::find(latest, ETCD_PATH).is_some()
            }
            // A length, then Metadata, SaslHandshake or ApiVersions, its version, and a small correlation id.
            Protocol::Kafka => matches!(opening, [0, 0, _, _, 0, 3 | 17 | 18, 0, _, 0, ..]),
            // A length, an id, no request that it answers, and OP_QUERY or OP_MSG.
            Protocol::MongoDb => {
                matches!(opening, [_, _, _, 0, _, _, _, _, 0, 0, 0, 0, 0xd4 | 0xdd, 7, 0, 0, ..])
            }
            Protocol::MySql | Protocol::Nats => false,
            Protocol::Postgres => opens_postgres(opening),
            Protocol::Redis => {
                opens_redis(opening) || is_inline_command(opening) && port != Some(MEMCACHED_PORT)
            }
            Protocol::S3 => has("/s3/aws4_request") || has("%2Fs3%2Faws4_request"),
            // The length of a request for a session, and version 0.
            Protocol::ZooKeeper => matches!(opening, [0, 0, 0, 28..=45, 0, 0, 0, 0, ..]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_opening_is_recognised_as_its_own_protocol_only() {
        let openings: [(Option<Protocol>, &[u8]); 17] = [
            (Some(Protocol::Amqp), b"AMQP\0\0\x09\x01"),
            (Some(Protocol::Cassandra), b"\x04\0\0\0\x05\0\0\0\0"),
            (Some(Protocol::Consul), b"PUT /v1/kv/a HTTP/1.1\r\n"),
            (Some(Protocol::Etcd), b"POST /v3/kv/put HTTP/1.1\r\n"),
            (Some(Protocol::Etcd), b"\x45\x8f\x60\xa9\x24\x88\x2d\x9d\xcb\x65\x71\xaf\x9b\x8b\x1a\xed\x4f"),
            (Some(Protocol::Kafka), b"\0\0\0\x24\0\x12\0\x03\0\0\0\x01\0\x07rdkafka"),
            (Some(Protocol::MongoDb), b"\x34\x01\0\0\x67\x45\x8b\x6b\0\0\0\0\xd4\x07\0\0"),
            (Some(Protocol::Postgres), b"\0\0\0\x08\x04\xd2\x16\x2f"),
            (Some(Protocol::Postgres), b"\0\0\0\x29\0\x03\0\0user\0ada\0"),
            (Some(Protocol::Redis), b"*1\r\n$7\r\nFLUSHDB\r\n"),
            (Some(Protocol::Redis), b"FLUSHALL\r\n"),
            (Some(Protocol::S3), b"PUT /b/k HTTP/1.1\r\nAuthorization: Credential=a/1/eu/s3/aws4_request"),
            (Some(Protocol::ZooKeeper), b"\0\0\0\x2d\0\0\0\0\0\0\0\0"),
            (None, b"GET /v1/health HTTP/1.1\r\n"),
            (None, b"DELETE /orders/1 HTTP/1.1\r\n"),
            (Some(Protocol::Redis), b"set a 1\r\n"),
            (None, b"\x16\x03\x01\x02\0\x01"),
        ];
        for (expected, bytes) in openings {
            let all = PROTOCOLS.iter().map(|(protocol, ..)| *protocol);
            let found = Vec::from_iter(all.filter(|protocol| protocol.is_request(bytes, bytes, Some(443))));
            assert_eq!(found, Vec::from_iter(expected), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn only_a_request_line_opens_http() {
        let upgrade = b"GET /debug HTTP/1.1\r\nSec-WebSocket-Key: a\r\n\r\n";
        assert!(opens_http(b"POST /charges HTTP/1.0\r\n") && !opens_websocket(b"POST /charges HTTP/1.0\r\n"));
        assert!(opens_http(upgrade) && opens_websocket(upgrade));
        for other in
            [&b"GET key\r\n"[..], b"PRI * HTTP/2.0\r\n", b"CONNECT a:1 HTTP/1.1\r\n", b"JDWP-Handshake"]
        {
            assert!(!opens_http(other), "{}", other.escape_ascii());
        }
    }

    #[test]
    fn tls_is_recognised_by_its_port_and_a_greeting_by_its_bytes() {
        let hello = b"\x16\x03\x01\x02\0\x01";
        assert!(Protocol::Redis.is_request(hello, hello, Some(6380)));
        assert!(!Protocol::Redis.is_request(hello, hello, Some(5671)));
        let line = b"set key 0 0 1\r\n";
        assert!(!Protocol::Redis.is_request(line, line, Some(MEMCACHED_PORT)));
        assert!(Protocol::MySql.is_greeting(b"\x4a\0\0\0\x0a8.4.0\0"));
        assert!(Protocol::Nats.is_greeting(b"INFO {\"server_id\""));
        assert!(!Protocol::MySql.is_greeting(b"220 mail ESMTP\r\n"));
    }
}
