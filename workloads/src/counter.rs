//! Counters: additions and reads, with many independent keys.
//!
//! An add reads the counter and sets the sum, if no other client has changed the counter. So its result is
//! the new value; a conflict is a refusal with the value that was found. Both determine the position of the
//! operation in the order of all adds: a lost, duplicated or reordered add contradicts them.

use crate::WorkloadKind;
use crate::final_reads::FinalReads;
use crate::properties::{Data, Properties};
use crate::register::{KEYS, WRITES_MAX};
use crate::store::{integer, read_and_set, translate};
use crate::traffic::{Draw, Mix, Profile, Traffic};
use crate::transactions::KEY_COUNT;
use crate::value_size::{VALUE_SIZE, WithValueSize};
use elenchus_checkers::linearizability::Linearizability;
use elenchus_checkers::models::compiled;
use elenchus_checkers::models::counter::{Counter, CounterOp, CounterRet, CounterVocabulary, Tells};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client, Request, Response};
use elenchus_core::generator::Generator;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};

const KEY_STEM: &str = "counter";

pub(crate) static KIND: WorkloadKind<WithValueSize<Counters>> =
    WorkloadKind::new("counter", "add to counters and read them; checked for linearizability", |setup| {
        WithValueSize::new(Counters { prefix: setup.prefix.into(), keys: setup.get(&KEY_COUNT) }, setup)
    })
    .options(&[&KEY_COUNT, &VALUE_SIZE])
    .keys(KEYS)
    .properties(Properties::of_keys(Data::Other, KEY_STEM));

/// The largest amount that is added.
const AMOUNT_MAX: u64 = 5;

/// The workload.
pub struct Counters {
    prefix: String,
    keys: u32,
}

impl Counters {
    /// Counters whose keys begin with this prefix.
    #[cfg(test)]
    fn new(prefix: &str) -> Counters {
        Counters { prefix: prefix.into(), keys: KEYS }
    }

    fn key(&self, counter: &Value) -> String {
        format!("{}/{KEY_STEM}{counter}", self.prefix)
    }

    async fn add(&self, client: &mut dyn Client, counter: &Value, amount: i64) -> Outcome<CounterRet> {
        let sum = |held: &Value| match number(held).and_then(|held| held.checked_add(amount)) {
            Some(sum) => Ok(Value::Int(sum)),
            None => Err(format!("the counter contains {held}").into()),
        };
        match read_and_set(client, &self.key(counter), sum).await {
            Outcome::Ok(Value::Int(sum)) => Outcome::Ok(CounterRet::Saw(sum)),
            Outcome::Ok(other) => Outcome::info(format!("the counter was set to {other}")),
            Outcome::Fail(Failure::Refused(saw)) => {
                Outcome::Fail(Failure::Refused(saw.as_ref().and_then(number).map(CounterRet::Saw)))
            }
            Outcome::Fail(Failure::NotDone(cause)) => Outcome::not_done(cause),
            Outcome::Info(cause) => Outcome::Info(cause),
        }
    }
}

/// The value of a counter; a missing counter is 0.
fn number(held: &Value) -> Option<i64> {
    if held.is_nil() { Some(0) } else { held.as_int() }
}

impl Vocabulary for Counters {
    type Op = CounterOp;
    type Ret = CounterRet;

