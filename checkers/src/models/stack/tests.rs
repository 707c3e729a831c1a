//! Tests of the stack: its hints, its vocabulary, and its shortcut compared with the oracle.

use super::*;
use crate::linearizability::check_operations;
use crate::linearizability::tests::Tally;
use crate::linearizability::tests::exhaustive::{Keep, compare_all, judge_all};
use crate::linearizability::tests::random::compare_many;
use crate::linearizability::tests::tally::assert_counts;
use crate::models::testing::container::{
    self, COMPLETE, Container, DOUBT, KNOWN, PEEKS, REFUSED, TWICE, all, check, judged,
};
use crate::models::testing::{by_search, check_encoding};
use crate::synthetic::Simulation;
use elenchus_core::budget::Budget;
use elenchus_core::operation::Operation;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::verdict::Validity;
use std::collections::HashSet;

type StackOperation = Operation<StackOp, StackRet>;

fn int(number: i64) -> Value {
    Value::Int(number)
}

fn push(value: i64) -> StackOp {
    StackOp::Push { key: Value::Nil, value: int(value) }
}

const POP: StackOp = StackOp::Pop { key: Value::Nil };
const PEEK: StackOp = StackOp::Peek { key: Value::Nil };

fn top(value: i64) -> StackRet {
    StackRet::Top(int(value))
}

impl Container for Stack {
    const REMOVE: StackOp = POP;
    const PEEK: StackOp = PEEK;
    const DONE: StackRet = StackRet::Done;
    const EMPTY: StackRet = StackRet::Empty;
    const KEEP: Keep<Self> = pushed_once_in_order;

    fn add(value: i64) -> StackOp {
        push(value)
    }

    fn found(value: i64) -> StackRet {
        top(value)
    }

    fn state(values: &[i64]) -> Pile {
        values.iter().copied().map(int).collect()
    }

    fn simulate(simulation: Simulation) -> Vec<StackOperation> {
        simulation.run(&Stack::default(), Pile::default(), choose, answer)
    }
}

/// Whether each value is pushed once, and values appear in the order of their numbers. So of several
/// histories that differ only in their values, one is kept.
fn pushed_once_in_order(operations: &[StackOperation]) -> bool {
    let (mut pushed, mut highest) = (HashSet::new(), 0);
    for operation in operations {
        let value = match effect(&operation.op, &operation.outcome) {
            Effect::Add(value) if !pushed.insert(value) => return false,
            Effect::Add(value)
            | Effect::Remove(Observed::Value(value))
            | Effect::Peek(Observed::Value(value)) => value,
            _ => continue,
        };
        let Value::Int(number) = value else { continue };
        if *number > highest + 1 {
            return false;
        }
        highest = highest.max(*number);
    }
    true
}

#[test]
fn the_shortcut_agrees_on_every_small_history() {
    let model = Stack::default();
    let numbers = [COMPLETE, PEEKS, DOUBT, KNOWN, REFUSED].map(|names| all(&model, names, 4));
    check(numbers, [[4021, 447], [11084, 883], [10799, 1849], [13777, 2668], [29219, 6901]]);
}

#[test]
fn values_pushed_twice_are_found_in_every_order_of_calls() {
    let sorts = Stack::sorts(TWICE);
    let Tally { histories, linearizable, .. } = compare_all(&Stack::default(), &sorts, 4, 3, |_| true);
    assert_counts((histories, linearizable), (34627, 9801));
}

#[test]
#[ignore = "long: a large enumeration"]
fn the_shortcut_agrees_on_every_history_of_five_operations() {
    let model = Stack::default();
    let numbers = [COMPLETE, PEEKS, DOUBT, KNOWN].map(|names| judged(&model, names, 5));
    check(numbers, [[73037, 4204], [218651, 9837], [182203, 19630], [254889, 31968]]);
}

#[test]
#[ignore = "long: 600,000 histories"]
fn the_shortcut_agrees_on_every_history_of_five_operations_with_refusals() {
    check([judged(&Stack::default(), REFUSED, 5)], [[616630, 104784]]);
}

/// Pushes new values, and also pops and peeks.
fn choose(rng: &mut Rng, number: usize, _: &Pile) -> StackOp {
    match rng.below(9) {
        0..4 => push(number as i64 + 1),
        4..8 => POP,
        _ => PEEK,
    }
}

fn answer(state: &Pile, op: &StackOp) -> Outcome<StackRet> {
    Outcome::Ok(match (op, state.top()) {
        (StackOp::Push { .. }, _) => StackRet::Done,
        (_, Some(value)) => StackRet::Top(value.clone()),
        (_, None) => StackRet::Empty,
    })
}

