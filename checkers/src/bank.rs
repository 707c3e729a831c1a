//! Checks that transfers between accounts keep the total.
//!
//! Every read of all accounts must show exactly the existing accounts, a constant total, and no negative
//! balance unless they are allowed. This is Jepsen's bank test: a read that violates it saw a partial
//! transfer, or the effect of a lost or repeated one. Whether all reads can be put in one order is checked
//! only on request, and only for a recorded history.

mod linearizable;
mod recorded;

pub use recorded::RecordedBank;

use crate::exhibits::{self, count};
use crate::models::bank::{BankOp, BankRet};
use crate::vacuity::Coverage;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The checker.
#[derive(Clone, Debug)]
pub struct BankChecker {
    initial: BTreeMap<i64, i64>,
    debts_allowed: bool,
}

type BankOperation = Operation<BankOp, BankRet>;

/// The name of the checker.
pub const NAME: &str = "bank";
const WRONG_TOTAL: &str = "wrong-total";
const NEGATIVE_BALANCE: &str = "negative-balance";
/// The number of wrong reads that are described; all reads are checked and counted.
const ANOMALIES_MAX: usize = 8;
/// The number of transfers that are shown beside a wrong read.
const CONTEXT_MAX: usize = 8;

impl BankChecker {
    /// A checker for a bank whose accounts held `initial` before the first operation.
    pub fn new(initial: BTreeMap<i64, i64>) -> BankChecker {
        BankChecker { initial, debts_allowed: false }
    }

    /// Allows negative balances.
    pub fn allow_debts(mut self) -> BankChecker {
        self.debts_allowed = true;
        self
    }

    fn judge(&self, operations: &[BankOperation], budget: &Budget) -> Verdict {
        let mut report = Report::default();
        let accounts = self.initial.keys().copied().collect();
        let expected = Expected {
            accounts,
            optional: BTreeSet::new(),
            may_list_empty: false,
            total: total(&self.initial),
        };
        report.examine(operations, &expected, self.debts_allowed, budget);
        let coverage = coverage(operations);
        let pass = match vacuous(operations, &coverage) {
            Some(why) => Err(why),
            None => Ok(format!("{} show a total of {}", count(report.reads, "read"), expected.total)),
        };
        coverage.add_figures(report.verdict(pass))
    }
}

impl Checker for BankChecker {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        Ok(self.judge(&crate::models::bank::operations(history)?, budget))
    }
}

/// What every read must show.
struct Expected {
    accounts: BTreeSet<i64>,
    /// The accounts that a read may omit when they are empty, and that need not exist at first.
    optional: BTreeSet<i64>,
    /// Whether a read may have further accounts without money.
    may_list_empty: bool,
    total: i128,
}

impl Expected {
    /// The most severe violation in the balances read, if there is one: its class and a description.
    fn violation(
        &self,
        balances: &BTreeMap<i64, i64>,
        debts_allowed: bool,
    ) -> Option<(&'static str, String)> {
        let mut existing = balances.iter().filter(|(_, balance)| !self.may_list_empty || **balance != 0);
        let is_known = |account| self.accounts.contains(account) || self.optional.contains(account);
        if let Some((account, _)) = existing.find(|(account, _)| !is_known(account)) {
            return Some(("unexpected-account", format!("read unknown account {account}")));
        }
        if let Some(account) =
            self.accounts.difference(&self.optional).find(|account| !balances.contains_key(account))
        {
            return Some(("missing-account", format!("did not find account {account}")));
        }
        let (total, expected) = (total(balances), self.total);
        if total != expected {
            return Some((WRONG_TOTAL, format!("read a total balance of {total}, expected {expected}")));
        }
        let debt = balances.iter().find(|(_, balance)| **balance < 0);
        debt.filter(|_| !debts_allowed).map(|(account, balance)| {
            (NEGATIVE_BALANCE, format!("read a balance of {balance} in account {account}"))
        })
    }
}

/// The results of the reads of one or more banks.
#[derive(Default)]
struct Report {
    anomalies: Vec<Anomaly>,
    reads: usize,
    examined: usize,
    wrong: usize,
}

impl Report {
    fn examine(
        &mut self,
        operations: &[BankOperation],
        expected: &Expected,
        debts_allowed: bool,
        budget: &Budget,
    ) {
        for (read, balances) in reads(operations) {
            self.reads += 1;
            if budget.is_over() {
                continue;
            }
            self.examined += 1;
            let Some((class, what)) = expected.violation(balances, debts_allowed) else { continue };
            self.wrong += 1;
            // A campaign may accept the class of the first ones.
            if self.anomalies.len() < ANOMALIES_MAX || self.anomalies.iter().all(|shown| shown.class != class)
            {
                self.anomalies.push(anomaly(operations, read, class, &what));
            }
        }
    }

