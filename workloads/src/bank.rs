//! A bank: transactions move money between accounts, and the sum must never change.
//!
//! A transfer reads both accounts and then sets both, in one transaction if the client can make the requests depend
//! on earlier answers. Otherwise it sets them if neither has changed: a conflict is a refusal and changes nothing. A
//! read returns all accounts in one transaction.

mod write_once;

use crate::final_reads::FinalReads;
use crate::properties::{Data, Properties, Races};
use crate::store::integer;
use crate::traffic::{Draw, Mix, Profile, Traffic};
use crate::transactions::KEY_COUNT;
use crate::value_size::{VALUE_SIZE, WithValueSize};
use crate::{Guarantees, WorkloadKind};
use elenchus_checkers::bank::BankChecker;
use elenchus_checkers::models::bank::{BankOp, BankRet, BankVocabulary};
use elenchus_checkers::transactions::{self, Level};
use elenchus_core::LocalFuture;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client, Interactive, Request, Response};
use elenchus_core::generator::Generator;
use elenchus_core::history::{History, Malformed};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::sorting::CollectMap;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use write_once::DurableBank;

pub(crate) static KIND: WorkloadKind<WithValueSize<DurableBank>> = WorkloadKind::new(
    "bank",
    "transfer money between accounts in transactions; the total must never change",
    |setup| {
        // A transfer needs two accounts.
        let bank = Bank { accounts: setup.get(&KEY_COUNT).max(2).into(), ..Bank::new(setup.prefix) };
        let bank = bank.with_level(setup.consistency.and_then(transactions::named));
        WithValueSize::new(DurableBank::new(bank, setup), setup)
    },
)
.options(&[&KEY_COUNT, &VALUE_SIZE])
.keys(ACCOUNTS)
.checks(Guarantees::Levels(|level| if Bank::holds_at(level) { Ok(()) } else { Err(TOO_WEAK) }))
.properties(Properties {
    needs_current_reads: true,
    ..Properties::of_transactions(Data::Accounts, Races::OnKeys)
});

const TOO_WEAK: &str = "that level allows lost updates or read skew, so the total may change in a correct system. \
    Use `--workload append`, or snapshot-isolation or a stronger level";

/// The default number of accounts.
const ACCOUNTS: u32 = 8;
/// The initial balance of each account.
const BALANCE: i64 = 100;
/// The largest amount of a transfer.
const AMOUNT_MAX: u64 = 5;

/// The workload.
pub struct Bank {
    prefix: String,
    level: Option<&'static Level>,
    accounts: i64,
}

impl Bank {
    /// A bank whose keys begin with this prefix.
    pub fn new(prefix: &str) -> Bank {
        Bank { prefix: prefix.into(), level: None, accounts: ACCOUNTS.into() }
    }

    /// Names the isolation level that the user asked about, so that the verdict can say what it shows about it.
    pub(crate) fn with_level(self, level: Option<&'static Level>) -> Bank {
        Bank { level, ..self }
    }

    /// Whether this level guarantees that every read shows the same total. That takes both: no lost update, which
    /// changes the total, and no read skew, which shows half of a transfer.
    pub(crate) fn holds_at(level: &Level) -> bool {
        transactions::named("consistent-view").is_some_and(|weakest| level.implies(weakest))
    }

    fn profile(&self) -> Profile {
        Profile::transactions(self.accounts as u32, None)
    }

    fn key(&self, account: i64) -> String {
        format!("{}/account{account}", self.prefix)
    }

    fn get(&self, account: i64) -> Request {
        Request::Get { key: self.key(account) }
    }

    async fn transfer(&self, client: &mut dyn Client, from: i64, to: i64, amount: i64) -> Outcome<BankRet> {
        let both = Request::Txn(vec![self.get(from), self.get(to)]);
        let balances = match client.call(&both).await {
            Outcome::Ok(response) => response,
            // Only a read was sent so far, so no money was moved.
            Outcome::Info(cause) | Outcome::Fail(Failure::NotDone(cause)) => {
                return Outcome::not_done(format!("the accounts could not be read: {cause}"));
            }
            Outcome::Fail(Failure::Refused(_)) => return Outcome::not_done("the read was refused"),
        };
        let (Some(payer), Some(payee)) = (balance(&balances, 0), balance(&balances, 1)) else {
            return Outcome::not_done(format!("the accounts contain {balances:?}"));
        };
        if payer < amount {
            return Outcome::Fail(Failure::Refused(None));
        }
        let cas = |account, from, to| Request::Cas {
            key: self.key(account),
            from: Value::Int(from),
            to: Value::Int(to),
        };
        let moved = Request::Txn(vec![cas(from, payer, payer - amount), cas(to, payee, payee + amount)]);
        match client.call(&moved).await {
            Outcome::Ok(_) => Outcome::Ok(BankRet::Done),
            Outcome::Fail(Failure::Refused(_)) => Outcome::Fail(Failure::Refused(None)),
            Outcome::Fail(Failure::NotDone(cause)) => Outcome::not_done(cause),
            Outcome::Info(cause) => Outcome::Info(cause),
        }
    }

