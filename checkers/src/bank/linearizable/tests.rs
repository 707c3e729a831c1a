use super::*;
use crate::linearizability::check_operations;
use crate::linearizability::tests::random::compare_many;
use crate::models::testing::compare_with_search;
use crate::synthetic::Simulation;
use elenchus_core::random::{Rng, Seed};

type BankOperation = Operation<KeyedOp, BankRet>;

fn bank(accounts: i64, balance: i64, debts_allowed: bool) -> Bank {
    Bank { initial: Some((0..accounts).map(|account| (account, balance)).collect()), debts_allowed }
}

fn choose(accounts: u64, amount_max: u64) -> impl FnMut(&mut Rng, usize, &Ledger) -> KeyedOp {
    move |rng, _, _| {
        let [from, to] = [(); 2].map(|()| rng.below(accounts) as i64);
        let transfer = BankOp::Transfer { from, to, amount: rng.between(1, amount_max) as i64 };
        (Value::Nil, if rng.chance(1, 2) { BankOp::Read } else { transfer })
    }
}

fn answer(bank: &Bank) -> impl FnMut(&Ledger, &KeyedOp) -> Outcome<BankRet> {
    |ledger, (_, op)| match op {
        BankOp::Read => Outcome::Ok(BankRet::Balances(
            ledger.balances.0.iter().map(|(account, n)| (*account, *n as i64)).collect(),
        )),
        BankOp::Transfer { from, amount, .. }
            if !bank.debts_allowed && ledger.balances.get(*from) < (*amount).into() =>
        {
            Outcome::Fail(Failure::Refused(None))
        }
        BankOp::Transfer { .. } => Outcome::Ok(BankRet::Done),
    }
}

/// Swaps the results of some reads, which keeps every total, and the outcomes of some transfers.
fn corrupt(rng: &mut Rng, operations: &mut [BankOperation]) {
    let [one, other] = [(); 2].map(|()| rng.below(operations.len() as u64) as usize);
    let is_same_kind = (operations[one].op.1 == BankOp::Read) == (operations[other].op.1 == BankOp::Read);
    match (&operations[one].outcome, &operations[other].outcome) {
        (Outcome::Info(_), _) | (_, Outcome::Info(_)) => {}
        (_, outcome) if is_same_kind => operations[one].outcome = outcome.clone(),
        (Outcome::Ok(BankRet::Done), _) => operations[one].outcome = Outcome::not_done("lost"),
        _ => {}
    }
}

#[test]
fn small_histories_agree_with_the_oracle() {
    for (is_known, debts_allowed) in [(true, false), (true, true), (false, false), (false, true)] {
        let real = bank(3, 2, debts_allowed);
        // The simulation needs the balances, and the model may not know them.
        let model = Bank { initial: real.initial.clone().filter(|_| is_known), debts_allowed };
        let start = real.init(&Value::Nil);
        let tally = compare_many(&model, &start, (7, 8_000), choose(3, 2), answer(&real), corrupt);
        let refuted = tally.histories - tally.linearizable;
        assert!(tally.linearizable > 2_000 && refuted > 100, "{is_known} {debts_allowed}: {tally:?}");
        assert!(tally.by_shortcut > tally.histories * 8 / 10, "{is_known} {debts_allowed}: {tally:?}");
    }
}

#[test]
fn the_search_agrees_on_longer_histories() {
    let real = bank(4, 5, false);
    let history = |seed| {
        let simulation = Simulation { operations: 120, clients: 3, doubt_permille: 20, seed };
        let mut operations = simulation.run(&real, real.init(&Value::Nil), choose(4, 3), answer(&real));
        corrupt(&mut Seed(seed).rng(), &mut operations[80..90]);
        operations
    };
    let (decided, refuted) = compare_with_search(&real, 40, history);
    assert!(decided >= 30 && (5..=30).contains(&refuted), "{decided} {refuted}");
}

#[test]
fn a_long_history_with_timeouts_needs_no_search() {
    let real = bank(8, 20, false);
    let simulation = Simulation { operations: 2_000, clients: 10, doubt_permille: 50, seed: 3 };
    let operations = simulation.run(&real, real.init(&Value::Nil), choose(8, 5), answer(&real));
    for initial in [real.initial.clone(), None] {
        let verdict =
            check_operations(&Bank { initial, debts_allowed: false }, &operations, &Budget::unlimited());
        assert_eq!((verdict.validity, verdict.figures["keys_searched"].as_u64()), (Validity::Valid, Some(0)));
    }
}
