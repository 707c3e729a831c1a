//! Tests of the queue: its hints, its vocabulary, and its shortcut compared with the oracle.

use super::*;
use crate::linearizability::check_operations;
use crate::linearizability::tests::exhaustive::{Sort, compare_all, judge_all, try_all};
use crate::linearizability::tests::random::compare_many;
use crate::linearizability::tests::tally::assert_counts;
use crate::linearizability::tests::{Tally, compare};
use crate::models::collection::tests::{are_numbered_in_order, check_linearization, check_long_histories};
use crate::models::testing::{check_encoding, check_hints, compare_with_search, outcomes_with};
use crate::sample::size;
use crate::synthetic::Simulation;
use elenchus_core::budget::Budget;
use elenchus_core::operation::Operation;
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;

type QueueOperation = Operation<QueueOp, QueueRet>;

fn enqueue(n: i64) -> QueueOp {
    QueueOp::Enqueue { key: Value::Nil, value: Value::Int(n) }
}

fn saw(n: i64) -> Outcome<QueueRet> {
    Outcome::Ok(QueueRet::Value(Value::Int(n)))
}

const DEQUEUE: QueueOp = QueueOp::Dequeue { key: Value::Nil };
const PEEK: QueueOp = QueueOp::Peek { key: Value::Nil };

/// Kinds of operations: `e1` an enqueue, `d1` a dequeue of 1, `d_` a dequeue that found nothing, `d?` and
/// `e1?` indeterminate, `d1?` indeterminate with a known answer, `p1` and `p_` peeks, `x1` a refused dequeue
/// that saw 1.
fn sorts(names: &str) -> Vec<Sort<Queue>> {
    names.split_whitespace().map(sort).collect()
}

fn sort(name: &str) -> Sort<Queue> {
    let (op, outcome) = kind(name);
    if name.ends_with('?') { Sort::optional(op, outcome) } else { Sort::new(op, outcome) }
}

fn kind(name: &str) -> (QueueOp, Outcome<QueueRet>) {
    let doubt = name.ends_with('?');
    let number = name[1..].trim_end_matches('?').parse::<i64>();
    match (&name[..1], number) {
        ("e", Ok(n)) if doubt => (enqueue(n), Outcome::info("timeout")),
        ("e", Ok(n)) => (enqueue(n), Outcome::Ok(QueueRet::Done)),
        ("d", Ok(n)) => (DEQUEUE, saw(n)),
        ("d", Err(_)) if doubt => (DEQUEUE, Outcome::info("timeout")),
        ("d", Err(_)) => (DEQUEUE, Outcome::Ok(QueueRet::Empty)),
        ("p", Ok(n)) => (PEEK, saw(n)),
        ("p", Err(_)) => (PEEK, Outcome::Ok(QueueRet::Empty)),
        ("x", Ok(n)) => (DEQUEUE, Outcome::Fail(Failure::Refused(Some(QueueRet::Value(Value::Int(n)))))),
        _ => panic!("no operation: {name}"),
    }
}

fn named(operation: &QueueOperation) -> Option<i64> {
    match (&operation.op, &operation.outcome) {
        (QueueOp::Enqueue { value, .. }, _) => value.as_int(),
        (
            _,
            Outcome::Ok(QueueRet::Value(value))
            | Outcome::Fail(Failure::Refused(Some(QueueRet::Value(value)))),
        ) => value.as_int(),
        _ => None,
    }
}

/// Values are numbered in the order in which they first appear.
fn canonical(operations: &[QueueOperation]) -> bool {
    are_numbered_in_order(operations.iter().filter_map(named))
}

/// The same, and each value is enqueued at most once.
fn is_unique(operations: &[QueueOperation]) -> bool {
    let enqueued = |n: i64| operations.iter().filter(|o| o.op == enqueue(n)).count();
    canonical(operations) && (1..=4).all(|n| enqueued(n) <= 1)
}

/// Also checks the linearization, if `fifo` accepts the history. Its fallback, `repeated`, gives a verdict and no order.
fn compare_with_linearization(queue: &Queue, operations: &[QueueOperation]) -> Tally {
    let tasks: Vec<_> = crate::linearizability::Task::all(operations).collect();
    if super::fifo::decide(queue, &tasks).is_some() {
        check_linearization(queue, operations);
    }
    compare(queue, operations)
}

