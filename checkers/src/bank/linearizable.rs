//! A bank as a state machine: each read shows the balances after exactly the transfers before it.
//!
//! This finds what a constant total cannot, such as a stale read, or a transfer that was lost as a whole.

use super::describe;
use crate::linearizability::sums::{self, Additive};
use crate::linearizability::{Case, Insight, Linearizability, Shortcut, Subject, Task, Telling};
use crate::models::bank::{BankOp, BankRet, BankVocabulary};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::history::{History, Malformed};
use elenchus_core::mapping::Mapping;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::{Call, Vocabulary};
use std::collections::BTreeMap;

/// The checker.
pub(super) struct LinearizableBank {
    pub bank: Bank,
    pub subject: Subject,
}

impl Checker for LinearizableBank {
    fn name(&self) -> &str {
        crate::linearizability::NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        // The bank of a trial also has transactions on write-once keys.
        let rules = Vec::from_iter(history.invoked_names().contains(&"txn").then_some("txn=ignore"));
        let history = &*Mapping::parse(&rules).expect("it is a rule").translate_names(history)?;
        let from = |first_account| {
            Linearizability::new(self.bank.clone(), Banks { first_account })
                .of(self.subject)
                .check(history, budget)
        };
        let mut verdict = from(0)?;
        if verdict.validity == Validity::Invalid && may_count_from_one(history) {
            let from_one = from(1)?;
            if from_one.validity != Validity::Invalid {
                verdict = from_one;
                verdict.why += "; the first balance in a list is taken as that of account 1";
            }
        }
        if verdict.validity == Validity::Valid && self.bank.initial.is_none() {
            verdict.why += "; the initial balances follow from the first read (set them with --initial)";
        }
        Ok(verdict)
    }
}

/// Whether the reads are lists, and no transfer names account 0.
fn may_count_from_one(history: &History) -> bool {
    let is_list = |done| history.kind(done) == Kind::Ok && history.uncached_value(done).as_items().is_some();
    let names_zero = |call| {
        let event = history.event(call);
        let op = BankVocabulary.decode_op(event.f, None, event.value);
        matches!(op, Ok(BankOp::Transfer { from: 0, .. } | BankOp::Transfer { to: 0, .. }))
    };
    history.invocations().filter_map(|call| history.partner(call)).any(is_list)
        && !history.invocations().any(names_zero)
}

/// The sequential bank. A transfer needs the money, unless debts are allowed.
#[derive(Clone, Debug)]
pub(super) struct Bank {
    /// `None` if the first read in a linearization determines the balances.
    pub initial: Option<BTreeMap<i64, i64>>,
    pub debts_allowed: bool,
}

/// An amount for each account, in the order of the accounts and without zeros.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Amounts(Vec<(i64, i128)>);

impl Amounts {
    fn of(balances: &BTreeMap<i64, i64>) -> Amounts {
        Amounts(nonzero(balances).collect())
    }

    fn get(&self, account: i64) -> i128 {
        self.0.binary_search_by_key(&account, |(own, _)| *own).map_or(0, |at| self.0[at].1)
    }

    fn add(&mut self, account: i64, amount: i128) {
        match self.0.binary_search_by_key(&account, |(own, _)| *own) {
            Ok(at) if self.0[at].1 == -amount => _ = self.0.remove(at),
            Ok(at) => self.0[at].1 += amount,
            Err(at) if amount != 0 => self.0.insert(at, (account, amount)),
            Err(_) => {}
        }
    }
}

fn nonzero(balances: &BTreeMap<i64, i64>) -> impl Iterator<Item = (i64, i128)> {
    balances
        .iter()
        .filter(|(_, balance)| **balance != 0)
        .map(|(account, balance)| (*account, i128::from(*balance)))
}

/// The state of a bank.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Ledger {
    /// Until the balances are known, how much each has changed.
    balances: Amounts,
    /// Until then, the least that each account must have had at the start.
    needed: Option<Amounts>,
}

impl Bank {
    fn after_transfer(&self, ledger: &Ledger, (from, to): (i64, i64), amount: i128) -> Option<Ledger> {
        let mut next = ledger.clone();
        next.balances.add(from, -amount);
        let payer = if amount < 0 { to } else { from };
        let left = if amount < 0 { ledger.balances.get(to) + amount } else { next.balances.get(from) };
        next.balances.add(to, amount);
        match &mut next.needed {
            _ if self.debts_allowed || left >= 0 => {}
            Some(needed) => needed.add(payer, (-left - needed.get(payer)).max(0)),
            None => return None,
        }
        Some(next)
    }

    fn after_read(ledger: &Ledger, balances: &BTreeMap<i64, i64>) -> Option<Ledger> {
        let Some(needed) = &ledger.needed else {
            return nonzero(balances).eq(ledger.balances.0.iter().copied()).then(|| ledger.clone());
        };
        let read = Amounts::of(balances);
        let had_enough =
            |(account, least): &(i64, i128)| read.get(*account) - ledger.balances.get(*account) >= *least;
        needed.0.iter().all(had_enough).then_some(Ledger { balances: read, needed: None })
    }
}

/// An operation, and the key of its bank.
type KeyedOp = (Value, BankOp);

impl Model for Bank {
    type Op = KeyedOp;
    type Ret = BankRet;
    type Key = Value;
    type State = Ledger;

    fn init(&self, _key: &Value) -> Ledger {
        match &self.initial {
            Some(balances) => Ledger { balances: Amounts::of(balances), needed: None },
            None => Ledger { balances: Amounts::default(), needed: Some(Amounts::default()) },
        }
    }

