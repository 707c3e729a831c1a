//! Histories of one set, written in a line: `+5 +6? r5 r56 -7`.

use super::*;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::random::Seed;
use elenchus_core::time::Time;

/// Operations one after the other: `+5` is an add, `+5?` indeterminate, `+5x` not done; `r56` is a read of 5
/// and 6, `rx` a read that failed. An operation with `~` overlaps the one before.
fn parse(text: &str) -> Vec<SetOperation> {
    let mut operations: Vec<SetOperation> = Vec::new();
    for (i, word) in text.split_whitespace().enumerate() {
        let (overlaps, word) = word.strip_prefix('~').map_or((false, word), |rest| (true, rest));
        let call = if overlaps { operations[i - 1].call + 1 } else { 4 * i as u32 };
        let outcome = |ret| match word.chars().last() {
            Some('?') => Outcome::info("timeout"),
            Some('x') => Outcome::not_done("no connection"),
            _ => Outcome::Ok(ret),
        };
        let digits = || word.chars().filter_map(|c| c.to_digit(10)).map(|n| Value::Int(i64::from(n)));
        let (op, outcome) = match word.as_bytes()[0] {
            b'r' => (SetOp::Read { key: Value::Nil }, outcome(SetRet::Elements(digits().collect()))),
            _ => {
                let element = digits().next().expect("an add has an element");
                (SetOp::Add { key: Value::Nil, element }, outcome(SetRet::Done))
            }
        };
        let done = if outcome.is_info() { SetOperation::OPEN } else { 4 * i as u32 + 3 };
        let process = Process(i as u32);
        operations.push(Operation { process, op, outcome, call, done, called: Time::ZERO, ended: None });
    }
    operations.sort_by_key(|operation| operation.call);
    operations
}

#[track_caller]
fn check(history: &str, checker: SetFull, validity: Validity, class: Option<&str>) -> Verdict {
    let verdict = checker.judge(&parse(history), &Budget::unlimited());
    assert_eq!((verdict.validity, verdict.class.as_deref()), (validity, class), "{history}: {}", verdict.why);
    verdict
}

#[track_caller]
fn valid(history: &str) {
    check(history, SetFull::linearizable(), Validity::Valid, None);
}

#[track_caller]
fn invalid(history: &str, class: &str) {
    let verdict = check(history, SetFull::linearizable(), Validity::Invalid, Some(class));
    let anomaly = &verdict.anomalies[0];
    assert_eq!(anomaly.operations.iter().filter(|exhibit| exhibit.guilty).count(), 1, "{anomaly:?}");
    assert_eq!(anomaly.sentence.is_empty(), verdict.why.is_empty());
}

#[track_caller]
fn unknown(history: &str) {
    check(history, SetFull::linearizable(), Validity::Unknown, None);
}

#[test]
fn reads_of_all_added_elements_are_valid() {
    valid("+1 +2 r12");
    valid("+1 r1 +2 r12 r21");
    valid("+1 ~r r1");
}

#[test]
fn an_acknowledged_element_missing_from_later_reads_is_lost() {
    invalid("+1 +2 r2", "lost");
    invalid("+1 r1 r r", "lost");
    check("+1 +2 r2", SetFull::eventual(), Validity::Invalid, Some("lost"));
}

#[test]
fn an_element_missing_for_a_while_is_stale() {
    invalid("+1 r r1", "stale");
    let verdict = check("+1 r r1", SetFull::eventual(), Validity::Valid, None);
    assert_eq!(verdict.figures["stale"], 1);
}

#[test]
fn a_stale_element_can_also_be_duplicated() {
    check("+1 r r11", SetFull::eventual(), Validity::Invalid, Some("duplicated"));
    check("+1 r11 r r1", SetFull::eventual(), Validity::Invalid, Some("duplicated"));
}

#[test]
fn an_add_in_doubt_may_be_read_or_not_but_must_stay_once_read() {
    valid("+2 +1? r2 r2");
    valid("+2 +1? r2 r12 r12");
    invalid("+2 +1? r12 r2", "lost");
    invalid("+2 +1? r12 r2 r12", "stale");
}

#[test]
fn a_read_that_overlaps_the_first_read_of_an_element_may_miss_it() {
    valid("+2 +1? r12 ~r2 r12");
}