    async fn transfer_at_once(
        &self,
        transaction: &mut dyn Interactive,
        (from, to, amount): (i64, i64, i64),
    ) -> Outcome<BankRet> {
        let (from_key, to_key) = (self.get(from), self.get(to));
        if let Err(why) = transaction.begin().await {
            return Outcome::not_done(why);
        }
        let mut balances = [0; 2];
        for (balance, get) in balances.iter_mut().zip([&from_key, &to_key]) {
            match transaction.execute(get).await.map(|response| integer(&response)) {
                Ok(Some(found)) => *balance = found,
                Ok(None) => {
                    transaction.roll_back().await;
                    return Outcome::not_done("an account has no balance");
                }
                Err(why) => return Outcome::not_done(why),
            }
        }
        let [payer, payee] = balances;
        if payer < amount {
            transaction.roll_back().await;
            return Outcome::Fail(Failure::Refused(None));
        }
        for (account, balance) in [(from, payer - amount), (to, payee + amount)] {
            let put = Request::Put { key: self.key(account), value: Value::Int(balance) };
            if let Err(why) = transaction.execute(&put).await {
                return Outcome::not_done(why);
            }
        }
        match transaction.commit().await {
            Outcome::Ok(()) => Outcome::Ok(BankRet::Done),
            Outcome::Fail(Failure::NotDone(why)) => Outcome::not_done(why),
            Outcome::Fail(Failure::Refused(_)) => Outcome::Fail(Failure::Refused(None)),
            Outcome::Info(why) => Outcome::Info(why),
        }
    }

    async fn read(&self, client: &mut dyn Client) -> Outcome<BankRet> {
        let all = Request::Txn((0..self.accounts).map(|account| self.get(account)).collect());
        client.call(&all).await.map(|response| {
            // A missing account is left out of the answer; the checker reports it.
            let balances = (0..self.accounts).filter_map(|n| Some((n, balance(&response, n as usize)?)));
            BankRet::Balances(balances.collect_map())
        })
    }
}

/// The `n`th integer in the answer to a transaction.
fn balance(response: &Response, n: usize) -> Option<i64> {
    match response {
        Response::Txn(answers) => answers.get(n).and_then(integer),
        _ => None,
    }
}

impl Vocabulary for Bank {
    type Op = BankOp;
    type Ret = BankRet;

    fn encode_op(&self, op: &BankOp) -> Call {
        BankVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &BankOp, ret: &BankRet) -> Value {
        BankVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<BankOp, String> {
        BankVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &BankOp, value: &Value) -> Result<BankRet, String> {
        BankVocabulary.decode_ret(op, value)
    }
}

impl Workload for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn needs(&self) -> &'static [Capability] {
        &[Capability::Kv, Capability::Txn]
    }

    fn prepare<'a>(&'a self, client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let open = |account| Request::Put { key: self.key(account), value: Value::Int(BALANCE) };
            match client.call(&Request::Txn((0..self.accounts).map(open).collect())).await {
                Outcome::Ok(_) => Ok(()),
                other => Err(format!("the accounts could not be created: {other:?}").into()),
            }
        })
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a BankOp) -> LocalFuture<'a, Outcome<BankRet>> {
        Box::pin(async move {
            match *op {
                BankOp::Transfer { from, to, amount } => match client.interactive() {
                    Some(transaction) => self.transfer_at_once(transaction, (from, to, amount)).await,
                    None => self.transfer(client, from, to, amount).await,
                },
                BankOp::Read => self.read(client).await,
            }
        })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<BankOp, BankRet>> {
        Traffic::new(Transfers(self.accounts), self.profile(), shape, "bank")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<BankOp, BankRet>> {
        Box::new(FinalReads::new(
            shape.nodes,
            [()],
            |_: &BankOp| vec![()],
            |()| BankOp::Read,
            |one, other| one == other,
        ))
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["transfer"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let checker = BankChecker::new((0..self.accounts).map(|account| (account, BALANCE)).collect_map());
        match self.level {
            None => vec![Box::new(checker)],
            Some(level) => vec![Box::new(AtLevel { checker, level })],
        }
    }
}

/// The bank checker, with a verdict that says what it shows about an isolation level.
struct AtLevel {
    checker: BankChecker,
    level: &'static Level,
}

impl Checker for AtLevel {
    fn name(&self) -> &str {
        self.checker.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let (mut verdict, level) = (self.checker.check(history, budget)?, self.level.name);
        match verdict.validity {
            Validity::Valid => {
                verdict.why +=
                    &format!(", as {level} requires; to check {level} fully, use the append workload");
            }
            Validity::Invalid => verdict.why += &format!("; {level} does not allow that"),
            Validity::Unknown => {}
        }
        Ok(verdict)
    }
}

/// Transfers between so many accounts, and reads.
struct Transfers(i64);

impl Mix for Transfers {
    type Op = BankOp;
    type Ret = BankRet;
    type State = ();

    fn draw(&mut self, draw: &mut Draw<'_, ()>) -> BankOp {
        if draw.rng.chance(1, if draw.is_race() { 3 } else { 2 }) {
            return BankOp::Read;
        }
        let (one, mut other) = (draw.choose(), draw.choose());
        if one == other {
            other = (one + 1 + draw.rng.below(self.0 as u64 - 1) as i64) % self.0;
        }
        // Either direction is as likely, so that no account runs dry.
        let (from, to) = if draw.rng.chance(1, 2) { (one, other) } else { (other, one) };
        BankOp::Transfer { from, to, amount: draw.rng.between(1, AMOUNT_MAX) as i64 }
    }

    fn read(&self, _account: i64) -> BankOp {
        BankOp::Read
    }

    fn write_once(&mut self, _key: i64) -> Option<BankOp> {
        None
    }
}
