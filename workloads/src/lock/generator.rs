//! The operations of the lock workload: each client acquires its lock, adds one element, and releases the
//! lock.
//!
//! Grants are numbered, so that each release belongs to an acquire. After an indeterminate operation the slot
//! has a new process, which does not hold the lock. After a release the client does not hold the lock either,
//! whatever the outcome.

use crate::set::ELEMENTS_MAX;
use elenchus_checkers::guarded_set::vocabulary::{GuardedOp, GuardedRet};
use elenchus_checkers::models::lock::{self, Holder, LockOp, LockRet};
use elenchus_checkers::models::set::SetOp;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{Process, Slot};
use elenchus_core::random::Rng;
use elenchus_core::value::Value;
use std::collections::BTreeMap;

/// A client without the lock reads the set once in so many operations.
const READ_EVERY: u64 = 4;

/// Each slot repeatedly acquires its lock, adds one element, and releases the lock; sometimes it reads in
/// between.
pub(super) struct LockOperations {
    rng: Rng,
    /// So many slots share a lock.
    group: u32,
    fencing: bool,
    /// The next element.
    next: i64,
    states: BTreeMap<Slot, ProcessState>,
}

/// The state of a slot's process.
struct ProcessState {
    process: Process,
    /// How many acquires it has called.
    acquires: u32,
    /// The lock that it used last.
    key: i64,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It does not hold the lock.
    Free,
    /// It holds the lock with this token, and has not added an element yet.
    Held(Option<i64>),
    /// It has added its element, or tried to.
    Added,
}

impl LockOperations {
    /// `group`: how many slots share a lock. With `fencing`, adds use the token of the grant.
    pub(super) fn new(rng: Rng, group: u32, fencing: bool) -> LockOperations {
        LockOperations { rng, group, fencing, next: 0, states: BTreeMap::new() }
    }

    fn state(&mut self, slot: Slot, process: Process) -> &mut ProcessState {
        let new = ProcessState { process, acquires: 0, key: 0, stage: Stage::Free };
        let state = self.states.entry(slot).or_insert(new);
        if state.process != process {
            *state = ProcessState { process, acquires: 0, key: 0, stage: Stage::Free };
        }
        state
    }

    fn add(&mut self, key: Value, token: Option<i64>) -> GuardedOp {
        self.next += 1;
        let element = Value::Int(self.next - 1);
        match token {
            Some(token) if self.fencing => GuardedOp::AddUnder { key, element, token },
            _ => GuardedOp::Set(SetOp::Add { key, element }),
        }
    }
}

impl Generator<GuardedOp, GuardedRet> for LockOperations {
    fn next(&mut self, cx: &mut Context) -> Next<GuardedOp> {
        let Some(slot) = cx.pick() else { return Next::Wait(None) };
        let (process, groups) = (cx.process(slot), i64::from(cx.concurrency().div_ceil(self.group)));
        // Every add rewrites its set, so full sets are replaced, with their locks.
        let current =
            self.next / (i64::from(ELEMENTS_MAX) * groups) * groups + i64::from(slot.0 / self.group);
        let reads = self.rng.chance(1, READ_EVERY);
        let fencing = self.fencing;
        let state = self.state(slot, process);
        if state.stage == Stage::Free {
            state.key = current;
        }
        let key = Value::Int(state.key);
        let holder = |hold| Holder { owner: Value::Int(i64::from(process.0)), hold };
        let op = match state.stage {
            Stage::Free if reads => GuardedOp::Set(SetOp::Read { key }),
            Stage::Free => {
                state.acquires += 1;
                GuardedOp::Lock(LockOp::acquire(key, holder(state.acquires)))
            }
            // With fencing, an add is not possible without a token.
            Stage::Held(token) if token.is_some() || !fencing => self.add(key, token),
            Stage::Held(_) | Stage::Added => GuardedOp::Lock(LockOp::release(key, holder(state.acquires))),
        };
        Next::Invoke(slot, Action::Client(op))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<GuardedOp, GuardedRet>) {
        let What::Done(op, outcome) = &event.what else { return };
        let stage = match (op, outcome) {
            (GuardedOp::Set(SetOp::Read { .. }), _) => return,
            (GuardedOp::Lock(LockOp { action: lock::Action::Acquire, .. }), Outcome::Ok(ret)) => {
                Stage::Held(match ret {
                    GuardedRet::Lock(LockRet::Fence(token)) => Some(*token),
                    _ => None,
                })
            }
            // After a release the client does not use the lock any more, whatever the outcome.
            (GuardedOp::Lock(_), _) => Stage::Free,
            (GuardedOp::Set(_) | GuardedOp::AddUnder { .. }, _) => Stage::Added,
        };
        self.state(event.slot, event.process).stage = stage;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_checkers::models::set::SetRet;
    use elenchus_core::random::Seed;
    use std::collections::BTreeMap;

    #[test]
    fn each_client_acquires_adds_and_releases() {
        let mut generator = LockOperations::new(Seed(1).rng(), 2, true);
        let mut cx = Context::new(4);
        let mut last: BTreeMap<Slot, &str> = BTreeMap::new();
        let mut elements = Vec::new();
        for turn in 0..400 {
            let Next::Invoke(slot, Action::Client(op)) = generator.next(&mut cx) else { panic!("it ends") };
            assert_eq!(op.key(), &Value::Int(i64::from(slot.0 / 2)), "a group shares a lock");
            let (f, outcome) = match &op {
                GuardedOp::Lock(LockOp { action: lock::Action::Acquire, holder, .. }) => {
                    assert_eq!(holder.owner, Value::Int(cx.process(slot).0.into()));
                    ("acquire", Outcome::Ok(GuardedRet::Lock(LockRet::Fence(turn))))
                }
                GuardedOp::Lock(_) => ("release", Outcome::not_done("no connection")),
                GuardedOp::AddUnder { element, .. } => {
                    elements.push(element.clone());
                    // Every third add ends indeterminate.
                    let ended = if turn % 3 == 0 { Outcome::info("?") } else { Outcome::not_done("!") };
                    ("add", ended)
                }
                GuardedOp::Set(_) => ("read", Outcome::Ok(GuardedRet::Set(SetRet::Elements(vec![])))),
            };
            let before = last.get(&slot).copied().unwrap_or("release");
            let fits = match f {
                "acquire" | "read" => before == "release",
                "add" => before == "acquire",
                _ => before == "add",
            };
            assert!(fits, "{f} after {before}");
            let retired = outcome.is_info();
            if f != "read" {
                last.insert(slot, if retired { "release" } else { f });
            }
            let process = cx.process(slot);
            let event = Event { time: cx.now, slot, process, what: What::Done(op, outcome) };
            generator.update(&mut cx, &event);
            cx.occupy(slot);
            cx.release(slot, retired);
        }
        let count = elements.len();
        elements.dedup();
        assert!(count > 50 && elements.len() == count, "each element is added once");
    }
}