#[test]
fn an_element_that_was_never_added_is_unexpected() {
    invalid("+1 r12", "unexpected");
    invalid("+1 +2x r12", "unexpected");
    invalid("+1 r12 +2", "unexpected");
}

#[test]
fn an_element_that_is_twice_in_a_read_is_duplicated() {
    invalid("+1 r11", "duplicated");
}

#[test]
fn a_history_that_examines_too_little_is_unknown() {
    unknown("");
    unknown("+1");
    unknown("+1 rx");
    unknown("r1x");
    unknown("+1x rx");
    unknown("+1 r1 +2 +3 +4");
}

#[test]
fn the_figures_count_every_status() {
    let verdict =
        check("+1 +2 +3? +4 r1245 r145 r1445 +6", SetFull::linearizable(), Validity::Invalid, Some("lost"));
    let figure = |name: &str| verdict.figures[name].clone();
    assert_eq!([figure("lost"), figure("unexpected"), figure("duplicated")], [1, 1, 1]);
    assert_eq!([figure("stable"), figure("never-read"), figure("stale")], [1, 2, 0]);
    assert_eq!(figure("lost_elements"), json!(["2"]));
}

#[test]
fn a_check_out_of_budget_is_unknown() {
    let budget = Budget::new(std::time::Duration::from_secs(60), 100);
    let verdict = SetFull::linearizable().judge(&parse("+1 +2 r12 r12 r12"), &budget);
    assert_eq!(verdict.validity, Validity::Unknown);
    assert!(verdict.why.contains("1 of 1 sets"), "{}", verdict.why);
}

/// Reads of a simulated set are valid; with one element removed from the last read they are not.
#[test]
fn a_correct_set_is_valid_and_one_that_lost_an_element_is_not() {
    let mut rng = Seed(5).rng();
    for _ in 0..500 {
        let mut held: Vec<i64> = Vec::new();
        let mut line = String::new();
        for element in 1..10 {
            let doubt = rng.chance(1, 4);
            if !doubt || rng.chance(1, 2) {
                held.push(element);
            }
            line += &format!("+{element}{} ", if doubt { "?" } else { "" });
            if rng.chance(1, 2) {
                rng.shuffle(&mut held);
                line += &format!("r{} ", held.iter().map(i64::to_string).collect::<String>());
            }
        }
        let all = held.iter().map(i64::to_string).collect::<String>();
        valid(&format!("{line}r{all}"));
        if held.len() > 1 {
            let verdict = SetFull::linearizable()
                .judge(&parse(&format!("{line}r{all} r{}", &all[1..])), &Budget::unlimited());
            assert_eq!(verdict.validity, Validity::Invalid, "{line}");
        }
    }
}

#[test]
fn initial_elements_are_known_from_the_start() {
    let judge = |history: &str| {
        let initial = [1, 2].map(Value::Int).into();
        SetFull::linearizable().judge_from(&initial, &parse(history), &Budget::unlimited())
    };
    for (history, class, words) in [
        ("r12", None, "all 2 elements"),
        ("+1 +3 r312", None, "all 3 elements"),
        ("r1", Some("lost"), "element 2 was in the set initially, but is missing from a read"),
        ("r2 r12", Some("stale"), "element 1 was in the set initially"),
        ("r1 +2 r12", Some("stale"), "element 2 was in the set initially"),
        ("r1224", Some("unexpected"), "read element 4"),
        ("r122", Some("duplicated"), "read element 2 twice"),
    ] {
        let verdict = judge(history);
        assert_eq!(verdict.class.as_deref(), class, "{history}: {}", verdict.why);
        assert!(verdict.why.contains(words), "{history}: {}", verdict.why);
    }
    assert_eq!(judge("+3").validity, Validity::Unknown);
}

#[test]
fn a_set_without_an_acknowledged_add_is_unknown() {
    for history in ["r", "+1x +2x r r", "+1? r", "+1? r1 r1"] {
        unknown(history);
    }
    invalid("+1? r1 r", "lost");
}

#[test]
fn only_a_settled_read_shows_that_an_eventual_set_lost_an_element() {
    let of =
        |history| SetFull::eventual().verdict(&BTreeSet::new(), &parse(history), 12, &Budget::unlimited());
    assert_eq!(of("+1 +2 r1 rx").validity, Validity::Unknown);
    assert_eq!(of("+1 +2 r1 r1").validity, Validity::Invalid);
    assert_eq!(of("+1 +2 r1 r12").validity, Validity::Valid);
}
