//! Tests of queues that are drained.

use super::*;
use elenchus_core::format;
use elenchus_core::random::Seed;

/// The verdict on operations that ran one after the other, each given as `process type function value`,
/// without its invocation.
fn judge(initial: &[i64], lines: &[String]) -> Verdict {
    let event = |line: &String| {
        let parts: Vec<&str> = line.splitn(4, ' ').collect();
        let [process, kind, f, value] = parts[..] else { panic!("{line}") };
        let asked = if f == "enqueue" { value } else { "nil" };
        format!(
            "{{:process {process} :type :invoke :f :{f} :value {asked}}}\n\
             {{:process {process} :type :{kind} :f :{f} :value {value}}}\n"
        )
    };
    let text: String = lines.iter().map(event).collect();
    let history = format::read(text.as_bytes(), None).expect("it is EDN").history;
    let initial = initial.iter().copied().map(Value::Int).collect();
    TotalQueue { initial }.check(&history, &Budget::unlimited()).expect("it decodes")
}

#[track_caller]
fn check(lines: &[&str], validity: Validity, class: Option<&str>, words: &str) {
    let verdict = judge(&[], &lines.iter().map(ToString::to_string).collect::<Vec<_>>());
    assert_eq!((verdict.validity, verdict.class.as_deref()), (validity, class), "{}", verdict.why);
    assert!(verdict.why.contains(words), "{}", verdict.why);
    assert!(
        verdict.anomalies.iter().all(|anomaly| anomaly.operations.iter().filter(|e| e.guilty).count() == 1)
    );
}

#[test]
fn a_queue_that_returns_all_values_is_valid() {
    let all = ["1 ok enqueue 7", "2 info enqueue 8", "1 ok dequeue 7", "3 ok drain [8]"];
    check(&all, Validity::Valid, None, "2 values");
    let not_seen = ["1 ok enqueue 7", "2 info enqueue 8", "3 ok drain [7]"];
    check(&not_seen, Validity::Valid, None, "1 value");
}

#[test]
fn an_acknowledged_value_that_no_drain_returns_is_lost() {
    let lost = ["1 ok enqueue 9063", "2 info enqueue 10859", "3 ok drain []"];
    check(&lost, Validity::Invalid, Some("lost"), "the enqueue of 9063 by process 1 was acknowledged");
    let one_of_two = ["1 ok enqueue 7", "1 ok enqueue 7", "3 ok drain [7]"];
    check(&one_of_two, Validity::Invalid, Some("lost"), "1 lost");
}

#[test]
fn a_value_that_no_drain_could_return_is_not_lost() {
    check(&["3 ok drain []", "1 ok enqueue 7"], Validity::Unknown, None, "acknowledged too late");
    let one_late = ["1 ok enqueue 6", "3 ok drain [6]", "1 ok enqueue 7"];
    check(&one_late, Validity::Valid, None, "1 more were acknowledged too late");
    check(&["1 ok enqueue 7", "3 ok drain []", "2 ok dequeue 7"], Validity::Valid, None, "1 value");
    check(
        &["1 ok enqueue 7", "2 info dequeue nil", "3 ok drain []"],
        Validity::Unknown,
        None,
        "indeterminate",
    );
    check(&["1 ok enqueue 7", "2 info dequeue nil", "3 ok drain [7]"], Validity::Valid, None, "1 value");
    check(
        &["1 ok enqueue 7", "1 ok enqueue 8", "2 info drain nil", "3 ok drain []"],
        Validity::Unknown,
        None,
        "(0 returned, 2 missing)",
    );
    let two = ["1 ok enqueue 7", "1 ok enqueue 8", "2 info dequeue nil", "3 ok drain []"];
    check(
        &two,
        Validity::Invalid,
        Some("lost"),
        "1 operation with an indeterminate outcome cannot explain all",
    );
}

#[test]
fn a_value_that_was_not_enqueued_is_unexpected() {
    check(&["3 ok drain [7]"], Validity::Invalid, Some("unexpected"), "never enqueued");
    check(
        &["1 ok dequeue 7", "1 ok enqueue 7", "3 ok drain []"],
        Validity::Invalid,
        Some("unexpected"),
        "only afterwards",
    );
    check(
        &["1 fail enqueue 7", "3 ok drain [7]"],
        Validity::Invalid,
        Some("unexpected"),
        "although its enqueue by process 1 failed; if it only timed out",
    );
    check(&["1 fail enqueue 7", "1 ok enqueue 7", "3 ok drain [7]"], Validity::Valid, None, "");
}

