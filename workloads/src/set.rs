//! Sets: each element is added once, and the whole set is read, at the end on every node.
//!
//! If the client can append, an add appends to the text of a set. This is not idempotent: if a system
//! applies a retried command twice, the element is in the set twice. Otherwise an add reads the set and
//! replaces it with one that also contains the element, if no other client has changed it (a
//! compare-and-set). A conflict is a refusal: the element is not added, and must never be read.

use crate::final_reads::{Audit, FinalReads};
use crate::properties::{Data, Properties};
use crate::register::KEYS;
use crate::store::{read_and_set, translate};
use crate::traffic::{Draw, Mix, Profile, Traffic};
use crate::transactions::KEY_COUNT;
use crate::value_size::{VALUE_SIZE, WithValueSize};
use crate::{Guarantees, WorkloadKind};
use elenchus_checkers::models::set::{SetOp, SetRet, SetVocabulary};
use elenchus_checkers::set_full::SetFull;
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client, Request, Response};
use elenchus_core::generator::{Event, Generator, What};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use std::collections::{BTreeMap, BTreeSet};

/// The consistency of a set whose reads may lag behind, as `--consistency` takes it.
pub const EVENTUAL: &str = "eventual";

const KEY_STEM: &str = "set";

pub(crate) static KIND: WorkloadKind<WithValueSize<Set>> = WorkloadKind::new(
    "set",
    "add elements to sets and read them; no acknowledged element may be lost or duplicated",
    |setup| {
        let appends = setup.offered.contains(&Capability::Append);
        let set = Set::new(setup.prefix, if appends { Adding::Append } else { Adding::Cas });
        let set =
            Set { is_eventual: setup.consistency == Some(EVENTUAL), keys: setup.get(&KEY_COUNT), ..set };
        WithValueSize::new(set, setup)
    },
)
.options(&[&KEY_COUNT, &VALUE_SIZE])
.keys(KEYS)
.checks(Guarantees::Sets)
.properties(Properties { event_bytes: 40, ..Properties::of_keys(Data::Sets, KEY_STEM) });

/// How an element is added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Adding {
    /// By one append.
    Append,
    /// By a read and a compare-and-set.
    Cas,
}

/// The most adds to a set before it is replaced, so that reading or rewriting it stays cheap.
pub(crate) const ELEMENTS_MAX: u32 = 250;

/// The workload.
pub struct Set {
    prefix: String,
    adding: Adding,
    is_eventual: bool,
    keys: u32,
}

impl Set {
    /// Sets whose keys begin with this prefix.
    pub fn new(prefix: &str, adding: Adding) -> Set {
        Set { prefix: prefix.into(), adding, is_eventual: false, keys: KEYS }
    }

    fn key(&self, set: &Value) -> String {
        format!("{}/{KEY_STEM}{set}", self.prefix)
    }

    async fn add(&self, client: &mut dyn Client, set: &Value, element: &Value) -> Outcome<SetRet> {
        let key = self.key(set);
        if self.adding == Adding::Append {
            let request = Request::Append { key, text: entry(element) };
            return translate(client.call(&request).await, done);
        }
        match read_and_set(client, &key, |held| with(held, element)).await {
            // The value that a refused add found is not the result of an add.
            Outcome::Fail(Failure::Refused(_)) => Outcome::Fail(Failure::Refused(None)),
            outcome => outcome.map(|_| SetRet::Done),
        }
    }
}

fn done(response: Response) -> Result<SetRet, Response> {
    if response == Response::Done { Ok(SetRet::Done) } else { Err(response) }
}

/// An element in the text of a set.
fn entry(element: &Value) -> String {
    format!("{element} ")
}

/// A set's text with one more element.
pub(crate) fn with(held: &Value, element: &Value) -> Result<Value, Cause> {
    match held {
        Value::Nil => Ok(Value::str(&entry(element))),
        Value::Str(text) => Ok(Value::str(&format!("{text}{}", entry(element)))),
        other => Err(format!("the set contains {other}").into()),
    }
}

/// The elements in the text of a set; an error if the text contains anything that no add writes.
pub(crate) fn elements(response: Response) -> Result<SetRet, Response> {
    let text = match &response {
        Response::Value(Value::Nil) => "",
        Response::Value(Value::Str(text)) => text,
        _ => return Err(response),
    };
    let numbers: Result<Vec<Value>, _> =
        text.split_ascii_whitespace().map(|n| n.parse().map(Value::Int)).collect();
    numbers.map(SetRet::Elements).map_err(|_| response)
}

/// The key of the first set.
fn first() -> Value {
    Value::Int(0)
}

impl Vocabulary for Set {
    type Op = SetOp;
    type Ret = SetRet;

    fn encode_op(&self, op: &SetOp) -> Call {
        SetVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &SetOp, ret: &SetRet) -> Value {
        SetVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<SetOp, String> {
        SetVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &SetOp, value: &Value) -> Result<SetRet, String> {
        SetVocabulary.decode_ret(op, value)
    }
}

/// Whether two answers have the same elements: replicas may list them in different orders.
fn have_equal_elements(one: &SetRet, other: &SetRet) -> bool {
    let sorted = |ret: &SetRet| match ret {
        SetRet::Elements(elements) => {
            let mut elements = elements.clone();
            elements.sort();
            elements
        }
        SetRet::Done => Vec::new(),
    };
    sorted(one) == sorted(other)
}

impl Workload for Set {
    fn name(&self) -> &'static str {
        "set"
    }

