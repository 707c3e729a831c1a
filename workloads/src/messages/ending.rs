//! When the final reads have waited long enough.
//!
//! One empty answer proves no loss: a replica may be catching up, and a broker may not yet have noticed that the
//! holder of a message is gone. A node has *settled* once it has given nothing but such answers for the loss timeout.

use super::items;
use crate::recorded::Op;
use elenchus_core::event::Kind;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use std::time::Duration;

/// The pause of a client after an answer that brought it no further.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// How a `receive` or a `read-log` ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Messages,
    Empty,
    NotFound,
    Failed,
    Indeterminate,
}

impl Answer {
    pub fn of(outcome: &Outcome<Value>) -> Answer {
        match outcome {
            Outcome::Ok(list) if items(list).is_empty() => Answer::Empty,
            Outcome::Ok(_) => Answer::Messages,
            Outcome::Fail(Failure::Refused(_)) => Answer::NotFound,
            Outcome::Fail(Failure::NotDone(_)) => Answer::Failed,
            Outcome::Info(_) => Answer::Indeterminate,
        }
    }

    pub fn recorded(op: &Op<'_>) -> Answer {
        match op.done {
            Some(done) if done.kind == Kind::Ok && items(done.value).is_empty() => Answer::Empty,
            Some(done) if done.kind == Kind::Ok => Answer::Messages,
            Some(_) if op.was_refused() => Answer::NotFound,
            Some(done) if done.kind == Kind::Fail => Answer::Failed,
            _ => Answer::Indeterminate,
        }
    }
}

/// The latest answers of a node, if they were all empty or all `not-found`: which, and the times of the first and last.
#[derive(Clone, Copy, Default)]
pub(super) struct Quiet(Option<(Answer, Time, Time)>);

impl Quiet {
    pub fn note(&mut self, answer: Answer, time: Time) {
        self.0 = match self.0 {
            Some((same, since, _)) if same == answer => Some((same, since, time)),
            _ => matches!(answer, Answer::Empty | Answer::NotFound).then_some((answer, time, time)),
        };
    }

    /// Starts the wait again.
    pub fn restart(&mut self, time: Time) {
        self.0 = self.0.map(|(answer, ..)| (answer, time, time));
    }

    pub fn answer(self) -> Option<Answer> {
        self.0.map(|(answer, ..)| answer)
    }

    /// The answer that it has kept giving for so long.
    pub fn settled(self, timeout: Duration) -> Option<Answer> {
        self.0.filter(|(_, since, last)| last.since(*since) >= timeout).map(|(answer, ..)| answer)
    }
}
