//! What the text of a query says that the server's reply does not: savepoints, writes inside `WITH`, and idempotence.

mod idempotence;
mod isolation;
mod tokens;

pub(super) use isolation::{Isolation, Scope};
pub(super) use tokens::{Dialect, Token, tokens};

use super::digest::Digest;
use super::{Write, names};
use std::sync::Arc;

/// The last statement of a longer query stands for all the rest.
const STATEMENTS_MAX: usize = 64;
const WRITING_VERBS: [&str; 5] = ["INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE"];

/// What a statement is for. A savepoint is identified by the digest of its name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It changes the rows that it counts or returns.
    Write,
    /// A procedure, which may change anything.
    Call,
    Begin,
    Commit,
    Rollback,
    Savepoint(u64),
    Release(u64),
    RollbackTo(u64),
    Other,
}

struct Statement {
    role: Role,
    digest: u64,
    is_idempotent: bool,
    is_pop: bool,
    /// Whether it is a `WITH` that returns a count or a truth value, and so has a row even if it has changed none.
    is_counting: bool,
    /// Whether it is a read that waits for the locks of its rows.
    is_locking_read: bool,
    isolation: Option<(Scope, Isolation)>,
}

/// The text of a request, which may have several statements, and the digest of its parameters.
#[derive(Clone)]
pub(super) struct Query {
    pub name: String,
    statements: Arc<[Statement]>,
    parameters: Option<u64>,
    /// Whether it takes jobs from a queue, or prepares to.
    pub takes_jobs: bool,
}

impl Query {
    /// `overflow` is the digest of the rest of a very long text.
    pub fn parse(text: &[u8], overflow: Option<u64>, dialect: Dialect) -> Query {
        // The lexer takes a letter outside ASCII for space, but it may tell two tables apart.
        let matters = |(token, text): &(Token, &[u8])| *token != Token::Space || !text[0].is_ascii();
        let words = Vec::from_iter(tokens(text, dialect).filter(matters).map(|(_, text)| text));
        let parts = words.splitn(STATEMENTS_MAX, |word| *word == b";").filter(|words| !words.is_empty());
        let mut statements = Vec::from_iter(parts.map(Statement::of));
        if let Some((last, overflow)) = statements.last_mut().zip(overflow) {
            last.digest = Digest::of_all(&[last.digest, overflow]);
        }
        let takes_jobs = statements.iter().any(|statement| statement.is_pop);
        Query {
            name: names::statement(text, dialect),
            statements: statements.into(),
            parameters: None,
            takes_jobs,
        }
    }

    /// A request without a known text. It is never reported as a write, since nothing would tell it from others.
    pub fn named(name: &str) -> Query {
        Query { name: name.into(), statements: Arc::default(), parameters: None, takes_jobs: false }
    }

    /// The request that only prepares this one.
    pub fn preparation(&self) -> Query {
        Query { takes_jobs: self.takes_jobs, ..Query::named(&format!("prepare {}", self.name)) }
    }

    /// A prepared statement whose text has not been seen, or has been forgotten.
    pub fn unknown() -> Query {
        Query::named("a prepared statement")
    }

    pub fn with_parameters(self, parameters: Option<u64>) -> Query {
        Query { parameters, ..self }
    }

    /// The role of the statement at this position.
    pub fn role(&self, position: usize) -> Role {
        self.statements.get(position).map_or(Role::Other, |statement| statement.role)
    }

    /// Whether the statement at this position takes jobs from a queue. With other rows, it is another write.
    pub fn is_pop(&self, position: usize) -> bool {
        self.statements.get(position).is_some_and(|statement| statement.is_pop)
    }

    /// Whether the first column of the statement at this position may count the rows that it has changed.
    pub fn is_counting(&self, position: usize) -> bool {
        self.statements.get(position).is_some_and(|statement| statement.is_counting)
    }

    /// Whether its first statement writes or locks rows.
    pub fn takes_locks(&self) -> bool {
        self.statements.first().is_some_and(|first| first.role == Role::Write || first.is_locking_read)
    }

