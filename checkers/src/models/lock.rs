//! The operations and answers of mutexes and semaphores, and their holders.
//!
//! Every operation names a [`Holder`]: an owner, and which of the owner's holds the operation begins or ends.
//! In a lock without owners all operations name the same holder. Logs rarely contain the holder;
//! `held_by_processes`, `paired` and `paired_permits` derive it from the processes.
//!
//! | module | what it does |
//! |---|---|
//! | `hold_intervals` | computes when a lock must be held, which gives a near-linear test |
//! | `overlap` | decides whether holds conflict |
//! | `alternation` | checks locks without owners, in which acquires and releases alternate |
//! | `tokens` | checks fencing tokens |
//! | `names` | finds the lock that a value names |
//! | `owners` | finds the owners that results name |
//! | `explain` | explains anomalies |
//! | `proof` | chooses the operations that are shown with them |

pub(super) mod alternation;
pub(super) mod explain;
pub(super) mod hold_intervals;
pub(super) mod names;
pub(super) mod overlap;
mod owners;
mod pairing;
pub(super) mod proof;
pub(super) mod tokens;

pub(crate) use pairing::{held_by_processes, paired, paired_permits};

use super::{heap, key_column, key_of};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// An operation on a lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockOp {
    /// Which lock.
    pub key: Value,
    /// What to do.
    pub action: Action,
    /// The holder after an acquire, or the one that must hold the lock before a release.
    pub holder: Holder,
    /// The number of permits of a semaphore; 1 for a mutex.
    pub permits: u32,
}

/// The operations of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Takes the lock.
    Acquire,
    /// Gives the lock back.
    Release,
}

/// One hold of an owner.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Holder {
    /// The owner; `nil` if the lock has no owners.
    pub owner: Value,
    /// The number of the owner's hold, from 1 on; 0 if it is not known.
    pub hold: u32,
}

/// The answer of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockRet {
    /// The request succeeded.
    Done,
    /// The lock was acquired with this fencing token.
    Fence(i64),
    /// The request was declined: there are not enough permits (an acquire), or the client does not hold the
    /// lock (a release).
    Declined,
}

impl Holder {
    /// The common holder of a lock without owners.
    pub const ANYBODY: Holder = Holder { owner: Value::Nil, hold: 0 };

    /// An owner whose holds are not numbered.
    pub fn of(owner: Value) -> Holder {
        Holder { owner, hold: 0 }
    }

    /// Its size in bytes, including the heap.
    pub(super) fn weight(&self) -> usize {
        size_of::<Holder>() + heap(&self.owner)
    }
}

impl LockOp {
    /// Acquires one permit.
    pub fn acquire(key: Value, holder: Holder) -> LockOp {
        LockOp { key, action: Action::Acquire, holder, permits: 1 }
    }

    /// Releases one permit.
    pub fn release(key: Value, holder: Holder) -> LockOp {
        LockOp { key, action: Action::Release, holder, permits: 1 }
    }

    /// The operation on a fenced lock as text.
    pub(super) fn describe_fenced(&self, outcome: &Outcome<LockRet>) -> String {
        let what = self.describe(outcome);
        match fence(outcome) {
            Some(fence) => format!("{what} (token {fence})"),
            None => what,
        }
    }

    /// The operation as text.
    pub(super) fn describe(&self, outcome: &Outcome<LockRet>) -> String {
        let mut what = match self.action {
            Action::Acquire => "acquire".to_owned(),
            Action::Release => "release".to_owned(),
        };
        if self.permits != 1 {
            what += &format!(" {}", self.permits);
        }
        match outcome {
            Outcome::Ok(LockRet::Fence(_) | LockRet::Done) => what,
            Outcome::Ok(LockRet::Declined) | Outcome::Fail(Failure::Refused(_)) => format!("{what} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{what} failed"),
            Outcome::Info(_) => format!("{what} (indeterminate)"),
        }
    }
}

/// The effect of an operation on a lock, if it happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Acquire,
    Release,
    /// None: there were too few permits.
    SawBusy,
    /// None: the client did not hold the lock that it wanted to release.
    SawNotHeld,
}

