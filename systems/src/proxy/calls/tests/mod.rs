mod effects;
mod http2;
mod kafka;
mod mongodb;
mod naming;
mod refusals;

use super::Side::{Client, Server};
use super::{Conversation, Kind, Message, Side};
use elenchus_core::random::{Rng, Seed};

/// What each side sends, in turn.
type Turns = Vec<(Side, Vec<u8>)>;

/// It is in every value and password of the samples.
const SECRET: &str = "hunter";

/// The messages of a conversation whose bytes arrive in pieces of the sizes that `size` chooses.
fn messages(turns: &Turns, mut size: impl FnMut() -> usize) -> Vec<Message> {
    let mut conversation = Conversation::default();
    let mut messages = Vec::new();
    for (side, bytes) in turns {
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (piece, later) = rest.split_at(size().min(rest.len()));
            conversation.watch(*side, piece, &mut |message, position| {
                assert!(position.unread <= piece.len());
                messages.push(message);
            });
            rest = later;
        }
    }
    messages
}

fn decoded(turns: &Turns, size: impl FnMut() -> usize) -> Vec<String> {
    let line = |message: Message| match message.kind {
        Kind::Request => message.name,
        Kind::Reply(shape) => format!("{} -> {}", message.name, shape.name()),
        Kind::Push => format!("<- {}", message.name),
    };
    messages(turns, size).into_iter().map(line).collect()
}

fn whole(turns: &Turns) -> Vec<String> {
    decoded(turns, || usize::MAX)
}

fn redis_commands(lines: &[&str]) -> (Side, Vec<u8>) {
    let word = |word: &str| format!("${}\r\n{word}\r\n", word.len());
    let command = |line: &&str| {
        format!("*{}\r\n{}", line.split(' ').count(), String::from_iter(line.split(' ').map(word)))
    };
    (Client, String::from_iter(lines.iter().map(command)).into_bytes())
}

/// With CR before each LF.
fn lines(side: Side, text: &str) -> (Side, Vec<u8>) {
    (side, text.replace('\n', "\r\n").into_bytes())
}

fn sized(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

/// Each is a type and a body.
fn postgres_messages(side: Side, messages: &[&[u8]]) -> (Side, Vec<u8>) {
    (side, Vec::from_iter(messages.iter().flat_map(|it| [&it[..1], &sized(&it[1..])].concat())))
}

/// `first` is the sequence number of the first.
fn mysql_packets(side: Side, first: u8, bodies: &[&[u8]]) -> (Side, Vec<u8>) {
    let packet = |(sequence, body): (u8, &&[u8])| {
        [&(body.len() as u32).to_le_bytes()[..3], &[sequence], body].concat()
    };
    (side, Vec::from_iter((first..).zip(bodies).flat_map(packet)))
}

fn amqp_frame(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind, 0, 1][..], &(body.len() as u32).to_be_bytes(), body, &[0xce]].concat()
}

fn redis() -> (Turns, &'static [&'static str]) {
    let commands = redis_commands;
    let server = |text| lines(Server, text);
    let turns = vec![
        commands(&["AUTH hunter", "hello 3 AUTH ada hunter"]),
        server("+OK\n%1\n$5\nproto\n:3\n"),
        commands(&[
            &format!("SET job:17 {}", SECRET.repeat(20_000)),
            "GET job:0f8fad5b-d9cb-469f-a165-70867728950e",
        ]),
        server("+OK\n_\n"),
        commands(&["MULTI"]),
        server("+OK\n"),
        commands(&["LPUSH jobs hunter", "LPUSH jobs hunter", "EXEC"]),
        server("+QUEUED\n+QUEUED\n*2\n:1\n:2\n"),
        commands(&[
            "EVALSHA 63143b6f8007b98c53ca2149822777b3566f9241 1 lock hunter",
            "EVAL return 1 lock hunter",
            "EVAL return 0 hunter",
        ]),
        server("-NOSCRIPT\n$-1\n*1\n*0\n"),
        commands(&["SUBSCRIBE news sport"]),
        server(">3\n$9\nsubscribe\n$4\nnews\n:1\n>3\n$9\nsubscribe\n$5\nsport\n:2\n"),
        commands(&["PING hunter"]),
        server(">3\n$7\nmessage\n$4\nnews\n$6\nhunter\n$6\nhunter\n"),
    ];
    let expected = &[
        "AUTH",
        "HELLO",
        "AUTH -> value",
        "HELLO -> value",
        "SET job:#",
        "GET job:#",
        "SET job:# -> value",
        "GET job:# -> empty",
        "MULTI; LPUSH jobs; EXEC",
        "MULTI; LPUSH jobs; EXEC -> value",
        "EVAL 63143b lock",
        "EVAL 63143b lock",
        "EVAL 63143b",
        "EVAL 63143b lock -> error",
        "EVAL 63143b lock -> empty",
        "EVAL 63143b -> empty",
        "SUBSCRIBE news",
        "SUBSCRIBE news -> value",
        "PING",
        "<- message news",
        "PING -> value",
    ];
    (turns, expected)
}

