//! Decodes and checks the keys of a recorded history: the part of `by_key` that is compiled for each model.

use super::final_state::{final_state, keeps};
use super::hash_index::{HashIndex, Lookup};
use super::judge::{KeyResult, Limits, judge_part};
use super::unexamined::Unexamined;
use super::verdict::{JudgedHistory, ModelHistory};
use super::{Answer, Insight, Linearizability, Scan, Screened};
use crate::vacuity::{Coverage, observes};
use elenchus_core::checker::Known;
use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed, Operations};
use elenchus_core::operation::Operation;
use elenchus_core::verdict::{Anomaly, Verdict};
use elenchus_core::workload::Vocabulary;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The operations of a longer key are first offered to the model one at a time. Tests do so with all keys.
/// Unless the model accepts them all or finds the part that fails, the key is checked as usual.
const HELD_MAX: usize = if cfg!(test) { 0 } else { 1 << 14 };

/// The result of a key, and what the verdict counts of it.
#[derive(Clone)]
pub(super) struct Examined {
    pub key: usize,
    pub result: KeyResult,
    /// The calls of the operations that the result refers to, unless these are all.
    pub excerpt: Option<Vec<Index>>,
    pub coverage: Coverage,
    pub unexamined: Unexamined,
}

/// The keys of a history, numbered in the order of their first calls. An operation is the position of its call.
pub(super) trait RecordedKeys: Sync {
    /// Whether the invocation alone determines the key of an operation.
    fn has_fixed_keys(&self) -> bool;

    /// Finds the first operation that cannot be decoded.
    fn validate(&self, history: &History) -> Result<(), Malformed>;

    /// Runs the checker's preparation, if it has one. The answers that are not examined are then counted here.
    fn prepare(&mut self, history: &History) -> Result<Unexamined, Malformed>;

    /// Runs the checker's screen, if it has one.
    fn screen(&self, history: &History) -> Option<Screened>;

    /// The key of an operation.
    fn number(&mut self, history: &History, call: Index) -> Result<usize, Malformed>;

    /// The order of two keys.
    fn compare(&self, one: usize, other: usize) -> Ordering;

    /// Checks a key, unless its result is known. The anomaly has no evidence yet.
    fn examine(
        &self,
        history: &History,
        key: usize,
        calls: &[Index],
        known: Option<Known>,
        limits: &Limits<'_>,
    ) -> Result<(Examined, Option<Anomaly>), Malformed>;

    /// Remembers a state in which these linearizable operations can leave their key. Returns whether one is known.
    fn keep_final_state(&mut self, history: &History, key: usize, calls: &[Index]) -> bool;

    /// The result of a valid key with later operations, if they all agree with its final state.
    fn extended(&self, history: &History, valid: &Examined, later: &[Index]) -> Option<Examined>;

    /// Calls `verdict` with these operations.
    fn with_operations(
        &self,
        history: &History,
        calls: &[Index],
        verdict: &dyn Fn(&dyn JudgedHistory) -> Verdict,
    ) -> Result<Verdict, Malformed>;
}

/// The keys of a model.
pub(super) struct ModelKeys<'c, M: Insight, V: Vocabulary> {
    checker: &'c Linearizability<M, V>,
    keys: Vec<M::Key>,
    numbers: BTreeMap<M::Key, usize>,
    /// The same for keys that have a hash.
    hashed: HashIndex,
    /// For each key of the log, the model's key that it had last. It is nearly always the same.
    guesses: Vec<usize>,
    final_states: Vec<Option<M::State>>,
    /// All operations, if the checker has a preparation.
    prepared: Option<Operations<V>>,
    /// Their calls in the log, which a preparation may have changed in them.
    prepared_calls: Vec<Index>,
}

type Decoded<V> = Operation<<V as Vocabulary>::Op, <V as Vocabulary>::Ret>;

