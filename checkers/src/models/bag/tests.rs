//! Tests of the bag: its hints, its vocabulary, and its shortcut compared with the oracle.

use super::*;
use crate::linearizability::tests::exhaustive::{Sort, compare_all, judge_all, try_all};
use crate::linearizability::tests::order_free::of_every_order;
use crate::linearizability::tests::random::compare_many;
use crate::linearizability::tests::tally::assert_counts;
use crate::linearizability::tests::{Tally, compare};
use crate::models::collection::tests::{are_numbered_in_order, check_linearization, check_long_histories};
use crate::models::testing::{check_encoding, check_hints, compare_with_search, outcomes_with};
use crate::sample::size;
use crate::synthetic::Simulation;
use elenchus_core::operation::Operation;
use elenchus_core::random::{Rng, Seed};

type BagOperation = Operation<BagOp, BagRet>;

fn put(n: i64) -> BagOp {
    BagOp::Put { key: Value::Nil, value: Value::Int(n) }
}

fn got(n: i64) -> Outcome<BagRet> {
    Outcome::Ok(BagRet::Value(Value::Int(n)))
}

const TAKE: BagOp = BagOp::Take { key: Value::Nil };

/// Kinds of operations: `p1` a put, `t1` a take of 1, `t_` a take that found nothing, `t?` and `p1?` in
/// doubt, `t1?` indeterminate with a known answer, `x_` a refused take.
fn sorts(names: &str) -> Vec<Sort<Bag>> {
    names.split_whitespace().map(sort).collect()
}

fn sort(name: &str) -> Sort<Bag> {
    let doubt = name.ends_with('?');
    match (&name[..1], name[1..].trim_end_matches('?').parse::<i64>()) {
        ("p", Ok(n)) if doubt => Sort::new(put(n), Outcome::info("timeout")),
        ("p", Ok(n)) => Sort::new(put(n), Outcome::Ok(BagRet::Done)),
        ("t", Ok(n)) if doubt => Sort::optional(TAKE, got(n)),
        ("t", Ok(n)) => Sort::new(TAKE, got(n)),
        ("t", Err(_)) if doubt => Sort::new(TAKE, Outcome::info("timeout")),
        ("t", Err(_)) => Sort::new(TAKE, Outcome::Ok(BagRet::Empty)),
        ("x", Err(_)) => Sort::new(TAKE, Outcome::Fail(Failure::Refused(None))),
        _ => panic!("no operation: {name}"),
    }
}

fn named(operation: &BagOperation) -> Option<i64> {
    match (&operation.op, &operation.outcome) {
        (BagOp::Put { value, .. }, _) | (_, Outcome::Ok(BagRet::Value(value))) => value.as_int(),
        _ => None,
    }
}

/// Values are numbered in the order in which they first appear.
fn canonical(operations: &[BagOperation]) -> bool {
    are_numbered_in_order(operations.iter().filter_map(named))
}

/// The same, and each value is put in at most once.
fn is_unique(operations: &[BagOperation]) -> bool {
    let times = |n: i64| operations.iter().filter(|o| o.op == put(n)).count();
    canonical(operations) && (1..=4).all(|n| times(n) <= 1)
}

/// Also checks the linearization, if the shortcut accepts the history.
fn compare_with_linearization(bag: &Bag, operations: &[BagOperation]) -> Tally {
    check_linearization(bag, operations);
    compare(bag, operations)
}

/// The number of histories, of linearizable ones, and of those decided without search.
#[track_caller]
fn numbers(count: usize, names: &str) -> (u64, u64, u64) {
    let tally = try_all(&Bag::default(), &sorts(names), (count, 3), is_unique, compare_with_linearization);
    (tally.histories, tally.linearizable, tally.by_shortcut)
}

#[test]
fn the_state_does_not_depend_on_the_order_of_puts_and_takes() {
    let kinds: Vec<_> = sorts("p1 p2 p1? t1 t2 t2? t_ x_ t?").into_iter().map(Sort::parts).collect();
    let (given, several) = of_every_order(&Bag::default(), &kinds).expect("it is known what is taken");
    assert!(given == 8 && several > 50, "{given} {several}");
}

// The enumeration determines these numbers: if they change, histories were lost or gained.

#[test]
#[ignore = "long: a large enumeration"]
fn puts_in_doubt_and_empty_takes_need_no_search() {
    assert_counts(numbers(5, "p1 p2 p3 t1 t2 t3 t_ p1? p2? p3? x_"), (204082, 23393, 204082));
}

#[test]
fn takes_in_doubt_and_empty_takes_need_no_search() {
    assert_counts(numbers(5, "p1 p2 p3 t1 t2 t3 t_ t?"), (82736, 8175, 82736));
}

