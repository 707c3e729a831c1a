//! `Rounds` finds two published bugs of crossbeam-skiplist 0.1.3. Add `-- --nocapture` to see them.

use crossbeam_skiplist::SkipMap;
use elenchus_checkers::{Rounds, StepModel};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Op {
    Get(u64),
    Insert(u64, u64),
    GetOrInsert(u64, u64),
    Remove(u64),
}

fn step(map: &mut BTreeMap<u64, u64>, op: &Op) -> Option<u64> {
    match *op {
        Op::Get(key) => map.get(&key).copied(),
        Op::Insert(key, value) => {
            map.insert(key, value);
            Some(value)
        }
        Op::GetOrInsert(key, value) => Some(*map.entry(key).or_insert(value)),
        Op::Remove(key) => map.remove(&key),
    }
}

fn perform(map: &SkipMap<u64, u64>, op: &Op) -> Option<u64> {
    let entry = match *op {
        Op::Get(key) => map.get(&key)?,
        Op::Insert(key, value) => map.insert(key, value),
        Op::GetOrInsert(key, value) => map.get_or_insert(key, value),
        Op::Remove(key) => map.remove(&key)?,
    };
    Some(*entry.value())
}

fn race(write: fn(u64, u64) -> Op, other: fn(u64) -> Op) {
    let model = StepModel::new(BTreeMap::new(), step);
    let rounds = Rounds::new(model, |rng| {
        let key = rng.below(3);
        if rng.chance(1, 2) { write(key, rng.below(1_000)) } else { other(key) }
    });
    rounds.assert_on_threads(SkipMap::new, perform);
}

/// <https://github.com/crossbeam-rs/crossbeam/issues/1023>
#[test]
#[should_panic = "invalid: not linearizable"]
fn a_replaced_key_is_briefly_absent() {
    race(Op::Insert, Op::Get);
}

/// <https://github.com/crossbeam-rs/crossbeam/pull/1143>
#[test]
#[should_panic = "invalid: not linearizable"]
fn two_removes_get_one_entry() {
    race(Op::GetOrInsert, Op::Remove);
}

#[test]
fn keys_that_stay_are_linearizable() {
    race(Op::GetOrInsert, Op::Get);
}
