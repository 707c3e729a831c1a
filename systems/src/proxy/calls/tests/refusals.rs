//! What the server and the client get when a request is refused.

use super::super::Side::{self, Client, Server};
use super::super::{Conversation, Editor, Message};
use super::{lines, mysql_packets, postgres_messages, redis_commands, samples, sized};
use elenchus_core::call_fault::Action::{self, Conflict, ReadOnly};
use elenchus_core::call_fault::Loss;

type Turn = (Side, Vec<u8>);

/// A connection whose bytes arrive one by one.
#[derive(Default)]
struct Connection {
    conversation: Conversation,
    editor: Editor,
    /// It hits the next request that can have it.
    armed: Option<Action>,
    last: Option<Message>,
}

impl Connection {
    fn send(&mut self, (side, bytes): &Turn) -> Vec<u8> {
        let mut report = |message: Message, _| {
            let refusal = self.armed.take_if(|action| message.refusals.contains(action));
            self.last = Some(message);
            refusal
        };
        let edit = |byte| self.editor.edit(&mut self.conversation, *side, byte, &mut report).bytes;
        bytes.chunks(1).flat_map(edit).collect()
    }

    #[track_caller]
    fn expect(&mut self, sent: Turn, passed: Turn) {
        assert_eq!(self.send(&sent).escape_ascii().to_string(), passed.1.escape_ascii().to_string());
    }

    fn postgres() -> Connection {
        let mut connection = Connection::default();
        connection.send(&(Client, sized(b"\0\x03\0\0\0")));
        connection.send(&postgres_messages(Server, &[b"ZI"]));
        connection
    }

    /// Runs a statement of PostgreSQL that leaves this status. Returns the refusals that it could have had.
    fn query(&mut self, text: &str, status: u8) -> Vec<Action> {
        self.send(&postgres_messages(Client, &[format!("Q{text}\0").as_bytes()]));
        let refusals = self.last.take().unwrap().refusals;
        self.send(&postgres_messages(Server, &[&[b'Z', status]]));
        refusals
    }
}

/// Refuses every request that can be refused.
pub(super) fn refuse_all(turns: &[Turn]) {
    let mut connection = Connection::default();
    for (side, bytes) in turns {
        let mut refuse =
            |message: Message, _| message.refusals.into_iter().rfind(|it| Editor::carries_out(*it));
        connection.editor.edit(&mut connection.conversation, *side, bytes, &mut refuse);
    }
}

#[test]
fn without_a_refusal_no_byte_changes() {
    for (turns, _) in samples() {
        let mut connection = Connection::default();
        for turn in turns {
            assert!(connection.send(&turn) == turn.1, "{}", turn.1.escape_ascii());
        }
    }
}

#[test]
fn postgres_refuses_only_where_a_real_server_could() {
    let mut connection = Connection::postgres();
    let steps: [(&str, u8, &[Action]); 13] = [
        ("BEGIN", b'T', &[]),
        ("SELECT 1 FROM t", b'T', &[]),
        ("SELECT 1 FROM t FOR UPDATE SKIP LOCKED", b'T', &[]),
        ("SELECT 1 FROM t FOR UPDATE", b'T', &[Conflict, ReadOnly]),
        ("DELETE FROM t", b'T', &[Conflict, ReadOnly]),
        ("DELETE FROM t", b'T', &[Conflict]),
        ("COMMIT", b'I', &[]),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE", b'T', &[]),
        ("DELETE FROM t", b'T', &[Conflict, ReadOnly]),
        ("COMMIT", b'I', &[Conflict]),
        ("BEGIN; DELETE FROM unknown", b'E', &[]),
        ("DELETE FROM t", b'E', &[]),
        ("COMMIT", b'I', &[]),
    ];
    for (text, status, refusals) in steps {
        assert_eq!(connection.query(text, status), refusals, "{text}");
    }
}

