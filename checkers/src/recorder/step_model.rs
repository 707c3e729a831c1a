//! A model that is given as an initial state and a step function, and its counterexamples.
//!
//! The usual witness lets all other operations take effect at any time or never. Without hints, that search does not
//! end. So the others keep their intervals here, and only their results are ignored.

use crate::anomaly_names::anomaly_name;
use crate::exhibits;
use crate::linearizability::{Answer, Insight, check_operations, judge};
use elenchus_core::budget::Budget;
use elenchus_core::event::Index;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Exhibit, Verdict};
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::time::Duration;

/// How many operations around the failure may contradict each other. The history is already refuted, so this
/// limits only the counterexample: beyond it, the usual witness is shown.
const NEAR_MAX: usize = 64;
/// How many of them are tested for an effect that the contradiction needs. The others are not shown.
const CAUSES_MAX: usize = 16;

pub(super) struct StepModel<'f, S, O, R> {
    pub initial: S,
    pub step: &'f (dyn Fn(&mut S, &O) -> R + Sync),
}

/// A result of `None` is not checked.
type Recorded<O, R> = Operation<O, Option<R>>;

impl<S, O, R> StepModel<'_, S, O, R>
where
    Self: Insight<Op = O, Ret = Option<R>>,
    O: Clone,
    R: Clone,
{
    pub fn check(&self, operations: &[Operation<O, R>], budget: &Budget) -> Verdict {
        let recorded = |it: &Operation<O, R>| {
            let Operation { process, op, outcome, call, done, called, ended } = it.clone();
            Operation { process, op, outcome: outcome.map(Some), call, done, called, ended }
        };
        let all: Vec<_> = operations.iter().map(recorded).collect();
        let mut verdict = check_operations(self, &all, &budget.clone().with_evidence(Duration::ZERO));
        let Some(anomaly) = verdict.anomalies.first_mut() else {
            let blamed = "the step function, which must accept operations in any order, panicked";
            return Verdict { why: verdict.why.replace("the checker panicked", blamed), ..verdict };
        };
        let failed = all.iter().find(|it| it.call == anomaly.operations[0].call).expect("it is one of them");
        let mut near = exhibits::nearest(&Vec::from_iter(&all), failed, NEAR_MAX);
        near.order_by_key(|it| (it.call != failed.call, it.done.abs_diff(failed.done)));
        let near: Vec<Index> = near.iter().map(|it| it.call).collect();
        let limit = budget.clone().within(budget.evidence_max);
        let Some(results) = self.contradiction(&all, &near, &limit) else {
            return check_operations(self, &all, budget);
        };
        let is_cause = |call: &&Index| self.refutes(&all, &results, Some(**call), &limit) == Some(false);
        let causes: Vec<_> =
            near.iter().filter(|call| !results.contains(call)).take(CAUSES_MAX).filter(is_cause).collect();
        let last =
            all.iter().filter(|it| results.contains(&it.call)).max_by_key(|it| it.done).unwrap_or(failed);
        let exhibit = |it: &Recorded<O, R>| Exhibit {
            guilty: it.call == last.call,
            ..Exhibit::of(it, self.describe(&it.op, &it.outcome))
        };
        let shown = all.iter().filter(|it| results.contains(&it.call) || causes.contains(&&it.call));
        anomaly.operations = shown.map(exhibit).collect();
        let quoted = anomaly.operations.iter().filter(|it| results.contains(&it.call));
        let quoted: Vec<_> = quoted.map(|it| format!("`{}`", it.text)).collect();
        let what = match quoted.len() {
            1 | 2 => quoted.join(" and "),
            count => format!("the results of {count} operations, up to `{}`", exhibit(last).text),
        };
        let name = anomaly_name(&anomaly.class);
        anomaly.sentence =
            format!("{name}: no order explains {what}, whatever the other operations returned");
        Verdict { why: anomaly.sentence.clone(), ..verdict }
    }

    /// A few of the `near` calls whose results contradict each other.
    fn contradiction(&self, all: &[Recorded<O, R>], near: &[Index], budget: &Budget) -> Option<Vec<Index>> {
        let refutes = |held: &[Index]| self.refutes(all, held, None, budget) == Some(true);
        let mut counts = (0..=NEAR_MAX.ilog2()).map(|power| near.len().min(1 << power));
        let mut held = near[..counts.find(|count| refutes(&near[..*count]))?].to_vec();
        for at in (0..held.len()).rev() {
            let call = held.remove(at);
            if !refutes(&held) {
                held.insert(at, call);
            }
        }
        Some(held)
    }

    /// Whether the results of the `held` calls alone refute, without the `removed` one; `None` if that is undecided.
    fn refutes(
        &self,
        all: &[Recorded<O, R>],
        held: &[Index],
        removed: Option<Index>,
        budget: &Budget,
    ) -> Option<bool> {
        // What is called later cannot precede a held operation.
        let is_held = |it: &Recorded<O, R>| held.contains(&it.call) && !it.outcome.is_info();
        let end = all.iter().filter(|it| is_held(it)).map(|it| it.done).max().unwrap_or(0);
        let relaxed = |it: &Recorded<O, R>| match it.outcome {
            Outcome::Ok(_) if !is_held(it) => Operation { outcome: Outcome::Ok(None), ..it.clone() },
            Outcome::Fail(_) if !is_held(it) => {
                Operation { outcome: Outcome::not_done("ignored"), ..it.clone() }
            }
            _ => it.clone(),
        };
        let kept = all.iter().take_while(|it| it.call < end).filter(|it| Some(it.call) != removed);
        match judge(self, &kept.map(relaxed).collect::<Vec<_>>(), budget).first().map(|it| &it.answer) {
            None | Some(Answer::Linearizable) => Some(false),
            Some(Answer::Refuted { .. }) => Some(true),
            Some(Answer::Unknown { .. }) => None,
        }
    }
}

