//! The counterexample of a step function: a few results that contradict each other, and the updates behind them.
//!
//! The usual witness lets all other operations take effect at any time or never. Without hints, that search does not
//! end. So the others keep their intervals here, and only their results are ignored.

use crate::anomaly_names::anomaly_name;
use crate::linearizability::step_function::{Deterministic, guess_groups};
use crate::linearizability::{Answer, judge};
use elenchus_core::budget::Budget;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Exhibit};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The most results that are shown. The history is already refuted, so these limits affect only the counterexample.
const RESULTS_MAX: usize = 8;
/// The most concurrent updates that are shown for one result.
const CONCURRENT_MAX: usize = 3;
/// How many operations before a result are tested for an effect on it. Each test clones the state.
const TESTED_MAX: usize = 10_000;
/// A shorter history is searched as a whole.
const GROUPED_MIN: usize = 64;

type Recorded<M> = Operation<<M as Model>::Op, <M as Model>::Ret>;

/// The operations of a refuted key. Other lists are of indices into them.
struct Refuted<'r, M: Model> {
    model: &'r M,
    initial: M::State,
    operations: Vec<Recorded<M>>,
    budget: &'r Budget,
}

/// Completes an anomaly that has only the operation at whose return no order was left.
pub(super) fn explain<M: Deterministic>(
    model: &M,
    mut operations: Vec<Recorded<M>>,
    budget: &Budget,
    anomaly: &mut Anomaly,
) {
    let call = anomaly.operations[0].call;
    let position = |all: &[Recorded<M>]| all.partition_point(|it| it.call < call);
    let key = model.key(&operations[position(&operations)].op);
    operations.retain(|it| model.key(&it.op) == key);
    let mut refuted = Refuted { model, initial: model.init(&key), operations, budget };
    // The step function runs in new orders here. If it panics, the violation still stands.
    _ = catch_unwind(AssertUnwindSafe(|| {
        if anomaly.key.is_none() && refuted.operations.len() >= GROUPED_MIN {
            refuted.keep_group(position(&refuted.operations));
        }
        refuted.describe(position(&refuted.operations), anomaly);
    }));
}

