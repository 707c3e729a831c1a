//! From the anomalies in a trial's verdicts to witnesses and transcripts.

use super::transcript::Transcript;
use super::witness::{Action, Model, Op, Transaction, Witness};
use crate::check::verdicts::Verdicts;
use crate::files::{self, file, read_json};
use crate::plan::TrialSpec;
use elenchus_checkers::models::bank::{self, BankOp, BankRet};
use elenchus_checkers::transactions;
use elenchus_checkers::transactions::{Answers, Objects, Step, TransactionVocabulary};
use elenchus_core::event::Index;
use elenchus_core::history::History;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::sorting::{CollectMap, OrderBy};
use elenchus_core::verdict::{Anomaly, Validity};
use elenchus_report::sql::log::{self, Sent};
use elenchus_workloads::properties::Data;
use std::collections::BTreeMap;
use std::path::Path;

/// The largest witness.
pub(super) const TRANSACTIONS_MAX: usize = 6;
const OPS_MAX: usize = 64;
/// How many witnesses are tried.
const WITNESSES_MAX: usize = 3;
/// Among how many transactions the missing writers of a counterexample are sought.
const WRITERS_MAX: usize = 12;
/// Among how many transfers before a wrong total its cause is sought.
const TRANSFERS_MAX: usize = 200;

/// Whether the plan's workload has transactions.
pub(super) fn has_transactions(plan: &TrialSpec) -> bool {
    plan.workload_properties().data == Data::Rows || model(plan).is_some()
}

/// The model of its witnesses. Predicates have only transcripts.
fn model(plan: &TrialSpec) -> Option<Model> {
    match plan.workload_properties().data {
        Data::TransactionalLists => Some(Model::Isolation(Objects::Lists, plan.consistency.level()?)),
        Data::TransactionalRegisters => Some(Model::Isolation(Objects::Registers, plan.consistency.level()?)),
        Data::Accounts => Some(Model::Bank),
        _ => None,
    }
}

/// The isolation anomalies of a trial.
pub(super) fn anomalies(verdicts: &Verdicts) -> impl Iterator<Item = &Anomaly> {
    let verdicts = verdicts.verdicts.iter().filter(|verdict| verdict.validity == Validity::Invalid);
    verdicts
        .filter(|verdict| {
            matches!(verdict.checker.as_str(), transactions::NAME | elenchus_checkers::bank::NAME)
        })
        .flat_map(|verdict| &verdict.anomalies)
}

/// At least one witness or transcript for the trial in `folder`, the most useful first.
pub(super) fn witnesses(plan: &TrialSpec, folder: &Path) -> Result<(Vec<Witness>, Vec<Transcript>), String> {
    let verdicts: Verdicts = read_json(&folder.join(file::VERDICTS)).map_err(|error| error.to_string())?;
    let mut anomalies: Vec<&Anomaly> = anomalies(&verdicts).collect();
    if anomalies.is_empty() || !has_transactions(plan) {
        return Err("the trial has no isolation anomaly".into());
    }
    // The verdict has the worst first. But beside a lost update, an internal anomaly is the less telling symptom.
    let first = |class: &str| anomalies.iter().position(|anomaly| anomaly.class == class);
    if let Some((internal, lost)) =
        first("internal").zip(first("lost-update")).filter(|(one, other)| one < other)
    {
        anomalies[internal..=lost].rotate_right(1);
    }
    let path = folder.join(file::HISTORY);
    let unreadable = |why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
    let history = files::read_history(&path).map_err(|error| unreadable(&error))?.history;
    let (trial, model) = (Trial { plan, folder, history: &history }, model(plan));
    let objects = if let Some(Model::Isolation(objects, _)) = model { Some(objects) } else { None };
    let transcripts = anomalies.iter().filter(|_| model != Some(Model::Bank));
    let transcripts = transcripts.filter_map(|anomaly| Transcript::of(&trial, objects, anomaly));
    let transcripts: Vec<Transcript> = transcripts.take(WITNESSES_MAX).collect();
    let mut witnesses: Vec<Witness> = match model {
        None => Vec::new(),
        Some(Model::Isolation(objects, _)) => {
            let all =
                history.operations(&TransactionVocabulary(objects)).map_err(|error| unreadable(&error))?;
            anomalies.iter().filter_map(|anomaly| trial.of_transactions(&all, anomaly)).collect()
        }
        Some(Model::Bank) => {
            let all = bank::operations(&history).map_err(|error| unreadable(&error))?;
            anomalies.iter().find_map(|anomaly| trial.of_bank(&all, anomaly)).unwrap_or_default()
        }
    };
    // A script is meant for two or three sessions.
    witnesses.order_by_key(|witness| witness.transactions.len() > 3);
    witnesses.truncate(WITNESSES_MAX);
    match (witnesses.is_empty() && transcripts.is_empty(), model) {
        (false, _) => Ok((witnesses, transcripts)),
        (true, Some(Model::Bank)) => {
            Err(format!("no two transactions in {} explain the wrong read", log::FILE))
        }
        (true, _) => Err(format!(
            "no set of at most {TRANSACTIONS_MAX} transactions and {OPS_MAX} statements shows the anomaly on its own"
        )),
    }
}

