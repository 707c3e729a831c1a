//! Linearizability: every operation appears to take effect at one moment between its call and its return
//! (Herlihy & Wing 1990).
//!
//! [`judge()`] decides a list of operations of any [`Model`] exactly, key by key; [`Linearizability`] is the
//! checker that decodes a history, checks it and writes the verdict. A model can provide more than its
//! sequential specification through [`Insight`]: a faster decision, and an explanation of an anomaly.
//!
//! An answer is exact or it is `unknown`: the search is limited in time and memory, never in depth. No
//! heuristic is used that could make an answer wrong.
//!
//! | module | contents |
//! |---|---|
//! | `judge` | one answer for each key, keys in parallel |
//! | `by_key`, `recorded_keys` | the same for a recorded history, which is decoded key by key and may still grow |
//! | `final_state` | the state after a linearization, with which later reads are compared |
//! | `task` | an operation as the algorithms use it |
//! | `schedule` | one key's operations prepared for the search: slots, classes of indeterminate ones |
//! | `observers` | until when a state can be observed, so that others can be merged or left out |
//! | `search` | the exact search, `breadth_first` and `depth_first`, both over a `search_state`; they return a `search_result` |
//! | `step_function` | the searches that compete with it on a model without hints |
//! | `program` | the search on a model that is the user's program |
//! | `erased_model` | a model without its types: the search handles numbers of states and operations |
//! | `frontier`, `counts`, `states`, `slot_set` | configurations and their parts |
//! | `linearizations` | the order of operations behind each configuration |
//! | `shortcut` | a model's decision without a search, and the first return at which a history fails |
//! | `sums` | the shortcut of models whose updates add amounts |
//! | `time_estimate` | whether that decision would be made before the deadline |
//! | `witness` | the few operations that prove that a key is not linearizable |
//! | `verdict` | the verdict: sentences, figures, and whether enough was examined |
//! | `unexamined` | answers in the log that the model does not check |
//! | `usage` | time, memory and steps used, against the budget |
//! | `without_shortcut` | a model that is always checked by search, for tests and benchmarks |

mod breadth_first;
mod by_key;
mod counts;
mod depth_first;
mod erased_model;
mod final_state;
mod frontier;
mod hash_index;
mod judge;
mod linearizations;
mod observers;
pub mod program;
mod recorded_keys;
mod schedule;
mod search;
mod search_result;
mod search_state;
mod shortcut;
mod slot_set;
mod states;
pub(crate) mod step_function;
pub(crate) mod sums;
mod task;
mod time_estimate;
mod unexamined;
mod unsound;
mod usage;
mod verdict;
mod without_shortcut;
mod witness;

#[cfg(test)]
pub(crate) mod tests;

pub use judge::{Answer, Finding, judge};
pub use shortcut::Shortcut;
pub(crate) use task::NEVER;
pub use task::{Position, Task};
pub(crate) use usage::Spent;
pub use without_shortcut::WithoutShortcut;
pub use witness::{Evidence, evidence};

pub use verdict::NAME;

use crate::vacuity::Coverage;
use by_key::ByKey;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Incremental, Unwatched, Watch};
use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use elenchus_core::workload::Vocabulary;
use recorded_keys::ModelKeys;