    fn needs(&self) -> &'static [Capability] {
        match self.adding {
            Adding::Append => &[Capability::Kv, Capability::Append],
            Adding::Cas => &[Capability::Kv],
        }
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a SetOp) -> LocalFuture<'a, Outcome<SetRet>> {
        Box::pin(async move {
            match op {
                SetOp::Add { key, element } => self.add(client, key, element).await,
                SetOp::Read { key } => {
                    translate(client.call(&Request::Get { key: self.key(key) }).await, elements)
                }
            }
        })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<SetOp, SetRet>> {
        Traffic::new(Adds(0), Profile::single_key(shape, self.keys, ELEMENTS_MAX), shape, "set")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<SetOp, SetRet>> {
        let reads = FinalReads::new(
            shape.nodes,
            [first()],
            |op: &SetOp| vec![op.key().clone()],
            |key| SetOp::Read { key: key.clone() },
            have_equal_elements,
        );
        Box::new(if self.is_eventual { reads.with_audit(Acknowledged::default()) } else { reads })
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["add"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(if self.is_eventual {
            SetFull::eventual().of_trial()
        } else {
            SetFull::linearizable()
        })]
    }
}

/// The elements of each set that were acknowledged or read. The final reads wait for them.
#[derive(Default)]
struct Acknowledged(BTreeMap<Value, BTreeSet<Value>>);

impl Audit<SetOp, SetRet, Value> for Acknowledged {
    fn observe(&mut self, event: &Event<SetOp, SetRet>) {
        let What::Done(op, Outcome::Ok(ret)) = &event.what else { return };
        let known = self.0.entry(op.key().clone()).or_default();
        match (op, ret) {
            (SetOp::Add { element, .. }, _) => known.extend([element.clone()]),
            (_, SetRet::Elements(elements)) => known.extend(elements.iter().cloned()),
            _ => {}
        }
    }

    fn lacks_write(&self, set: &Value, answers: &[&SetRet]) -> bool {
        let elements =
            answers.iter().flat_map(|ret| if let SetRet::Elements(all) = ret { &all[..] } else { &[] });
        let read: BTreeSet<&Value> = elements.collect();
        self.0.get(set).is_some_and(|known| known.iter().any(|element| !read.contains(element)))
    }
}

/// Additions of new elements, and reads. The number is the next element.
struct Adds(i64);

impl Adds {
    fn add(&mut self, set: i64) -> SetOp {
        self.0 += 1;
        SetOp::Add { key: Value::Int(set), element: Value::Int(self.0 - 1) }
    }
}

impl Mix for Adds {
    type Op = SetOp;
    type Ret = SetRet;
    type State = ();

    fn draw(&mut self, draw: &mut Draw<'_, ()>) -> SetOp {
        let set = draw.choose();
        if draw.rng.chance(1, 6) {
            return self.read(set);
        }
        draw.write();
        self.add(set)
    }

    fn read(&self, set: i64) -> SetOp {
        SetOp::Read { key: Value::Int(set) }
    }

    fn write_once(&mut self, set: i64) -> Option<SetOp> {
        Some(self.add(set))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Store, block_on};
    use elenchus_core::process::{Process, Slot};
    use elenchus_core::time::Time;

    #[test]
    fn an_add_without_append_keeps_the_elements_of_others_or_is_refused() {
        let (mut store, set) = (Store::default(), Set::new("p", Adding::Cas));
        let add = |store: &mut Store, element| {
            let op = SetOp::Add { key: first(), element: Value::Int(element) };
            block_on(set.call(store, &op))
        };
        assert_eq!(add(&mut store, 1), Outcome::Ok(SetRet::Done));
        assert_eq!(add(&mut store, 2), Outcome::Ok(SetRet::Done));
        // Between the read and the compare-and-set.
        store.meanwhile = Some((store.requests + 1, "p/set0".into(), Value::str("1 2 3 ")));
        assert_eq!(add(&mut store, 4), Outcome::Fail(Failure::Refused(None)));
        assert_eq!(store.map["p/set0"], Value::str("1 2 3 "));
    }

    #[test]
    fn the_final_reads_of_an_eventual_set_wait_for_every_acknowledged_element() {
        let mut audit = Acknowledged::default();
        for (element, outcome) in [(1, Outcome::Ok(SetRet::Done)), (2, Outcome::info("timeout"))] {
            let what = What::Done(SetOp::Add { key: first(), element: Value::Int(element) }, outcome);
            audit.observe(&Event { time: Time::ZERO, slot: Slot(0), process: Process(0), what });
        }
        let lacks = |element| audit.lacks_write(&first(), &[&SetRet::Elements(vec![Value::Int(element)])]);
        assert!(lacks(2) && !lacks(1));
    }

    #[test]
    fn the_text_of_a_set_is_read_as_its_elements() {
        let one = with(&Value::Nil, &Value::Int(3)).expect("an empty set");
        let two = with(&one, &Value::Int(7)).expect("a set");
        assert_eq!(elements(Response::Value(two)), Ok(SetRet::Elements(vec![Value::Int(3), Value::Int(7)])));
        assert_eq!(elements(Response::Value(Value::Nil)), Ok(SetRet::Elements(vec![])));
        assert!(with(&Value::Int(3), &Value::Int(7)).is_err(), "a number is not a set");
        for invalid in [Value::Int(3), Value::str("3 x ")] {
            assert!(elements(Response::Value(invalid)).is_err());
        }
    }
}
