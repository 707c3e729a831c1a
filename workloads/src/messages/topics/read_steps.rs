//! Reads the steps of operations into a [`StepTable`].

use super::step_table::{Marker, StepTable, StepTableBuilder};
use super::syntax::{self, ABORT, COMMIT_OFFSETS, FENCE, POLL, SEND};
use crate::messages::items;
use crate::messages::log::rules::messages;
use crate::recorded::Op;
use elenchus_core::history::{EventRef, History, Malformed, Part, Parts};
use elenchus_core::value::Value;
use std::borrow::Cow;

/// Validates and reads these operations, which need not have their values.
pub fn all(ops: &[Op<'_>], history: &History) -> Result<StepTable, Malformed> {
    let mut table = StepTableBuilder::default();
    for op in ops {
        if add_packed(&mut table, op, history).is_none() {
            table.restart_operation();
            add_unpacked(&mut table, op, history)?;
        }
        table.end_operation();
    }
    Ok(table.finish())
}

/// Only the successful polls, which is all that the order of Maelstrom's consumers needs.
pub fn polls(ops: &[Op<'_>]) -> StepTable {
    let mut table = StepTableBuilder::default();
    for op in ops {
        if let Some(done) = op.ok().filter(|_| op.call.f == POLL) {
            add_values(&mut table, done.value, done.value);
        }
        table.end_operation();
    }
    table.finish()
}

/// Takes any operation, and describes all errors.
fn add_unpacked(table: &mut StepTableBuilder, op: &Op<'_>, history: &History) -> Result<(), Malformed> {
    let asked = history.uncached_value(op.call.index);
    let results = history.uncached_value(op.last_index());
    let call = EventRef { value: &asked, ..op.invocation() };
    let done = op.completion().map(|done| EventRef { value: &results, ..done });
    syntax::validate(&call, done.as_ref())?;
    if syntax::has_steps(call.f) {
        add_values(table, &asked, &results);
    }
    Ok(())
}

fn add_values(table: &mut StepTableBuilder, asked: &Value, results: &Value) {
    let mut results = syntax::all(results).map(|(_, result)| result);
    for step in syntax::all(asked) {
        let result = results.next().unwrap_or_default();
        match step {
            (SEND, [key, message]) => {
                let pair = result.last().filter(|pair| *pair != message);
                table.add_send(key, message, pair.and_then(|pair| items(pair).first()?.as_int()));
            }
            (POLL, _) => add_poll(table, result),
            (COMMIT_OFFSETS, _) => table.add_marker(Marker::CommitOffsets),
            (ABORT, _) => table.add_marker(Marker::Abort),
            _ => add_fence(table, result == [Value::Bool(false)]),
        }
    }
}

fn add_poll(table: &mut StepTableBuilder, result: &[Value]) {
    table.add_marker(Marker::Poll);
    if result.iter().all(Value::is_nil) {
        table.add_marker(Marker::Unanswered);
    }
    for (key, pairs) in syntax::records(result) {
        let mut batch = table.add_polled(key);
        messages(pairs).for_each(|(offset, message)| batch.add(offset, message));
    }
}

fn add_fence(table: &mut StepTableBuilder, has_committed: bool) {
    table.add_marker(Marker::Fence);
    if has_committed {
        table.add_marker(Marker::Unfenced);
    }
}

/// Does the same as [`add_unpacked`] for the usual operation, several times faster, since it builds no values. `None` if
/// the operation is unusual or malformed; some of its steps may then have been added.
fn add_packed(table: &mut StepTableBuilder, op: &Op<'_>, history: &History) -> Option<()> {
    if !syntax::has_steps(op.call.f) || history.key_id(op.call.index).is_some() {
        return None;
    }
    let mut asked = history.packed_parts(op.call.index)?;
    let mut results = history.packed_parts(op.last_index())?;
    let Part::Vector(count) = asked.take_part() else { return None };
    skip(&mut results, Part::Vector(count))?;
    for _ in 0..count {
        let (name, arguments) = take_head(&mut asked)?;
        let (same_name, answers) = take_head(&mut results)?;
        if name != same_name {
            return None;
        }
        match (name, arguments, answers) {
            (SEND, 2, 2) => add_packed_send(table, &mut asked, &mut results)?,
            (POLL, 0, 0) => add_poll(table, &[]),
            (POLL, 0, 1) => add_packed_poll(table, &mut results)?,
            (COMMIT_OFFSETS, 0, 0) => table.add_marker(Marker::CommitOffsets),
            (ABORT, 0, 0) => table.add_marker(Marker::Abort),
            (FENCE, 0, 1) => {
                let Part::Bool(was_rejected) = results.take_part() else { return None };
                add_fence(table, !was_rejected);
            }
            _ => return None,
        }
    }
    Some(())
}

fn add_packed_send(
    table: &mut StepTableBuilder,
    asked: &mut Parts<'_>,
    results: &mut Parts<'_>,
) -> Option<()> {
    let key = take_value(asked);
    if take_value(results) != key {
        return None;
    }
    let message = take_value(asked);
    // A message that is a list may look like an offset with a message.
    if message.as_items().is_some() {
        return None;
    }
    let (offset, repeated) = match results.take_part() {
        Part::Vector(2) => {
            let Part::Int(offset) = results.take_part() else { return None };
            (Some(offset), take_value(results))
        }
        first => (None, results.complete(first)),
    };
    if repeated != message {
        return None;
    }
    table.add_send(&key, &message, offset);
    Some(())
}

fn add_packed_poll(table: &mut StepTableBuilder, results: &mut Parts<'_>) -> Option<()> {
    let Part::Map(partitions) = results.take_part() else { return None };
    table.add_marker(Marker::Poll);
    for _ in 0..partitions {
        let key = take_value(results);
        let Part::Vector(count) = results.take_part() else { return None };
        if count == 0 {
            continue;
        }
        let mut batch = table.add_polled(&key);
        for _ in 0..count {
            skip(results, Part::Vector(2))?;
            let Part::Int(offset @ 0..) = results.take_part() else { return None };
            batch.add(offset, &take_value(results));
        }
    }
    Some(())
}

/// The name of a step, and the number of its arguments.
#[inline(always)]
fn take_head<'h>(parts: &mut Parts<'h>) -> Option<(&'h str, usize)> {
    let Part::Vector(length @ 1..) = parts.take_part() else { return None };
    let Part::Text(name) = parts.take_part() else { return None };
    Some((name.as_text()?, length - 1))
}

#[inline(always)]
fn take_value<'h>(parts: &mut Parts<'h>) -> Cow<'h, Value> {
    let first = parts.take_part();
    parts.complete(first)
}

