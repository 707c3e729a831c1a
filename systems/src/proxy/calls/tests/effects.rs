//! Which replies confirm writes, and which writes are the same.
//!
//! In an expected effect, each distinct write is a letter, in the order in which they first take effect. A capital letter
//! is an idempotent write, `open` is one that is not committed yet, `?` may be one, and `-` is no effect.

use super::super::Side::{Client, Server};
use super::super::sql::{Dialect, Query};
use super::super::{Conversation, Effect, Kind, Side, amqp, names};
use super::{Turns, amqp_frame, lines, messages, mysql_packets, postgres_messages, redis_commands, sized};
use elenchus_core::call_fault::Loss;
use elenchus_core::random::Seed;

/// What each side sends, and the effects of the replies in it.
#[derive(Default)]
struct Case {
    turns: Turns,
    effects: Vec<&'static str>,
}

impl Case {
    fn add(&mut self, request: (Side, Vec<u8>), reply: (Side, Vec<u8>), effects: &'static str) {
        self.turns.extend([request, reply]);
        self.effects.extend(effects.split_whitespace());
    }

    fn check(&self) {
        assert_eq!(effects(&self.turns, || usize::MAX), self.effects);
        assert_eq!(effects(&self.turns, || 1), self.effects);
        for seed in 0..5 {
            let mut rng = Seed(seed).rng();
            assert_eq!(effects(&self.turns, || rng.between(1, 40) as usize), self.effects, "seed {seed}");
        }
    }
}

pub(super) fn effects(turns: &Turns, size: impl FnMut() -> usize) -> Vec<String> {
    let mut digests = Vec::new();
    let mut letter = |digest: u64, is_idempotent: bool| {
        if !digests.contains(&digest) {
            digests.push(digest);
        }
        let number = digests.iter().position(|other| *other == digest).unwrap() as u8;
        char::from(number + if is_idempotent { b'A' } else { b'a' })
    };
    let replies = messages(turns, size).into_iter().filter(|message| matches!(message.kind, Kind::Reply(_)));
    let shown = replies.map(|reply| match reply.effect {
        Effect::None => "-".into(),
        Effect::Unknown => "?".into(),
        Effect::Uncommitted => "open".into(),
        Effect::Committed(writes) => {
            writes.iter().map(|write| letter(write.digest, write.is_idempotent)).collect()
        }
    });
    shown.collect()
}

pub(super) fn conversations() -> [Turns; 6] {
    [postgres_simple(), postgres_extended(), mysql(), redis(), amqp(), http()].map(|case| case.turns)
}

fn postgres_login() -> Case {
    let mut case = Case::default();
    case.add((Client, sized(b"\0\x03\0\0\0")), postgres_messages(Server, &[b"ZI"]), "-");
    case
}

/// Messages with their types, separated by `|`.
fn postgres(side: Side, text: &str) -> (Side, Vec<u8>) {
    postgres_messages(side, &Vec::from_iter(text.split('|').map(str::as_bytes)))
}

const COUNTED_UPDATE: &str = "WITH c AS (UPDATE t SET n = n + 1 WHERE a RETURNING 1) SELECT count(*) FROM c";

fn postgres_simple() -> Case {
    let mut case = postgres_login();
    for (sql, reply, effect) in [
        ("INSERT INTO t VALUES (1)", "CINSERT 0 1\0|ZI", "a"),
        ("INSERT  INTO t VALUES (1) /* again */;", "CINSERT 0 1\0|ZI", "a"),
        ("INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING", "CINSERT 0 0\0|ZI", "-"),
        ("WITH c AS (INSERT INTO t VALUES (1)) SELECT 1", "CSELECT 1\0|ZI", "b"),
        ("WITH c AS (SELECT 1 FOR UPDATE) SELECT (replace(a, b, c))", "CSELECT 1\0|ZI", "-"),
        ("INSERT INTO t VALUES (1); DELETE FROM t", "CINSERT 0 1\0|CDELETE 10\0|ZI", "aC"),
        ("INSERT INTO t VALUES (1); SELECT 1/0", "CINSERT 0 1\0|E|ZI", "-"),
        ("BEGIN; INSERT INTO t VALUES (1)", "CBEGIN\0|CINSERT 0 1\0|ZT", "open"),
        ("SAVEPOINT outer_one", "CSAVEPOINT\0|ZT", "-"),
        ("DELETE FROM t; SAVEPOINT inner_one", "CDELETE 1\0|CSAVEPOINT\0|ZT", "open"),
        ("SELECT 1/0", "E|ZE", "-"),
        ("ROLLBACK TO \"outer_one\"", "CROLLBACK\0|ZT", "-"),
        ("COMMIT", "CCOMMIT\0|ZI", "a"),
        ("BEGIN; DELETE FROM t; SELECT 1/0", "CBEGIN\0|CDELETE 1\0|E|ZE", "open"),
        ("COMMIT", "CROLLBACK\0|ZI", "-"),
        ("BEGIN; DELETE FROM t", "CBEGIN\0|CDELETE 1\0|ZT", "open"),
        ("COMMIT", "E|ZI", "-"),
        ("UPDATE t SET n = n + 1 WHERE a = (TABLE u FOR UPDATE SKIP LOCKED)", "D..one|CUPDATE 1\0|ZI", "d"),
        ("UPDATE t SET n = n + 1 WHERE a = (TABLE u FOR UPDATE SKIP LOCKED)", "D..two|CUPDATE 1\0|ZI", "e"),
        (COUNTED_UPDATE, "D..\0\0\0\x011|CSELECT 1\0|ZI", "f"),
        (COUNTED_UPDATE, "D..\0\0\0\x010|CSELECT 1\0|ZI", "F"),
        (COUNTED_UPDATE, "D..\0\0\0\x08\0\0\0\0\0\0\0\0|CSELECT 1\0|ZI", "F"),
    ] {
        case.add(postgres(Client, &format!("Q{sql}\0")), postgres(Server, reply), effect);
    }
    case
}

