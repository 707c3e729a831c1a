//! Carries out the effects of a step of the consensus core, in the order that safety requires.

use elenchus_core::trace::{Line, name};

use crate::bug::Bug;
use crate::kv::request::Request;
use crate::kv::spacing;
use crate::protocol::{Output, Peer, emit};
use crate::raft::Effects;
use crate::raft::entry::Index;
use crate::raft::membership::Membership;
use crate::raft::message::{Body, Message};
use crate::replica::envelope::{Envelope, MessageId, PeerMessage};
use crate::replica::leadership::{Leadership, Origin};
use crate::replica::lease::Lease;
use crate::replica::trace::Direction;
use crate::replica::{Phase, RaftReplica, Trace, trace};
use crate::wal::Image;
use crate::wire::{Answer, Command, Datum, Json, ToClient};

/// The time between two lines with the commit index in a short trace, in nanoseconds.
const COMMIT_LINE_NS: u64 = 1_000_000_000;

impl RaftReplica {
    /// Carries out the effects: trace, log, messages, state machine, answers, disk, timer.
    pub(super) fn apply_effects(&mut self, fx: &mut Effects, out: &mut Vec<Output>) {
        if let Some(why) = fx.contradiction.take() {
            return self.halt(why, out);
        }
        if self.config.trace != Trace::Off {
            for status in &fx.role_changes {
                emit(out, || {
                    Output::Trace(trace::line(self.config.me, trace::role_change_name(status), status))
                });
            }
        }
        if self.config.trace == Trace::All {
            self.trace_log(fx, out);
        }
        if self.config.trace != Trace::Off && fx.membership {
            out.push(Output::Trace(trace::config_line(self.config.me, &self.raft)));
        }
        self.update_leadership(out);
        self.update_lease(fx);
        self.answer_transfer(out);
        if fx.leader_heard {
            self.deadlines.leader_heard();
        } else if fx.reset_election_timer && self.leadership.is_none() {
            self.deadlines.reset_election_timer();
        }
        if let Err(why) = self.write_log(fx) {
            return self.halt(why, out);
        }
        for (to, message) in fx.messages.drain(..) {
            self.send_after_sync(to, message, out);
        }
        if let Err(why) = self.apply(out) {
            return self.halt(why, out);
        }
        for &(read, index) in &fx.reads {
            debug_assert!(index <= self.applied, "a leader applies whatever is committed in the same step");
            if let Some((origin, commands)) =
                self.leadership.as_mut().and_then(|leadership| leadership.take_read(read))
            {
                let answer = self.kv.read(&commands);
                self.answer(origin, answer, out);
            }
        }
        self.compact();
        self.flush(out);
        self.deadlines.set_timer(out);
    }

    /// Begins and extends the lease according to the rounds of heartbeats.
    fn update_lease(&mut self, fx: &Effects) {
        if self.leadership.is_none() || !Lease::is_used(&self.config) {
            return;
        }
        if let Some(round) = fx.round {
            self.lease.begin(round, self.deadlines.now());
        }
        if let Some(round) = fx.confirmed {
            self.lease.confirm(round);
        }
    }

    /// Traces changes of the log.
    fn trace_log(&self, fx: &Effects, out: &mut Vec<Output>) {
        let me = self.config.me;
        let changed = fx.truncated.into_iter().chain(fx.written).min();
        let base = self.raft.snapshot().map(|snapshot| snapshot.last).filter(|_| fx.snapshot_installed);
        if let Some(base) = base {
            let line = trace::line(me, name::INSTALL_SNAPSHOT, &self.raft.status());
            out.push(Output::Trace(Line { base: Some(trace::mark(base)), ..line }));
        }
        if fx.written.is_some() && self.raft.is_leader() {
            emit(out, || Output::Trace(trace::line(me, name::REPLICATE, &self.raft.status())));
        }
        let after = base.map(|base| base.index.next()).filter(|first| *first <= self.raft.log().last_index());
        if let Some(first) = after.or(changed) {
            emit(out, || Output::Trace(trace::append_line(me, &self.raft, first)));
        }
    }

