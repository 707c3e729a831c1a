//! The results of a sweep of a command that makes one call, for tests.

use crate::check::observers::call_faults::{Outcome, Recording, Swept};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_core::command_run::COMMAND;

const CALL: &str = "INSERT";

fn calls() -> Vec<ApplicationCall> {
    let call = ApplicationCall::default();
    vec![ApplicationCall { caller: COMMAND.into(), name: CALL.into(), requests: 1, values: 1, ..call }]
}

pub(super) fn recording() -> Swept {
    let recording = Recording { is_repeatable: Some(true), ..Recording::default() };
    Swept { calls: calls(), recording: Some(recording), ..Swept::default() }
}

/// A trial with one fault at the call, after which the command made the call again.
pub(super) fn trial(action: Action, outcome: Outcome) -> Swept {
    let fault = CallFault::at(action, COMMAND, CALL);
    Swept { faults: vec![fault], outcome, calls: calls(), ..Swept::default() }
}