    /// `pass` applies if no read is wrong: why the history is valid, or why it shows too little.
    fn verdict(self, pass: Result<String, String>) -> Verdict {
        let Report { anomalies, reads, examined, wrong } = self;
        let (validity, why) = match (anomalies.first(), pass) {
            (Some(first), _) if wrong == 1 => (Validity::Invalid, first.sentence.clone()),
            (Some(first), _) => (
                Validity::Invalid,
                format!("{}; {wrong} of {} are wrong", first.sentence, count(reads, "read")),
            ),
            (None, Err(why)) => (Validity::Unknown, why),
            (None, Ok(_)) if examined < reads => (
                Validity::Unknown,
                format!("only {examined} of {reads} reads were checked: the time limit was reached"),
            ),
            (None, Ok(why)) => (Validity::Valid, why),
        };
        let class = anomalies.first().map(|first| first.class.clone());
        let verdict = Verdict { class, anomalies, ..Verdict::new(NAME, validity, why) };
        verdict.with_figure("reads", reads).with_figure("reads_wrong", wrong)
    }
}

/// The successful reads, with their balances.
fn reads(operations: &[BankOperation]) -> impl Iterator<Item = (&BankOperation, &BTreeMap<i64, i64>)> {
    operations.iter().filter_map(|operation| match &operation.outcome {
        Outcome::Ok(BankRet::Balances(balances)) => Some((operation, balances)),
        _ => None,
    })
}

/// Whether an operation is a transfer that may have taken effect.
fn may_transfer(operation: &BankOperation) -> bool {
    operation.op != BankOp::Read && !matches!(operation.outcome, Outcome::Fail(_))
}

/// The sum, in a type that cannot overflow.
fn total(balances: &BTreeMap<i64, i64>) -> i128 {
    balances.values().map(|balance| i128::from(*balance)).sum()
}

fn coverage(operations: &[BankOperation]) -> Coverage {
    let mut coverage = Coverage::default();
    let reads = operations.iter().filter(|o| o.outcome.is_ok() && o.op == BankOp::Read);
    let last = reads.map(|o| o.call).max();
    for operation in operations {
        coverage.count(&operation.outcome);
        if operation.outcome.is_ok() && operation.op != BankOp::Read {
            coverage.mutation(last.is_some_and(|call| operation.done < call));
        }
    }
    coverage
}

fn vacuous(operations: &[BankOperation], coverage: &Coverage) -> Option<String> {
    let some = |read: bool| operations.iter().any(|o| o.outcome.is_ok() && (o.op == BankOp::Read) == read);
    match (some(true), some(false)) {
        (false, _) => Some("no read succeeded, so nothing was checked".to_owned()),
        (true, false) => Some("no transfer succeeded, so nothing was checked".to_owned()),
        (true, true) => coverage.vacuous(),
    }
}

fn anomaly(operations: &[BankOperation], guilty: &BankOperation, class: &str, what: &str) -> Anomaly {
    let transfers: Vec<_> = operations.iter().filter(|o| may_transfer(o)).collect();
    let mut shown = exhibit(guilty);
    shown.guilty = true;
    Anomaly {
        class: class.to_owned(),
        key: None,
        sentence: format!("process {} {what}", guilty.process),
        operations: vec![shown],
        context: exhibits::nearest(&transfers, guilty, CONTEXT_MAX).into_iter().map(exhibit).collect(),
    }
}

fn exhibit(operation: &BankOperation) -> Exhibit {
    Exhibit::of(operation, describe(&operation.op, &operation.outcome))
}

