//! The faults that a sweep has yet to try, with the likeliest to show a bug first.

use super::earlier::Earlier;
use crate::check::observers::call_faults::{Outcome, Scope, Swept};
use crate::store::results::cells::{Aim, Cell, Need, Stake};
use crate::store::results::scopes::Readiness;
use crate::store::results::{Ending, Row, Rows, Shard, sweep};
use elenchus_core::application_call::{ApplicationCall, Change};
use elenchus_core::call_fault::{ANY, Action, CallFault, Reply};
use elenchus_systems::proxy::is_named;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What is added to the rank of a cell, which is then tried later.
const SETUP_CALL: u32 = 40;
const CALL_OF_TEST: u32 = 30;
/// Each write has had a fault before any gets one from a second place.
const FURTHER_WAY: u32 = 5;
const STARTUP_CALL: u32 = 12;
const EMPTY_REPLY: u32 = 8;
const OCCURRENCE_RANKS: u64 = 20;
/// One such trial has shown that the caller lacks a timeout, and each is slow.
const SILENCE_WITHOUT_TIMEOUT: u32 = 100;

/// The ranks of a second fault at a call that no recording had. Such code runs only in a recovery, and is tested least.
const AT_NEW_CALL: [(Action, u32); 3] =
    [(Action::LoseRequest, 4), (Action::LoseReply, 12), (Action::Restart, 24)];
/// The same at the first calls after a fault, which reconnect.
const AT_KNOWN_CALL: [(Action, u32); 2] = [(Action::LoseReply, 90), (Action::Restart, 95)];
const QUERY: u32 = 7;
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

fn rank_of(action: Action) -> u32 {
    match action {
        Action::LoseReply => 0,
        Action::KillCaller => 5,
        Action::Restart => 10,
        Action::LoseRequest => 15,
        Action::Conflict | Action::Http503 => 16,
        Action::ReadOnly | Action::Http429 => 17,
        Action::DelayReply => 18,
        Action::Failover => 22,
        Action::Reset => 25,
        Action::Outage => 30,
        Action::Silence => 35,
    }
}

