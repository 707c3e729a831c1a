//! Histories that are written out, each for one rule.

use super::*;
use elenchus_core::format;
use elenchus_core::history::History;

/// One transaction after the other, each as `process outcome steps`. A suffix such as `:key 7` is part of both events.
pub(super) fn serial(transactions: &[impl AsRef<str>]) -> History {
    let events = |line: &str| {
        let [process, end, steps] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        ["invoke", end].map(|kind| format!("{{:process {process} :type :{kind} :f :txn :value {steps}}}\n"))
    };
    let text: String = transactions.iter().flat_map(|line| events(line.as_ref())).collect();
    format::read(text.as_bytes(), None).expect("a history").history
}

pub(super) fn check(transactions: &[impl AsRef<str>], name: &str) -> Verdict {
    let has_append = transactions.iter().any(|line| line.as_ref().contains(":append"));
    let checker =
        Isolation::new(if has_append { Objects::Lists } else { Objects::Registers }, vec![level(name)]);
    checker.check(&serial(transactions), &Budget::unlimited()).expect("a verdict")
}

#[track_caller]
pub(super) fn expect(verdict: &Verdict, validity: Validity, words: &str) {
    assert!(verdict.validity == validity && verdict.why.contains(words), "{verdict:#?}");
}

fn classes(verdict: &Verdict) -> Vec<&str> {
    verdict.anomalies.iter().map(|anomaly| anomaly.class.as_str()).collect()
}

#[test]
fn an_indeterminate_transaction_may_have_aborted_at_read_uncommitted() {
    let history = |end: &str| {
        let first = format!("0 {end} [[:append :a 1] [:append :b 2]]");
        [&first, "1 ok [[:append :a 3] [:append :b 4]]", "2 ok [[:r :a [1 3]] [:r :b [4 2]]]"]
            .map(str::to_owned)
    };
    expect(&check(&history("ok"), "read-uncommitted"), Validity::Invalid, "precede");
    expect(&check(&history("info"), "read-uncommitted"), Validity::Valid, "");
    let committed = check(&history("info"), "read-committed");
    expect(&committed, Validity::Invalid, "the indeterminate transactions committed");
    assert_eq!(classes(&committed), ["G0"]);
    // The order of two committed appends holds whatever became of the one between them.
    let around = [
        "0 ok [[:append :a 1] [:append :b 1]]",
        "1 info [[:append :a 2]]",
        "2 ok [[:append :a 3] [:append :b 3]]",
        "3 ok [[:r :a [1 2 3]] [:r :b [3 1]]]",
    ];
    expect(&check(&around, "read-uncommitted"), Validity::Invalid, "precede");
    let registers =
        ["0 ok [[:w :a 1]]", "1 ok [[:r :a 3] [:w :a 2]]", "2 info [[:w :a 3]]", "3 ok [[:w :a 4]]"];
    expect(&check(&registers, "strong-read-uncommitted"), Validity::Valid, "");
}

#[test]
fn a_history_without_a_successful_read_is_unknown() {
    let failed = ["0 fail [[:append :a 1]]", "1 info [[:r :a nil]]"];
    expect(
        &check(&failed, "serializable"),
        Validity::Unknown,
        "no transaction succeeded, so nothing was checked",
    );
    expect(&check(&["0 ok [[:w :a 1]]"], "serializable"), Validity::Unknown, "nothing was checked");
}

#[test]
fn failed_transactions_are_not_counted() {
    let verdict = check(&["0 ok [[:w :a 1]]", "1 fail [[:w :b 1]]", "1 ok [[:r :a 1]]"], "serializable");
    expect(&verdict, Validity::Valid, "2 transactions on 1 key");
    assert_eq!(verdict.figures["transactions"], 2);
}

#[test]
fn only_levels_that_hold_are_still_possible() {
    // Each process sees the other's write last, which no order of the two writes allows within sessions.
    let history = ["0 ok [[:w :a 1]]", "1 ok [[:w :a 2]]", "1 ok [[:r :a 1]]", "0 ok [[:r :a 2]]"];
    let verdict = check(&history, "strict-serializable");
    expect(&verdict, Validity::Invalid, "still possible: serializable, strong-read-committed)");
}