fn describe(op: &BankOp, outcome: &Outcome<BankRet>) -> String {
    let what = match (op, outcome) {
        (BankOp::Read, Outcome::Ok(BankRet::Balances(balances))) => {
            let balances: Vec<_> = balances.iter().map(|(account, n)| format!("{account}: {n}")).collect();
            format!("read {{{}}}", balances.join(", "))
        }
        (BankOp::Read, _) => "read".to_owned(),
        (BankOp::Transfer { from, to, amount }, _) => format!("transfer {amount} from {from} to {to}"),
    };
    match outcome {
        Outcome::Ok(_) => what,
        Outcome::Fail(Failure::Refused(_)) => format!("{what} refused"),
        Outcome::Fail(Failure::NotDone(_)) => format!("{what} failed"),
        Outcome::Info(_) => format!("{what} (indeterminate)"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::process::Process;
    use elenchus_core::time::Time;

    /// Operations one after the other.
    fn bank(outcomes: &[(BankOp, Outcome<BankRet>)]) -> Vec<BankOperation> {
        let operation = |(i, (op, outcome)): (usize, &(BankOp, Outcome<BankRet>))| {
            let call = 2 * i as u32;
            let done = if outcome.is_info() { BankOperation::OPEN } else { call + 1 };
            let (op, outcome) = (op.clone(), outcome.clone());
            Operation { process: Process(i as u32), op, outcome, call, done, called: Time::ZERO, ended: None }
        };
        outcomes.iter().enumerate().map(operation).collect()
    }

    fn read(balances: &[(i64, i64)]) -> (BankOp, Outcome<BankRet>) {
        (BankOp::Read, Outcome::Ok(BankRet::Balances(balances.iter().copied().collect())))
    }

    fn transfer(outcome: Outcome<BankRet>) -> (BankOp, Outcome<BankRet>) {
        (BankOp::Transfer { from: 1, to: 2, amount: 5 }, outcome)
    }

    fn check(operations: &[(BankOp, Outcome<BankRet>)]) -> Verdict {
        let checker = BankChecker::new([(1, 10), (2, 10)].into());
        checker.judge(&bank(operations), &Budget::unlimited())
    }

    #[test]
    fn reads_that_keep_the_total_are_valid() {
        let verdict = check(&[transfer(Outcome::Ok(BankRet::Done)), read(&[(1, 5), (2, 15)])]);
        assert_eq!((verdict.validity, &verdict.figures["reads"]), (Validity::Valid, &1.into()));
    }

    #[test]
    fn a_late_violation_of_another_class_is_shown() {
        let mut reads = vec![read(&[(1, 5), (2, 10)]); 2 * ANOMALIES_MAX];
        reads.push(read(&[(1, 20)]));
        let anomalies = check(&reads).anomalies;
        assert_eq!(
            (anomalies.len(), &*anomalies[ANOMALIES_MAX].class),
            (ANOMALIES_MAX + 1, "missing-account")
        );
    }

    #[test]
    fn each_kind_of_violation_has_its_class() {
        let wrong: [(&[(i64, i64)], &str); 4] = [
            (&[(1, 5), (2, 10)], "wrong-total"),
            (&[(1, 20)], "missing-account"),
            (&[(1, 10), (2, 10), (3, 0)], "unexpected-account"),
            (&[(1, -5), (2, 25)], "negative-balance"),
        ];
        for (balances, class) in wrong {
            let verdict = check(&[transfer(Outcome::Ok(BankRet::Done)), read(balances)]);
            assert_eq!((verdict.validity, verdict.class.as_deref()), (Validity::Invalid, Some(class)));
            let anomaly = &verdict.anomalies[0];
            assert!(anomaly.operations[0].guilty && anomaly.context.len() == 1, "{anomaly:?}");
        }
    }

    #[test]
    fn debts_can_be_allowed() {
        let checker = BankChecker::new([(1, 10), (2, 10)].into()).allow_debts();
        let history = bank(&[transfer(Outcome::Ok(BankRet::Done)), read(&[(1, -5), (2, 25)])]);
        assert_eq!(checker.judge(&history, &Budget::unlimited()).validity, Validity::Valid);
    }

    #[test]
    fn a_violation_wins_over_a_lack_of_transfers() {
        assert_eq!(check(&[read(&[(1, 5), (2, 10)])]).validity, Validity::Invalid);
    }

    #[test]
    fn a_history_that_examines_too_little_is_unknown() {
        let good = read(&[(1, 10), (2, 10)]);
        let done = || transfer(Outcome::Ok(BankRet::Done));
        let histories = [
            vec![],
            vec![done()],
            vec![good.clone()],
            vec![transfer(Outcome::info("timeout")), good.clone()],
            vec![good, done(), done()],
        ];
        for history in histories {
            assert_eq!(check(&history).validity, Validity::Unknown, "{history:?}");
        }
    }

    #[test]
    fn totals_do_not_overflow() {
        let checker = BankChecker::new([(1, i64::MAX), (2, i64::MAX)].into());
        let history = bank(&[transfer(Outcome::Ok(BankRet::Done)), read(&[(1, i64::MAX), (2, i64::MAX)])]);
        assert_eq!(checker.judge(&history, &Budget::unlimited()).validity, Validity::Valid);
    }
}
