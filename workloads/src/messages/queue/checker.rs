//! Checks that a queue delivers every confirmed message, no other, and as often as its guarantee allows.

use super::{ACKNOWLEDGE, Delivery, Guarantee, PUBLISH, RECEIVE, note, order};
use crate::messages::ending::{Answer, Quiet};
use crate::messages::{NOT_FOUND, items};
use crate::recorded::{Findings, Op, Recorded, count, json, precedes};
use elenchus_checkers::losses::{By, Losses, Row};
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use rustc_hash::FxHashMap;
use std::time::Duration;

/// What happened to a message that a client published.
pub(super) struct Message<'r, 'h> {
    pub value: &'h Value,
    pub publish: &'r Op<'h>,
    /// The receives that returned it, in the order of their invocations, each with its place in the answer.
    pub deliveries: Vec<(&'r Op<'h>, usize)>,
    /// The successful `acknowledge` that ended first.
    acknowledged: Option<&'r Op<'h>>,
    acknowledged_again: Option<&'r Op<'h>>,
    /// Whether an `acknowledge` may have removed it.
    is_removed: bool,
}

impl Message<'_, '_> {
    fn exists(&self) -> bool {
        self.publish.ok().is_some() || !self.deliveries.is_empty()
    }

    fn is_missing(&self) -> bool {
        self.exists() && !self.is_removed
    }
}

/// The messages in the order of publishing. Finds those that were delivered but must not exist.
fn collect<'r, 'h>(findings: &mut Findings<'r, 'h>) -> Vec<Message<'r, 'h>> {
    let recorded = findings.recorded;
    let of = |f: &'static str| recorded.ops.iter().filter(move |op| op.call.f == f);
    let mut all = Vec::new();
    for publish in of(PUBLISH) {
        let new = |value| Message {
            value,
            publish,
            deliveries: Vec::new(),
            acknowledged: None,
            acknowledged_again: None,
            is_removed: false,
        };
        all.extend(items(publish.call.value).iter().map(new));
    }
    let places: FxHashMap<&Value, usize> = all.iter().map(|it| it.value).zip(0..).collect();
    for op in of(RECEIVE) {
        for (place, value) in op.ok().map_or(&[][..], |done| items(done.value)).iter().enumerate() {
            let what = |rest: &str| format!("{} delivered message {}{rest}", recorded.node(op), json(value));
            match places.get(value).map(|at| &mut all[*at]).filter(|it| !precedes(op, it.publish)) {
                None => findings.add("unexpected-value", &[op], || what(", which no client had published")),
                Some(it) if it.publish.has_failed() => {
                    findings.add("G1a", &[it.publish, op], || what(", whose `publish` had failed"));
                }
                Some(it) => it.deliveries.push((op, place)),
            }
        }
    }
    for op in of(ACKNOWLEDGE).filter(|op| !op.has_failed()) {
        for at in items(op.call.value).iter().filter_map(|value| places.get(value)) {
            let message = &mut all[*at];
            message.is_removed = true;
            let (Some(done), first) = (op.ok(), message.acknowledged) else { continue };
            let is_first = first.and_then(Op::ok).is_none_or(|first| done.index < first.index);
            (message.acknowledged, message.acknowledged_again) =
                if is_first { (Some(op), first) } else { (first, Some(op)) };
        }
    }
    all
}

fn check_duplicates<'r, 'h>(findings: &mut Findings<'r, 'h>, message: &Message<'r, 'h>, delivery: Delivery) {
    let acknowledged = (message.acknowledged, message.acknowledged_again);
    let (earlier, again, how) = match (delivery, &message.deliveries[..], acknowledged) {
        (Delivery::AtMostOnce, [(first, _), (second, _), ..], _) => (*first, *second, "twice"),
        (Delivery::ExactlyOnce, [.., (last, _)], (Some(first), _)) if precedes(first, last) => {
            (first, *last, "after it was acknowledged")
        }
        (Delivery::ExactlyOnce, _, (Some(first), Some(second))) => (first, second, "and acknowledged twice"),
        _ => return,
    };
    findings.add("duplicate", &[earlier, again], || {
        format!("message {} was delivered {how}", json(message.value))
    });
}