    /// The role of each statement, and the isolation level that it sets.
    pub fn steps(&self) -> impl Iterator<Item = (Role, Option<(Scope, Isolation)>)> {
        self.statements.iter().map(|statement| (statement.role, statement.isolation))
    }

    /// Whether it is a single statement that neither writes nor controls a transaction.
    pub fn is_plain(&self) -> bool {
        self.statements.len() <= 1 && self.role(0) == Role::Other
    }

    /// The write that the statement at this position is, if it has changed data.
    pub fn write(&self, position: usize) -> Option<Write> {
        let known = position.min(self.statements.len().checked_sub(1)?);
        let statement = &self.statements[known];
        let digest =
            Digest::of_all(&[statement.digest, (position - known) as u64, self.parameters.unwrap_or(0)]);
        Some(Write { call: self.name.clone(), digest, is_idempotent: statement.is_idempotent })
    }
}

impl Statement {
    fn of(words: &[&[u8]]) -> Statement {
        let mut digest = Digest::default();
        words.iter().for_each(|word| digest.field(word));
        let has_pair = |first: &str, seconds: &[&str]| {
            words.windows(2).any(|pair| is_among(pair[0], &[first]) && is_among(pair[1], seconds))
        };
        let is_pop = has_pair("SKIP", &["LOCKED"]);
        let is_read = words.first().is_some_and(|verb| is_among(verb, &["SELECT", "WITH"]));
        let waits = !is_pop && !words.iter().any(|word| is_among(word, &["NOWAIT"]));
        Statement {
            role: role(words),
            digest: digest.finish(),
            is_idempotent: idempotence::is_idempotent(words),
            is_pop,
            is_counting: is_read && has_pair("SELECT", &["COUNT", "EXISTS"]),
            is_locking_read: is_read && waits && has_pair("FOR", &["UPDATE", "SHARE"]),
            isolation: isolation::set_by(words),
        }
    }
}

fn role(words: &[&[u8]]) -> Role {
    let savepoint = || Digest::of(&identifier(words.last().copied().unwrap_or_default()));
    let verb = words.first().map(|verb| verb.to_ascii_uppercase()).unwrap_or_default();
    match &verb[..] {
        b"CALL" => Role::Call,
        b"BEGIN" | b"START" if words.len() == 1 || is_among(words[1], &["WORK", "TRANSACTION"]) => {
            Role::Begin
        }
        b"COMMIT" => Role::Commit,
        b"ROLLBACK" if words.iter().any(|word| is_among(word, &["TO"])) => Role::RollbackTo(savepoint()),
        b"ROLLBACK" => Role::Rollback,
        b"XA" if words.get(1).is_some_and(|word| is_among(word, &["ROLLBACK"])) => Role::Rollback,
        b"SAVEPOINT" => Role::Savepoint(savepoint()),
        b"RELEASE" => Role::Release(savepoint()),
        _ if writing_verbs(words).next().is_some() => Role::Write,
        _ => Role::Other,
    }
}

/// The position of each verb that writes: the first word, or in `WITH`, the first word of one of its parts.
fn writing_verbs(words: &[&[u8]]) -> impl Iterator<Item = usize> {
    let has_parts = words.first().is_some_and(|verb| is_among(verb, &["WITH"]));
    let searched = if has_parts { words.len() } else { words.len().min(1) };
    (0..searched).filter(move |&at| {
        let begins_part = at == 0 || matches!(words[at - 1], b"(" | b")");
        // `replace` is also a function, and `update` may be a column.
        let is_verb = !matches!(words.get(at + 1).copied(), Some(b"(" | b")" | b","));
        begins_part && is_verb && is_among(words[at], &WRITING_VERBS)
    })
}

fn is_among(word: &[u8], keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| keyword.as_bytes().eq_ignore_ascii_case(word))
}

/// A name without its quotes, in lower case.
fn identifier(word: &[u8]) -> Vec<u8> {
    word.iter().filter(|byte| !b"\"`".contains(byte)).map(u8::to_ascii_lowercase).collect()
}