#[track_caller]
fn on_all(count: usize, names: &str) -> Tally {
    try_all(&Queue::default(), &sorts(names), (count, 3), is_unique, compare_with_linearization)
}

/// The number of histories, of linearizable ones, and of those decided without search.
#[track_caller]
fn numbers(count: usize, names: &str) -> (u64, u64, u64) {
    let Tally { histories, linearizable, by_shortcut } = on_all(count, names);
    (histories, linearizable, by_shortcut)
}

// The enumeration determines these numbers: if they change, histories were lost or gained.

#[test]
fn enqueues_in_doubt_and_empty_dequeues_need_no_search() {
    assert_counts(numbers(5, "e1 e2 e3 d1 d2 d3 d_ e1? e2? e3?"), (96561, 6638, 96561));
}

#[test]
fn dequeues_in_doubt_and_empty_dequeues_need_no_search() {
    assert_counts(numbers(4, "e1 e2 e3 d1 d2 d3 d_ d?"), (4577, 728, 4577));
    assert_counts(numbers(5, "e1 e2 e3 d1 d2 d3 d_ d?"), (82736, 7160, 82736));
}

#[test]
fn peeks_need_no_search() {
    assert_counts(numbers(4, "e1 e2 e3 d1 d2 d3 p1 p2 p3"), (9727, 511, 9727));
    assert_counts(numbers(5, "e1 e2 e3 d1 d2 d3 p1 p2 p3"), (245660, 5930, 245660));
}

#[test]
#[ignore = "long: a large enumeration"]
fn dequeues_in_doubt_with_a_known_answer_need_no_search() {
    assert_counts(numbers(5, "e1 e2 e3 d1 d2 d3 d1? d2? d_ d?"), (150906, 20093, 150906));
}

#[test]
#[ignore = "long: a large enumeration"]
fn peeks_and_dequeues_in_doubt_need_no_search() {
    assert_counts(numbers(5, "e1 e2 d1 d2 d_ p1 p2 d? e1? e2?"), (335219, 21818, 335219));
}

#[test]
#[ignore = "long: a large enumeration"]
fn peeks_alone_and_dequeues_in_doubt_need_no_search() {
    assert_counts(numbers(5, "e1 e2 e3 p1 p2 p3 d1 d2 d?"), (215081, 10134, 215081));
}

#[test]
fn values_enqueued_twice_need_no_search_of_all_orders() {
    let all = |count| compare_all(&Queue::default(), &sorts("e1 e2 d1 d2 d_ d? e1?"), count, 3, canonical);
    let Tally { histories, linearizable, by_shortcut } = all(5);
    assert_counts((histories, linearizable, by_shortcut), (101129, 26004, 101129));
}

#[test]
fn values_enqueued_twice_and_peeks_need_no_search_of_all_orders() {
    let all = |names| judge_all(&Queue::default(), &sorts(names), 5, canonical);
    for names in ["e1 e2 e1? d1 d2 p1 p2 d?", "e1 e2 d1 p1 d1? p_ e2? d?"] {
        let Tally { histories, linearizable, by_shortcut } = all(names);
        assert!(
            linearizable * 20 > histories && by_shortcut == histories,
            "{names}: {linearizable} of {histories}"
        );
    }
}

#[test]
#[ignore = "long: millions of histories"]
fn the_shortcut_agrees_on_every_history_of_six_operations() {
    for names in ["e1 e2 e3 d1 d2 d3 d_ d?", "e1 e2 p1 p2 d1 d2 d_ d?", "e1 e2 e3 d1 d2 d1? d2? d_ d?"] {
        let began = std::time::Instant::now();
        println!("{names}: {:?} in {:?}", on_all(6, names), began.elapsed());
    }
}

#[test]
fn initial_values_are_dequeued_first() {
    let queue = Queue { initial: vec![Value::Int(1), Value::Int(2)] };
    let all = compare_all(&queue, &sorts("e3 e4 d1 d2 d3 d_ d? p2"), 4, 3, |_| true);
    assert_counts(all, (27812, 2903, 27812));
}

#[test]
fn refused_dequeues_and_peeks_observe_the_head() {
    assert_counts(numbers(4, "e1 e2 d1 x1 x2 p_ d?"), (7913, 1092, 7913));
    let Tally { histories, linearizable, by_shortcut } =
        judge_all(&Queue::default(), &sorts("e1 e2 d1 x1 x2 p_ d?"), 5, is_unique);
    assert_counts((histories, linearizable, by_shortcut), (131853, 11003, 131853));
}

