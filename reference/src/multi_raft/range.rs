//! The state machine of a range.
//!
//! The outcome of a transaction is the first one that its *home* records: the range with its lowest position, as
//! the primary lock of Percolator (Peng and Dabek 2010, section 2.2). All other ranges are told that outcome.

use super::Mistake;
use super::message::{Reply, Request, Step};
use crate::consensus::CommandId;
use crate::kv::Kv;
use crate::protocol::Peer;
use crate::replica::trace::digest;
use crate::wire::{self, Answer, Datum};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range as Span;

/// The hash of a key.
pub type Position = u32;
/// The number of a range, which follows from its first position.
pub type RangeId = u32;

/// The range that begins at position 0.
pub(super) const FIRST: RangeId = 1;
const POSITIONS: Position = 1 << 16;
/// How often a range is halved.
pub(super) const SPLITS_MAX: u32 = 2;

pub(super) fn position(key: &str) -> Position {
    (digest(key.as_bytes()) >> 48) as Position
}

pub(super) fn range_at(start: Position) -> RangeId {
    FIRST + start / (POSITIONS >> SPLITS_MAX)
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Range {
    pub span: Span<Position>,
    pub splits: u32,
    data: BTreeMap<String, Datum>,
    pub locks: BTreeMap<String, Lock>,
    /// For each process of a gateway, the outcomes of its operations that may not have ended.
    outcomes: BTreeMap<(Peer, u64), Outcomes>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Lock {
    pub holder: CommandId,
    pub home: Position,
    /// The value of the key if the transaction commits.
    value: Option<Datum>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Outcomes {
    oldest: u64,
    by_number: BTreeMap<u64, Outcome>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Outcome {
    Executed(Answer),
    Finished(bool),
}

impl Range {
    /// The range of all keys.
    pub fn whole() -> Range {
        Range { span: 0..POSITIONS, ..Range::default() }
    }

    pub fn id(&self) -> RangeId {
        range_at(self.span.start)
    }

    pub(crate) fn can_split(&self) -> bool {
        self.splits < SPLITS_MAX
    }

    /// Returns the upper half. Both halves keep all outcomes: a request that is sent again may reach either.
    pub fn split(&mut self, mistake: Option<Mistake>) -> Range {
        self.splits += 1;
        let (mut upper, Span { start, end }) = (self.clone(), self.span.clone());
        upper.restrict(start.midpoint(end)..end);
        if mistake != Some(Mistake::KeepSplitKeys) {
            self.restrict(start..upper.span.start);
        }
        upper
    }

    fn restrict(&mut self, span: Span<Position>) {
        self.data.retain(|key, _| span.contains(&position(key)));
        self.locks.retain(|key, _| span.contains(&position(key)));
        self.span = span;
    }

    /// The commands of a request whose keys are in this range.
    pub fn commands<'r>(&self, request: &'r Request) -> impl Iterator<Item = &'r wire::Command> {
        let all = match &request.step {
            Step::Execute(commands) | Step::Lock(commands) => &commands[..],
            Step::Finish { .. } => &[],
        };
        all.iter().filter(|command| self.span.contains(&position(command.key())))
    }

    /// Whether a request has to wait for the lock of another transaction.
    pub fn blocks(&self, request: &Request) -> bool {
        self.commands(request)
            .any(|command| self.locks.get(command.key()).is_some_and(|lock| lock.holder != request.id))
    }

    /// The reply to a request that this range does not execute, or not again.
    pub(crate) fn known_reply(&self, request: &Request) -> Option<Reply> {
        if !self.span.contains(&request.position) {
            return Some(Reply::Split(self.span.end));
        }
        let outcomes = self.outcomes.get(&(request.id.origin, request.id.boot))?;
        match outcomes.by_number.get(&request.id.number) {
            Some(Outcome::Executed(answer)) => Some(Reply::Executed(answer.clone())),
            Some(Outcome::Finished(commit)) => Some(Reply::Finished(self.span.clone(), *commit)),
            None => (request.id.number < outcomes.oldest).then_some(Reply::Ended),
        }
    }

    /// Answers a read; `None` if it has to wait.
    pub fn read(&self, request: &Request) -> Option<Reply> {
        self.known_reply(request).or_else(|| {
            let results =
                self.commands(request).map(|command| self.data.get(command.key()).cloned()).collect();
            (!self.blocks(request)).then_some(Reply::Executed(Answer::Done { results }))
        })
    }

    /// Applies a request of the log; `None` if it has to wait.
    pub fn apply(&mut self, request: &Request, mistake: Option<Mistake>) -> Option<Reply> {
        let known = self.known_reply(request);
        if known.is_some() || self.blocks(request) {
            return known;
        }
        let commands: Vec<wire::Command> = self.commands(request).cloned().collect();
        let keys = commands.iter().map(wire::Command::key);
        let mut before = BTreeMap::new();
        before.extend(keys.clone().filter_map(|key| Some((key.clone(), self.data.get(key)?.clone()))));
        let (answer, after) = Kv::evaluate_on(before.clone(), &commands);
        let changes = keys.map(|key| (key.clone(), after.get(key).cloned()));
        Some(match &request.step {
            Step::Execute(_) => {
                changes.for_each(|(key, value)| set(&mut self.data, key, value));
                self.record(request, Outcome::Executed(answer.clone()));
                Reply::Executed(answer)
            }
            Step::Lock(all) => {
                let home = all.iter().map(|command| position(command.key())).min()?;
                self.locks
                    .extend(changes.map(|(key, value)| (key, Lock { holder: request.id, home, value })));
                Reply::Locked(self.span.clone(), before)
            }
            &Step::Finish { commit } => {
                self.locks.retain(|key, lock| {
                    if lock.holder == request.id && commit {
                        set(&mut self.data, key.clone(), lock.value.take());
                    }
                    lock.holder != request.id
                });
                if !commit || mistake != Some(Mistake::ForgetDecision) {
                    self.record(request, Outcome::Finished(commit));
                }
                Reply::Finished(self.span.clone(), commit)
            }
        })
    }

    fn record(&mut self, request: &Request, outcome: Outcome) {
        let Outcomes { oldest, by_number } =
            self.outcomes.entry((request.id.origin, request.id.boot)).or_default();
        *oldest = request.oldest.max(*oldest);
        by_number.insert(request.id.number, outcome);
        while let Some(ended) = by_number.first_entry().filter(|first| first.key() < oldest) {
            ended.remove();
        }
    }
}

fn set(data: &mut BTreeMap<String, Datum>, key: String, value: Option<Datum>) {
    match value {
        Some(value) => data.insert(key, value),
        None => data.remove(&key),
    };
}
