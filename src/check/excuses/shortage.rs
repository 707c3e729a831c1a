//! Excuses nodes that ran out of disk space or open files, unless a fault was meant to cause that.
//!
//! The controller watches this machine's disk, but not those of hosts, and it cannot see a large allocation that fails.
//! So this goes by the errors that nodes and clients report.

use super::{Excuse, LIVENESS, Scope};
use crate::check::outline::Outline;
use crate::check::trial::RecordedTrial;
use crate::files::logs::{Lines, Pattern};
use crate::plan::TrialSpec;
use elenchus_core::history::History;
use elenchus_core::verdict::Verdict;
use elenchus_nemeses::FaultKind;
use serde::{Deserialize, Serialize};
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shortage {
    OpenFiles,
    DiskSpace,
    DiskQuota,
}

impl Shortage {
    const ALL: [Shortage; 3] = [Shortage::OpenFiles, Shortage::DiskSpace, Shortage::DiskQuota];

    /// The C library's text for its error, in lower case.
    fn error(self) -> &'static str {
        match self {
            Shortage::OpenFiles => "too many open files",
            Shortage::DiskSpace => "no space left on device",
            Shortage::DiskQuota => "disk quota exceeded",
        }
    }

    /// What to search for. The first letter is a capital in C, but not in Go.
    fn needle(self) -> &'static str {
        &self.error()[1..]
    }

    fn reported_by(self, who: &str) -> String {
        let advice = match self {
            Shortage::OpenFiles => "raise `ulimit -n`",
            Shortage::DiskSpace => "free some, or choose another --store",
            Shortage::DiskQuota => "raise it, or choose another --store",
        };
        format!("{who} got the error `{}` ({advice})", self.error())
    }
}

/// The shortages that the errors in a history name.
pub(in crate::check) fn in_errors(history: &History) -> Vec<Shortage> {
    let is_named = |shortage: &Shortage| {
        history.errors().any(|(_, error)| match error.as_text() {
            Some(text) => text.contains(shortage.needle()),
            None => error.to_string().contains(shortage.needle()),
        })
    };
    Shortage::ALL.into_iter().filter(is_named).collect()
}

pub(super) fn excuses(trial: &RecordedTrial<'_>, verdicts: &[Verdict]) -> Vec<Excuse> {
    let scope = Scope::Guarantees(LIVENESS);
    // The logs can be large, so they are only searched if that can change a verdict.
    let is_needed = verdicts.iter().any(|verdict| scope.covers(verdict, trial));
    let Some(outline) = &trial.outline else { return Vec::new() };
    if !is_needed || trial.plan.testbed().can().virtual_time {
        return Vec::new();
    }
    let unplanned = unplanned(trial.plan, outline);
    let reason = in_logs(trial, unplanned).or_else(|| in_history(outline, unplanned));
    Vec::from_iter(reason.map(|reason| Excuse::new(reason, scope)))
}

/// The shortages that no fault of the trial can have caused.
fn unplanned(plan: &TrialSpec, outline: &Outline) -> &'static [Shortage] {
    let may_fill_disk =
        |fault: &str| fault == FaultKind::Disk.as_str() || plan.command_faults.contains_key(fault);
    if outline.spans().any(|span| may_fill_disk(&span.fault)) {
        &[Shortage::OpenFiles]
    } else {
        &Shortage::ALL
    }
}

fn in_logs(trial: &RecordedTrial<'_>, shortages: &[Shortage]) -> Option<String> {
    let needles = Vec::from_iter(shortages.iter().map(|shortage| shortage.needle()));
    let any = Pattern::new(&needles.join("|")).ok()?;
    let search = |path: &Path| {
        let mut lines = Lines::open(&trial.directory.join(path)).ok()?;
        while let Some(piece) = lines.next_piece().ok()? {
            let Some(end) = any.find(&piece.text) else { continue };
            if let Some(found) = shortages.iter().find(|it| piece.text[..end].ends_with(it.needle())) {
                return Some(*found);
            }
        }
        None
    };
    trial.logs().files.iter().find_map(|log| Some(search(&log.path)?.reported_by(log.instance.as_str())))
}

/// Notes quote errors too, such as that of a restart.
fn in_history(outline: &Outline, shortages: &[Shortage]) -> Option<String> {
    let is_named = |shortage: &&Shortage| {
        let mut fields = outline.notes.iter().flat_map(|note| &note.fields);
        outline.shortages.contains(shortage) || fields.any(|(_, text)| text.contains(shortage.needle()))
    };
    Some(shortages.iter().find(is_named)?.reported_by("a client"))
}
