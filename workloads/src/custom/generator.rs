//! The operations while faults are injected: their keys, and for a listed workload also their functions and arguments.
//!
//! Their sequence depends on the seed alone, unless the workload [uses replies](CustomSpec::uses_replies).

use super::argument::{Replies, Source};
use super::program::ProgramGenerator;
use super::{CustomSpec, Model, OperationSpec};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::program::TestProgram;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// With a model program, a key is replaced early after so many indeterminate updates. Each of them may double the work of
/// a search that has no hints.
const INDETERMINATE_MAX: u32 = 5;

/// An endless sequence of operations.
pub struct Operations {
    spec: CustomSpec,
    source: Source,
    keys: Vec<Key>,
    next_key: i64,
    program: Option<ProgramGenerator>,
    /// The operation that each slot is running: its key, and its position among those of the key.
    running: BTreeMap<Slot, (i64, u32)>,
    /// Why there are no more operations.
    failure: Option<String>,
}

/// A key that is in use.
#[derive(Default)]
struct Key {
    number: i64,
    uses: u32,
    indeterminate: u32,
    previous: Option<i64>,
    replies: Replies,
}

impl Operations {
    pub(super) fn new(spec: &CustomSpec, seed: Seed, program: Option<Arc<dyn TestProgram>>) -> Operations {
        let count = i64::from(spec.keys.get());
        Operations {
            spec: spec.clone(),
            source: Source { rng: seed.rng(), next_unique: 1 },
            keys: (0..count).map(|number| Key { number, ..Key::default() }).collect(),
            next_key: count,
            program: program.map(ProgramGenerator::start),
            running: BTreeMap::new(),
            failure: None,
        }
    }

    /// The next operation, which this slot will run. After an error there are no more.
    pub fn draw(&mut self, slot: Slot) -> Result<Call, String> {
        if let Some(why) = &self.failure {
            return Err(why.clone());
        }
        let drawn = self.draw_call(slot);
        self.failure = drawn.as_ref().err().cloned();
        drawn
    }

    fn draw_call(&mut self, slot: Slot) -> Result<Call, String> {
        // The order of these two draws decides what a seed means.
        let listed =
            self.program.is_none().then(|| by_weight(self.spec.operations.iter(), &mut self.source.rng));
        let place = self.source.rng.below(self.keys.len() as u64);
        let key = &mut self.keys[place as usize];
        let is_too_hard = key.indeterminate >= INDETERMINATE_MAX;
        if self.spec.operations_per_key.is_some_and(|max| key.uses == max.get() || is_too_hard) {
            self.program.iter_mut().for_each(|program| program.retire(key.number));
            *key = Key { number: self.next_key, ..Key::default() };
            self.next_key += 1;
        }
        self.running.insert(slot, (key.number, key.uses));
        key.uses = key.uses.saturating_add(1);
        let (f, value) = match (&mut self.program, listed) {
            (Some(program), _) => program.next(key.number, &mut self.source.rng)?,
            (None, listed) => {
                let is_ready = |operation: &&OperationSpec| operation.value.is_ready(&key.replies);
                let ready = self.spec.operations.iter().filter(is_ready);
                let operation =
                    listed.filter(is_ready).unwrap_or_else(|| by_weight(ready, &mut self.source.rng));
                (operation.f.name(), operation.value.draw(&mut self.source, &mut key.previous, &key.replies))
            }
        };
        Ok(Call { f, key: Some(Value::Int(key.number)), value })
    }

    /// Takes the outcome of the slot's operation. Only the first call for an operation counts.
    pub fn complete(&mut self, slot: Slot, call: &Call, outcome: &Outcome<Value>) {
        let Some((number, position)) = self.running.remove(&slot) else { return };
        let is_awaited = |operation: &OperationSpec| operation.value.sources().contains(&call.f);
        let is_hard = outcome.is_info()
            && matches!(self.spec.model, Some(Model::Program(_)))
            && !self.spec.is_read(call.f);
        // A key that was replaced meanwhile is of no more use.
        let Some(key) = self.keys.iter_mut().find(|key| key.number == number) else { return };
        key.indeterminate += u32::from(is_hard);
        if let Some(program) = &mut self.program {
            program.complete(number, position, outcome);
        }
        if let Outcome::Ok(result) = outcome
            && self.spec.operations.iter().any(is_awaited)
        {
            key.replies.add(call.f, result);
        }
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.clone()
    }
}

/// Operations that the main phase and the final phase may both draw from.
#[derive(Clone)]
pub(super) struct SharedOperations {
    operations: Arc<Mutex<Operations>>,
    uses_replies: bool,
}

impl SharedOperations {
    pub fn new(operations: Operations) -> SharedOperations {
        SharedOperations {
            uses_replies: operations.spec.uses_replies(),
            operations: Arc::new(Mutex::new(operations)),
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, Operations> {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The invocation of the next operation, or the end if the generator has failed.
    pub fn invoke(&self, slot: Slot) -> Next<Call> {
        self.lock().draw(slot).map_or(Next::Done, |call| Next::Invoke(slot, Action::Client(call)))
    }
}

impl Generator<Call, Value> for SharedOperations {
    fn next(&mut self, cx: &mut Context) -> Next<Call> {
        cx.pick().map_or(Next::Wait(None), |slot| self.invoke(slot))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Call, Value>) {
        if let What::Done(call, outcome) = &event.what
            && self.uses_replies
        {
            self.lock().complete(event.slot, call, outcome);
        }
    }
}

/// Chooses one of the operations, of which there must be at least one.
pub(super) fn by_weight<'o>(
    mut operations: impl Iterator<Item = &'o OperationSpec> + Clone,
    rng: &mut Rng,
) -> &'o OperationSpec {
    let weight = |operation: &OperationSpec| u64::from(operation.weight.map_or(1, NonZeroU32::get));
    let drawn = rng.below(operations.clone().map(weight).sum());
    let mut sum = 0;
    let is_reached = |operation: &&OperationSpec| {
        sum += weight(operation);
        drawn < sum
    };
    operations.find(is_reached).expect("the number is below the sum of all weights")
}
