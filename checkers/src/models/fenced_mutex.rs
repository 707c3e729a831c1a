//! A lock whose acquires return increasing tokens, so that the protected resource can reject a former holder
//! (Kleppmann, "How to do distributed locking", 2016). Also in the reentrant form of Hazelcast, where an
//! owner that acquires again gets the same token.
//!
//! An acquire with an unknown token leaves the largest token unchanged: this is the most lenient
//! interpretation, since tokens need not be consecutive.
//!
//! Near-linear if the holders are known: first the test of the mutex (`lock/hold_intervals.rs`), then the
//! tokens in order (`lock/tokens.rs`). In the reentrant form all tokens in an unbroken span of one owner must
//! be equal, and increase from span to span. A search is needed where the mutex needs one, for refusals that
//! are not explained at once, and, in the reentrant form, if a hold with a token is not fixed in time.

use super::lock::hold_intervals::{HoldIntervals, Rules};
use super::lock::overlap::{self, ExclusiveHold};
use super::lock::{Effect, LockOp, LockRet, alternation, effect, explain, fence, proof, tokens};
use super::reentrant_mutex::Owned;
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;

/// The sequential fenced mutex. It is free at first, and no token was issued.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FencedMutex {
    /// Whether the owner may acquire it again.
    pub reentrant: bool,
}

/// The holder of a fenced mutex, and the tokens issued.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Fenced {
    /// The owner and its holds.
    pub owned: Owned,
    /// The token of the current holds, if it is known; only in the reentrant form.
    pub current: Option<i64>,
    /// The largest token issued so far.
    pub largest: Option<i64>,
}

impl FencedMutex {
    /// The state after an acquire with this token, if the acquire is possible.
    fn acquired(self, state: &Fenced, op: &LockOp, token: Option<i64>) -> Option<Fenced> {
        let again = !state.owned.holds.is_empty();
        if again && !(self.reentrant && state.owned.admits(&op.holder.owner)) {
            return None;
        }
        let owned = state.owned.acquired(op);
        let same = again && state.current.is_some();
        match token {
            None => Some(Fenced { owned, ..state.clone() }),
            Some(_) if same => (token == state.current).then(|| Fenced { owned, ..state.clone() }),
            Some(_) => (token > state.largest).then(|| Fenced {
                owned,
                current: token.filter(|_| self.reentrant),
                largest: token,
            }),
        }
    }

    fn released(state: &Fenced, op: &LockOp) -> Fenced {
        let owned = state.owned.released(op);
        let current = state.current.filter(|_| !owned.holds.is_empty());
        Fenced { owned, current, largest: state.largest }
    }
}

impl Model for FencedMutex {
    type Op = LockOp;
    type Ret = LockRet;
    type Key = Value;
    type State = Fenced;

    fn init(&self, _key: &Value) -> Fenced {
        Fenced::default()
    }

    fn step(
        &self,
        state: &Fenced,
        op: &LockOp,
        outcome: &Outcome<LockRet>,
    ) -> impl IntoIterator<Item = Fenced> {
        let admits = match self.reentrant {
            true => state.owned.admits(&op.holder.owner),
            false => state.owned.holds.is_empty(),
        };
        match effect(op, outcome) {
            Effect::Acquire => self.acquired(state, op, fence(outcome)),
            Effect::Release => state.owned.holds(op).then(|| FencedMutex::released(state, op)),
            Effect::SawBusy => (!admits).then(|| state.clone()),
            Effect::SawNotHeld => (!state.owned.holds(op)).then(|| state.clone()),
        }
    }

    fn key(&self, op: &LockOp) -> Value {
        op.key.clone()
    }

    fn describe(&self, op: &LockOp, outcome: &Outcome<LockRet>) -> String {
        op.describe_fenced(outcome)
    }

    fn inert(&self, op: &LockOp, outcome: &Outcome<LockRet>) -> bool {
        matches!(effect(op, outcome), Effect::SawBusy | Effect::SawNotHeld)
    }

