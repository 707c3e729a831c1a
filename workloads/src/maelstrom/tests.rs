use super::*;
use elenchus_core::budget::Budget;
use elenchus_core::format::edn;
use elenchus_core::history::History;
use elenchus_core::process::NodeId;

/// A history from lines of `process f value → type value`, one second apart. After `final`, all are final.
fn history(lines: &str) -> History {
    let (mut text, mut extra) = (String::new(), "");
    for (second, line) in (0_u64..).zip(lines.lines().map(str::trim)) {
        let Some((call, done)) = line.split_once(" → ") else {
            extra = ", :final? true";
            continue;
        };
        let [process, f, value] = call.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (kind, result) = done.split_once(' ').unwrap_or((done, value));
        for (kind, value, ms) in [("invoke", value, 0), (kind, result, 500)] {
            let time = (second * 1000 + ms) * 1_000_000;
            text += &format!(
                "{{:time {time}, :type :{kind}, :process {process}, :f :{f}, :value {value}{extra}}}\n"
            );
        }
    }
    edn::read(text.as_bytes()).expect("a history").history
}

/// The verdicts by Maelstrom's rules and by the next checker, on two nodes.
fn checked(challenge: Challenge, lines: &str) -> [Verdict; 2] {
    let (history, checkers) =
        (history(lines), challenge.checkers(&Placement::new(NodeId::numbered(2), 2), None));
    [0, 1].map(|at| checkers[at].check(&history, &Budget::unlimited()).expect("well formed"))
}

fn results(challenge: Challenge, lines: &str) -> [String; 2] {
    checked(challenge, lines).map(|verdict| verdict.class.unwrap_or(format!("{:?}", verdict.validity)))
}

#[test]
fn only_the_last_read_decides_loss_and_the_stricter_check_asks_every_node() {
    let with = |reads| results(Broadcast, &format!("0 broadcast 7 → ok\n0 broadcast 8 → ok\n{reads}"));
    assert_eq!(with("final\n0 read nil → ok [7 8]\n1 read nil → ok [8 7]"), ["Valid", "Valid"]);
    assert_eq!(with("final\n0 read nil → ok [7 8]\n1 read nil → ok [8]"), ["lost-value", "no-convergence"]);
    assert_eq!(with("final\n1 read nil → ok [8]\n0 read nil → ok [7 8]"), ["Valid", "no-convergence"]);
    assert_eq!(with("final\n0 read nil → ok [7 8 9]"), ["Valid", "unexpected-value"]);
    assert_eq!(with("final\n0 read nil → ok [7.0 8]")[0], "lost-value");
    assert_eq!(with("final\n0 read nil → ok [7 8]\n1 read nil → info"), ["Valid", "Unknown"]);
    assert_eq!(with("1 read nil → ok [8]"), ["Unknown", "Unknown"], "it may still arrive");
}

#[test]
fn stable_latency_ends_at_the_last_read_that_lacks_the_value() {
    let lines = "0 broadcast 1 → ok\n0 broadcast 2 → info\n1 read nil → ok []\n1 read nil → ok [2]\nfinal
        1 read nil → ok [1 2]";
    let [verdict, _] = checked(Broadcast, lines);
    let expected = serde_json::json!({ "0": 0, "0.5": 2500, "0.95": 2500, "0.99": 2500, "1": 2500 });
    assert_eq!(
        (&verdict.figures["stable_latencies"], &verdict.figures["stale"]),
        (&expected, &vec![1].into())
    );
}

#[test]
fn a_final_read_may_include_any_subset_of_the_indeterminate_additions() {
    let adds = "0 add 10 → ok\n0 add 100 → fail\n2 add 3 → info\n4 add -1 → info\nfinal";
    for value in 5..15 {
        let is_possible = [9, 10, 12, 13].contains(&value);
        let [verdict, _] = checked(PnCounter, &format!("{adds}\n1 read nil → ok {value}"));
        assert_eq!(verdict.validity == Validity::Valid, is_possible, "{value}");
    }
    let differing = format!("{adds}\n1 read nil → ok 10\n6 read nil → ok 13");
    assert_eq!(results(PnCounter, &differing), ["Valid", "no-convergence"]);
    let early = "0 read nil → ok 1\n0 add 1 → ok\nfinal\n0 read nil → ok 1";
    assert_eq!(results(GCounter, early), ["Valid", "unexpected-value"]);
}