    /// Follows the core when it becomes leader or steps down.
    fn update_leadership(&mut self, out: &mut Vec<Output>) {
        let term = self.raft.is_leader().then(|| self.raft.term());
        if self.leadership.as_ref().map(|leadership| leadership.term) == term {
            return;
        }
        self.uncommitted = None;
        self.lease.revoke();
        if let Some(leadership) = self.leadership.take() {
            self.deadlines.stop_leading();
            for (origin, answer) in leadership.step_down(self.config.bugs) {
                self.answer(origin, answer, out);
            }
        }
        if let Some(term) = term {
            self.deadlines.start_leading();
            self.leadership = Some(Leadership::new(term));
            if self.config.bugs.has(Bug::AckBeforeCommit) {
                self.apply_uncommitted();
            }
        }
    }

    /// For a bug: applies the whole log, committed or not, to a copy of the state.
    fn apply_uncommitted(&mut self) {
        let mut uncommitted = self.kv.clone();
        let first = self.applied.next();
        for (index, entry) in (first.0..).zip(self.raft.log().entries_from(first)) {
            if let Some(request) = Request::decode(&entry.data) {
                uncommitted.apply(index, &request);
            }
        }
        self.uncommitted = Some(uncommitted);
    }

    /// Passes the changes to the write-ahead log.
    fn write_log(&mut self, fx: &Effects) -> Result<(), String> {
        if fx.hard_state {
            self.wal.hard_state(self.raft.hard_state());
        }
        if fx.snapshot_installed {
            if let Some(snapshot) = self.raft.snapshot().cloned() {
                self.restore(&snapshot)?;
            }
            self.wal.rewrite(Index(0));
        } else if let Some(first) = fx.written {
            self.wal.entries(first, self.raft.log().entries_from(first));
        }
        Ok(())
    }

    fn send_after_sync(&mut self, to: Peer, message: Message, out: &mut Vec<Output>) {
        let has_bug =
            self.config.bugs.has(Bug::AckBeforeSync) && matches!(message.body, Body::Appended { .. });
        if has_bug || !message.waits_for_disk() {
            self.send(to, message, out);
        } else if self.wal.is_dirty() {
            self.awaiting_next_sync.push((to, message));
        } else if self.wal.is_syncing() {
            self.awaiting_sync.push((to, message));
        } else {
            self.send(to, message, out);
        }
    }

    pub(super) fn send(&mut self, to: Peer, message: Message, out: &mut Vec<Output>) {
        if self.config.trace == Trace::All {
            let message_id = MessageId { boot: self.boot, number: self.messages_sent + 1 };
            let ends = (self.config.me, to);
            let status = self.raft.status();
            emit(out, || {
                Output::Trace(trace::message_line(
                    self.config.me,
                    Direction::Send,
                    &status,
                    ends,
                    message_id,
                    &message,
                ))
            });
        }
        self.send_message(to, PeerMessage::Raft(message), out);
    }

    /// Sends a message to a peer and returns its number.
    pub(super) fn send_message(&mut self, to: Peer, message: PeerMessage, out: &mut Vec<Output>) -> u64 {
        self.messages_sent += 1;
        let message_id = MessageId { boot: self.boot, number: self.messages_sent };
        emit(out, || Output::Send { to, bytes: Envelope { message_id, message }.encode() });
        self.messages_sent
    }

    pub(super) fn answer(&mut self, origin: Origin, answer: Answer, out: &mut Vec<Output>) {
        match origin {
            Origin::Client { connection, id } => {
                let bytes = ToClient { id, answer }.to_json();
                emit(out, || Output::Reply { connection, bytes });
            }
            Origin::Node { peer, message_id } => {
                self.send_message(peer, PeerMessage::Answer { message_id, answer }, out);
            }
        }
    }

