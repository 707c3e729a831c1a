//! The faults that a sweep has yet to try, with the likeliest to show a bug first.

use crate::check::observers::call_faults::{Outcome, Swept};
use crate::store::results::cells::{Aim, Cell, Need};
use crate::store::results::sweep;
use crate::store::results::{Ending, Row, Rows, Shard};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::call_fault::{ANY, Action, CallFault, Reply};
use elenchus_systems::proxy::is_named;
use std::collections::BTreeSet;

/// What is added to the rank of a cell, which is then tried later.
const SETUP_CALL: u32 = 40;
const EMPTY_REPLY: u32 = 8;
const QUERY: u32 = 7;
const KILL_WITHOUT_WORK: u32 = 25;
const OTHER_REPLY: u32 = 20;
const LATER_OCCURRENCE: u32 = 26;
const OCCURRENCE_RANKS: u64 = 20;
/// One such trial has shown that the caller lacks a timeout, and each is slow.
const SILENCE_WITHOUT_TIMEOUT: u32 = 30;

/// The ranks of a second fault at a call that no recording had. Such code runs only in a recovery, and is tested least.
const AT_NEW_CALL: [(Action, u32); 3] =
    [(Action::LoseRequest, 4), (Action::LoseReply, 12), (Action::Restart, 24)];
/// The same at the first calls after a fault, which reconnect.
const AT_KNOWN_CALL: [(Action, u32); 2] = [(Action::LoseReply, 90), (Action::Restart, 95)];
/// A new process takes up the work of the old one. After other faults, most new calls only belong to a shutdown.
const NOT_AFTER_KILL: u32 = 12;
/// While single faults are left, only one of so many trials may have two.
const PAIR_INTERVAL: usize = 3;
const NEW_CALLS_MAX: usize = 8;
const KNOWN_CALLS_MAX: usize = 2;

/// Calls that create a schema, or that ask about it. They are numerous, and resemble each other.
const SETUP_VERBS: [&str; 9] =
    ["create", "alter", "drop", "comment", "grant", "do", "show", "deallocate", "savepoint"];
const SETUP_WORDS: [&str; 6] =
    ["pg_catalog", "information_schema", " from pg_", "version()", "current_schema", "migration"];
const WRITING_VERBS: [&str; 4] = ["insert", "update", "delete", "with"];

fn rank_of(action: Action) -> u32 {
    match action {
        Action::LoseReply => 0,
        Action::KillCaller => 5,
        Action::Restart => 10,
        Action::LoseRequest => 15,
        Action::DelayReply => 18,
        Action::Failover => 22,
        Action::Reset => 25,
        Action::Outage => 30,
        Action::Silence => 35,
    }
}

/// The first word of a call in lower case. A `COMMIT` has that of the statement before it.
fn verb(call: &str) -> String {
    let statement = call.trim_start_matches("COMMIT after ").trim_start_matches("prepare ");
    statement.split(' ').next().unwrap_or_default().to_ascii_lowercase()
}

fn is_setup(call: &str) -> bool {
    let name = call.to_ascii_lowercase();
    SETUP_VERBS.contains(&&*verb(call)) || SETUP_WORDS.iter().any(|word| name.contains(word))
}

/// Whether it is a statement of SQL that changes rows, or the `COMMIT` after one.
fn changes_rows(call: &str) -> bool {
    WRITING_VERBS.contains(&&*verb(call)) && !call.starts_with("prepare ") && !call.ends_with("(empty)")
}

pub(super) struct Candidate {
    pub faults: Vec<CallFault>,
    pub is_required: bool,
    rank: u32,
}

