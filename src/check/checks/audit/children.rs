//! Reads the notes that a process below a node's main one has died of a signal.
//!
//! Elenchus writes such a note if it sees the death, and so do many parents.

use super::exits::Status;
use super::scan::Report;
use super::{captured, regex};
use crate::plan::TrialSpec;
use elenchus_core::process::NodeId;
use regex_automata::meta::Regex;
use std::sync::LazyLock;

/// The fatal signals of Linux: each one's number, name and description.
const SIGNALS: [(u32, &str, &str); 7] = [
    (4, "ILL", "illegal instruction"),
    (5, "TRAP", "trace/breakpoint trap"),
    (6, "ABRT", "aborted"),
    (7, "BUS", "bus error"),
    (8, "FPE", "floating point exception"),
    (11, "SEGV", "segmentation fault"),
    (31, "SYS", "bad system call"),
];

/// The signal that a note gives by its number, name, description or exit code, if it is fatal.
pub(super) fn fatal_signal(text: &str) -> Option<Status> {
    let text = text.trim_start_matches("signal ");
    let is_meant = |(number, name, description): &&(u32, &str, &str)| {
        text == number.to_string()
            || text == Status::Signal(*number).shell_code().to_string()
            || text.trim_start_matches("SIG") == *name
            || text.eq_ignore_ascii_case(description)
    };
    SIGNALS.iter().find(is_meant).map(|(number, ..)| Status::Signal(*number))
}

/// Whether two notes in a row are about one process, as those of its parent and of Elenchus are.
pub(super) fn is_same_death(earlier: &Report, later: &Report) -> bool {
    const DISTANCE_BYTES: u64 = 4 << 10;
    earlier.format().header != later.format().header
        && later.end - earlier.end <= DISTANCE_BYTES
        && fatal_signal(earlier.headline()) == fatal_signal(later.headline())
}

/// Whether the campaign sends this signal itself: in the instance's `stop` command, or in a command fault.
pub(super) fn is_sent_by(plan: &TrialSpec, instance: &NodeId, signal: Status) -> bool {
    static KILL: LazyLock<Regex> = LazyLock::new(|| regex(&[r"kill(?:all)?\W+(?:(?:s|signal)\W+)?(\w+)"]));
    let settings = plan.cluster.as_ref().map(|cluster| cluster.settings_of(instance)).unwrap_or_default();
    let faults = plan.command_faults.values().flat_map(|fault| fault.commands());
    let commands = faults.map(|(_, command)| serde_json::json!(command).to_string());
    let commands = Vec::from_iter(commands.chain(settings.stop.map(|words| words.join(" "))));
    let mut killing = commands.iter().filter_map(|command| captured(&KILL, command));
    killing.any(|name| fatal_signal(name) == Some(signal))
}
