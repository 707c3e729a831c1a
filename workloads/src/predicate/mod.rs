//! `predicate`: transactions insert, update and delete rows, and read them by ranges and conditions.

mod index;
mod mix;

use crate::final_reads::{Audit, FinalReads};
use crate::properties::{Data, Properties};
use crate::traffic::{Profile, Traffic};
use crate::transactions::{ANY_LEVEL, KEY_COUNT, MAX_TXN_LENGTH, Writes};
use crate::{WorkloadKind, WorkloadSetup};
use elenchus_checkers::durability::{Durability, WriteLog, as_registers};
use elenchus_checkers::transactions::{Isolation, Level, Objects, named};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::{Event, Generator, What};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::rows::{self, Answers, RowVocabulary, Step};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use mix::Groups;

pub(crate) static KIND: WorkloadKind<Predicates> = WorkloadKind::new(
    "predicate",
    "transactions that change rows and read them by ranges and conditions; finds phantoms",
    Predicates::new,
)
.options(&[&MAX_TXN_LENGTH, &KEY_COUNT])
.keys(3)
.checks(ANY_LEVEL)
.needing(Capability::Predicates)
.properties(Properties { data: Data::Rows, ..Properties::DEFAULT });

pub(crate) struct Predicates {
    prefix: String,
    length_max: u32,
    groups: u32,
    level: &'static Level,
    durability: Option<index::WithIndex>,
}

impl Predicates {
    fn new(setup: &WorkloadSetup<'_>) -> Predicates {
        let level = named(setup.consistency.unwrap_or("strict-serializable")).expect("the planner checks it");
        let rows = Durability::new(WriteLog::of_rows(level), setup.nodes.to_vec(), setup.concurrency);
        let slot_nodes = setup.nodes.iter().cycle().take(setup.concurrency as usize).cloned().collect();
        Predicates {
            prefix: setup.prefix.into(),
            length_max: setup.get(&MAX_TXN_LENGTH),
            groups: setup.get(&KEY_COUNT),
            level,
            durability: setup.durability.then_some(index::WithIndex { rows, slot_nodes }),
        }
    }
}

impl Vocabulary for Predicates {
    type Op = Vec<Step>;
    type Ret = Answers;

    fn encode_op(&self, op: &Vec<Step>) -> Call {
        RowVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &Vec<Step>, ret: &Answers) -> Value {
        RowVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Vec<Step>, String> {
        RowVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &Vec<Step>, value: &Value) -> Result<Answers, String> {
        RowVocabulary.decode_ret(op, value)
    }
}

impl Workload for Predicates {
    fn name(&self) -> &'static str {
        "predicate"
    }

    /// For the write of the recovery probe.
    fn needs(&self) -> &'static [Capability] {
        &[Capability::Kv]
    }

    /// A transaction without steps asks the client to create its table.
    fn prepare<'a>(&'a self, client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            match rows::send(client, &self.prefix, &Vec::new()).await {
                Outcome::Info(why) | Outcome::Fail(Failure::NotDone(why)) => Err(why),
                _ => Ok(()),
            }
        })
    }

    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a Vec<Step>,
    ) -> LocalFuture<'a, Outcome<Answers>> {
        Box::pin(rows::send(client, &self.prefix, op))
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Vec<Step>, Answers>> {
        let usual = Profile::transactions(self.groups, Some(Groups::WRITES_MAX));
        // Predicates conflict much more often than keys, and a larger race would only abort.
        let profile = Profile { race_keys: 1, race_width_max: 4, race_length_max: 16, ..usual };
        Traffic::new(Groups { length_max: self.length_max }, profile, shape, "predicate")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Vec<Step>, Answers>> {
        let objects = |op: &Vec<Step>| {
            let keys = op.iter().filter(|step| step.predicate().is_none()).filter_map(Step::key);
            keys.flat_map(|key| [Object::Group(key / mix::ROWS), Object::Row(key)]).collect()
        };
        let read = |object: &Object| match *object {
            Object::Group(group) => index::read(group),
            Object::Row(key) => vec![Step::Read(key)],
        };
        // Replicas are compared row by row. The two queries of a group only have to agree with each other.
        let agree = |one: &Answers, other: &Answers| one.len() > 1 || one == other;
        let reads = FinalReads::new(shape.nodes, [Object::Row(0)], objects, read, agree);
        Box::new(match self.durability {
            Some(_) => reads.with_audit(RowWrites(Writes::new(WriteLog::of_rows(self.level)))),
            None => reads,
        })
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["txn"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let isolation = Isolation::new(Objects::Registers, vec![self.level]).of_rows().of_trial();
        [Box::new(isolation) as _]
            .into_iter()
            .chain(self.durability.clone().map(|it| Box::new(it) as _))
            .collect()
    }
}

/// What a final read covers. Groups come first, since only a missing read of a row is noticed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Object {
    Group(i64),
    Row(i64),
}

struct RowWrites(Writes);

impl Audit<Vec<Step>, Answers, Object> for RowWrites {
    fn observe(&mut self, event: &Event<Vec<Step>, Answers>) {
        match &event.what {
            What::Invoked(_) => self.0.invoked(event.slot),
            What::Done(steps, outcome) => {
                let (steps, outcome) = as_registers(steps, outcome);
                self.0.completed(event.slot, &steps, &outcome);
            }
            _ => {}
        }
    }

    fn lacks_write(&self, object: &Object, answers: &[&Answers]) -> bool {
        let Object::Row(key) = object else { return answers.iter().any(|it| index::mismatch(it).is_some()) };
        let values =
            answers.iter().copied().flatten().map(|rows| rows.iter().map(|(_, value)| *value).collect());
        self.0.lacks_write(key, &[&values.collect()])
    }
}
