//! What the rules ask about the steps of an operation.

use super::step_table::{Marker, Records, Sent};
use super::syntax::{SEEK, TXN};
use crate::maelstrom::field;
use crate::messages::items;
use crate::messages::log::rules::{self, Key};
use crate::recorded::Op;
use elenchus_core::value::Value;
use std::sync::Arc;

pub fn has(op: &Op<'_>, marker: Marker) -> bool {
    op.steps.has(marker)
}

pub fn is_transaction(op: &Op<'_>) -> bool {
    op.call.f == TXN || op.steps.has_several_sends()
}

/// Whether its messages must never be visible.
pub fn is_aborted(op: &Op<'_>) -> bool {
    op.has_failed() || has(op, Marker::Abort) || has(op, Marker::Fence)
}

pub fn is_committed(op: &Op<'_>) -> bool {
    op.ok().is_some() && !is_aborted(op)
}

pub fn sends<'h>(op: &Op<'h>) -> impl Iterator<Item = Sent<'h>> + use<'h> {
    op.steps.sends()
}

/// What its polls returned. A consumer must return only committed data, even in a transaction that aborts.
pub fn polled<'h>(op: &Op<'h>) -> impl Iterator<Item = (Key<'h>, Records<'h>)> + use<'h> {
    op.steps.polled()
}

/// An operation as the rules of logs see it.
pub fn of_logs<'h>(op: &Op<'h>) -> impl Iterator<Item = rules::Step<'h>> + use<'h> {
    let is_committed = is_committed(op);
    let appends = sends(op).map(move |Sent { key, message, offset, record }| rules::Step::Append {
        record: Some(record),
        key,
        message,
        offset: offset.filter(|_| is_committed),
    });
    appends.chain(polled(op).map(|(key, records)| rules::Step::Poll { key, records }))
}

/// The keys of an `assign`, `subscribe` or `seek`.
pub fn keys(value: &Value) -> impl Iterator<Item = Key<'_>> {
    items(value).iter().map(Key::of)
}

/// Whether an operation moves a consumer to the beginning of its logs.
pub fn rewinds(op: &Op<'_>) -> bool {
    let is_marked =
        |(name, value): &(Arc<str>, Value)| &**name == "seek-to-beginning?" && *value == Value::Bool(true);
    op.call.f == SEEK || op.invocation().extra.iter().any(is_marked)
}

/// The partitions that the group moved during the operation, if Jepsen has recorded that.
pub fn rebalanced<'h>(op: &Op<'h>) -> impl Iterator<Item = Key<'h>> + use<'h> {
    let extra = op.completion().map_or(&[][..], |done| done.extra);
    let logs = extra.iter().filter(|(name, _)| &**name == "rebalance-log");
    logs.flat_map(|(_, events)| items(events)).filter_map(|event| field(event, "keys")).flat_map(keys)
}
