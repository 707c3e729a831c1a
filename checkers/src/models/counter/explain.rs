//! Explains the anomalies of counters: which value was seen, and which operations contradict it.
//!
//! An anomaly gets a specific class only if all operations on the counter prove it. Every other one is
//! `nonlinearizable`, which is always certain.

use super::chain;
use super::{Counter, CounterOp, CounterRet};
use crate::exhibits::{count, span};
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use crate::models::with_key;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;

type CounterOperation = Operation<CounterOp, CounterRet>;

impl Insight for Counter {
    fn shortcut(&self, tasks: &[Task<'_, Counter>]) -> Option<Shortcut> {
        chain::decide(self, tasks)
    }

    fn weaker_guarantee(&self, tasks: &[Task<'_, Counter>]) -> Option<&'static str> {
        chain::is_within_bounds(self, tasks)
            .then_some("every read is within its bounds, which is all that Jepsen's counter checker tests")
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn tell(&self, case: &Case<'_, Counter>) -> Telling {
        let classes =
            [Observation::duplicate, Observation::backwards, Observation::too_low, Observation::too_high];
        let others = case.witness.iter().rev().copied().filter(|o| o.call != case.guilty.call);
        let observations = std::iter::once(case.guilty).chain(others).filter_map(|operation| {
            let value = operation.op.value_before(&operation.outcome)?;
            Some(Observation { model: self, case, operation, value })
        });
        let observations: Vec<Observation<'_, '_>> = observations.collect();
        let resets = case.operations.iter().any(|o| may_change(o) && matches!(o.op, CounterOp::Reset { .. }));
        let mut classes = classes.iter().filter(|_| !resets);
        let specific = classes.find_map(|explain| observations.iter().find_map(explain));
        specific.unwrap_or_else(|| case.plainly(self))
    }
}

/// An operation, and the value of the counter just before it.
struct Observation<'c, 'h> {
    model: &'c Counter,
    case: &'c Case<'h, Counter>,
    operation: &'h CounterOperation,
    value: i128,
}

impl<'h> Observation<'_, 'h> {
    /// `` `read 5` by process 3 ``
    fn name(&self, operation: &CounterOperation) -> String {
        let what = self.model.describe(&operation.op, &operation.outcome);
        format!("`{what}` by process {}", operation.process)
    }

    /// "process 3 read `5` from key 4", or "`fetch-and-add 1 → 5` by process 3 found the value `5`".
    fn what_happened(&self) -> String {
        let (process, value, key) = (self.operation.process, self.value, with_key("from", self.case));
        match &self.operation.op {
            CounterOp::Read { .. } => format!("process {process} read `{value}`{key}"),
            _ => format!(
                "{} found the value `{value}`{}",
                self.name(self.operation),
                with_key("in", self.case)
            ),
        }
    }

    fn explanation(&self, class: &'static str, sentence: String, named: &[&CounterOperation]) -> Telling {
        let named = std::iter::once(&self.operation).chain(named).map(|o| o.call).collect();
        Telling { class, sentence, named }
    }

    fn others(&self) -> impl Iterator<Item = &'h CounterOperation> {
        let own = self.operation.call;
        self.case.operations.iter().copied().filter(move |o| o.call != own)
    }

    /// The last other operation with this property, from the witness if it has one, so that it need not grow.
    fn last_other(&self, such: impl Fn(&&CounterOperation) -> bool) -> Option<&'h CounterOperation> {
        let last = |of: &[&'h CounterOperation]| {
            of.iter().copied().rfind(|o| o.call != self.operation.call && such(o))
        };
        last(&self.case.witness).or_else(|| last(&self.case.operations))
    }

    /// Whether all amounts have the sign of this one.
    fn one_way(&self, sign: i64) -> bool {
        self.case.operations.iter().all(|o| !may_change(o) || o.op.amount().signum() * sign >= 0)
    }

    /// Two adds started from the same value, which the counter cannot have had twice.
    fn duplicate(&self) -> Option<Telling> {
        let sign = self.operation.op.amount().signum();
        if sign == 0 || !self.operation.outcome.is_ok() || !self.one_way(sign) {
            return None;
        }
        let same = |o: &&CounterOperation| {
            o.outcome.is_ok() && o.op.amount() != 0 && o.op.value_before(&o.outcome) == Some(self.value)
        };
        let other = self.last_other(|o| !self.operation.precedes(o) && same(o))?;
        let sentence = format!(
            "{}, although {} also updated the counter from that value: the same number was handed out twice",
            self.what_happened(),
            self.name(other)
        );
        Some(self.explanation("duplicate-number", sentence, &[other]))
    }

    /// Another value was seen before, from which the counter cannot have reached this one.
    fn backwards(&self) -> Option<Telling> {
        let further = |sign: i64| {
            let beyond = move |o: &&CounterOperation| {
                let left = o.op.value_before(&o.outcome).map(|value| match o.outcome.is_ok() {
                    true => value + i128::from(o.op.amount()),
                    false => value,
                });
                o.precedes(self.operation)
                    && left.is_some_and(|left| (left - self.value) * i128::from(sign) > 0)
            };
            self.one_way(sign).then(|| self.last_other(beyond)).flatten()
        };
        let (other, way) =
            further(1).map(|o| (o, "decreases")).or_else(|| further(-1).map(|o| (o, "increases")))?;
        let delay = other
            .ended
            .map_or_else(String::new, |ended| format!("{} ", span(self.operation.called.since(ended))));
        let sentence = format!(
            "{}, {delay}after {} returned; no operation {way} this counter",
            self.what_happened(),
            self.name(other)
        );
        Some(self.explanation("stale-read", sentence, &[other]))
    }

    /// The sum of the completed adds before this operation and of all other amounts of one sign that were
    /// called in time; and the number of these adds.
    fn bound(&self, sign: i64) -> (i128, usize) {
        let (mut bound, mut adds) = (i128::from(self.model.initial), 0);
        for other in self.others().filter(|o| may_change(o)) {
            let amount = other.op.amount();
            let certain = other.outcome.is_ok() && other.precedes(self.operation);
            let may = !self.operation.precedes(other) && amount.signum() == sign;
            if certain || may {
                bound += i128::from(amount);
                adds += usize::from(amount != 0);
            }
        }
        (bound, adds)
    }

    /// The value is less than the sum of the completed adds.
    fn too_low(&self) -> Option<Telling> {
        let (bound, adds) = self.bound(-1);
        let sentence = format!(
            "{}, but after {} the value must be at least {bound}",
            self.what_happened(),
            count(adds, "add")
        );
        (self.value < bound).then(|| self.explanation("counter-too-low", sentence, &[]))
    }

    /// The value is more than the sum of all adds that began in time.
    fn too_high(&self) -> Option<Telling> {
        let (bound, adds) = self.bound(1);
        let sentence = format!(
            "{}, but given the {} that began before it ended, the value can be at most {bound}",
            self.what_happened(),
            count(adds, "add")
        );
        (self.value > bound).then(|| self.explanation("counter-too-high", sentence, &[]))
    }
}

/// Whether an operation changed the counter or may have changed it.
fn may_change(operation: &CounterOperation) -> bool {
    !matches!(operation.outcome, Outcome::Fail(_))
}
