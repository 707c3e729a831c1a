//! The recorder under shuttle: shuttle chooses the schedules, and Elenchus checks each one.

use elenchus_checkers::Recorder;
use shuttle::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

type Map = Mutex<BTreeMap<u64, u64>>;

fn check_all_schedules(insert: fn(&Map, u64, u64) -> Option<u64>) {
    let schedule = move || {
        let map = Arc::new(Map::default());
        // Shuttle also tries the schedules in which nothing overlaps.
        let recorder = Recorder::new().allow_sequential();
        let threads = [1, 2].map(|value| {
            let map = Arc::clone(&map);
            let mut client = recorder.client();
            shuttle::thread::spawn(move || client.invoke((0, value)).ok(insert(&map, 0, value)))
        });
        for thread in threads {
            thread.join().unwrap();
        }
        recorder.assert_linearizable(BTreeMap::new(), |map, &(key, value)| map.insert(key, value));
    };
    shuttle::check_dfs(schedule, None);
}

#[test]
fn an_insert_under_one_lock_is_linearizable() {
    check_all_schedules(|map, key, value| map.lock().unwrap().insert(key, value));
}

#[test]
#[should_panic = "invalid: not linearizable"]
fn a_get_and_then_an_insert_is_not() {
    check_all_schedules(|map, key, value| {
        let previous = map.lock().unwrap().get(&key).copied();
        map.lock().unwrap().insert(key, value);
        previous
    });
}
