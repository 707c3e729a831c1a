//! Transactions with their statements as they were sent.
//!
//! A real bug often depends on the form of a statement, or on a transaction that is not part of the anomaly. A
//! transcript therefore predicts no results: it runs, and the trial's checker examines what the database returned.
//!
//! | module | what it does |
//! |---|---|
//! | `recorded` | finds the transactions in the trial |
//! | `variants` | draws other orders and neighbours, and lists simpler transcripts |

mod recorded;
mod variants;

use super::render::{Page, Step, Target};
use super::runner::Sent;
use super::script::shown;
use super::witness::finds;
use elenchus_checkers::transactions::{self as items, Isolation, Level, Objects, TransactionVocabulary};
use elenchus_core::event::Kind;
use elenchus_core::rows::{self, RowVocabulary};
use elenchus_core::value::Value;
use elenchus_core::workload::Vocabulary;
use elenchus_systems::sql::{self, Rows};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for the table in a statement.
const TABLE: &str = "{table}";

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Transcript {
    class: String,
    level: &'static Level,
    /// `None` for the rows of `predicate`.
    objects: Option<Objects>,
    transactions: Vec<Transaction>,
    /// The keys that had no row when the transactions began.
    absent: BTreeSet<i64>,
}

#[derive(Clone, Debug, PartialEq)]
struct Transaction {
    process: u32,
    node: usize,
    /// Whether it only ran beside the anomaly.
    is_neighbour: bool,
    /// The last one ends it.
    requests: Vec<Request>,
}

#[derive(Clone, Debug, PartialEq)]
struct Request {
    action: Action,
    statements: Vec<String>,
    table: i64,
    /// When it was sent, and when the next one was.
    span: (u64, u64),
    /// What it returned, if it is a read.
    rows: Rows,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Item(items::Step),
    Row(rows::Step),
    End(Kind),
}

impl Action {
    fn key(self) -> Option<i64> {
        match self {
            Action::Item(step) => Some(step.key()),
            Action::Row(step) => step.key(),
            Action::End(_) => None,
        }
    }

    fn writes(self) -> bool {
        matches!(self, Action::Item(items::Step::Write(..)) | Action::Row(rows::Step::Change { .. }))
    }

    fn ends(self) -> bool {
        matches!(self, Action::End(_))
    }
}

impl Transcript {
    fn requests(&self) -> impl Iterator<Item = &Request> + Clone {
        self.transactions.iter().flat_map(|one| &one.requests)
    }

    /// The transaction and the position of each request, in the order of their times. One that would wait for a row
    /// lock is sent later, if another can go first.
    fn order(&self) -> Vec<(usize, usize)> {
        let (all, mut order) = (&self.transactions, Vec::new());
        let mut sent = vec![0; all.len()];
        let locked = |it: &Request| {
            it.action.key().filter(|_| it.action.writes() || it.statements[0].ends_with("FOR UPDATE"))
        };
        loop {
            let open = (0..all.len()).filter(|own| sent[*own] < all[*own].requests.len());
            let rank = |&own: &usize| {
                let (next, mut others) =
                    (&all[own].requests[sent[own]], open.clone().filter(|other| *other != own));
                let mut held =
                    others.clone().flat_map(|other| &all[other].requests[..sent[other]]).filter_map(locked);
                let is_queued = others.any(|other| other < own && all[other].process == all[own].process);
                (is_queued, held.any(|key| locked(next) == Some(key)), next.span.0)
            };
            let Some(own) = open.clone().min_by_key(rank) else { return order };
            order.push((own, sent[own]));
            sent[own] += 1;
        }
    }

