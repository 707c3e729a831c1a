//! The statements of requests on single keys.
//!
//! Each key is a row of one of several tables, with its name in the primary key and again in a column with an
//! index of its own. Reads use one or the other in turn, since these are different paths of a database. For the same
//! reason, each request of a transaction draws one of the campaign's [forms](Form).

use super::route::Link;
use super::session::{Effect, Error, Scope, Session, Statement};
use super::usage::Form;
use crate::stored_text::{text, value};
use elenchus_core::client::{Request, Response};
use elenchus_core::outcome::Cause;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;
use std::cell::RefCell;
use std::collections::HashSet;

/// Why a request has no answer.
pub(super) enum Failed {
    /// The client does not support it.
    Unsupported(Cause),
    /// The database answered with this error, or not at all.
    Database(Error),
}

impl Failed {
    pub fn text(self) -> Cause {
        match self {
            Failed::Unsupported(why) => why,
            Failed::Database(error) => error.text.into(),
        }
    }
}

impl From<Cause> for Failed {
    fn from(why: Cause) -> Failed {
        Failed::Unsupported(why)
    }
}

/// The answer to a request.
pub(super) enum Answer {
    Done(Response),
    /// The key did not have the expected value, but this one, if that is known.
    Refused(Option<Value>),
}

/// The columns by which a key is found.
const KEY_COLUMNS: [&str; 2] = ["k", "i"];

/// How many written keys are remembered. Forgetting one can only make an `INSERT` fail.
const WRITTEN_MAX: usize = 1 << 20;

/// The forms of all clients of a database.
pub(super) struct Forms {
    listed: Vec<Form>,
    rng: RefCell<Rng>,
    /// The hashes of the keys that may have a row.
    written: RefCell<HashSet<u64>>,
}

impl Forms {
    pub fn new(listed: &[Form]) -> Forms {
        Forms { listed: listed.into(), rng: Seed(0).rng().into(), written: RefCell::default() }
    }

    fn one_in(&self, count: u64) -> bool {
        self.rng.borrow_mut().chance(1, count)
    }

    /// Whether a write outside a transaction is sent as one statement, which is an upsert.
    pub fn writes_alone(&self) -> bool {
        let is_upsert = |form: &Form| matches!(form, Form::Upsert | Form::Autocommit);
        self.listed.iter().all(is_upsert) || self.listed.iter().any(is_upsert) && self.one_in(2)
    }

    /// Whether a transaction that has only this request is sent as one statement.
    pub fn autocommits(&self, request: &Request) -> bool {
        self.listed.contains(&Form::Autocommit)
            && matches!(request, Request::Get { .. } | Request::Put { .. } | Request::Append { .. })
    }

    /// Notes a write, and returns whether it is the first to its key.
    fn is_first_write(&self, key: &str) -> bool {
        let mut written = self.written.borrow_mut();
        if written.len() == WRITTEN_MAX {
            written.clear();
        }
        self.listed.contains(&Form::Insert) && written.insert(Seed(0).stream(key).0)
    }
}

/// The texts that the indexed column of a key can have.
fn places(key: &str) -> [String; 3] {
    ["", "~1", "~2"].map(|suffix| format!("{key}{suffix}"))
}

/// Executes requests over one connection.
pub(super) struct Requests<'c, S> {
    pub link: &'c mut Link<S>,
    pub scope: Scope,
    pub forms: &'c Forms,
    /// Whether reads may take locks, which a replica refuses.
    pub may_lock: bool,
    /// The number of reads so far.
    pub reads: &'c mut usize,
}