pub(super) struct Trial<'t> {
    pub plan: &'t TrialSpec,
    pub folder: &'t Path,
    pub history: &'t History,
}

type Recorded = Operation<Vec<Step>, Answers>;

impl Trial<'_> {
    /// The position of a process's node. For clients that follow the primary, 0 stands for that.
    pub fn node(&self, process: u32) -> usize {
        let is_fixed = self.plan.cluster.as_ref().is_none_or(|cluster| cluster.client.sql_route().is_node());
        let nodes = if is_fixed { self.plan.client_nodes().len() } else { 1 };
        (process % self.plan.concurrency.max(1)) as usize % nodes.max(1)
    }

    /// For each of these operations, the first statement of each request.
    fn sent(&self, calls: &[Index]) -> Vec<Vec<Sent>> {
        let requests = log::requests(self.folder, self.history, calls).into_iter();
        requests
            .map(|it| it.all.into_iter().filter_map(|request| request.into_iter().next()).collect())
            .collect()
    }

    /// The transactions of the counterexample. Some counterexamples have only the readers, such as that of a
    /// non-repeatable read; they get as few writers as possible.
    fn of_transactions(&self, all: &[Recorded], anomaly: &Anomaly) -> Option<Witness> {
        let is_shown = |one: &Recorded| anomaly.operations.iter().any(|exhibit| exhibit.call == one.call);
        let shown: Vec<&Recorded> = all.iter().filter(|one| is_shown(one)).collect();
        let latest = shown.iter().copied().flat_map(reads);
        let latest: Vec<Step> = latest
            .flat_map(|(key, saw)| saw.iter().rev().take(2).map(move |n| Step::Write(key, *n)))
            .collect();
        let is_writer = |one: &&Recorded| !is_shown(one) && one.op.iter().any(|step| latest.contains(step));
        let writers = all.iter().rev().filter(is_writer).take(WRITERS_MAX);
        let recorded: Vec<&Recorded> = shown.iter().copied().chain(writers).collect();
        let calls: Vec<Index> = recorded.iter().map(|one| one.call).collect();
        let sent = self.sent(&calls);
        let transactions =
            recorded.iter().zip(&sent).map(|(one, sent)| self.transaction(one, ops(one), sent));
        let transactions: Vec<Transaction> = transactions.collect();
        let (shown, writers) = transactions.split_at(shown.len());
        let pairs = (0..writers.len()).flat_map(|one| (0..one).map(move |other| vec![one, other]));
        let mut additions = [vec![]].into_iter().chain((0..writers.len()).map(|one| vec![one])).chain(pairs);
        additions.find_map(|added| {
            let mut transactions = shown.to_vec();
            transactions.extend(added.into_iter().map(|at| writers[at].clone()));
            let ops = || transactions.iter().flat_map(|transaction| &transaction.ops);
            if transactions.len() > TRANSACTIONS_MAX || ops().count() > OPS_MAX {
                return None;
            }
            let final_reads = final_reads(all, &transactions);
            Some(Witness { final_reads, ..self.witness(anomaly, transactions) }.projected())
                .filter(Witness::shows_anomaly)
        })
    }

    /// The counterexample is one read with a wrong total. Its cause is a lost update between two transfers, or a
    /// transfer of which the read saw half. Only the statement log has the balances that transfers read.
    fn of_bank(&self, all: &[Operation<BankOp, BankRet>], anomaly: &Anomaly) -> Option<Vec<Witness>> {
        let read =
            all.iter().find(|one| anomaly.operations.iter().any(|exhibit| exhibit.call == one.call))?;
        let Outcome::Ok(BankRet::Balances(seen)) = &read.outcome else { return None };
        let before = all.iter().rev().filter(|one| one.call < read.done && one.outcome.is_ok());
        let before: Vec<_> = before.filter(|one| one.op != BankOp::Read).take(TRANSFERS_MAX).collect();
        let calls: Vec<Index> = before.iter().map(|one| one.call).chain([read.call]).collect();
        let sent = self.sent(&calls);
        let transfers = before.iter().zip(&sent).filter_map(|(&one, sent)| {
            let BankOp::Transfer { from, to, amount } = one.op else { return None };
            let balance =
                |at: usize| sent.get(at)?.rows.as_ref()?.first()?.parse::<i32>().ok().map(i64::from);
            let (payer, payee) = (balance(1)?, balance(2)?);
            let reads = [Op::read(from, vec![]), Op::read(to, vec![])];
            let writes =
                [Op::write(from, payer.checked_sub(amount)?), Op::write(to, payee.checked_add(amount)?)];
            let balances = BTreeMap::from([(from, payer), (to, payee)]);
            Some((one, self.transaction(one, [reads, writes].concat(), sent), balances))
        });
        let transfers: Vec<_> = transfers.collect();
        let overlap =
            |one: &Operation<_, _>, other: &Operation<_, _>| !one.precedes(other) && !other.precedes(one);
        let pairs = (0..transfers.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
        let lost_updates = pairs.filter_map(|(one, other)| {
            let ((one, first, ones), (other, second, others)) = (&transfers[one], &transfers[other]);
            let agree = ones.iter().all(|(account, n)| others.get(account).is_none_or(|other| other == n));
            (overlap(one, other) && agree).then(|| {
                let balances: BTreeMap<i64, i64> =
                    ones.clone().into_iter().chain(others.clone()).collect_map();
                let final_reads = balances.keys().map(|account| Op::read(*account, vec![])).collect();
                Witness {
                    final_reads,
                    balances,
                    ..self.witness(anomaly, vec![first.clone(), second.clone()])
                }
            })
        });
        let reads = seen.keys().map(|account| Op::read(*account, vec![])).collect();
        let reader = self.transaction(read, reads, &sent[before.len()]);
        let read_skews =
            transfers.iter().filter(|(one, ..)| overlap(one, read)).map(|(_, transfer, balances)| {
                let mut reader = reader.clone();
                reader.ops.retain(|op| balances.contains_key(&op.key));
                for (Op { key, action, time }, (_, after)) in
                    reader.ops.iter_mut().zip(BTreeMap::from_iter(transfer.writes()))
                {
                    // If other transfers have changed the account too, only the times tell.
                    let is_after = seen[key] == after || (seen[key] != balances[key] && *time > transfer.end);
                    if let Action::Read(saw) = action {
                        saw.extend(is_after.then_some(after));
                    }
                }
                Witness {
                    balances: balances.clone(),
                    ..self.witness(anomaly, vec![reader, transfer.clone()])
                }
            });
        let mut read_skews: Vec<Witness> = read_skews.collect();
        read_skews.sort_by_cached_key(|witness| witness.obstacles(&witness.order()));
        // Equal balances can be a coincidence, so both causes get their turn.
        let lost_updates =
            lost_updates.map(Witness::projected).filter(Witness::shows_anomaly).take(WITNESSES_MAX - 1);
        let all: Vec<Witness> =
            lost_updates.chain(read_skews.into_iter().filter(Witness::shows_anomaly)).collect();
        (!all.is_empty()).then_some(all)
    }

    fn witness(&self, anomaly: &Anomaly, transactions: Vec<Transaction>) -> Witness {
        Witness {
            class: anomaly.class.clone(),
            model: model(self.plan).expect("its transactions were decoded"),
            transactions,
            final_reads: Vec::new(),
            balances: BTreeMap::new(),
        }
    }

    /// A recorded transaction, with the times at which its statements were sent: `BEGIN`, one for each op, and the
    /// end. Without them, they are spread evenly.
    fn transaction<O, R>(&self, recorded: &Operation<O, R>, mut ops: Vec<Op>, sent: &[Sent]) -> Transaction {
        let (called, count) = (recorded.called.0, ops.len());
        let step = recorded.ended.map_or(0, |ended| ended.0.saturating_sub(called)) / (count as u64 + 2);
        let sent = sent.get(1..count + 2).unwrap_or_default();
        let time = |at: usize| sent.get(at).map_or(called + step * (at as u64 + 1), |sent| sent.time);
        for (at, op) in ops.iter_mut().enumerate() {
            op.time = time(at);
        }
        // The history has the results of committed transactions only.
        ops.retain(|op| recorded.outcome.is_ok() || op.written().is_some());
        let (process, node) = (recorded.process.0, self.node(recorded.process.0));
        Transaction {
            process,
            node,
            ops,
            commits: !matches!(recorded.outcome, Outcome::Fail(_)),
            end: time(count),
        }
    }
}

