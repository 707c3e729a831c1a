//! The message faults of a plan. One key of the plan has them, whether they are drawn or belong to its script.

use super::TrialSpec;
use elenchus_core::fault_log::{self, Noted};
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use elenchus_reference::sim::{MessageFault, MessageFaults};
use std::time::Duration;

/// The message faults of a history, each with its time and its sentence.
pub(crate) fn recorded(history: &History) -> Result<Vec<(Time, MessageFault, String)>, String> {
    let read = |note: &Noted| {
        let fault = serde_json::from_str(note.field("spec").unwrap_or_default())
            .map_err(|error| format!("event {}: invalid message fault: {error}", note.index))?;
        Ok((note.time, fault, note.field("what").unwrap_or_default().to_owned()))
    };
    fault_log::notes(history).iter().filter(|note| note.is(NoteKind::MessageFault)).map(read).collect()
}

impl TrialSpec {
    /// How long message faults are in force. They never reach into the final phase.
    pub(crate) fn message_fault_time(&self) -> Duration {
        match &self.script {
            Some(script) => Duration::from_nanos(script.final_ns.unwrap_or(script.until_ns)),
            None => self.fault_time(),
        }
    }

    /// The listed message faults; none if they are drawn.
    pub(crate) fn listed_message_faults(&self) -> &[MessageFault] {
        match &self.message_faults {
            Some(MessageFaults::Listed(faults)) => faults,
            _ => &[],
        }
    }

    /// Changes the listed message faults, if the plan has a list.
    pub(crate) fn change_message_faults(&mut self, change: impl FnOnce(&mut Vec<MessageFault>)) {
        if let Some(MessageFaults::Listed(faults)) = &mut self.message_faults {
            change(faults);
        }
    }

    /// Replaces drawn message faults by the list of those in the trial's history.
    pub(crate) fn list_message_faults(&mut self, history: &History) -> Result<(), String> {
        if let Some(faults) = &mut self.message_faults {
            *faults =
                MessageFaults::Listed(recorded(history)?.into_iter().map(|(_, fault, _)| fault).collect());
        }
        Ok(())
    }

    /// Applies `change` to every time in the script and its message faults.
    pub(crate) fn retime(&mut self, change: impl Fn(u64) -> u64) {
        self.change_message_faults(|faults| faults.iter_mut().for_each(|fault| fault.retime(&change)));
        if let Some(script) = &mut self.script {
            script.retime(change);
        }
    }
}
