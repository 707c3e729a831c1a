//! The faults that a sweep can try at the recorded calls, and those without which it is incomplete.

use super::recorded::Sightings;
use super::scopes::{Placement, Readiness, Scopes};
use crate::check::observers::call_faults::{Scope, brings_work};
use elenchus_core::application_call::{ApplicationCall, Change, Occurrence, Sender, UNKNOWN_PROTOCOL};
use elenchus_core::call_fault::{Action, CallFault, Reply};
use elenchus_core::command_run::COMMAND;
use elenchus_core::origin::Role;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The last occurrence of a call that gets every fault, if all trials run the whole suite.
const REPEATS_MAX: u64 = 20;
/// The last occurrence of a write from an unknown place that gets a fault.
const UNATTRIBUTED_MAX: u64 = 10_000;
/// The fault that every write must have had. It leaves the caller in doubt about the outcome.
const AT_EVERY_WRITE: Action = Action::LoseReply;

/// One fault at one occurrence of a recorded call.
pub(crate) struct Cell {
    pub fault: CallFault,
    pub scope: Arc<Scope>,
    pub readiness: Readiness,
    /// The digest of the way through the code that leads to that occurrence, if it is the first on its way.
    pub way: String,
    pub need: Need,
    /// Whether it leads its kind of connection: of all calls there that can have its action, its own has the highest stake.
    pub is_leading: bool,
    pub stake: Stake,
    /// Whether another way through the code leads to the same call, and comes first.
    pub is_further_way: bool,
    /// Whether a test sends it itself, although the application has code of its own.
    pub is_of_test: bool,
    pub is_of_startup: bool,
}

/// Whether a sweep is incomplete without a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// It is the first of its action at a call that every recording had. Any occurrence of the call will do.
    Call,
    /// It is at a write from another place in the code, or at one that only some recordings had.
    Write,
    /// It is at a later occurrence of a write from an unknown place.
    Occurrence,
    Optional,
}

/// What a fault at a call can harm, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stake {
    Data(Change),
    /// A worker takes its work by this call.
    Work,
}

impl Stake {
    /// Whether each call with this stake needs the fault. Some test a connection rather than a call, and
    /// all that break one look alike to a read, or to a transaction that they roll back.
    fn needs(self, action: Action) -> bool {
        match action {
            Action::LoseReply | Action::DelayReply | Action::Http503 => true,
            Action::Silence | Action::Outage | Action::Failover | Action::ReadOnly | Action::Http429 => false,
            Action::KillCaller | Action::Conflict => self > Stake::Data(Change::None),
            Action::LoseRequest | Action::Reset | Action::Restart => self > Stake::Data(Change::Uncommitted),
        }
    }
}

/// Which calls get faults.
#[derive(Clone, Copy)]
pub(crate) struct Aim {
    /// If the command has no other code than its tests, their calls are the application's.
    has_only_tests: bool,
}

impl Aim {
    pub fn of<'c>(calls: impl IntoIterator<Item = &'c ApplicationCall>) -> Aim {
        let mut senders =
            calls.into_iter().filter(|call| call.caller == COMMAND).flat_map(|call| &call.senders);
        Aim { has_only_tests: !senders.any(|it| it.role == Role::Application && !it.frames.is_empty()) }
    }

    pub fn includes(self, call: &ApplicationCall, sender: &Sender) -> bool {
        // No assertion writes. A framework may do all the work, as a generic view of Django does.
        let is_writing_test = sender.role == Role::Test && sender.firsts.iter().any(Occurrence::is_write);
        is_writing_test || self.is_main(call, sender)
    }

    /// Whether it is known to be the code under test. Most writes of a test only arrange its data.
    fn is_main(self, call: &ApplicationCall, sender: &Sender) -> bool {
        match sender.role {
            Role::Application => true,
            Role::Test => self.has_only_tests || call.caller != COMMAND,
            Role::Fixture => false,
        }
    }
}

/// A call in all recordings.
pub(super) struct Recorded<'s> {
    /// As it was first seen.
    pub call: &'s ApplicationCall,
    sightings: &'s Sightings,
    aim: Aim,
    /// The messages that get faults, with the most telling first.
    targets: Vec<Target<'s>>,
}

/// The first message of one kind from one sender.
struct Target<'s> {
    sender: &'s Sender,
    recorded: &'s Occurrence,
    placement: Placement,
}

impl Target<'_> {
    /// A statement that the recordings rolled back may commit in its own scope.
    fn message(&self) -> &Occurrence {
        self.placement.rehearsed.as_ref().unwrap_or(self.recorded)
    }

    fn can_have(&self, action: Action) -> bool {
        let is_possible = !action.is_refusal() || self.message().refusals.contains(&action);
        // A test that expects the server's error gets faults only at that reply, where its trial knows about the error.
        let mut replies = self.sender.firsts.iter().filter_map(|first| first.reply).peekable();
        let always_fails = replies.peek().is_some() && replies.all(|reply| reply == Reply::Error);
        match self.recorded.reply {
            None => is_possible && action.is_at_request() && !always_fails,
            Some(_) => is_possible && !action.is_at_request(),
        }
    }
}