/// Exchanges two answers, or changes one of them.
fn corrupt(rng: &mut Rng, operations: &mut [StackOperation]) {
    let answered = |o: &StackOperation| o.outcome.is_ok() && !matches!(o.op, StackOp::Push { .. });
    let places: Vec<usize> = (0..operations.len()).filter(|i| answered(&operations[*i])).collect();
    if places.len() < 2 || rng.chance(1, 4) {
        return;
    }
    let (one, other) = (*rng.pick(&places), *rng.pick(&places));
    let answer = operations[other].outcome.clone();
    operations[other].outcome = match rng.below(3) {
        0 => Outcome::Ok(top(rng.between(1, 8) as i64)),
        1 => Outcome::Ok(StackRet::Empty),
        _ => std::mem::replace(&mut operations[one].outcome, answer),
    };
}

#[test]
fn the_shortcut_agrees_on_random_histories() {
    let tally = compare_many(&Stack::default(), &Pile::default(), (11, 30_000), choose, answer, corrupt);
    let corrupted = tally.histories - tally.linearizable;
    assert!(corrupted > 4_000 && tally.linearizable > 10_000, "{tally:?}");
    assert!(tally.by_shortcut * 1000 > tally.histories * 995, "{tally:?}");
}

#[test]
#[ignore = "long: a million histories"]
fn the_shortcut_agrees_on_many_random_histories() {
    let rounds = (12, 1_000_000);
    let tally = compare_many(&Stack::default(), &Pile::default(), rounds, choose, answer, corrupt);
    assert!(tally.by_shortcut * 1000 > tally.histories * 995, "{tally:?}");
}

/// As [`choose`], with three values.
fn choose_few(rng: &mut Rng, _: usize, state: &Pile) -> StackOp {
    let number = rng.below(3) as usize;
    choose(rng, number, state)
}

#[test]
fn repeated_values_agree_on_random_histories() {
    for model in [Stack::default(), Stack { initial: vec![int(1), int(2), int(1)] }] {
        let tally = compare_many(&model, &model.init(&Value::Nil), (11, 15_000), choose_few, answer, corrupt);
        assert!(
            tally.histories - tally.linearizable > 2_000 && tally.by_shortcut * 10 > tally.histories * 9,
            "{tally:?}"
        );
    }
}

#[test]
fn a_push_gets_under_a_peeked_value_only_while_the_push_of_that_value_is_open() {
    for (pushed, is_valid) in [(6, false), (8, true)] {
        let operations = Stack::history(&[
            (0, "+1", 0, 1),
            (0, "-1", 2, 3),
            (0, "+1", 4, pushed),
            (1, "=1", 5, 11),
            (2, "+2", 7, 12),
            (3, "=1", 9, 10),
            (0, "-1", 13, 14),
        ]);
        let said = Stack::default().shortcut(&Task::all(&operations).collect::<Vec<_>>());
        assert_eq!(said.map(|said| said == Shortcut::Linearizable), Some(is_valid));
        assert_eq!(by_search(&Stack::default(), &operations), Some(is_valid));
    }
}

#[test]
#[ignore = "long: millions of histories"]
fn repeated_values_agree_on_every_history_of_six_operations() {
    let sorts = Stack::sorts("+1 -1 =1 +2 -2 +1? -?");
    let tally = judge_all(&Stack::default(), &sorts, 6, |_| true);
    assert!(tally.histories > 1_000_000 && tally.by_shortcut == tally.histories, "{tally:?}");
}

#[test]
#[ignore = "long: many searches"]
fn repeated_values_agree_with_the_generic_search_on_longer_histories() {
    let (mut rng, mut refuted, mut undecided) = (Seed(7).rng(), 0, 0);
    for seed in 0..4_000 {
        let simulation = Simulation {
            operations: 28,
            clients: 2 + seed as usize % 4,
            doubt_permille: 50 * (seed % 5),
            seed,
        };
        let mut operations = simulation.run(&Stack::default(), Pile::default(), choose_few, answer);
        corrupt(&mut rng, &mut operations);
        let Some(said) = Stack::default().shortcut(&Task::all(&operations).collect::<Vec<_>>()) else {
            undecided += 1;
            continue;
        };
        let expected = crate::linearizability::tests::search_says(&Stack::default(), &operations);
        assert_eq!(said == Shortcut::Linearizable, expected, "seed {seed}");
        refuted += usize::from(!expected);
    }
    assert!(refuted > 500 && undecided < 40, "{refuted} refuted, {undecided} undecided");
}

