//! The transactions of the `predicate` workload, which `docs/reference/predicates.md` describes.
//!
//! Like the requests of [`coordination`](crate::coordination), they travel through [`Client::call_custom`] in the form
//! that they have in a history.

use crate::client::Client;
use crate::outcome::{Failure, Outcome};
use crate::value::Value;
use crate::vocabulary::{Call, Vocabulary};
use std::fmt;

/// The function of the request. In a history it is `txn`, which means something else to a client program.
const REQUEST: &str = "rows";

/// Conditions that must all hold. Ranges include both ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Predicate {
    pub keys: Option<(i64, i64)>,
    pub values: Option<(i64, i64)>,
    /// A positive divisor of the value, and the remainder.
    pub modulo: Option<(i64, i64)>,
}

impl Predicate {
    /// Whether it selects a row. A nil value means that the row does not exist.
    #[inline]
    pub fn matches(&self, key: &Value, value: &Value) -> bool {
        let is_within = |range: Option<(i64, i64)>, n: &Value| {
            range.is_none_or(|(low, high)| n.as_int().is_some_and(|n| (low..=high).contains(&n)))
        };
        !value.is_nil()
            && is_within(self.keys, key)
            && is_within(self.values, value)
            && self.modulo.is_none_or(|(by, rest)| value.as_int().is_some_and(|n| n.rem_euclid(by) == rest))
    }

    pub fn decode(value: &Value) -> Result<Predicate, String> {
        let mut predicate = Predicate::default();
        let conditions = match value.as_items() {
            Some([f, conditions @ ..]) if f.as_text() == Some("and") => conditions,
            _ => std::slice::from_ref(value),
        };
        if conditions.iter().all(|condition| predicate.add(condition)) {
            return Ok(predicate);
        }
        Err(format!(
            "expected a predicate on integers (:true, [:= 1], [:mod 2 0], [:between 1 9], [:keys 1 9], or [:and …] \
             of different kinds), found {value}"
        ))
    }

    fn add(&mut self, condition: &Value) -> bool {
        use Value::Int;
        let Some([f, arguments @ ..]) = condition.as_items() else {
            return condition.as_text() == Some("true") || *condition == Value::Bool(true);
        };
        let earlier = match (f.as_text(), arguments) {
            (Some("="), &[Int(n)]) => self.values.replace((n, n)),
            (Some("between"), &[Int(low), Int(high)]) => self.values.replace((low, high)),
            (Some("keys"), &[Int(low), Int(high)]) => self.keys.replace((low, high)),
            (Some("mod"), &[Int(by @ 1..), Int(rest)]) => self.modulo.replace((by, rest)),
            _ => return false,
        };
        earlier.is_none()
    }

    fn encode(&self) -> Value {
        let all = [("keys", self.keys), ("between", self.values), ("mod", self.modulo)].into_iter();
        let all =
            all.filter_map(|(f, pair)| Some(Value::vector([Value::str(f), pair?.0.into(), pair?.1.into()])));
        match <[Value; 1]>::try_from(all.collect::<Vec<_>>()) {
            Ok([only]) => only,
            Err(all) => Value::vector([Value::str("and")].into_iter().chain(all)),
        }
    }
}

/// The condition in SQL, on the columns `k` and `v`.
impl fmt::Display for Predicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range = |column: &str, (low, high): (i64, i64)| match low == high {
            true => format!("{column} = {low}"),
            false => format!("{column} BETWEEN {low} AND {high}"),
        };
        let all = [
            self.keys.map(|keys| range("k", keys)),
            self.values.map(|values| range("v", values)),
            self.modulo.map(|(by, rest)| format!("v % {by} = {rest}")),
        ];
        f.write_str(
            all.into_iter().flatten().reduce(|all, next| all + " AND " + &next).as_deref().unwrap_or("TRUE"),
        )
    }
}

/// A step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Read(i64),
    Select(Predicate),
    /// Inserts, updates or deletes a row. If the row is not `from`, the whole transaction is refused.
    Change {
        key: i64,
        from: Option<i64>,
        to: Option<i64>,
    },
}

/// For each step, the keys and values that it returned.
pub type Answers = Vec<Vec<(i64, i64)>>;

impl Step {
    /// The key, unless the step has a predicate.
    pub fn key(&self) -> Option<i64> {
        match self {
            Step::Read(key) | Step::Change { key, .. } => Some(*key),
            Step::Select(_) => None,
        }
    }

    /// The rows that a read returns; `None` for a change.
    pub fn predicate(&self) -> Option<Predicate> {
        match *self {
            Step::Read(key) => Some(Predicate { keys: Some((key, key)), ..Predicate::default() }),
            Step::Select(predicate) => Some(predicate),
            Step::Change { .. } => None,
        }
    }