/// The cells of each call, with the one that is tried first at the beginning.
pub(super) fn of_calls(calls: &[Recorded<'_>], actions: &[Action]) -> Vec<Vec<Cell>> {
    let of_call = |call: &Recorded<'_>| Vec::from_iter(actions.iter().flat_map(|action| call.cells(*action)));
    let mut all = Vec::from_iter(calls.iter().map(of_call));
    let mut by_stake = Vec::from_iter(calls.iter().zip(&mut all));
    by_stake.sort_by_cached_key(|(it, _)| {
        (it.call.is_of_startup, it.is_of_tests(), Reverse(it.recorded_stake()))
    });
    let mut led = BTreeSet::new();
    for (recorded, cells) in by_stake {
        let ApplicationCall { caller, server, protocol, .. } = recorded.call;
        for cell in cells.iter_mut().filter(|cell| recorded.always(cell.fault.reply) > 0) {
            cell.is_leading = led.insert((caller, server, protocol, cell.fault.action));
            if cell.is_leading && cell.need == Need::Optional {
                cell.need = Need::Call;
            }
        }
    }
    all
}

impl<'s> Recorded<'s> {
    pub fn all(calls: &'s [Sightings], scopes: &Scopes<'_>) -> Vec<Recorded<'s>> {
        let aim = Aim::of(calls.iter().flatten().flatten());
        let recorded = |sightings: &'s Sightings| {
            let call = sightings.iter().flatten().next()?;
            let without_targets = Recorded { call, sightings, aim, targets: Vec::new() };
            Some(Recorded { targets: without_targets.find_targets(scopes), ..without_targets })
        };
        calls.iter().filter_map(recorded).collect()
    }

    fn find_targets(&self, scopes: &Scopes<'_>) -> Vec<Target<'s>> {
        let mut known = BTreeSet::new();
        let mut senders = Vec::from_iter(self.senders().filter(|it| self.is_aimed_at(it)));
        senders.retain(|sender| known.insert(&sender.path));
        senders.sort_by_key(|it| {
            (!it.firsts.iter().any(Occurrence::is_write), !self.aim.is_main(self.call, it))
        });
        let of_sender = |sender: &'s Sender| {
            let mut firsts = Vec::from_iter(&sender.firsts);
            firsts.sort_by_key(|it| {
                (!it.is_write(), Reply::ALL.iter().position(|kind| it.reply == Some(*kind)))
            });
            let place = move |recorded| Target {
                sender,
                recorded,
                placement: scopes.place(self.call, sender, recorded),
            };
            firsts.into_iter().map(place)
        };
        senders.into_iter().flat_map(of_sender).collect()
    }

    fn is_aimed_at(&self, sender: &Sender) -> bool {
        !sender.is_unchanged && self.aim.includes(self.call, sender)
    }

    fn can_have(&self, action: Action) -> bool {
        match action {
            Action::KillCaller => self.call.caller != COMMAND,
            _ => !action.stops_server() || self.call.has_stoppable_server(),
        }
    }

    fn cells(&self, action: Action) -> Vec<Cell> {
        if !self.can_have(action) {
            return Vec::new();
        }
        let targets = Vec::from_iter(self.targets.iter().filter(|target| target.can_have(action)));
        let first = targets.iter().position(|target| self.always(target.recorded.reply) > 0);
        let stake = self.stake(|target| target.message().change);
        let mut cells = Vec::new();
        for (position, target) in targets.iter().enumerate() {
            let is_writer = target.sender.firsts.iter().any(Occurrence::is_write);
            let is_main = self.aim.is_main(self.call, target.sender);
            let need = match target.recorded.is_write() {
                true if action == AT_EVERY_WRITE && (is_main || position == 0) => Need::Write,
                _ if is_main && first == Some(position) && stake.needs(action) => Need::Call,
                _ => Need::Optional,
            };
            if is_writer || action == AT_EVERY_WRITE || target.sender.path == targets[0].sender.path {
                cells.push(self.cell(action, target, need, stake));
            }
        }
        cells.extend(self.later_cells(action, &targets, stake));
        without_repetitions(cells)
    }

    fn cell(&self, action: Action, target: &Target<'_>, need: Need, stake: Stake) -> Cell {
        let (test, nth) = match self.in_test(target) {
            Some((test, nth)) => (Some(test.clone()), *nth),
            None => (None, target.message().nth),
        };
        let reply = target.recorded.reply;
        Cell {
            fault: CallFault { test, reply, nth, ..CallFault::at_call(action, self.call) },
            scope: target.placement.scope.clone(),
            readiness: target.placement.readiness,
            way: target.sender.path.clone(),
            need,
            is_leading: false,
            stake,
            is_further_way: target.sender.path != self.targets[0].sender.path,
            is_of_test: !self.aim.is_main(self.call, target.sender),
            is_of_startup: self.call.is_of_startup,
        }
    }

    /// The recordings have counted the occurrences in the whole suite, so only that scope has these cells.
    fn later_cells(&self, action: Action, targets: &[&Target<'_>], stake: Stake) -> Vec<Cell> {
        let has_only_targets = self.senders().all(|sender| self.is_aimed_at(sender));
        let mut kinds = BTreeSet::new();
        let mut cells = Vec::new();
        for target in targets.iter().filter(|target| target.placement.scope.is_whole()) {
            let Occurrence { reply, nth: first, .. } = *target.recorded;
            let (need, last) = if action == AT_EVERY_WRITE && self.is_unattributed_write(target) {
                (Need::Occurrence, UNATTRIBUTED_MAX)
            } else if has_only_targets && kinds.insert(reply) {
                (Need::Optional, REPEATS_MAX)
            } else {
                continue;
            };
            for nth in first + 1..=self.always(reply).min(last) {
                let cell = self.cell(action, target, need, stake);
                cells.push(Cell {
                    fault: CallFault { test: None, nth, ..cell.fault },
                    way: String::new(),
                    ..cell
                });
            }
        }
        cells
    }

    fn is_of_tests(&self) -> bool {
        self.targets.iter().all(|target| !self.aim.is_main(self.call, target.sender))
    }

    /// It stays the same throughout a sweep.
    fn recorded_stake(&self) -> Stake {
        self.stake(|target| target.recorded.change)
    }

    fn stake(&self, change_of: impl Fn(&Target<'_>) -> Change) -> Stake {
        if self.call.caller != COMMAND && !self.call.is_of_startup && brings_work(self.call) {
            return Stake::Work;
        }
        Stake::Data(self.targets.iter().map(change_of).max().unwrap_or_default())
    }

    /// Whether it may write from unknown places more often than a sweep tries.
    pub fn has_too_many_writes(&self) -> bool {
        let mut writes = self.targets.iter().filter(|target| self.is_unattributed_write(target));
        writes.any(|write| self.always(write.recorded.reply) > UNATTRIBUTED_MAX)
    }

    /// Whether only fixtures and assertions send it.
    pub fn is_spared(&self) -> bool {
        self.senders().all(|sender| !self.aim.includes(self.call, sender))
    }

    /// The first line of the application that sends it, and how many others do.
    pub fn lines(&self) -> Option<String> {
        let mut lines = self.targets.iter().filter_map(|target| target.sender.frames.first());
        let first = lines.next()?;
        Some(match BTreeSet::from_iter(lines.filter(|line| *line != first)).len() {
            0 => first.clone(),
            others => format!("{first} and {others} more"),
        })
    }

    fn senders(&self) -> impl Iterator<Item = &'s Sender> + use<'s> {
        self.sightings.iter().flatten().flat_map(|call| &call.senders)
    }

    /// The test of a message and its number there, unless the recordings of the whole suite disagree about that test.
    /// Names may have random parameters.
    fn in_test<'t>(&self, target: &'t Target<'_>) -> Option<&'t (String, u64)> {
        if self.call.caller != COMMAND {
            return None;
        }
        let own = target.message().in_test.as_ref()?;
        let is_agreed = || {
            let senders = self.senders().filter(|other| other.path == target.sender.path);
            let mut alike = senders.flat_map(|other| &other.firsts).filter(|it| it.is_like(target.recorded));
            alike.all(|other| other.in_test.as_ref().is_some_and(|(test, _)| *test == own.0))
        };
        (!target.placement.scope.is_whole() || is_agreed()).then_some(own)
    }

    /// Nothing tells its occurrences apart, so each may be another write of the application. A worker's are taken for one
    /// loop, unless they could not be decoded.
    fn is_unattributed_write(&self, target: &Target<'_>) -> bool {
        let is_not_loop = self.call.protocol == UNKNOWN_PROTOCOL || self.call.caller == COMMAND;
        target.recorded.is_write() && target.sender.path.is_empty() && is_not_loop
    }

    /// How many messages of a kind every recording had.
    fn always(&self, kind: Option<Reply>) -> u64 {
        let counts = self.sightings.iter().map(|call| call.as_ref().map_or(0, |call| call.messages(kind)));
        counts.min().unwrap_or(0)
    }
}

/// Of the cells with the same trial, keeps the first, with the need of any that is required.
fn without_repetitions(cells: Vec<Cell>) -> Vec<Cell> {
    let mut positions = BTreeMap::new();
    let mut distinct: Vec<Cell> = Vec::new();
    for cell in cells {
        let key = (cell.fault.reply, cell.fault.nth, cell.fault.test.clone(), cell.scope.clone());
        let position = *positions.entry(key).or_insert(distinct.len());
        match distinct.get_mut(position) {
            None => distinct.push(cell),
            Some(known) if known.need == Need::Optional => known.need = cell.need,
            Some(_) => {}
        }
    }
    distinct
}

#[cfg(test)]
mod tests;
