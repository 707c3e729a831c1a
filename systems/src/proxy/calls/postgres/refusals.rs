//! The errors with which PostgreSQL could answer a statement, and how the server is brought into the state that follows them.
//!
//! A statement is replaced with one that fails. The server itself then aborts the transaction and skips to `Sync`.

use super::super::pieces::big_endian;
use super::super::sql::{Isolation, Query, Role, Scope};
use super::LENGTH_BYTES;
use elenchus_core::call_fault::Action;

const FAILING_QUERY: &str = "SELECT refused_by_elenchus";
/// An unknown portal, and no limit on its rows.
const FAILING_EXECUTE: &[u8] = b"refused_by_elenchus\0\0\0\0\0";

/// What the client has done in its session, as far as the possible errors depend on it.
#[derive(Default)]
pub(super) struct Session {
    /// A default that the server has set is not seen. A deadlock is possible at any level.
    default_isolation: Isolation,
    isolation: Option<Isolation>,
    has_written: bool,
    is_aborted: bool,
}

impl Session {
    /// The refusals that this query could get next.
    pub fn refusals(&self, query: &Query) -> Vec<Action> {
        match query.role(0) {
            _ if self.is_aborted => Vec::new(),
            Role::Commit if self.has_written && self.isolation() == Isolation::Serializable => {
                vec![Action::Conflict]
            }
            _ if !query.takes_locks() => Vec::new(),
            // A transaction is read-only from its start, so its first write would have failed.
            _ if self.has_written => vec![Action::Conflict],
            _ => vec![Action::Conflict, Action::ReadOnly],
        }
    }

    pub fn conflict(&self) -> Error {
        let (code, message) = match self.isolation() {
            Isolation::ReadCommitted => ("40P01", "deadlock detected"),
            Isolation::RepeatableRead => ("40001", "could not serialize access due to concurrent update"),
            Isolation::Serializable => {
                ("40001", "could not serialize access due to read/write dependencies among transactions")
            }
        };
        Error { code, message: message.into() }
    }

    pub fn note_query(&mut self, query: &Query) {
        for (role, isolation) in query.steps() {
            match role {
                Role::Write | Role::Call => self.has_written = true,
                Role::Commit | Role::Rollback => self.end_transaction(),
                _ => {}
            }
            match isolation {
                Some((Scope::Session, level)) => self.default_isolation = level,
                Some((Scope::Transaction, level)) => self.isolation = Some(level),
                None => {}
            }
        }
    }

    /// Notes that the first write of the transaction was refused.
    pub fn forget_write(&mut self) {
        self.has_written = false;
    }

    /// Takes the status in a `ReadyForQuery` that no further request awaits.
    pub fn note_status(&mut self, status: &[u8]) {
        if status == b"I" {
            self.end_transaction();
        }
        self.is_aborted = status == b"E";
    }

    fn end_transaction(&mut self) {
        *self = Session { default_isolation: self.default_isolation, ..Session::default() };
    }

    fn isolation(&self) -> Isolation {
        self.isolation.unwrap_or(self.default_isolation)
    }
}

pub(super) struct Error {
    code: &'static str,
    message: String,
}

impl Error {
    pub fn read_only(query: &Query) -> Error {
        let verb = query.name.split(' ').next().unwrap_or_default().to_ascii_uppercase();
        Error { code: "25006", message: format!("cannot execute {verb} in a read-only transaction") }
    }

    fn response(&self) -> Vec<u8> {
        let Error { code, message } = self;
        frame(b'E', format!("SERROR\0VERROR\0C{code}\0M{message}\0\0").as_bytes())
    }
}

/// A request whose stand-in has not failed yet.
pub(super) struct Refusal {
    error: Error,
    has_rolled_back: bool,
}

impl Refusal {
    /// Replaces the `Query` or `Execute` at the start of `request`.
    pub fn new(error: Error, query: &Query, request: &mut Vec<u8>) -> Refusal {
        let simple = |text: &str| frame(b'Q', format!("{text}\0").as_bytes());
        // A failed `COMMIT` has ended its transaction.
        let is_commit = query.role(0) == Role::Commit;
        let stand_in = match request.first() {
            Some(b'Q') if is_commit => simple(&format!("ROLLBACK; {FAILING_QUERY}")),
            Some(b'Q') => simple(FAILING_QUERY),
            _ if is_commit => [simple("ROLLBACK"), frame(b'E', FAILING_EXECUTE)].concat(),
            _ => frame(b'E', FAILING_EXECUTE),
        };
        let length = request.get(1..).and_then(big_endian).map_or(0, |length| 1 + length);
        request.splice(..length.min(request.len()), stand_in);
        Refusal { error, has_rolled_back: false }
    }

    /// What the client gets instead of a message of the server with this type, if anything else.
    pub fn replacement(&mut self, tag: u8) -> Option<Vec<u8>> {
        self.has_rolled_back |= tag == b'C';
        match tag {
            b'E' => Some(self.error.response()),
            b'C' | b'Z' if self.has_rolled_back => Some(Vec::new()),
            _ => None,
        }
    }
}

fn frame(tag: u8, body: &[u8]) -> Vec<u8> {
    let length = (LENGTH_BYTES + body.len()) as u32;
    [&[tag][..], &length.to_be_bytes(), body].concat()
}
