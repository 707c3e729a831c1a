//! A model that is given as an initial state and a step function.

use super::conflict;
use crate::compose::PANICKED;
use crate::linearizability::check_operations;
use crate::linearizability::step_function::StepFunction;
use elenchus_core::budget::Budget;
use elenchus_core::figure;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::verdict::{Validity, Verdict};
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The default limits, which are those of `elenchus check`.
pub(super) const TIME_MAX: Duration = Duration::from_secs(60);
pub(super) const MEMORY_MAX: usize = 2 << 30;
/// A shorter history is checked before threads have started.
const PARALLEL_MIN: usize = 20_000;

type Step<'f, S, O, R> = Box<dyn Fn(&mut S, &O) -> R + Sync + 'f>;
type Property<'f, O, T> = Box<dyn Fn(&O) -> T + Sync + 'f>;

/// How an object behaves if one client at a time uses it: a state `S`, operations `O`, results `R` and keys `K`.
///
/// ```
/// use elenchus_checkers::{Recorder, StepModel};
/// use std::{collections::BTreeMap, time::Duration};
///
/// let model = StepModel::new(BTreeMap::new(), |map, &(key, write)| match write {
///     Some(value) => map.insert(key, value),
///     None => map.get(key).copied(),
/// })
/// .key(|&(key, _)| key)
/// .read_only(|(_, write)| write.is_none())
/// .budget(Duration::from_secs(5));
///
/// let recorder = Recorder::new();
/// let mut client = recorder.client();
/// client.invoke(("x", Some(1))).ok(None);
/// client.invoke(("x", None)).ok(Some(1));
/// recorder.assert_model(&model);
/// ```
#[must_use = "a model checks nothing by itself"]
pub struct StepModel<'f, S, O, R, K = ()> {
    initial: S,
    step: Step<'f, S, O, R>,
    key: Option<Property<'f, O, K>>,
    is_read_only: Property<'f, O, bool>,
    time_max: Duration,
}

impl<'f, S, O, R> StepModel<'f, S, O, R> {
    /// `step` applies an operation to the state and returns its result, as a sequential implementation would. It
    /// must be deterministic, and accept operations in any order.
    pub fn new(initial: S, step: impl Fn(&mut S, &O) -> R + Sync + 'f) -> Self {
        let step = Box::new(step);
        StepModel { initial, step, key: None, is_read_only: Box::new(|_| false), time_max: TIME_MAX }
    }

    /// Checks the operations of each key on their own, from the initial state, which is much faster (Herlihy & Wing
    /// 1990, theorem 1). Operations with different keys must not affect each other, so a map with `len` has no keys.
    pub fn key<K>(self, key: impl Fn(&O) -> K + Sync + 'f) -> StepModel<'f, S, O, R, K> {
        let StepModel { initial, step, is_read_only, time_max, .. } = self;
        StepModel { initial, step, key: Some(Box::new(key)), is_read_only, time_max }
    }
}

impl<'f, S, O, R, K> StepModel<'f, S, O, R, K> {
    /// Names the operations that never change the state, which speeds up the check. If one of them is seen to change
    /// it, the verdict is `unknown`.
    pub fn read_only(self, is_read_only: impl Fn(&O) -> bool + Sync + 'f) -> Self {
        StepModel { is_read_only: Box::new(is_read_only), ..self }
    }

    /// Sets how long the check of one history may take before its verdict is `unknown`. The default is 60 s.
    pub fn budget(self, time: Duration) -> Self {
        StepModel { time_max: time, ..self }
    }

    fn function<'a>(&'a self, budget: &'a Budget) -> StepFunction<'a, S, O, R, K> {
        StepFunction {
            initial: &self.initial,
            step: &*self.step,
            key: self.key.as_deref().map(|key| key as _),
            is_read_only: &*self.is_read_only,
            budget,
            memory: 0.into(),
            was_hard: false.into(),
            wrongly_read_only: OnceLock::new(),
        }
    }

    fn budget_for(&self, operations: usize) -> Budget {
        if operations >= PARALLEL_MIN {
            return Budget::new(self.time_max, MEMORY_MAX);
        }
        let mut budget = Budget::unlimited().within(self.time_max);
        budget.memory_max = MEMORY_MAX;
        budget
    }
}

impl<S: Debug, O, R, K> Debug for StepModel<'_, S, O, R, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StepModel").field("initial", &self.initial).finish_non_exhaustive()
    }
}

impl<S, O, R, K> StepModel<'_, S, O, R, K>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Debug + PartialEq + Sync,
    R: Debug + PartialEq + Sync,
    K: Clone + Debug + Ord + Send + Sync,
{
    /// The verdict, and whether it took much backtracking. Of a violation, it shows only the operation that no order
    /// explains.
    pub(super) fn decide(&self, operations: &[Operation<O, R>]) -> (Verdict, bool) {
        let budget = self.budget_for(operations.len()).with_evidence(Duration::ZERO);
        let function = self.function(&budget);
        let operations: Vec<_> = operations.iter().map(borrowed).collect();
        let mut verdict = check_operations(&function, &operations, &budget);
        if let Some(op) = function.wrongly_read_only.get() {
            let why = format!("`{op:?}` changes the model's state; leave it out of `read_only`");
            return (Verdict::new(&verdict.checker, Validity::Unknown, why), false);
        }
        if verdict.validity == Validity::Unknown {
            let blamed = "the step function, which must accept operations in any order, panicked";
            verdict.why = verdict.why.replace(PANICKED, blamed);
            if budget.is_over() || figure::REACHED.of(&verdict).is_some_and(|position| position != 0) {
                verdict.why += self.advice();
            }
        }
        (verdict, function.was_hard.load(Ordering::Relaxed))
    }

    /// The verdict, with the operations that conflict.
    pub(super) fn check(&self, operations: &[Operation<O, R>]) -> Verdict {
        let (mut verdict, _) = self.decide(operations);
        let Some(anomaly) = verdict.anomalies.first_mut() else { return verdict };
        let budget = self.budget_for(0);
        let budget = budget.clone().within(budget.evidence_max);
        let operations = operations.iter().map(borrowed).collect();
        conflict::explain(&self.function(&budget), operations, &budget, anomaly);
        Verdict { why: anomaly.sentence.clone(), ..verdict }
    }

    fn advice(&self) -> &'static str {
        match self.key {
            None => {
                "; name any independent parts with `StepModel::key`, use fewer clients or operations, or raise \
                 `StepModel::budget`"
            }
            Some(_) => "; use more keys or fewer clients, or raise `StepModel::budget`",
        }
    }
}

fn borrowed<O, R>(operation: &Operation<O, R>) -> Operation<&O, Option<&R>> {
    let outcome = match &operation.outcome {
        Outcome::Ok(result) => Outcome::Ok(Some(result)),
        Outcome::Fail(Failure::Refused(saw)) => Outcome::Fail(Failure::Refused(saw.as_ref().map(Some))),
        Outcome::Fail(Failure::NotDone(cause)) => Outcome::not_done(cause.clone()),
        Outcome::Info(cause) => Outcome::info(cause.clone()),
    };
    let Operation { process, call, done, called, ended, .. } = *operation;
    Operation { process, op: &operation.op, outcome, call, done, called, ended }
}
