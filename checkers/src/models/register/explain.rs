//! Explains the anomalies of registers: which value was seen, and why that is impossible.
//!
//! An anomaly gets a specific class only if the whole history of the key proves it. Every other one is
//! `nonlinearizable`, which is always certain.

use super::chains::Chains;
use super::possible_values::PossibleValues;
use super::{Register, RegisterOp, RegisterRet, excerpt, linearization, zones};
use crate::exhibits::span;
use crate::linearizability::{
    Case, Insight, OperationStream, Scan, Shortcut, Task, Telling, WITNESS_SHOWN_MAX,
};
use crate::models::initial_value_hint::with_initial_value_hint;
use crate::models::with_key;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use std::collections::BTreeSet;

type RegisterOperation = Operation<RegisterOp, RegisterRet>;

/// If more operations than this concern the value, guessing the witness costs more than it saves.
const SUSPECTS_MAX: usize = 8;

impl Insight for Register {
    fn shortcut(&self, tasks: &[Task<'_, Register>]) -> Option<Shortcut> {
        zones::shortcut(self, tasks)
    }

    fn accepts_stream(
        &self,
        count: usize,
        stream: impl FnOnce(&mut dyn FnMut(&RegisterOperation) -> bool),
    ) -> bool {
        Chains::of_stream(self, count, stream).is_ok_and(|mut chains| zones::accepts(&mut chains) == Ok(true))
    }

    fn scan(&self, count: usize, stream: &mut OperationStream<'_, Register>) -> Scan {
        excerpt::scan(self, count, stream)
    }

    fn linearization(&self, tasks: &[Task<'_, Register>]) -> Option<Vec<u32>> {
        linearization::linearization(self, tasks)
    }

    /// The operations that set the value seen by the failed operation (or would have set it), those that
    /// replaced that value, and the last change that was acknowledged before. Empty if values repeat often:
    /// then any operation may matter.
    fn suspects(&self, operations: &[&RegisterOperation], failed: usize) -> Vec<usize> {
        let guilty = operations[failed];
        let Some(value) = seen(guilty) else { return Vec::new() };
        let all = || operations.iter().enumerate();
        let concerned = all().filter(|(_, o)| would_set(o) == Some(value) || replaces(o, value));
        let mut suspects: Vec<usize> = concerned.map(|(i, _)| i).collect();
        if suspects.len() > SUSPECTS_MAX {
            return Vec::new();
        }
        let changes =
            |o: &RegisterOperation| o.outcome.is_ok() && would_set(o).is_some_and(|set| set != value);
        let before = all().filter(|(_, o)| o.precedes(guilty) && changes(o));
        suspects.extend(before.max_by_key(|(_, o)| o.call).map(|(i, _)| i));
        suspects
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn values_found(&self, operation: &RegisterOperation) -> Vec<Value> {
        let value = match (&operation.op, &operation.outcome) {
            // If it took effect.
            (RegisterOp::Cas { from, .. }, Outcome::Info(_)) => Some(from),
            _ => seen(operation),
        };
        value.filter(|value| self.is_seen(value) && **value != self.initial).cloned().into_iter().collect()
    }

    fn writes_value(&self, operation: &RegisterOperation, value: &Value) -> bool {
        would_set(operation) == Some(value)
    }

    fn tell(&self, case: &Case<'_, Register>) -> Telling {
        let specific = seen(case.guilty).filter(|value| self.is_seen(value)).and_then(|value| {
            let observed = ObservedValue::new(self, case, value);
            observed
                .never_written()
                .or_else(|| observed.read_before_write())
                .or_else(|| observed.lost_update())
                .or_else(|| observed.overwritten())
                .or_else(|| observed.after_newer_read())
        });
        let explanation = specific.unwrap_or_else(|| self.explain_by_possible_values(case));
        let changes =
            |o: &RegisterOperation| !matches!(o.outcome, Outcome::Fail(_)) && would_set(o).is_some();
        with_initial_value_hint(explanation, case, &self.initial, seen(case.guilty), changes)
    }
}

impl Register {
    /// Names the values that the register can have held instead, or an operation that explains the history if
    /// it took effect although it was reported as not done.
    fn explain_by_possible_values(&self, case: &Case<'_, Register>) -> Telling {
        let plain = case.plainly(self);
        let Some(possible) = PossibleValues::new(self, case) else { return plain };
        let happened = what_happened(case);
        if let Some(failed) = possible.applied_although_failed() {
            let name =
                format!("`{}` by process {}", self.describe(&failed.op, &failed.outcome), failed.process);
            let sentence = format!("{happened}; {name} would explain this, but it was reported as failed");
            return Telling { class: "aborted-read", sentence, named: vec![case.guilty.call, failed.call] };
        }
        let count = case.witness.len();
        match possible.values().as_deref() {
            None | Some([]) => plain,
            // The operation could have seen this value: its effect is what no order explains.
            Some(values) if seen(case.guilty).is_some_and(|seen| values.contains(&seen)) => plain,
            Some(values) => {
                let mut sentence =
                    format!("{happened}, but the register could only have held {}", either(values));
                if (2..WITNESS_SHOWN_MAX).contains(&count) {
                    sentence.push_str(&format!(
                        ": no order of these {count} operations explains this, regardless of when the \
                         others took effect"
                    ));
                }
                Telling { sentence, ..plain }
            }
        }
    }
}

/// The values between backticks: "1", "1 or 2", "1, 2 or 3".
fn either(values: &[&Value]) -> String {
    let texts: Vec<String> = values.iter().map(|value| format!("`{value}`")).collect();
    match texts.as_slice() {
        [rest @ .., last] if !rest.is_empty() => format!("{} or {last}", rest.join(", ")),
        texts => texts.concat(),
    }
}

/// The guilty operation: "process 3 read `17` from key 4".
fn what_happened(case: &Case<'_, Register>) -> String {
    let Operation { process, op, outcome, .. } = case.guilty;
    let of = case.of_key();
    match (op, outcome) {
        (RegisterOp::Read { .. }, Outcome::Ok(RegisterRet::Saw(value))) => {
            format!("process {process} read `{value}`{}", with_key("from", case))
        }
        (RegisterOp::Read { .. }, _) => format!("process {process} read{of}"),
        (RegisterOp::Write { value, .. }, Outcome::Fail(_)) => {
            format!("`write {value}`{of} by process {process} was refused")
        }
        (RegisterOp::Write { value, .. }, _) => {
            format!("process {process} wrote `{value}`{}", with_key("to", case))
        }
        (RegisterOp::Cas { from, to, .. }, Outcome::Fail(Failure::Refused(Some(RegisterRet::Saw(saw))))) => {
            format!("`cas {from} → {to}`{of} by process {process} was refused and saw `{saw}`")
        }
        (RegisterOp::Cas { from, to, .. }, Outcome::Fail(_)) => {
            format!("`cas {from} → {to}`{of} by process {process} was refused")
        }
        (RegisterOp::Cas { from, to, .. }, _) => {
            format!("`cas {from} → {to}`{of} by process {process} succeeded")
        }
    }
}

/// The value that an operation saw, if its outcome contains it.
fn seen(operation: &RegisterOperation) -> Option<&Value> {
    match (&operation.op, &operation.outcome) {
        (RegisterOp::Read { .. }, Outcome::Ok(RegisterRet::Saw(value))) => Some(value),
        (RegisterOp::Cas { from, .. }, Outcome::Ok(_)) => Some(from),
        (RegisterOp::Cas { .. }, Outcome::Fail(Failure::Refused(Some(RegisterRet::Saw(value))))) => {
            Some(value)
        }
        _ => None,
    }
}

/// The value that an operation would set, if that changes anything.
fn would_set(operation: &RegisterOperation) -> Option<&Value> {
    match &operation.op {
        RegisterOp::Cas { from, to, .. } if from == to => None,
        op => op.sets(),
    }
}

/// The value that the guilty operation saw, and the operations that can have set it.
struct ObservedValue<'c, 'h> {
    model: &'c Register,
    case: &'c Case<'h, Register>,
    value: &'c Value,
    /// Whether it is the initial value.
    initial: bool,
    /// The operations that set it or may have set it.
    setters: Vec<&'h RegisterOperation>,
}

impl<'c, 'h> ObservedValue<'c, 'h> {
    fn new(model: &'c Register, case: &'c Case<'h, Register>, value: &'c Value) -> ObservedValue<'c, 'h> {
        let sets =
            |o: &&RegisterOperation| !matches!(o.outcome, Outcome::Fail(_)) && would_set(o) == Some(value);
        let setters = case.operations.iter().copied().filter(sets).collect();
        ObservedValue { model, case, value, initial: model.initial == *value, setters }
    }

    /// `` `write 21` by process 1 ``
    fn name(&self, operation: &RegisterOperation) -> String {
        let what = self.model.describe(&operation.op, &operation.outcome);
        format!("`{what}` by process {}", operation.process)
    }

    fn explanation(
        &self,
        class: &'static str,
        sentence: String,
        named: Option<&RegisterOperation>,
    ) -> Telling {
        // A reader looks for the origin of the value, even where the proof does not need it.
        let origin = self.setters.iter().copied().rfind(|setter| !self.case.guilty.precedes(setter));
        let named = [Some(self.case.guilty), named, origin].into_iter().flatten().map(|o| o.call).collect();
        Telling { class, sentence, named }
    }

    /// No operation set the value, or only one that was reported as not done.
    fn never_written(&self) -> Option<Telling> {
        if self.initial || !self.setters.is_empty() {
            return None;
        }
        let in_time = self.case.operations.iter().filter(|operation| !self.case.guilty.precedes(operation));
        let failed = in_time.copied().find(|operation| would_set(operation) == Some(self.value));
        let happened = what_happened(self.case);
        Some(match failed {
            None if self.case.guilty.outcome.is_ok() && self.case.guilty.op.mutates() => {
                let why = format!("although no operation wrote `{}`", self.value);
                self.explanation("never-written", format!("{happened}, {why}"), None)
            }
            None => self.explanation("never-written", format!("{happened}, which no operation wrote"), None),
            // The cas saw its own effect, although it was refused.
            Some(own) if own.call == self.case.guilty.call => {
                let why = "which only this cas writes: it seems to have taken effect despite being refused";
                self.explanation("refused-but-applied", format!("{happened}, {why}"), None)
            }
            Some(failed) => {
                let (name, value) = (self.name(failed), self.value);
                let why =
                    format!("although {name} was reported as failed and no other operation wrote `{value}`");
                self.explanation("aborted-read", format!("{happened}, {why}"), Some(failed))
            }
        })
    }

    /// The operations that set the value began only after it was seen.
    fn read_before_write(&self) -> Option<Telling> {
        let guilty = self.case.guilty;
        if self.initial || !self.setters.iter().all(|setter| guilty.precedes(setter)) {
            return None;
        }
        let first = self.setters.first()?;
        let sentence = format!("{} before {} began", what_happened(self.case), self.name(first));
        Some(self.explanation("future-read", sentence, Some(first)))
    }

    /// Two cas replaced the same value, which no operation can have set again between them.
    fn lost_update(&self) -> Option<Telling> {
        let guilty = self.case.guilty;
        if !replaces(guilty, self.value) {
            return None;
        }
        let others = self.case.witness.iter().filter(|o| o.call != guilty.call && replaces(o, self.value));
        // Each candidate costs a pass over the history; a miss only makes the sentence less specific.
        let other = others.rev().take(SUSPECTS_MAX).find(|other| !self.may_be_set_for_each(guilty, other))?;
        let why = match self.setters.len() + usize::from(self.initial) {
            1 => "which the register held only once".to_owned(),
            _ => format!("and no operation could have written `{}` again in between", self.value),
        };
        let sentence = format!(
            "{}, although {} succeeded from the same value, {why}",
            what_happened(self.case),
            self.name(other)
        );
        Some(self.explanation("lost-update", sentence, Some(other)))
    }

    /// Whether two operations may each have found the value from another source: a setter, or the initial state.
    fn may_be_set_for_each(&self, a: &RegisterOperation, b: &RegisterOperation) -> bool {
        let before_both = |o: &RegisterOperation| o.precedes(a) && o.precedes(b);
        let overwrites =
            |o: &RegisterOperation| o.outcome.is_ok() && would_set(o).is_some_and(|set| set != self.value);
        let overwrite = self.case.operations.iter().rfind(|o| overwrites(o) && before_both(o));
        let is_source = |setter: &&&RegisterOperation| {
            !(overwrite.is_some_and(|o| setter.precedes(o)) || a.precedes(setter) && b.precedes(setter))
        };
        let sources = || self.setters.iter().filter(is_source);
        let fits = |first: &RegisterOperation, setter: &RegisterOperation, second: &RegisterOperation| {
            !(setter.precedes(first) || second.precedes(setter) || second.precedes(first))
        };
        sources().count() + usize::from(self.initial && overwrite.is_none()) > 1
            && sources().any(|setter| fits(a, setter, b) || fits(b, setter, a))
    }

    /// The value had been overwritten before it was seen.
    fn overwritten(&self) -> Option<Telling> {
        let guilty = self.case.guilty;
        // A write that begins after the value was seen explains nothing.
        let (afterwards, setters): (Vec<&RegisterOperation>, Vec<_>) =
            self.setters.iter().partition(|setter| guilty.precedes(setter));
        let overwrites = |o: &&&RegisterOperation| {
            o.outcome.is_ok()
                && would_set(o).is_some_and(|value| value != self.value)
                && o.precedes(guilty)
                && setters.iter().all(|setter| setter.precedes(o))
        };
        let latest =
            |of: &[&'h RegisterOperation]| of.iter().filter(overwrites).max_by_key(|o| o.call).copied();
        let later = latest(&self.case.witness).or_else(|| latest(&self.case.operations))?;
        // A failed write in between is the likelier cause, and `explain_by_possible_values` names it. Not so a failed
        // delete: most outages have one.
        let is_suspect = |o: &&RegisterOperation| {
            would_set(o) == Some(self.value)
                && later.precedes(o)
                && !guilty.precedes(o)
                && matches!(o.outcome, Outcome::Fail(Failure::NotDone(_)))
        };
        if !afterwards.is_empty() && !self.value.is_nil() && self.case.operations.iter().any(is_suspect) {
            return None;
        }
        let delay =
            later.ended.map_or_else(String::new, |ended| format!("{} ", span(guilty.called.since(ended))));
        let again = if self.initial && setters.is_empty() { "" } else { " again" };
        let until = if afterwards.is_empty() { "" } else { " until later" };
        let rewritten = afterwards.iter().map(|setter| setter.call).min().unwrap_or(u32::MAX);
        let mut sentence = format!(
            "{}, {delay}after {} was acknowledged; no operation wrote `{}`{again}{until}",
            what_happened(self.case),
            self.name(later),
            self.value,
        );
        let class = match (self.persists(later, rewritten), self.was_seen(would_set(later)?)) {
            (false, _) => "stale-read",
            (true, false) => {
                sentence.push_str("; the acknowledged value was never seen, so it was lost");
                "lost-write"
            }
            // That nil was seen says nothing: the key was also absent at first.
            (true, true) if would_set(later)?.is_nil() => {
                sentence.push_str("; the delete never took effect, or the value came back");
                "reappeared"
            }
            (true, true) => {
                let undone = match setters.as_slice() {
                    [] => String::new(),
                    [setter] => format!(", or {} took effect twice", self.name(setter)),
                    _ => format!(", or an operation that set `{}` took effect twice", self.value),
                };
                sentence.push_str("; the acknowledged value was seen, so it was lost later");
                sentence.push_str(&undone);
                "reappeared"
            }
        };
        Some(self.explanation(class, sentence, Some(later)))
    }

    /// The value is set once, and an earlier read has returned another one since. If real time shows that one to be
    /// newer, this is a new-old inversion (Attiya, Bar-Noy and Dolev 1995).
    fn after_newer_read(&self) -> Option<Telling> {
        let &[first, read, last] = self.case.witness.as_slice() else { return None };
        let is_read = matches!(read.op, RegisterOp::Read { .. });
        let newer =
            seen(read).filter(|value| is_read && self.model.is_seen(value) && *value != self.value)?;
        let had_value = first.outcome.is_ok() && would_set(first).or(seen(first)) == Some(self.value);
        let is_set_once = self.case.operations.iter().filter(|o| would_set(o) == Some(self.value)).count()
            + usize::from(self.initial)
            == 1;
        let are_in_order = first.precedes(read) && read.precedes(last) && last.call == self.case.guilty.call;
        (had_value && is_set_once && are_in_order).then(|| {
            let (happened, process, value) = (what_happened(self.case), read.process, self.value);
            let other = ObservedValue::new(self.model, self.case, newer);
            let is_later = |setter: &&RegisterOperation| {
                first.precedes(setter) || self.setters.iter().all(|old| old.precedes(setter))
            };
            let sentence = match !other.initial && !other.setters.is_empty() && other.setters.iter().all(is_later) {
                true => format!(
                    "{happened}, although process {process} had already read the newer value `{newer}`: once a \
                     read returns a new value, no later read may return the old one"
                ),
                false => format!(
                    "{happened}, although process {process} had read `{newer}` after {} returned; the register \
                     held `{value}` only once, so it cannot have held `{newer}` in between",
                    self.name(first)
                ),
            };
            self.explanation("nonlinearizable", sentence, Some(read))
        })
    }

    /// Whether the whole system holds the old value after `later`, and not only one node: a cas replaced it,
    /// or three processes read it before the next operation that changes the register.
    fn persists(&self, later: &RegisterOperation, rewritten: u32) -> bool {
        let after = || self.case.operations.iter().filter(|o| later.precedes(o) && o.done < rewritten);
        if after().any(|o| replaces(o, self.value)) {
            return true;
        }
        let changes =
            |o: &&&RegisterOperation| !matches!(o.outcome, Outcome::Fail(_)) && would_set(o).is_some();
        let others = self.case.operations.iter().filter(|o| o.call != later.call && o.done > later.call);
        let next_change = others.filter(changes).map(|o| o.call).min().unwrap_or(u32::MAX);
        let before_change = after().filter(|o| o.done < next_change);
        let readers: BTreeSet<_> =
            before_change.filter(|o| seen(o) == Some(self.value)).map(|o| o.process).collect();
        readers.len() >= 3
    }

    fn was_seen(&self, value: &Value) -> bool {
        self.case.operations.iter().any(|operation| seen(operation) == Some(value))
    }
}

/// Whether it is a cas that replaced `value` by another one.
fn replaces(operation: &RegisterOperation, value: &Value) -> bool {
    match &operation.op {
        RegisterOp::Cas { from, to, .. } => operation.outcome.is_ok() && from == value && to != from,
        _ => false,
    }
}