/// The effect of an operation with this outcome.
pub(super) fn effect(op: &LockOp, outcome: &Outcome<LockRet>) -> Effect {
    let declined = matches!(outcome, Outcome::Ok(LockRet::Declined) | Outcome::Fail(_));
    match (op.action, declined) {
        (Action::Acquire, false) => Effect::Acquire,
        (Action::Release, false) => Effect::Release,
        (Action::Acquire, true) => Effect::SawBusy,
        (Action::Release, true) => Effect::SawNotHeld,
    }
}

/// The token of a successful acquire, if the answer has one.
pub(super) fn fence(outcome: &Outcome<LockRet>) -> Option<i64> {
    match outcome {
        Outcome::Ok(LockRet::Fence(fence)) => Some(*fence),
        _ => None,
    }
}

/// The recorded form of locks: `acquire` and `release`. Their value is nil, a number of permits, or a map
/// with `:owner` (or `:client`) and `:permits`; text is ignored here, since `names` has already moved the
/// names of locks to the key column. A completion's value is a fencing token (an integer, or a map with
/// `:fence`), or `false` for a declined request; other values are ignored. A `fail` had no effect for any
/// reason, unless it says that it was refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LockVocabulary {
    /// Whether acquires return fencing tokens. For other locks an integer means the same as `nil`: it usually
    /// repeats the requested number of permits.
    pub fenced: bool,
}

const EXPECTED: &str = "nil, a positive number of permits, or a map with :owner and :permits";

impl Vocabulary for LockVocabulary {
    type Op = LockOp;
    type Ret = LockRet;

    fn encode_op(&self, op: &LockOp) -> Call {
        let f = match op.action {
            Action::Acquire => "acquire",
            Action::Release => "release",
        };
        let permits = Value::Int(i64::from(op.permits));
        let fields = [
            ("owner", op.holder.owner.clone(), op.holder.owner.is_nil()),
            ("hold", Value::Int(i64::from(op.holder.hold)), op.holder.hold == 0),
            ("permits", permits.clone(), op.permits == 1),
        ];
        let said: Vec<_> = fields.into_iter().filter(|(_, _, usual)| !usual).collect();
        let value = match &said[..] {
            [] => Value::Nil,
            [("permits", ..)] => permits,
            _ => Value::Map(said.into_iter().map(|(name, value, _)| (Value::keyword(name), value)).collect()),
        };
        Call { f, key: key_column(&op.key), value }
    }

