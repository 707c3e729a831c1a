//! Checks the hint that the order of operations does not matter, against every order of a few operations.

use super::exhaustive::try_all;
use super::notation::RegisterOperation;
use super::quirky_register::{Quirk, QuirkyRegister};
use super::small_registers::{first_value_is_one, sort};
use super::{Tally, oracle, search_says};
use crate::linearizability::Insight;
use crate::models::register::Register;
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use std::fmt::Debug;

/// A kind of operation: its arguments and its outcome.
type Kind<M> = (<M as Model>::Op, Outcome<<M as Model>::Ret>);

/// The number of operations whose orders are tried.
const OPERATIONS_MAX: usize = 4;

/// Tries all orders of a few operations of those kinds for which the model gives the hint. Returns the number
/// of such kinds, and the number of combinations with two or more possible orders; `Err` names operations
/// that end in different states.
pub(crate) fn of_every_order<M: Model>(model: &M, kinds: &[Kind<M>]) -> Result<(usize, u64), String> {
    let kinds: Vec<&Kind<M>> = kinds.iter().filter(|(op, outcome)| model.order_free(op, outcome)).collect();
    let (mut several, mut digits_left) = (0, Vec::new());
    let count = kinds.len();
    // Every choice of up to `OPERATIONS_MAX`, in ascending order, as a number with that many digits of base
    // `count + 1`.
    for number in 0..(count + 1).pow(OPERATIONS_MAX as u32) {
        let digits = (0..OPERATIONS_MAX as u32).map(|place| number / (count + 1).pow(place) % (count + 1));
        digits_left.clear();
        digits_left.extend(digits);
        if !digits_left.is_sorted() {
            continue;
        }
        digits_left.retain(|digit| *digit > 0);
        let chosen: Vec<&Kind<M>> = digits_left.iter().map(|digit| kinds[digit - 1]).collect();
        let Some((first, _)) = chosen.first() else { continue };
        let mut ends = Vec::new();
        let orders = orders(model, &chosen, 0, &model.init(&model.key(first)), &mut ends);
        if ends.len() > 1 {
            return Err(refutation(&chosen, &ends));
        }
        several += u64::from(orders > 1);
    }
    Ok((count, several))
}

fn refutation(chosen: &impl Debug, ends: &impl Debug) -> String {
    format!("{chosen:?} end in {ends:?}")
}

/// The number of possible orders of the operations that are not `placed`, and the states in which they end.
fn orders<M: Model>(
    model: &M,
    chosen: &[&Kind<M>],
    placed: u32,
    state: &M::State,
    ends: &mut Vec<M::State>,
) -> u64 {
    if placed.count_ones() as usize == chosen.len() {
        if !ends.contains(state) {
            ends.push(state.clone());
        }
        return 1;
    }
    let mut count = 0;
    for i in (0..chosen.len()).filter(|i| placed >> i & 1 == 0) {
        let (op, outcome) = chosen[i];
        for after in model.step(state, op, outcome) {
            count += orders(model, chosen, placed | 1 << i, &after, ends);
        }
    }
    count
}

#[derive(Default)]
struct ClaimsOrderFree;

impl Quirk for ClaimsOrderFree {
    const ORDER_FREE: bool = true;
}

/// A register that wrongly gives the hint that the order of its operations does not matter.
type WrongHint = QuirkyRegister<ClaimsOrderFree>;

impl Insight for WrongHint {}

#[test]
fn a_wrong_hint_is_refuted_by_the_orders_of_two_writes() {
    let kinds: Vec<Kind<WrongHint>> = ["w1", "w2", "r1"].map(|name| sort::<WrongHint>(name).parts()).into();
    let refuted = of_every_order(&WrongHint::default(), &kinds);
    assert!(refuted.is_err_and(|words| words.contains("end in")), "two writes end in two states");
}

#[test]
fn a_wrong_hint_is_refuted_by_small_histories() {
    let sorts = ["r1", "r2", "w1", "w2"].map(sort);
    let wrong = |model: &WrongHint, operations: &[RegisterOperation]| {
        let expected = oracle::is_linearizable(model, operations);
        let wrong = search_says(model, operations) != expected;
        Tally { histories: wrong.into(), ..Tally::default() }
    };
    let tally = try_all(&WrongHint::default(), &sorts, (4, 3), first_value_is_one, wrong);
    assert!(tally.histories > 0, "the search does not use the hint");
}

#[test]
fn the_register_does_not_give_the_hint() {
    let kinds: Vec<Kind<Register>> =
        ["r1", "w1", "w_", "c_,1", "c1,2!"].map(|name| sort::<Register>(name).parts()).into();
    assert_eq!(of_every_order(&Register::default(), &kinds), Ok((0, 0)));
}