fn postgres() -> (Turns, &'static [&'static str]) {
    let send = postgres_messages;
    let turns = vec![
        (Client, sized(&80_877_103_u32.to_be_bytes())),
        (Server, b"N".to_vec()),
        (Client, sized(b"\0\x03\0\0user\0hunter\0\0")),
        send(Server, &[b"R\0\0\0\x03"]),
        send(Client, &[b"phunter\0"]),
        send(Server, &[b"R\0\0\0\0", b"ZI"]),
        send(Client, &[b"Ps1\0SELECT take($1, $2)\0\0\0", b"DSs1\0", b"H"]),
        send(Server, &[b"1", b"t\0\0", b"T\0\0"]),
        send(Client, &[b"B\0s1\0\0\0hunter", b"E\0\0\0\0\0", b"S"]),
        send(
            Server,
            &[b"2", b"D\0\x01\0\0\0\x06hunter", b"CSELECT 1\0", b"A\0\0\0\x07jobs\0hunter\0", b"ZT"],
        ),
        send(Client, &[b"QCOMMIT\0"]),
        send(Server, &[b"ESERROR\0Mhunter\0\0", b"ZI"]),
        send(Client, &[b"B\0s1\0\0\0", b"E\0\0\0\0\0", b"S", b"X"]),
        send(Server, &[b"2", b"D\0\x01\xff\xff\xff\xff", b"CSELECT 1\0", b"ZI"]),
    ];
    let expected = &[
        "connect",
        "connect -> empty",
        "prepare SELECT take(?)",
        "prepare SELECT take(?) -> empty",
        "SELECT take(?)",
        "<- NOTIFY jobs",
        "SELECT take(?) -> value",
        "COMMIT after SELECT take(?) (value)",
        "COMMIT after SELECT take(?) (value) -> error",
        "SELECT take(?)",
        "SELECT take(?) -> empty",
    ];
    (turns, expected)
}

fn mysql() -> (Turns, &'static [&'static str]) {
    let send = mysql_packets;
    let (ok, classic_end): (&[u8], &[u8]) = (b"\0\0\0\x02\0\0\0", b"\xfe\0\0\x02\0");
    let turns = vec![
        send(Server, 0, &[b"\x0a10.11.0\0"]),
        send(Client, 1, &[b"\x05\x02\0\0hunter"]),
        send(Server, 2, &[b"\xfeother_plugin\0"]),
        send(Client, 3, &[b"hunter"]),
        send(Server, 4, &[ok]),
        send(Client, 0, &[b"\x03SELECT a FROM t WHERE b = \"hunter\""]),
        send(Server, 1, &[b"\x01", b"\x03def", classic_end, classic_end]),
        send(Client, 0, &[b"\x03\0\x01SELECT 1"]),
        send(Server, 1, &[b"\x01", b"\x03def", b"\x06hunter", b"\xfe\0\0\x02\0\0\0"]),
        send(Client, 0, &[b"\x16INSERT INTO t VALUES (?, ?)"]),
        send(Server, 1, &[b"\0\x07\0\0\0\0\0\x02\0", b"\x03def", b"\x03def", classic_end]),
        send(Client, 0, &[b"\x17\x07\0\0\0hunter"]),
        send(Server, 1, &[b"\0\x01\0\x02\0\0\0"]),
        send(Client, 0, &[b"\x19\x07\0\0\0"]),
        send(Client, 0, &[b"\x03commit"]),
        send(Server, 1, &[b"\xff\x15\x04hunter"]),
    ];
    let expected = &[
        "connect",
        "connect -> empty",
        "SELECT a FROM t WHERE b = ?",
        "SELECT a FROM t WHERE b = ? -> empty",
        "SELECT ?",
        "SELECT ? -> value",
        "prepare INSERT INTO t VALUES (?)",
        "prepare INSERT INTO t VALUES (?) -> empty",
        "INSERT INTO t VALUES (?)",
        "INSERT INTO t VALUES (?) -> value",
        "COMMIT after INSERT INTO t VALUES (?) (value)",
        "COMMIT after INSERT INTO t VALUES (?) (value) -> error",
    ];
    (turns, expected)
}

fn amqp() -> (Turns, &'static [&'static str]) {
    let frame = amqp_frame;
    let method = |class: u8, method: u8| frame(1, &[&[0, class, 0, method], SECRET.as_bytes()].concat());
    let content = || [frame(2, b"\0\x3c"), frame(3, SECRET.as_bytes()), frame(8, b"")].concat();
    let turns = vec![
        (Client, super::amqp::HEADER.to_vec()),
        (Server, method(10, 10)),
        (Client, [method(50, 10), method(60, 40), content(), method(60, 70)].concat()),
        (Server, [method(50, 11), method(60, 80), method(60, 72), method(60, 60), content()].concat()),
        (Client, [method(60, 80), method(7, 7)].concat()),
    ];
    let expected = &[
        "connect",
        "connect -> value",
        "queue.declare",
        "basic.publish",
        "basic.get",
        "queue.declare -> value",
        "basic.publish -> value",
        "basic.get -> empty",
        "<- basic.deliver",
        "basic.ack",
        "method 7.7",
    ];
    (turns, expected)
}

