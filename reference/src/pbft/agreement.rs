//! The normal case (section 4.2): pre-prepare, prepare, commit, execute.

use super::checkpoint::{CHECKPOINT_EVERY, WINDOW};
use super::message::{
    Batch, Certificate, Certified, Message, Number, Phase, Signed, Statement, Vote, digest,
};
use super::{Mistake, Pbft, Pending, Record};
use crate::consensus::{Command, Node};
use crate::protocol::Peer;
use elenchus_core::trace::name;
use std::collections::BTreeMap;

/// The most numbers in agreement at once. Meanwhile the primary collects requests for the next batch.
const OPEN_MAX: Number = 2;

/// What a replica knows about one sequence number.
#[derive(Debug, Default)]
pub(super) struct Slot {
    /// The batch of the pre-prepare in the present view, with its digest.
    pub accepted: Option<(u64, Batch)>,
    prepares: BTreeMap<Peer, Vote>,
    commits: BTreeMap<Peer, Vote>,
    /// The batch that was prepared in the latest view.
    pub prepared: Option<Certified>,
    pub committed: Option<Certified>,
}

impl Pbft {
    /// A request that arrives after its execution is executed again. The sessions of the store make that harmless.
    pub(super) fn requested(&mut self, requests: Vec<Signed<Command>>) {
        for request in requests.into_iter().filter(is_from_its_client) {
            self.pending.entry(request.content.id()).or_insert(Pending {
                request,
                is_ordered: false,
                ticks: 0,
            });
        }
    }

    /// The primary gives the waiting requests the next number.
    pub(super) fn propose(&mut self, node: &mut Node<Self>) {
        let waiting = || self.pending.values().filter(|pending| !pending.is_ordered);
        if !self.leads(node) || waiting().next().is_none() {
            return;
        }
        let last =
            self.slots.iter().rfind(|(_, slot)| slot.accepted.is_some()).map_or(0, |(number, _)| *number);
        let number = last.max(self.low()) + 1;
        if number <= self.executed + OPEN_MAX && self.is_in_window(number) {
            let batch = waiting().map(|pending| pending.request.clone()).collect();
            self.accept(number, batch, node);
        }
    }

    /// A backup accepts the first pre-prepare for a number in its view, and no other.
    pub(super) fn pre_prepared(&mut self, vote: Vote, batch: Batch, node: &mut Node<Self>) {
        let number = vote.content.number;
        if self.entered.is_some()
            && self.is_in_window(number)
            && self.slots.get(&number).is_none_or(|slot| slot.accepted.is_none())
            && vote.by == self.primary(self.view)
            && vote.content == self.statement(Phase::Prepare, number, digest(&batch))
            && vote.is_authentic()
            && batch.iter().all(is_from_its_client)
        {
            self.accept(number, batch, node);
        }
        self.voted(vote, node);
    }

    pub(super) fn accept(&mut self, number: Number, batch: Batch, node: &mut Node<Self>) {
        self.store(Record::Accepted(number, batch), node);
        if let Some(prepare) = self.own_prepare(number, node) {
            self.broadcast(&prepare, node);
        }
    }

    pub(super) fn own_prepare(&self, number: Number, node: &Node<Self>) -> Option<Message> {
        let (digest, batch) = self.slots.get(&number)?.accepted.as_ref()?;
        let vote = Vote::new(self.statement(Phase::Prepare, number, *digest), node.me());
        Some(if self.leads(node) { Message::PrePrepare(vote, batch.clone()) } else { Message::Vote(vote) })
    }

    pub(super) fn own_commit(&self, number: Number, node: &Node<Self>) -> Option<Message> {
        let prepared = self.slots.get(&number)?.prepared.as_ref()?.certificate.statement;
        let commit = Statement { phase: Phase::Commit, ..prepared };
        (prepared.view == self.view).then(|| Message::Vote(Vote::new(commit, node.me())))
    }

    pub(super) fn voted(&mut self, vote: Vote, node: &mut Node<Self>) {
        let Statement { phase, view, number, .. } = vote.content;
        if number > self.low() + 2 * WINDOW || !vote.is_authentic() {
            return;
        }
        match phase {
            Phase::Checkpoint => return self.checkpoint_voted(vote, node),
            _ if view < self.view => return,
            Phase::Prepare => self.slots.entry(number).or_default().prepares.insert(vote.by, vote),
            Phase::Commit => self.slots.entry(number).or_default().commits.insert(vote.by, vote),
        };
        if let Some(prepared) = self.certify(Phase::Prepare, number, self.quorum()) {
            node.trace(Pbft::line(name::PREPARED, &prepared.certificate, node));
            self.store(Record::Prepared(prepared), node);
            if let Some(commit) = self.own_commit(number, node) {
                self.broadcast(&commit, node);
            }
        }
        let quorum = self.quorum() - usize::from(self.mistake == Some(Mistake::ExecuteEarly));
        if let Some(committed) = self.certify(Phase::Commit, number, quorum) {
            self.commit(committed, node);
        }
    }

    /// The certificate of the accepted batch, when enough votes match it for the first time.
    fn certify(&self, phase: Phase, number: Number, quorum: usize) -> Option<Certified> {
        let slot = self.slots.get(&number)?;
        let (digest, batch) = slot.accepted.as_ref()?;
        let statement = self.statement(phase, number, *digest);
        let (votes, known) = if phase == Phase::Prepare {
            (&slot.prepares, &slot.prepared)
        } else {
            (&slot.commits, &slot.committed)
        };
        if votes.len() < quorum
            || known.as_ref().is_some_and(|known| known.certificate.statement == statement)
        {
            return None;
        }
        let matches = |vote: &&Vote| match self.mistake {
            Some(Mistake::IgnoreDigest) => vote.content.view == statement.view,
            _ => vote.content == statement,
        };
        let certificate = Certificate::of(statement, votes.values().filter(matches), quorum)?;
        Some(Certified { certificate, batch: batch.clone() })
    }

    pub(super) fn commit(&mut self, committed: Certified, node: &mut Node<Self>) {
        node.trace(Pbft::line(name::COMMITTED, &committed.certificate, node));
        self.store(Record::Committed(committed), node);
    }

    /// Executes committed batches in their order. `is_new` is false for those that are read from the disk.
    pub(super) fn execute(&mut self, is_new: bool, node: &mut Node<Self>) {
        while let Some(committed) =
            self.slots.get(&(self.executed + 1)).and_then(|slot| slot.committed.as_ref())
        {
            self.executed += 1;
            for Signed { content: command, .. } in committed.batch.clone().iter() {
                let answer = node.execute(command);
                if self.pending.remove(&command.id()).is_some() && self.entered.is_some() {
                    (self.give_up_at, self.failed_views) = (None, 0);
                }
                if is_new {
                    self.send(
                        command.origin,
                        Message::Reply(Signed::new((command.id(), answer), node.me())),
                        node,
                    );
                }
            }
            if self.executed.is_multiple_of(CHECKPOINT_EVERY) {
                self.apply(Record::Checkpoint(self.executed, node.state()));
                if let Some(vote) = self.own_checkpoint(node).filter(|_| is_new) {
                    self.broadcast(&vote, node);
                }
            }
        }
    }

    fn statement(&self, phase: Phase, number: Number, digest: u64) -> Statement {
        Statement { phase, view: self.view, number, digest }
    }
}

fn is_from_its_client(request: &Signed<Command>) -> bool {
    request.by == request.content.origin && request.is_authentic()
}