/// Half of the operations enqueue new values; the others are dequeues and some peeks.
fn choose(rng: &mut Rng, number: usize, _: &Contents) -> QueueOp {
    match rng.below(6) {
        0..3 => enqueue(number as i64),
        3..5 => DEQUEUE,
        _ => PEEK,
    }
}

/// Keeps the queue short, so that few orders of enqueues are possible.
fn mostly_dequeue(rng: &mut Rng, number: usize, _: &Contents) -> QueueOp {
    match rng.below(10) {
        0..3 => enqueue(number as i64),
        3..9 => DEQUEUE,
        _ => PEEK,
    }
}

fn answer(state: &Contents, op: &QueueOp) -> Outcome<QueueRet> {
    Outcome::Ok(match (op, state.first()) {
        (QueueOp::Enqueue { .. }, _) => QueueRet::Done,
        (_, Some(value)) => QueueRet::Value(value.clone()),
        (_, None) => QueueRet::Empty,
    })
}

/// In half of the histories, one answer is replaced by that of another operation.
fn corrupt(rng: &mut Rng, operations: &mut [QueueOperation]) {
    let answers: Vec<usize> = (0..operations.len())
        .filter(|i| !matches!(operations[*i].op, QueueOp::Enqueue { .. }) && operations[*i].outcome.is_ok())
        .collect();
    if answers.is_empty() || rng.chance(1, 2) {
        return;
    }
    let (at, from) = (*rng.pick(&answers), rng.below(operations.len() as u64) as usize);
    operations[at].outcome = match &operations[from].op {
        QueueOp::Enqueue { value, .. } => Outcome::Ok(QueueRet::Value(value.clone())),
        _ if operations[from].outcome.is_ok() => operations[from].outcome.clone(),
        _ => Outcome::Ok(QueueRet::Empty),
    };
}

fn on_random_histories(seed: u64, rounds: usize) -> Tally {
    compare_many(&Queue::default(), &Contents::new([]), (seed, rounds), choose, answer, corrupt)
}

#[test]
fn random_histories_agree_with_the_oracle() {
    let tally = on_random_histories(1, 30_000);
    assert!(tally.by_shortcut * 100 > tally.histories * 99, "{tally:?}");
    assert!((24_000..28_000).contains(&tally.linearizable), "{tally:?}");
}

#[test]
#[ignore = "long: a million random histories"]
fn many_random_histories_agree_with_the_oracle() {
    println!("{:?}", on_random_histories(2, 1_000_000));
}

fn simulated(simulation: Simulation) -> Vec<QueueOperation> {
    let choose = if simulation.seed.is_multiple_of(2) { choose } else { mostly_dequeue };
    simulation.run(&Queue::default(), Contents::new([]), choose, answer)
}

#[test]
fn linearizations_of_long_histories_are_valid() {
    check_long_histories(&Queue::default(), simulated);
}

#[test]
fn search_agrees_on_a_thousand_operations() {
    let seeds = size(6, 24);
    let (decided, refuted) = compare_with_search(&Queue::default(), seeds, |seed| {
        let mut operations = simulated(Simulation {
            operations: 1_000,
            clients: 3,
            doubt_permille: 2 * (seed % 2),
            seed: 2 * seed + 1,
        });
        if seed >= seeds / 3 {
            corrupt(&mut Seed(seed).rng(), &mut operations);
        }
        operations
    });
    assert!(decided >= size(2, 10) && refuted >= size(1, 4), "{refuted} of {decided}");
}

/// Operations as `name call return`, separated by semicolons, each by its own process.
fn history(text: &str) -> Vec<QueueOperation> {
    let operation = |(process, words): (u32, Vec<&str>)| {
        let (op, outcome) = kind(words[0].trim_end_matches('!'));
        let outcome = if words[0].ends_with('!') { Outcome::not_done("full") } else { outcome };
        let [call, done] = [words[1], words[2]].map(|at| at.parse::<u32>().expect("a position"));
        let [called, ended] = [call, done].map(|at| Time(u64::from(at)));
        QueueOperation { process: Process(process), op, outcome, call, done, called, ended: Some(ended) }
    };
    let lines = text.split(';').map(|line| line.split_whitespace().collect::<Vec<_>>());
    (1..).zip(lines).map(operation).collect()
}