#[test]
fn a_refused_commit_of_postgres_rolls_back_and_skips_to_sync() {
    let send = postgres_messages;
    let mut connection = Connection::postgres();
    connection.query("SET default_transaction_isolation TO 'serializable'", b'I');
    connection.query("BEGIN; DELETE FROM t", b'T');
    connection.armed = Some(Conflict);
    let [parse, bind]: [&[u8]; 2] = [b"P\0COMMIT\0\0\0", b"B\0\0\0\0\0\0\0\0"];
    connection.expect(
        send(Client, &[parse, bind, b"E\0\0\0\0\0", b"S"]),
        send(Client, &[parse, bind, b"QROLLBACK\0", b"Erefused_by_elenchus\0\0\0\0\0", b"S"]),
    );
    let error =
        b"ESERROR\0VERROR\0C40001\0Mcould not serialize access due to read/write dependencies among transactions\0\0";
    connection.expect(
        send(Server, &[b"1", b"2", b"CROLLBACK\0", b"ZI", b"EC34000\0\0", b"ZI"]),
        send(Server, &[b"1", b"2", error, b"ZI"]),
    );
}

#[test]
fn a_deadlock_of_mysql_rolls_back_and_the_retry_gets_its_types() {
    const OK: &[u8] = b"\0\0\0\x02\0\0\0";
    let send = mysql_packets;
    let mut connection = Connection::default();
    connection.send(&send(Server, 0, &[b"\x0a8.4.0\0"]));
    connection.send(&send(Client, 1, &[&[0; 32]]));
    connection.send(&send(Server, 2, &[OK]));
    connection.send(&send(Client, 0, &[b"\x16DELETE FROM t WHERE id = ?"]));
    connection.send(&send(Server, 1, &[b"\0\x01\0\0\0\0\0\x01\0\0\0\0"]));
    let execute =
        |types: &[u8]| send(Client, 0, &[&[b"\x17\x01\0\0\0\0\x01\0\0\0\0", types, b"\x07"].concat()]);
    connection.armed = Some(Conflict);
    connection.expect(execute(b"\x01\x01\0"), send(Client, 0, &[b"\x03ROLLBACK AND NO CHAIN NO RELEASE"]));
    let error = b"\xff\xbd\x04#40001Deadlock found when trying to get lock; try restarting transaction";
    connection.expect(send(Server, 1, &[OK]), send(Server, 1, &[error]));
    connection.expect(execute(b"\0"), execute(b"\x01\x01\0"));
    connection.expect(send(Server, 1, &[OK]), send(Server, 1, &[OK]));
    connection.expect(execute(b"\0"), execute(b"\0"));
}

#[test]
fn a_read_only_redis_discards_a_transaction_in_a_pipeline() {
    let mut connection = Connection { armed: Some(ReadOnly), ..Connection::default() };
    connection.expect(
        redis_commands(&["PUBLISH news 1", "MULTI", "INCR n", "EXEC", "GET n"]),
        redis_commands(&["PUBLISH news 1", "MULTI", "INCR n", "DISCARD", "GET n"]),
    );
    let error =
        "-EXECABORT Transaction discarded because of: READONLY You can't write against a read only replica.";
    connection.expect(
        lines(Server, ":0\n+OK\n+QUEUED\n+OK\n$1\n5\n"),
        lines(Server, &format!(":0\n+OK\n+QUEUED\n{error}\n$1\n5\n")),
    );
}

#[test]
fn a_job_is_held_until_its_transaction_ends() {
    let mut connection = Connection::postgres();
    let pop = "SELECT id FROM jobs FOR UPDATE SKIP LOCKED";
    for (text, status, holds_job) in [
        ("BEGIN", b'T', false),
        (pop, b'T', true),
        ("DELETE FROM jobs", b'T', true),
        ("COMMIT", b'I', false),
        (pop, b'I', false),
    ] {
        connection.query(text, status);
        assert_eq!(connection.last.take().unwrap().loss == Loss::Turn, holds_job, "{text}");
    }
}