    fn step(
        &self,
        ledger: &Ledger,
        (_, op): &KeyedOp,
        outcome: &Outcome<BankRet>,
    ) -> impl IntoIterator<Item = Ledger> {
        match (op, outcome) {
            (BankOp::Transfer { from, amount, .. }, Outcome::Fail(Failure::Refused(_))) => {
                let had_the_money =
                    ledger.needed.is_none() && ledger.balances.get(*from) >= i128::from(*amount);
                (self.debts_allowed || !had_the_money).then(|| ledger.clone())
            }
            (BankOp::Transfer { from, to, amount }, Outcome::Ok(_) | Outcome::Info(_)) => {
                self.after_transfer(ledger, (*from, *to), i128::from(*amount))
            }
            (BankOp::Read, Outcome::Ok(BankRet::Balances(balances))) => Bank::after_read(ledger, balances),
            _ => Some(ledger.clone()),
        }
    }

    fn key(&self, (key, _): &KeyedOp) -> Value {
        key.clone()
    }

    fn describe(&self, (_, op): &KeyedOp, outcome: &Outcome<BankRet>) -> String {
        describe(op, outcome)
    }

    fn inert(&self, (_, op): &KeyedOp, outcome: &Outcome<BankRet>) -> bool {
        match (op, outcome) {
            (_, Outcome::Fail(_)) | (BankOp::Read, Outcome::Info(_)) => true,
            (BankOp::Read, _) => self.initial.is_some(),
            (BankOp::Transfer { .. }, _) => false,
        }
    }

    fn weight(&self, ledger: &Ledger) -> usize {
        let accounts = ledger.balances.0.len() + ledger.needed.as_ref().map_or(0, |needed| needed.0.len());
        size_of::<Ledger>() + accounts * size_of::<(i64, i128)>()
    }
}

/// A number of 32 bits that looks random, so that different balances seldom have the same weighted sum.
fn weight_of(account: i64) -> i128 {
    let mixed = (account as u64).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    i128::from((mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 32)
}

impl Additive for Bank {
    fn sum(&self, ledger: &Ledger) -> Option<i128> {
        let weighted = ledger.balances.0.iter().map(|(account, balance)| weight_of(*account) * balance);
        ledger.needed.is_none().then(|| weighted.sum())
    }

    fn amount(&self, (_, op): &KeyedOp, outcome: &Outcome<BankRet>) -> i128 {
        match (op, outcome) {
            (BankOp::Read, _) | (_, Outcome::Fail(_)) => 0,
            (BankOp::Transfer { from, to, amount }, _) => {
                (weight_of(*to) - weight_of(*from)) * i128::from(*amount)
            }
        }
    }

    fn required(&self, _op: &KeyedOp, outcome: &Outcome<BankRet>) -> Option<i128> {
        let Outcome::Ok(BankRet::Balances(balances)) = outcome else { return None };
        Some(nonzero(balances).map(|(account, balance)| weight_of(account) * balance).sum())
    }
}

impl Insight for Bank {
    fn shortcut(&self, tasks: &[Task<'_, Bank>]) -> Option<Shortcut> {
        sums::decide(self, tasks)
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn tell(&self, case: &Case<'_, Bank>) -> Telling {
        stale_read(self, case).unwrap_or_else(|| case.plainly(self))
    }
}

/// The explanation if the guilty read repeats an earlier one, although a transfer lies between them.
fn stale_read(bank: &Bank, case: &Case<'_, Bank>) -> Option<Telling> {
    let read = case.guilty;
    let balances = bank.required(&read.op, &read.outcome)?;
    let latest = |is_meant: &dyn Fn(&Operation<KeyedOp, BankRet>) -> bool| {
        case.operations.iter().copied().rfind(|other| other.precedes(read) && is_meant(other))
    };
    let transfer = latest(&|other| other.outcome.is_ok() && bank.amount(&other.op, &other.outcome) != 0)?;
    let earlier = latest(&|other| {
        other.precedes(transfer) && bank.required(&other.op, &other.outcome) == Some(balances)
    })?;
    let sentence = format!(
        "process {} read the same balances{} as process {} had read before `{}`, which was acknowledged in between",
        read.process,
        case.of_key(),
        earlier.process,
        bank.describe(&transfer.op, &transfer.outcome),
    );
    Some(Telling { class: "stale-read", sentence, named: vec![read.call, earlier.call, transfer.call] })
}

/// The vocabulary of banks with their keys.
struct Banks {
    /// The account of the first balance in a list.
    first_account: i64,
}

impl Vocabulary for Banks {
    type Op = KeyedOp;
    type Ret = BankRet;

    fn encode_op(&self, (key, op): &KeyedOp) -> Call {
        Call { key: (!key.is_nil()).then(|| key.clone()), ..BankVocabulary.encode_op(op) }
    }

    fn encode_ret(&self, (_, op): &KeyedOp, ret: &BankRet) -> Value {
        BankVocabulary.encode_ret(op, ret)
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<KeyedOp, String> {
        Ok((key.cloned().unwrap_or(Value::Nil), BankVocabulary.decode_op(f, key, value)?))
    }

    fn decode_ret(&self, (_, op): &KeyedOp, value: &Value) -> Result<BankRet, String> {
        Ok(match (BankVocabulary.decode_ret(op, value)?, value.as_items()) {
            (BankRet::Balances(balances), Some([Value::Int(_) | Value::Nil, ..])) => BankRet::Balances(
                balances.into_iter().map(|(at, balance)| (at + self.first_account, balance)).collect(),
            ),
            (ret, _) => ret,
        })
    }
}

#[cfg(test)]
mod tests;