#[inline(always)]
fn skip(parts: &mut Parts<'_>, expected: Part<'_>) -> Option<()> {
    (parts.take_part() == expected).then_some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::topics::step_table::Step;
    use crate::recorded::operations;
    use elenchus_core::store::history_file;

    const STEPS: [&str; 27] = [
        "[:send 1 7]",
        "[:send 1 [3 7]]",
        "[:send 1 [3 8]]",
        "[:send 1 [-2 7]]",
        "[:send 1 [nil 7]]",
        "[:send 1 [4 [3 7]]]",
        "[:send 2 [3 7]]",
        "[:send \"1\" \"m\"]",
        "[:send \"1\" [3 \"m\"]]",
        "[:send 1 {:a 1}]",
        "[:send 1 [5 {:a 1}]]",
        "[:send 1]",
        "[:poll]",
        "[:poll nil]",
        "[:poll {}]",
        "[:poll {1 [[3 7] [3 8] [70 [1]]], 2 [], \"a-0\" [[0 \"m\"]]}]",
        "[:poll {1 nil}]",
        "[:poll {1 [[3 7] [-1 7]]}]",
        "[:poll {1 [[3 7 8]]}]",
        "[:commit-offsets]",
        "[:abort]",
        "[:fence]",
        "[:fence true]",
        "[:fence false]",
        "[:other]",
        "[]",
        "",
    ];

    /// The steps of all operations as text, or the error.
    fn steps(history: &History) -> Result<Vec<String>, Malformed> {
        let mut ops = Vec::from_iter(operations(history, History::event));
        let table = all(&ops, history)?;
        table.attach(&mut ops);
        let describe = |step| match step {
            Step::Send(sent) => format!("{} {} {:?}", sent.key, sent.message, sent.offset),
            Step::Polled(key, records) => format!("{key} {:?}", Vec::from_iter(records.iter())),
            Step::Marker(marker) => format!("{marker:?}"),
        };
        Ok(ops.iter().flat_map(|op| op.steps.iter()).map(describe).collect())
    }

    #[test]
    fn packed_steps_are_read_as_their_values_are() {
        let mut accepted = 0;
        for (asked, result) in STEPS.iter().flat_map(|asked| STEPS.map(|result| (asked, result))) {
            for kind in ["ok", "info"] {
                let text = format!(
                    "{{:process 0 :type :invoke :f :txn :value [[:poll] {asked}]}}
                     {{:process 0 :type :{kind} :f :txn :value [[:poll {{1 [[3 7]]}}] {result}]}}
                     {{:process 1 :type :invoke :f :txn :value [[:send 1 9] {asked}]}}"
                );
                let packed = history_file::read_packed(&mut text.as_bytes(), None).unwrap().1.history;
                let unpacked = history_file::read(&mut text.as_bytes(), None).unwrap().1.history;
                assert!(packed.packed_parts(0).is_some() && unpacked.packed_parts(0).is_none());
                assert_eq!(steps(&packed), steps(&unpacked), "{text}");
                accepted += usize::from(steps(&packed).is_ok());
            }
        }
        assert!(accepted > 50, "{accepted}");
    }

    #[test]
    fn an_offset_with_two_messages_keeps_both() {
        let text = "{:process 0 :type :invoke :f :txn :value [[:send 1 7] [:poll]]}
                    {:process 0 :type :ok :f :txn :value [[:send 1 [3 7]] [:poll {1 [[3 8] [3 7]]}]]}";
        let history = history_file::read_packed(&mut text.as_bytes(), None).unwrap().1.history;
        assert_eq!(steps(&history).unwrap(), ["1 7 Some(3)", "Poll", "1 [(3, Int(8)), (3, Int(7))]"]);
    }
}
