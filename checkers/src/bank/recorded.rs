//! Checks a recorded bank, whose accounts and total may have to be taken from one of its reads.
//!
//! As in Jepsen, an account that a read lacks has no money: some systems delete an account when it becomes empty.

use super::linearizable::{Bank, LinearizableBank};
use super::{BankOperation, Expected, NAME, NEGATIVE_BALANCE, Report, WRONG_TOTAL};
use super::{coverage, exhibit, may_transfer, reads, total};
use crate::exhibits::count;
use crate::linearizability::Subject;
use crate::models::bank::{BankOp, BankVocabulary, calls, decode_balances, decode_list};
use crate::vacuity::Coverage;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Verdict};
use std::collections::BTreeMap;

type Balances = BTreeMap<i64, i64>;

/// The checker of a recorded bank. Operations with different keys belong to different banks.
#[derive(Clone, Debug)]
pub struct RecordedBank {
    accounts: Option<Balances>,
    total: Option<i128>,
    debts_allowed: bool,
}

impl RecordedBank {
    /// A checker for banks with this initial state: a map of balances, or only their total. What it leaves open
    /// is taken from a read.
    pub fn new(initial: Option<&Value>) -> Result<RecordedBank, String> {
        let of_accounts = |balances: Balances| (Some(total(&balances)), Some(balances));
        let (total, accounts) = match initial {
            None => (None, None),
            Some(Value::Int(total)) => (Some(i128::from(*total)), None),
            Some(Value::Map(pairs)) => of_accounts(decode_balances(pairs)?),
            Some(Value::Vector(items) | Value::List(items)) => of_accounts(decode_list(items)?),
            Some(other) => {
                return Err(format!(
                    "expected a map of account balances, such as {{0 10 1 10}}, or their total, found {other}"
                ));
            }
        };
        Ok(RecordedBank { accounts, total, debts_allowed: false })
    }

    /// Allows negative balances, like Jepsen's `:negative-balances?`.
    pub fn allow_debts(self) -> RecordedBank {
        RecordedBank { debts_allowed: true, ..self }
    }

    /// The checker of the same banks as state machines.
    pub fn linearizable(&self, subject: Subject) -> Box<dyn Checker> {
        let bank = Bank { initial: self.accounts.clone(), debts_allowed: self.debts_allowed };
        Box::new(LinearizableBank { bank, subject })
    }

    /// Checks the reads of one bank. Returns its total, unless it has transfers and no read could be
    /// compared with anything.
    fn examine(
        &self,
        key: Option<&Value>,
        operations: &[BankOperation],
        report: &mut Report,
        budget: &Budget,
    ) -> Option<i128> {
        let (first, _) = reads(operations).next()?;
        let (reference, balances) = reference_read(operations)?;
        let named =
            operations.iter().filter(|operation| may_transfer(operation)).flat_map(|transfer| match transfer
                .op
            {
                BankOp::Transfer { from, to, .. } => vec![from, to],
                BankOp::Read => Vec::new(),
            });
        let initial = self.accounts.as_ref().unwrap_or(balances);
        let empty = initial.iter().filter(|(_, balance)| **balance == 0).map(|(account, _)| *account);
        let expected = Expected {
            accounts: initial.keys().copied().collect(),
            // Only a transfer can empty an account, or fill a new one.
            optional: named.chain(empty).collect(),
            may_list_empty: true,
            total: self.total.unwrap_or_else(|| total(balances)),
        };
        let known = report.anomalies.len();
        report.examine(operations, &expected, self.debts_allowed, budget);
        for anomaly in &mut report.anomalies[known..] {
            anomaly.key = key.map(ToString::to_string);
            anomaly.sentence.extend(key.map(|key| format!(" in bank {key}")));
            match anomaly.class.as_str() {
                NEGATIVE_BALANCE => {
                    anomaly.sentence += "; if overdrafts are allowed, use --negative-balances"
                }
                WRONG_TOTAL if self.total.is_none() => cite(anomaly, "total", reference, first),
                WRONG_TOTAL => {}
                _ if self.accounts.is_none() => cite(anomaly, "list of accounts", reference, first),
                _ => {}
            }
        }
        let is_compared = self.total.is_some() || reads(operations).nth(1).is_some();
        (is_compared || !operations.iter().any(may_transfer)).then_some(expected.total)
    }
}

impl Checker for RecordedBank {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let mut banks: BTreeMap<Option<&Value>, Vec<BankOperation>> = BTreeMap::new();
        for call in calls(history) {
            let key = history.event(call).key.filter(|key| !key.is_nil());
            banks.entry(key).or_default().push(history.operation(&BankVocabulary, call)?);
        }
        let (mut report, mut covered, mut totals) = (Report::default(), Coverage::default(), Vec::new());
        for (key, operations) in &banks {
            totals.extend(self.examine(*key, operations, &mut report, budget));
            covered.merge(&coverage(operations));
        }
        let reads =
            format!("{} {}", count(report.reads, "read"), if report.reads == 1 { "shows" } else { "show" });
        let pass = match totals[..] {
            [] if report.reads == 0 => Err("no read succeeded, so nothing was checked".to_owned()),
            [] => {
                Err("a single read cannot show that the total is constant; pass the total with --initial"
                    .into())
            }
            [total] if banks.len() == 1 => Ok(format!("{reads} a total of {total}")),
            _ => Ok(format!("{reads} a constant total in {} of {} banks", totals.len(), banks.len())),
        };
        let has_transfers = banks.values().flatten().any(|o| may_transfer(o) && o.outcome.is_ok());
        let caveat = if has_transfers { covered.vacuous() } else { Some("no transfer succeeded".to_owned()) };
        let pass = pass.map(|why| caveat.iter().fold(why, |why, caveat| format!("{why}, but {caveat}")));
        Ok(covered.add_figures(report.verdict(pass)))
    }
}

/// The read with which the others are compared. That is the first one, unless it may have seen part of a
/// transfer and stands alone against reads that agree with each other. The choice decides which read is blamed,
/// never whether the history is valid.
fn reference_read(operations: &[BankOperation]) -> Option<(&BankOperation, &Balances)> {
    let first = reads(operations).next()?;
    if operations.iter().filter(|o| may_transfer(o)).all(|transfer| first.0.precedes(transfer)) {
        return Some(first);
    }
    let mut votes: BTreeMap<_, usize> = BTreeMap::new();
    for (_, balances) in reads(operations) {
        *votes.entry(total(balances)).or_default() += 1;
    }
    let most = votes.values().copied().max()?;
    match votes[&total(first.1)] {
        1 => reads(operations).find(|(_, balances)| votes[&total(balances)] == most),
        _ => Some(first),
    }
}

/// Adds the read from which an expectation was taken to an anomaly.
fn cite(anomaly: &mut Anomaly, what: &str, reference: &BankOperation, first: &BankOperation) {
    let process = reference.process;
    let source = match reference.call == first.call {
        true => format!("the first read, by process {process}"),
        false => format!("a read by process {process}, because the first read agrees with no other"),
    };
    anomaly.sentence += &format!("; the expected {what} comes from {source} (set it with --initial)");
    anomaly.operations.extend([exhibit(reference), exhibit(first)]);
    // The sort is stable, so that the marked read stays.
    anomaly.operations.order_by_key(|exhibit| exhibit.call);
    anomaly.operations.dedup_by_key(|exhibit| exhibit.call);
}