/// What a model knows about its histories beyond the sequential specification. Every method is optional.
pub trait Insight: Model {
    /// Decides without a search whether the operations of one key are linearizable. The answer must be exact;
    /// `None` if the model cannot decide.
    fn shortcut(&self, _tasks: &[Task<'_, Self>]) -> Option<Shortcut>
    where
        Self: Sized,
    {
        None
    }

    /// Whether the `count` operations of one key are certainly linearizable, decided without keeping them. It is asked
    /// first for long keys, to save memory. After `false` the key is checked as usual. `stream` calls a
    /// function with each operation, until that returns `false`.
    fn accepts_stream(
        &self,
        _count: usize,
        _stream: impl FnOnce(&mut dyn FnMut(&Operation<Self::Op, Self::Ret>) -> bool),
    ) -> bool
    where
        Self: Sized,
    {
        false
    }

    /// As [`Insight::accepts_stream`], for a model that can also find the part of a long key that fails. It may run the
    /// stream several times.
    fn scan(&self, count: usize, stream: &mut OperationStream<'_, Self>) -> Scan
    where
        Self: Sized,
    {
        if self.accepts_stream(count, stream) { Scan::Linearizable } else { Scan::Undecided }
    }

    /// What holds for these operations, as a clause for the verdict, if the search could not decide them.
    fn weaker_guarantee(&self, _tasks: &[Task<'_, Self>]) -> Option<&'static str>
    where
        Self: Sized,
    {
        None
    }

    /// A linearization found without a search, as task numbers ([`Task::id`]) in its order: it contains every
    /// operation that returned, and the indeterminate ones that must have happened. `None` if the model knows
    /// none. It is called only with operations that are linearizable.
    fn linearization(&self, _tasks: &[Task<'_, Self>]) -> Option<Vec<u32>>
    where
        Self: Sized,
    {
        None
    }

    /// Operations of one key (indices into the list) that probably contradict the one at `failed`, the return
    /// that no linearization survived. They are tried first for the witness; a wrong guess costs only time.
    fn suspects(&self, _operations: &[&Operation<Self::Op, Self::Ret>], _failed: usize) -> Vec<usize> {
        Vec::new()
    }

    /// The name of the object in reports; `None` if there is only one object.
    fn key_text(&self, key: &Self::Key) -> Option<String> {
        Some(format!("{key:?}"))
    }

    /// A hash of a key, for a model that may have millions. It must return one for all keys or for none.
    fn key_hash(&self, _key: &Self::Key) -> Option<u64> {
        None
    }

    /// Explains the anomaly in a sentence and classifies it. Called with the evidence of a refuted key.
    fn tell(&self, case: &Case<'_, Self>) -> Telling
    where
        Self: Sized,
    {
        case.plainly(self)
    }

    /// The operations that are shown as the proof, in the order of their calls. By default this is the
    /// witness; a model may show more or fewer where that is easier to follow.
    fn proof<'h>(&self, case: &Case<'h, Self>) -> Vec<&'h Operation<Self::Op, Self::Ret>>
    where
        Self: Sized,
    {
        case.witness.clone()
    }

    /// The values that an operation found, other than initial ones. A counterexample shows who wrote them.
    fn values_found(&self, _operation: &Operation<Self::Op, Self::Ret>) -> Vec<Value> {
        Vec::new()
    }

    /// Whether an operation writes a value that [`Insight::values_found`] returned.
    fn writes_value(&self, _operation: &Operation<Self::Op, Self::Ret>, _value: &Value) -> bool {
        false
    }
}

/// Calls a function with each operation of a key, until that returns `false`.
pub type OperationStream<'s, M> =
    dyn FnMut(&mut dyn FnMut(&Operation<<M as Model>::Op, <M as Model>::Ret>) -> bool) + 's;

/// The result of [`Insight::scan`].
#[derive(Debug)]
pub enum Scan {
    /// The operations are linearizable.
    Linearizable,
    /// They are not. Those with these calls first fail at the same return, and include the evidence.
    Excerpt(Vec<Index>),
    /// The key must be checked as usual.
    Undecided,
}

/// One refuted key, for which a model writes an explanation.
pub struct Case<'h, M: Model> {
    /// The name of the object; `None` if there is only one.
    pub key: Option<String>,
    /// All operations of the key, in the order of their calls.
    pub operations: Vec<&'h Operation<M::Op, M::Ret>>,
    /// The operations that prove the violation.
    pub witness: Vec<&'h Operation<M::Op, M::Ret>>,
    /// The operation of the witness at whose return no linearization is left.
    pub guilty: &'h Operation<M::Op, M::Ret>,
}

/// The explanation of an anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Telling {
    /// A stable name: `stale-read`, `nonlinearizable`…
    pub class: &'static str,
    /// A sentence that quotes the operations.
    pub sentence: String,
    /// The calls of the operations that the sentence quotes. They are shown with the proof. The first is the one
    /// that the sentence blames, and is marked.
    pub named: Vec<Index>,
}

impl<M: Model> Case<'_, M> {
    /// An explanation that works for every model.
    pub(crate) fn plainly(&self, model: &M) -> Telling {
        let guilty = model.describe(&self.guilty.op, &self.guilty.outcome);
        let sentence = plain_sentence(&guilty, self.guilty.process, &self.of_key(), self.witness.len());
        Telling { class: "nonlinearizable", sentence, named: vec![self.guilty.call] }
    }

    /// ` of key 4`, or an empty string if there is only one object.
    pub(crate) fn of_key(&self) -> String {
        self.key.as_ref().map_or_else(String::new, |key| format!(" of key {key}"))
    }
}

/// Larger witnesses are neither shown in full nor counted in sentences.
pub(crate) const WITNESS_SHOWN_MAX: usize = 64;

/// The explanation for a witness of this many operations.
fn plain_sentence(guilty: &str, process: Process, of: &str, witness: usize) -> String {
    match witness {
        1 => {
            format!("process {process}: `{guilty}`{of} is impossible, regardless of the other operations")
        }
        0 | WITNESS_SHOWN_MAX.. => {
            format!("no order of the operations explains `{guilty}`{of} by process {process}")
        }
        2.. => format!(
            "no order of these {witness} operations explains `{guilty}`{of} by process {process}, \
             regardless of when the others took effect"
        ),
    }
}

/// Corrects a recorded operation before it is checked.
pub type Reading<O, R> = fn(&mut Operation<O, R>);

/// Completes operations with information from the others, before they are checked. It gets all of them in the
/// order of their calls.
pub(crate) type Preparation<O, R> = fn(&mut [Operation<O, R>]);

/// Finds the keys of a history that are certainly linearizable, faster than checking them one by one.
pub(crate) type Screen<M> = fn(&M, &History) -> Screened;

/// What a [`Screen`] has accepted. These keys needed no search, and have no result that the model ignores.
#[derive(Default)]
pub(crate) struct Screened {
    pub keys: usize,
    pub operations: usize,
    pub coverage: Coverage,
    /// The calls of all other keys, in order.
    pub left: Vec<Index>,
}

/// The checker: decodes a history with a vocabulary and checks it against a model.
pub struct Linearizability<M, V: Vocabulary> {
    model: M,
    vocabulary: V,
    reading: Option<Reading<V::Op, V::Ret>>,
    preparation: Option<Preparation<V::Op, V::Ret>>,
    screen: Option<Screen<M>>,
    subject: Subject,
}

/// What a verdict is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A system under test: a history that examines too little of it is `unknown`.
    Trial,
    /// Only the recorded history: it is linearizable or not. If it examines little, the verdict says so and
    /// is still `valid`.
    History,
}

impl<M, V> Linearizability<M, V>
where
    V: Vocabulary,
    M: Insight<Op = V::Op, Ret = V::Ret>,
{
    /// Checks against `model` the operations that `vocabulary` decodes.
    pub fn new(model: M, vocabulary: V) -> Linearizability<M, V> {
        Linearizability {
            model,
            vocabulary,
            reading: None,
            preparation: None,
            screen: None,
            subject: Subject::Trial,
        }
    }

    /// Sets the subject of the verdict; the default is a trial.
    pub fn of(mut self, subject: Subject) -> Linearizability<M, V> {
        self.subject = subject;
        self
    }

    /// Corrects every operation before it is checked, for logs that record them differently.
    pub fn with_reading(mut self, reading: Reading<V::Op, V::Ret>) -> Linearizability<M, V> {
        self.reading = Some(reading);
        self
    }

    /// Prepares all operations together before they are checked, for operations whose meaning depends on
    /// others.
    pub(crate) fn with_preparation(
        mut self,
        preparation: Preparation<V::Op, V::Ret>,
    ) -> Linearizability<M, V> {
        self.preparation = Some(preparation);
        self
    }

    /// Checks most keys in bulk. A screen reads the history itself, so it knows no reading or preparation.
    pub(crate) fn with_screen(mut self, screen: Screen<M>) -> Linearizability<M, V> {
        self.screen = Some(screen);
        self
    }

    fn by_key(&self) -> Box<ByKey<'_>> {
        Box::new(ByKey::new(Box::new(ModelKeys::new(self)), self.subject))
    }
}

impl<M, V> Checker for Linearizability<M, V>
where
    V: Vocabulary,
    M: Insight<Op = V::Op, Ret = V::Ret> + Send,
{
    fn name(&self) -> &str {
        verdict::NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_watched(history, budget, &Unwatched)
    }

    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        self.by_key().finish(history, budget, watch)
    }

    fn incremental(&self) -> Option<Box<dyn Incremental + '_>> {
        Some(self.by_key())
    }
}

/// Whether operations, given in the order of their calls, are linearizable. The verdict is that of
/// `elenchus check`: a history in which no operation succeeded is `unknown`.
pub fn check_operations<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    budget: &Budget,
) -> Verdict {
    let has_success = operations.iter().any(|operation| operation.outcome.is_ok());
    check_subject(model, operations, if has_success { Subject::History } else { Subject::Trial }, budget)
}

pub(crate) fn check_subject<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    subject: Subject,
    budget: &Budget,
) -> Verdict {
    verdict::verdict(model, operations, judge(model, operations, budget), subject, budget)
}
