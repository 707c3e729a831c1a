use elenchus_checkers::{Rounds, StepModel};
use std::{collections::BTreeMap, sync::Mutex};

// The code under test. Another thread can get between its two steps.
fn insert(map: &Mutex<BTreeMap<u64, u64>>, key: u64, value: u64) -> Option<u64> {
    let previous = map.lock().unwrap().get(&key).copied();
    map.lock().unwrap().insert(key, value);
    previous
}

#[test]
#[should_panic = "invalid: not linearizable"]
fn insert_is_linearizable() {
    let model = StepModel::new(BTreeMap::new(), |map, &(key, value)| map.insert(key, value));
    Rounds::new(model.key(|&(key, _)| key), |rng| (rng.below(3), rng.below(1000)))
        .assert_on_threads(Mutex::default, |map, &(key, value)| insert(map, key, value));
}