    fn weight(&self, state: &Fenced) -> usize {
        size_of::<Fenced>() + state.owned.weight()
    }
}

impl Insight for FencedMutex {
    fn shortcut(&self, tasks: &[Task<'_, FencedMutex>]) -> Option<Shortcut> {
        let mut holds = HoldIntervals::new(tasks, Rules { initial: None, repeatable: self.reentrant });
        if let Some(ids) = holds.impossible.take() {
            return Some(Shortcut::Refuted(ids));
        }
        let owners = holds.owners();
        let tag = |group: u32| if self.reentrant { owners.of_group[group as usize] } else { group };
        let spans = match overlap::exclusive(&mut holds.intervals, &holds.momentary, tag) {
            Ok(spans) => spans,
            Err(groups) => return Some(Shortcut::Refuted(holds.ids(groups))),
        };
        let tokens = match self.reentrant {
            true => self.reentrant_tokens(&holds, &spans),
            false => tokens::contradiction(&holds.intervals, &holds.momentary, &spans)
                .map_or(Tokens::Increase, Tokens::Contradict),
        };
        match tokens {
            Tokens::Contradict(groups) => return Some(Shortcut::Refuted(holds.ids(groups))),
            Tokens::Unknown => return None,
            Tokens::Increase => {}
        }
        let explained = |at: &u32| {
            let task = holds.task(*at);
            let own = owners.numbers.get(&task.op.holder.owner).copied();
            overlap::overlaps_other(&spans, task.call, task.done, own.filter(|_| self.reentrant))
        };
        if !holds.complete {
            return None;
        }
        if holds.busy.iter().all(explained) {
            return Some(Shortcut::Linearizable);
        }
        // The tokens fix the order of their holds, unless they are indeterminate.
        let token_in_doubt = |task: &Task<'_, FencedMutex>| task.in_doubt() && fence(task.outcome).is_some();
        let simple =
            !self.reentrant && holds.denials == 0 && holds.in_turn() && !tasks.iter().any(token_in_doubt);
        if simple { alternation::decide(tasks, 1, 0).map(Shortcut::anywhere) } else { None }
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn tell(&self, case: &Case<'_, FencedMutex>) -> Telling {
        explain::explain_fenced(self, case)
    }

    fn proof<'h>(&self, case: &Case<'h, FencedMutex>) -> Vec<&'h Operation<LockOp, LockRet>> {
        proof::proof(case)
    }
}

/// The result of comparing the tokens.
enum Tokens {
    Increase,
    /// These groups contradict each other.
    Contradict(Vec<u32>),
    Unknown,
}

