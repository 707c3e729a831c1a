//! Bank accounts: money is transferred between them, and all balances are read at once.
//!
//! This module has only the vocabulary. By default, [`crate::bank`] checks that the total stays the same, which
//! does not depend on the order of the transfers.

use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};
use std::collections::BTreeMap;

/// An operation on a bank.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BankOp {
    /// Moves money from one account to another atomically.
    Transfer {
        /// The account that pays.
        from: i64,
        /// The account that receives.
        to: i64,
        /// The amount.
        amount: i64,
    },
    /// Returns the balances of all accounts at one moment.
    Read,
}

/// The answer of a bank.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BankRet {
    /// The transfer took effect.
    Done,
    /// The balance of each account.
    Balances(BTreeMap<i64, i64>),
}

/// The recorded form of bank operations: `transfer` with `{from, to, amount}`; `read` with value nil, then a
/// map from account to balance, or a list of balances or of such pairs. Field names are written as strings, which JSON can represent directly, and
/// read as strings or keywords.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BankVocabulary;

impl Vocabulary for BankVocabulary {
    type Op = BankOp;
    type Ret = BankRet;

    fn encode_op(&self, op: &BankOp) -> Call {
        match op {
            BankOp::Transfer { from, to, amount } => {
                let pair = |name: &str, n: &i64| (Value::str(name), Value::Int(*n));
                let pairs = [pair("from", from), pair("to", to), pair("amount", amount)];
                Call { f: "transfer", key: None, value: Value::Map(pairs.into()) }
            }
            BankOp::Read => Call { f: "read", key: None, value: Value::Nil },
        }
    }

    fn encode_ret(&self, op: &BankOp, ret: &BankRet) -> Value {
        match ret {
            BankRet::Done => self.encode_op(op).value,
            BankRet::Balances(balances) => Value::Map(
                balances
                    .iter()
                    .map(|(account, n)| (Value::str(&account.to_string()), Value::Int(*n)))
                    .collect(),
            ),
        }
    }

    fn decode_op(&self, f: &str, _key: Option<&Value>, value: &Value) -> Result<BankOp, String> {
        match f {
            "transfer" => {
                let of = |name| {
                    field(value, name)
                        .ok_or_else(|| format!("a transfer needs {name} as an integer: {value}"))
                };
                Ok(BankOp::Transfer { from: of("from")?, to: of("to")?, amount: of("amount")? })
            }
            "read" => Ok(BankOp::Read),
            _ => Err(format!("unsupported function {f:?} for a bank: expected transfer or read")),
        }
    }

    fn decode_ret(&self, op: &BankOp, value: &Value) -> Result<BankRet, String> {
        match (op, value) {
            (BankOp::Transfer { .. }, _) => Ok(BankRet::Done),
            (BankOp::Read, Value::Map(pairs)) => decode_balances(pairs).map(BankRet::Balances),
            (BankOp::Read, Value::Vector(items) | Value::List(items)) => {
                decode_list(items).map(BankRet::Balances)
            }
            (BankOp::Read, _) => {
                Err(format!("a bank read must return a map or a list of balances, not {value}"))
            }
        }
    }
}

/// The invocations in a bank's history. That of a trial also has transactions on write-once keys, which
/// are no accounts.
pub(crate) fn calls(history: &History) -> impl Iterator<Item = Index> {
    history.invocations().filter(|call| !is_write_once(history, *call))
}

fn is_write_once(history: &History, call: Index) -> bool {
    history.names()[usize::from(history.name_id(call))].as_ref() == "txn"
        && matches!(history.value(call).as_items(), Some([_]))
}

/// The transfers and reads in a bank's history.
pub fn operations(history: &History) -> Result<Vec<Operation<BankOp, BankRet>>, Malformed> {
    calls(history).map(|call| history.operation(&BankVocabulary, call)).collect()
}

fn field(map: &Value, name: &str) -> Option<i64> {
    let Value::Map(pairs) = map else { return None };
    pairs.iter().find(|(key, _)| key.as_text() == Some(name)).and_then(|(_, value)| value.as_int())
}

/// An account with balance nil is absent: Jepsen records accounts that a read did not find this way.
pub(crate) fn decode_balances(pairs: &[(Value, Value)]) -> Result<BTreeMap<i64, i64>, String> {
    let mut balances = BTreeMap::new();
    for (account, balance) in pairs {
        let number = account.as_int().or_else(|| account.as_text()?.parse().ok());
        let number = number.ok_or_else(|| format!("an account must be a number, not {account}"))?;
        let is_duplicate = match balance {
            Value::Nil => false,
            Value::Int(n) => balances.insert(number, *n).is_some(),
            _ => return Err(format!("the balance of account {number} is not an integer: {balance}")),
        };
        if is_duplicate {
            return Err(format!("a read contains account {number} twice"));
        }
    }
    Ok(balances)
}

/// A list of balances whose positions are their accounts, or of rows with an account and its balance.
pub(crate) fn decode_list(items: &[Value]) -> Result<BTreeMap<i64, i64>, String> {
    let pair = |(position, item): (i64, &Value)| match item {
        Value::Vector(row) | Value::List(row) if row.len() == 2 => (row[0].clone(), row[1].clone()),
        _ => match (field(item, "id").or_else(|| field(item, "account")), field(item, "balance")) {
            (Some(account), Some(balance)) => (Value::Int(account), Value::Int(balance)),
            _ => (Value::Int(position), item.clone()),
        },
    };
    decode_balances(&(0..).zip(items).map(pair).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vocabulary_decodes_what_it_encodes() {
        let v = BankVocabulary;
        let transfer = BankOp::Transfer { from: 1, to: 2, amount: 5 };
        let balances = BankRet::Balances([(1, -3), (2, 13)].into());
        for (op, ret) in [(transfer, BankRet::Done), (BankOp::Read, balances)] {
            let call = v.encode_op(&op);
            assert_eq!(v.decode_op(call.f, call.key.as_ref(), &call.value).as_ref(), Ok(&op));
            assert_eq!(v.decode_ret(&op, &v.encode_ret(&op, &ret)), Ok(ret));
        }
    }

    #[test]
    fn keywords_and_numbers_of_jepsen_are_decoded() {
        let keyword = |name: &str, n| (Value::keyword(name), Value::Int(n));
        let map = Value::Map([keyword("amount", 5), keyword("from", 0), keyword("to", 1)].into());
        let transfer = BankOp::Transfer { from: 0, to: 1, amount: 5 };
        assert_eq!(BankVocabulary.decode_op("transfer", None, &map), Ok(transfer));
        let read = Value::Map([(Value::Int(0), Value::Int(7)), (Value::Int(1), Value::Nil)].into());
        let ret = BankRet::Balances([(0, 7)].into());
        assert_eq!(BankVocabulary.decode_ret(&BankOp::Read, &read), Ok(ret));
    }

    #[test]
    fn wrong_values_are_errors_that_name_the_expected_ones() {
        let v = BankVocabulary;
        assert!(v.decode_op("transfer", None, &Value::Int(1)).is_err_and(|e| e.contains("needs from")));
        assert!(v.decode_ret(&BankOp::Read, &Value::Int(1)).is_err_and(|e| e.contains("map")));
        let text = Value::Map([(Value::str("a"), Value::Int(1))].into());
        assert!(v.decode_ret(&BankOp::Read, &text).is_err_and(|e| e.contains("account")));
    }
}
