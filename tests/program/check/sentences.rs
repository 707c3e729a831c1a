//! A verdict claims no more than its history shows, and blames the right party.

use crate::common::Store;
use serde_json::{Value, json};

/// A function, its value, the type of its completion, and its result.
type Operation<'a> = (&'a str, Value, &'a str, Value);

/// Checks sequential operations. `time` gives that of the event at a position.
#[track_caller]
fn expect(operations: &[Operation<'_>], time: impl Fn(u64) -> Option<u64>, flags: &str, code: i32) -> String {
    let events =
        operations.iter().flat_map(|(f, value, kind, result)| [(f, "invoke", value), (f, kind, result)]);
    let mut lines = String::new();
    for (position, (f, kind, value)) in (0..).zip(events) {
        let mut event = json!({ "process": 0, "type": kind, "f": f, "value": value });
        time(position).into_iter().for_each(|time| event["time"] = time.into());
        lines += &format!("{event}\n");
    }
    let store = Store::new("sentences");
    store.file("h.jsonl", lines);
    let (exit, said) = store.run(&format!("check h.jsonl{flags}"));
    assert_eq!(exit, Some(code), "{said}");
    said
}

/// A lease of 4 s that is granted, read, renewed and read again.
fn lease(key: i64, last_read: Value) -> Vec<Operation<'static>> {
    let lease = |id: &str| json!({ "keys": [key, key + 1], "ttl_ms": 4_000, "id": id });
    vec![
        ("grant", lease(""), "ok", json!({ "id": key.to_string(), "ttl_ms": 4_000 })),
        ("read-lease", lease(""), "ok", json!([key, key + 1])),
        ("renew", lease(&key.to_string()), "ok", json!(4_000)),
        ("read-lease", lease(""), "ok", last_read),
    ]
}

/// Operations of 1 ms each, so many seconds apart.
fn every(seconds: u64) -> impl Fn(u64) -> Option<u64> {
    move |position| Some(position / 2 * seconds * 1_000_000_000 + position % 2 * 1_000_000)
}

#[test]
fn a_lease_is_judged_only_by_usable_times() {
    let expires = lease(0, json!([]));
    expect(&expires, every(5), "", 0);
    expect(&expires, every(1), "", 1);
    for missing in [0, 1] {
        expect(&expires, |position| every(5)(position).filter(|_| position % 2 != missing), "", 2);
    }
    for unit in [1_000, 1_000_000] {
        assert!(expect(&expires, |position| Some(every(5)(position)? / unit), "", 2).contains("nanoseconds"));
    }
    let lingers = [expires, lease(2, json!([2, 3]))].concat();
    expect(&lingers, every(5), "", 0);
    assert!(expect(&lingers, every(3_600), "", 2).contains("may never expire"));
    assert!(!expect(&lease(0, json!([0])), every(5), "", 1).contains("client"));
}

#[test]
fn the_sentence_follows_real_time() {
    let same = |f, value: Value, kind| (f, value.clone(), kind, value);
    let write = |value: i64| same("write", value.into(), "ok");
    let rewritten = [write(1), write(2), ("read", Value::Null, "ok", 1.into()), write(1)];
    assert!(expect(&rewritten, every(1), "", 1).contains("stale read"));

    let read = |found: Value| ("txn", json!([["r", 1, null]]), "ok", json!([["r", 1, found]]));
    let append = |value: i64| same("txn", json!([["append", 1, value]]), "ok");
    let lost = [append(1), append(2), append(3), read(json!([1, 3]))];
    assert!(expect(&lost, every(1), " --consistency strict-serializable", 1).contains("seems to be lost"));
    let aborts_later = [read(5.into()), same("txn", json!([["w", 1, 5]]), "fail")];
    assert!(expect(&aborts_later, every(1), " --consistency read-committed", 1).contains("only afterwards"));
}
