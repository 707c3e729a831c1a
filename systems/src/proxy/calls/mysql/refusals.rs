//! The errors with which MySQL could answer a statement, and how the server is brought into the state that follows them.

use super::super::pending::Prepared;
use super::super::sql::{Query, Role};
use super::{HEADER_BYTES, StatementId};
use elenchus_core::call_fault::Action;

/// Errors 1213 and 1290.
const DEADLOCK: &[u8] =
    b"\xff\xbd\x04#40001Deadlock found when trying to get lock; try restarting transaction";
const READ_ONLY: &[u8] =
    b"\xff\x0a\x05#HY000The MySQL server is running with the --read-only option so it cannot execute this statement";
/// The options keep `completion_type` from having an effect.
const ROLLBACK: &[u8] = b"ROLLBACK AND NO CHAIN NO RELEASE";
const NOTHING: &[u8] = b"DO 0";

/// The refusals that a query could get. `has_written` is about its transaction.
pub(super) fn possible(query: &Query, has_written: bool) -> Vec<Action> {
    match query.role(0) {
        Role::Write => vec![Action::Conflict, Action::ReadOnly],
        Role::Commit if has_written => vec![Action::ReadOnly],
        _ if query.takes_locks() => vec![Action::Conflict],
        _ => Vec::new(),
    }
}

/// The types of the parameters in one `COM_STMT_EXECUTE`.
pub(super) struct Types {
    pub statement: StatementId,
    /// Their position in the packet's body, after the flag that announces them.
    pub at: usize,
    /// Empty if the client relies on those that it has sent before.
    pub bytes: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Refusals {
    /// Those of the packet that the client has just sent.
    pub types: Option<Types>,
    /// Those of refused executions, which the server has not seen.
    withheld_types: Prepared<StatementId, Vec<u8>>,
    /// The error that replaces the next reply.
    pub error: Option<&'static [u8]>,
}

impl Refusals {
    /// Returns the stand-in for a query.
    pub fn refuse(&mut self, action: Action, query: &Query, has_attributes: bool) -> Vec<u8> {
        if let Some(types) = self.types.take().filter(|types| !types.bytes.is_empty()) {
            self.withheld_types.add(types.statement, types.bytes);
        }
        let (error, text) = match (action, query.role(0)) {
            (Action::Conflict, _) => (DEADLOCK, ROLLBACK),
            (_, Role::Commit) => (READ_ONLY, ROLLBACK),
            _ => (READ_ONLY, NOTHING),
        };
        self.error = Some(error);
        let command: &[u8] = if has_attributes { &[0x03, 0, 1] } else { &[0x03] };
        packet(0, &[command, text].concat())
    }

    /// Gives an execution the types that its client has sent only with a refused one.
    pub fn restore_types(&mut self, request: &mut Vec<u8>) {
        let Some(Types { statement, at, bytes }) = self.types.take() else { return };
        if let Some(withheld) = self.withheld_types.remove(&statement)
            && bytes.is_empty()
        {
            let body = &request[HEADER_BYTES..];
            *request = packet(0, &[&body[..at - 1], &[1], &withheld, &body[at..]].concat());
        }
    }
}

pub(super) fn packet(sequence: u8, body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_le_bytes()[..3], &[sequence], body].concat()
}
