//! Whether the logs are whole in the end.
//!
//! Maelstrom is satisfied once a message has been polled. A broker can still lose it afterwards, so the final polls
//! start at the beginning of each log, and must return every message again, on every node.

use super::{acknowledged, arguments, by_key, keys, polled, rewinds, steps};
use crate::messages::log::rules::{Key, collect, messages};
use crate::recorded::{Findings, Op, Recorded, count, distinct, json, precedes};
use elenchus_checkers::losses::{By, Losses, Row};
use elenchus_core::event::Index;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// The final polls of one consumer, until it is assigned keys again.
#[derive(Default)]
pub(super) struct Pass<'r, 'h> {
    /// The operation that assigned its keys, if the history has it.
    assign: Option<&'r Op<'h>>,
    /// The highest offset of each key that it has polled.
    highest: BTreeMap<Key<'h>, (i64, &'r Op<'h>)>,
    /// Its last poll that has ended.
    last: Option<&'r Op<'h>>,
}

fn lacks_reply(op: &Op<'_>) -> bool {
    op.ok().is_some_and(|done| op.call.f == "poll" && arguments(done.value).all(<[Value]>::is_empty))
}

fn is_empty(poll: &Op<'_>) -> bool {
    polled(poll).all(|(_, pairs)| messages(pairs).next().is_none())
}

impl<'r, 'h> Pass<'r, 'h> {
    fn has_key(&self, key: Key<'h>) -> bool {
        self.assign.is_none_or(|assign| keys(assign.call.value).any(|own| own == key))
    }

    /// The poll that shows the end of a log, as it was after `witness`.
    pub fn end(&self, key: Key<'h>, witness: &Op<'_>) -> Option<&'r Op<'h>> {
        let last =
            self.last.filter(|last| last.ok().is_some() && !lacks_reply(last) && precedes(witness, last))?;
        // Our own clients record their offsets, and poll until time is up: a last poll with messages was cut short.
        let is_cut = by_key(last.call.value).any(|(_, offset)| offset.as_int().is_some()) && !is_empty(last);
        (self.has_key(key) && !is_cut).then_some(last)
    }
}

/// The passes that have a final poll.
pub(super) fn passes<'r, 'h>(recorded: &'r Recorded<'h>) -> Vec<Pass<'r, 'h>> {
    let (mut all, mut open) = (Vec::new(), BTreeMap::<Process, Pass<'_, '_>>::new());
    for op in &recorded.ops {
        let pass = open.entry(op.call.process).or_default();
        match op.call.f {
            "assign" | "seek" if !op.has_failed() => {
                all.push(std::mem::replace(pass, Pass { assign: Some(op), ..Pass::default() }));
            }
            "poll" if op.is_final && op.done.is_some() => pass.last = Some(op),
            _ => {}
        }
        for (key, pairs) in polled(op).filter(|_| op.is_final) {
            pass.highest
                .extend(messages(pairs).map(|(offset, _)| offset).max().map(|offset| (key, (offset, op))));
        }
    }
    all.extend(open.into_values());
    all.retain(|pass| pass.last.is_some());
    all
}

/// Why the final polls may have stopped before the ends of the logs.
pub(super) fn why_incomplete(recorded: &Recorded<'_>) -> String {
    let polls = || recorded.ops.iter().filter(|op| op.is_final && op.call.f == "poll");
    let answering = distinct(polls().filter(|op| op.ok().is_some()).map(|op| recorded.node(op)));
    let silent = distinct(polls().map(|op| recorded.node(op)).filter(|node| !answering.contains(node)));
    if polls().any(lacks_reply) {
        "the final polls have no recorded replies (as in Maelstrom 0.2.3)".into()
    } else if answering.is_empty() {
        "no final poll succeeded".into()
    } else if !silent.is_empty() {
        format!("no final poll succeeded on {}", silent.join(", "))
    } else {
        "the final polls did not read every log from its beginning to its end".into()
    }
}

/// A message as `LOG@OFFSET`.
struct Place<'h>(Key<'h>, i64);

impl std::fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.0, self.1)
    }
}

/// The final polls of every node return every message that was acknowledged or polled before.
pub(in crate::maelstrom) fn completeness(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let (logs, passes) = (collect(&mut Findings::new(recorded), steps), passes(recorded));
    // For each node, or for all if the history does not name them: when each message was last returned.
    let mut returned: BTreeMap<_, BTreeMap<(Key<'_>, &Value), Index>> = BTreeMap::new();
    for op in recorded.ops.iter().filter(|op| op.is_final) {
        let of_node = returned.entry(recorded.placed(op)).or_default();
        for (key, pairs) in polled(op) {
            of_node.extend(messages(pairs).map(|(_, message)| ((key, message), op.call.index)));
        }
    }
    let (mut findings, mut unchecked) = (Findings::new(recorded), BTreeSet::new());
    let mut rows = Vec::new();
    for (node, returned) in &returned {
        let mut expected = Vec::new();
        for (key, log) in &logs {
            let is_own = |pass: &&Pass<'_, '_>| {
                pass.assign.is_some_and(|op| {
                    op.is_final && rewinds(op) && op.ok().is_some() && recorded.placed(op) == *node
                })
            };
            let own: Vec<_> = passes.iter().filter(is_own).collect();
            // The send of a message that only final polls show may take effect between two of them.
            let known = log.entries.iter().filter(|(_, (_, op))| !op.is_final || op.call.f == "send");
            for (offset, (message, witness)) in known {
                let seen = returned.get(&(*key, *message));
                let mut later = own.iter().filter(|pass| pass.assign.map(|op| op.call.index) > seen.copied());
                let proof = later.find_map(|pass| {
                    let beyond =
                        pass.highest.get(key).filter(|(end, poll)| *end > offset && precedes(witness, poll));
                    let end = || pass.end(*key, witness).filter(|poll| seen.is_none() || is_empty(poll));
                    beyond.map(|(_, poll)| *poll).or_else(end)
                });
                expected.push((Place(*key, offset), witness.call.time, proof.is_some()));
                match proof {
                    Some(poll) => log.report(&mut findings, "lost-write", &[witness, poll], || {
                        let how = if witness.call.f == "send" { "acknowledged" } else { "returned" };
                        format!(
                            "{} {how} message {} at offset {offset}, but it is missing from the final polls of {}, \
                             which began at offset 0",
                            recorded.node(witness),
                            json(message),
                            recorded.node(poll)
                        )
                    }),
                    None => unchecked.extend(seen.is_none().then_some((key, offset))),
                }
            }
        }
        rows.push(Row::of(node.map_or_else(|| "all".into(), ToString::to_string), expected.into_iter()));
    }
    let all: usize = logs.values().map(|log| log.entries.len()).sum();
    let otherwise = match unchecked.len() {
        _ if recorded.ops.iter().flat_map(acknowledged).next().is_none() => {
            Err("no send succeeded, so nothing was checked".into())
        }
        _ if returned.is_empty() => Err("the history ends before the final polls".into()),
        0 => Ok(format!("the final polls returned all {}; none was lost", count(all, "message"))),
        some => Err(format!(
            "{}, so {some} of {} may have been lost",
            why_incomplete(recorded),
            count(all, "message")
        )),
    };
    Losses { by: By::Reader, rows }.add_to(findings.verdict(name, otherwise))
}