#[test]
fn an_aborted_append_that_vanishes_is_an_aborted_read() {
    let history = [
        "0 ok [[:append :a 1]]",
        "1 fail [[:append :a 2]]",
        "2 ok [[:r :a [1 2]]]",
        "3 ok [[:append :a 3] [:append :a 4] [:r :a [1 3 4]]]",
    ];
    let verdict = check(&history, "read-committed");
    assert_eq!(classes(&verdict), ["G1a"]);
    assert_eq!(verdict.anomalies[0].operations[0].text, "append 2 to :a (aborted)");
    expect(&check(&history, "read-uncommitted"), Validity::Valid, "");
}

#[test]
fn every_read_of_a_list_without_an_order_is_examined() {
    let reversed =
        ["0 ok [[:append :a 1] [:append :a 2]]", "1 fail [[:append :a 3]]", "2 ok [[:r :a [3 2 1]]]"];
    expect(&check(&reversed, "read-uncommitted"), Validity::Unknown, "dirty writes cannot be checked");
    let history = |last: &str| {
        let last = format!("3 ok [[:r :a {last}]]");
        ["0 ok [[:append :a 1] [:append :a 2]]", "1 ok [[:append :a 3]]", "2 ok [[:r :a [1 2 3]]]", &last]
            .map(str::to_owned)
    };
    expect(&check(&history("[9]"), "read-uncommitted"), Validity::Invalid, "no transaction appended `9`");
    expect(&check(&history("[1 1]"), "read-uncommitted"), Validity::Invalid, "contains `1` twice");
    expect(
        &check(&history("[3 1]"), "read-uncommitted"),
        Validity::Unknown,
        "dirty writes cannot be checked",
    );
}

#[test]
fn long_lists_are_shown_where_they_matter() {
    let appends: Vec<String> = (500..560).map(|n| format!("0 ok [[:append :a {n}]]")).collect();
    let read = |change: &dyn Fn(&mut Vec<i64>)| {
        let mut list: Vec<i64> = (500..560).collect();
        change(&mut list);
        format!("1 ok [[:r :a {list:?}]]")
    };
    let twice = check(&[&appends[..], &[read(&|list| list.insert(40, 520))]].concat(), "read-committed");
    expect(&twice, Validity::Invalid, "[500 … 519 520 521 … 539 520 540 … 557 558 559]");
    expect(&twice, Validity::Invalid, "contains `520` twice");
    let swapped =
        check(&[&appends[..], &[read(&|_| {}), read(&|list| list.swap(30, 31))]].concat(), "read-committed");
    for words in ["… 529 530 531 …", "… 529 531 530 …"] {
        expect(&swapped, Validity::Invalid, words);
        assert!(swapped.anomalies[0].operations.iter().any(|one| one.text.contains(words)));
    }
}

#[test]
fn an_append_after_ones_own_is_an_internal_anomaly() {
    let history = ["0 ok [[:append :a 7]]", "1 ok [[:append :a 5] [:append :a 6] [:r :a [5 6 7]]]"];
    let verdict = check(&history, "serializable");
    assert_eq!(classes(&verdict), ["internal"]);
    expect(&verdict, Validity::Invalid, "`7` of process 0 follows `5`");
    let missed = check(&["0 ok [[:append :a 5] [:append :a 6] [:r :a [5]]]"], "serializable");
    assert_eq!(classes(&missed), ["missed-own-write"]);
}