/// Executes the statement with this id, with one parameter.
fn execute(id: &str, value: char) -> String {
    format!("B\0{id}\0\0\0\0\x01\0\0\0\x01{value}\0\0|E\0\0\0\0\0")
}

fn postgres_extended() -> Case {
    const INSERTED: &str = "2|CINSERT 0 1\0";
    let prepare = |id: &str, sql: &str| format!("P{id}\0{sql}\0\0\0");
    let insert = |id| prepare(id, "INSERT INTO t VALUES ($1) RETURNING a");
    let unnamed = |sql| format!("{}|B\0\0\0\0\0\0\0\0|E\0\0\0\0\0", prepare("", sql));
    let x = execute("s1", 'x');
    let y = execute("s1", 'y');
    let copy = format!("{}|S", unnamed("COPY t FROM STDIN"));
    let mut case = postgres_login();
    for (request, reply, effects) in [
        (format!("{}|{}|S", insert(""), execute("", 'x')), format!("1|{INSERTED}|ZI"), "a"),
        (
            format!("{}|{x}|{y}|{}|S", insert("s1"), unnamed("SELECT 1")),
            format!("1|{INSERTED}|{INSERTED}|1|2|CSELECT 1\0|ZI"),
            "a b -",
        ),
        // An error undoes the statements before it, and skips those after it.
        (format!("{x}|{y}|{x}|S"), format!("{INSERTED}|E|ZI"), "- - -"),
        // A deferred constraint fails at the commit.
        (format!("{x}|{y}|S"), format!("{INSERTED}|{INSERTED}|E|ZI"), "- -"),
        (format!("{x}|H"), INSERTED.into(), "open"),
        ("S".into(), "ZI".into(), "a"),
        (
            format!("{}|{x}|{}|{y}|S", unnamed("BEGIN"), unnamed("COMMIT")),
            format!("CBEGIN\0|{INSERTED}|CCOMMIT\0|{INSERTED}|ZI"),
            "- open a b",
        ),
        // The client wants only the first row.
        (format!("{x}|S"), "2|D..x|s|ZI".into(), "a"),
        (copy.clone(), "1|2|G".into(), ""),
        ("done|c|S".into(), "CCOPY 1\0|ZI".into(), "c"),
        (copy, "1|2|G".into(), ""),
        ("dtwo|c|S".into(), "CCOPY 1\0|ZI".into(), "d"),
        (format!("{y}|S"), format!("{INSERTED}|ZI"), "b"),
        (format!("{}|S", execute("unknown", 'x')), format!("{INSERTED}|ZI"), "-"),
    ] {
        case.add(postgres(Client, &request), postgres(Server, &reply), effects);
    }
    case
}

