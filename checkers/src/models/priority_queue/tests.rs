//! Tests of the priority queue: its hints, its vocabulary, and its shortcut compared with the oracle.

use super::*;
use crate::linearizability::tests::Tally;
use crate::linearizability::tests::exhaustive::{Keep, compare_all};
use crate::linearizability::tests::order_free::of_every_order;
use crate::linearizability::tests::random::compare_many;
use crate::linearizability::tests::tally::assert_counts;
use crate::models::testing::check_encoding;
use crate::models::testing::container::{
    self, COMPLETE, Container, DOUBT, KNOWN, PEEKS, REFUSED, TWICE, all, check, judged,
};
use crate::synthetic::Simulation;
use elenchus_core::operation::Operation;
use elenchus_core::random::Rng;
use std::collections::HashSet;

type QueueOperation = Operation<PriorityQueueOp, PriorityQueueRet>;

fn insert(value: i64) -> PriorityQueueOp {
    PriorityQueueOp::Insert { key: Value::Nil, value }
}

fn first(value: i64) -> PriorityQueueRet {
    PriorityQueueRet::First(value)
}

const POLL: PriorityQueueOp = PriorityQueueOp::Poll { key: Value::Nil };
const PEEK: PriorityQueueOp = PriorityQueueOp::Peek { key: Value::Nil };

impl Container for PriorityQueue {
    const REMOVE: PriorityQueueOp = POLL;
    const PEEK: PriorityQueueOp = PEEK;
    const DONE: PriorityQueueRet = PriorityQueueRet::Done;
    const EMPTY: PriorityQueueRet = PriorityQueueRet::Empty;
    const KEEP: Keep<Self> = inserted_once;

    fn add(value: i64) -> PriorityQueueOp {
        insert(value)
    }

    fn found(value: i64) -> PriorityQueueRet {
        first(value)
    }

    fn state(values: &[i64]) -> Heap {
        values.iter().copied().collect()
    }

    fn simulate(simulation: Simulation) -> Vec<QueueOperation> {
        simulation.run(&PriorityQueue::default(), Heap::default(), choose, answer)
    }
}

/// Whether each value is inserted at most once.
fn inserted_once(operations: &[QueueOperation]) -> bool {
    let mut inserted = HashSet::new();
    operations.iter().all(|operation| match effect(&operation.op, &operation.outcome) {
        Effect::Add(value) => inserted.insert(value),
        _ => true,
    })
}

#[test]
fn the_state_does_not_depend_on_the_order_of_inserts_and_polls() {
    let kinds: Vec<_> = "+1 +2 +3? +1! -1 -2* -_ -! =1 =? -?"
        .split(' ')
        .map(|name| PriorityQueue::sort(name).parts())
        .collect();
    let (given, several) =
        of_every_order(&PriorityQueue::default(), &kinds).expect("it is known what is polled");
    assert!(given == 10 && several > 50, "{given} {several}");
}

#[test]
fn the_shortcut_agrees_on_every_small_history() {
    let model = PriorityQueue::default();
    let numbers = [COMPLETE, PEEKS, DOUBT, KNOWN, REFUSED].map(|names| all(&model, names, 4));
    check(numbers, [[15224, 1460], [17375, 1259], [16761, 2562], [27268, 5439], [29219, 6901]]);
}

#[test]
fn values_inserted_twice_are_found_in_every_order_of_calls() {
    let sorts = PriorityQueue::sorts(TWICE);
    let Tally { histories, linearizable, .. } =
        compare_all(&PriorityQueue::default(), &sorts, 4, 3, |_| true);
    assert_counts((histories, linearizable), (34627, 9236));
}

#[test]
#[ignore = "long: a large enumeration"]
fn the_shortcut_agrees_on_every_history_of_five_operations() {
    let model = PriorityQueue::default();
    let numbers = [COMPLETE, PEEKS, DOUBT].map(|names| judged(&model, names, 5));
    check(numbers, [[271484, 13517], [334015, 13264], [278886, 26566]]);
}

#[test]
#[ignore = "long: a million histories"]
fn the_shortcut_agrees_on_every_history_of_five_operations_with_refusals_or_known_answers() {
    let model = PriorityQueue::default();
    let numbers = [KNOWN, REFUSED].map(|names| judged(&model, names, 5));
    check(numbers, [[492503, 64999], [616630, 104784]]);
}

/// Inserts new values, and also polls and peeks.
fn choose(rng: &mut Rng, number: usize, _: &Heap) -> PriorityQueueOp {
    // Spreads the values, and gives each of them once.
    let value = (number as i64 + 1) * 5 % 1_000_003;
    match rng.below(9) {
        0..4 => insert(value),
        4..8 => POLL,
        _ => PEEK,
    }
}

fn answer(state: &Heap, op: &PriorityQueueOp) -> Outcome<PriorityQueueRet> {
    Outcome::Ok(match (op, state.greatest()) {
        (PriorityQueueOp::Insert { .. }, _) => PriorityQueueRet::Done,
        (_, Some(value)) => PriorityQueueRet::First(value),
        (_, None) => PriorityQueueRet::Empty,
    })
}

/// Exchanges two answers, or changes one of them.
fn corrupt(rng: &mut Rng, operations: &mut [QueueOperation]) {
    let answered = |o: &QueueOperation| o.outcome.is_ok() && !matches!(o.op, PriorityQueueOp::Insert { .. });
    let places: Vec<usize> = (0..operations.len()).filter(|i| answered(&operations[*i])).collect();
    if places.len() < 2 || rng.chance(1, 4) {
        return;
    }
    let (one, other) = (*rng.pick(&places), *rng.pick(&places));
    let answer = operations[other].outcome.clone();
    operations[other].outcome = match rng.below(3) {
        0 => Outcome::Ok(first(5 * rng.between(1, 8) as i64)),
        1 => Outcome::Ok(PriorityQueueRet::Empty),
        _ => std::mem::replace(&mut operations[one].outcome, answer),
    };
}