fn http() -> (Turns, &'static [&'static str]) {
    let send = lines;
    let turns = vec![
        send(
            Client,
            "POST /v3/orders/17?token=hunter HTTP/1.1\nAuthorization: hunter\ncontent-length: 6\n\n",
        ),
        send(Server, "HTTP/1.1 100 Continue\n\n"),
        send(Client, "hunterHEAD http://ada:hunter@shop/orders HTTP/1.1\n\n"),
        send(
            Server,
            "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n6\nhunter\n0\nA: b\n\nHTTP/1.1 200 OK\nContent-Length: 9\n\n",
        ),
        send(Client, "GET / HTTP/1.1\n\n"),
        send(Server, "HTTP/1.1 503 No\n\nhunter\n\nHTTP/1.1 200 OK\n\n"),
    ];
    let expected = &[
        "POST /v3/orders/#",
        "HEAD /orders",
        "POST /v3/orders/# -> value",
        "HEAD /orders -> empty",
        "GET /",
        "GET / -> error",
    ];
    (turns, expected)
}

fn samples() -> [(Turns, &'static [&'static str]); 8] {
    [redis(), postgres(), mysql(), amqp(), http(), http2::sample(), kafka::sample(), mongodb::sample()]
}

#[test]
fn each_protocol_has_the_same_calls_however_its_bytes_are_split() {
    for (turns, expected) in samples() {
        assert_eq!(whole(&turns), expected);
        assert_eq!(decoded(&turns, || 1), expected);
        assert!(!expected.concat().contains(SECRET));
        for seed in 0..20 {
            let mut rng = Seed(seed).rng();
            assert_eq!(decoded(&turns, || rng.between(1, 40) as usize), expected, "seed {seed}");
        }
    }
}

#[test]
fn a_truncated_conversation_has_the_first_calls_of_the_whole() {
    for (turns, expected) in samples() {
        for (count, (side, bytes)) in turns.iter().enumerate() {
            for length in 0..bytes.len().min(200) {
                let truncated = [&turns[..count], &[(*side, bytes[..length].to_vec())]].concat();
                let calls = whole(&truncated);
                assert_eq!(calls, expected[..calls.len()], "turn {count}, {length} bytes");
            }
        }
    }
}

#[test]
fn damaged_and_arbitrary_bytes_give_short_printable_names() {
    let below = |rng: &mut Rng, limit: usize| rng.between(0, limit as u64 - 1) as usize;
    for turns in samples().map(|(turns, _)| turns).into_iter().chain(effects::conversations()) {
        for seed in 0..400 {
            let mut rng = Seed(seed).rng();
            let mut damaged = Vec::from_iter(
                turns.iter().map(|(side, bytes)| (*side, bytes[..bytes.len().min(300)].to_vec())),
            );
            for _ in 0..1 << (seed % 8) {
                let turn = below(&mut rng, damaged.len());
                let (side, bytes) = &mut damaged[turn];
                let at = below(&mut rng, bytes.len());
                bytes[at] = *rng.pick(&[0, 1, 0xff, b'\n', b'\'', b'$', b'*', b'9', seed as u8]);
                if rng.chance(1, 20) {
                    *side = *rng.pick(&[Client, Server]);
                }
            }
            if seed % 3 == 0 {
                refusals::refuse_all(&damaged);
            }
            for name in decoded(&damaged, || rng.between(1, 100) as usize) {
                assert!(
                    name.len() < 128 && name.chars().all(|c| c.is_ascii_graphic() || c == ' '),
                    "seed {seed}: {name:?}"
                );
            }
        }
    }
}

#[test]
fn tls_and_other_protocols_are_exchanges_of_bytes() {
    let exchange =
        [(Client, b"\x16\x03\x01 hunter".to_vec()), (Client, b"more".to_vec()), (Server, b"?".to_vec())];
    let calls = whole(&Vec::from_iter(exchange.iter().cycle().take(3 * 100).cloned()));
    assert_eq!(calls[..3], ["exchange 1", "exchange 1 -> value", "exchange 2"]);
    assert_eq!((calls.len(), calls[199].as_str()), (200, "a later exchange -> value"));

    let encrypted_postgres = [&postgres().0[..1], &[(Server, b"S".to_vec())], &exchange].concat();
    assert_eq!(whole(&encrypted_postgres), ["exchange 1", "exchange 1 -> value"]);
    assert_eq!(whole(&vec![(Server, b"INFO {}\r\n".to_vec())]), ["<- greeting"]);
    assert_eq!(
        whole(&vec![(Client, b"?".to_vec()), (Server, b"!".to_vec())]),
        ["exchange 1", "exchange 1 -> value"]
    );
}

#[test]
fn a_pipeline_without_replies_is_not_remembered_for_ever() {
    let calls = whole(&vec![(Client, b"*1\r\n$4\r\nPING\r\n".repeat(140_000))]);
    assert!(calls.len() < 135_000);
}
