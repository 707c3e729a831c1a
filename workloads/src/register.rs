//! Registers: read, write, delete and compare-and-set, with many independent keys.
//!
//! A history records a delete as a write of nil. Some slots only read, so that a deposed leader is still
//! asked for values while its writers are blocked.

mod mix;

use crate::final_reads::FinalReads;
use crate::properties::{Data, Properties};
use crate::store::translate;
use crate::traffic::{Profile, Traffic};
use crate::transactions::KEY_COUNT;
use crate::value_size::{VALUE_SIZE, WithValueSize};
use crate::{Guarantees, WorkloadKind, WorkloadOption, WorkloadSetup};
use elenchus_checkers::consistency::{self, Condition, regular};
use elenchus_checkers::linearizability::{Linearizability, Subject};
use elenchus_checkers::models::catalogue::Choices;
use elenchus_checkers::models::compiled;
use elenchus_checkers::models::register::{self, RegisterOp, RegisterRet, RegisterVocabulary};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client, Request, Response};
use elenchus_core::generator::{Generator, OptionalRequest};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

pub(crate) const KEY_STEM: &str = "r";

pub(crate) static KIND: WorkloadKind<WithValueSize<Register>> = WorkloadKind::new(
    "register",
    "read, write, delete and compare-and-set many registers; checked for linearizability",
    |setup| WithValueSize::new(make(setup), setup),
)
.options(&[&VALUES, &KEY_COUNT, &VALUE_SIZE])
.keys(KEYS)
.checks(Guarantees::Conditions)
.properties(Properties { event_bytes: 40, ..Properties::of_keys(Data::Registers, KEY_STEM) });

static VALUES: WorkloadOption<Values> =
    WorkloadOption::new("values", "VALUES", Values::Unique, "register: which values to write").choices(&[
        ("unique", "Write each value once; checking is fastest and most precise"),
        ("small", "Reuse five values; the hard case for the checkers"),
    ]);

fn make(setup: &WorkloadSetup<'_>) -> Register {
    let mut register =
        Register { keys: setup.get(&KEY_COUNT), ..Register::new(setup.prefix, setup.get(&VALUES)) };
    if let Some(condition) = setup.consistency.and_then(consistency::named) {
        // A node's own state may have a value that was overwritten before the read, which a regular register forbids.
        let peek = setup.offered.contains(&Capability::Peek) && condition.name != regular::NAME;
        register = register.with_condition(condition, peek);
    }
    if setup.offered.contains(&Capability::ReadWrite) { register.without_cas() } else { register }
}

/// Which values are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Values {
    /// Each value at most once per key.
    Unique,
    /// 0 to 4, repeatedly.
    Small,
}

impl FromStr for Values {
    type Err = Error;

    fn from_str(word: &str) -> Result<Values, Error> {
        Values::deserialize(StrDeserializer::new(word))
    }
}

/// The default number of keys in use at a time.
pub(crate) const KEYS: u32 = 3;
/// The most writes to a key before it is replaced.
pub(crate) const WRITES_MAX: u32 = 100;

/// The workload.
pub struct Register {
    prefix: String,
    values: Values,
    /// The consistency condition, if it is weaker than linearizability.
    condition: Option<&'static Condition>,
    /// Whether a node may answer reads from its own state.
    peek: bool,
    /// Whether the clients can compare and set.
    has_cas: bool,
    keys: u32,
}

impl Register {
    /// Registers whose keys begin with this prefix.
    pub fn new(prefix: &str, values: Values) -> Register {
        Register { prefix: prefix.into(), values, condition: None, peek: false, has_cas: true, keys: KEYS }
    }

    /// The same registers with only this consistency condition; with `peek`, nodes answer reads from their
    /// own state.
    pub fn with_condition(self, condition: &'static Condition, peek: bool) -> Register {
        Register { condition: Some(condition), peek, ..self }
    }

    /// The same registers with reads and writes only.
    pub fn without_cas(self) -> Register {
        Register { has_cas: false, ..self }
    }

    fn request(&self, op: &RegisterOp) -> Request {
        let key = format!("{}/{KEY_STEM}{}", self.prefix, op.key());
        match op.clone() {
            RegisterOp::Read { .. } if self.peek => Request::Peek { key },
            RegisterOp::Read { .. } => Request::Get { key },
            RegisterOp::Write { value: Value::Nil, .. } => Request::Delete { key },
            RegisterOp::Write { value, .. } => Request::Put { key, value },
            RegisterOp::Cas { from, to, .. } => Request::Cas { key, from, to },
        }
    }
}

impl Vocabulary for Register {
    type Op = RegisterOp;
    type Ret = RegisterRet;

    fn encode_op(&self, op: &RegisterOp) -> Call {
        RegisterVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &RegisterOp, ret: &RegisterRet) -> Value {
        RegisterVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<RegisterOp, String> {
        RegisterVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &RegisterOp, value: &Value) -> Result<RegisterRet, String> {
        RegisterVocabulary.decode_ret(op, value)
    }
}

impl Workload for Register {
    fn name(&self) -> &'static str {
        "register"
    }