    /// The rows that exist at first: those that the first change of each expects.
    fn initial_rows(&self) -> Vec<(i64, i64)> {
        let mut first = BTreeMap::new();
        for request in self.requests() {
            if let Action::Row(rows::Step::Change { key, from, .. }) = request.action {
                first.entry(key).or_insert(from);
            }
        }
        first.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    fn setup(&self, target: &Target, number: i64, table: &str) -> Vec<String> {
        let (mut setup, rows): (_, Vec<String>) = match self.objects {
            None => {
                let rows = self.initial_rows().into_iter().map(|(key, value)| format!("({key}, {value})"));
                (sql::rows::create_table(target.protocol, table, false), rows.collect())
            }
            Some(objects) => {
                let keys = self.requests().filter(|it| it.table == number).filter_map(|it| it.action.key());
                let value = if objects == Objects::Lists { "0 " } else { "0" };
                let present = &BTreeSet::from_iter(keys) - &self.absent;
                let rows = present.iter().map(|key| format!("('{key}', '{key}', '{value}')"));
                (sql::create_table(target.protocol, table), rows.collect())
            }
        };
        setup.extend((!rows.is_empty()).then(|| format!("INSERT INTO {table} VALUES {}", rows.join(", "))));
        setup
    }

    pub fn page(&self, target: &Target) -> Page {
        let numbers: BTreeSet<i64> =
            self.requests().filter(|it| !it.action.ends()).map(|it| it.table).collect();
        let table = |number: i64| match numbers.range(..number).count() {
            0 => target.table.clone(),
            before => format!("{}_{}", target.table, before + 1),
        };
        let (mut sessions, mut steps) = (BTreeMap::new(), Vec::new());
        for (own, at) in self.order() {
            let (Transaction { process, node, requests, .. }, next) =
                (&self.transactions[own], sessions.len() + 1);
            let ((session, _), request) = (*sessions.entry(process).or_insert((next, *node)), &requests[at]);
            let pairs =
                sql::rows::pairs(&request.rows).into_iter().map(|(key, value)| format!("{key} => {value}"));
            let shows = match request.action {
                action if action.writes() || action.ends() => None,
                Action::Row(_) if !request.rows.is_empty() => Some(pairs.collect::<Vec<_>>().join(", ")),
                _ => Some(shown(&request.rows.concat())),
            };
            steps.extend((at == 0).then(|| Step::new("BEGIN", session, None)));
            let statements =
                request.statements.iter().map(|sql| sql.replacen(TABLE, &table(request.table), 1));
            steps.extend(statements.map(|sql| Step::new(&sql, session, shows.clone())));
        }
        Page {
            class: self.class.clone(),
            expectation: format!("Forbidden by: {}", self.level.name),
            nodes: sessions.into_values().collect(),
            explanation: vec!["The statements are those that the trial's clients sent.".into()],
            tables: numbers.iter().map(|number| table(*number)).collect(),
            setup: numbers.iter().flat_map(|number| self.setup(target, *number, &table(*number))).collect(),
            steps,
        }
    }

    /// The same transcript with the results of a run in which every step succeeded, if they show its anomaly.
    pub fn with_results(mut self, mut run: &[Sent]) -> Option<Transcript> {
        for (own, at) in self.order().into_iter().rev() {
            let request = &mut self.transactions[own].requests[at];
            let (before, sent) = run.split_at(run.len() - request.statements.len());
            run = &before[..before.len() - usize::from(at == 0)];
            // An `UPDATE` may have lost the row that it found in the trial.
            let last = &sent[request.without_savepoint().len() - 1];
            if request.action.writes() && last.count == 0 {
                return None;
            }
            request.rows = if request.action.writes() { Vec::new() } else { last.rows.clone() };
        }
        self.shows_anomaly().then_some(self)
    }

    fn shows_anomaly(&self) -> bool {
        let mut checker = Isolation::new(self.objects.unwrap_or(Objects::Registers), vec![self.level]);
        let mut events = Vec::new();
        if self.objects.is_none() {
            let rows = Value::Map(
                self.initial_rows().into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
            );
            events.extend([Kind::Invoke, Kind::Ok].map(|kind| (0, kind, "init", rows.clone())));
            checker = checker.of_rows();
        }
        for (own, at) in self.order() {
            let Transaction { process, requests, .. } = &self.transactions[own];
            match requests[at].action {
                Action::End(kind) => events.push((*process, kind, "txn", self.encoded(requests))),
                _ if at == 0 => events.push((*process, Kind::Invoke, "txn", self.encoded(requests))),
                _ => {}
            }
        }
        finds(&checker, events, &self.class)
    }

    /// A transaction as a history has it. Values that the transcript does not write count as the initial one.
    fn encoded(&self, requests: &[Request]) -> Value {
        let (mut on_items, mut on_rows) = ((Vec::new(), Vec::new()), (Vec::new(), Vec::new()));
        for Request { action, rows, .. } in requests {
            match *action {
                Action::Item(step) => {
                    let words = rows.iter().flatten().flatten().flat_map(|text| text.split_whitespace());
                    // With `value-size`, padding follows the number.
                    let values = words
                        .filter_map(|word| word.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok());
                    let is_written = |n: &i64| {
                        self.requests()
                            .any(|it| it.action == Action::Item(items::Step::Write(step.key(), *n)))
                    };
                    on_items.extend([(step, values.filter(is_written).collect())]);
                }
                Action::Row(step) => on_rows.extend([(step, sql::rows::pairs(rows))]),
                Action::End(_) => {}
            }
        }
        match self.objects {
            Some(objects) => TransactionVocabulary(objects).encode_ret(&on_items.0, &on_items.1),
            None => RowVocabulary.encode_ret(&on_rows.0, &on_rows.1),
        }
    }
}

impl Request {
    /// Its statements before those that it rolls back.
    fn without_savepoint(&self) -> &[String] {
        let more = self.statements[1..].iter().take_while(|sql| !sql.starts_with("SAVEPOINT"));
        &self.statements[..1 + more.count()]
    }
}
