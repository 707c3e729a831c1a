//! The checkers of `kafka`: the rules of any log, and those for consumers. The classes have Maelstrom's names.

use super::final_polls::{Pass, passes, why_incomplete};
use super::{acknowledged, keys, rewinds, steps};
use crate::maelstrom::NOTES;
use crate::maelstrom::requests::COMMIT_FAILED;
use crate::messages::log::rules::{self, Key, Log, Logs, Step, collect};
use crate::messages::topics::order::check_polls;
use crate::recorded::{Findings, Op, Recorded, count, json};
use elenchus_core::process::Process;
use elenchus_core::verdict::Verdict;
use std::collections::BTreeMap;

/// Finds the sends of a process whose offsets go back. As in Maelstrom, an `assign` forgets the other keys.
fn check_sends<'r, 'h>(findings: &mut Findings<'r, 'h>, logs: &Logs<'r, 'h>) {
    type Positions<'r, 'h> = BTreeMap<Key<'h>, (i64, &'r Op<'h>)>;
    let mut positions: BTreeMap<Process, Positions<'r, 'h>> = BTreeMap::new();
    let recorded = findings.recorded;
    for op in &recorded.ops {
        let (last, node) = (positions.entry(op.call.process).or_default(), || recorded.node(op));
        if rewinds(op) {
            last.clear();
        } else if op.call.f == "assign" && !op.has_failed() {
            let assigned: Vec<Key<'_>> = keys(op.call.value).collect();
            last.retain(|key, _| assigned.contains(key));
        }
        for (key, offset, _) in acknowledged(op) {
            let Some((before, earlier)) = last.insert(key, (offset, op)) else { continue };
            if offset <= before {
                logs[&key].report(findings, "nonmonotonic-send", &[earlier, op], || {
                    format!(
                        "{} gave a send offset {offset}, after offset {before} for the same client",
                        node()
                    )
                });
            }
        }
    }
}

/// Finds messages that were polled but must not exist, and acknowledged ones that were never polled.
fn check_delivery<'r, 'h>(findings: &mut Findings<'r, 'h>, log: &Log<'r, 'h>, passes: &[Pass<'r, 'h>]) {
    let recorded = findings.recorded;
    for message in &log.messages {
        rules::check_origin(findings, log, message);
        // Until the final polls, no client may have asked for it.
        let unread = message.acknowledged.filter(|_| message.read.is_none() && recorded.has_final_phase());
        let (Some(send), Some(offset)) = (message.append, unread) else { continue };
        let lost = || {
            let (node, message) = (recorded.node(send), json(message.value));
            format!("{node} acknowledged message {message} at offset {offset}, but no poll returned it")
        };
        match log.end.filter(|(end, _)| *end > offset) {
            Some((end, poll)) => log.report(findings, "lost-write", &[send, poll], || {
                format!("{}, although one returned offset {end}", lost())
            }),
            // Maelstrom does not ask whether the final polls succeeded.
            None if recorded.has_maelstrom_nodes()
                || passes.iter().any(|pass| pass.end(log.key, send).is_some()) =>
            {
                log.report(findings, "unseen", &[send], lost);
            }
            None => {}
        }
    }
}

/// Maelstrom's rules: each key is one log, of which consumers see every message, in order.
pub(in crate::maelstrom) fn logs(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let mut findings = Findings::new(recorded);
    let logs = collect(&mut findings, steps);
    check_sends(&mut findings, &logs);
    check_polls(&mut findings, &logs);
    let passes = passes(recorded);
    logs.values().for_each(|log| check_delivery(&mut findings, log, &passes));
    let all = || logs.values().flat_map(|log| &log.messages);
    let unpolled = all().filter(|message| message.seen.is_some() && message.read.is_none()).count();
    let otherwise = match all().filter(|message| message.read.is_some()).count() {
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
    let logs = collect(&mut Findings::new(recorded), steps);
    let mut findings = Findings::new(recorded);
    logs.values().for_each(|log| rules::check_unknown(&mut findings, log));
    for op in &recorded.ops {
        for step in steps(op) {
            let Step::Read { key, from, pairs } = step else { continue };
            rules::check_start(&mut findings, &logs[&key], op, from, pairs);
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
