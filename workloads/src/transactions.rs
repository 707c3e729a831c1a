//! Transactions: clients append to lists or write registers, several in one transaction, and read them.
//!
//! The keys change: after a number of writes a new one takes the place of an old one, so that lists stay short. Each value
//! is written once to its key.
//!
//! If a client cannot append, a transaction reads its keys, and then replaces all of their values together, if no other
//! client has changed one. A conflict is a refusal and changes nothing.

mod kinds;
mod mix;

pub(crate) use kinds::{ANY_LEVEL, KEY_COUNT, MAX_TXN_LENGTH, MAX_WRITES_PER_KEY};
pub(crate) use kinds::{APPEND, LONG_FORK, WR, WRITE_SKEW};

use crate::final_reads::Batches;
use crate::final_reads::{Audit, FinalReads};
use crate::traffic::{Profile, Traffic};
use elenchus_checkers::durability::{Durability, WriteLog};
use elenchus_checkers::transactions::{
    Answers, Isolation, Level, LongFork, Objects, Step, TransactionVocabulary,
};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client, Request, Response};
use elenchus_core::event::Index;
use elenchus_core::generator::{Event, Generator, What};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::{NodeId, Slot};
use elenchus_core::sorting::CollectMap;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use mix::{Pairs, Steps};
use std::collections::BTreeMap;

/// Which steps transactions have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// Random ones.
    Random,
    /// Each register is written once, alone, and those of a pair are read together: all reads must fit one order.
    LongFork,
    /// A transaction reads both registers of a pair, and writes one: of two that overlap, one must see the other.
    WriteSkew,
}

/// The transactions that are generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionOptions {
    /// Which steps they have.
    pub pattern: Pattern,
    /// What they read and write.
    pub objects: Objects,
    /// The most steps of one.
    pub length_max: u32,
    /// The number of keys in use at one time.
    pub keys: u32,
    /// After at most so many writes a key is replaced by a new one.
    pub writes_max: u32,
    /// Whether registers are also written without a read of them in the same transaction. The order of such versions may stay
    /// open.
    pub has_blind_writes: bool,
    /// Whether the client can append to a text.
    pub can_append: bool,
}

/// The workload.
pub struct Transactions {
    prefix: String,
    options: TransactionOptions,
    level: &'static Level,
    durability: Option<Durability>,
}

impl Transactions {
    /// Transactions on keys that begin with this prefix, which must satisfy this level.
    pub fn new(prefix: &str, options: TransactionOptions, level: &'static Level) -> Transactions {
        Transactions { prefix: prefix.into(), options, level, durability: None }
    }

    /// The same workload, which also checks that no acknowledged write is lost in a trial on `nodes` with
    /// `concurrency` slots.
    #[must_use]
    pub fn with_durability(self, nodes: Vec<NodeId>, concurrency: u32) -> Transactions {
        Transactions { durability: Some(Durability::new(self.write_log(), nodes, concurrency)), ..self }
    }

    fn write_log(&self) -> WriteLog {
        let log = WriteLog::new(self.options.objects, self.level);
        if self.options.can_append { log } else { log.rewriting_read_keys() }
    }

    fn vocabulary(&self) -> TransactionVocabulary {
        TransactionVocabulary(self.options.objects)
    }

    fn key(&self, key: i64) -> String {
        format!("{}/{key}", self.prefix)
    }

    fn get(&self, key: i64) -> Request {
        Request::Get { key: self.key(key) }
    }

    /// Sends all steps as one transaction.
    async fn at_once(&self, client: &mut dyn Client, steps: &[Step]) -> Outcome<Answers> {
        let request = |step: &Step| match step {
            Step::Read(key) => self.get(*key),
            Step::Write(key, n) if self.options.objects == Objects::Lists => {
                Request::Append { key: self.key(*key), text: element(*n) }
            }
            Step::Write(key, n) => Request::Put { key: self.key(*key), value: Value::Int(*n) },
        };
        let answers = match client.call(&Request::Txn(steps.iter().map(request).collect())).await {
            Outcome::Ok(Response::Txn(answers)) => answers,
            Outcome::Ok(other) => return Outcome::info(format!("unexpected client response: {other:?}")),
            Outcome::Fail(Failure::Refused(_)) => return Outcome::Fail(Failure::Refused(None)),
            Outcome::Fail(Failure::NotDone(cause)) => return Outcome::not_done(cause),
            Outcome::Info(cause) => return Outcome::Info(cause),
        };
        let seen = |(step, answer): (&Step, &Response)| match (step, answer) {
            (Step::Read(_), Response::Value(value)) => elements(value),
            (Step::Read(_), _) => None,
            (Step::Write(..), _) => Some(Vec::new()),
        };
        let all: Option<Answers> = steps.iter().zip(&answers).map(seen).collect();
        match all.filter(|all| all.len() == steps.len()) {
            Some(all) => Outcome::Ok(all),
            None => Outcome::info(format!("unexpected client response: {answers:?}")),
        }
    }

