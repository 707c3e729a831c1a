//! The checkers of logs. The classes of anomalies have Maelstrom's names.
//!
//! Offsets may have gaps, so a poll skips something only if a message is known at an offset in between.

use super::final_polls::{Pass, passes, why_incomplete};
use super::{Key, by_key, keys, messages, rewinds, sends, sent};
use crate::maelstrom::NOTES;
use crate::maelstrom::recorded::{ANOMALIES_MAX, Op, Recorded, count, verdict};
use crate::maelstrom::requests::{COMMIT_FAILED, json};
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Verdict};
use std::collections::BTreeMap;
use std::ops::Bound;

/// What is known about one key.
#[derive(Default)]
pub(super) struct Log<'r, 'h> {
    /// The first message that was seen at each offset, with the operation that saw it.
    pub entries: BTreeMap<i64, (&'h Value, &'r Op<'h>)>,
    /// The first offset at which each message was seen.
    offsets: BTreeMap<&'h Value, (i64, &'r Op<'h>)>,
    /// The send of each message, whatever its outcome.
    sends: BTreeMap<&'h Value, &'r Op<'h>>,
    /// The first poll of each message.
    polls: BTreeMap<&'h Value, &'r Op<'h>>,
    /// The highest offset that was polled.
    end: Option<(i64, &'r Op<'h>)>,
}

impl<'r, 'h> Log<'r, 'h> {
    /// The first known message after `after` and before the offset `before`.
    fn skipped(&self, after: Bound<i64>, before: i64) -> Option<(i64, &'h Value, &'r Op<'h>)> {
        let (offset, (message, op)) = self.entries.range((after, Bound::Unbounded)).next()?;
        (*offset < before).then_some((*offset, message, op))
    }
}

/// The anomalies so far: the number in each class, and the first examples.
pub(super) struct Findings<'r, 'h> {
    recorded: &'r Recorded<'h>,
    counts: BTreeMap<&'static str, usize>,
    examples: Vec<Anomaly>,
}

impl<'r, 'h> Findings<'r, 'h> {
    const EXAMPLES_PER_CLASS: usize = 2;

    pub fn new(recorded: &'r Recorded<'h>) -> Self {
        Findings { recorded, counts: BTreeMap::new(), examples: Vec::new() }
    }

    pub fn add(
        &mut self,
        class: &'static str,
        key: Key<'_>,
        ops: &[&Op<'_>],
        sentence: impl FnOnce() -> String,
    ) {
        let count = self.counts.entry(class).or_default();
        *count += 1;
        if *count <= Self::EXAMPLES_PER_CLASS && self.examples.len() < ANOMALIES_MAX {
            let anomaly = self.recorded.anomaly(class, format!("in log \"{key}\", {}", sentence()), ops);
            self.examples.push(Anomaly { key: Some(key.to_string()), ..anomaly });
        }
    }

    pub fn verdict(self, name: &str, otherwise: Result<String, String>) -> Verdict {
        verdict(name, self.examples, self.counts.values().sum(), otherwise)
    }
}

/// The keys of a successful poll, each with its messages.
pub(super) fn polled<'h>(op: &Op<'h>) -> impl Iterator<Item = (Key<'h>, &'h Value)> + use<'h> {
    op.ok().filter(|done| done.f == "poll").map(|done| by_key(done.value)).into_iter().flatten()
}

/// The keys, offsets and messages of a successful send.
pub(super) fn acknowledged<'h>(op: &Op<'h>) -> impl Iterator<Item = (Key<'h>, i64, &'h Value)> + use<'h> {
    op.ok().filter(|done| done.f == "send").map(|done| sent(done.value)).into_iter().flatten()
}