#[test]
fn an_anomaly_has_the_same_name_at_each_level_that_excludes_it() {
    let updates = ["0 ok [[:r :a nil] [:append :a 1]]", "1 ok [[:r :a nil] [:append :a 2]]"];
    let read_later = [updates[0], updates[1], "2 ok [[:r :a [1 2]]]"];
    let registers = ["0 ok [[:r :a nil] [:w :a 1]]", "1 ok [[:r :a nil] [:w :a 2]]"];
    // The second append to :a is read first, so it came between the other's read and append.
    let overtaken = ["0 ok [[:append :a 2] [:append :b 1]]", "1 ok [[:r :a nil] [:r :b [1]] [:append :a 1]]"];
    let skew = ["0 ok [[:r :a nil] [:append :b 1]]", "1 ok [[:r :b nil] [:append :a 1]]"];
    // Both miss a write of the other, but one also overwrites the other.
    let both = [
        "0 ok [[:r :a nil] [:append :b 1] [:append :c 1]]",
        "1 ok [[:r :b nil] [:append :a 1] [:append :c 2]]",
        "2 ok [[:r :c [1 2]]]",
    ];
    let cases: [(&[&str], &str, &str); 7] = [
        (&updates, "cursor-stability", "lost-update"),
        (&read_later, "cursor-stability", "lost-update"),
        (&registers, "cursor-stability", "lost-update"),
        (&overtaken, "cursor-stability", "lost-update"),
        (&skew, "repeatable-read", "G2-item"),
        (&both, "consistent-view", "G-single-item"),
        (&both[..2], "consistent-view", "G-single-item"),
    ];
    for (history, weakest, class) in cases {
        for level in LEVELS.iter().filter(|other| other.implies(level(weakest))) {
            assert_eq!(classes(&check(history, level.name)), [class], "{}: {history:?}", level.name);
        }
    }
}

#[test]
fn a_blind_write_between_a_read_and_its_update_is_not_cursor_stable() {
    let history = [
        "0 ok [[:w :a 1] [:w :c 1]]",
        "1 ok [[:r :c 1] [:w :a 2] [:w :b 1]]",
        "2 ok [[:r :a 1] [:r :b 1] [:w :a 3]]",
    ];
    assert_ne!(check(&history, "cursor-stability").validity, Validity::Valid);
}

#[test]
fn nothing_is_concluded_from_a_key_with_a_repeated_value() {
    let history = [
        "0 ok [[:append :a 1] [:append :a 1] [:append :b 1]]",
        "1 ok [[:r :a [1 1]] [:r :b [1]] [:r :c nil] [:append :d 1]]",
        "2 ok [[:r :d [1]] [:append :c 1]]",
        "2 ok [[:r :c nil]]",
    ];
    let verdict = check(&history, "read-atomic");
    expect(&verdict, Validity::Unknown, "repeats an earlier write");
    assert_eq!(verdict.figures["possible"], serde_json::json!([]));
    assert!(!verdict.figures["levels"].to_string().contains("holds"));
}

#[test]
fn an_append_that_was_never_read_is_ordered_by_a_read_without_it() {
    let history = [
        "0 ok [[:append :a 1] [:append :b 1]]",
        "1 ok [[:append :a 2] [:append :b 2]]",
        "2 ok [[:r :a [1]]]",
        "3 ok [[:r :b [2]]]",
    ];
    for words in [
        "`1` (process 2 read `[1]`, without `2`)",
        "`2` (process 3 read `[2]`, without `1`, which was acknowledged",
    ] {
        expect(&check(&history, "read-uncommitted"), Validity::Invalid, words);
    }
}

#[test]
fn merged_appends_are_explained_at_levels_that_allow_lost_updates() {
    let history = ["0 ok [[:append :a 1] [:r :a [1]]]", "1 ok [[:append :a 2] [:r :a [2]]]"];
    expect(&check(&history, "prefix"), Validity::Invalid, "test it with registers");
    assert!(!check(&history, "serializable").why.contains("registers"));
}

#[test]
fn registers_start_with_their_initial_values() {
    let with = |initial: &str, history: &[&str]| {
        let checker = Isolation::new(Objects::Registers, vec![level("strict-serializable")]);
        let checker = checker.starting_as(Some(&edn::read_value(initial).expect("EDN"))).expect("a checker");
        checker.check(&serial(history), &Budget::unlimited()).expect("a verdict")
    };
    let history = ["0 ok [[:r :a 5] [:w :a 6]]", "1 ok [[:r :a 6] [:r :b 5]]"];
    for initial in ["5", "{:a 5 :b 5}", r#"{"a" 5 "b" 5}"#] {
        expect(&with(initial, &history), Validity::Valid, "");
    }
    expect(&with("{:a 5 :b 4}", &history), Validity::Invalid, "from key :b, and no transaction wrote `5`");
    expect(&with("nil", &history), Validity::Invalid, "--initial");
    expect(&with("5", &[history[0], "1 ok [[:r :a 5]]"]), Validity::Invalid, "missed `6`");
    expect(&with("5", &["0 ok [[:r :a nil]]"]), Validity::Invalid, "no transaction wrote `nil`");
    expect(&with("5", &["0 ok [[:r :a 5]]", "0 ok [[:w :a 5]]"]), Validity::Valid, "");
    let lists = |initial| {
        Isolation::unnamed(Objects::Lists).starting_as(Some(&edn::read_value(initial).expect("EDN")))
    };
    assert!(lists("[]").is_ok() && lists("{:a []}").is_ok());
    assert!(lists("{:a [1]}").is_err_and(|error| error.contains("lists must start empty")));
}