fn rank_of_stake(stake: Stake) -> u32 {
    match stake {
        Stake::Work | Stake::Data(Change::Committed) => 0,
        Stake::Data(Change::Idempotent) => 2,
        Stake::Data(Change::Uncommitted) => 4,
        Stake::Data(Change::None) => 20,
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

/// The parts of a sweep, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// It has shown a violation in an earlier hunt.
    Regression,
    /// It has been tried so often in earlier hunts, and is at the most telling call of its connection or not.
    Required {
        earlier: usize,
        is_following: bool,
    },
    Optional {
        earlier: usize,
    },
}

/// The faults of one trial.
#[derive(Clone)]
pub(super) struct Attempt {
    pub faults: Vec<CallFault>,
    pub scope: Arc<Scope>,
    pub way: String,
    pub need: Need,
}

pub(super) enum Next {
    Rehearse(Arc<Scope>),
    Try(Attempt),
}

struct Candidate {
    attempt: Attempt,
    is_rehearsed: bool,
    stage: Stage,
    rank: u32,
}

fn rank(Cell { fault, need, stake, is_further_way, is_of_test, is_of_startup, .. }: &Cell) -> u32 {
    let has_no_value = matches!(fault.reply, Some(Reply::Empty | Reply::Error));
    let is_repetition = fault.nth > 1 && matches!(need, Need::Occurrence | Need::Optional);
    let additions = [
        (is_setup(&fault.call), SETUP_CALL),
        (*is_of_test, CALL_OF_TEST),
        (*is_further_way, FURTHER_WAY),
        (*is_of_startup, STARTUP_CALL),
        (has_no_value && *need != Need::Write, EMPTY_REPLY),
        (is_repetition, fault.nth.min(OCCURRENCE_RANKS) as u32),
    ];
    let added: u32 = additions.iter().filter(|(applies, _)| *applies).map(|(_, rank)| rank).sum();
    rank_of(fault.action) + rank_of_stake(*stake) + added
}

pub(super) struct Order {
    shard: Shard,
    earlier: Earlier,
    singles: Vec<Candidate>,
    pairs: Vec<Candidate>,
    /// The trials that have begun or ended. Without faults, they are the rehearsals that have begun in this process.
    started: BTreeSet<(Arc<Scope>, Vec<CallFault>)>,
    taken: usize,
    /// Each caller and call of the recordings, with each kind of its replies; `None` for its requests.
    recorded: BTreeSet<(String, String, Option<Reply>)>,
    aim: Aim,
    /// The second faults so far, each with the action before it. Most first faults lead to the same recovery.
    paired: BTreeSet<(Action, CallFault)>,
    /// The faults that have shown a violation on their own. As a second fault, each would only show it again.
    failing: Vec<CallFault>,
    /// The callers that have kept waiting on a silent connection.
    without_timeout: BTreeSet<String>,
}

impl Order {
    /// What is left after these trials, among which are all recordings.
    pub fn new(rows: &Rows, shard: Shard, earlier: Earlier) -> Order {
        let tried = Vec::from_iter(
            rows.values().filter_map(|row| row.sweep.as_ref()).filter(|it| !it.faults.is_empty()),
        );
        let pair = |swept: &&Swept| Some((swept.faults.first()?.action, swept.faults.get(1)?.clone()));
        let mut order = Order {
            shard,
            earlier,
            singles: Vec::new(),
            pairs: Vec::new(),
            started: tried
                .iter()
                .map(|swept| (Arc::new(swept.scope.clone()), swept.faults.clone()))
                .collect(),
            taken: 0,
            recorded: BTreeSet::new(),
            aim: Aim::of(sweep::recordings(rows).into_iter().flat_map(|(swept, _)| &swept.calls)),
            paired: tried.iter().filter_map(pair).collect(),
            failing: Vec::new(),
            without_timeout: BTreeSet::new(),
        };
        order.refresh(rows);
        rows.values().for_each(|row| order.learn(row));
        order
    }

    /// Lists the single faults anew. Each rehearsal may aim some of them, give them another scope, or add some.
    pub fn refresh(&mut self, rows: &Rows) {
        let kinds = || [None].into_iter().chain(Reply::ALL.map(Some));
        for call in sweep::compared(rows).iter().flatten().flatten() {
            let seen = kinds().filter(|kind| call.messages(*kind) > 0);
            self.recorded.extend(seen.map(|kind| (call.caller.clone(), call.name.clone(), kind)));
        }
        let mut cells = sweep::cells(rows);
        cells.retain(|cell| self.shard.has_call(&cell.fault) && cell.readiness != Readiness::Unreachable);
        let rounds = self.earlier.rounds(&cells);
        self.singles =
            cells.into_iter().zip(rounds).map(|(cell, earlier)| self.single(cell, earlier)).collect();
        self.singles.retain(|Candidate { attempt, is_rehearsed, .. }| {
            !is_rehearsed || !self.started.contains(&(attempt.scope.clone(), attempt.faults.clone()))
        });
    }

    fn single(&self, cell: Cell, earlier: usize) -> Candidate {
        let is_required = cell.need != Need::Optional;
        let stage = match is_required {
            _ if self.earlier.has_failed(&cell) => Stage::Regression,
            true => Stage::Required { earlier, is_following: !cell.is_leading },
            false => Stage::Optional { earlier },
        };
        Candidate {
            rank: rank(&cell),
            is_rehearsed: cell.readiness == Readiness::Ready,
            stage,
            attempt: Attempt { faults: vec![cell.fault], scope: cell.scope, way: cell.way, need: cell.need },
        }
    }

    pub fn is_empty(&self) -> bool {
        self.singles.is_empty() && self.pairs.is_empty()
    }

    /// `None` if all that is left waits for a rehearsal.
    pub fn take(&mut self) -> Option<Next> {
        let is_turn_of_pair = (self.taken + 1).is_multiple_of(PAIR_INTERVAL);
        let may_be_pair = is_turn_of_pair || self.singles.iter().all(|it| it.attempt.need == Need::Optional);
        let pairs = if may_be_pair { &self.pairs[..] } else { &[] };
        let is_waiting = |it: &Candidate| {
            !it.is_rehearsed && self.started.contains(&(it.attempt.scope.clone(), Vec::new()))
        };
        let eligible = self.singles.iter().chain(pairs).enumerate().filter(|(_, it)| !is_waiting(it));
        let priority = |it: &Candidate| (it.stage, it.rank + self.postponement(it), !it.is_rehearsed);
        let (position, best) = eligible.min_by_key(|(_, it)| priority(it))?;
        if !best.is_rehearsed {
            let scope = best.attempt.scope.clone();
            self.started.insert((scope.clone(), Vec::new()));
            return Some(Next::Rehearse(scope));
        }
        let Candidate { attempt, .. } = match position.checked_sub(self.singles.len()) {
            Some(among_pairs) => self.pairs.remove(among_pairs),
            None => self.singles.remove(position),
        };
        self.taken += 1;
        self.started.insert((attempt.scope.clone(), attempt.faults.clone()));
        Some(Next::Try(attempt))
    }

    fn postponement(&self, candidate: &Candidate) -> u32 {
        let fault = &candidate.attempt.faults[0];
        let is_foregone = fault.action == Action::Silence && self.without_timeout.contains(&fault.caller);
        if is_foregone { SILENCE_WITHOUT_TIMEOUT } else { 0 }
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
            Outcome::NoTimeout => _ = self.without_timeout.insert(first.caller.clone()),
            Outcome::Passed if row.end == Ending::Valid => {
                swept.calls.iter().for_each(|call| self.pair(first, &swept.scope, call))
            }
            _ => {}
        }
        let fails_alone = |second: &CallFault| {
            self.failing
                .iter()
                .any(|it| (it.action, &it.caller, &it.call) == (second.action, &second.caller, &second.call))
        };
        self.pairs.retain(|candidate| !fails_alone(&candidate.attempt.faults[1]));
    }

    fn pair(&mut self, first: &CallFault, scope: &Scope, call: &ApplicationCall) {
        let (actions, stage): (&[(Action, u32)], _) = if self.is_new(call) {
            (&AT_NEW_CALL, Stage::Required { earlier: 0, is_following: true })
        } else {
            (&AT_KNOWN_CALL, Stage::Optional { earlier: 0 })
        };
        for &(action, rank) in actions {
            let after_first = if first.action == Action::KillCaller { 0 } else { NOT_AFTER_KILL };
            let rank = rank + after_first + if verb(&call.name) == "select" { QUERY } else { 0 };
            let has_reply = Reply::ALL.iter().any(|kind| call.replies(*kind) > 0);
            let is_possible = if action.is_at_request() { call.requests > 0 } else { has_reply };
            let is_possible = is_possible && (call.has_stoppable_server() || !action.stops_server());
            let second = CallFault::at_call(action, call);
            if is_possible && self.paired.insert((first.action, second.clone())) {
                let faults = vec![first.clone(), second];
                let attempt = Attempt {
                    faults,
                    scope: Arc::new(scope.clone()),
                    way: String::new(),
                    need: Need::Optional,
                };
                self.pairs.push(Candidate { attempt, is_rehearsed: true, stage, rank });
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
        let order = Order::new(&rows.into_iter().enumerate().collect(), Shard::WHOLE, Earlier::default());
        order.pairs.iter().map(|candidate| candidate.attempt.faults[1].action).collect()
    }

    /// The actions and calls in the order of a sweep, after these earlier hunts.
    fn order_of(calls: Vec<ApplicationCall>, earlier: Earlier) -> Vec<(Action, String)> {
        let recording = Swept { calls, ..examples::recording() };
        let rows = Rows::from([(0, Row { sweep: Some(recording), ..Row::example(Ending::Valid, &[]) })]);
        let mut order = Order::new(&rows, Shard::WHOLE, earlier);
        let next = || match order.take()? {
            Next::Try(attempt) => Some((attempt.faults[0].action, attempt.faults[0].call.clone())),
            Next::Rehearse(_) => panic!("the recording has run twice"),
        };
        std::iter::from_fn(next).collect()
    }

    fn of_worker(name: &str, requests: u64, is_of_startup: bool) -> ApplicationCall {
        let named =
            ApplicationCall { caller: "worker".into(), name: name.into(), ..ApplicationCall::default() };
        ApplicationCall { requests, values: 1, is_of_startup, ..named }
    }

    #[test]
    fn every_kind_of_fault_first_hits_the_call_by_which_a_worker_takes_its_work() {
        let calls =
            vec![of_worker("SET a", 1, true), of_worker("GET b", 1, false), of_worker("BLPOP", 2, false)];
        let order = order_of(calls, Earlier::default());
        let first = Vec::from_iter(order.iter().take_while(|(_, call)| call == "BLPOP").map(|it| it.0));
        assert!([Action::KillCaller, Action::Outage, Action::Silence].iter().all(|it| first.contains(it)));
        assert_eq!(order[first.len()].1, "GET b");
    }

    #[test]
    fn a_hunt_begins_with_what_has_failed_and_goes_on_with_what_is_untried() {
        let calls = || vec![of_worker("GET a", 1, false), of_worker("GET b", 1, false)];
        let fresh = order_of(calls(), Earlier::default());
        let row = |(number, (action, call)): (usize, &(Action, String))| {
            let fault = CallFault { reply: Some(Reply::Value), ..CallFault::at(*action, "worker", call) };
            let end = if number == 1 { Ending::Invalid } else { Ending::Valid };
            let sweep = Some(Swept { faults: vec![fault], ..Swept::default() });
            Row { sweep, hit: vec![action.name().into()], ..Row::example(end, &[]) }
        };
        let earlier = Earlier::of(fresh[..3].iter().enumerate().map(row));
        assert_eq!(order_of(calls(), earlier)[..2], [fresh[1].clone(), fresh[3].clone()]);
    }

    #[test]
    fn a_fault_that_fails_alone_is_not_tried_as_a_second_fault() {
        assert_eq!(second_faults(Ending::Unknown, &[]), [Action::LoseReply, Action::Restart]);
        assert_eq!(second_faults(Ending::Invalid, &[]), [Action::Restart]);
        assert_eq!(second_faults(Ending::Valid, &["command/assertion-00000001"]), [Action::Restart]);
    }
}