/// Collects what sends and polls show, and finds where they contradict each other.
pub(super) fn collect<'r, 'h>(findings: &mut Findings<'r, 'h>) -> BTreeMap<Key<'h>, Log<'r, 'h>> {
    let (recorded, mut logs) = (findings.recorded, BTreeMap::<Key<'_>, Log<'_, '_>>::new());
    for op in &recorded.ops {
        for (key, message) in sends(op.call.value).filter(|_| op.call.f == "send") {
            // A message may be sent again after a failure.
            let send = logs.entry(key).or_default().sends.entry(message).or_insert(op);
            if send.has_failed() {
                *send = op;
            }
        }
        let polled = polled(op).flat_map(|(key, pairs)| messages(pairs).map(move |(at, one)| (key, at, one)));
        for (key, offset, message) in polled.chain(acknowledged(op)) {
            let log = logs.entry(key).or_default();
            if op.call.f == "poll" {
                log.polls.entry(message).or_insert(op);
                log.end = log.end.filter(|(end, _)| *end >= offset).or(Some((offset, op)));
            }
            let (other, first) = *log.entries.entry(offset).or_insert((message, op));
            if other != message {
                findings.add("inconsistent-offsets", key, &[first, op], || {
                    let (one, two) = (recorded.node(first), recorded.node(op));
                    format!(
                        "offset {offset} has message {} on {one} and {} on {two}",
                        json(other),
                        json(message)
                    )
                });
            }
            let (other, first) = *log.offsets.entry(message).or_insert((offset, op));
            if other != offset {
                findings.add("duplicate", key, &[first, op], || {
                    let (one, two) = (recorded.node(first), recorded.node(op));
                    format!("message {} has offset {other} on {one} and {offset} on {two}", json(message))
                });
            }
        }
    }
    logs
}

/// Finds offsets that go back, and polls that pass over a message, for each process.
fn check_order<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &BTreeMap<Key<'h>, Log<'r, 'h>>) {
    // For each process, the last offset of each key that it has sent to or polled.
    type Positions<'r, 'h> = BTreeMap<(&'h str, Key<'h>), (i64, &'r Op<'h>)>;
    let mut positions: BTreeMap<Process, Positions<'r, 'h>> = BTreeMap::new();
    let recorded = findings.recorded;
    for op in &recorded.ops {
        let (last, node) = (positions.entry(op.call.process).or_default(), || recorded.node(op));
        if rewinds(op) {
            last.clear();
        } else if op.call.f == "assign" && !op.has_failed() {
            let assigned: Vec<Key<'_>> = keys(op.call.value).collect();
            last.retain(|(_, key), _| assigned.contains(key));
        }
        for (key, offset, _) in acknowledged(op) {
            let Some((before, earlier)) = last.insert(("send", key), (offset, op)) else { continue };
            if offset <= before {
                findings.add("nonmonotonic-send", key, &[earlier, op], || {
                    format!(
                        "{} gave a send offset {offset}, after offset {before} for the same client",
                        node()
                    )
                });
            }
        }
        for (key, pairs) in polled(op) {
            for (offset, _) in messages(pairs) {
                let Some((before, earlier)) = last.insert(("poll", key), (offset, op)) else { continue };
                let (skip, back, place) = match std::ptr::eq(earlier, op) {
                    false => ("poll-skip", "nonmonotonic-poll", "in successive polls of a client"),
                    true => ("int-poll-skip", "int-nonmonotonic-poll", "in one poll"),
                };
                let step = || format!("{} returned offset {before} and then {offset} {place}", node());
                if offset <= before {
                    findings.add(back, key, &[earlier, op], step);
                } else if let Some((at, message, witness)) =
                    logs[&key].skipped(Bound::Excluded(before), offset)
                {
                    findings.add(skip, key, &[witness, earlier, op], || {
                        format!("{}, but offset {at} has message {}", step(), json(message))
                    });
                }
            }
        }
    }
}

