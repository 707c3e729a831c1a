//! Splits a history into its objects: by the model's key function, or else by the recorded keys.

use super::calls::Recorded;
use super::group::{Key, Rest};
use super::session::{Session, Stop};
use crate::linearizability::Spent;
use elenchus_core::budget::Budget;
use elenchus_core::plain::from_json;
use elenchus_core::program::{Connection, TestProgram};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;

/// The keys, in the order of their first calls.
pub(super) fn of<'h>(
    operations: &'h [Recorded],
    program: &dyn TestProgram,
    connection: &mut dyn Connection,
    budget: &Budget,
) -> Result<Vec<Key<'h>>, Stop> {
    if connection.has_keys() {
        let mut session = Session::begin(program, connection, budget)?;
        for operation in operations {
            session.define(&operation.op, &operation.outcome);
        }
        let names = Vec::from_iter(session.keys()?.into_iter().map(from_json));
        return Ok(split(operations, names.iter()));
    }
    let names = || operations.iter().map(|operation| operation.op.key.as_ref().unwrap_or(&Value::Nil));
    // An operation without a key is probably about all of them, and would fail as an object of its own.
    if let Some(keyless) = names().position(Value::is_nil)
        && !names().all(Value::is_nil)
    {
        let Recorded { op, outcome, call, .. } = &operations[keyless];
        return Err(Stop::Broken(format!(
            "needs a key function, because `{}` (event {call}) has no key although other operations do; one that \
             returns a constant checks them all as one object",
            op.text(outcome)
        )));
    }
    Ok(split(operations, names()))
}

fn split<'h, 'n>(operations: &'h [Recorded], names: impl Iterator<Item = &'n Value>) -> Vec<Key<'h>> {
    let mut numbers: FxHashMap<&Value, usize> = FxHashMap::default();
    let mut keys = Vec::new();
    for (operation, name) in operations.iter().zip(names) {
        let number = *numbers.entry(name).or_insert_with(|| {
            keys.push(Key {
                name: (!name.is_nil()).then(|| name.to_string()),
                operations: Vec::new(),
                answer: None,
                counterexamples: Vec::new(),
                rest: Rest::Unchecked(Spent::Time.why().into()),
                work: 0,
            });
            keys.len() - 1
        });
        keys[number].operations.push(operation);
    }
    keys
}
