//! The faults that a sweep can try at the recorded calls, and those without which it is incomplete.

use super::recorded::Sightings;
use elenchus_core::application_call::{ApplicationCall, Occurrence, Sender, UNKNOWN_PROTOCOL};
use elenchus_core::call_fault::{Action, CallFault, Reply};
use elenchus_core::command_run::COMMAND;
use elenchus_core::origin::Role;

/// The last occurrence of a call that gets every fault.
pub(super) const OCCURRENCES_MAX: u64 = 20;
/// The last occurrence of a write from an unknown place that gets a fault.
const UNATTRIBUTED_MAX: u64 = 200;
/// The fault that every write must have had. It leaves the caller in doubt about the outcome.
const AT_EVERY_WRITE: Action = Action::LoseReply;

/// One fault at one occurrence of a recorded call.
pub(crate) struct Cell {
    pub fault: CallFault,
    pub need: Need,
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
        Aim {
            has_only_tests: !senders.any(|sender| sender.role == Role::Application && sender.line.is_some()),
        }
    }

    pub fn includes(self, call: &ApplicationCall, sender: &Sender) -> bool {
        match sender.role {
            Role::Application => true,
            // No assertion writes. A framework may do all the work, as a generic view of Django does.
            Role::Test if sender.firsts.iter().any(|first| first.is_write) => true,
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
}

impl<'s> Recorded<'s> {
    pub fn all(calls: &'s [Sightings]) -> Vec<Recorded<'s>> {
        let aim = Aim::of(calls.iter().flatten().flatten());
        let recorded = |sightings: &'s Sightings| {
            Some(Recorded { call: sightings.iter().flatten().next()?, sightings, aim })
        };
        calls.iter().filter_map(recorded).collect()
    }

    /// The first cell is the one that is tried first.
    pub fn cells(&self, action: Action) -> Vec<Cell> {
        let kinds = if action.is_at_request() { vec![None] } else { Reply::ALL.map(Some).to_vec() };
        let mut cells: Vec<Cell> = Vec::new();
        let mut add = |fault: CallFault, need: Need| match cells.iter_mut().find(|cell| cell.fault == fault) {
            Some(known) if known.need == Need::Optional => known.need = need,
            Some(_) => {}
            None => cells.push(Cell { fault, need, is_of_startup: self.call.is_of_startup }),
        };
        let at = |reply, nth| CallFault {
            reply,
            nth,
            ..CallFault::at(action, &self.call.caller, &self.call.name)
        };
        let mut first_need = Some(Need::Call);
        let mut need_of = |reply| first_need.take_if(|_| self.always(reply) > 0).unwrap_or(Need::Optional);

        for sender in self.targets() {
            let firsts =
                kinds.iter().flat_map(|kind| sender.firsts.iter().filter(|first| first.reply == *kind));
            for first in firsts {
                let fault = match self.in_test(sender, first) {
                    Some((test, nth)) => CallFault { test: Some(test.clone()), ..at(first.reply, *nth) },
                    None => at(first.reply, first.nth),
                };
                let is_due = first.is_write && action == AT_EVERY_WRITE;
                let need = need_of(first.reply);
                add(fault, if is_due { Need::Write } else { need });
            }
        }
        if self.senders().all(|sender| self.aim.includes(self.call, sender)) {
            // The first occurrence has its cell already, unless the recording knows no senders.
            let from = if self.senders().next().is_some() { 2 } else { 1 };
            for &reply in &kinds {
                let last = self.always(reply).clamp(1, OCCURRENCES_MAX).min(self.most(reply));
                (from..=last).for_each(|nth| add(at(reply, nth), need_of(reply)));
            }
        }
        for write in self.unattributed_writes().filter(|_| action == AT_EVERY_WRITE) {
            let last = self.always(write.reply).min(UNATTRIBUTED_MAX);
            (write.nth..=last).for_each(|nth| add(at(write.reply, nth), Need::Occurrence));
        }
        cells
    }

    /// Whether it may write from unknown places more often than a sweep tries.
    pub fn has_too_many_writes(&self) -> bool {
        self.unattributed_writes().any(|write| self.always(write.reply) > UNATTRIBUTED_MAX)
    }

    /// Whether only fixtures and assertions send it.
    pub fn is_spared(&self) -> bool {
        self.senders().next().is_some() && self.targets().is_empty()
    }

    /// The first line of the application that sends it.
    pub fn line(&self) -> Option<&'s str> {
        self.targets().into_iter().find_map(|sender| sender.line.as_deref())
    }

    fn senders(&self) -> impl Iterator<Item = &'s Sender> + use<'s> {
        self.sightings.iter().flatten().flat_map(|call| &call.senders)
    }

    /// The senders that get faults, each once.
    fn targets(&self) -> Vec<&'s Sender> {
        let mut targets: Vec<&Sender> = Vec::new();
        for sender in self.senders().filter(|sender| self.aim.includes(self.call, sender)) {
            if targets.iter().all(|known| known.path != sender.path) {
                targets.push(sender);
            }
        }
        targets
    }

    /// The test of an occurrence and its number there, unless the recordings disagree about that test. Names may have
    /// random parameters.
    fn in_test<'o>(&self, sender: &Sender, first: &'o Occurrence) -> Option<&'o (String, u64)> {
        let own = first.in_test.as_ref().filter(|_| self.call.caller == COMMAND)?;
        let alike = self.senders().filter(|other| other.path == sender.path).flat_map(|other| &other.firsts);
        let mut tests = alike.filter(|other| other.reply == first.reply && other.is_write == first.is_write);
        tests.all(|other| other.in_test.as_ref().is_some_and(|(test, _)| *test == own.0)).then_some(own)
    }

    /// Nothing tells their occurrences apart, so each may be another write of the application. A worker's are taken for one
    /// loop, unless they could not be decoded.
    fn unattributed_writes(&self) -> impl Iterator<Item = &'s Occurrence> + use<'s> {
        let is_opaque = self.call.protocol == UNKNOWN_PROTOCOL;
        let is_of_command = self.call.caller == COMMAND;
        let is_unattributed = move |sender: &&Sender| sender.path.is_empty() && (is_opaque || is_of_command);
        self.targets()
            .into_iter()
            .filter(is_unattributed)
            .flat_map(|sender| &sender.firsts)
            .filter(|first| first.is_write)
    }

    /// How many messages of a kind every recording had.
    fn always(&self, kind: Option<Reply>) -> u64 {
        self.counts(kind).min().unwrap_or(0)
    }

    fn most(&self, kind: Option<Reply>) -> u64 {
        self.counts(kind).max().unwrap_or(0)
    }

    fn counts(&self, kind: Option<Reply>) -> impl Iterator<Item = u64> {
        self.sightings.iter().map(move |call| call.as_ref().map_or(0, |call| call.messages(kind)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It has made a write with this number, which was the first in its test.
    fn sender(role: Role, path: &str, nth: u64) -> Sender {
        let in_test = (!path.is_empty()).then(|| (format!("test_{path}"), 1));
        let firsts = vec![Occurrence { reply: Some(Reply::Value), is_write: true, nth, in_test }];
        Sender { role, path: path.into(), line: (!path.is_empty()).then(|| "shop.py:1".into()), firsts }
    }

    /// The test and the number of each fault that a call with three replies must have.
    fn required(action: Action, senders: Vec<Sender>) -> Vec<String> {
        let call =
            ApplicationCall { caller: COMMAND.into(), values: 3, senders, ..ApplicationCall::default() };
        let calls = [vec![Some(call.clone()), Some(call)]];
        let cells =
            Recorded::all(&calls)[0].cells(action).into_iter().filter(|cell| cell.need != Need::Optional);
        cells.map(|cell| format!("{} {}", cell.fault.test.unwrap_or_default(), cell.fault.nth)).collect()
    }

    #[test]
    fn every_way_to_a_write_needs_a_fault_and_fixtures_get_none() {
        let senders = || {
            let roles = [(Role::Fixture, ""), (Role::Application, "b"), (Role::Application, "c")];
            roles.into_iter().zip(1..).map(|((role, path), nth)| sender(role, path, nth)).collect()
        };
        assert_eq!(required(Action::LoseReply, senders()), ["test_b 1", "test_c 1"]);
        assert_eq!(required(Action::Reset, senders()), ["test_b 1"]);
        assert_eq!(required(Action::Reset, vec![sender(Role::Fixture, "", 1)]), [""; 0]);
    }

    #[test]
    fn a_test_that_only_reads_is_the_application_only_if_there_is_no_other_code() {
        let mut read = sender(Role::Test, "a", 1);
        read.firsts[0].is_write = false;
        let application = sender(Role::Application, "b", 2);
        assert_eq!(required(Action::Reset, vec![read.clone()]), ["test_a 1"]);
        assert_eq!(required(Action::Reset, vec![read, application.clone()]), ["test_b 1"]);
        let write = sender(Role::Test, "a", 1);
        assert_eq!(required(Action::LoseReply, vec![write, application]), ["test_a 1", "test_b 1"]);
    }

    #[test]
    fn each_write_from_an_unknown_place_needs_a_fault() {
        assert_eq!(required(Action::LoseReply, vec![sender(Role::Application, "", 1)]), [" 1", " 2", " 3"]);
    }
}