#[test]
fn each_anomaly_of_a_log_is_found_and_gaps_are_allowed() {
    let send = |message, offset| {
        format!("0 send [[:send \"k\" {message}]] → ok [[:send \"k\" [{offset} {message}]]]\n")
    };
    let poll = |pairs| format!("1 poll [[:poll]] → ok [[:poll {{\"k\" [{pairs}]}}]]\n");
    let (sends, all) = (send(1, 0) + &send(2, 5) + &send(3, 9), poll("[0 1] [5 2] [9 3]"));
    let rewind = "1 seek [\"k\"] → ok\n";
    for (rest, expected) in [
        (all.clone(), "Valid"),
        (all.clone() + rewind + &all, "Valid"),
        (all.clone() + "1 assign [\"j\"] → ok\n1 assign [\"k\"] → ok\n" + &all, "Valid"),
        (all.clone() + "1 assign [\"k\"] → ok\n" + &all, "nonmonotonic-poll"),
        (poll("[0 1]") + &poll("[9 3]") + rewind + &all, "poll-skip"),
        (poll("[0 1] [9 3]"), "int-poll-skip"),
        (poll("[5 2] [0 1]"), "int-nonmonotonic-poll"),
        (poll("[5 2] [9 3]"), "lost-write"),
        (poll("[0 1] [5 2]"), "unseen"),
        (poll("[0 1] [5 2]") + "1 poll [[:poll]] → ok", "Unknown"),
        (poll("[0 2]"), "inconsistent-offsets"),
        (all.clone() + &poll("[10 3]"), "duplicate"),
        (send(4, 7), "nonmonotonic-send"),
        ("0 send [[:send \"k\" 4]] → fail\n".to_owned() + &all + &poll("[10 4]"), "G1a"),
        (all.clone() + &poll("[10 4]") + &send(4, 10), "G1c"),
    ] {
        assert_eq!(results(Kafka, &format!("{sends}final\n{rest}"))[0], expected, "{rest}");
    }
    let invented = history(&format!("{sends}final\n{all}{}", poll("[10 4]")));
    assert_eq!(
        classes(Kafka, &Placement::default(), &invented),
        ["Valid", "Valid", "unexpected-value", "Valid"]
    );
}

fn classes(challenge: Challenge, placement: &Placement, history: &History) -> Vec<String> {
    let class = |checker: &dyn Checker| match checker.check(history, &Budget::unlimited()) {
        Ok(verdict) => verdict.class.unwrap_or(format!("{:?}", verdict.validity)),
        Err(malformed) => malformed.what,
    };
    challenge.checkers(placement, None).iter().map(|checker| class(&**checker)).collect()
}

const TWO_SENDS: &str = "0 send [[:send 6 :a] [:send 6 :b]] → ok [[:send 6 [0 :a]] [:send 6 [1 :b]]]\n";

#[test]
fn every_step_of_a_send_or_a_poll_counts_and_keys_may_be_integers() {
    let polling =
        |steps: &str| results(Kafka, &format!("{TWO_SENDS}final\n1 poll [[:poll] [:poll]] → ok {steps}"));
    assert_eq!(polling("[[:poll {6 [[0 :a]]}] [:poll {\"6\" [[1 :b]]}]]"), ["Valid", "Valid"]);
    assert_eq!(polling("[[:poll {6 [[0 :a]]}] [:poll {}]]")[0], "unseen");
    assert_eq!(polling("[[:poll {6 [[0 :a]]}] [:poll {6 [[1 :c]]}]]")[0], "inconsistent-offsets");
    for unread in [
        "0 send [[:send 6 :a] [:poll]] → info",
        "0 send [[:send 6 :a]] → ok",
        "0 poll [[:poll]] → ok [[:poll {6 [0]}]]",
    ] {
        assert!(
            classes(Kafka, &Placement::default(), &history(unread))[0].starts_with("expected "),
            "{unread}"
        );
    }
}

