//! The operations after healing: each operation once more, then the final ones.
//!
//! Other workloads show recovery with a write to a fresh key. Here it is not known which operations
//! write, so each of them must be answered again. They are recorded like any other, and come before
//! the final operations, which therefore see their effects. Operations that depend on replies cannot
//! be made to order, so their sequence goes on until each has come up.

use super::argument::{Replies, Source};
use super::generator::{SharedOperations, by_weight};
use super::{CustomSpec, OperationSpec};
use crate::final_reads::FinalReads;
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What, sleep};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Slot;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

/// The pause after a node did not answer.
const PAUSE: Duration = Duration::from_millis(200);
/// The first unique value of this phase. No main phase reaches it, and it fits 32 bits.
const FIRST_UNIQUE: i64 = 1_000_000_000;
/// After so many answers, a sequence is no longer expected to come up with a function that it has not.
const ANSWERS_MAX: u32 = 200;

/// Steps that run one after the other. Those that have not ended see every event.
pub(super) struct FinalPhase(VecDeque<Box<dyn Generator<Call, Value>>>);

impl FinalPhase {
    pub fn new(
        spec: &CustomSpec,
        shape: &Shape,
        converges: bool,
        wait: Duration,
        sequence: Option<SharedOperations>,
    ) -> FinalPhase {
        let source = Source { rng: shape.seed.stream("final").rng(), next_unique: FIRST_UNIQUE };
        let source = Rc::new(RefCell::new(source));
        let mut steps: VecDeque<Box<dyn Generator<Call, Value>>> = VecDeque::new();
        steps.push_back(Box::new(Recovering {
            pending: spec.operations.iter().map(|operation| operation.f.name()).collect(),
            sequence,
            tried: BTreeSet::new(),
            answers: 0,
            operations: spec.operations.clone(),
            source: source.clone(),
            key: Value::Int(0),
            has_succeeded: BTreeMap::new(),
            nodes: vec![Node::default(); shape.nodes.min(shape.concurrency) as usize],
            waits_for_nodes: spec.finals.is_empty() || !wait.is_zero(),
            until: None,
        }));
        if !wait.is_zero() {
            steps.push_back(Box::new(sleep(wait)));
        }
        for (number, operation) in (1..).zip(spec.finals.clone()) {
            let source = source.clone();
            let is_compared = converges && number == spec.finals.len();
            steps.push_back(Box::new(FinalReads::new(
                shape.nodes,
                [Value::Int(0)],
                |call: &Call| call.key.iter().cloned().collect(),
                move |key| call(&operation, key, &mut source.borrow_mut()),
                if is_compared { agree } else { |_, _| true },
            )));
        }
        FinalPhase(steps)
    }
}

impl Generator<Call, Value> for FinalPhase {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        while let Some(step) = self.0.front_mut() {
            match step.next(cx) {
                Next::Done => drop(self.0.pop_front()),
                next => return next,
            }
        }
        Next::Done
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Call, Value>) {
        self.0.iter_mut().for_each(|step| step.update(cx, event));
    }
}

fn call(operation: &OperationSpec, key: &Value, source: &mut Source) -> Call {
    Call {
        f: operation.f.name(),
        key: Some(key.clone()),
        value: operation.value.draw(source, &mut None, &Replies::default()),
    }
}

/// Like the convergence checker, it ignores the order of a list.
fn agree(one: &Value, other: &Value) -> bool {
    let sorted = |value: &Value| {
        let mut items = value.as_items()?.to_vec();
        items.sort();
        Some(items)
    };
    one == other || sorted(one).is_some_and(|items| Some(items) == sorted(other))
}

/// Sends operations, one at a time to each node, until each operation has been answered.
struct Recovering {
    operations: Vec<OperationSpec>,
    /// The functions that have not been answered since healing.
    pending: BTreeSet<&'static str>,
    /// The operations of the main phase, if they depend on replies.
    sequence: Option<SharedOperations>,
    /// The functions that have been sent since healing, and the number of answers.
    tried: BTreeSet<&'static str>,
    answers: u32,
    source: Rc<RefCell<Source>>,
    /// The last key of the main phase.
    key: Value,
    /// For each operation that the main phase invoked, whether it ever succeeded there.
    has_succeeded: BTreeMap<&'static str, bool>,
    nodes: Vec<Node>,
    /// Whether every node must answer too, since no final operation will ask it in time.
    waits_for_nodes: bool,
    /// When it gives up; `None` during the main phase.
    until: Option<Time>,
}

#[derive(Clone, Default)]
struct Node {
    attempts: usize,
    due: Time,
    has_answered: bool,
}

impl Generator<Call, Value> for Recovering {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        let until = *self.until.get_or_insert_with(|| {
            // An operation that never worked cannot recover. The statistics report it.
            self.pending.extend(self.has_succeeded.keys());
            self.pending.retain(|f| self.has_succeeded.get(f) != Some(&false));
            // The history must show that the cluster had its full time.
            cx.now + RECOVERY_TIME_MAX + 2 * PAUSE
        });
        let is_asked = |node: &Node| !self.pending.is_empty() || (self.waits_for_nodes && !node.has_answered);
        if cx.now >= until || !self.nodes.iter().any(is_asked) {
            return if cx.all_free() { Next::Done } else { Next::Wait(None) };
        }
        let mut wake = until;
        for (slot, node) in (0..).map(Slot).zip(&mut self.nodes) {
            if !cx.is_free(slot) || !is_asked(node) {
                continue;
            }
            if node.due > cx.now {
                wake = wake.min(node.due);
                continue;
            }
            node.attempts += 1;
            if let Some(sequence) = &self.sequence {
                return sequence.invoke(slot);
            }
            let source = &mut self.source.borrow_mut();
            // An operation that stays broken must not make the node look silent.
            let operation = if self.pending.is_empty() || (!node.has_answered && node.attempts % 2 == 0) {
                by_weight(self.operations.iter(), &mut source.rng)
            } else {
                let is_pending = |operation: &&OperationSpec| self.pending.contains(operation.f.name());
                *source.rng.pick(&Vec::from_iter(self.operations.iter().filter(is_pending)))
            };
            return Next::Invoke(slot, Action::Client(call(operation, &self.key, source)));
        }
        Next::Wait(Some(wake))
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Call, Value>) {
        self.sequence.iter_mut().for_each(|sequence| sequence.update(cx, event));
        let What::Done(call, outcome) = &event.what else { return };
        if self.until.is_none() {
            *self.has_succeeded.entry(call.f).or_default() |= outcome.is_ok();
            self.key = call.key.clone().unwrap_or(Value::Int(0));
        } else if let Some(node) = self.nodes.get_mut(event.slot.0 as usize) {
            self.tried.insert(call.f);
            if matches!(outcome, Outcome::Ok(_) | Outcome::Fail(Failure::Refused(_))) {
                node.has_answered = true;
                self.pending.remove(call.f);
                self.answers += 1;
                if self.sequence.is_some() && self.answers >= ANSWERS_MAX {
                    self.pending.retain(|f| self.tried.contains(f));
                }
            } else {
                node.due = event.time + PAUSE;
            }
        }
    }
}