#[test]
fn independent_objects_share_neither_keys_nor_sessions() {
    let apart = [
        "0 ok [[:append :a 1]] :key 1",
        "0 ok [[:append :a 1] [:r :a [1]]] :key 2",
        "0 ok [[:r :a nil]] :key 3",
    ];
    expect(&check(&apart, "strict-serializable"), Validity::Valid, "3 keys");
    let stale = check(&[apart[0], apart[2], "1 ok [[:r :a nil]] :key 1"], "strict-serializable");
    expect(&stale, Validity::Invalid, "key :a of object 1");
    assert_eq!(stale.anomalies[0].key.as_deref(), Some("1"));
    // Each object is serializable within sessions, although the two together are not.
    let sessions = [
        "0 ok [[:w :a 1]] :key 1",
        "1 ok [[:w :a 1]] :key 2",
        "0 ok [[:r :a nil]] :key 2",
        "1 ok [[:r :a nil]] :key 1",
    ];
    expect(&check(&sessions, "strong-session-serializable"), Validity::Valid, "");
    for (object, expected) in [(1, Validity::Invalid), (2, Validity::Valid)] {
        let other = format!("1 ok [[:r :a nil] [:r :b 1]] :key {object}");
        let forks = ["0 ok [[:r :a 1] [:r :b nil]] :key 1", "0 ok [[:r :a 1] [:r :b 1]] :key 1", &other];
        expect(&LongFork.check(&serial(&forks), &Budget::unlimited()).expect("a verdict"), expected, "");
    }
}

#[test]
fn prefix_consistency_allows_lost_updates_and_psi_allows_long_forks() {
    for (write, [none, one, two]) in [(":append", ["[]", "[1]", "[1 2]"]), (":w", ["nil", "1", "2"])] {
        let lost_update = [
            format!("0 ok [[:r :a {none}] [{write} :a 1]]"),
            format!("1 ok [[:r :a {none}] [{write} :a 2]]"),
            format!("2 ok [[:r :a {two}]]"),
        ];
        expect(&check(&lost_update, "strong-session-prefix"), Validity::Valid, "");
        expect(&check(&lost_update, "parallel-snapshot-isolation"), Validity::Invalid, "missed");
        let long_fork = [
            format!("0 ok [[{write} :a 1]]"),
            format!("1 ok [[{write} :b 1]]"),
            format!("2 ok [[:r :a {one}] [:r :b {none}]]"),
            format!("3 ok [[:r :a {none}] [:r :b {one}]]"),
        ];
        expect(&check(&long_fork, "parallel-snapshot-isolation"), Validity::Valid, "ruled out: prefix");
        let verdict = check(&long_fork, "prefix");
        expect(&verdict, Validity::Invalid, "from key :b and missed `1`, which T");
        assert_eq!(
            (classes(&verdict), verdict.anomalies[0].operations.len()),
            (vec!["G-nonadjacent-item"], 4)
        );
    }
}

#[test]
fn under_prefix_consistency_each_lost_update_misses_all_later_appends() {
    // The third transaction sees the fourth, which overwrote the second. So it must see the second's append to :a.
    let history = [
        "0 ok [[:r :a []] [:append :a 1]]",
        "1 ok [[:append :a 2] [:append :b 1]]",
        "2 ok [[:r :a []] [:append :a 3] [:r :c [1]]]",
        "3 ok [[:append :b 2] [:append :c 1]]",
        "4 ok [[:r :b [1 2]]]",
    ];
    expect(&check(&history, "causal"), Validity::Valid, "");
    expect(&check(&history, "prefix"), Validity::Invalid, "from key :a and missed `2`");
}