    /// Reads all keys, and then replaces their values, unless one has changed.
    async fn in_two_steps(&self, client: &mut dyn Client, steps: &[Step]) -> Outcome<Answers> {
        let keys: BTreeMap<i64, ()> = steps.iter().map(|step| (step.key(), ())).collect_map();
        let before = match client.call(&Request::Txn(keys.keys().map(|key| self.get(*key)).collect())).await {
            Outcome::Ok(Response::Txn(answers)) if answers.len() == keys.len() => answers,
            Outcome::Ok(other) => return Outcome::not_done(format!("unexpected client response: {other:?}")),
            // Only a read was sent so far.
            Outcome::Info(cause) | Outcome::Fail(Failure::NotDone(cause)) => {
                return Outcome::not_done(format!("the keys could not be read: {cause}"));
            }
            Outcome::Fail(Failure::Refused(_)) => return Outcome::not_done("the read was refused"),
        };
        let mut texts: BTreeMap<i64, (Value, String)> = BTreeMap::new();
        for (key, answer) in keys.keys().zip(before) {
            let Response::Value(value) = answer else {
                return Outcome::not_done(format!("unexpected client response: {answer:?}"));
            };
            let text = value.as_text().unwrap_or_default().to_owned();
            texts.insert(*key, (value, text));
        }
        let mut answers = Vec::new();
        for step in steps {
            let (_, text) = texts.get_mut(&step.key()).expect("it was read");
            match step {
                Step::Read(_) => match elements(&Value::str(text)) {
                    Some(elements) => answers.push(elements),
                    None => return Outcome::not_done(format!("a key has the value {text:?}")),
                },
                Step::Write(_, n) => {
                    text.push_str(&element(*n));
                    answers.push(Vec::new());
                }
            }
        }
        if steps.iter().all(|step| matches!(step, Step::Read(_))) {
            return Outcome::Ok(answers);
        }
        // An absent key gets an empty text, which is the same list.
        let change = |(key, (from, to)): (i64, (Value, String))| Request::Cas {
            key: self.key(key),
            from,
            to: Value::str(&to),
        };
        match client.call(&Request::Txn(texts.into_iter().map(change).collect())).await {
            Outcome::Ok(_) => Outcome::Ok(answers),
            Outcome::Fail(Failure::Refused(_)) => Outcome::Fail(Failure::Refused(None)),
            Outcome::Fail(Failure::NotDone(cause)) => Outcome::not_done(cause),
            Outcome::Info(cause) => Outcome::Info(cause),
        }
    }
}

/// An element in the text of a list.
fn element(n: i64) -> String {
    format!("{n} ")
}

/// The elements of a list, or the value of a register.
fn elements(value: &Value) -> Option<Vec<i64>> {
    match value {
        Value::Nil => Some(Vec::new()),
        Value::Int(n) => Some(vec![*n]),
        Value::Str(text) => text.split_whitespace().map(|word| word.parse().ok()).collect(),
        _ => None,
    }
}

impl Vocabulary for Transactions {
    type Op = Vec<Step>;
    type Ret = Answers;

    fn encode_op(&self, op: &Vec<Step>) -> Call {
        self.vocabulary().encode_op(op)
    }
    fn encode_ret(&self, op: &Vec<Step>, ret: &Answers) -> Value {
        self.vocabulary().encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Vec<Step>, String> {
        self.vocabulary().decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &Vec<Step>, value: &Value) -> Result<Answers, String> {
        self.vocabulary().decode_ret(op, value)
    }
}

impl Workload for Transactions {
    fn name(&self) -> &'static str {
        match self.options.pattern {
            Pattern::LongFork => "long-fork",
            Pattern::WriteSkew => "write-skew",
            Pattern::Random if self.options.objects == Objects::Lists => "append",
            Pattern::Random => "wr",
        }
    }