    fn needs(&self) -> &'static [Capability] {
        match (self.has_cas, self.peek) {
            (false, _) => &[Capability::ReadWrite],
            (true, true) => &[Capability::Kv, Capability::Peek],
            (true, false) => &[Capability::Kv],
        }
    }

    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a RegisterOp,
    ) -> LocalFuture<'a, Outcome<RegisterRet>> {
        Box::pin(async move {
            let request = self.request(op);
            let outcome = match client.call(&request).await {
                // A delete has no condition, but a store may answer that there was nothing to delete.
                Outcome::Fail(Failure::Refused(_)) if matches!(request, Request::Delete { .. }) => {
                    Outcome::not_done("the delete was refused")
                }
                outcome => outcome,
            };
            translate(outcome, |response| match response {
                Response::Value(value) => Ok(RegisterRet::Saw(value)),
                Response::Done => Ok(RegisterRet::Done),
                other => Err(other),
            })
        })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<RegisterOp, RegisterRet>> {
        let profile = Profile { has_readers: true, ..Profile::single_key(shape, self.keys, WRITES_MAX) };
        let operations = mix::Operations { values: self.values, has_cas: self.has_cas, last: 0 };
        Traffic::new(operations, profile, shape, "register")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<RegisterOp, RegisterRet>> {
        Box::new(FinalReads::new(
            shape.nodes,
            [Value::Int(0)],
            |op: &RegisterOp| vec![op.key().clone()],
            |key| RegisterOp::Read { key: key.clone() },
            |one, other| one == other,
        ))
    }

    fn optional_requests(&self) -> &'static [OptionalRequest] {
        match (self.has_cas, self.condition) {
            (false, _) => &[],
            // The checkers of the weaker conditions need to know which write a read saw.
            (true, Some(_)) => &[OptionalRequest::CasOfAbsentKey],
            (true, None) => &[OptionalRequest::Delete, OptionalRequest::CasOfAbsentKey],
        }
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["write", "cas"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![match self.condition {
            None => {
                compiled::register(Linearizability::new(register::Register::default(), RegisterVocabulary))
            }
            Some(condition) => {
                (condition.checker)(&Choices { subject: Subject::Trial, ..Choices::default() })
                    .expect("every condition has a checker for registers that are nil at first")
            }
        }]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_checkers::consistency::{CONDITIONS, named};
    use elenchus_core::budget::Budget;
    use elenchus_core::event;
    use elenchus_core::event::Kind::{self, Invoke, Ok as Done};
    use elenchus_core::history::History;
    use elenchus_core::process::Process;
    use elenchus_core::time::Time;
    use elenchus_core::verdict::Validity;

    fn history(events: &[(u32, Kind, &str, Value)]) -> History {
        let event = |(process, kind, f, value): &(u32, Kind, &str, Value)| event::Event {
            time: Time::ZERO,
            process: Process(*process),
            kind: *kind,
            f: (*f).into(),
            key: Some(Value::Int(0)),
            value: value.clone(),
            error: None,
            extra: Vec::new(),
        };
        History::seal(events.iter().map(event)).expect("a history")
    }

    fn validity(register: &Register, history: &History) -> Validity {
        register.checkers()[0].check(history, &Budget::unlimited()).expect("it can be judged").validity
    }

    #[test]
    fn a_weaker_condition_allows_stale_reads_and_no_other_violations() {
        let linearizable = Register::new("", Values::Unique);
        let sequential =
            Register::new("", Values::Unique).with_condition(named("sequential").expect("it is known"), true);
        let (one, nil) = (Value::Int(1), Value::Nil);
        let read = |process, saw: &Value| {
            [(process, Invoke, "read", Value::Nil), (process, Done, "read", saw.clone())]
        };
        let write = [(0, Invoke, "write", one.clone()), (0, Done, "write", one.clone())];
        let stale = history(&[write.clone(), read(1, &nil)].concat());
        assert_eq!(validity(&linearizable, &stale), Validity::Invalid);
        assert_eq!(validity(&sequential, &stale), Validity::Valid);
        let backwards = history(&[write.clone(), read(1, &one), read(1, &nil)].concat());
        assert_eq!(validity(&sequential, &backwards), Validity::Invalid);
        let own = history(&[write, read(0, &nil)].concat());
        assert_eq!(validity(&sequential, &own), Validity::Invalid);
    }

    #[test]
    fn with_a_weaker_condition_nodes_answer_reads_from_their_own_state() {
        let weak = |peek| Register::new("", Values::Unique).with_condition(&CONDITIONS[0], peek);
        let read = RegisterOp::Read { key: Value::Int(0) };
        assert!(matches!(weak(true).request(&read), Request::Peek { .. }));
        assert!(weak(true).needs().contains(&Capability::Peek));
        assert!(matches!(weak(false).request(&read), Request::Get { .. }));
        assert_eq!(weak(false).needs(), [Capability::Kv]);
    }
}