    fn encode_ret(&self, op: &LockOp, ret: &LockRet) -> Value {
        match ret {
            LockRet::Done => self.encode_op(op).value,
            LockRet::Fence(fence) => Value::Map([(Value::keyword("fence"), Value::Int(*fence))].into()),
            LockRet::Declined => Value::Bool(false),
        }
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<LockOp, String> {
        let action = match f {
            "acquire" => Action::Acquire,
            "release" => Action::Release,
            _ => return Err(format!("unsupported function {f:?} for a lock: expected acquire or release")),
        };
        let wrong = || format!("{f} takes {EXPECTED}, not {value}");
        let (holder, permits) = match value {
            Value::Int(_) => (Holder::ANYBODY, Some(value)),
            Value::Map(_) => {
                let owner = field(value, "owner").or_else(|| field(value, "client")).cloned();
                let hold = field(value, "hold").map_or(Some(0), |hold| u32::try_from(hold.as_int()?).ok());
                (
                    Holder { owner: owner.unwrap_or(Value::Nil), hold: hold.ok_or_else(wrong)? },
                    field(value, "permits"),
                )
            }
            Value::Nil => (Holder::ANYBODY, None),
            text if text.as_text().is_some() => (Holder::ANYBODY, None),
            _ => return Err(wrong()),
        };
        let permits = match permits {
            None => 1,
            Some(value) => {
                let count = value.as_int().and_then(|n| u32::try_from(n).ok());
                count.filter(|count| *count > 0).ok_or_else(wrong)?
            }
        };
        Ok(LockOp { key: key_of(key), action, holder, permits })
    }

    fn decode_ret(&self, op: &LockOp, value: &Value) -> Result<LockRet, String> {
        if *value == self.encode_op(op).value {
            return Ok(LockRet::Done);
        }
        Ok(match (value, token_in(value), field(value, "fence")) {
            (Value::Bool(false), ..) => LockRet::Declined,
            _ if !self.fenced => LockRet::Done,
            (_, Some(token), _) => LockRet::Fence(token),
            (_, _, Some(other)) => return Err(format!("a fencing token must be an integer, not {other}")),
            _ => LockRet::Done,
        })
    }
}

/// The entries of a result that may have its fencing token.
const TOKEN_NAMES: [&str; 2] = ["fence", "token"];

/// The fencing token in a result.
pub(super) fn token_in(result: &Value) -> Option<i64> {
    result.as_int().or_else(|| TOKEN_NAMES.iter().find_map(|name| field(result, name)?.as_int()))
}

/// What is left of a result without its fencing token.
pub(super) fn without_token(result: &Value) -> Value {
    if result.as_int().is_some() { Value::Nil } else { without_entries(result, &TOKEN_NAMES) }
}

/// A map without these entries; nil if it has no others.
fn without_entries(value: &Value, names: &[&str]) -> Value {
    let Value::Map(entries) = value else { return value.clone() };
    let is_kept = |(name, _): &&(Value, Value)| name.as_text().is_none_or(|name| !names.contains(&name));
    let others: Box<[_]> = entries.iter().filter(is_kept).cloned().collect();
    if others.is_empty() { Value::Nil } else { Value::Map(others) }
}

/// The value of a map at this key.
fn field<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(pairs) = value else { return None };
    pairs.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_reverses_encoding() {
        let v = LockVocabulary { fenced: true };
        for owner in [Value::Nil, Value::Int(3), Value::str("n1")] {
            for (hold, permits) in [(0, 1), (0, 7), (2, 1), (2, 7)] {
                let holder = Holder { owner: owner.clone(), hold };
                for action in [Action::Acquire, Action::Release] {
                    let op = LockOp { key: Value::Int(9), action, holder: holder.clone(), permits };
                    let call = v.encode_op(&op);
                    assert_eq!(v.decode_op(call.f, call.key.as_ref(), &call.value).as_ref(), Ok(&op));
                    for ret in [LockRet::Done, LockRet::Fence(7), LockRet::Declined] {
                        assert_eq!(v.decode_ret(&op, &v.encode_ret(&op, &ret)), Ok(ret));
                    }
                }
            }
        }
    }

    #[test]
    fn the_formats_of_other_tools_are_read() {
        let v = LockVocabulary { fenced: true };
        let client = Value::Map([(Value::keyword("client"), Value::str("hz-1"))].into());
        let named = v.decode_op("release", None, &client).expect("a client is an owner");
        assert_eq!(named.holder, Holder::of(Value::str("hz-1")));
        let request = v.decode_op("acquire", None, &Value::str("5f2c")).expect("a request may have a name");
        assert_eq!(request, LockOp::acquire(Value::Nil, Holder::ANYBODY));
        assert_eq!(v.decode_ret(&request, &Value::Int(12)), Ok(LockRet::Fence(12)));
    }

    #[test]
    fn only_a_fenced_lock_has_tokens() {
        let v = LockVocabulary::default();
        for asked in [Value::Nil, Value::Int(1), Value::Int(2)] {
            let op = v.decode_op("acquire", None, &asked).expect("a number of permits");
            assert_eq!(v.decode_ret(&op, &Value::Int(1)), Ok(LockRet::Done));
            assert_eq!(v.decode_ret(&op, &Value::Bool(false)), Ok(LockRet::Declined));
            assert!(!op.describe(&Outcome::Ok(LockRet::Fence(1))).contains("token"));
        }
    }

    #[test]
    fn an_error_names_the_invalid_part() {
        let v = LockVocabulary { fenced: true };
        for value in [Value::Int(0), Value::Int(-1), Value::Bool(true), Value::vector([])] {
            assert!(v.decode_op("acquire", None, &value).expect_err("it is invalid").contains("permits"));
        }
        assert!(v.decode_op("lock", None, &Value::Nil).expect_err("it is invalid").contains("lock"));
    }
}
