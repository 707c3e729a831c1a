//! The transcript of an anomaly: its transactions, and those that wrote their rows meanwhile.

use super::{Action, Request, TABLE, Transaction, Transcript};
use crate::files::{TrialRecord, file, read_json};
use crate::reproduce::sql::derive::{TRANSACTIONS_MAX, Trial};
use elenchus_checkers::transactions::{Objects, Step, TransactionVocabulary};
use elenchus_core::event::{Index, Kind};
use elenchus_core::rows::RowVocabulary;
use elenchus_core::verdict::Anomaly;
use elenchus_core::workload::Vocabulary;
use elenchus_report::sql::log::{self, Sent};
use elenchus_systems::sql;
use std::collections::{BTreeMap, BTreeSet};

/// How many neighbours are kept, the latest first.
const NEIGHBOURS_MAX: usize = 12;

impl Transcript {
    /// `None` if the anomaly is too large, or the trial did not record its statements.
    pub fn of(trial: &Trial<'_>, objects: Option<Objects>, anomaly: &Anomaly) -> Option<Transcript> {
        let history = trial.history;
        let actions = |call: Index| -> Vec<Action> {
            let value = history.uncached_value(call);
            match objects.map(TransactionVocabulary) {
                Some(items) => {
                    items.decode_op("txn", None, &value).into_iter().flatten().map(Action::Item).collect()
                }
                None => RowVocabulary
                    .decode_op("txn", None, &value)
                    .into_iter()
                    .flatten()
                    .map(Action::Row)
                    .collect(),
            }
        };
        let core: Vec<Index> = anomaly.operations.iter().map(|exhibit| exhibit.call).collect();
        if core.len() > TRANSACTIONS_MAX || core.iter().any(|call| *call as usize >= history.len()) {
            return None;
        }
        let end = |call: Index| history.partner(call).unwrap_or(call);
        let (first, last) = (*core.iter().min()?, core.iter().map(|call| end(*call)).max()?);
        let keys: BTreeSet<_> = core.iter().flat_map(|call| actions(*call)).map(Action::key).collect();
        let beside =
            history.invocations().filter(|call| *call < last && end(*call) > first && !core.contains(call));
        let mut calls: Vec<Index> = beside
            .filter(|call| actions(*call).iter().any(|it| it.writes() && keys.contains(&it.key())))
            .collect();
        calls.drain(..calls.len().saturating_sub(NEIGHBOURS_MAX));
        calls.extend(&core);
        calls.sort_unstable();
        let prefix = read_json::<TrialRecord>(&trial.folder.join(file::TRIAL)).ok()?.prefix;
        let mut transactions = Vec::new();
        for (&call, sent) in calls.iter().zip(log::requests(trial.folder, history, &calls)) {
            let kind = if history.kind(end(call)) == Kind::Fail { Kind::Fail } else { Kind::Ok };
            let requests = requests(&actions(call), &sent.all, (kind, history.time(end(call)).0), &prefix);
            let (process, is_neighbour) = (history.process(call).0, !core.contains(&call));
            if requests.len() > 1 {
                transactions.push(Transaction { process, node: trial.node(process), is_neighbour, requests });
            } else if !is_neighbour {
                return None;
            }
        }
        let (class, level) = (anomaly.class.clone(), trial.plan.consistency.level()?);
        let mut transcript = Transcript { class, level, objects, transactions, absent: BTreeSet::new() };
        transcript.absent =
            transcript.requests().filter(|it| finds_no_row(it)).filter_map(|it| it.action.key()).collect();
        transcript.transactions.extend(transcript.final_reads().filter(|_| objects == Some(Objects::Lists)));
        Some(transcript)
    }

    /// A transaction that shows the order of the appends.
    fn final_reads(&self) -> Option<Transaction> {
        let written = self.transactions.iter().filter(|one| !one.is_neighbour).flat_map(|one| &one.requests);
        let written =
            written.filter(|it| it.action.writes()).filter_map(|it| Some((it.action.key()?, it.table)));
        let end = ending(Kind::Ok, (u64::MAX, u64::MAX));
        let reads = BTreeMap::from_iter(written).into_iter().map(|(key, table)| Request {
            action: Action::Item(Step::Read(key)),
            statements: vec![format!("SELECT v FROM {TABLE} WHERE k = '{key}'")],
            table,
            ..end.clone()
        });
        let requests: Vec<Request> = reads.chain([end.clone()]).collect();
        let session = self.transactions.iter().find(|one| !one.is_neighbour && requests.len() > 1)?;
        Some(Transaction { requests, ..*session })
    }
}

fn ending(kind: Kind, span: (u64, u64)) -> Request {
    let statements = vec![if kind == Kind::Ok { "COMMIT" } else { "ROLLBACK" }.to_owned()];
    Request { action: Action::End(kind), statements, table: 0, span, rows: Vec::new() }
}

/// The requests of a transaction that ended in this way and at this time, without one that failed.
fn requests(
    actions: &[Action],
    sent: &[Vec<Sent>],
    (kind, ended): (Kind, u64),
    prefix: &str,
) -> Vec<Request> {
    let (mut requests, mut time) = (Vec::new(), 0);
    for (&action, pair) in actions.iter().zip(sent.windows(2).skip(1)) {
        // What precedes a savepoint had succeeded.
        let before_savepoint = pair[0].iter().position(|sent| sent.sql.starts_with("SAVEPOINT"));
        let has_failed = pair[1][0].sql.starts_with("ROLLBACK");
        let Some(answered) = (if has_failed { before_savepoint } else { Some(pair[0].len()) }) else { break };
        let (first, mut table) = (&pair[0][0], 0);
        let statements = pair[0][..answered.max(1)].iter().map(|sent| {
            if let Action::Row(step) = action {
                return sql::rows::statement(TABLE, None, &step);
            }
            let sql = sent.sql.replace(&format!("'{prefix}/"), "'");
            let Some(name) = sql.split(' ').find(|word| word.starts_with("elenchus_")) else { return sql };
            table = name.trim_start_matches("elenchus_").parse().unwrap_or(0);
            sql.replacen(name, TABLE, 1)
        });
        let statements = statements.collect();
        let rows =
            first.rows.iter().flatten().map(|row| row.split(" => ").map(|it| Some(it.into())).collect());
        time = pair[1][0].time.max(first.time);
        requests.push(Request { action, statements, table, span: (first.time, time), rows: rows.collect() });
    }
    requests.push(ending(kind, (time, ended.max(time))));
    requests
}

fn finds_no_row(request: &Request) -> bool {
    let has =
        |start: &str| request.statements.iter().any(|sql| sql.starts_with(start) && !sql.contains(" ON "));
    if has("SELECT") { request.rows.is_empty() } else { has("INSERT") && !has("DELETE") }
}
