//! Replaces the results and errors that mean "absent", "failed" or another outcome.

use super::Mapping;
use super::rule::{Ours, Rule};
use crate::access::Access;
use crate::event::{Event, Kind};
use crate::history::{History, Malformed};
use crate::value::Value;
use std::borrow::Cow;

/// The error of a refusal begins with this word.
pub(super) const REFUSED: &str = "refused";

/// The error of a refusal that saw this value, if it says so.
pub(super) fn refusal(saw: Option<Value>) -> Value {
    Value::vector([Value::str(REFUSED)].into_iter().chain(saw))
}

impl Mapping {
    /// The history with our values and outcomes. Its functions must have our names.
    pub fn translate_values<'h>(&self, history: &'h History) -> Result<Cow<'h, History>, Malformed> {
        if !self.rules.iter().any(Rule::is_about_values) {
            return Ok(Cow::Borrowed(history));
        }
        let translated = history.rewritten(&mut |call, mut done| {
            let f = call.f.clone();
            let rules = || self.applying(Some(&f));
            if let Some(done) = &mut done
                && let Some(rule) = rules().find(|rule| rule.is_about_values() && rule.is_outcome(call, done))
            {
                set_outcome(call, done, &rule.mark_used().ours);
            }
            for rule in rules().filter(|rule| rule.ours == Ours::Absent) {
                replace_absent(call, rule);
                done.iter_mut().for_each(|done| replace_absent(done, rule));
            }
            Ok(())
        })?;
        Ok(Cow::Owned(translated))
    }

    /// Whether this error of a function says that there was none.
    pub(crate) fn means_success(&self, f: &str, error: &Value) -> bool {
        let is_meant = |rule: &&Rule| rule.ours == Ours::Kind(Kind::Ok) && rule.is_error(error);
        self.applying(Some(f)).find(is_meant).map(Rule::mark_used).is_some()
    }
}

impl Rule {
    fn is_about_values(&self) -> bool {
        matches!(self.ours, Ours::Absent | Ours::Refused | Ours::Kind(Kind::Ok | Kind::Fail | Kind::Info))
    }

    /// Whether the left side is the result or the error of an operation.
    fn is_outcome(&self, call: &Event, done: &Event) -> bool {
        match (done.kind, &done.error) {
            // The completion of an update often repeats its argument.
            (Kind::Ok, _) => self.is_value(&done.value) && (done.value != call.value || !is_update(call)),
            (_, Some(error)) => {
                let word = error.as_items().and_then(<[Value]>::first);
                self.is_error(error) || word.is_some_and(|word| self.is_value(word))
            }
            (_, None) => false,
        }
    }
}

pub(super) fn is_update(call: &Event) -> bool {
    Access::of(&call.f, &call.value, None) == Access::Write || matches!(&*call.f, "acquire" | "release")
}

fn set_outcome(call: &Event, done: &mut Event, ours: &Ours) {
    let was_ok = done.kind == Kind::Ok;
    let argument = call.value.clone();
    let result = std::mem::replace(&mut done.value, argument);
    let cause = done.error.take().unwrap_or(result.clone());
    match ours {
        Ours::Absent if matches!(&*call.f, "delete" | "remove" | "contains") && !was_ok => {
            done.kind = Kind::Ok;
            done.value = Value::Bool(false);
        }
        Ours::Absent if was_ok || !is_update(call) => {
            done.kind = Kind::Ok;
            done.value = Value::Nil;
        }
        Ours::Absent | Ours::Refused => {
            let is_refusal = cause.as_items().and_then(|items| items.first()?.as_text()) == Some(REFUSED);
            let saw = (*ours == Ours::Absent).then_some(Value::Nil);
            done.kind = Kind::Fail;
            done.error = Some(if is_refusal && saw.is_none() { cause } else { refusal(saw) });
        }
        Ours::Kind(Kind::Ok) => {
            done.kind = Kind::Ok;
            // The result of a read may equal a status by chance.
            if !was_ok || Access::of(&call.f, &call.value, None) == Access::Read {
                done.value = result;
            }
        }
        Ours::Kind(kind) => {
            done.kind = *kind;
            // As text, it is no longer a refusal.
            done.error = Some(cause.as_text().map_or_else(|| Value::str(&cause.to_string()), Value::str));
        }
        _ => unreachable!("the rule is about values"),
    }
}

/// Replaces the value wherever an event compares or stores it: otherwise a write and its read would differ.
fn replace_absent(event: &mut Event, rule: &Rule) {
    let replace = |value: &mut Value| {
        if !value.is_nil() && rule.is_value(value) {
            rule.mark_used();
            *value = Value::Nil;
        }
    };
    match (&*event.f, &mut event.value) {
        ("cas", Value::Vector(pair) | Value::List(pair)) => pair.iter_mut().for_each(replace),
        ("txn", Value::Vector(steps) | Value::List(steps)) => {
            for step in steps {
                if let Value::Vector(step) | Value::List(step) = step
                    && let [function, _, value] = &mut step[..]
                    && matches!(function.as_text(), Some("r" | "read" | "w" | "write"))
                {
                    replace(value);
                }
            }
        }
        ("write" | "put", value) => replace(value),
        _ => {}
    }
    if let Some(Value::Vector(error)) = &mut event.error
        && let [word, saw] = &mut error[..]
        && word.as_text() == Some(REFUSED)
    {
        replace(saw);
    }
}
