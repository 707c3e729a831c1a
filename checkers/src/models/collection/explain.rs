//! Explains an anomaly of a queue or a bag by the operations that contradict each other.
//!
//! The witness is checked again with all other operations released, so that the witness alone proves the
//! reason.

use super::Reason;
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use crate::models::intervals::NO_OPERATION;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::fmt::Display;

/// A model of a collection that is checked without search.
pub trait CollectionModel: Insight {
    /// Whether these operations of one key are linearizable, or why not; `None` if this cannot be decided.
    fn decide(&self, tasks: &[Task<'_, Self>]) -> Option<Result<(), Reason>>
    where
        Self: Sized;

    /// The value that an operation adds.
    fn added_value(op: &Self::Op) -> Option<&Value>;

    /// The value that an answer contains.
    fn returned_value(outcome: &Outcome<Self::Ret>) -> Option<&Value>;

    /// How messages name the operations.
    const WORDING: Wording;
}

/// The words for the operations of a collection.
pub struct Wording {
    pub added: &'static str,
    pub removed: &'static str,
    /// The class of an anomaly in which a value is removed twice.
    pub removed_twice: &'static str,
}

/// The result as an answer of [`Insight::shortcut`].
pub fn shortcut<M: CollectionModel>(model: &M, tasks: &[Task<'_, M>]) -> Option<Shortcut> {
    Some(match model.decide(tasks)? {
        Ok(()) => Shortcut::Linearizable,
        Err(reason) => Shortcut::Refuted(reason.ids()),
    })
}

/// The class and the message of an anomaly.
pub fn explain<M: CollectionModel>(model: &M, case: &Case<'_, M>) -> Telling {
    let doubt = Outcome::info("released");
    let held = |operation: &Operation<M::Op, M::Ret>| {
        case.witness.binary_search_by_key(&operation.call, |o| o.call).is_ok()
    };
    let numbered = case.operations.iter().copied().zip(0..);
    let mut tasks: Vec<Task<'_, M>> = numbered
        .filter_map(|(operation, id)| match held(operation) {
            true => Task::new(operation, id),
            false => Some(Task::released(operation, id, &doubt)),
        })
        .collect();
    tasks.order_by_key(|task| task.call);
    let explanation = match model.decide(&tasks) {
        Some(Err(reason)) => Explainer { model, case }.explain(&reason),
        _ => None,
    };
    explanation.unwrap_or_else(|| case.plainly(model))
}

struct Explainer<'c, 'h, M: Model> {
    model: &'c M,
    case: &'c Case<'h, M>,
}

impl<M: CollectionModel> Explainer<'_, '_, M> {
    /// `None` if the reason is too complex for one sentence.
    fn explain(&self, reason: &Reason) -> Option<Telling> {
        let Wording { added, removed, removed_twice } = M::WORDING;
        let name = |id: &u32| self.name(*id);
        let (class, sentence, named) = match reason {
            Reason::RemovedTwice { first, second } => {
                let (value, of) = (self.value(*first)?, self.case.of_key());
                let both = format!("{} and {} both {removed} {value}{of}", name(first), name(second));
                (
                    removed_twice,
                    format!("{both}, which was {added} only once"),
                    self.by_return(&[*first, *second]),
                )
            }
            Reason::NeverAdded { seen } => return self.never_added(*seen),
            Reason::AddedLater { seen, added: add } => {
                let sentence = format!(
                    "{} returned before {} began, and no other operation {added} {}{}",
                    name(seen),
                    name(add),
                    self.value(*seen)?,
                    self.case.of_key()
                );
                ("future-value", sentence, vec![*seen, *add])
            }
            Reason::AlreadyRemoved { seen, removed: removal } => {
                let (value, of) = (self.value(*seen)?, self.case.of_key());
                let sentence = format!(
                    "{} returned before {} began, and {value}{of} was {added} only once",
                    name(removal),
                    name(seen),
                );
                ("reappeared", sentence, vec![*seen, *removal])
            }
            Reason::TwoHeads { values: [[first, last], [second, second_last]], .. } => {
                let sentence = match second == second_last {
                    true => format!(
                        "{} returned {}{} while {} was at the head: {} had already returned, and {} had \
                         not been called yet",
                        name(second),
                        self.value(*second)?,
                        self.case.of_key(),
                        self.value(*first)?,
                        name(first),
                        name(last),
                    ),
                    false => format!(
                        "{} returned before {} was called, and {} before {}, so {} and {} would each have \
                         to reach the head first",
                        name(first),
                        name(second_last),
                        name(second),
                        name(last),
                        self.value(*first)?,
                        self.value(*second)?,
                    ),
                };
                let named = match second == second_last {
                    true => vec![*second, *first, *last],
                    false => self.by_return(&[*first, *last, *second, *second_last]),
                };
                ("two-heads", sentence, named)
            }
            Reason::Overtaken { ahead: [inside, last], behind: [add, first], others }
                if others.is_empty() =>
            {
                let (ahead, behind) = (self.value(*last)?, self.value(*first)?);
                let sentence = format!(
                    "{behind} overtook {ahead}{}: {}, but {} was called only after {} had returned",
                    self.case.of_key(),
                    self.inside_before(*inside, ahead, &name(add)),
                    name(last),
                    name(first)
                );
                ("out-of-order", sentence, vec![*first, *inside, *add, *last])
            }
            Reason::NeverEmpty { empty, inside } => {
                let found = format!("{} found nothing{}", name(empty), self.case.of_key());
                let mut named = vec![*empty];
                named.extend(inside.as_flattened().iter().filter(|_| inside.len() == 1));
                let sentence = match &inside[..] {
                    [[from, to]] => format!(
                        "{found}, although {} was definitely present: {}, and {} was called only afterwards",
                        self.value(*to)?,
                        self.inside_before(*from, &"it", "it"),
                        name(to)
                    ),
                    many => {
                        let values: Vec<_> =
                            many.iter().filter_map(|[_, to]| self.value(*to)).map(Value::to_string).collect();
                        format!(
                            "{found}, although at every moment one of {} was definitely present",
                            values.join(", ")
                        )
                    }
                };
                ("false-empty", sentence, named)
            }
            Reason::NotRemoved { values, .. } => {
                let [inside, add, first] = values.first()?;
                let sentence = format!(
                    "{} returned{}, although another value was ahead: {}, and no operation could have \
                     {removed} that value by then",
                    name(first),
                    self.case.of_key(),
                    self.inside_before(*inside, &"it", &name(add))
                );
                ("lost-value", sentence, vec![*first, *inside, *add])
            }
            Reason::TooFewRemovals { empty, inside, .. } => {
                // A removal outside the witness counts as indeterminate here, but the reader sees its value.
                let returned: HashSet<_> =
                    self.case.operations.iter().filter_map(|o| M::returned_value(&o.outcome)).collect();
                let is_left = |id: &&u32| self.value(**id).is_some_and(|value| !returned.contains(value));
                let left = *inside.iter().find(is_left).or(inside.first())?;
                let sentence = format!(
                    "{} found nothing{}, although {} was present: no operation is known to have {removed} \
                     it, and there are too few indeterminate operations to have {removed} all values",
                    name(empty),
                    self.case.of_key(),
                    self.value(left)?,
                );
                ("false-empty", sentence, vec![*empty, left])
            }
            Reason::Overtaken { .. } | Reason::Unexplained { .. } => return None,
        };
        Some(self.explanation(class, sentence, &named))
    }

    fn never_added(&self, seen: u32) -> Option<Telling> {
        let (value, observer) = (self.value(seen)?, self.operation(seen)?);
        let undone = |o: &Operation<M::Op, M::Ret>| {
            M::added_value(&o.op) == Some(value)
                && matches!(o.outcome, Outcome::Fail(Failure::NotDone(_)))
                && !observer.precedes(o)
        };
        let added = M::WORDING.added;
        let returned = format!("{} returned {value}{}", self.name(seen), self.case.of_key());
        Some(match (0..).zip(&self.case.operations).find(|(_, operation)| undone(operation)) {
            None => {
                self.explanation("phantom-value", format!("{returned}, which was never {added}"), &[seen])
            }
            Some((id, _)) => {
                let why = format!(
                    "although {} had no effect and no other operation {added} {value}",
                    self.name(id)
                );
                self.explanation("aborted-value", format!("{returned}, {why}"), &[seen, id])
            }
        })
    }

    fn explanation(&self, class: &'static str, sentence: String, named: &[u32]) -> Telling {
        let named = named.iter().filter_map(|id| self.operation(*id)).map(|o| o.call).collect();
        Telling { class, sentence, named }
    }

    /// Operations that contradict each other equally, the one that returned last first: it is blamed.
    fn by_return(&self, ids: &[u32]) -> Vec<u32> {
        let mut ids = ids.to_vec();
        ids.order_by_key(|id| Reverse(self.operation(*id).map(|operation| operation.done)));
        ids
    }

    fn operation(&self, id: u32) -> Option<&Operation<M::Op, M::Ret>> {
        self.case.operations.get(id as usize).copied().filter(|_| id != NO_OPERATION)
    }

    /// `` `dequeue 3` by process 2 ``
    fn name(&self, id: u32) -> String {
        self.operation(id).map_or_else(
            || "no operation".to_owned(),
            |o| format!("`{}` by process {}", self.model.describe(&o.op, &o.outcome), o.process),
        )
    }

    /// How it is known that a value was inside before an operation began.
    fn inside_before(&self, inside: u32, value: &dyn Display, began: &str) -> String {
        match self.operation(inside) {
            Some(_) => format!("{} had returned before {began} began", self.name(inside)),
            None => format!("{value} was present from the start"),
        }
    }

    /// The value that an operation added or returned.
    fn value(&self, id: u32) -> Option<&Value> {
        let operation = self.operation(id)?;
        M::added_value(&operation.op).or_else(|| M::returned_value(&operation.outcome))
    }
}
