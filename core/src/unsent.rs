//! Operations that failed before their client could send anything. They say little about the system.
//!
//! A history has only the text of an error, so these prefixes are part of its format.

use crate::event::{Index, Kind};
use crate::history::History;
use std::fmt::Display;

/// Why nothing was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsent {
    /// The node could not be reached.
    Unreachable,
    /// The client is a program that has not answered `open`.
    Starting,
}

impl Unsent {
    fn prefix(self) -> &'static str {
        match self {
            Unsent::Unreachable => "no connection to ",
            Unsent::Starting => "no connection yet to ",
        }
    }

    /// The error of such an operation.
    pub fn error(self, node: impl Display, why: impl Display) -> String {
        format!("{}{node}: {why}", self.prefix())
    }

    /// The reverse of [`Unsent::error`].
    pub fn of_error(error: &str) -> Option<Unsent> {
        [Unsent::Unreachable, Unsent::Starting].into_iter().find(|unsent| error.starts_with(unsent.prefix()))
    }

    /// Why the operation with this invocation was not sent; `None` if it may have been.
    pub fn of(history: &History, call: Index) -> Option<Unsent> {
        let done = history.partner(call).filter(|done| history.kind(*done) == Kind::Fail)?;
        Unsent::of_error(history.event_without_value(done).error?.as_text()?)
    }
}
