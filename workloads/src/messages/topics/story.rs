//! Operations in the words of Kafka's API.

use super::losses::FinalReads;
use super::step_table::{Marker, Records, Sent, Step};
use super::steps::{has, is_aborted, is_transaction};
use super::syntax::TXN;
use super::transactions::{first_visible, offset_bound};
use crate::messages::log::rules::{Key, Logs};
use crate::recorded::{Op, Recorded, json};
use elenchus_checkers::story::Story;

use elenchus_core::verdict::Anomaly;

/// What the producer knows of its transaction, as a clause.
pub(super) fn fate(op: &Op<'_>) -> &'static str {
    match () {
        () if has(op, Marker::Abort) => "its producer aborted the transaction",
        () if has(op, Marker::Fence) => "its producer was fenced before the commit",
        () if op.has_failed() && op.call.f == TXN => "its transaction failed without a commit",
        () if op.has_failed() => "its send had failed",
        () if op.ok().is_some() => "commitTransaction() had succeeded",
        () => "the outcome of its commit is unknown, so they must get all or none",
    }
}

/// One step, as a call of the driver.
struct DriverCall<'h> {
    text: String,
    answer: Option<String>,
    sent: Option<Sent<'h>>,
}

fn calls<'h>(op: &Op<'h>) -> Vec<DriverCall<'h>> {
    let call = |(at, step): (usize, Step<'h>)| {
        let (text, answer) = match step {
            Step::Send(sent) => (
                format!("send({}, {})", sent.key, json(sent.message)),
                sent.offset.map(|offset| format!("offset {offset}")),
            ),
            Step::Marker(Marker::Poll) => {
                let ranges = offset_ranges(op.steps.iter().skip(at + 1));
                ("poll()".into(), ranges.or(op.ok().map(|_| "nothing".into())))
            }
            Step::Marker(Marker::CommitOffsets) => ("sendOffsetsToTransaction()".into(), None),
            Step::Marker(Marker::Abort) => ("abortTransaction()".into(), None),
            Step::Marker(Marker::Fence) => {
                let answer = if has(op, Marker::Unfenced) { "success" } else { "an error" };
                ("commitTransaction() when fenced".into(), op.ok().map(|_| answer.into()))
            }
            _ => return None,
        };
        let sent = if let Step::Send(sent) = step { Some(sent) } else { None };
        Some(DriverCall { text, answer, sent })
    };
    op.steps.iter().enumerate().filter_map(call).collect()
}

/// `a-0@3..7, b-1@5`
fn offset_ranges<'h>(after_poll: impl Iterator<Item = Step<'h>>) -> Option<String> {
    let range = |(key, records): (Key<'_>, Records<'_>)| {
        let (first, _) = records.iter().next()?;
        let (last, _) = records.iter().next_back()?;
        Some(if first == last { format!("{key}@{first}") } else { format!("{key}@{first}..{last}") })
    };
    let ranges = Vec::from_iter(after_poll.map_while(Step::polled).filter_map(range));
    (!ranges.is_empty()).then(|| ranges.join(", "))
}

/// An operation in a counterexample.
pub(super) fn describe(op: &Op<'_>) -> String {
    let with_answer = |call: DriverCall<'_>| {
        call.answer.map_or_else(|| call.text.clone(), |answer| format!("{} → {answer}", call.text))
    };
    let text = Vec::from_iter(calls(op).into_iter().map(with_answer)).join("; ");
    let kind = if op.call.f == TXN { "transaction: " } else { "" };
    match op.ok() {
        Some(_) => format!("{kind}{text}"),
        None if op.has_failed() => format!("{kind}{text} (failed)"),
        None => format!("{kind}{text} (indeterminate)"),
    }
}

/// The calls of the transaction that an anomaly is about, and what became of each message.
pub(super) fn of<'r, 'h>(
    anomaly: &Anomaly,
    recorded: &'r Recorded<'h>,
    logs: &Logs<'r, 'h>,
    finals: &FinalReads<'r, 'h>,
) -> Option<Story> {
    if !["torn-transaction", "G1a", "lost-write"].contains(&anomaly.class.as_str()) {
        return None;
    }
    let places = anomaly
        .operations
        .iter()
        .filter_map(|exhibit| recorded.ops.binary_search_by_key(&exhibit.call, |op| op.call.index).ok());
    let mut transactions = places.filter(|place| is_transaction(&recorded.ops[*place]));
    transactions.find_map(|place| {
        let op = &recorded.ops[place];
        let previous = recorded.ops[..place]
            .iter()
            .rfind(|other| other.call.process == op.call.process && is_transaction(other));
        Some(tell(op, previous, logs, finals)).filter(|story| !story.marked.is_empty())
    })
}

fn tell<'r, 'h>(
    op: &Op<'h>,
    previous: Option<&Op<'h>>,
    logs: &Logs<'r, 'h>,
    finals: &FinalReads<'r, 'h>,
) -> Story {
    let rule = if is_aborted(op) { "none of its messages" } else { "all of its messages, or none" };
    let caption = format!(
        "The calls of one transaction. Consumers with read_committed must get {rule}; the red rows violate that."
    );
    let mut story = Story::new(caption, ["the producer called", "Kafka answered", "consumers got"]);
    // A late EndTxn of that transaction can end this one (KAFKA-17754).
    if let Some((previous, done)) = previous.and_then(|previous| Some((previous, previous.done?))) {
        let end = if is_aborted(previous) { "aborted" } else { "committed" };
        let took = format!("{end} after {} ms", done.time.since(previous.call.time).as_millis());
        story.add(["(its previous transaction)", &took, ""], false);
    }
    story.add(["beginTransaction()", "", ""], false);
    let witness = first_visible(op, logs).map_or(op, |(_, poll)| poll);
    for call in calls(op) {
        let (got, is_wrong) = call.sent.map_or((String::new(), false), |sent| {
            let message = logs[&sent.key].get(sent.record);
            match message.read.and(message.seen) {
                Some((offset, _)) => (format!("{} at offset {offset}", json(sent.message)), is_aborted(op)),
                None if finals.passed(sent.key, offset_bound(op, sent, logs), witness).is_some() => {
                    ("nothing, but later messages".into(), !is_aborted(op))
                }
                None => ("nothing so far".into(), false),
            }
        });
        story.add([&call.text, &call.answer.unwrap_or_default(), &got], is_wrong);
    }
    let error = op.error().unwrap_or_else(|| "nothing".into());
    match (op.ok(), is_aborted(op)) {
        (Some(_), true) => {}
        (Some(_), false) => story.add(["commitTransaction()", "success", ""], false),
        (None, true) => story.add(["(no commit)", &error, ""], false),
        (None, false) => story.add(["commitTransaction()", &error, ""], false),
    }
    story
}
