//! Writes a witness with the plainest statements: `SELECT` and `UPDATE` of existing rows, by their primary key.

use super::render::{Page, Step, Target};
use super::runner::Status;
use super::script::{serial_orders, shown};
use super::witness::{Model, Op, Transaction, Witness};
use elenchus_core::sorting::OrderBy;
use elenchus_systems::sql::description::Protocol;

/// A transaction shares a session once there are this many.
const SESSIONS: usize = 3;
/// How many serial orders the header lists.
const SERIAL_ORDERS_MAX: usize = 6;

/// The script, as [`Page::text`] writes it.
pub(super) fn text(
    target: &Target,
    witness: &Witness,
    status: &Status,
    blocked: &[(usize, usize)],
) -> String {
    let (writer, table) = (Writer::new(target, witness), &target.table);
    let rows = writer.keys.iter().map(|key| format!("('{}', {})", writer.key(*key), writer.shown(*key, &[])));
    let page = Page {
        class: witness.class.clone(),
        expectation: match witness.model {
            Model::Isolation(_, level) => format!("Forbidden by: {}", level.name),
            Model::Bank => format!("Expected total: {}", witness.balances.values().sum::<i64>()),
        },
        nodes: writer
            .sessions
            .iter()
            .zip(&witness.transactions)
            .map(|(session, one)| (*session, one.node))
            .collect(),
        explanation: writer.results(status),
        tables: vec![table.clone()],
        setup: vec![
            format!("CREATE TABLE {table} (k VARCHAR(8) PRIMARY KEY, v TEXT NOT NULL)"),
            format!("INSERT INTO {table} (k, v) VALUES {}", rows.collect::<Vec<_>>().join(", ")),
        ],
        steps: writer.steps(),
    };
    page.text(target, status, blocked)
}

struct Writer<'w> {
    target: &'w Target,
    witness: &'w Witness,
    /// Each statement's transaction and position in it, in their order, and then the final reads.
    statements: Vec<(usize, usize)>,
    /// The session of each transaction, counted from 1.
    sessions: Vec<usize>,
    /// The session of the final reads, which is on the first node.
    final_session: usize,
    /// The keys and the writes in the order of their first use, which gives them their names and values.
    keys: Vec<i64>,
    writes: Vec<(i64, i64)>,
}