#[test]
fn the_final_polls_of_every_node_must_return_every_message_again() {
    let poll = |process, from, end| format!("{process} poll [[:poll {{6 {from}}}]] → {end}\n");
    let (both, first, none) =
        ("ok [[:poll {6 [[0 :a] [1 :b]]}]]", "ok [[:poll {6 [[0 :a]]}]]", "ok [[:poll {}]]");
    let after = |earlier: &str, polls: String| format!("{TWO_SENDS}{earlier}final\n1 seek [6] → ok\n{polls}");
    let (polled, other_node) = (poll(0, 0, both), poll(1, 0, both) + "0 seek [6] → ok\n");
    for (earlier, polls, expected) in [
        (&*polled, poll(1, 0, both), ["Valid", "Valid"]),
        (&polled, poll(1, 0, none), ["Valid", "lost-write"]),
        (&polled, poll(1, 0, first) + &poll(1, 1, none), ["Valid", "lost-write"]),
        (&polled, poll(1, 0, both) + "1 seek [6] → ok\n" + &poll(1, 0, none), ["Valid", "lost-write"]),
        (&polled, other_node.clone() + &poll(0, 0, none), ["Valid", "lost-write"]),
        (&polled, other_node + &poll(0, 0, "fail"), ["Valid", "Unknown"]),
        (&polled, poll(1, 0, "fail"), ["Valid", "Unknown"]),
        ("", poll(1, 0, "fail"), ["Unknown", "Unknown"]),
        ("", poll(1, 0, none) + &poll(1, 0, "info"), ["Unknown", "Unknown"]),
        ("", poll(1, 0, first), ["Unknown", "Unknown"]),
        ("", poll(1, 0, "fail") + &poll(1, 0, both), ["Valid", "Valid"]),
        ("", poll(1, 0, first) + &poll(1, 1, none), ["unseen", "lost-write"]),
    ] {
        assert_eq!(results(Kafka, &after(earlier, polls.clone())), expected, "{earlier}{polls}");
    }
    let mut of_maelstrom = Placement::default();
    of_maelstrom.has_maelstrom_nodes = true;
    assert_eq!(classes(Kafka, &of_maelstrom, &history(&after("", poll(1, 0, "fail"))))[0], "unseen");
}

#[test]
fn keys_separate_objects() {
    for (challenge, lines) in [
        (UniqueIds, "0 generate [A nil] → ok [A 5]\n1 generate [B nil] → ok [B 5]"),
        (
            GSet,
            "0 add [A 1] → ok\n0 add [B 2] → ok\nfinal\n0 read [A nil] → ok [A [1]]\n0 read [B nil] → ok [B [2]]",
        ),
        (
            GCounter,
            "0 add [A 1] → ok\n0 add [B 2] → ok\nfinal\n0 read [A nil] → ok [A 1]\n0 read [B nil] → ok [B 2]",
        ),
    ] {
        let is_valid = |lines: &str| {
            let split = edn::split_keys(&history(lines)).expect("tuples");
            classes(challenge, &Placement::default(), &split).iter().all(|class| class == "Valid")
        };
        assert!(is_valid(lines) && !is_valid(&lines.replace('B', "A")), "{lines}");
    }
}

#[test]
fn nothing_passes_without_a_successful_update() {
    assert_eq!(results(GCounter, "0 add 2 → info\nfinal\n1 read nil → ok 0")[0], "Unknown");
    assert_eq!(results(GSet, "0 add 2 → info\nfinal\n1 read nil → ok [2]")[1], "Unknown");
    assert_eq!(
        results(GSet, "0 add 2 → info\n1 add 2 → ok\n1 add 2 → ok\nfinal\n1 read nil → ok [2]"),
        ["Valid", "Valid"]
    );
    let polled = "0 send [[:send 1 1]] → info\nfinal\n1 poll [[:poll]] → ok [[:poll {1 [[0 1]]}]]";
    assert_eq!(results(Kafka, polled)[1], "Unknown");
}

#[test]
fn ids_and_echoes_are_compared_exactly() {
    let ids = |second| {
        results(UniqueIds, &format!("0 generate nil → ok 1152921504606846976\n1 generate nil → {second}"))
    };
    assert_eq!(ids("ok 1152921504606846977")[0], "Valid");
    assert_eq!(ids("ok 1152921504606846976")[0], "duplicate-id");
    for (reply, expected) in
        [("ok {:echo \"a\"}", "Valid"), ("ok {:echo \"b\"}", "wrong-echo"), ("info", "wrong-echo")]
    {
        assert_eq!(results(Echo, &format!("0 echo \"a\" → {reply}"))[0], expected);
    }
}

#[test]
fn anomalies_of_registers_that_elle_cannot_infer_are_stricter() {
    let level = transactions::named("read-committed");
    let is_note = |lines| {
        let checkers = RwRegister.checkers(&Placement::default(), level);
        let verdict = checkers[0].check(&history(lines), &Budget::unlimited()).expect("well formed");
        assert_eq!(verdict.validity, Validity::Invalid, "{lines}");
        is_stricter(RwRegister, level, &verdict)
    };
    assert!(is_note("0 txn [[:r 1 nil]] → ok [[:r 1 9]]"));
    assert!(is_note("0 txn [[:w 1 1] [:r 1 nil]] → ok"));
    assert!(!is_note("0 txn [[:w 1 1] [:w 1 2]] → ok\n1 txn [[:r 1 nil]] → ok [[:r 1 1]]"));
    assert!(!is_note("0 txn [[:w 1 1]] → fail\n1 txn [[:r 1 nil]] → ok [[:r 1 1]]"));
}
