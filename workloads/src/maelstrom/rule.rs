//! Runs a check of one of these workloads on each key of a history, once its operations are known to be well formed.

use super::{Challenge, kafka};
use crate::messages::topics::read_steps;
use crate::messages::topics::step_table::StepTable;
use crate::recorded::{Op, Placement, Recorded, json, operations};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeMap;

/// Refuses an event unless its value `fits`, which means that it is `what`.
pub(crate) fn expect(event: &EventRef<'_>, fits: bool, what: &str) -> Result<(), Malformed> {
    let what = || format!("expected {what} in `{}`, found {}", event.f, json(event.value));
    if fits { Ok(()) } else { Err(Malformed { index: event.index, what: what() }) }
}

/// Refuses a recorded operation that the checkers would skip or misread.
fn validate(history: &History, challenge: Challenge, op: &Op<'_>) -> Result<(), Malformed> {
    match (challenge, op.call.f, op.success()) {
        (Challenge::Kafka, ..) => kafka::validate(op),
        (Challenge::GCounter | Challenge::PnCounter, "add", _) => {
            expect(&op.invocation(), op.call.value.as_int().is_some(), "a 64-bit integer")
        }
        (Challenge::Broadcast | Challenge::GSet, "read", Some(done)) => {
            let done = EventRef { value: &history.uncached_value(done.index), ..done };
            expect(
                &done,
                matches!(done.value, Value::Nil | Value::Vector(_) | Value::List(_) | Value::Set(_)),
                "a list",
            )
        }
        _ => Ok(()),
    }
}

/// A checker whose time is about linear in the size of the history, so that it needs no budget. Each key is a separate
/// object.
pub(super) struct Rule {
    pub name: &'static str,
    pub challenge: Challenge,
    pub check: fn(&str, &Recorded<'_>) -> Verdict,
    pub placement: Placement,
}

fn without_result(history: &History, index: Index) -> EventRef<'_> {
    if history.kind(index) == Kind::Invoke {
        history.event(index)
    } else {
        history.event_without_value(index)
    }
}

impl Checker for Rule {
    fn name(&self) -> &str {
        self.name
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let has_sets = matches!(self.challenge, Challenge::Broadcast | Challenge::GSet);
        let event = if has_sets { without_result } else { History::event };
        let mut objects: BTreeMap<Option<&Value>, Vec<Op<'_>>> = BTreeMap::new();
        for op in operations(history, event) {
            validate(history, self.challenge, &op)?;
            // Replies are well formed or not, whatever their keys.
            let key = op.invocation().key.filter(|key| !key.is_nil() && self.name != super::REPLIES);
            objects.entry(key).or_default().push(op);
        }
        let keys = objects.len();
        let check = |ops: Vec<Op<'_>>| {
            let polls = if self.challenge == Challenge::Kafka {
                read_steps::polls(&ops)
            } else {
                StepTable::default()
            };
            let mut recorded = Recorded::with(ops, history, &self.placement);
            polls.attach(&mut recorded.ops);
            (self.check)(self.name, &recorded)
        };
        let verdicts = objects.into_iter().map(|(key, ops)| (key, check(ops)));
        let Some((key, mut worst)) = verdicts.rev().max_by_key(|(_, verdict)| verdict.validity) else {
            return Ok(check(Vec::new()));
        };
        if let Some(key) = key {
            worst.why = format!("key {key}: {}", worst.why);
            worst.anomalies.iter_mut().for_each(|anomaly| _ = anomaly.key.get_or_insert(key.to_string()));
        }
        if keys > 1 && worst.validity == Validity::Valid {
            worst.why = format!("all {keys} keys are valid; {}", worst.why);
        }
        Ok(worst)
    }
}
