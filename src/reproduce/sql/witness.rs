//! A few transactions with the results that make them an anomaly, in one interleaving.
//!
//! What other transactions of the trial wrote counts as the initial value of a key. A read therefore lists only values
//! that the witness itself writes, and an empty list is the initial value.

use elenchus_checkers::BankChecker;
use elenchus_checkers::models::bank::{BankOp, BankRet, BankVocabulary};
use elenchus_checkers::transactions::{Isolation, Level, Objects, Step, TransactionVocabulary};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Event, Kind};
use elenchus_core::history::History;
use elenchus_core::process::Process;
use elenchus_core::sorting::{CollectMap, OrderBy};
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};
use std::collections::{BTreeMap, BTreeSet};

/// How many interleavings are ranked.
const INTERLEAVINGS_MAX: usize = 5_000;

/// What the transactions act on, and what is checked.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Model {
    Isolation(Objects, &'static Level),
    Bank,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Witness {
    /// The class of the anomaly.
    pub class: String,
    pub model: Model,
    pub transactions: Vec<Transaction>,
    /// The reads after all transactions have ended.
    pub final_reads: Vec<Op>,
    /// The initial balances of a bank.
    pub balances: BTreeMap<i64, i64>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Transaction {
    pub process: u32,
    /// The position of its node.
    pub node: usize,
    /// Never empty.
    pub ops: Vec<Op>,
    pub commits: bool,
    /// When its `COMMIT` or `ROLLBACK` is sent.
    pub end: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Op {
    pub key: i64,
    pub action: Action,
    /// When it is sent. Only the order of times matters.
    pub time: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Read(Vec<i64>),
    Write(i64),
}

/// Whether a checker finds an anomaly of this class in the events: a process, a kind, a function and a value each.
pub(super) fn finds(checker: &dyn Checker, events: Vec<(u32, Kind, &str, Value)>, class: &str) -> bool {
    let events = (1..).zip(events).map(|(time, (process, kind, f, value))| {
        let (time, process) = (Time(time), Process(process));
        Event { time, process, kind, f: f.into(), key: None, value, error: None, extra: Vec::new() }
    });
    let verdict = History::seal(events.collect::<Vec<_>>())
        .and_then(|history| checker.check(&history, &Budget::unlimited()));
    verdict.is_ok_and(|verdict| verdict.anomalies.iter().any(|anomaly| anomaly.class == class))
}

impl Op {
    /// A read at no particular time.
    pub fn read(key: i64, saw: Vec<i64>) -> Op {
        Op { key, action: Action::Read(saw), time: 0 }
    }

    pub fn write(key: i64, value: i64) -> Op {
        Op { key, action: Action::Write(value), time: 0 }
    }

    /// The result, if it is a read.
    pub fn saw(&self) -> Option<&[i64]> {
        match &self.action {
            Action::Read(saw) => Some(saw),
            Action::Write(_) => None,
        }
    }

    /// The key and the value, if it is a write.
    pub fn written(&self) -> Option<(i64, i64)> {
        match self.action {
            Action::Read(_) => None,
            Action::Write(value) => Some((self.key, value)),
        }
    }
}

impl Transaction {
    pub fn writes(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        self.ops.iter().filter_map(Op::written)
    }
}

impl Witness {
    pub fn has_lists(&self) -> bool {
        matches!(self.model, Model::Isolation(Objects::Lists, _))
    }

    /// The transaction of each statement, in the order in which they are sent. The last statement of a transaction
    /// ends it; its `BEGIN` goes with the first one.
    pub fn order(&self) -> Vec<usize> {
        let mut times = Vec::new();
        for (number, transaction) in self.transactions.iter().enumerate() {
            let own = transaction.ops.iter().map(|op| op.time).chain([transaction.end]);
            times.extend(own.map(|time| (time, number)));
        }
        times.sort_unstable();
        times.into_iter().map(|(_, number)| number).collect()
    }

    /// The statements in an order: the transaction, and the position in it.
    pub fn statements<'o>(&self, order: &'o [usize]) -> impl Iterator<Item = (usize, usize)> + use<'o> {
        let mut sent = vec![0; self.transactions.len()];
        order.iter().map(move |&number| {
            sent[number] += 1;
            (number, sent[number] - 1)
        })
    }

    /// Removes the values that no transaction of the witness writes from its reads.
    pub fn projected(mut self) -> Witness {
        self.transactions.retain(|transaction| !transaction.ops.is_empty());
        let written: BTreeSet<(i64, i64)> = self.transactions.iter().flat_map(Transaction::writes).collect();
        self.final_reads.retain(|read| written.iter().any(|(key, _)| *key == read.key));
        if !self.has_lists() {
            let mut committed: Vec<_> = self.transactions.iter().filter(|one| one.commits).collect();
            committed.order_by_key(|transaction| transaction.end);
            let last: BTreeMap<i64, i64> = committed.into_iter().flat_map(Transaction::writes).collect_map();
            for read in &mut self.final_reads {
                *read = Op::read(read.key, last.get(&read.key).copied().into_iter().collect());
            }
        }
        let ops = self.transactions.iter_mut().flat_map(|transaction| &mut transaction.ops);
        for Op { key, action, .. } in ops.chain(&mut self.final_reads) {
            if let Action::Read(saw) = action {
                saw.retain(|value| written.contains(&(*key, *value)));
            }
        }
        self
    }

    /// Whether the trial's checker finds the anomaly in these transactions alone.
    pub fn shows_anomaly(&self) -> bool {
        let mut events = Vec::new();
        let mut record = |process: u32, ops: &[Op], kind: Kind| {
            let (call, answer) = self.encoded(ops);
            events.push((process, kind, call.f, if kind == Kind::Ok { answer } else { call.value }));
        };
        for (number, at) in self.statements(&self.order()) {
            let Transaction { process, ops, commits, .. } = &self.transactions[number];
            if at == 0 {
                record(*process, ops, Kind::Invoke);
            } else if at == ops.len() {
                record(*process, ops, if *commits { Kind::Ok } else { Kind::Fail });
            }
        }
        if !self.final_reads.is_empty() {
            let process = self.transactions.iter().map(|transaction| transaction.process + 1).max();
            for kind in [Kind::Invoke, Kind::Ok] {
                record(process.unwrap_or(0), &self.final_reads, kind);
            }
        }
        let checker: Box<dyn Checker> = match self.model {
            Model::Isolation(objects, level) => Box::new(Isolation::new(objects, vec![level])),
            Model::Bank => Box::new(BankChecker::new(self.balances.clone())),
        };
        finds(&*checker, events, &self.class)
    }

    /// A transaction as a history has it: its invocation, and its result.
    fn encoded(&self, ops: &[Op]) -> (Call, Value) {
        fn encode<V: Vocabulary>(vocabulary: V, op: V::Op, ret: V::Ret) -> (Call, Value) {
            (vocabulary.encode_op(&op), vocabulary.encode_ret(&op, &ret))
        }
        if let Model::Isolation(objects, _) = self.model {
            let step = |op: &Op| op.written().map_or(Step::Read(op.key), |(key, n)| Step::Write(key, n));
            let answers = ops.iter().map(|op| op.saw().unwrap_or_default().to_vec()).collect();
            return encode(TransactionVocabulary(objects), ops.iter().map(step).collect(), answers);
        }
        let writes: Vec<(i64, i64)> = ops.iter().filter_map(Op::written).collect();
        if let [(from, balance), (to, _)] = writes[..] {
            let amount = self.balances[&from] - balance;
            return encode(BankVocabulary, BankOp::Transfer { from, to, amount }, BankRet::Done);
        }
        let balance =
            |op: &Op| (op.key, *op.saw().and_then(<[i64]>::last).unwrap_or(&self.balances[&op.key]));
        encode(BankVocabulary, BankOp::Read, BankRet::Balances(ops.iter().map(balance).collect_map()))
    }

    /// The witnesses that lack one transaction or one statement, and still show the anomaly.
    pub fn simpler(&self) -> Vec<Witness> {
        // The total of a bank only has to stay constant under whole transfers.
        if self.model == Model::Bank {
            return Vec::new();
        }
        let mut all = Vec::new();
        let mut add = |remove: &dyn Fn(&mut Witness)| {
            let mut simpler = self.clone();
            remove(&mut simpler);
            all.extend(Some(simpler.projected()).filter(Witness::shows_anomaly));
        };
        for number in 0..self.transactions.len() {
            add(&|witness| witness.transactions[number].ops.clear());
        }
        for (number, transaction) in self.transactions.iter().enumerate() {
            for at in (0..transaction.ops.len()).rev() {
                add(&|witness| drop(witness.transactions[number].ops.remove(at)));
            }
        }
        for at in 0..self.final_reads.len() {
            add(&|witness| drop(witness.final_reads.remove(at)));
        }
        all
    }

    /// The witness without all that the checker does not need. The database may need more.
    pub fn minimal(&self) -> Witness {
        let mut minimal = self.clone();
        while let Some(simpler) = minimal.simpler().into_iter().next() {
            minimal = simpler;
        }
        minimal
    }

    /// The same transactions, all on the first node.
    pub fn on_one_node(&self) -> Witness {
        let mut witness = self.clone();
        witness.transactions.iter_mut().for_each(|transaction| transaction.node = 0);
        witness
    }

    /// The interleavings that show the anomaly: first those that a usual database allows, and among them those that
    /// are nearest to this one.
    pub fn interleavings(&self) -> impl Iterator<Item = Witness> + '_ {
        let mut orders = vec![self.order()];
        let mut known = BTreeSet::from([self.order()]);
        let mut next = 0;
        while next < orders.len() && orders.len() < INTERLEAVINGS_MAX {
            for at in 1..orders[next].len() {
                let mut order = orders[next].clone();
                order.swap(at - 1, at);
                let process = |at: usize| self.transactions[order[at]].process;
                if process(at - 1) != process(at) && known.insert(order.clone()) {
                    orders.push(order);
                }
            }
            next += 1;
        }
        orders.sort_by_cached_key(|order| self.obstacles(order));
        orders.into_iter().map(|order| self.reordered(&order)).filter(Witness::shows_anomaly)
    }

    fn reordered(&self, order: &[usize]) -> Witness {
        let mut witness = self.clone();
        for (time, (number, at)) in (0..).zip(self.statements(order)) {
            let transaction = &mut witness.transactions[number];
            match transaction.ops.get_mut(at) {
                Some(op) => op.time = time,
                None => transaction.end = time,
            }
        }
        witness.projected()
    }

    /// How many statements of this order a usual database would not run as the witness says: a read that returns
    /// neither the snapshot nor the latest committed or uncommitted value, or a statement of a session that still waits
    /// for a row lock. This is a guess that only ranks the orders.
    pub fn obstacles(&self, order: &[usize]) -> usize {
        let value = |key: i64, writes: &[&[(i64, i64)]]| -> Vec<i64> {
            let all =
                writes.iter().copied().flatten().filter(|(own, _)| *own == key).map(|(_, value)| *value);
            if self.has_lists() { all.collect() } else { all.rev().take(1).collect() }
        };
        let count = self.transactions.len();
        let mut committed: Vec<(i64, i64)> = Vec::new();
        let mut uncommitted: Vec<Vec<(i64, i64)>> = vec![Vec::new(); count];
        let (mut snapshots, mut waits_for) = (vec![0; count], vec![None::<usize>; count]);
        let mut obstacles = 0;
        for (number, at) in self.statements(order) {
            obstacles += usize::from(waits_for[number].is_some_and(|holder| !uncommitted[holder].is_empty()));
            if at == 0 {
                snapshots[number] = committed.len();
            }
            let transaction = &self.transactions[number];
            let Some(op) = transaction.ops.get(at) else {
                let writes = std::mem::take(&mut uncommitted[number]);
                committed.extend(writes.into_iter().filter(|_| transaction.commits));
                continue;
            };
            let holds = |other: &usize| *other != number && uncommitted[*other].iter().any(|w| w.0 == op.key);
            let holder = (0..count).find(holds);
            if let Some(write) = op.written() {
                waits_for[number] = holder;
                uncommitted[number].push(write);
                continue;
            }
            let (own, dirty) = (&uncommitted[number][..], &uncommitted[holder.unwrap_or(number)][..]);
            let views = [[&committed[..snapshots[number]], own], [&committed, own], [&committed, dirty]];
            obstacles += usize::from(!views.iter().any(|view| Some(&value(op.key, view)[..]) == op.saw()));
        }
        let is_wrong = |read: &&Op| Some(&value(read.key, &[&committed])[..]) != read.saw();
        obstacles + self.final_reads.iter().filter(|_| self.has_lists()).filter(is_wrong).count()
    }

    /// What each read returns if the transactions run one at a time in this order, by transaction and position. The
    /// final reads come after the last transaction.
    pub fn serial_reads(&self, order: &[usize]) -> BTreeMap<(usize, usize), Vec<i64>> {
        let (mut committed, mut reads) = (BTreeMap::<i64, Vec<i64>>::new(), BTreeMap::new());
        for number in order.iter().copied().chain([self.transactions.len()]) {
            let transaction = self.transactions.get(number);
            let mut state = committed.clone();
            for (at, op) in transaction.map_or(&self.final_reads, |one| &one.ops).iter().enumerate() {
                let value = state.entry(op.key).or_default();
                match (op.written(), self.balances.get(&op.key)) {
                    (None, _) => drop(reads.insert((number, at), value.clone())),
                    (Some((_, written)), _) if self.has_lists() => value.push(written),
                    (Some((_, written)), None) => *value = vec![written],
                    // A transfer adds its amount to the balance that it has read.
                    (Some((_, written)), Some(initial)) => {
                        *value = vec![value.last().unwrap_or(initial) + written - initial];
                    }
                }
            }
            if transaction.is_some_and(|transaction| transaction.commits) {
                committed = state;
            }
        }
        reads
    }
}