#[test]
fn a_value_may_be_returned_twice() {
    check(
        &["1 ok enqueue 7", "2 ok dequeue 7", "3 ok drain [7]"],
        Validity::Valid,
        None,
        "returned more than once",
    );
}

#[test]
fn a_queue_that_was_not_drained_is_unknown() {
    check(&["1 ok enqueue 7", "2 ok dequeue 7"], Validity::Unknown, None, "no drain succeeded");
    check(&["1 ok enqueue 7", "2 fail drain nil"], Validity::Unknown, None, "no drain succeeded");
    check(&[], Validity::Unknown, None, "no drain succeeded");
}

#[test]
fn initial_values_are_returned_too() {
    let drain = |found: &str| judge(&[5, 6], &[format!("3 ok drain {found}")]);
    assert_eq!(drain("[6 5]").validity, Validity::Valid);
    assert!(drain("[6]").why.contains("5 was in the queue initially"), "{}", drain("[6]").why);
    assert_eq!(drain("[5 6 7]").class.as_deref(), Some("unexpected"));
}

/// Indeterminate operations never make a correct queue invalid; a queue that loses a value is always invalid.
#[test]
fn only_a_queue_that_loses_values_is_invalid() {
    let mut rng = Seed(3).rng();
    for _ in 0..500 {
        let (mut held, mut lines, mut certain) = (Vec::new(), Vec::new(), Vec::new());
        for value in 0..12_i64 {
            let (doubt, happened) = (rng.chance(1, 4), rng.chance(1, 2));
            lines.push(format!("1 {} enqueue {value}", if doubt { "info" } else { "ok" }));
            if !doubt || happened {
                held.push(value);
            }
            if !doubt {
                certain.push(value);
            }
            if rng.chance(1, 3) && !held.is_empty() {
                let value = held.remove(rng.below(held.len() as u64) as usize);
                let answered = rng.chance(2, 3);
                lines.push(if answered {
                    format!("2 ok dequeue {value}")
                } else {
                    "2 info dequeue nil".into()
                });
                certain.retain(|other| *other != value || !answered);
            }
        }
        let list = |values: &[i64]| values.iter().map(i64::to_string).collect::<Vec<_>>().join(" ");
        let drained = judge(&[], &[&lines[..], &[format!("3 ok drain [{}]", list(&held))]].concat());
        let is_complete = certain.iter().all(|value| held.contains(value));
        assert_eq!(
            drained.validity,
            if is_complete { Validity::Valid } else { Validity::Unknown },
            "{lines:?} {}",
            drained.why
        );
        let taken = lines.iter().filter(|line| line.contains("info dequeue")).count();
        let robbed = judge(&[], &[&lines[..], &["3 ok drain []".to_owned()]].concat());
        let expected = match certain.len() {
            0 => Validity::Valid,
            missing if missing <= taken => Validity::Unknown,
            _ => Validity::Invalid,
        };
        assert_eq!(robbed.validity, expected, "{lines:?} {}", robbed.why);
    }
}

#[test]
fn decoding_reverses_encoding() {
    let v = TotalQueueVocabulary;
    let seven = || Value::Int(7);
    for key in [Value::Nil, Value::Int(3)] {
        for (op, ret) in [
            (TotalQueueOp::Enqueue { key: key.clone(), value: seven() }, TotalQueueRet::Done),
            (TotalQueueOp::Dequeue { key: key.clone() }, TotalQueueRet::Values(vec![seven()])),
            (TotalQueueOp::Dequeue { key: key.clone() }, TotalQueueRet::Values(vec![])),
            (TotalQueueOp::Drain { key: key.clone() }, TotalQueueRet::Values(vec![seven(), seven()])),
            (TotalQueueOp::Drain { key: key.clone() }, TotalQueueRet::Values(vec![])),
        ] {
            let call = v.encode_op(&op);
            assert_eq!(v.decode_op(call.f, call.key.as_ref(), &call.value).as_ref(), Ok(&op));
            assert_eq!(v.decode_ret(&op, &v.encode_ret(&op, &ret)), Ok(ret));
        }
    }
    assert!(v.decode_op("push", None, &seven()).is_err());
    assert!(v.decode_ret(&TotalQueueOp::Drain { key: Value::Nil }, &seven()).is_err());
}