    fn needs(&self) -> &'static [Capability] {
        &[Capability::Kv, Capability::Txn]
    }

    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a Vec<Step>,
    ) -> LocalFuture<'a, Outcome<Answers>> {
        Box::pin(async move {
            match self.options.objects == Objects::Registers || self.options.can_append {
                true => self.at_once(client, op).await,
                false => self.in_two_steps(client, op).await,
            }
        })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Vec<Step>, Answers>> {
        let TransactionOptions { pattern, keys, writes_max, .. } = self.options;
        if pattern == Pattern::Random {
            let profile = Profile::transactions(keys, Some(writes_max));
            return Traffic::new(Steps(self.options), profile, shape, "transactions");
        }
        let pairs = Profile::transactions(keys.div_ceil(2), Some(Pairs::TRANSACTIONS_MAX));
        let profile =
            Profile { race_keys: 1, race_width_max: 4, race_length_max: 8, races_on_new_keys: true, ..pairs };
        Traffic::new(Pairs(pattern), profile, shape, "transactions")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Vec<Step>, Answers>> {
        let reads = FinalReads::new(
            shape.nodes,
            [0],
            |op: &Vec<Step>| op.iter().map(Step::key).collect(),
            |key| vec![Step::Read(*key)],
            |one, other| one == other,
        );
        let reads = reads.in_batches(Batches {
            // The checker of long forks takes a read of several keys for that of a pair.
            size: if self.options.pattern == Pattern::LongFork {
                1
            } else {
                self.options.length_max as usize
            },
            read: |keys| keys.iter().copied().map(Step::Read).collect(),
            split: |answers: &Answers| answers.iter().map(|answer| vec![answer.clone()]).collect(),
        });
        Box::new(match self.durability {
            Some(_) => reads.with_audit(Writes::new(self.write_log())),
            None => reads,
        })
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["txn"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let isolation = Isolation::new(self.options.objects, vec![self.level]).of_trial();
        let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(isolation)];
        if self.options.pattern == Pattern::LongFork {
            checkers.push(Box::new(LongFork));
        }
        checkers.extend(self.durability.clone().map(|durability| Box::new(durability) as _));
        checkers
    }
}

/// The writes of a running trial.
pub(crate) struct Writes {
    log: WriteLog,
    /// The number of events so far, which orders them as the history does.
    events: Index,
    /// The invocation of each open transaction.
    calls: BTreeMap<Slot, Index>,
}

impl Writes {
    pub fn new(log: WriteLog) -> Writes {
        Writes { log, events: 0, calls: BTreeMap::new() }
    }

    pub fn invoked(&mut self, slot: Slot) {
        self.events += 1;
        self.calls.insert(slot, self.events);
    }

    pub fn completed(&mut self, slot: Slot, steps: &[Step], outcome: &Outcome<Answers>) {
        self.events += 1;
        if let Some(call) = self.calls.remove(&slot) {
            self.log.record(steps, outcome, call, self.events);
        }
    }
}

impl Audit<Vec<Step>, Answers, i64> for Writes {
    fn observe(&mut self, event: &Event<Vec<Step>, Answers>) {
        match &event.what {
            What::Invoked(_) => self.invoked(event.slot),
            What::Done(steps, outcome) => self.completed(event.slot, steps, outcome),
            _ => {}
        }
    }

    fn lacks_write(&self, key: &i64, answers: &[&Answers]) -> bool {
        let lists: Vec<&[i64]> = answers.iter().copied().flatten().map(Vec::as_slice).collect();
        self.log.is_any_missing(*key, &lists)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_registers_are_read_from_text_and_integers() {
        assert_eq!(elements(&Value::str("1 22 ")), Some(vec![1, 22]));
        assert_eq!([elements(&Value::Nil), elements(&Value::Int(4))], [Some(vec![]), Some(vec![4])]);
        assert_eq!(elements(&Value::str("1 x ")), None);
    }
}