/// The most messages that were confirmed and yet to be delivered at one time, before the event `until`.
fn deepest(recorded: &Recorded<'_>, messages: &[Message<'_, '_>], until: usize) -> usize {
    let mut changes = vec![0_i32; recorded.events() + 1];
    for message in messages {
        let Some(confirmed) = message.publish.ok().map(|done| done.index as usize) else { continue };
        let delivered = message.deliveries.iter().filter_map(|(op, _)| Some(op.ok()?.index as usize)).min();
        let Some(delivered) = delivered else { continue };
        changes[confirmed] += 1;
        changes[delivered.max(confirmed)] -= 1;
    }
    let depths = changes.iter().scan(0, |depth, change| Some(std::mem::replace(depth, *depth + change)));
    depths.take(until + 1).max().unwrap_or(0) as usize
}

/// The final answers of each node, and its last `receive`.
fn drain<'r, 'h>(recorded: &'r Recorded<'h>) -> (Vec<Quiet>, Vec<Option<&'r Op<'h>>>) {
    let count = recorded.served_nodes().len();
    let (mut nodes, mut last) = (vec![Quiet::default(); count], vec![None; count]);
    let mut ops: Vec<&Op<'_>> = recorded.ops.iter().filter(|op| op.is_final).collect();
    ops.order_by_key(|op| op.done.map_or(u64::MAX, |done| done.index.into()));
    for op in ops {
        let Some(node) = recorded.node_number(op) else { continue };
        note(&mut nodes, node, op.call.f, Answer::recorded(op), op.last_time());
        last[node] = Some(op).filter(|op| op.call.f == RECEIVE).or(last[node]);
    }
    (nodes, last)
}

fn row<'m>(node: String, messages: impl Iterator<Item = &'m Message<'m, 'm>>) -> Row {
    Row::of(
        node,
        messages.filter(|it| it.exists()).map(|it| (it.value, it.publish.call.time, it.is_missing())),
    )
}

/// Finds that messages are lost, or that the queue is gone. Otherwise, an error says why the drain proves nothing.
/// Returns whether the missing messages are lost.
fn check_drain<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    messages: &[Message<'r, 'h>],
    guarantee: Guarantee,
    timeout: Duration,
) -> Result<bool, String> {
    let recorded = findings.recorded;
    let (nodes, last) = drain(recorded);
    let all = row(String::new(), messages.iter());
    let missing = format!("{} of {} ({})", all.missing, count(all.expected, "message"), all.listed(3));
    let first = messages.iter().find(|it| it.is_missing());
    let evidence = |end| {
        let earlier = first.iter().flat_map(|it| [Some(it.publish), it.deliveries.last().map(|it| it.0)]);
        earlier.flatten().chain([end]).collect::<Vec<_>>()
    };
    let settled = |answer| {
        nodes
            .iter()
            .zip(&last)
            .filter_map(move |(quiet, last)| last.filter(|_| quiet.settled(timeout) == Some(answer)))
    };
    if let Some(end) = settled(Answer::NotFound).next() {
        let lost = if first.is_some() { format!(", so {missing} are lost") } else { String::new() };
        findings.lead(
            NOT_FOUND,
            &evidence(end),
            format!("{} says that the queue no longer exists{lost}", recorded.node(end)),
        );
        return Ok(true);
    }
    let (empty, is_short): (Vec<_>, _) =
        (settled(Answer::Empty).collect(), first.is_some() && !guarantee.allows_loss());
    if let Some(end) = empty.first().filter(|_| is_short && empty.len() == nodes.len()) {
        let which = match messages.iter().filter(|it| it.is_missing() && !it.deliveries.is_empty()).count() {
            0 => "were confirmed but never delivered".into(),
            held => format!("are gone, {held} of them after a delivery that was not acknowledged"),
        };
        let waited = if timeout.is_zero() { String::new() } else { format!(" for {timeout:?}") };
        findings.lead(
            "lost",
            &evidence(end),
            format!("{missing} {which}; the queue stayed empty{waited} after the drain"),
        );
        return Ok(true);
    }
    let unfinished =
        nodes.iter().zip(recorded.served_nodes()).filter(|(quiet, _)| quiet.answer() != Some(Answer::Empty));
    let unfinished: Vec<&str> = unfinished.map(|(_, node)| node.as_str()).collect();
    let has_ended =
        if guarantee.allows_redelivery() { unfinished.len() < nodes.len() } else { !empty.is_empty() };
    let why = match unfinished.is_empty() {
        _ if (has_ended || recorded.may_end_anywhere) && !is_short => return Ok(false),
        _ if recorded.may_end_anywhere => {
            "the history does not end with an empty `receive` that is marked `final?`".into()
        }
        _ if !recorded.has_final_phase() => return Err("the history ends before the final drain".into()),
        true => format!("the queue did not stay empty for {timeout:?} without an error"),
        false => format!("the drain ended with messages or errors on {}", unfinished.join(", ")),
    };
    Err(if is_short { format!("{why}, so {missing} may be lost") } else { why })
}

