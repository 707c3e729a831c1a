//! Finds the log lines that the steps of scenarios wait for.

use crate::files::logs::{Escapes, Pattern};
use crate::plan::TrialSpec;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::world::Note;
use elenchus_report::escape::shorten;

/// How much of a line is recorded in the history.
const CHARS_MAX: usize = 300;

/// The patterns of a trial's scenarios.
pub(crate) struct AwaitedLines(Vec<Pattern>);

impl AwaitedLines {
    /// `None` if no step waits for a log line.
    pub fn of(plan: &TrialSpec) -> Option<AwaitedLines> {
        // The planner has checked the patterns.
        let patterns: Vec<Pattern> =
            plan.scenarios.as_ref()?.log_patterns().into_iter().flat_map(Pattern::new).collect();
        (!patterns.is_empty()).then_some(AwaitedLines(patterns))
    }

    /// A note for each pattern that this line of an instance matches.
    pub fn notes(&self, instance: &NodeId, line: &[u8]) -> Vec<Note> {
        let line = String::from_utf8_lossy(line);
        let shown = Escapes::default().strip(&line);
        let (shown, line) = (shown.trim_end(), line.trim_end());
        let note = |pattern: &Pattern| {
            NoteKind::Log.with(vec![
                ("node", instance.to_string()),
                ("pattern", pattern.text.clone()),
                ("line", shorten(shown, CHARS_MAX)),
            ])
        };
        self.0.iter().filter(|pattern| pattern.find_in_either(shown, line).is_some()).map(note).collect()
    }
}
