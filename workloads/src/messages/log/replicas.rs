//! Compares the final reads of the nodes with each other, and with everything that was acknowledged or read.
//!
//! A node lacks a message for certain if it has returned a later offset, or a message that was appended after it.
//! Otherwise it may only be behind. Such a message is lost if no node has it and all have settled.

use super::rules::{Log, Message, messages};
use super::{READ, Settings, asked};
use crate::messages::NOT_FOUND;
use crate::messages::ending::{Answer, Quiet};
use crate::recorded::{Findings, Op, Recorded, count, json, precedes};
use elenchus_checkers::losses::{By, Losses, Row};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::time::Duration;

/// The log as the final reads of one node show it.
struct Replica<'r, 'h> {
    node: String,
    /// Whether it has each message of the log.
    has: Vec<bool>,
    /// Its pages, each with its last offset.
    pages: Vec<(i64, &'r Op<'h>)>,
    /// The latest append whose message it has.
    newest: Option<&'r Op<'h>>,
    quiet: Quiet,
    last: Option<&'r Op<'h>>,
}

impl<'r, 'h> Replica<'r, 'h> {
    /// The read that proves the absence of a message.
    fn passed(&self, message: &Message<'r, 'h>) -> Option<&'r Op<'h>> {
        let (offset, witness) = message.seen?;
        let page = self.pages.get(self.pages.partition_point(|(last, _)| *last < offset));
        let is_overtaken = self.newest.is_some_and(|newest| precedes(witness, newest));
        page.or(self.pages.last().filter(|_| is_overtaken)).map(|(_, read)| *read)
    }

    /// Whether its reads show that it lacks a message that it should have. An indeterminate append may take effect
    /// between the reads of two nodes.
    fn lacks(&self, (at, message, _): &Known<'_, 'r, 'h>) -> bool {
        let is_due = message.acknowledged.is_some() || message.read.is_some_and(|read| !read.is_final);
        !self.has[*at] && (is_due && self.quiet.answer().is_some() || self.passed(message).is_some())
    }
}