impl<S: Session> Requests<'_, S> {
    /// Executes a request on a single key.
    pub async fn execute(&mut self, request: &Request) -> Result<Answer, Failed> {
        let done = Ok(Answer::Done(Response::Done));
        let answer = match request {
            Request::Get { key } => self.read(key).await.map(|value| Answer::Done(Response::Value(value))),
            Request::Put { key, value } => self.write(key, &text(value)?, false).await.and(done),
            Request::Append { key, text } => self.write(key, text, true).await.and(done),
            Request::Delete { key } => self.run(Statement::Delete { key }).await.and(done),
            Request::Cas { key, from, to } => self.compare_and_set(key, from, to).await,
            _ => Err(Failed::Unsupported("the SQL client does not support this request".into())),
        };
        self.link.session.recorder().continues = false;
        answer
    }

    fn has(&self, form: Form) -> bool {
        self.scope == Scope::Transaction
            && self.forms.listed.contains(&form)
            && form.is_safe(S::PROTOCOL, &self.link.level)
    }

    async fn read(&mut self, key: &str) -> Result<Value, Failed> {
        let (column, places) = (KEY_COLUMNS[*self.reads % KEY_COLUMNS.len()], places(key));
        *self.reads += 1;
        let statement = if self.may_lock && self.has(Form::ForUpdate) && self.forms.one_in(6) {
            Statement::SelectForUpdate { key }
        } else if column == "i" && self.forms.listed.contains(&Form::IndexUpdate) {
            Statement::SelectMoved { places: places.each_ref().map(String::as_str) }
        } else {
            Statement::Select { column, key }
        };
        Ok(self.select(statement).await?.map_or(Value::Nil, |text| value(&text)))
    }

    async fn select(&mut self, statement: Statement<'_>) -> Result<Option<String>, Failed> {
        let Effect { value, .. } = self.run(statement).await?;
        self.link.session.recorder().selected(value.as_deref());
        Ok(value)
    }

    /// Sets a value, or adds to its end. An `INSERT` that loses a race fails, and so does its transaction.
    async fn write(&mut self, key: &str, value: &str, appends: bool) -> Result<(), Failed> {
        let mut forms = vec![Form::Upsert, Form::UpdateInsert, Form::DeleteInsert, Form::IndexUpdate];
        forms.extend(self.forms.is_first_write(key).then_some(Form::Insert));
        forms.retain(|form| self.has(*form));
        let form = if forms.is_empty() { Form::Upsert } else { *self.forms.rng.borrow_mut().pick(&forms) };
        let (places, mut old) = (places(key), String::new());
        let has_row = match form {
            Form::Insert => false,
            Form::UpdateInsert => self.run(Statement::Modify { key, value, appends }).await?.has_changed,
            Form::IndexUpdate => {
                let places = places.each_ref().map(String::as_str);
                let to = *self.forms.rng.borrow_mut().pick(&places);
                self.run(Statement::Move { places, to, value, appends }).await?.has_changed
            }
            Form::DeleteInsert => {
                if appends {
                    old = self.select(Statement::Select { column: "k", key }).await?.unwrap_or_default();
                }
                self.run(Statement::Delete { key }).await.map(|_| false)?
            }
            _ if appends => self.run(Statement::Append { key, text: value }).await.map(|_| true)?,
            _ => self.run(Statement::Put { key, value }).await.map(|_| true)?,
        };
        if !has_row {
            self.run(Statement::Create { key, value: &(old + value) }).await?;
        }
        if self.has(Form::Savepoint) && self.forms.one_in(6) {
            self.send("SAVEPOINT attempt").await?;
            // No workload writes this value, so checkers report it if it survives.
            self.run(Statement::Modify { key, value: if appends { "-999999 " } else { "-999999" }, appends })
                .await?;
            self.send("ROLLBACK TO SAVEPOINT attempt").await?;
        }
        Ok(())
    }

    async fn send(&mut self, sql: &str) -> Result<(), Failed> {
        self.link.session.recorder().sent(sql);
        self.link.session.query(sql).await.map(drop).map_err(Failed::Database)
    }

    async fn compare_and_set(&mut self, key: &str, from: &Value, to: &Value) -> Result<Answer, Failed> {
        self.forms.is_first_write(key);
        let changed = match (from, to) {
            (Value::Nil, Value::Nil) => Effect::default(),
            (Value::Nil, to) => self.run(Statement::Insert { key, value: &text(to)? }).await?,
            (from, Value::Nil) => self.run(Statement::DeleteIf { key, from: &text(from)? }).await?,
            (from, to) => self.run(Statement::Update { key, from: &text(from)?, to: &text(to)? }).await?,
        };
        if changed.has_changed {
            return Ok(Answer::Done(Response::Done));
        }
        let found = self.read(key).await?;
        Ok(match (from == &found, to) {
            // Nothing is to be changed.
            (true, Value::Nil) if from.is_nil() => Answer::Done(Response::Done),
            // Another transaction has changed it back in between.
            (true, _) => Answer::Refused(None),
            (false, _) => Answer::Refused(Some(found)),
        })
    }

    async fn run(&mut self, statement: Statement<'_>) -> Result<Effect, Failed> {
        let table = table_of(statement.key(), self.link.node.settings.description.tables);
        let effect = self.link.session.execute(&table, statement, self.scope).await;
        self.link.session.recorder().continues = true;
        effect.map_err(Failed::Database)
    }
}

/// The table that has this key.
pub(super) fn table_of(key: &str, tables: u32) -> String {
    let sum = key.bytes().fold(0u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(u32::from(byte)));
    format!("elenchus_{}", sum % tables)
}

/// The statement of a request with its values in place; `None` if it needs several. `table` maps a key to its table.
pub(super) fn typed<S: Session>(
    table: impl Fn(&str) -> String,
    request: &Request,
    by_index: bool,
) -> Option<String> {
    let stored;
    let statement = match request {
        Request::Get { key } => Statement::Select { column: KEY_COLUMNS[usize::from(by_index)], key },
        Request::Put { key, value } => {
            stored = text(value).ok()?;
            Statement::Put { key, value: &stored }
        }
        Request::Append { key, text } => Statement::Append { key, text },
        Request::Delete { key } => Statement::Delete { key },
        _ => return None,
    };
    Some(S::sql(&table(statement.key()), statement).typed())
}