/// An error unless the backlog was reached in time for a fault, if there was one.
fn check_backlog(
    recorded: &Recorded<'_>,
    messages: &[Message<'_, '_>],
    backlog: usize,
) -> Result<(), String> {
    let (until, when) = recorded
        .last_fault()
        .map_or((recorded.events(), ""), |fault| (fault as usize, " before the last fault"));
    match deepest(recorded, messages, until) {
        reached if reached < backlog => Err(format!(
            "the backlog reached only {reached} of {backlog} messages{when}; raise --time-limit or --rate"
        )),
        _ => Ok(()),
    }
}

/// What a pass leaves open: overtaken messages that were excused, and nodes that took no part in it.
fn remarks(recorded: &Recorded<'_>, messages: &[Message<'_, '_>], excused: Option<usize>) -> String {
    let order = excused.map(|excused| match excused {
        0 => "; the order was kept".into(),
        some => format!("; the order was kept, except by {some} that indeterminate receives may have taken"),
    });
    let deliveries = || messages.iter().flat_map(|it| &it.deliveries);
    let is_idle =
        |(number, _): &(usize, _)| deliveries().all(|(op, _)| recorded.node_number(op) != Some(*number));
    let idle = recorded.served_nodes().iter().enumerate().filter(is_idle);
    order.into_iter().chain(idle.map(|(_, node)| format!("; {node} delivered none"))).collect()
}

pub(in crate::messages) fn check(
    name: &str,
    recorded: &Recorded<'_>,
    guarantee: Guarantee,
    timeout: Duration,
) -> Verdict {
    let mut findings = Findings::new(recorded);
    let messages = collect(&mut findings);
    messages.iter().for_each(|message| check_duplicates(&mut findings, message, guarantee.delivery));
    let excused = guarantee.is_ordered.then(|| order::check(&mut findings, &messages));
    let drained = check_drain(&mut findings, &messages, guarantee, timeout);
    let is_lost = drained == Ok(true);

    let tally = |is: fn(&Message<'_, '_>) -> bool| messages.iter().filter(|it| is(it)).count();
    let (confirmed, delivered) =
        (tally(|it| it.publish.ok().is_some()), tally(|it| !it.deliveries.is_empty()));
    let (redelivered, deepest) =
        (tally(|it| it.deliveries.len() > 1), deepest(recorded, &messages, recorded.events()));
    let all = format!("all {confirmed} confirmed messages were delivered");
    let passed = match guarantee.delivery {
        Delivery::AtLeastOnce => format!("{all}, {redelivered} more than once"),
        Delivery::ExactlyOnce => format!("{all}, none after its acknowledgement"),
        Delivery::AtMostOnce => {
            format!("{delivered} of {} were delivered, none twice", count(tally(|it| it.exists()), "message"))
        }
    };
    let otherwise = match drained {
        _ if confirmed == 0 => Err("no publish was confirmed, so nothing was checked".into()),
        Err(why) => Err(why),
        Ok(_) if delivered == 0 => Err("no message was delivered, so nothing was checked".into()),
        Ok(_) => check_backlog(recorded, &messages, guarantee.backlog)
            .map(|()| format!("{passed}{}; at most {deepest} waited", remarks(recorded, &messages, excused))),
    };
    let verdict = findings
        .headline(name, otherwise)
        .with_figure("confirmed", confirmed)
        .with_figure("delivered", delivered)
        .with_figure("redelivered", redelivered)
        .with_figure("backlog_max", deepest);
    let through = |(number, node): (usize, _)| {
        row(
            ToString::to_string(node),
            messages.iter().filter(|it| recorded.node_number(it.publish) == Some(number)),
        )
    };
    let rows = recorded.served_nodes().iter().enumerate().filter(|_| is_lost).map(through).collect();
    Losses { by: By::Publisher, rows }.add_to(verdict)
}