/// Finds messages that were polled but must not exist, and acknowledged ones that were never polled.
fn check_delivery<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    key: Key<'h>,
    log: &Log<'r, 'h>,
    passes: &[Pass<'r, 'h>],
) {
    let recorded = findings.recorded;
    for (message, send) in &log.sends {
        let message_text = || json(message);
        let is_own = |(other, _, sent): &(Key<'_>, i64, &Value)| (*other, sent) == (key, message);
        match (log.polls.get(message), acknowledged(send).find(is_own)) {
            (Some(poll), _) if send.has_failed() => findings.add("G1a", key, &[send, poll], || {
                format!("{} returned message {}, whose send had failed", recorded.node(poll), message_text())
            }),
            (Some(poll), _) if poll.done.is_some_and(|done| done.index < send.call.index) => {
                findings.add("G1c", key, &[send, poll], || {
                    format!("{} returned message {} before it was sent", recorded.node(poll), message_text())
                });
            }
            // Until the final polls, no client may have asked for it.
            (None, Some((_, offset, _))) if recorded.has_final_phase() => {
                let lost = || {
                    let node = recorded.node(send);
                    format!(
                        "{node} acknowledged message {} at offset {offset}, but no poll returned it",
                        message_text()
                    )
                };
                match log.end.filter(|(end, _)| *end > offset) {
                    Some((end, poll)) => findings.add("lost-write", key, &[send, poll], || {
                        format!("{}, although one returned offset {end}", lost())
                    }),
                    // Maelstrom does not ask whether the final polls succeeded.
                    None if recorded.has_maelstrom_nodes()
                        || passes.iter().any(|pass| pass.end(key, send).is_some()) =>
                    {
                        findings.add("unseen", key, &[send], lost);
                    }
                    None => {}
                }
            }
            _ => {}
        }
    }
}

/// Maelstrom's rules: each key is one log, of which consumers see every message, in order.
pub(in crate::maelstrom) fn logs(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let mut findings = Findings::new(recorded);
    let logs = collect(&mut findings);
    check_order(&mut findings, &logs);
    let passes = passes(recorded);
    logs.iter().for_each(|(key, log)| check_delivery(&mut findings, *key, log, &passes));
    let acknowledged = recorded.ops.iter().flat_map(acknowledged);
    let unpolled = acknowledged.filter(|(key, _, message)| !logs[key].polls.contains_key(message)).count();
    let otherwise = match logs.values().map(|log| log.polls.len()).sum() {
        0 => Err("no poll returned a message, so nothing was checked".into()),
        _ if !recorded.has_final_phase() => Err("the history ends before the final polls".into()),
        _ if unpolled > 0 => Err(format!(
            "no anomaly was found, but {}, so the delivery of {} is unknown",
            why_incomplete(recorded),
            count(unpolled, "message")
        )),
        all => Ok(format!(
            "{} in {} polled in order, every acknowledged one at least once",
            count(all, "message"),
            count(logs.len(), "log")
        )),
    };
    let classes: Vec<&str> = findings.counts.keys().copied().collect();
    findings
        .verdict(name, otherwise)
        .with_figure("error_types", classes.clone())
        .with_figure("bad_error_types", classes)
}

/// A poll returns only messages that were sent, and begins at the offset that it asks for.
pub(in crate::maelstrom) fn consumers(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let logs = collect(&mut Findings::new(recorded));
    let mut findings = Findings::new(recorded);
    for (key, log) in &logs {
        for (message, poll) in log.polls.iter().filter(|(message, _)| !log.sends.contains_key(*message)) {
            findings.add("unexpected-value", *key, &[poll], || {
                format!("{} returned message {}, which no client sent", recorded.node(poll), json(message))
            });
        }
    }
    for op in &recorded.ops {
        let mut offsets: BTreeMap<Key<'_>, &Value> = BTreeMap::new();
        by_key(op.call.value).for_each(|(key, offset)| _ = offsets.entry(key).or_insert(offset));
        for (key, pairs) in polled(op) {
            let asked = offsets.remove(&key).and_then(Value::as_int);
            let (Some(asked), Some((first, _))) = (asked, messages(pairs).next()) else { continue };
            let start =
                || format!("{} was polled from offset {asked} and began at {first}", recorded.node(op));
            if first < asked {
                findings.add("wrong-start", key, &[op], start);
            } else if let Some((at, message, witness)) = logs[&key].skipped(Bound::Included(asked), first) {
                findings.add("wrong-start", key, &[witness, op], || {
                    format!("{}, but offset {at} has message {}", start(), json(message))
                });
            }
        }
    }
    let verdict =
        findings.verdict(name, Ok("no poll returned an unknown message or began at a wrong offset".into()));
    let is_refused =
        |op: &&Op<'_>| op.has_failed() && op.error().is_some_and(|why| why.starts_with(COMMIT_FAILED));
    match recorded.ops.iter().filter(is_refused).count() {
        0 => verdict,
        refused => {
            let note = format!(
                "{name}: {} of `commit_offsets` failed, and the messages were polled again. Maelstrom's client moves \
                 on instead, and then reports `poll-skip`: retry the commit in the node",
                count(refused, "request")
            );
            verdict.with_figure(NOTES, vec![note])
        }
    }
}