impl Candidate {
    fn of(Cell { fault, need, is_of_startup }: Cell) -> Candidate {
        let is_required = need != Need::Optional;
        let has_no_value = matches!(fault.reply, Some(Reply::Empty | Reply::Error));
        let additions = [
            (is_setup(&fault.call), SETUP_CALL),
            (has_no_value && !changes_rows(&fault.call), EMPTY_REPLY),
            (verb(&fault.call) == "select", QUERY),
            (is_of_startup && fault.action == Action::KillCaller, KILL_WITHOUT_WORK),
            (!is_required && fault.nth == 1, OTHER_REPLY),
            (!is_required && fault.nth > 1, LATER_OCCURRENCE),
            (
                fault.nth > 1 && matches!(need, Need::Occurrence | Need::Optional),
                fault.nth.min(OCCURRENCE_RANKS) as u32,
            ),
        ];
        let added: u32 = additions.iter().filter(|(applies, _)| *applies).map(|(_, rank)| rank).sum();
        Candidate { rank: rank_of(fault.action) + added, faults: vec![fault], is_required }
    }
}

pub(super) struct Order {
    left: Vec<Candidate>,
    taken: usize,
    /// Each caller and call of the recordings, with each kind of its replies; `None` for its requests.
    recorded: BTreeSet<(String, String, Option<Reply>)>,
    aim: Aim,
    /// The second faults so far, each with the action before it. Most first faults lead to the same recovery.
    paired: BTreeSet<(Action, CallFault)>,
    /// The faults that have shown a violation on their own. As a second fault, each would only show it again.
    failing: Vec<CallFault>,
}

impl Order {
    /// What is left after these trials, among which are all recordings.
    pub fn new(rows: &Rows, shard: Shard) -> Order {
        let cells = sweep::cells(rows);
        let calls = Vec::from_iter(sweep::recordings(rows).into_iter().flat_map(|(swept, _)| &swept.calls));
        let message = |cell: &Cell| (cell.fault.caller.clone(), cell.fault.call.clone(), cell.fault.reply);
        let recorded = cells.iter().map(message).collect();
        let aim = Aim::of(calls);
        let left = cells.into_iter().filter(|cell| shard.has_call(&cell.fault)).map(Candidate::of).collect();
        let done = Vec::from_iter(rows.values().filter_map(|row| Some(&row.sweep.as_ref()?.faults)));
        let pair = |faults: &&Vec<CallFault>| Some((faults.first()?.action, faults.get(1)?.clone()));
        let paired = done.iter().filter_map(pair).collect();
        let mut order = Order { left, taken: 0, recorded, aim, paired, failing: Vec::new() };
        order.left.retain(|candidate| !done.contains(&&candidate.faults));
        rows.values().for_each(|row| order.learn(row));
        order
    }

    pub fn is_empty(&self) -> bool {
        self.left.is_empty()
    }

    fn has_required(&self) -> bool {
        self.left.iter().any(|candidate| candidate.is_required)
    }

    pub fn take(&mut self) -> Option<Candidate> {
        self.taken += 1;
        let may_be_pair = self.taken.is_multiple_of(PAIR_INTERVAL) || !self.has_required();
        let eligible = self.left.iter().enumerate().filter(|(_, it)| may_be_pair || it.faults.len() == 1);
        let (position, _) = eligible.min_by_key(|(_, candidate)| candidate.rank)?;
        Some(self.left.remove(position))
    }

    /// Keeps only those calls of a recovery that are worth a second fault, so that the results stay small.
    pub fn trim(&self, swept: &mut Swept) {
        swept.lulls.clear();
        let [first] = &swept.faults[..] else { return swept.calls.clear() };
        // A second fault hits the first occurrence.
        swept.calls.retain(|call| call.senders.first().is_none_or(|first| self.aim.includes(call, first)));
        swept.calls.iter_mut().for_each(|call| call.senders.clear());
        // No other trial would reach a call with the same random name.
        let patterns =
            Vec::from_iter(self.recorded.iter().map(|(_, name, _)| name).filter(|name| name.contains(ANY)));
        swept.calls.retain(|call| !patterns.iter().any(|pattern| is_named(pattern, &call.name)));
        let (new, known): (Vec<_>, Vec<_>) = swept.calls.drain(..).partition(|call| self.is_new(call));
        let new = new.into_iter().filter(|call| !is_setup(&call.name)).take(NEW_CALLS_MAX);
        let known = known.into_iter().filter(|call| call.caller == first.caller).take(KNOWN_CALLS_MAX);
        swept.calls = new.chain(known).collect();
    }