impl<S, O, R> Model for StepModel<'_, S, O, R>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Clone + Debug + PartialEq + Send + Sync,
    R: Clone + Debug + PartialEq + Send + Sync,
{
    type Op = O;
    type Ret = Option<R>;
    type Key = ();
    type State = S;

    fn init(&self, (): &()) -> S {
        self.initial.clone()
    }

    fn step(&self, state: &S, op: &O, outcome: &Outcome<Option<R>>) -> impl IntoIterator<Item = S> {
        let mut next = state.clone();
        let expected = (self.step)(&mut next, op);
        let is_possible = match outcome {
            Outcome::Ok(Some(result)) => *result == expected,
            Outcome::Fail(Failure::Refused(Some(Some(saw)))) => *saw == expected && next == *state,
            Outcome::Fail(_) => next == *state,
            Outcome::Ok(None) | Outcome::Info(_) => true,
        };
        is_possible.then_some(next)
    }

    fn key(&self, _: &O) {}

    fn describe(&self, op: &O, outcome: &Outcome<Option<R>>) -> String {
        match outcome {
            Outcome::Ok(Some(result)) => format!("{op:?} → {result:?}"),
            Outcome::Ok(None) => format!("{op:?}"),
            Outcome::Fail(Failure::Refused(Some(Some(saw)))) => format!("{op:?} refused, saw {saw:?}"),
            Outcome::Fail(Failure::Refused(_)) => format!("{op:?} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{op:?} failed"),
            Outcome::Info(_) => format!("{op:?} (indeterminate)"),
        }
    }

    /// Only hashing sees the heap of any type. Collections have spare capacity, so its bytes count twice.
    fn weight(&self, state: &S) -> usize {
        let mut bytes = ByteCount(0);
        state.hash(&mut bytes);
        size_of::<S>() + 2 * bytes.0
    }
}

impl<S, O, R> Insight for StepModel<'_, S, O, R>
where
    Self: Model,
{
    fn key_text(&self, _: &Self::Key) -> Option<String> {
        None
    }
}

struct ByteCount(usize);

impl Hasher for ByteCount {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}