impl<'w> Writer<'w> {
    fn new(target: &'w Target, witness: &'w Witness) -> Writer<'w> {
        let transactions = &witness.transactions;
        let mut statements: Vec<(usize, usize)> = witness.statements(&witness.order()).collect();
        let (mut sessions, mut keys, mut writes) = (vec![0; transactions.len()], Vec::new(), Vec::new());
        // The last transaction of each session.
        let mut last: Vec<&Transaction> = Vec::new();
        for &(number, at) in &statements {
            let transaction = &transactions[number];
            let Some(op) = transaction.ops.get(at) else { continue };
            keys.extend(Some(op.key).filter(|key| !keys.contains(key)));
            writes.extend(op.written());
            if at == 0 {
                let is_idle = |last: &&Transaction| last.end < op.time && last.node == transaction.node;
                let own = last.iter().position(|last| last.process == transaction.process);
                let idle = last.iter().position(is_idle).filter(|_| last.len() >= SESSIONS);
                let session = own.or(idle).unwrap_or(last.len());
                last.resize(last.len().max(session + 1), transaction);
                (last[session], sessions[number]) = (transaction, session + 1);
            }
        }
        let final_read = |key: &i64| witness.final_reads.iter().position(|read| read.key == *key);
        statements.extend(keys.iter().filter_map(final_read).map(|at| (transactions.len(), at)));
        let final_session = last.iter().position(|last| last.node == 0).unwrap_or(0) + 1;
        Writer { target, witness, statements, sessions, final_session, keys, writes }
    }

    /// `None` for the end of a transaction.
    fn op(&self, (number, at): (usize, usize)) -> Option<&'w Op> {
        self.witness.transactions.get(number).map_or(&self.witness.final_reads, |one| &one.ops).get(at)
    }

    fn key(&self, key: i64) -> String {
        let at = self.keys.iter().position(|known| *known == key).unwrap_or(0);
        "xyzabcdefgh".get(at..=at).map_or_else(|| format!("k{at}"), str::to_owned)
    }

    fn written(&self, write: (i64, i64)) -> i64 {
        let number = || self.writes.iter().position(|known| *known == write).map_or(0, |at| at as i64 + 1);
        if self.witness.model == Model::Bank { write.1 } else { number() }
    }

    /// The text of a key after these writes, in quotes.
    fn shown(&self, key: i64, writes: &[i64]) -> String {
        let initial = self.witness.balances.get(&key).unwrap_or(&0).to_string();
        let text = writes.iter().map(|value| self.written((key, *value))).fold(initial, |text, value| {
            if self.witness.has_lists() { format!("{text},{value}") } else { value.to_string() }
        });
        shown(&[Some(text)])
    }

    /// A table of what the reads returned, and of what they return in each serial order.
    fn results(&self, status: &Status) -> Vec<String> {
        let reads =
            self.statements.iter().filter_map(|&at| Some((at, self.op(at)?.key, self.op(at)?.saw()?)));
        let reads: Vec<((usize, usize), i64, &[i64])> = reads.collect();
        let head = reads.iter().map(|((number, _), key, _)| match self.sessions.get(*number) {
            Some(session) => format!("T{session} reads {}", self.key(*key)),
            None => format!("final {}", self.key(*key)),
        });
        let observed = if *status == Status::Confirmed { "Observed" } else { "Observed in the trial" };
        let mut rows: Vec<Vec<String>> = vec![[String::new()].into_iter().chain(head).collect()];
        rows.push(
            [observed.into()]
                .into_iter()
                .chain(reads.iter().map(|(_, key, saw)| self.shown(*key, saw)))
                .collect(),
        );
        let spans: Vec<_> = self.witness.transactions.iter().map(|one| (one.ops[0].time, one.end)).collect();
        let mut orders = serial_orders(&spans, SERIAL_ORDERS_MAX + 1);
        let has_more = orders.drain(SERIAL_ORDERS_MAX.min(orders.len())..).count() > 0;
        orders.order_by_key(|order| order.iter().map(|number| self.sessions[*number]).collect::<Vec<_>>());
        for order in orders {
            let names: Vec<String> =
                order.iter().map(|number| format!("T{}", self.sessions[*number])).collect();
            let serial = self.witness.serial_reads(&order);
            let cells = reads.iter().map(|(at, key, _)| self.shown(*key, &serial[at]));
            rows.push([format!("Expected if {}", names.join(" then "))].into_iter().chain(cells).collect());
        }
        let width = |column: usize| rows.iter().map(|row| row[column].len() + 3).max().unwrap_or(0);
        let line = |row: &Vec<String>| {
            row.iter().enumerate().map(|(column, cell)| format!("{cell:0$}", width(column))).collect()
        };
        rows.iter()
            .map(line)
            .chain(has_more.then(|| "and so on, for the other serial orders".into()))
            .collect()
    }

    fn steps(&self) -> Vec<Step> {
        let (mut main, mut last) = (Vec::new(), Vec::new());
        for &(number, at) in &self.statements {
            let (steps, session) = match self.sessions.get(number) {
                Some(session) => (&mut main, *session),
                None => (&mut last, self.final_session),
            };
            let transaction = self.witness.transactions.get(number);
            steps.extend(transaction.filter(|_| at == 0).map(|_| Step::new("BEGIN", session, None)));
            steps.push(match self.op((number, at)) {
                Some(op) => {
                    Step::new(&self.statement(op), session, op.saw().map(|saw| self.shown(op.key, saw)))
                }
                None if transaction.is_some_and(|one| one.commits) => Step::new("COMMIT", session, None),
                None => Step::new("ROLLBACK", session, None),
            });
        }
        last.iter_mut().take(1).for_each(|step| step.is_first_of_part = true);
        main.into_iter().chain(last).collect()
    }

    fn statement(&self, op: &Op) -> String {
        let (Target { protocol, table, .. }, key) = (self.target, self.key(op.key));
        let value = match op.written().map(|write| self.written(write)) {
            None => return format!("SELECT v FROM {table} WHERE k = '{key}'"),
            Some(value) if !self.witness.has_lists() => format!("'{value}'"),
            Some(value) if *protocol == Protocol::Mysql => format!("CONCAT(v, ',{value}')"),
            Some(value) => format!("v || ',{value}'"),
        };
        format!("UPDATE {table} SET v = {value} WHERE k = '{key}'")
    }
}
