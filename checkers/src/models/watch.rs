//! Keys that are written and watched.
//!
//! This module has no sequential model: the changes that watchers see are checked one by one
//! ([`crate::watch`]).

use super::{key_column, key_of};
use elenchus_core::value::Value;
use elenchus_core::watch::{Change, End, Seen};
use elenchus_core::workload::{Call, Vocabulary};

/// An operation on watched keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WatchOp {
    /// Sets the value of a key.
    Write {
        /// The key.
        key: Value,
        /// The new value; each value is written once.
        value: Value,
    },
    /// Returns the changes of all keys from a revision on.
    Watch {
        /// The first revision to return.
        from: i64,
        /// For the last watches of a trial: the node, counted from 0. These watches must reach the last
        /// write.
        last: Option<u32>,
    },
}

/// The answer to an operation on watched keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WatchRet {
    /// The value was written at an unknown revision.
    Done,
    /// The value was written at this revision.
    Revision(i64),
    /// The changes that the watch returned.
    Seen(Seen),
}

/// The recorded form of watch operations: `write` with key and value, then `[value revision]` if the revision
/// is known; `watch` with `{"from": 5}`, then also with `next`, `end` and `changes`, where a change is
/// `[revision key value]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchVocabulary;

impl Vocabulary for WatchVocabulary {
    type Op = WatchOp;
    type Ret = WatchRet;

    fn encode_op(&self, op: &WatchOp) -> Call {
        match op {
            WatchOp::Write { key, value } => Call { f: "write", key: key_column(key), value: value.clone() },
            WatchOp::Watch { from, last } => {
                let last = last.map(|node| (Value::str("last"), Value::Int(i64::from(node))));
                let fields = [(Value::str("from"), Value::Int(*from))].into_iter().chain(last);
                Call { f: "watch", key: None, value: Value::Map(fields.collect()) }
            }
        }
    }

    fn encode_ret(&self, op: &WatchOp, ret: &WatchRet) -> Value {
        let asked = self.encode_op(op).value;
        match ret {
            WatchRet::Done => asked,
            WatchRet::Revision(revision) => Value::vector([asked, Value::Int(*revision)]),
            WatchRet::Seen(seen) => {
                let Value::Map(asked) = asked else { unreachable!("only a watch returns changes") };
                let change = |change: &Change| {
                    Value::vector([Value::Int(change.revision), change.key.clone(), change.value.clone()])
                };
                let fields = [
                    (Value::str("next"), Value::Int(seen.next)),
                    (Value::str("end"), Value::str(seen.end.name())),
                    (Value::str("changes"), Value::vector(seen.changes.iter().map(change))),
                ];
                Value::Map(asked.iter().cloned().chain(fields).collect())
            }
        }
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<WatchOp, String> {
        match f {
            "write" => Ok(WatchOp::Write { key: key_of(key), value: value.clone() }),
            "watch" => {
                let from = field(value, "from").and_then(Value::as_int);
                let from = from.ok_or_else(|| {
                    format!("a watch needs a start revision, such as {{\"from\" 5}}, not {value}")
                })?;
                let node = |last: &Value| last.as_int().and_then(|n| u32::try_from(n).ok());
                let last = field(value, "last").map(|last| {
                    node(last).ok_or_else(|| format!("`last` must be a node number, not {last}"))
                });
                Ok(WatchOp::Watch { from, last: last.transpose()? })
            }
            _ => Err(format!("unsupported function {f:?} for watched keys: expected write or watch")),
        }
    }

    fn decode_ret(&self, op: &WatchOp, value: &Value) -> Result<WatchRet, String> {
        match op {
            WatchOp::Write { value: written, .. } => Ok(match value.as_items() {
                Some([value, Value::Int(revision)]) if value == written => WatchRet::Revision(*revision),
                _ => WatchRet::Done,
            }),
            WatchOp::Watch { from, .. }
                if field(value, "from").is_some_and(|own| own.as_int() != Some(*from)) =>
            {
                Err(format!("a watch from revision {from} cannot return {value}"))
            }
            WatchOp::Watch { .. } => seen(value).map(WatchRet::Seen).ok_or_else(|| {
                format!(
                    "a watch must return {{\"next\" 9, \"end\" \"complete\", \"changes\" [[8 key \
                    value]]}}, not {value}"
                )
            }),
        }
    }
}

fn seen(value: &Value) -> Option<Seen> {
    let change = |change: &Value| match change.as_items()? {
        [Value::Int(revision), key, value] => {
            Some(Change { revision: *revision, key: key.clone(), value: value.clone() })
        }
        _ => None,
    };
    Some(Seen {
        changes: field(value, "changes")?.as_items()?.iter().map(change).collect::<Option<_>>()?,
        next: field(value, "next")?.as_int()?,
        end: End::named(field(value, "end")?.as_text()?)?,
    })
}

fn field<'v>(map: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(fields) = map else { return None };
    fields.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vocabulary_decodes_what_it_encodes() {
        let v = WatchVocabulary;
        let write = WatchOp::Write { key: Value::Int(3), value: Value::Int(7) };
        let change = Change { revision: 4, key: Value::Int(3), value: Value::Nil };
        let seen = |end| WatchRet::Seen(Seen { changes: vec![change.clone()], next: 5, end });
        let watch = WatchOp::Watch { from: 2, last: None };
        let all = [
            (write.clone(), WatchRet::Done),
            (write, WatchRet::Revision(9)),
            (watch.clone(), seen(End::Complete)),
            (watch, seen(End::Cut)),
            (WatchOp::Watch { from: 1, last: Some(2) }, seen(End::Compacted)),
        ];
        for (op, ret) in all {
            let call = v.encode_op(&op);
            assert_eq!(v.decode_op(call.f, call.key.as_ref(), &call.value).as_ref(), Ok(&op));
            assert_eq!(v.decode_ret(&op, &v.encode_ret(&op, &ret)), Ok(ret));
        }
    }

    #[test]
    fn unknown_functions_and_wrong_answers_are_errors() {
        let v = WatchVocabulary;
        assert!(v.decode_op("watch", None, &Value::Nil).is_err());
        assert!(v.decode_op("read", None, &Value::Nil).is_err());
        let watch = WatchOp::Watch { from: 2, last: None };
        let garbage = [("next", Value::Int(1)), ("end", Value::str("odd")), ("changes", Value::vector([]))];
        let garbage = garbage.map(|(name, value)| (Value::str(name), value));
        assert!(v.decode_ret(&watch, &Value::Map(garbage.into())).is_err());
        assert!(v.decode_ret(&watch, &Value::Int(1)).is_err());
    }
}
