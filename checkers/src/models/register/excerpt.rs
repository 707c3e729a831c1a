//! Finds the part of a long history with unique values that is not linearizable, without keeping its operations.
//!
//! An excerpt has all operations on some values, and with a cas also those on the value that it replaced. Deleting the
//! other operations from a linearization leaves a linearization of the excerpt, so what refutes the excerpt refutes the
//! history. The values are those that are in use around a contradiction, which gives its explanation the same context.

use super::chains::{Chains, Constraint, Group, NONE};
use super::{Register, RegisterOp, RegisterRet, zones};
use crate::linearizability::{Answer, NEVER, OperationStream, Position, Scan, Task, judge};
use elenchus_core::budget::Budget;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;

type RegisterOperation = Operation<RegisterOp, RegisterRet>;

/// How far an excerpt extends on both sides of each operation of a contradiction, in events.
const NEAR: Position = 1 << 10;
/// How often the excerpt is moved to an earlier failure. Each time takes two passes over the operations.
const MOVES_MAX: usize = 4;

pub(super) fn scan(register: &Register, count: usize, stream: &mut OperationStream<'_, Register>) -> Scan {
    let Ok(mut chains) = Chains::of_stream(register, count, &mut *stream) else { return Scan::Undecided };
    match zones::accepts(&mut chains) {
        Ok(true) => Scan::Linearizable,
        // Without the writes around it, a refused cas may seem to have found the value that it expected.
        Err(contradiction) if chains.refused.is_empty() => {
            let excerpt = first_failure(register, &chains, contradiction.ends, count, stream);
            excerpt.map_or(Scan::Undecided, |all| Scan::Excerpt(all.iter().map(|one| one.call).collect()))
        }
        _ => Scan::Undecided,
    }
}

/// An excerpt around the first return that no linearization survives. `centres` are the ends of some contradiction.
fn first_failure(
    register: &Register,
    chains: &Chains<'_>,
    mut centres: Vec<Position>,
    count: usize,
    stream: &mut OperationStream<'_, Register>,
) -> Option<Vec<RegisterOperation>> {
    for _ in 0..=MOVES_MAX {
        let operations = excerpt(register, chains, &centres, stream)?;
        let Answer::Refuted { at, .. } = judge(register, &operations, &Budget::unlimited()).first()?.answer
        else {
            return None;
        };
        let at = Position::from(at) + 1;
        let is_centred = centres.iter().any(|centre| centre.abs_diff(at) <= NEAR / 2);
        let end = if is_centred { at - 1 } else { at };
        let mut prefix = Chains::of_stream(register, count, |take| until(end, stream, take)).ok()?;
        match zones::accepts(&mut prefix) {
            Ok(is_linearizable) => return (is_linearizable && is_centred).then_some(operations),
            Err(contradiction) => centres = contradiction.ends,
        }
    }
    None
}

/// Streams the operations as they were known when the log ended at `end`, as [`Task::before`] gives them.
fn until(
    end: Position,
    stream: &mut OperationStream<'_, Register>,
    take: &mut dyn FnMut(&RegisterOperation) -> bool,
) {
    stream(&mut |operation| match operation.outcome {
        _ if Position::from(operation.call) >= end => false,
        _ if Position::from(operation.done) < end => take(operation),
        Outcome::Fail(_) => true,
        Outcome::Info(_) => take(operation),
        Outcome::Ok(_) => take(&Operation { done: RegisterOperation::OPEN, ..operation.clone() }),
    });
}

/// The operations on the values that are in use around these positions. `None` if these are so many that an excerpt saves
/// little, or if a failed cas would explain one of them with the help of another value.
fn excerpt(
    register: &Register,
    chains: &Chains<'_>,
    centres: &[Position],
    stream: &mut OperationStream<'_, Register>,
) -> Option<Vec<RegisterOperation>> {
    let is_near = |first: Position, last: Position| {
        centres
            .iter()
            .any(|centre| first.saturating_sub(NEAR) <= *centre && centre.saturating_sub(NEAR) <= last)
    };
    let is_in_use = |group: &Group| {
        let ends =
            [group.call, group.done, group.first_read_returned].into_iter().filter(|end| *end != NEVER);
        is_near(group.call.min(group.first_read_returned), ends.fold(group.last_read_called, Position::max))
    };
    let (mut is_kept, mut count) = (vec![false; chains.groups.len()], 0);
    for (mut id, _) in (0..).zip(&chains.groups).filter(|(_, group)| is_in_use(group)) {
        while id != NONE && !std::mem::replace(&mut is_kept[id as usize], true) {
            (id, count) = (chains.group(id).replaces, count + 1);
        }
    }
    (count <= is_kept.len() / 2).then_some(())?;
    let is_kept = |value: &Value| chains.id_of(value).is_some_and(|id| is_kept[id as usize]);
    let (mut operations, mut is_closed) = (Vec::new(), true);
    stream(&mut |operation| {
        let sets = operation.op.sets().is_some_and(is_kept);
        let is_member = match Task::new(operation, 0).map(|task| Constraint::of(register, &task)) {
            Some(Constraint::Reads(value)) => is_kept(value),
            Some(Constraint::Sets { value, replaces }) => is_kept(replaces.unwrap_or(value)),
            _ => sets || is_near(operation.call.into(), operation.call.into()),
        };
        if let (true, RegisterOp::Cas { from, .. }) = (sets, &operation.op) {
            is_closed = is_member && is_kept(from);
        }
        operations.extend(is_member.then(|| operation.clone()));
        is_closed
    });
    is_closed.then_some(operations)
}