    /// Applies committed entries and answers their requests.
    fn apply(&mut self, out: &mut Vec<Output>) -> Result<(), String> {
        if self.applied >= self.raft.commit() {
            return Ok(());
        }
        while self.applied < self.raft.commit() {
            let index = self.applied.next();
            let entry = self.raft.log().get(index).expect("the log holds whatever is not yet applied");
            let membership = Membership::decode(&entry.data);
            let request = if entry.data.is_empty() || membership.is_some() {
                None
            } else {
                let decoded = Request::decode(&entry.data);
                Some(decoded.ok_or_else(|| {
                    format!("cannot decode entry {index}; was it written by a newer version?")
                })?)
            };
            self.applied = index;
            if membership.is_some_and(|membership| !membership.is_joint()) {
                self.answer_changes(index, out);
            }
            if let Some(request) = request {
                let mut answer = self.kv.apply(index.0, &request);
                if let Some(early) = self.early_reads.remove(&index) {
                    answer = with_early_reads(&request, &answer, early);
                }
                if let Some(origin) =
                    self.leadership.as_mut().and_then(|leadership| leadership.take_write(index))
                {
                    self.answer(origin, answer, out);
                }
            }
            if self.config.trace == Trace::All
                && index.0.is_multiple_of(spacing(self.config.state_every, index.0))
            {
                self.trace_state(out);
            }
        }
        self.trace_commit(out);
        Ok(())
    }

    /// Answers the changes of the membership that are complete once the configuration at `index` is
    /// committed.
    fn answer_changes(&mut self, index: Index, out: &mut Vec<Output>) {
        let origins =
            self.leadership.as_mut().map(|leadership| leadership.take_changes(index)).unwrap_or_default();
        for origin in origins {
            self.answer(origin, self.configuration(), out);
        }
    }

    fn trace_state(&self, out: &mut Vec<Output>) {
        let line = trace::line(self.config.me, name::STATE, &self.raft.status());
        let digest = Some(trace::digest(&self.kv.encode()));
        out.push(Output::Trace(Line { index: Some(self.applied.0), digest, ..line }));
    }

    fn trace_commit(&mut self, out: &mut Vec<Output>) {
        let now = self.deadlines.now();
        let often = self.config.trace == Trace::All;
        let due = now.0.abs_diff(self.commit_traced_at.0) >= COMMIT_LINE_NS;
        if often || (self.config.trace == Trace::Roles && due) {
            self.commit_traced_at = now;
            emit(out, || Output::Trace(trace::line(self.config.me, name::COMMIT, &self.raft.status())));
        }
    }

    /// Takes a snapshot when one is due.
    fn compact(&mut self) {
        let covered = self.raft.snapshot().map_or(0, |snapshot| snapshot.last.index.0);
        if self.applied.0 - covered < spacing(self.config.snapshot_every, covered) {
            return;
        }
        let is_late = self.config.bugs.has(Bug::RestartAppliesTwice);
        let index = if is_late { self.applied.previous() } else { self.applied };
        self.raft.compact(index, self.kv.snapshot());
        // The sync in progress stays valid: the log loses only entries that the snapshot covers.
        self.wal.rewrite(self.raft.log().last_index());
    }

    pub(super) fn flush(&mut self, out: &mut Vec<Output>) {
        let (raft, boot) = (&self.raft, self.boot);
        let image = || {
            let snapshot = raft.snapshot().cloned();
            let first = snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index).next();
            let entries = raft.log().entries_from(first).cloned().collect();
            Image { boot, hard: raft.hard_state(), snapshot, entries }
        };
        if self.wal.flush(raft.log().last_index(), image, out) {
            self.awaiting_sync.clear();
            std::mem::swap(&mut self.awaiting_sync, &mut self.awaiting_next_sync);
            self.syncing_term = self.raft.term();
        }
    }

    pub(super) fn halt(&mut self, why: String, out: &mut Vec<Output>) {
        self.phase = Phase::Halted;
        out.push(Output::Halt(why));
    }
}

/// For a bug: the answer to a transaction whose reads were answered when it arrived.
fn with_early_reads(request: &Request, answer: &Answer, early: Answer) -> Answer {
    let (Answer::Done { results }, Answer::Done { results: early }) = (answer, early) else {
        return answer.clone();
    };
    let result = |((command, result), early): ((&Command, &Option<Datum>), Option<Datum>)| match command {
        Command::Get { .. } => early,
        _ => result.clone(),
    };
    Answer::Done { results: request.commands().iter().zip(results).zip(early).map(result).collect() }
}
