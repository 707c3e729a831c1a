//! Explains the anomalies of single elements: whether the element was found, and why that is impossible.
//!
//! An anomaly gets a specific class only if all operations on the element prove it. Every other one is
//! `nonlinearizable`, which is always certain.

use super::added_once;
use super::{ElementOp, ElementRet, ElementSet, Request};
use crate::exhibits::span;
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use rustc_hash::FxBuildHasher;
use std::hash::BuildHasher;

type ElementOperation = Operation<ElementOp, ElementRet>;

impl Insight for ElementSet {
    fn shortcut(&self, tasks: &[Task<'_, ElementSet>]) -> Option<Shortcut> {
        let Some(first) = tasks.first() else { return Some(Shortcut::Linearizable) };
        added_once::decide(self.initial.contains(&first.op.element), tasks)
    }

    fn key_hash(&self, key: &(Value, Value)) -> Option<u64> {
        Some(FxBuildHasher.hash_one(key))
    }

    fn key_text(&self, (key, element): &(Value, Value)) -> Option<String> {
        Some(if key.is_nil() { element.to_string() } else { format!("{key}, element {element}") })
    }

    fn tell(&self, case: &Case<'_, ElementSet>) -> Telling {
        let classes = [Observation::phantom, Observation::same_effect, Observation::stale];
        let specific = suspects(case).find_map(|guilty| {
            let found = guilty.op.present_before(&guilty.outcome)?;
            let observation = Observation { model: self, case, guilty, found };
            classes.iter().find_map(|explain| explain(&observation))
        });
        specific.unwrap_or_else(|| case.plainly(self))
    }
}

/// The guilty operation, then the rest of the witness in reverse order.
fn suspects<'c, 'h>(
    case: &'c Case<'h, ElementSet>,
) -> impl Iterator<Item = &'h ElementOperation> + use<'c, 'h> {
    let others = case.witness.iter().rev().copied().filter(|o| o.call != case.guilty.call);
    std::iter::once(case.guilty).chain(others)
}

/// One operation, and whether it found the element.
struct Observation<'c, 'h> {
    model: &'c ElementSet,
    case: &'c Case<'h, ElementSet>,
    guilty: &'h ElementOperation,
    found: bool,
}

impl<'h> Observation<'_, 'h> {
    fn present_at_first(&self) -> bool {
        self.model.initial.contains(&self.guilty.op.element)
    }

    /// The operations that made the element present (or absent) or may have done so.
    fn changes_to(&self, present: bool) -> impl Iterator<Item = &'h ElementOperation> {
        let all = self.case.operations.iter().copied();
        all.filter(move |o| {
            let found = o.op.present_before(&o.outcome);
            !is_failed(o) && o.op.present_after(&o.outcome) == Some(present) && found != Some(present)
        })
    }

    /// "process 3 found `7` in set 4 (`contains 7 → true`)", or that it did not find the element.
    fn what_happened(&self) -> String {
        let (process, element) = (self.guilty.process, &self.guilty.op.element);
        let of = if self.guilty.op.key.is_nil() {
            String::new()
        } else {
            format!(" in set {}", self.guilty.op.key)
        };
        let how = self.model.describe(&self.guilty.op, &self.guilty.outcome);
        match self.found {
            true => format!("process {process} found `{element}`{of} (`{how}`)"),
            false => format!("process {process} did not find `{element}`{of} (`{how}`)"),
        }
    }

    /// `` `add 7` by process 1 ``
    fn name(&self, operation: &ElementOperation) -> String {
        let what = self.model.describe(&operation.op, &operation.outcome);
        format!("`{what}` by process {}", operation.process)
    }

    fn explanation(&self, class: &'static str, sentence: String, named: &[&ElementOperation]) -> Telling {
        let named = std::iter::once(&self.guilty).chain(named).map(|o| o.call).collect();
        Telling { class, sentence, named }
    }

    /// The operation found the element before any operation can have added it.
    fn phantom(&self) -> Option<Telling> {
        if !self.found || self.present_at_first() || self.changes_to(true).any(|o| !self.guilty.precedes(o)) {
            return None;
        }
        let happened = self.what_happened();
        if let Some(later) = self.changes_to(true).next() {
            let sentence = format!("{happened} before {} began", self.name(later));
            return Some(self.explanation("future-read", sentence, &[later]));
        }
        let adds = |o: &&&ElementOperation| {
            o.op.request == Request::Add && o.call != self.guilty.call && !self.guilty.precedes(o)
        };
        Some(match self.case.operations.iter().filter(adds).find(|o| is_failed(o)) {
            Some(failed) => {
                let why = format!(
                    "although {} was reported as failed and no other operation added it",
                    self.name(failed)
                );
                self.explanation("aborted-read", format!("{happened}, {why}"), &[failed])
            }
            None => self.explanation("phantom-element", format!("{happened}, which no operation added"), &[]),
        })
    }

    /// Two operations had the same effect, and no operation can have undone the first one in between.
    fn same_effect(&self) -> Option<Telling> {
        let after = effect(self.guilty)?;
        let same = |o: &&&ElementOperation| {
            o.call != self.guilty.call && !self.guilty.precedes(o) && effect(o) == Some(after)
        };
        let other = self.case.witness.iter().copied().find(|o| same(&o))?;
        let times = self.changes_to(!after).count() + usize::from(self.present_at_first() != after);
        if times >= 2 {
            return None;
        }
        let sentence = format!(
            "{}, although {} had the same effect and no operation could have undone it in between",
            self.what_happened(),
            self.name(other)
        );
        Some(self.explanation(if after { "double-add" } else { "double-remove" }, sentence, &[other]))
    }

    /// The operation did not find an element that had been added, or found one that had been removed.
    fn stale(&self) -> Option<Telling> {
        let last = |of: &[&'h ElementOperation]| {
            let settles = |o: &&ElementOperation| {
                o.op.present_after(&o.outcome).or(o.op.present_before(&o.outcome)) == Some(!self.found)
                    && o.precedes(self.guilty)
                    && self
                        .changes_to(self.found)
                        .all(|change| change.precedes(o) || self.guilty.precedes(change))
            };
            of.iter().copied().filter(settles).max_by_key(|o| o.call)
        };
        let settled = last(&self.case.witness).or_else(|| last(&self.case.operations))?;
        let delay = settled
            .ended
            .map_or_else(String::new, |ended| format!("{} ", span(self.guilty.called.since(ended))));
        let undone = if self.found { "added it again" } else { "removed it" };
        let mut sentence = format!(
            "{}, {delay}after {} returned; no operation {undone} in between",
            self.what_happened(),
            self.name(settled),
        );
        let found_later =
            |o: &&&ElementOperation| self.guilty.precedes(o) && o.op.present_before(&o.outcome) == Some(true);
        let class = match self.found {
            true => "stale-read",
            false if self.case.operations.iter().any(|o| found_later(&o)) => "stale-read",
            false => {
                sentence.push_str("; it was never found later, so it was lost");
                "lost-element"
            }
        };
        Some(self.explanation(class, sentence, &[settled]))
    }
}

fn is_failed(operation: &ElementOperation) -> bool {
    matches!(operation.outcome, Outcome::Fail(_))
}

/// Whether the element is present after an operation that reported a change.
fn effect(operation: &ElementOperation) -> Option<bool> {
    let after = operation.op.present_after(&operation.outcome)?;
    (operation.outcome.is_ok() && operation.op.present_before(&operation.outcome) == Some(!after))
        .then_some(after)
}
