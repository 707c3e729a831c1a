//! A set that is protected by a lock: acquire the lock, add an element to the set, release the lock.
//!
//! An add reads the set and writes it back with one more element. Only the lock prevents other clients from
//! writing between these two requests. The checkers examine whether two clients held the lock at the same
//! time ([`MutualExclusion`]), and whether acknowledged elements were lost.
//!
//! With fencing, an add uses the token of its grant: the store accepts it only if no later token was used.
//! Two holders of a lock are then harmless, so no element may be lost, and the tokens must grow
//! ([`FencingTokens`]).
//!
//! Consecutive slots, one per node, share a lock: a client whose node is cut off or paused competes with
//! clients of all other nodes.

mod generator;

use crate::final_reads::FinalReads;
use crate::set::{elements, with};
use crate::store::{integer, translate};
use crate::{WorkloadKind, WorkloadOption, WorkloadSetup};
use elenchus_checkers::guarded_set::vocabulary::{GuardedOp, GuardedRet, GuardedVocabulary};
use elenchus_checkers::guarded_set::{FencingTokens, GuardedSet, MutualExclusion};
use elenchus_checkers::models::lock::{Action, LockOp, LockRet};
use elenchus_checkers::models::set::{SetOp, SetRet};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client, Request, Response};
use elenchus_core::generator::Generator;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::quantity::Span;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use generator::LockOperations;
use std::time::Duration;

pub(crate) static KIND: WorkloadKind<Lock> = WorkloadKind::new(
    "lock",
    "add to a set under a lock; the lock must have one holder at a time or, with fencing, no element may \
     be lost",
    make,
)
.options(&[&LEASE_TTL, &FENCING]);

pub(crate) static LEASE_TTL: WorkloadOption<Span> = WorkloadOption::new(
    "lease-ttl",
    "DURATION",
    Span(Duration::from_secs(2)),
    "lock, lease: how long a lease lasts without a renewal",
)
.checked(|ttl| match ttl.0 < Duration::from_millis(100) {
    true => Err("the lock lease must be at least 100ms"),
    false => Ok(()),
});

static FENCING: WorkloadOption<bool> = WorkloadOption::flag("fencing", "lock: check fencing tokens");

fn make(setup: &WorkloadSetup<'_>) -> Lock {
    // A client that waits gives up before the operation times out, so that the outcome is certain.
    let wait = setup.timeout / 2;
    Lock::new(setup.prefix, LockOptions { ttl: setup.get(&LEASE_TTL).0, wait, fencing: setup.get(&FENCING) })
}

/// The options of locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockOptions {
    /// A lock expires so long after its holder's last keep-alive.
    pub ttl: Duration,
    /// How long a client waits for a lock.
    pub wait: Duration,
    /// Whether the protected set checks fencing tokens.
    pub fencing: bool,
}

/// The workload.
pub struct Lock {
    prefix: String,
    options: LockOptions,
}

impl Lock {
    /// Locks and sets whose keys begin with this prefix.
    pub fn new(prefix: &str, options: LockOptions) -> Lock {
        Lock { prefix: prefix.into(), options }
    }

    fn name(&self, what: &str, key: &Value) -> String {
        format!("{}/{what}{key}", self.prefix)
    }

    async fn call_lock(&self, client: &mut dyn Client, op: &LockOp) -> Outcome<LockRet> {
        let key = self.name("lock", &op.key);
        let request = match op.action {
            Action::Acquire => Request::Lock { key, ttl: self.options.ttl, wait: self.options.wait },
            Action::Release => Request::Unlock { key },
        };
        translate(client.call(&request).await, |response| match response {
            Response::Granted(Some(token)) => Ok(LockRet::Fence(token)),
            Response::Granted(None) | Response::Done => Ok(LockRet::Done),
            other => Err(other),
        })
    }

    async fn call_set(&self, client: &mut dyn Client, op: &SetOp) -> Outcome<SetRet> {
        let key = self.name("set", op.key());
        let held = client.call(&Request::Get { key: key.clone() }).await;
        match op {
            SetOp::Read { .. } => translate(held, elements),
            SetOp::Add { element, .. } => {
                let held = match held {
                    Outcome::Ok(Response::Value(held)) => held,
                    other => return unread(other),
                };
                match with(&held, element) {
                    Ok(value) => translate(client.call(&Request::Put { key, value }).await, done),
                    Err(cause) => Outcome::not_done(cause),
                }
            }
        }
    }

    /// An add that the store accepts only if all tokens before were smaller.
    async fn add_with_token(
        &self,
        client: &mut dyn Client,
        key: &Value,
        element: &Value,
        token: i64,
    ) -> Outcome<SetRet> {
        let (set, fence) = (self.name("set", key), self.name("fence", key));
        let both = Request::Txn(vec![Request::Get { key: fence.clone() }, Request::Get { key: set.clone() }]);
        let (seen, held) = match client.call(&both).await {
            Outcome::Ok(Response::Txn(answers)) => match &answers[..] {
                [Response::Value(seen), Response::Value(held)] => (seen.clone(), held.clone()),
                _ => return Outcome::not_done(format!("unexpected client response: {answers:?}")),
            },
            other => return unread(other),
        };
        if let Some(later) = integer(&Response::Value(seen.clone())).filter(|seen| *seen >= token) {
            return Outcome::not_done(format!("token {later} was used before token {token}"));
        }
        let value = match with(&held, element) {
            Ok(value) => value,
            Err(cause) => return Outcome::not_done(cause),
        };
        let guard = Request::Cas { key: fence, from: seen, to: Value::Int(token) };
        let write = Request::Txn(vec![guard, Request::Put { key: set, value }]);
        match client.call(&write).await {
            Outcome::Ok(_) => Outcome::Ok(SetRet::Done),
            Outcome::Fail(Failure::Refused(_)) => Outcome::Fail(Failure::Refused(None)),
            Outcome::Fail(Failure::NotDone(cause)) => Outcome::not_done(cause),
            Outcome::Info(cause) => Outcome::Info(cause),
        }
    }
}