    /// Adds the second faults that a result suggests, and postpones what it has made unpromising.
    pub fn learn(&mut self, row: &Row) {
        let Some(swept) = &row.sweep else { return };
        let [first] = &swept.faults[..] else { return };
        if row.end == Ending::Invalid || !row.accepted.is_empty() {
            self.failing.push(first.clone());
        }
        match swept.outcome {
            Outcome::NoTimeout => self.postpone_silence(&first.caller),
            Outcome::Passed if row.end == Ending::Valid => {
                swept.calls.iter().for_each(|call| self.pair(first, call))
            }
            _ => {}
        }
        let fails_alone = |second: &CallFault| {
            self.failing
                .iter()
                .any(|it| (it.action, &it.caller, &it.call) == (second.action, &second.caller, &second.call))
        };
        self.left.retain(|candidate| !candidate.faults.get(1).is_some_and(fails_alone));
    }

    fn postpone_silence(&mut self, caller: &str) {
        let is_meant = |fault: &CallFault| fault.action == Action::Silence && fault.caller == caller;
        for candidate in self.left.iter_mut().filter(|candidate| is_meant(&candidate.faults[0])) {
            candidate.rank = candidate.rank.max(rank_of(Action::Silence) + SILENCE_WITHOUT_TIMEOUT);
        }
    }

    fn pair(&mut self, first: &CallFault, call: &ApplicationCall) {
        let actions: &[(Action, u32)] = if self.is_new(call) { &AT_NEW_CALL } else { &AT_KNOWN_CALL };
        for &(action, rank) in actions {
            let after_first = if first.action == Action::KillCaller { 0 } else { NOT_AFTER_KILL };
            let rank = rank + after_first + if verb(&call.name) == "select" { QUERY } else { 0 };
            let has_reply = Reply::ALL.iter().any(|kind| call.replies(*kind) > 0);
            let is_possible = if action.is_at_request() { call.requests > 0 } else { has_reply };
            let second = CallFault::at(action, &call.caller, &call.name);
            if is_possible && self.paired.insert((first.action, second.clone())) {
                self.left.push(Candidate { faults: vec![first.clone(), second], is_required: false, rank });
            }
        }
    }

    /// Whether no recording had this call, or none had a value in reply to it.
    fn is_new(&self, call: &ApplicationCall) -> bool {
        let lacks = |reply| !self.recorded.contains(&(call.caller.clone(), call.name.clone(), reply));
        call.requests > 0 && lacks(None) || call.values > 0 && lacks(Some(Reply::Value))
    }
}

#[cfg(test)]
mod tests {
    use super::super::examples;
    use super::*;

    /// The actions of the second faults that are left, once a lost reply to the only call has had this result.
    fn second_faults(end: Ending, accepted: &[&str]) -> Vec<Action> {
        let trial = |action, outcome| Some(examples::trial(action, outcome));
        let accepted = accepted.iter().map(|signature| (*signature).into()).collect();
        let rows = [
            Row { sweep: Some(examples::recording()), ..Row::example(Ending::Valid, &[]) },
            Row { sweep: trial(Action::LoseReply, Outcome::Failed), accepted, ..Row::example(end, &[]) },
            Row { sweep: trial(Action::LoseRequest, Outcome::Passed), ..Row::example(Ending::Valid, &[]) },
        ];
        let order = Order::new(&rows.into_iter().enumerate().collect(), Shard::WHOLE);
        order.left.iter().filter_map(|candidate| Some(candidate.faults.get(1)?.action)).collect()
    }

    #[test]
    fn a_fault_that_fails_alone_is_not_tried_as_a_second_fault() {
        assert_eq!(second_faults(Ending::Unknown, &[]), [Action::LoseReply, Action::Restart]);
        assert_eq!(second_faults(Ending::Invalid, &[]), [Action::Restart]);
        assert_eq!(second_faults(Ending::Valid, &["command/assertion-00000001"]), [Action::Restart]);
    }
}