fn mysql() -> Case {
    const INSERT: &[u8] = b"\x03INSERT INTO t VALUES (1)";
    const RETURNING: &[u8] = b"\x03INSERT INTO t VALUES (1) RETURNING a";
    // An OK packet has the number of rows, the last id and the status. 1 is an open transaction, and 8 a further result.
    const IDLE: &[u8] = b"\0\0\0\0\0\0\0";
    const OPEN: &[u8] = b"\0\0\0\x01\0\0\0";
    const CHANGED: &[u8] = b"\0\x01\0\0\0\0\0";
    const CHANGED_OPEN: &[u8] = b"\0\x01\0\x01\0\0\0";
    const END_OPEN: &[u8] = b"\xfe\0\0\x01\0";
    const END_IDLE: &[u8] = b"\xfe\0\0\0\0\0\0";
    let mut case = Case::default();
    case.turns.push(mysql_packets(Server, 0, &[b"\x0a10.11.0\0"]));
    case.add(mysql_packets(Client, 1, &[b"\x05\x02\0\0"]), mysql_packets(Server, 2, &[IDLE]), "-");
    let mut add = |request: &[u8], reply: &[&[u8]], effect| {
        case.add(mysql_packets(Client, 0, &[request]), mysql_packets(Server, 1, reply), effect);
    };
    add(INSERT, &[CHANGED], "a");
    add(b"\x03INSERT IGNORE INTO t VALUES (1)", &[IDLE], "-");
    add(RETURNING, &[b"\x01", b"\x03def", END_OPEN, b"\x011", END_OPEN], "open");
    add(b"\x03SAVEPOINT s", &[OPEN], "-");
    add(INSERT, &[CHANGED_OPEN], "open");
    add(b"\x03ROLLBACK TO SAVEPOINT `s`", &[OPEN], "-");
    add(b"\x03COMMIT", &[IDLE], "b");
    add(RETURNING, &[b"\x01", b"\x03def", b"\x012", END_IDLE], "b");
    add(RETURNING, &[b"\x01", b"\x03def", END_IDLE], "-");
    add(INSERT, &[CHANGED_OPEN], "open");
    add(b"\x03ROLLBACK", &[IDLE], "-");
    add(INSERT, &[CHANGED_OPEN], "open");
    add(INSERT, &[b"\xff\xbd\x04Deadlock found"], "-");
    add(b"\x03COMMIT", &[IDLE], "-");
    add(INSERT, &[CHANGED_OPEN], "open");
    add(b"\x03BEGIN", &[OPEN], "a");
    add(INSERT, &[CHANGED_OPEN], "open");
    add(b"\x1f", &[IDLE], "-");
    add(b"\x03DELETE FROM t; INSERT INTO t VALUES (1)", &[b"\0\x01\0\x08\0\0\0", CHANGED], "Ca");
    add(b"\x16INSERT INTO t VALUES (?)", &[b"\0\x07\0\0\0\0\0\x01\0"], "-");
    // Only the first execution has the type of the parameter.
    add(b"\x17\x07\0\0\0\0\x01\0\0\0\0\x01\xfe\0\x01x", &[CHANGED], "d");
    add(b"\x17\x07\0\0\0\0\x01\0\0\0\0\0\x01x", &[CHANGED], "d");
    add(b"\x17\x07\0\0\0\0\x01\0\0\0\0\0\x01y", &[CHANGED], "e");
    case
}

const PUSHING: &str =
    "redis.call('hset',KEYS[1],1,1);rcall(\"LPUSH\",KEYS[1],1);redis.call('HSET')--redis.call('DEL')";

fn redis() -> Case {
    let by_text = format!("EVAL {PUSHING} 1 jobs");
    let by_hash = format!("EVALSHA {} 1 jobs", names::hash(PUSHING.as_bytes()));
    let mut case = Case::default();
    let mut add = |commands: &[&str], reply: &str, effects| {
        case.add(redis_commands(commands), lines(Server, reply), effects);
    };
    add(&["RPUSH jobs x", "RPUSH jobs y", "rpush jobs x", "GET k"], ":1\n:2\n:3\n$1\nv\n", "a b a -");
    add(&["RPOP jobs"; 4], "$1\n0\n$0\n\n$-1\n$1\n0\n", "c d - c");
    add(&["SET k v NX", "SET k v NX", "SADD s x", "SADD s x"], "+OK\n_\n:1\n:0\n", "E - F -");
    add(&["DECR n", "DECR n", "ZADD z NX 1 x"], ":0\n-WRONGTYPE\n:0\n", "g - -");
    let transaction = ["MULTI", "RPUSH jobs x", "SADD s x", "DECR n", "RPOP jobs", "EXEC"];
    let queued = "+OK\n+QUEUED\n+QUEUED\n+QUEUED\n+QUEUED\n";
    add(&transaction, &format!("{queued}*4\n:1\n:0\n-WRONGTYPE\n$1\n0\n"), "ac");
    add(&transaction, &format!("{queued}*-1\n"), "-");
    add(&[&by_text, &by_hash, &by_hash, &by_hash], ":1\n:1\n:0\n-ERR\n", "h h h -");
    add(
        &["EVAL redis.call('GET','k') 0", "EVAL redis.call(ARGV[1]) 0 DEL", "EVALSHA 0123 0"],
        ":1\n:1\n:1\n",
        "- I J",
    );
    let poll = "EVAL if(redis.call('RPOP','jobs'))then(redis.call('INCR','taken'))end 0";
    add(&[poll; 2], "$-1\n$-1\n", "K K");
    add(&["CLIENT REPLY SKIP", "GET k", "RPUSH jobs x"], ":1\n", "a");
    add(&["CLIENT REPLY OFF", "DECR n", "CLIENT REPLY ON", "RPUSH jobs y"], "+OK\n:1\n", "- b");
    case
}