    fn encode_op(&self, op: &CounterOp) -> Call {
        CounterVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &CounterOp, ret: &CounterRet) -> Value {
        CounterVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<CounterOp, String> {
        CounterVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &CounterOp, value: &Value) -> Result<CounterRet, String> {
        CounterVocabulary.decode_ret(op, value)
    }
}

impl Workload for Counters {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn needs(&self) -> &'static [Capability] {
        &[Capability::Kv]
    }

    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a CounterOp,
    ) -> LocalFuture<'a, Outcome<CounterRet>> {
        Box::pin(async move {
            match op {
                CounterOp::Add { key, amount, .. } => self.add(client, key, *amount).await,
                CounterOp::Reset { .. } => Outcome::not_done("this workload does not reset counters"),
                CounterOp::Read { key } => {
                    let answer = client.call(&Request::Get { key: self.key(key) }).await;
                    translate(answer, |response| match &response {
                        Response::Value(Value::Nil) => Ok(CounterRet::Saw(0)),
                        _ => integer(&response).map(CounterRet::Saw).ok_or(response),
                    })
                }
            }
        })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<CounterOp, CounterRet>> {
        Traffic::new(Adds, Profile::single_key(shape, self.keys, WRITES_MAX), shape, "counter")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<CounterOp, CounterRet>> {
        Box::new(FinalReads::new(
            shape.nodes,
            [Value::Int(0)],
            |op: &CounterOp| vec![op.key().clone()],
            |key| CounterOp::Read { key: key.clone() },
            |one, other| one == other,
        ))
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["add-and-fetch"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![compiled::counter(Linearizability::new(Counter::default(), CounterVocabulary))]
    }
}

/// Additions and reads.
struct Adds;

impl Mix for Adds {
    type Op = CounterOp;
    type Ret = CounterRet;
    type State = ();

    fn draw(&mut self, draw: &mut Draw<'_, ()>) -> CounterOp {
        let key = draw.choose();
        if draw.rng.chance(1, if draw.is_race() { 4 } else { 2 }) {
            return self.read(key);
        }
        draw.write();
        CounterOp::Add {
            key: Value::Int(key),
            amount: draw.rng.between(1, AMOUNT_MAX) as i64,
            tells: Tells::After,
        }
    }

    fn read(&self, key: i64) -> CounterOp {
        CounterOp::Read { key: Value::Int(key) }
    }

    fn write_once(&mut self, key: i64) -> Option<CounterOp> {
        Some(CounterOp::Add { key: Value::Int(key), amount: 1, tells: Tells::After })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Store, block_on};
    use elenchus_core::budget::Budget;
    use elenchus_core::event::{Event, Kind};
    use elenchus_core::history::History;
    use elenchus_core::process::Process;
    use elenchus_core::time::Time;
    use elenchus_core::verdict::Validity;

    fn add(store: &mut Store, amount: i64) -> Outcome<CounterRet> {
        let op = CounterOp::Add { key: Value::Int(0), amount, tells: Tells::After };
        block_on(Counters::new("p").call(store, &op))
    }

    #[test]
    fn an_add_returns_the_sum_and_a_conflict_the_value_that_was_found() {
        let mut store = Store::default();
        assert_eq!(add(&mut store, 3), Outcome::Ok(CounterRet::Saw(3)));
        assert_eq!(add(&mut store, 4), Outcome::Ok(CounterRet::Saw(7)));
        // Between the read and the compare-and-set.
        store.meanwhile = Some((store.requests + 1, "p/counter0".into(), Value::Int(9)));
        let refused = Outcome::Fail(Failure::Refused(Some(CounterRet::Saw(9))));
        assert_eq!(add(&mut store, 1), refused);
        assert_eq!(store.map["p/counter0"], Value::Int(9));
        store.map.insert("p/counter0".into(), Value::str("x"));
        assert!(matches!(add(&mut store, 1), Outcome::Fail(Failure::NotDone(_))), "text is not a counter");
    }

    #[test]
    fn the_add_after_a_lost_add_is_a_violation() {
        let event = |process, kind, value| Event {
            time: Time::ZERO,
            process: Process(process),
            kind,
            f: "add-and-fetch".into(),
            key: Some(Value::Int(0)),
            value: Value::Int(value),
            error: None,
            extra: Vec::new(),
        };
        let events = [
            event(0, Kind::Invoke, 3),
            event(0, Kind::Ok, 3),
            event(1, Kind::Invoke, 2),
            event(1, Kind::Ok, 2),
        ];
        let history = History::seal(events).expect("a history");
        let verdict = Counters::new("").checkers()[0].check(&history, &Budget::unlimited()).expect("judged");
        assert_eq!(verdict.validity, Validity::Invalid, "{}", verdict.why);
    }
}