#[test]
fn the_shortcut_agrees_on_random_histories() {
    let tally =
        compare_many(&PriorityQueue::default(), &Heap::default(), (11, 30_000), choose, answer, corrupt);
    let corrupted = tally.histories - tally.linearizable;
    assert!(corrupted > 4_000 && tally.linearizable > 10_000, "{tally:?}");
    assert!(tally.by_shortcut * 1000 > tally.histories * 995, "{tally:?}");
}

#[test]
#[ignore = "long: a million histories"]
fn the_shortcut_agrees_on_many_random_histories() {
    let rounds = (12, 1_000_000);
    let tally = compare_many(&PriorityQueue::default(), &Heap::default(), rounds, choose, answer, corrupt);
    assert!(tally.by_shortcut * 1000 > tally.histories * 995, "{tally:?}");
}

#[test]
fn the_shortcut_accepts_long_histories_of_a_correct_queue() {
    container::check_long_histories_are_accepted::<PriorityQueue>();
}

#[test]
fn search_and_shortcut_agree_on_a_thousand_operations() {
    container::check_search_agrees::<PriorityQueue>(corrupt);
}

#[test]
fn anomalies_have_a_class_and_a_message() {
    let check = container::check_anomaly::<PriorityQueue>;
    check(
        &[(0, "+1", 0, 1), (1, "-2", 2, 3)],
        "phantom-value",
        "process 1 polled 2, which was never inserted",
    );
    check(
        &[(0, "+1", 0, 1), (1, "-1", 2, 3), (2, "-1", 4, 5)],
        "double-poll",
        "process 2 polled 1, although `poll 1` by process 1 returned it too and it was inserted only once",
    );
    check(
        &[(0, "+1", 0, 1), (1, "-_", 2, 3), (2, "-1", 4, 5)],
        "false-empty",
        "process 1 found the priority queue empty, although 1 was present: it had been inserted by \
         process 0, and `poll 1` by process 2 began only later",
    );
    check(
        &[(0, "+2", 0, 1), (0, "+1", 2, 3), (1, "-1", 4, 5), (2, "-2", 6, 7)],
        "out-of-order",
        "process 1 polled 1, although 2 was present and comes first: it had been inserted by process 0, \
         and `poll 2` by process 2 began only later",
    );
}

#[test]
fn initial_values_are_polled_by_priority() {
    let initial = Value::vector([Value::Int(1), Value::Int(2)]);
    let highest = PriorityQueue::history(&[(0, "-2", 0, 1), (0, "-1", 2, 3), (0, "-_", 4, 5)]);
    let lowest = PriorityQueue::history(&[(0, "-1", 0, 1), (0, "-2", 2, 3)]);
    for (priority, valid, invalid) in
        [(Priority::Highest, &highest, &lowest), (Priority::Lowest, &lowest, &highest)]
    {
        let queue = PriorityQueue::holding(&initial, priority).expect("a list of integers");
        let says = |of: &[QueueOperation]| queue.shortcut(&Task::all(of).collect::<Vec<_>>());
        assert_eq!(says(valid), Some(Shortcut::Linearizable));
        assert!(matches!(says(invalid), Some(Shortcut::Refuted(_))));
    }
    assert!(PriorityQueue::holding(&Value::vector([Value::str("a")]), Priority::Highest).is_err());
    assert!(PriorityQueue::holding(&Value::Int(3), Priority::Highest).is_err());
}

#[test]
fn the_order_of_priorities_includes_the_extremes() {
    for values in [[i64::MIN, i64::MAX], [-1, 0], [i64::MIN, i64::MIN + 1]] {
        assert!(Priority::Highest.rank(values[1]) < Priority::Highest.rank(values[0]));
        assert!(Priority::Lowest.rank(values[0]) < Priority::Lowest.rank(values[1]));
    }
}

#[test]
fn the_shortcut_agrees_where_the_lowest_comes_first() {
    let model = PriorityQueue { priority: Priority::Lowest, ..PriorityQueue::default() };
    assert_eq!(all(&model, "+1 -1 +2 -2 -? +2? -_", 3), [566, 167, 566]);
}

#[test]
fn the_hints_hold_in_every_state() {
    container::check_hints_in_every_state::<PriorityQueue>();
}

#[test]
fn a_poll_may_change_the_queue_unless_it_was_empty() {
    container::check_inert_removals::<PriorityQueue>();
}

#[test]
fn decoding_reverses_encoding() {
    let v = PriorityQueueVocabulary::default();
    for key in [Value::Nil, Value::Int(4)] {
        let (insert, answers) =
            (PriorityQueueOp::Insert { key: key.clone(), value: 7 }, [PriorityQueueRet::Empty, first(7)]);
        check_encoding(&v, insert, &[PriorityQueueRet::Done]);
        check_encoding(&v, PriorityQueueOp::Poll { key: key.clone() }, &answers);
        check_encoding(&v, PriorityQueueOp::Peek { key }, &answers);
    }
    assert_eq!(v.decode_op("take-max", None, &Value::Nil), Ok(POLL));
    assert!(
        v.decode_op("insert", None, &Value::Nil).is_err()
            && v.decode_op("take-min", None, &Value::Nil).is_err()
    );
}