impl<M: Deterministic> Refuted<'_, M> {
    /// Drops the operations that seem independent of the failed one, if the rest fails at the same return.
    fn keep_group(&mut self, failed: usize) {
        let ops: Vec<&M::Op> = self.operations.iter().map(|it| &it.op).collect();
        let Some(groups) = guess_groups(self.model, &self.initial, &ops, self.budget) else { return };
        let members = self.operations.iter().zip(&groups).filter(|(_, group)| **group == groups[failed]);
        let group: Vec<_> = members.map(|(operation, _)| operation.clone()).collect();
        let answer = judge(self.model, &group, self.budget).remove(0).answer;
        if group.len() > 1
            && matches!(answer, Answer::Refuted { at, .. } if at == self.operations[failed].done)
        {
            self.operations = group;
        }
    }

    fn describe(&self, failed: usize, anomaly: &mut Anomaly) {
        let mut results = self.contradiction(failed);
        let is_small = results.len() <= RESULTS_MAX;
        results.truncate(RESULTS_MAX);
        let guilty = results[0];
        let exhibit = |at: &usize| {
            let operation = &self.operations[*at];
            let text = self.model.describe(&operation.op, &operation.outcome);
            Exhibit { guilty: *at == guilty, ..Exhibit::of(operation, text) }
        };
        let mut shown: Vec<usize> = results.iter().take(2).flat_map(|result| self.causes(*result)).collect();
        shown.extend(&results);
        shown.sort_unstable();
        shown.dedup();
        anomaly.operations = shown.iter().map(exhibit).collect();

        let last = exhibit(&guilty).text;
        let what = match &results[..] {
            [_, other] => format!("`{}` and `{last}`", exhibit(other).text),
            [_, _, ..] if is_small => format!("the results of {} operations, up to `{last}`", results.len()),
            _ => format!("`{last}`"),
        };
        let others = match is_small {
            true => "whatever the other operations returned",
            false => "given the earlier results; showing the nearest ones",
        };
        let scope =
            anomaly.key.as_ref().map(|key| format!(" of the operations on key {key}")).unwrap_or_default();
        anomaly.sentence =
            format!("{}: no order{scope} explains {what}, {others}", anomaly_name(&anomaly.class));
    }

    /// Few operations whose results contradict each other, the nearest to the failure first.
    fn contradiction(&self, failed: usize) -> Vec<usize> {
        let all = &self.operations;
        let end = all[failed].done;
        let mut held: Vec<usize> =
            (0..all.len()).filter(|at| all[*at].call < end && !all[*at].outcome.is_info()).collect();
        held.order_by_key(|at| all[*at].done.abs_diff(end));
        let mut count = 1;
        while count < held.len() && !self.refutes(&held[..count]) {
            count *= 2;
        }
        held.truncate(count);
        // First many are removed at once, then one at a time.
        while count > 1 && !self.budget.is_over() {
            count /= 2;
            for start in (0..held.len()).step_by(count).rev().take_while(|_| !self.budget.is_over()) {
                let rest = [&held[..start], &held[held.len().min(start + count)..]].concat();
                if self.refutes(&rest) {
                    held = rest;
                }
            }
        }
        held
    }

    /// Whether the results of the `held` operations alone are known to refute.
    fn refutes(&self, held: &[usize]) -> bool {
        // What is called later cannot precede a held operation.
        let end = held.iter().map(|at| self.operations[*at].done).max().unwrap_or(0);
        let without_result = |it: &Recorded<M>| match it.outcome {
            Outcome::Ok(_) => Operation { outcome: Outcome::Ok(None), ..it.clone() },
            Outcome::Fail(_) => Operation { outcome: Outcome::not_done("ignored"), ..it.clone() },
            Outcome::Info(_) => it.clone(),
        };
        let mut relaxed: Vec<_> =
            self.operations.iter().take_while(|it| it.call < end).map(without_result).collect();
        for at in held {
            relaxed[*at] = self.operations[*at].clone();
        }
        let findings = judge(self.model, &relaxed, self.budget);
        findings.iter().any(|finding| matches!(finding.answer, Answer::Refuted { .. }))
    }

    /// The updates that decide what an operation should have returned, and the one whose effect it did return.
    fn causes(&self, result: usize) -> Vec<usize> {
        let all = &self.operations;
        let reader = &all[result];
        let expected_in = |state: &M::State| self.model.apply(&mut state.clone(), &reader.op);
        let was_returned = |output: &M::Output| self.model.fits(&reader.op, &reader.outcome, output, false);
        let others = || (0..all.len()).filter(|at| *at != result && all[*at].call < reader.done);
        let mut completed: Vec<usize> = others().filter(|at| all[*at].outcome.is_ok()).collect();
        completed.order_by_key(|at| all[*at].done);
        let (untested, tested) = completed.split_at(completed.len().saturating_sub(TESTED_MAX));

        let mut state = self.initial.clone();
        for at in untested {
            self.model.apply(&mut state, &all[*at].op);
        }
        let mut expected = expected_in(&state);
        let mut updates = Vec::new();
        let mut source = None;
        for &at in tested {
            self.model.apply(&mut state, &all[at].op);
            let before = std::mem::replace(&mut expected, expected_in(&state));
            if expected != before {
                updates.push(at);
                source = was_returned(&expected).then_some(at).or(source);
            }
        }
        let is_indeterminate_source = |at: &usize| {
            let mut next = state.clone();
            self.model.apply(&mut next, &all[*at].op);
            !was_returned(&expected) && was_returned(&expected_in(&next))
        };
        let source = source
            .or_else(|| others().filter(|at| all[*at].outcome.is_info()).rfind(is_indeterminate_source));
        let earlier = updates.partition_point(|at| all[*at].precedes(reader));
        updates.into_iter().skip(earlier.saturating_sub(1)).take(1 + CONCURRENT_MAX).chain(source).collect()
    }
}
