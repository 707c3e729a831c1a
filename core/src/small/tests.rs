//! Each collection and sort is compared with that of the standard library.

use super::{OrderByKey, SmallMap, SmallSet, sort_by_number};
use crate::random::Seed;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

#[test]
fn a_map_behaves_like_a_b_tree() {
    let mut rng = Seed(3).rng();
    let (mut map, mut expected) = (SmallMap::new(), BTreeMap::new());
    for value in 0..20_000_u64 {
        let key = rng.below(12);
        match rng.below(40) {
            0 => assert!(map.split_off(&key).into_iter().eq(expected.split_off(&key))),
            1 => {
                map.retain(|known, value| (known + *value) % 3 != 0);
                expected.retain(|known, value| (known + *value) % 3 != 0);
            }
            2 => assert_eq!(map.pop_first(), expected.pop_first()),
            3..16 => assert_eq!(map.insert(key, value), expected.insert(key, value)),
            16..24 => assert_eq!(map.entry(key).or_insert(value), expected.entry(key).or_insert(value)),
            24..28 => assert_eq!(map.get_mut(&key), expected.get_mut(&key)),
            _ => assert_eq!(map.remove(&key), expected.remove(&key)),
        }
        assert!(map.iter().eq(&expected), "{map:?} {expected:?}");
        assert_eq!(map.get(&key), expected.get(&key));
        let end = key + 1 + rng.below(6);
        for start in [Included(key), Excluded(key), Unbounded] {
            for end in [Included(end), Excluded(end), Unbounded] {
                assert!(
                    map.range((start, end)).eq(expected.range((start, end))),
                    "{start:?} {end:?} {map:?}"
                );
            }
        }
        assert_eq!(map.first_key_value(), expected.first_key_value());
        assert_eq!(map.last_key_value(), expected.last_key_value());
    }
}

#[test]
fn a_collected_map_keeps_the_last_value_of_a_key_and_is_written_like_a_b_tree() {
    let entries = [("b", 1), ("a", 2), ("b", 3)];
    let (map, expected) = (SmallMap::from_iter(entries), BTreeMap::from(entries));
    assert_eq!(format!("{map:?}"), format!("{expected:?}"));
    assert_eq!(serde_json::to_string(&map).unwrap(), r#"{"a":2,"b":3}"#);
}

#[test]
fn a_set_behaves_like_a_b_tree() {
    let mut rng = Seed(4).rng();
    let (mut set, mut expected) = (SmallSet::new(), BTreeSet::new());
    for _ in 0..10_000 {
        let item = rng.below(12);
        match rng.below(3) {
            0 => assert_eq!(set.insert(item), expected.insert(item)),
            1 => assert_eq!(set.remove(&item), expected.remove(&item)),
            _ => assert_eq!(set.contains(&item), expected.contains(&item)),
        }
        assert!(set.iter().eq(&expected), "{set:?} {expected:?}");
    }
}

#[test]
fn sorts_are_stable() {
    let mut rng = Seed(5).rng();
    for _ in 0..2_000 {
        let keys = 1 + rng.below(9);
        let mut expected: Vec<(u64, u64)> = (0..rng.below(12)).map(|i| (rng.below(keys), i)).collect();
        let (mut by_number, mut by_key) = (expected.clone(), expected.clone());
        expected.sort_by_key(|(key, _)| *key);
        sort_by_number(&mut by_number, |(key, _)| *key);
        by_key.order_by_key(|(key, _)| *key);
        assert_eq!((&by_number, &by_key), (&expected, &expected));
    }
}