/// Two nodes with different messages at one offset.
struct Conflict<'r, 'h> {
    offset: i64,
    sides: [(&'h Value, &'r Op<'h>); 2],
}

fn read<'r, 'h>(
    findings: &Findings<'r, 'h>,
    log: &Log<'r, 'h>,
) -> (Vec<Replica<'r, 'h>>, Option<Conflict<'r, 'h>>) {
    let recorded = findings.recorded;
    let new = |node| Replica {
        node: ToString::to_string(node),
        has: vec![false; log.messages.len()],
        pages: Vec::new(),
        newest: None,
        quiet: Quiet::default(),
        last: None,
    };
    let mut replicas: Vec<Replica<'_, '_>> = recorded.nodes().iter().map(new).collect();
    let (mut entries, mut conflict) = (FxHashMap::default(), None::<Conflict<'_, '_>>);
    for op in recorded.ops.iter().filter(|op| op.is_final && op.call.f == READ) {
        let (Some(done), Some(node)) = (op.done, recorded.node_number(op)) else { continue };
        let replica = &mut replicas[node];
        let next = replica.pages.last().map_or(0, |(last, _)| last.saturating_add(1));
        if asked(op.call.value) != Some(next) {
            continue;
        }
        replica.quiet.note(Answer::recorded(op), done.time);
        replica.last = Some(op);
        let pairs = || op.ok().into_iter().flat_map(|done| messages(done.value));
        replica.pages.extend(
            pairs().map(|(offset, _)| offset).max().filter(|last| *last >= next).map(|last| (last, op)),
        );
        for (offset, message) in pairs() {
            replica.has[log.place(message)] = true;
            let append = log.messages[log.place(message)].append;
            replica.newest = replica.newest.into_iter().chain(append).max_by_key(|op| op.call.index);
            let (other, first) = *entries.entry(offset).or_insert((message, op));
            if other != message
                && recorded.node_number(first) != Some(node)
                && conflict.as_ref().is_none_or(|it| offset < it.offset)
            {
                conflict = Some(Conflict { offset, sides: [(other, first), (message, op)] });
            }
        }
    }
    (replicas, conflict)
}

/// `lost-prefix` if nothing that was appended before the losses has survived, and so on.
fn class(expected: &[(&Op<'_>, bool)]) -> &'static str {
    let of = |is_lost| {
        expected.iter().filter(move |(op, lost)| *lost == is_lost && !op.is_final).map(|(op, _)| *op)
    };
    let last = of(true).max_by_key(|op| op.ok().map_or(op.call.index, |done| done.index));
    let has_before = of(true).next().is_none_or(|first| of(false).any(|kept| precedes(kept, first)));
    let has_after = last.is_some_and(|last| of(false).any(|kept| precedes(last, kept)));
    match (has_before, has_after) {
        _ if of(false).next().is_none() => "lost-log",
        (false, true) => "lost-prefix",
        (true, false) => "lost-tail",
        _ => "lost-middle",
    }
}

/// A message that was acknowledged or read: its place in the log's messages, and its append.
type Known<'k, 'r, 'h> = (usize, &'k Message<'r, 'h>, &'r Op<'h>);
/// The class, the operations and the sentence of an anomaly.
type Finding<'r, 'h> = (&'static str, Vec<&'r Op<'h>>, String);

struct Comparison<'k, 'r, 'h> {
    recorded: &'r Recorded<'h>,
    replicas: Vec<Replica<'r, 'h>>,
    known: Vec<Known<'k, 'r, 'h>>,
    timeout: Duration,
}

impl<'k, 'r, 'h> Comparison<'k, 'r, 'h> {
    fn is_lost(&self, (at, message, _): &Known<'k, 'r, 'h>) -> bool {
        let all = || self.replicas.iter();
        all().all(|replica| !replica.has[*at])
            && (all().any(|replica| replica.passed(message).is_some())
                || all().all(|replica| replica.quiet.settled(self.timeout).is_some()))
    }

    fn row(&self, node: &str, is_missing: impl Fn(&Known<'k, 'r, 'h>) -> bool) -> Row {
        Row::of(
            node.into(),
            self.known.iter().map(|known| (known.1.value, known.2.call.time, is_missing(known))),
        )
    }

    fn names(&self, is_meant: impl Fn(&Replica<'r, 'h>) -> bool) -> String {
        Vec::from_iter(self.replicas.iter().filter(|it| is_meant(it)).map(|it| it.node.as_str())).join(", ")
    }

    /// The messages that no node has.
    fn loss(&self, lost: &Row) -> Option<Finding<'r, 'h>> {
        let known @ (_, first, append) = self.known.iter().find(|known| self.is_lost(known))?;
        let all: Vec<_> = self.known.iter().map(|known| (known.2, self.is_lost(known))).collect();
        let proof =
            self.replicas.iter().find_map(|replica| replica.passed(first)).or(self.replicas.first()?.last);
        let ops = [Some(*append), first.read.filter(|_| first.acknowledged.is_none()), proof];
        let sentence = format!(
            "{} of {} that were acknowledged or read ({}) are missing from the final reads of {}",
            lost.missing,
            count(lost.expected, "message"),
            lost.listed(3),
            self.names(|replica| replica.lacks(known))
        );
        Some((class(&all), ops.into_iter().flatten().collect(), sentence))
    }

    /// The first place at which two nodes differ, other than by one being behind.
    fn divergence(&self, conflict: Option<Conflict<'r, 'h>>) -> Option<(Vec<&'r Op<'h>>, String)> {
        let node = |op| self.recorded.node(op);
        if let Some(Conflict { offset, sides: [(one, first), (other, second)] }) = conflict {
            let (here, there) = (node(first), node(second));
            let sentence =
                format!("offset {offset} has message {} on {here} but {} on {there}", json(one), json(other));
            return Some((vec![first, second], sentence));
        }
        self.known.iter().find_map(|(at, it, append)| {
            let lacks = self
                .replicas
                .iter()
                .filter(|replica| !replica.has[*at])
                .find_map(|replica| replica.passed(it))?;
            let holder = self.replicas.iter().find(|replica| replica.has[*at])?;
            let sentence =
                format!("message {} is on {} but not on {}", json(it.value), holder.node, node(lacks));
            Some((vec![*append, holder.passed(it).unwrap_or(lacks), lacks], sentence))
        })
    }

    /// The last read of a node that has kept saying that the log does not exist.
    fn gone(&self) -> Option<&'r Op<'h>> {
        self.replicas
            .iter()
            .find(|replica| replica.quiet.settled(self.timeout) == Some(Answer::NotFound))?
            .last
    }

    /// What was verified, or why that is unknown. `stuck` describes a node that stayed behind.
    fn whole(&self, stuck: Option<&str>) -> Result<String, String> {
        let is_whole = |replica: &Replica<'r, 'h>| {
            replica.quiet.answer() == Some(Answer::Empty)
                && !self.known.iter().any(|known| replica.lacks(known))
        };
        let others = self.names(|replica| !is_whole(replica));
        Err(if self.known.iter().all(|(_, it, _)| it.acknowledged.is_none()) {
            "no append succeeded, so nothing was checked".into()
        } else if !self.recorded.has_final_phase() {
            "the history ends before the final reads".into()
        } else if self.recorded.served_nodes().len() < self.replicas.len() {
            format!("no client read {others}; raise --concurrency")
        } else if let Some(stuck) = stuck {
            format!("{stuck}; raise --loss-timeout, or add --require-recovery to count that as a violation")
        } else if !others.is_empty() {
            format!("the final reads of {others} did not reach the end of the log, so messages may be lost")
        } else {
            let all = count(self.known.len(), "message");
            let from = if has_own_answers(self.recorded) { "of" } else { "sent to" };
            return Ok(format!(
                "the final reads {from} {} returned all {all}, in one order",
                self.names(is_whole)
            ));
        })
    }
}

/// Whether the client has said that each final read was answered by its own node. Drivers silently fall back to the
/// leader.
pub(super) fn has_own_answers(recorded: &Recorded<'_>) -> bool {
    let mut reads = recorded.ops.iter().filter(|op| op.is_final && op.call.f == READ);
    reads.all(|op| op.ok().is_none() || op.answered_by() == Some(&recorded.node(op)))
}

/// Returns what was verified, or why that is unknown.
pub(super) fn check<'r, 'h>(
    findings: &mut Findings<'r, 'h>,
    log: &Log<'r, 'h>,
    settings: Settings,
    timeout: Duration,
) -> (Result<String, String>, Losses) {
    let (replicas, conflict) = read(findings, log);
    let known = log.messages.iter().enumerate().filter(|(_, it)| it.seen.is_some());
    let known = known.filter_map(|(at, it)| Some((at, it, it.append?))).collect();
    let all = Comparison { recorded: findings.recorded, replicas, known, timeout };
    let lost = all.row("", |known| all.is_lost(known));
    let mut rows: Vec<Row> =
        all.replicas.iter().map(|it| all.row(&it.node, |known| it.lacks(known))).collect();
    let lacking = rows.iter().filter(|row| row.missing > 0);
    let lacking = lacking.map(|row| format!("{} lacks {} ({})", row.node, row.missing, row.listed(2)));
    let counts = match Vec::from_iter(lacking).join("; ") {
        none if none.is_empty() => none,
        lacking => format!("; of {}, {lacking}", count(all.known.len(), "message")),
    };

    let mut settled =
        all.replicas.iter().zip(&rows).filter(|(replica, _)| replica.quiet.settled(timeout).is_some());
    let stuck = settled.find(|(_, row)| row.missing > lost.missing).and_then(|(replica, _)| {
        let sentence = format!("{} stayed behind for {timeout:?} after healing{counts}", replica.node);
        let (_, first, append) = all.known.iter().find(|known| replica.lacks(known))?;
        let ops = [Some(*append), first.read.filter(|_| first.acknowledged.is_none()), replica.last];
        Some(("stuck-replica", Vec::from_iter(ops.into_iter().flatten()), sentence))
    });
    let whole = all.whole(stuck.as_ref().map(|(.., sentence)| sentence.as_str()));
    let divergence = all.divergence(conflict).map(|(ops, sentence)| ("divergence", ops, sentence + &counts));
    let gone = all.gone().map(|last| {
        let ops = all.known.first().map(|(.., append)| *append).into_iter().chain([last]).collect();
        (NOT_FOUND, ops, format!("{} says that the log no longer exists{counts}", all.recorded.node(last)))
    });
    let is_stuck = stuck.is_some();
    // The last one to lead is the headline.
    let found = [stuck.filter(|_| settings.requires_recovery), all.loss(&lost), gone, divergence];
    if !is_stuck && found.iter().all(Option::is_none) {
        rows.clear();
    }
    found.into_iter().flatten().for_each(|(class, ops, sentence)| findings.lead(class, &ops, sentence));
    (whole, Losses { by: By::Reader, rows })
}