#[test]
fn the_shortcut_accepts_long_histories_of_a_correct_stack() {
    container::check_long_histories_are_accepted::<Stack>();
}

#[test]
fn search_and_shortcut_agree_on_a_thousand_operations() {
    container::check_search_agrees::<Stack>(corrupt);
}

#[test]
fn anomalies_have_a_class_and_a_message() {
    let check = container::check_anomaly::<Stack>;
    check(&[(0, "+1", 0, 1), (1, "-2", 2, 3)], "phantom-value", "process 1 popped 2, which was never pushed");
    check(
        &[(1, "-2", 0, 1), (0, "+2", 2, 3)],
        "future-value",
        "process 1 popped 2, although `push 2` by process 0 began only afterwards",
    );
    check(
        &[(0, "+1", 0, 1), (1, "-1", 2, 3), (2, "-1", 4, 5)],
        "double-pop",
        "process 2 popped 1, although `pop 1` by process 1 returned it too and it was pushed only once",
    );
    check(
        &[(0, "+1", 0, 1), (1, "-1", 2, 3), (2, "=1", 4, 5)],
        "stale-peek",
        "process 2 saw 1 on top, although `pop 1` by process 1 had already removed it",
    );
    check(
        &[(0, "+1", 0, 1), (1, "-_", 2, 3), (2, "-1", 4, 5)],
        "false-empty",
        "process 1 found the stack empty, although 1 was present: it had been pushed by process 0, and \
         `pop 1` by process 2 began only later",
    );
    check(
        &[(0, "+1", 0, 1), (1, "=_", 2, 3)],
        "false-empty",
        "process 1 found the stack empty, although 1 was present: it had been pushed by process 0, and no \
         operation that could have popped it had begun",
    );
    check(
        &[(0, "+1", 0, 1), (0, "+2", 2, 3), (1, "-1", 4, 5), (2, "-2", 6, 7)],
        "out-of-order",
        "process 1 popped 1, although 2 was present and was pushed after 1: it had been pushed by process \
         0, and `pop 2` by process 2 began only later",
    );
}

#[test]
fn a_lost_value_is_out_of_order_only_if_no_operation_can_have_popped_it() {
    let lost = [(0, "+1", 0, 1), (0, "+2", 2, 3), (1, "-1", 5, 6)];
    assert_eq!(container::anomaly_of::<Stack>(&lost).0, "out-of-order");
    let excused = [(0, "+1", 0, 1), (0, "+2", 2, 3), (2, "-?", 4, 0), (1, "-1", 5, 6)];
    let verdict = check_operations(&Stack::default(), &Stack::history(&excused), &Budget::unlimited());
    assert_ne!(verdict.validity, Validity::Invalid, "{}", verdict.why);
}

#[test]
fn initial_values_are_at_the_bottom() {
    let stack = Stack::holding(&Value::vector([int(1), int(2)])).expect("a list");
    let in_order = Stack::history(&[(0, "-2", 0, 1), (0, "-1", 2, 3), (0, "-_", 4, 5)]);
    let reversed = Stack::history(&[(0, "-1", 0, 1), (0, "-2", 2, 3)]);
    let says = |of: &[StackOperation]| stack.shortcut(&Task::all(of).collect::<Vec<_>>());
    assert_eq!(says(&in_order), Some(Shortcut::Linearizable));
    assert!(matches!(says(&reversed), Some(Shortcut::Refuted(_))));
    assert!(Stack::holding(&int(3)).is_err());
}

#[test]
fn the_hints_hold_in_every_state() {
    container::check_hints_in_every_state::<Stack>();
}

#[test]
fn a_pop_may_change_the_stack_unless_it_was_empty() {
    container::check_inert_removals::<Stack>();
}

#[test]
fn decoding_reverses_encoding() {
    let v = StackVocabulary;
    for key in [Value::Nil, int(4)] {
        let answers = [StackRet::Empty, top(7)];
        check_encoding(&v, StackOp::Push { key: key.clone(), value: int(7) }, &[StackRet::Done]);
        check_encoding(&v, StackOp::Pop { key: key.clone() }, &answers);
        check_encoding(&v, StackOp::Peek { key }, &answers);
    }
    assert_eq!(v.decode_op("top", None, &Value::Nil), Ok(PEEK));
    assert!(
        v.decode_op("push", None, &Value::Nil).is_err() && v.decode_op("enqueue", None, &int(1)).is_err()
    );
}