fn amqp() -> Case {
    let method = |class: u8, method: u8, rest: &[u8]| amqp_frame(1, &[&[0, class, 0, method], rest].concat());
    let publish = |body: &[u8]| [method(60, 40, b"\0\0\0\x04jobs\0"), amqp_frame(3, body)].concat();
    let confirm = |id, number, multiple| (Server, method(60, id, &[0, 0, 0, 0, 0, 0, 0, number, multiple]));
    let mut case = Case::default();
    case.add((Client, amqp::HEADER.to_vec()), (Server, method(10, 10, b"")), "-");
    case.add((Client, method(85, 10, b"")), (Server, method(85, 11, b"")), "-");
    case.add((Client, [publish(b"x"), publish(b"y"), publish(b"x")].concat()), confirm(80, 2, 1), "a b");
    case.add((Client, publish(b"y")), confirm(120, 4, 0), "-");
    case.add((Client, amqp_frame(8, b"")), confirm(80, 3, 0), "a");
    case.add((Client, method(20, 10, b"")), (Server, method(20, 11, b"")), "-");
    case.add((Client, method(90, 10, b"")), (Server, method(90, 11, b"")), "-");
    case.add((Client, [publish(b"x"), method(90, 30, b"")].concat()), (Server, method(90, 31, b"")), "-");
    case.add((Client, [publish(b"y"), method(90, 20, b"")].concat()), (Server, method(90, 21, b"")), "b");
    case
}

fn http() -> Case {
    let mut case = Case::default();
    for (request, status, effect) in [
        ("POST /orders HTTP/1.1\nDate: now\nContent-Length: 2\n\nxy", 201, "a"),
        ("POST /orders HTTP/1.1\nTransfer-Encoding: chunked\n\n1\nx\n1\ny\n0\n\n", 303, "a"),
        ("POST /orders HTTP/1.1\nContent-Length: 2\n\nxz", 200, "b"),
        ("POST /orders HTTP/1.1\n\n", 409, "-"),
        ("PUT /orders/1 HTTP/1.1\n\n", 200, "C"),
        ("PUT /orders/2 HTTP/1.1\n\n", 200, "D"),
        ("GET /orders HTTP/1.1\n\n", 200, "-"),
    ] {
        case.add(
            lines(Client, request),
            lines(Server, &format!("HTTP/1.1 {status} X\nContent-Length: 0\n\n")),
            effect,
        );
    }
    case
}

#[test]
fn postgres_says_in_its_tags_what_was_committed() {
    postgres_simple().check();
}

#[test]
fn postgres_pipelines_and_copies_keep_their_replies() {
    postgres_extended().check();
}

#[test]
fn mysql_says_in_its_status_what_was_committed() {
    mysql().check();
}

#[test]
fn redis_commands_write_only_if_their_replies_say_so() {
    redis().check();
}

#[test]
fn amqp_messages_take_effect_when_confirmed_or_committed() {
    amqp().check();
}

#[test]
fn http_requests_write_if_they_succeed() {
    http().check();
}

#[test]
fn the_end_of_a_long_value_tells_writes_apart() {
    let long = |end: char| format!("{}{end}", "v".repeat(70_000));
    let mut case = postgres_login();
    for (id, end, effect) in [("s9", 'x', "a"), ("s10", 'x', "a"), ("s10", 'y', "b")] {
        let request = format!(
            "P{id}\0INSERT INTO t VALUES ($1)\0\0\0|B\0{id}\0\0\0\0\x01\0\x01\x11\x71{}\0\0|E|S",
            long(end)
        );
        case.add(postgres(Client, &request), postgres(Server, "CINSERT 0 1\0|ZI"), effect);
    }
    assert_eq!(effects(&case.turns, || 1000), case.effects);

    let push = |end| format!("RPUSH jobs {}", long(end));
    let turns = vec![redis_commands(&[&push('x'), &push('y'), &push('x')]), lines(Server, ":1\n:2\n:3\n")];
    assert_eq!(effects(&turns, || 1000), ["a", "b", "a"]);
}

