//! Turns an update with its result into an operation that the model has.
//!
//! A write that returned the previous value is a cas that succeeded, and an add that returned the new count is an
//! `add-and-fetch`. The model's shortcuts and explanations then apply. Only sizes, tokens and the flags of sets need a
//! further checker.

use super::apart::{Aspect, Measures};
use super::meanings::{self, Family};
use super::measured::{self, Claim};
use super::survey::is_acknowledgement;
use crate::guarded_set::FencingTokens;
use crate::linearizability::Linearizability;
use crate::models::catalogue::{self, Choices};
use crate::models::fenced_mutex::FencedMutex;
use crate::models::lock::names::NamedLocks;
use crate::models::lock::{LockVocabulary, held_by_processes, paired, without_token};
use elenchus_core::checker::Checker;
use elenchus_core::event::{Event, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::mapping::ResultMeaning::{self, Changed, Ignored, New, Offset, Previous, Size, Token};
use elenchus_core::value::Value;
use std::borrow::Cow;

/// The results of some functions, with their meanings.
pub(super) struct Results<'a> {
    pub model: &'static str,
    pub choices: &'a Choices,
    pub meanings: &'a [(String, ResultMeaning)],
}

impl Results<'_> {
    /// The history for the model's own checker, without the results that only the further checker knows.
    pub fn for_model<'h>(&self, history: &'h History) -> Result<Cow<'h, History>, Malformed> {
        let has_refused_write =
            || history.annotated_events().any(|event| event.is_refusal() && self.is_blind(event.f));
        if self.meanings.is_empty() && !has_refused_write() {
            return Ok(Cow::Borrowed(history));
        }
        self.rewritten(history, false).map(Cow::Owned)
    }

    /// The same, where a cas that returned its new value only says that the key then had it.
    pub fn with_swaps_as_writes(&self, history: &History) -> Result<History, Malformed> {
        let write = if self.model == "kv" { "put" } else { "write" };
        let weakened = history.rewritten(&mut |call, done| {
            if let Some(done) = done.filter(|done| done.kind == Kind::Ok && &*call.f == "cas")
                && let Some([_, to]) = call.value.as_items()
                && done.value == *to
            {
                let to = to.clone();
                set(call, done, write, to, Value::str("ok"));
            }
            Ok(())
        })?;
        self.rewritten(&weakened, false)
    }

    pub fn for_further_checker(&self, history: &History) -> Result<History, Malformed> {
        self.rewritten(history, true)
    }

    /// The checker of the results that no operation of the model can express.
    pub fn further_checker(&self) -> Option<Box<dyn Checker>> {
        let families = self.meanings.iter().filter_map(|(f, meaning)| Some((self.family(f)?, *meaning)));
        let (family, _) =
            families.into_iter().find(|(family, meaning)| needs_further_checker(*family, *meaning))?;
        match (family, self.model) {
            (Family::Lock, "guarded-set") => {
                Some(Box::new(NamedLocks { checker: Box::new(FencingTokens), numbers: true }))
            }
            (Family::Lock, model) => {
                let lock = FencedMutex { reentrant: model == "reentrant-mutex" };
                let checker =
                    Linearizability::new(lock, LockVocabulary { fenced: true }).of(self.choices.subject);
                let checker =
                    checker.with_preparation(if model == "mutex" { paired } else { held_by_processes });
                Some(Box::new(NamedLocks { checker: Box::new(checker), numbers: true }))
            }
            (Family::Set, _) => (catalogue::named("element-set")?.checker)(self.choices).ok(),
            _ => Some(Box::new(Measures {
                together: measured::checker(self.model, self.choices)?,
                aspects: self.aspects(),
                choices: self.choices.clone(),
            })),
        }
    }

    /// What the results measure.
    pub fn aspects(&self) -> Vec<Aspect> {
        let aspect = |(f, meaning): &(String, ResultMeaning)| match (self.family(f)?, meaning) {
            (Family::Collection, Size | Offset) => Some(Aspect::Items),
            (Family::Cell, Size) => Some(Aspect::Length),
            (Family::Cell, Changed) => Some(Aspect::Existence),
            _ => None,
        };
        let mut aspects: Vec<Aspect> = self.meanings.iter().filter_map(aspect).collect();
        aspects.dedup();
        aspects
    }

    fn family(&self, f: &str) -> Option<Family> {
        meanings::update(self.model, f).map(|update| update.family)
    }

    /// Whether no state makes the model refuse this function.
    fn is_blind(&self, f: &str) -> bool {
        f != "cas" && self.family(f) == Some(Family::Cell)
    }

    fn rewritten(&self, history: &History, is_further: bool) -> Result<History, Malformed> {
        let is_of_set =
            is_further && meanings::updates(self.model).any(|update| update.family == Family::Set);
        history.rewritten(&mut |call, mut done| {
            let meaning = self.meanings.iter().find(|(f, _)| **f == *call.f).map(|(_, meaning)| *meaning);
            match (done.as_deref_mut(), meaning.zip(self.family(&call.f))) {
                (Some(done), _) if done.kind == Kind::Fail && self.is_blind(&call.f) => {
                    self.refused_write(call, done)
                }
                (Some(done), Some((meaning, family))) if done.kind == Kind::Ok => {
                    match needs_further_checker(family, meaning) && !is_further {
                        true if family == Family::Lock => done.value = without_token(&done.value),
                        true => done.value = call.value.clone(),
                        false => self.interpret(call, done, family, meaning)?,
                    }
                }
                _ => {}
            }
            if is_of_set {
                as_element_set(call, done);
            }
            Ok(())
        })
    }

    /// A refused write had no effect. If it says what it saw, it is a read.
    fn refused_write(&self, call: &mut Event, done: &mut Event) {
        if !done.at(0).is_refusal() {
            return;
        }
        if let Some([_, saw]) = done.error.take().as_ref().and_then(Value::as_items) {
            done.kind = Kind::Ok;
            set(call, done, if self.model == "kv" { "get" } else { "read" }, Value::Nil, saw.clone());
        }
    }

    fn interpret(
        &self,
        call: &mut Event,
        done: &mut Event,
        family: Family,
        meaning: ResultMeaning,
    ) -> Result<(), String> {
        let argument = call.value.clone();
        let result = done.value.clone();
        let f = call.f.clone();
        let unfit = |what: &str| {
            format!("with `{}`, expected {what} as the result, found {result}", meaning.rule(&f))
        };
        let is_absent_value =
            family == Family::Cell && meaning == Previous && result.is_nil() && &*f != "cas";
        let is_flag = meaning == Changed && matches!(result, Value::Bool(_));
        let is_stored_flag =
            meaning == Previous && matches!(result, Value::Bool(_)) && matches!(argument, Value::Bool(_));
        let repeats_pair =
            &*f == "cas" && result.as_items().is_some() && result.as_items() == argument.as_items();
        if meaning == Ignored
            || repeats_pair
            || is_acknowledgement(&result) && !(is_absent_value || is_flag || is_stored_flag)
        {
            done.value = argument;
            return Ok(());
        }
        match (family, meaning) {
            (_, Token) => {}
            (Family::Counter, _) => {
                let amount = if argument.is_nil() && &*f != "add" { Some(1) } else { argument.as_int() };
                let amount = if f.starts_with("dec") { amount.and_then(i64::checked_neg) } else { amount };
                let ours = if meaning == New { "add-and-fetch" } else { "fetch-and-add" };
                set(call, done, ours, amount.map_or(argument, Value::Int), result.clone());
            }
            (Family::Cell, Previous | New) => {
                self.as_cas(call, done, meaning).ok_or_else(|| unfit("a value of the key"))?
            }
            (_, Changed) => {
                let has_changed = match result {
                    Value::Bool(flag) => flag,
                    Value::Int(count @ (0 | 1)) => count == 1,
                    _ => return Err(unfit("true, false, 0 or 1")),
                };
                done.value = if family == Family::Cell {
                    Claim::Existed(has_changed).encoded()
                } else {
                    Value::Bool(has_changed)
                };
            }
            (_, Size | Offset) => {
                let number = result.as_int().filter(|number| *number >= 0).ok_or_else(|| unfit("a count"))?;
                done.value = match (family, meaning) {
                    (Family::Log, Offset) => Value::vector([Value::Int(number), argument]),
                    (Family::Log, _) if number == 0 => return Err(unfit("a positive count")),
                    (Family::Log, _) => Value::vector([Value::Int(number - 1), argument]),
                    (_, Offset) => Claim::Offset(number).encoded(),
                    _ => Claim::Size(number).encoded(),
                };
            }
            _ => unreachable!("the table has no other meanings"),
        }
        Ok(())
    }

    /// Makes a cas of an update that returned the value before or after it. `None` if the values do not fit.
    fn as_cas(&self, call: &mut Event, done: &mut Event, meaning: ResultMeaning) -> Option<()> {
        // With a value for each key, a key that is absent is nil.
        let absent = self.choices.initial.clone().filter(|initial| !matches!(initial, Value::Map(_)));
        let absent = absent.unwrap_or(Value::Nil);
        let result = if done.value.is_nil() { absent.clone() } else { done.value.clone() };
        let argument = call.value.clone();
        let pair = match (&*call.f, meaning) {
            ("cas", _) => {
                let [from, to] = argument.as_items()? else { return None };
                if result != *(if meaning == New { to } else { from }) {
                    done.kind = Kind::Fail;
                    done.error = Some(Value::vector([Value::str("refused"), result]));
                }
                [from.clone(), to.clone()]
            }
            ("delete", _) => [result, absent],
            ("append", Previous) => {
                let before = if result.is_nil() { "" } else { result.as_text()? };
                let after = Value::str(&format!("{before}{}", argument.as_text()?));
                [if before.is_empty() { absent } else { result }, after]
            }
            ("append", _) => match result.as_text()?.strip_suffix(argument.as_text()?) {
                Some("") => [absent, result],
                Some(before) => [Value::str(before), result],
                // No state leads to a text that lacks the piece, and none is this symbol.
                None => [Value::Symbol("impossible".into()), result],
            },
            _ => [result, argument],
        };
        let pair = Value::vector(pair);
        set(call, done, "cas", pair.clone(), pair);
        Some(())
    }
}

fn needs_further_checker(family: Family, meaning: ResultMeaning) -> bool {
    match family {
        Family::Cell => matches!(meaning, Size | Changed),
        Family::Collection | Family::Set | Family::Lock => meaning != Ignored,
        _ => false,
    }
}

/// Replaces an operation.
fn set(call: &mut Event, done: &mut Event, f: &str, argument: Value, result: Value) {
    call.f = f.into();
    done.f = call.f.clone();
    call.value = argument;
    done.value = result;
}

/// The model of single elements has no read of all, so that one becomes a `contains` that failed.
fn as_element_set(call: &mut Event, done: Option<&mut Event>) {
    let is_read = &*call.f == "read";
    match &*call.f {
        "read" => call.f = "contains".into(),
        "write" => call.f = "add".into(),
        _ => {}
    }
    if let Some(done) = done {
        done.f = call.f.clone();
        if is_read {
            done.kind = Kind::Fail;
            done.error = None;
        }
    }
}