#[track_caller]
fn check_anomaly(text: &str, class: &str, fragment: &str) {
    let verdict = check_operations(&Queue::default(), &history(text), &Budget::unlimited());
    let anomaly = verdict.anomalies.first().expect("it is not linearizable");
    assert_eq!(anomaly.class, class, "{}", anomaly.sentence);
    assert!(anomaly.sentence.contains(fragment), "{}", anomaly.sentence);
}

#[test]
fn anomalies_name_the_operations_that_contradict_each_other() {
    check_anomaly(
        "e1 0 1; d1 2 3; d1 4 5",
        "double-dequeue",
        "both dequeued 1, which was enqueued only once",
    );
    check_anomaly("d7 0 1", "phantom-value", "`dequeue 7` by process 1 returned 7, which was never enqueued");
    check_anomaly("e7! 0 1; d7 2 3", "aborted-value", "`enqueue 7 failed` by process 1 had no effect");
    check_anomaly("d1 0 1; e1 2 3", "future-value", "returned before `enqueue 1` by process 2 began");
    check_anomaly("e1 0 1; d1 2 3; p1 4 5", "reappeared", "returned before `peek 1` by process 3 began");
    check_anomaly(
        "e1 0 1; e2 2 3; d2 4 5; d1 6 7",
        "out-of-order",
        "2 overtook 1: `enqueue 1` by process 1 had returned",
    );
    check_anomaly(
        "e1 0 1; e2 2 3; d2 4 5",
        "lost-value",
        "no operation could have dequeued that value by then",
    );
    check_anomaly(
        "e1 0 10; e2 1 11; p1 2 3; p2 4 5; p1 6 7; d1 8 9",
        "two-heads",
        "returned 2 while 1 was at the head",
    );
    check_anomaly("e1 0 1; d_ 2 3; d1 4 5", "false-empty", "although 1 was definitely present");
    check_anomaly("e1 0 1; e2 2 3; d1 4 5; d_ 6 7", "false-empty", "although 2 was present");
    check_anomaly(
        "e1 0 1; e2 2 3; d1 4 7; d_ 5 6; d2 8 9",
        "false-empty",
        "although 2 was definitely present",
    );
}

#[test]
fn the_hints_hold_in_every_state() {
    let states = [vec![], vec![1], vec![2], vec![1, 2], vec![2, 1, 1]];
    let states = states.map(|items| Contents::new(items.into_iter().map(Value::Int)));
    let answers =
        [QueueRet::Done, QueueRet::Empty, QueueRet::Value(Value::Int(1)), QueueRet::Value(Value::Int(2))];
    let (model, ops) = (Queue::default(), [enqueue(1), DEQUEUE, PEEK]);
    check_hints(&model, &ops, &outcomes_with(answers), &states);
    assert!(ops.iter().all(|op| !model.overwrites(op) && model.target(op).is_none()));
}

#[test]
fn decoding_reverses_encoding() {
    let v = QueueVocabulary;
    for key in [Value::Nil, Value::Int(3)] {
        let answers = [QueueRet::Value(Value::Int(7)), QueueRet::Empty];
        check_encoding(&v, QueueOp::Enqueue { key: key.clone(), value: Value::Int(7) }, &[QueueRet::Done]);
        check_encoding(&v, QueueOp::Dequeue { key: key.clone() }, &answers);
        check_encoding(&v, QueueOp::Peek { key }, &answers);
    }
    assert!(v.decode_op("enqueue", None, &Value::Nil).is_err());
    assert!(v.decode_op("push", None, &Value::Int(1)).is_err());
}

#[test]
fn many_concurrent_empty_dequeues_are_not_tried_in_every_order() {
    let operation = |(op, outcome), call, done| {
        let (process, called) = (Process(call), Time::ZERO);
        QueueOperation { process, op, outcome, call, done, called, ended: None }
    };
    for (last, expected) in [("d1", true), ("d_", false)] {
        let mut operations: Vec<_> = (0..50).map(|i| operation(kind("d_"), i, 99 - i)).collect();
        let rest = ["e1", "e1", "d1", last].into_iter().zip(50..);
        operations.extend(rest.map(|(name, i)| operation(kind(name), 2 * i, 2 * i + 1)));
        let tasks: Vec<_> = crate::linearizability::Task::all(&operations).collect();
        assert_eq!(repeated::is_linearizable(&Queue::default(), &tasks), Some(expected));
    }
}