fn ops(recorded: &Recorded) -> Vec<Op> {
    let op = |(at, step): (usize, &Step)| match (*step, &recorded.outcome) {
        (Step::Write(key, value), _) => Op::write(key, value),
        (Step::Read(key), Outcome::Ok(answers)) => {
            Op::read(key, answers.get(at).cloned().unwrap_or_default())
        }
        (Step::Read(key), _) => Op::read(key, Vec::new()),
    };
    recorded.op.iter().enumerate().map(op).collect()
}

/// The keys that a committed transaction read, each with the result.
fn reads(recorded: &Recorded) -> impl Iterator<Item = (i64, &Vec<i64>)> {
    let answers = match &recorded.outcome {
        Outcome::Ok(answers) => &answers[..],
        _ => &[],
    };
    recorded.op.iter().zip(answers).filter_map(|(step, saw)| match step {
        Step::Read(key) => Some((*key, saw)),
        Step::Write(..) => None,
    })
}

/// A read of each written key. For a list it shows the order of the appends, as the trial's longest read did.
fn final_reads(all: &[Recorded], transactions: &[Transaction]) -> Vec<Op> {
    let committed = || transactions.iter().filter(|one| one.commits).flat_map(Transaction::writes);
    let mut lists: BTreeMap<i64, Vec<i64>> = committed().map(|(key, _)| (key, Vec::new())).collect_map();
    for (key, saw) in all.iter().flat_map(reads) {
        if let Some(list) = lists.get_mut(&key).filter(|list| list.len() < saw.len()) {
            list.clone_from(saw);
        }
    }
    for (key, value) in committed() {
        if let Some(list) = lists.get_mut(&key).filter(|list| !list.contains(&value)) {
            list.push(value);
        }
    }
    lists.into_iter().map(|(key, list)| Op::read(key, list)).collect()
}