impl<'c, V: Vocabulary, M: Insight<Op = V::Op, Ret = V::Ret>> ModelKeys<'c, M, V> {
    pub fn new(checker: &'c Linearizability<M, V>) -> Self {
        ModelKeys {
            checker,
            keys: Vec::new(),
            numbers: BTreeMap::new(),
            hashed: HashIndex::new(),
            guesses: Vec::new(),
            final_states: Vec::new(),
            prepared: None,
            prepared_calls: Vec::new(),
        }
    }

    #[inline(never)]
    fn decode(&self, history: &History, call: Index) -> Result<Decoded<V>, Malformed> {
        if let Some(prepared) = &self.prepared {
            return Ok(prepared[self.prepared_calls.partition_point(|other| *other < call)].clone());
        }
        let Some(reading) = self.checker.reading else {
            return history.operation(&self.checker.vocabulary, call);
        };
        let mut operation = history.operation(&self.checker.vocabulary, call)?;
        reading(&mut operation);
        Ok(operation)
    }

    #[inline(never)]
    fn decode_all(&self, history: &History, calls: &[Index]) -> Result<Cow<'_, [Decoded<V>]>, Malformed> {
        if let Some(all) =
            self.prepared.as_ref().filter(|all| all.len() == calls.len() && self.keys.len() == 1)
        {
            return Ok(Cow::Borrowed(all));
        }
        let mut operations = Vec::with_capacity(calls.len());
        for call in calls {
            operations.push(self.decode(history, *call)?);
        }
        Ok(Cow::Owned(operations))
    }

    /// The last of these operations that observes the state.
    fn last_observation(&self, history: &History, calls: &[Index]) -> Option<Index> {
        let observes = |operation| observes(&self.checker.model, &operation);
        calls.iter().copied().rfind(|call| self.decode(history, *call).is_ok_and(observes))
    }

    fn count(
        &self,
        history: &History,
        operation: &Decoded<V>,
        observed_at: Option<Index>,
        examined: &mut Examined,
    ) {
        examined.coverage.add(&self.checker.model, operation, observed_at);
        if self.prepared.is_none() {
            examined.unexamined.add(history, &self.checker.vocabulary, operation);
        }
    }
}