    fn encode(&self, rows: Option<&[(i64, i64)]>) -> Value {
        let pair = |&(one, other): &(i64, i64)| Value::vector([one.into(), other.into()]);
        let (f, subject, value) = match (*self, rows) {
            (Step::Read(key), None | Some([])) => ("r", key.into(), Value::Nil),
            (Step::Read(key), Some([(_, value)])) => ("r", key.into(), (*value).into()),
            // The checker reports it as a value that nobody wrote.
            (Step::Read(key), Some(rows)) => ("r", key.into(), Value::vector(rows.iter().map(pair))),
            (Step::Select(predicate), rows) => (
                "rp",
                predicate.encode(),
                rows.map_or(Value::Nil, |rows| Value::vector(rows.iter().map(pair))),
            ),
            (Step::Change { key, from: None, to }, _) => ("insert", key.into(), to.into()),
            (Step::Change { key, from, to: None }, _) => ("delete", key.into(), from.into()),
            (Step::Change { key, from, to }, _) => {
                ("update", key.into(), Value::vector([from.into(), to.into()]))
            }
        };
        Value::vector([Value::str(f), subject, value])
    }

    fn decode(step: &Value) -> Option<Step> {
        let [f, subject, value] = step.as_items()? else { return None };
        let change = |from, to| Some(Step::Change { key: subject.as_int()?, from, to });
        match f.as_text()? {
            "r" => subject.as_int().map(Step::Read),
            "rp" => Predicate::decode(subject).ok().map(Step::Select),
            "insert" => change(None, Some(value.as_int()?)),
            "delete" => change(Some(value.as_int()?), None),
            "update" => pair(value).and_then(|(from, to)| change(Some(from), Some(to))),
            _ => None,
        }
    }
}

fn pair(value: &Value) -> Option<(i64, i64)> {
    let [one, other] = value.as_items()? else { return None };
    one.as_int().zip(other.as_int())
}

pub struct RowVocabulary;

impl Vocabulary for RowVocabulary {
    type Op = Vec<Step>;
    type Ret = Answers;

    fn encode_op(&self, op: &Vec<Step>) -> Call {
        Call { f: "txn", key: None, value: Value::vector(op.iter().map(|step| step.encode(None))) }
    }

    fn encode_ret(&self, op: &Vec<Step>, ret: &Answers) -> Value {
        Value::vector(op.iter().zip(ret).map(|(step, rows)| step.encode(Some(rows))))
    }

    fn decode_op(&self, _f: &str, _key: Option<&Value>, value: &Value) -> Result<Vec<Step>, String> {
        let steps = value.as_items().and_then(|steps| steps.iter().map(Step::decode).collect());
        steps.ok_or_else(|| format!("expected the steps of a transaction on rows, found {value}"))
    }

    fn decode_ret(&self, op: &Vec<Step>, value: &Value) -> Result<Answers, String> {
        let rows = |(step, answered): (&Step, &Value)| match (step, answered.as_items()?.last()?) {
            _ if Step::decode(answered) != Some(*step) => None,
            (Step::Change { .. }, _) | (Step::Read(_), Value::Nil) => Some(Vec::new()),
            (Step::Read(key), Value::Int(value)) => Some(vec![(*key, *value)]),
            (_, rows) => rows.as_items()?.iter().map(pair).collect(),
        };
        let answered = value.as_items().filter(|answered| answered.len() == op.len());
        let answers = answered.and_then(|answered| op.iter().zip(answered).map(rows).collect());
        answers.ok_or_else(|| format!("expected the transaction's steps with their results, found {value}"))
    }
}

/// Sends a transaction on the rows that belong to this prefix.
pub async fn send(client: &mut dyn Client, prefix: &str, steps: &Vec<Step>) -> Outcome<Answers> {
    let call = Call { f: REQUEST, key: Some(Value::str(prefix)), ..RowVocabulary.encode_op(steps) };
    match client.call_custom(&call).await {
        Outcome::Ok(value) => RowVocabulary.decode_ret(steps, &value).map_or_else(Outcome::info, Outcome::Ok),
        Outcome::Fail(Failure::NotDone(why)) => Outcome::not_done(why),
        Outcome::Fail(Failure::Refused(_)) => Outcome::Fail(Failure::Refused(None)),
        Outcome::Info(why) => Outcome::Info(why),
    }
}

/// Answers what [`send`] has sent. `execute` gets the prefix and the steps.
pub async fn serve(
    call: &Call,
    execute: impl AsyncFnOnce(&str, &[Step]) -> Outcome<Answers>,
) -> Outcome<Value> {
    match (call.f, call.key.as_ref().and_then(Value::as_text), RowVocabulary.decode_op("", None, &call.value))
    {
        (REQUEST, Some(prefix), Ok(steps)) => {
            execute(prefix, &steps).await.map(|answers| RowVocabulary.encode_ret(&steps, &answers))
        }
        _ => Outcome::not_done("this client does not support custom operations"),
    }
}