#[test]
#[ignore = "long: a large enumeration"]
fn takes_in_doubt_of_both_kinds_need_no_search() {
    assert_counts(numbers(5, "p1 p2 p3 t1 t2 t1? t2? t_ t?"), (109163, 20293, 109163));
}

#[test]
fn values_put_in_twice_need_a_search() {
    let tally = compare_all(&Bag::default(), &sorts("p1 p2 t1 t2 t_ t? p1?"), 4, 3, canonical);
    assert_counts(tally, (6110, 2094, 3606));
    let tally = judge_all(&Bag::default(), &sorts("p1 p2 t1 t2 t_ t? p1?"), 5, canonical);
    assert_counts(tally, (101129, 27928, 46805));
}

#[test]
fn initial_values_are_inside() {
    let bag = Bag { initial: vec![Value::Int(2), Value::Int(1)] };
    let tally = compare_all(&bag, &sorts("p3 t1 t2 t3 t_ t?"), 4, 3, |_| true);
    assert_counts(tally, (8101, 1293, 6797));
}

/// Half puts of new values, half takes.
fn choose(rng: &mut Rng, number: usize, _: &Contents) -> BagOp {
    if rng.chance(1, 2) { put(number as i64) } else { TAKE }
}

/// A correct bag may return any value; this one returns the greatest.
fn answer(state: &Contents, op: &BagOp) -> Outcome<BagRet> {
    Outcome::Ok(match (op, state.items().last()) {
        (BagOp::Put { .. }, _) => BagRet::Done,
        (_, Some(value)) => BagRet::Value(value.clone()),
        (_, None) => BagRet::Empty,
    })
}

/// In half of the histories, one take gets the value that another operation put in or took.
fn corrupt(rng: &mut Rng, operations: &mut [BagOperation]) {
    let takes: Vec<usize> = (0..operations.len())
        .filter(|i| operations[*i].op == TAKE && operations[*i].outcome.is_ok())
        .collect();
    if takes.is_empty() || rng.chance(1, 2) {
        return;
    }
    let (at, from) = (*rng.pick(&takes), rng.below(operations.len() as u64) as usize);
    operations[at].outcome = named(&operations[from]).map_or(Outcome::Ok(BagRet::Empty), got);
}

#[test]
fn random_histories_agree_with_the_oracle() {
    let tally = compare_many(&Bag::default(), &Contents::new([]), (1, 30_000), choose, answer, corrupt);
    assert!(tally.by_shortcut * 100 > tally.histories * 99, "{tally:?}");
    assert!((24_000..28_000).contains(&tally.linearizable), "{tally:?}");
}

fn simulated(simulation: Simulation) -> Vec<BagOperation> {
    simulation.run(&Bag::default(), Contents::new([]), choose, answer)
}

#[test]
fn linearizations_of_long_histories_are_valid() {
    check_long_histories(&Bag::default(), simulated);
}

#[test]
fn search_agrees_on_a_thousand_operations() {
    let seeds = size(9, 24);
    let (decided, refuted) = compare_with_search(&Bag::default(), seeds, |seed| {
        let mut operations =
            simulated(Simulation { operations: 1_000, clients: 4, doubt_permille: 2 * (seed % 3), seed });
        if seed >= seeds / 3 {
            corrupt(&mut Seed(seed).rng(), &mut operations);
        }
        operations
    });
    assert!(decided >= size(4, 16) && refuted >= size(1, 4), "{refuted} of {decided}");
}

#[test]
fn the_hints_hold_in_every_state() {
    let states = [vec![], vec![1], vec![2], vec![1, 2], vec![1, 1, 2]];
    let states = states.map(|items| Contents::new(items.into_iter().map(Value::Int)));
    let answers = [BagRet::Done, BagRet::Empty, BagRet::Value(Value::Int(1)), BagRet::Value(Value::Int(2))];
    let (model, ops) = (Bag::default(), [put(1), TAKE]);
    check_hints(&model, &ops, &outcomes_with(answers), &states);
    assert!(ops.iter().all(|op| !model.overwrites(op) && model.target(op).is_none()));
}

#[test]
fn decoding_reverses_encoding() {
    let v = BagVocabulary;
    for key in [Value::Nil, Value::Int(3)] {
        check_encoding(&v, BagOp::Put { key: key.clone(), value: Value::Int(7) }, &[BagRet::Done]);
        check_encoding(&v, BagOp::Take { key }, &[BagRet::Value(Value::Int(7)), BagRet::Empty]);
    }
    assert_eq!(v.decode_op("dequeue", None, &Value::Nil), Ok(TAKE));
    assert!(v.decode_op("put", None, &Value::Nil).is_err());
    assert!(v.decode_op("add", None, &Value::Int(1)).is_err());
}