impl FencedMutex {
    /// Tokens in the reentrant form: equal within each span of an owner, and increasing from span to span.
    fn reentrant_tokens(self, holds: &HoldIntervals<'_, '_, FencedMutex>, spans: &[ExclusiveHold]) -> Tokens {
        if holds.momentary.iter().any(|moment| moment.fence.is_some()) {
            return Tokens::Unknown;
        }
        // The token, the group and the owner of the last span that has a token.
        let mut last: Option<(i64, u32, u32)> = None;
        let mut rest = holds.intervals.iter().peekable();
        for span in spans {
            let mut here: Option<(i64, u32)> = None;
            let mut members = Vec::new();
            while let Some(hold) = rest.next_if(|hold| hold.start < span.end) {
                members.push(hold.group);
                let Some(fence) = hold.fence else { continue };
                match here {
                    // The holds between the two keep the lock held without a break.
                    Some((other, _)) if other != fence => return Tokens::Contradict(members),
                    _ => here = Some((fence, hold.group)),
                }
            }
            let Some((fence, group)) = here else { continue };
            match last {
                Some((other, _, owner)) if other == fence && owner == span.tag => return Tokens::Unknown,
                Some((other, before, _)) if other >= fence => return Tokens::Contradict(vec![before, group]),
                _ => {}
            }
            last = Some((fence, group, span.tag));
        }
        Tokens::Increase
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::tests::exhaustive::{Keep, Sort, compare_all, judge_all};
    use crate::linearizability::tests::tally::assert_counts;
    use crate::models::lock::Holder;
    use elenchus_core::outcome::Failure;

    type LockOperation = Operation<LockOp, LockRet>;

    /// Operations with a certain outcome and indeterminate; acquires without a token, and with each of these.
    fn sorts(holders: &[Holder], tokens: &[i64]) -> Vec<Sort<FencedMutex>> {
        let mut sorts = Vec::new();
        for holder in holders {
            let acquire = LockOp::acquire(Value::Nil, holder.clone());
            let release = LockOp::release(Value::Nil, holder.clone());
            sorts.push(Sort::new(release.clone(), Outcome::Ok(LockRet::Done)));
            sorts.push(Sort::new(release, Outcome::info("timeout")));
            sorts.push(Sort::new(acquire.clone(), Outcome::info("timeout")));
            for token in tokens {
                sorts.push(Sort::new(acquire.clone(), Outcome::Ok(LockRet::Fence(*token))));
            }
            sorts.push(Sort::optional(acquire.clone(), Outcome::Ok(LockRet::Fence(tokens[0]))));
        }
        sorts
    }

    fn of(owner: i64, hold: u32) -> Holder {
        Holder { owner: Value::Int(owner), hold }
    }

    const ONCE: Keep<FencedMutex> = |operations| {
        let same = |a: &LockOperation, b: &LockOperation| a.op == b.op;
        (1..operations.len()).all(|i| operations[..i].iter().all(|o| !same(o, &operations[i])))
    };

    #[test]
    fn the_shortcut_agrees_for_two_holders_with_one_hold_each() {
        let sorts = sorts(&[of(1, 1), of(2, 1)], &[5, 6]);
        assert_counts(compare_all(&FencedMutex::default(), &sorts, 4, 2, |_| true), (38_250, 4_862, 32_528));
    }

    #[test]
    #[ignore = "long: a large enumeration"]
    fn three_holders_with_one_hold_each_need_no_search() {
        let sorts = sorts(&[of(1, 1), of(2, 1), of(3, 1)], &[5, 6]);
        assert_counts(compare_all(&FencedMutex::default(), &sorts, 4, 3, ONCE), (52_668, 5_868, 52_668));
        assert_counts(judge_all(&FencedMutex::default(), &sorts, 5, ONCE), (542_952, 29_142, 542_952));
    }

    #[test]
    fn the_reentrant_shortcut_agrees_for_two_holds_of_one_owner_and_one_of_another() {
        let sorts = sorts(&[of(1, 1), of(1, 2), of(2, 1)], &[5, 6]);
        assert_counts(
            compare_all(&FencedMutex { reentrant: true }, &sorts, 4, 3, ONCE),
            (52_668, 7_755, 44_421),
        );
        assert_counts(
            judge_all(&FencedMutex { reentrant: true }, &sorts, 5, ONCE),
            (542_952, 42_914, 447_412),
        );
    }

    #[test]
    #[ignore = "long: a large enumeration"]
    fn the_shortcut_agrees_for_five_operations_of_owners() {
        let mut sorts = sorts(&[of(1, 0)], &[5, 6]);
        let acquire = LockOp::acquire(Value::Nil, of(2, 0));
        sorts.push(Sort::new(acquire.clone(), Outcome::Fail(Failure::Refused(None))));
        sorts.push(Sort::new(acquire, Outcome::Ok(LockRet::Fence(6))));
        sorts.push(Sort::new(LockOp::release(Value::Nil, of(2, 0)), Outcome::Ok(LockRet::Done)));
        assert_counts(judge_all(&FencedMutex::default(), &sorts, 5, |_| true), (523_965, 24_585, 420_322));
    }
}