/// The outcome of an add whose read failed: it has changed nothing.
fn unread(read: Outcome<Response>) -> Outcome<SetRet> {
    match read {
        Outcome::Info(cause) | Outcome::Fail(Failure::NotDone(cause)) => {
            Outcome::not_done(format!("the set could not be read: {cause}"))
        }
        other => Outcome::not_done(format!("the set could not be read: {other:?}")),
    }
}

fn done(response: Response) -> Result<SetRet, Response> {
    if response == Response::Done { Ok(SetRet::Done) } else { Err(response) }
}

impl Vocabulary for Lock {
    type Op = GuardedOp;
    type Ret = GuardedRet;

    fn encode_op(&self, op: &GuardedOp) -> Call {
        GuardedVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &GuardedOp, ret: &GuardedRet) -> Value {
        GuardedVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<GuardedOp, String> {
        GuardedVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &GuardedOp, value: &Value) -> Result<GuardedRet, String> {
        GuardedVocabulary.decode_ret(op, value)
    }
}

impl Workload for Lock {
    fn name(&self) -> &'static str {
        "lock"
    }

    fn needs(&self) -> &'static [Capability] {
        match self.options.fencing {
            false => &[Capability::Kv, Capability::Lock],
            true => &[Capability::Kv, Capability::Txn, Capability::Lock, Capability::Fencing],
        }
    }

    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a GuardedOp,
    ) -> LocalFuture<'a, Outcome<GuardedRet>> {
        Box::pin(async move {
            match op {
                GuardedOp::Lock(op) => self.call_lock(client, op).await.map(GuardedRet::Lock),
                GuardedOp::Set(op) => self.call_set(client, op).await.map(GuardedRet::Set),
                GuardedOp::AddUnder { key, element, token } => {
                    self.add_with_token(client, key, element, *token).await.map(GuardedRet::Set)
                }
            }
        })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<GuardedOp, GuardedRet>> {
        // With few nodes, several clients of each share a lock.
        let group = if shape.nodes > 2 { shape.nodes } else { 5 };
        Box::new(LockOperations::new(shape.seed.stream("lock").rng(), group, self.options.fencing))
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<GuardedOp, GuardedRet>> {
        Box::new(FinalReads::new(
            shape.nodes,
            [Value::Int(0)],
            |op: &GuardedOp| vec![op.key().clone()],
            |key| GuardedOp::Set(SetOp::Read { key: key.clone() }),
            |_, _| true,
        ))
    }

    fn waits(&self) -> bool {
        true
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["add"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        match self.options.fencing {
            false => vec![Box::new(MutualExclusion), Box::new(GuardedSet)],
            true => vec![Box::new(GuardedSet), Box::new(FencingTokens)],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Store, block_on};

    fn lock(fencing: bool) -> Lock {
        let options = LockOptions { ttl: Duration::from_secs(2), wait: Duration::from_secs(1), fencing };
        Lock::new("p", options)
    }

    fn add(element: i64, token: i64) -> GuardedOp {
        GuardedOp::AddUnder { key: Value::Int(0), element: Value::Int(element), token }
    }

    fn call(store: &mut Store, op: GuardedOp) -> Outcome<GuardedRet> {
        block_on(lock(true).call(store, &op))
    }

    #[test]
    fn an_add_with_an_old_token_is_not_done() {
        let mut store = Store::default();
        let done = Outcome::Ok(GuardedRet::Set(SetRet::Done));
        assert_eq!(call(&mut store, add(1, 5)), done);
        assert_eq!(call(&mut store, add(2, 9)), done);
        for late in [5, 9] {
            let outcome = call(&mut store, add(3, late));
            assert!(matches!(outcome, Outcome::Fail(Failure::NotDone(_))), "{outcome:?}");
        }
        let read = GuardedOp::Set(SetOp::Read { key: Value::Int(0) });
        let both = SetRet::Elements(vec![Value::Int(1), Value::Int(2)]);
        assert_eq!(call(&mut store, read), Outcome::Ok(GuardedRet::Set(both)));
    }

    #[test]
    fn an_add_is_refused_if_the_fence_changed_after_its_read() {
        for token in [3, 12] {
            // Between the read and the write.
            let meanwhile = Some((1, "p/fence0".into(), Value::Int(9)));
            let mut store = Store { meanwhile, ..Store::default() };
            assert_eq!(call(&mut store, add(1, token)), Outcome::Fail(Failure::Refused(None)));
        }
    }
}
