//! Keeps a system from being blamed for what its testbed lacked: disk space, memory, open files or a host.

use crate::files::logs::{Lines, Pattern};
use crate::files::{self, file};
use crate::plan::TrialSpec;
use elenchus_core::fault_log;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_nemeses::FaultName;
use std::cell::LazyCell;
use std::path::Path;

/// The checkers that expect the nodes to keep working. No shortage excuses a wrong answer.
const OF_LIVENESS: [&str; 4] =
    ["recovery", "progress", "convergence", crate::check::checks::log_patterns::CHECKER];

/// The C library's text for an error, in lower case, and what to do about it.
type Shortage = (&'static str, &'static str);

const OPEN_FILES: Shortage = ("too many open files", "raise `ulimit -n`");
const DISK_SPACE: [Shortage; 2] = [
    ("no space left on device", "free some, or choose another --store"),
    ("disk quota exceeded", "raise it, or choose another --store"),
];

/// Changes those verdicts from `invalid` to `unknown` if the testbed let the nodes down.
pub(in crate::check) fn discount(folder: &Path, plan: &TrialSpec, verdicts: &mut [Verdict]) {
    let is_own = |name: &str| plan.checkers.iter().any(|program| program.name == name);
    let is_of_liveness = |name: &str| {
        OF_LIVENESS.contains(&name)
            || (crate::check::checks::audit::CHECKERS.contains(&name)
                || name == crate::check::checks::operations::SHUTDOWN)
                && !is_own(name)
    };
    let is_doubtful = |it: &Verdict| it.validity == Validity::Invalid && is_of_liveness(&it.checker);
    if plan.testbed().can().virtual_time || !verdicts.iter().any(is_doubtful) {
        return;
    }
    // The checkers have read the same file, and reported any error.
    let Ok(read) = files::read_history(&folder.join(file::HISTORY)) else { return };
    let shortage = LazyCell::new(|| reported(folder, plan, &read.history));
    for verdict in verdicts.iter_mut().filter(|verdict| is_doubtful(verdict)) {
        let Some(reason) = noted(&read.history, &verdict.checker)
            .or_else(|| super::client::behind(verdict, &read.history))
            .or_else(|| shortage.clone())
        else {
            continue;
        };
        verdict.validity = Validity::Unknown;
        verdict.why = format!("not proven, because {reason}: {}", verdict.why);
    }
}

/// A relay can only make nodes seem silent, and a stall is too short for the time that they get to recover.
fn excuses(mishap: NoteKind, checker: &str) -> bool {
    match mishap {
        NoteKind::Shortage | NoteKind::LostHost => true,
        NoteKind::LostRelay => {
            ["recovery", "progress", "convergence", crate::check::checks::audit::RESTART].contains(&checker)
        }
        NoteKind::StalledRelay => checker == "progress",
        NoteKind::FailedHook => {
            checker == crate::check::checks::audit::REPLICAS || excuses(NoteKind::LostRelay, checker)
        }
        _ => false,
    }
}

/// What the controller has noticed itself.
fn noted(history: &History, checker: &str) -> Option<String> {
    let notes = fault_log::notes(history);
    let note = notes.iter().find(|note| note.kind().is_some_and(|mishap| excuses(mishap, checker)))?;
    note.field("why").map(str::to_owned)
}

/// A shortage that a node or a client has reported, and that no fault was meant to cause. The controller sees neither
/// the disks of hosts, nor a large allocation that fails.
fn reported(folder: &Path, plan: &TrialSpec, history: &History) -> Option<String> {
    let spans = fault_log::spans(history);
    let may_fill_disk =
        |fault: &str| fault == FaultName::Disk.as_str() || plan.command_faults.contains_key(fault);
    let mut shortages = vec![OPEN_FILES];
    if !spans.iter().any(|span| may_fill_disk(&span.fault)) {
        shortages.extend(DISK_SPACE);
    }
    // The first letter is a capital in C, but not in Go.
    let errors = Vec::from_iter(shortages.iter().map(|(error, _)| &error[1..]));
    let any = Pattern::new(&errors.join("|")).ok()?;
    let search = |who: &str, path: &Path| {
        let mut lines = Lines::open(path).ok()?;
        while let Some(piece) = lines.next_piece().ok()? {
            let Some(end) = any.find(&piece.text) else { continue };
            if let Some((error, advice)) =
                shortages.iter().find(|(error, _)| piece.text[..end].ends_with(&error[1..]))
            {
                return Some(format!("{who} got the error `{error}` ({advice})"));
            }
        }
        None
    };
    let in_logs = plan.instances().into_iter().find_map(|instance| {
        let logs = std::fs::read_dir(folder.join(file::LOGS).join(instance.as_str())).ok()?;
        logs.flatten().find_map(|log| search(instance.as_str(), &log.path()))
    });
    in_logs.or_else(|| search("a client", &folder.join(file::HISTORY)))
}