#[test]
fn the_replies_of_a_pipeline_wait_for_its_commit_and_keep_their_positions() {
    let mut conversation = Conversation::default();
    let mut watch = |(side, bytes): (Side, Vec<u8>)| {
        let mut unread = Vec::new();
        conversation.watch(side, &bytes, &mut |_, position| unread.push(position.unread));
        unread
    };
    postgres_login().turns.into_iter().for_each(|turn| _ = watch(turn));
    let execute = execute("s1", 'x');
    assert_eq!(watch(postgres(Client, &format!("{execute}|{execute}|{execute}|S"))).len(), 3);
    assert!(watch(postgres(Server, "CINSERT 0 1\0")).is_empty());
    let last = postgres(Server, "CINSERT 0 1\0|ZI").1.len();
    let rest = postgres(Server, "CINSERT 0 1\0|CINSERT 0 1\0|ZI");
    let all = rest.1.len();
    assert_eq!(watch(rest), [all, last, 0]);
}

#[test]
fn streams_exchanges_and_scripts_are_shown() {
    let last = |turns: &Turns| messages(turns, || usize::MAX).pop().unwrap();
    let command = |line: &str| last(&vec![redis_commands(&[line])]);
    assert_eq!(command("XREADGROUP GROUP streams c COUNT 1 STREAMS jobs:7 >").name, "XREADGROUP jobs:#");
    assert_eq!(command("XREAD BLOCK 0 streams news $").name, "XREAD news");
    command(&format!("SCRIPT LOAD {PUSHING}"));
    assert_eq!(command(&format!("EVALSHA {} 0", names::hash(PUSHING.as_bytes()))).detail, "HSET, LPUSH");

    let publish = |target: &[u8]| {
        let method = amqp_frame(1, &[b"\0\x3c\0\x28\0\0", target].concat());
        last(&vec![(Client, [&amqp::HEADER[..], &method].concat())]).name
    };
    assert_eq!(publish(b"\x06events\x04paid"), "basic.publish events");
    assert_eq!(publish(b"\0\x04jobs"), "basic.publish jobs");
    assert_eq!(publish(b"\0\x0bamq.gen-a_b"), "basic.publish amq.gen-#");
}

#[test]
fn a_statement_is_idempotent_unless_it_adds_rows_or_builds_on_their_values() {
    for (sql, is_idempotent) in [
        ("INSERT INTO t VALUES (1)", false),
        ("UPDATE t SET a = 1, n = coalesce(b, 2) WHERE n = 0", true),
        (r#"UPDATE t SET a = 1, "n" = ("t"."n" + 1)"#, false),
        ("INSERT INTO t VALUES (1) ON CONFLICT (a) DO UPDATE SET n = excluded.n", true),
        ("INSERT INTO t VALUES (1) ON CONFLICT (a) DO UPDATE SET n = t.n + excluded.n", false),
        ("INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE n = VALUES(n)", true),
        ("WITH d AS (DELETE FROM t RETURNING a) SELECT a FROM d", true),
        ("WITH d AS (DELETE FROM t RETURNING a) INSERT INTO u SELECT a FROM d", false),
        ("CALL top_up(1)", false),
    ] {
        let write = Query::parse(sql.as_bytes(), None, Dialect::Postgres).write(0).unwrap();
        assert_eq!(write.is_idempotent, is_idempotent, "{sql}");
    }
}

#[test]
fn the_loss_at_a_request_to_redis_and_at_its_reply_follows_from_the_command() {
    use Loss::{CacheEntry, Item, Turn, Unknown};
    for (command, reply, losses) in [
        ("LPOP jobs", "$1\na\n", [Turn, Item]),
        ("LPOP jobs", "$-1\n", [Turn, Unknown]),
        ("RPOPLPUSH jobs active", "$1\na\n", [Turn, Unknown]),
        ("EVAL redis.call('RPOP',KEYS[1]) 1 jobs", "$1\na\n", [Turn, Unknown]),
        ("SELECT 1", "+OK\n", [CacheEntry, CacheEntry]),
        ("SET page a px 5000", "+OK\n", [CacheEntry, CacheEntry]),
        ("SET lock a NX PX 5000", "+OK\n", [Unknown, Unknown]),
        ("SET order EX", "+OK\n", [Unknown, Unknown]),
    ] {
        let turns = vec![redis_commands(&[command]), lines(Server, reply)];
        let seen = Vec::from_iter(messages(&turns, || usize::MAX).iter().map(|message| message.loss));
        assert_eq!(seen, losses, "{command}");
    }
}