impl<V: Vocabulary, M: Insight<Op = V::Op, Ret = V::Ret>> RecordedKeys for ModelKeys<'_, M, V> {
    fn has_fixed_keys(&self) -> bool {
        self.checker.reading.is_none() && self.checker.preparation.is_none()
    }

    fn validate(&self, history: &History) -> Result<(), Malformed> {
        history.invocations().try_for_each(|call| self.decode(history, call).map(drop))
    }

    fn prepare(&mut self, history: &History) -> Result<Unexamined, Malformed> {
        let mut unexamined = Unexamined::default();
        if let Some(preparation) = self.checker.preparation {
            self.prepared_calls = history.invocations().collect();
            let Cow::Owned(mut operations) = self.decode_all(history, &self.prepared_calls)? else {
                unreachable!("nothing is prepared yet")
            };
            operations
                .iter()
                .for_each(|operation| unexamined.add(history, &self.checker.vocabulary, operation));
            preparation(&mut operations);
            self.prepared = Some(operations);
        }
        Ok(unexamined)
    }

    fn screen(&self, history: &History) -> Option<Screened> {
        self.checker.screen.map(|screen| screen(&self.checker.model, history))
    }

    fn number(&mut self, history: &History, call: Index) -> Result<usize, Malformed> {
        let op = if self.has_fixed_keys() {
            let event = history.event_without_value(call);
            let op = self.checker.vocabulary.decode_op(event.f, event.key, &history.uncached_value(call));
            op.map_err(|what| Malformed { index: call, what })?
        } else {
            self.decode(history, call)?.op
        };
        let key = self.checker.model.key(&op);
        if let Some(hash) = self.checker.model.key_hash(&key) {
            return Ok(match self.hashed.find(hash, |number| self.keys[number as usize] == key) {
                Lookup::Known(number) => number as usize,
                Lookup::Vacant(slot) => {
                    self.hashed.fill(slot, hash, self.keys.len() as u32);
                    self.keys.push(key);
                    self.keys.len() - 1
                }
            });
        }
        let logged = history.key_id(call).unwrap_or(0) as usize;
        if self.guesses.len() <= logged {
            self.guesses.resize(logged + 1, 0);
        }
        let number = &mut self.guesses[logged];
        if self.keys.get(*number) != Some(&key) {
            *number = *self.numbers.entry(key).or_insert_with_key(|key| {
                self.keys.push(key.clone());
                self.keys.len() - 1
            });
        }
        Ok(*number)
    }

    fn compare(&self, one: usize, other: usize) -> Ordering {
        self.keys[one].cmp(&self.keys[other])
    }

    fn examine(
        &self,
        history: &History,
        key: usize,
        calls: &[Index],
        known: Option<Known>,
        limits: &Limits<'_>,
    ) -> Result<(Examined, Option<Anomaly>), Malformed> {
        let model = &self.checker.model;
        let of = |result| Examined {
            key,
            result,
            excerpt: None,
            coverage: Coverage::default(),
            unexamined: Unexamined::default(),
        };
        let key = &self.keys[key];
        let judge = |operations: &[Decoded<V>]| {
            judge_part(model, key, operations, &(0..operations.len()).collect::<Vec<_>>(), limits)
        };
        if known.is_none() && calls.get(HELD_MAX).is_some() && !limits.budget.is_over() {
            let observed_at = self.last_observation(history, calls);
            // The first run of the stream counts the operations.
            let (mut examined, mut is_whole) = (of(KeyResult::of(Known::Valid)), None);
            let scan = model.scan(calls.len(), &mut |take| {
                let has_ended = calls.iter().all(|call| {
                    let Ok(operation) = &self.decode(history, *call) else { return false };
                    if is_whole.is_none() {
                        self.count(history, operation, observed_at, &mut examined);
                    }
                    take(operation)
                });
                is_whole.get_or_insert(has_ended);
            });
            match (scan, is_whole) {
                (Scan::Linearizable, Some(true)) => return Ok((examined, None)),
                (Scan::Excerpt(calls), Some(true)) => {
                    let operations = self.decode_all(history, &calls)?;
                    let result = judge(&operations);
                    if matches!(result.answer, Answer::Refuted { .. }) {
                        let anomaly = result.anomaly(model, key, &operations);
                        return Ok((Examined { result, excerpt: Some(calls), ..examined }, anomaly));
                    }
                }
                _ => {}
            }
        }
        let operations = self.decode_all(history, calls)?;
        let observed = operations.iter().rposition(|operation| observes(model, operation));
        let observed_at = observed.map(|at| calls[at]);
        let mut examined = of(known.map_or_else(|| judge(&operations), KeyResult::of));
        operations.iter().for_each(|operation| self.count(history, operation, observed_at, &mut examined));
        let anomaly = examined.result.anomaly(model, key, &operations);
        Ok((examined, anomaly))
    }

    fn keep_final_state(&mut self, history: &History, key: usize, calls: &[Index]) -> bool {
        let operations = self.decode_all(history, calls).ok();
        let state =
            operations.and_then(|operations| final_state(&self.checker.model, &self.keys[key], &operations));
        self.final_states.resize_with(self.keys.len(), || None);
        self.final_states[key] = state;
        self.final_states[key].is_some()
    }

    fn extended(&self, history: &History, valid: &Examined, later: &[Index]) -> Option<Examined> {
        let (model, mut examined) = (&self.checker.model, valid.clone());
        for call in later {
            let operation = self.decode(history, *call).ok()?;
            keeps(model, self.final_states.get(valid.key)?.as_ref()?, &operation).then_some(())?;
            self.count(history, &operation, None, &mut examined);
            if observes(model, &operation) {
                examined.coverage.observe_all();
            }
        }
        Some(examined)
    }

    fn with_operations(
        &self,
        history: &History,
        calls: &[Index],
        verdict: &dyn Fn(&dyn JudgedHistory) -> Verdict,
    ) -> Result<Verdict, Malformed> {
        let operations = &self.decode_all(history, calls)?;
        Ok(verdict(&ModelHistory { model: &self.checker.model, operations, keys: &self.keys }))
    }
}
