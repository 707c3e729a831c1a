//! The faults, leaders and exits that led up to a violation, as a few lines of text.

use crate::escape::shorten;
use crate::faults::{self, FaultRow};
use crate::folder::Folder;
use crate::scale::counted;
use elenchus_checkers::anomaly_name;
use elenchus_core::fault_log;
use elenchus_core::note::NoteKind;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity};

const NOTES: [NoteKind; 5] =
    [NoteKind::Exit, NoteKind::Restart, NoteKind::ShutdownHang, NoteKind::StrictDisk, NoteKind::FinalRestart];
const CHARS_MAX: usize = 120;
const OPERATIONS_MAX: usize = 3;

struct Line {
    time: u64,
    text: String,
    /// Whether it is a part of the violation, and so decides which other lines are shown.
    is_symptom: bool,
}

/// Times and events. Of more than `most`, those closest to the violation are kept.
pub fn of(folder: &Folder, most: usize) -> Vec<(String, String)> {
    let violation = folder.verdicts.iter().find(|verdict| verdict.validity == Validity::Invalid);
    let anomaly = violation.and_then(|verdict| verdict.anomalies.first());
    let mut symptoms = anomaly.map(of_anomaly).unwrap_or_default();
    let has_operations = !symptoms.is_empty();
    // A program may name the request of a job, and the fault that lost the job came later.
    let is_of_program = violation.is_some_and(|verdict| folder.programs.contains(&verdict.checker));
    let end = match symptoms.last() {
        Some(last) if !is_of_program => last.time,
        _ => folder.history.latest_time().0,
    };
    if !has_operations || is_of_program {
        let outcome = violation.map(|verdict| format!(", and the check `{}` fails", verdict.checker));
        symptoms.push(Line {
            time: end,
            text: format!("the trial ends{}", outcome.unwrap_or_default()),
            is_symptom: true,
        });
    }

    let mut lines =
        Vec::from_iter(faults::rows(folder).iter().filter(|fault| fault.from <= end).map(of_fault));
    lines.extend(of_call_faults(folder));
    if let Some(last) = symptoms.last_mut().filter(|_| lines.is_empty()) {
        last.text += "; no fault had been injected";
    }
    lines.extend(of_cluster(folder, !has_operations).into_iter().filter(|line| line.time <= end));
    lines.extend(symptoms);
    lines.order_by_key(|line| line.time);
    abridged(&lines, most)
}

fn of_call_faults(folder: &Folder) -> Vec<Line> {
    let notes = fault_log::notes(&folder.history).into_iter().filter(|note| note.is(NoteKind::CallFault));
    notes
        .filter_map(|note| {
            Some(Line { time: note.time.0, text: note.field("what")?.into(), is_symptom: false })
        })
        .collect()
}

fn seconds(nanoseconds: u64) -> String {
    format!("{:.3} s", nanoseconds as f64 / 1e9)
}

/// Its first operation and its last ones, by their ends.
fn of_anomaly(anomaly: &Anomaly) -> Vec<Line> {
    let line = |operation: &Exhibit| Line {
        time: operation.ended.unwrap_or(operation.called).0,
        text: format!("process {}: {}", operation.process, shorten(&operation.text, CHARS_MAX)),
        is_symptom: true,
    };
    let mut lines = Vec::from_iter(anomaly.operations.iter().map(line));
    lines.order_by_key(|line| line.time);
    if lines.len() > OPERATIONS_MAX {
        lines.drain(1..=lines.len() - OPERATIONS_MAX);
    }
    if let Some(last) = lines.last_mut() {
        last.text += &format!(" ← {}", anomaly_name(&anomaly.class));
    }
    lines
}

fn of_fault(fault: &FaultRow) -> Line {
    let until = if fault.healed { format!("until {}", seconds(fault.until)) } else { "not healed".into() };
    let missed = if fault.hit { "" } else { "; it hit no operation" };
    let text = format!("{}: {} ({until}{missed})", fault.fault, shorten(&fault.target, CHARS_MAX));
    Line { time: fault.from, text, is_symptom: false }
}

/// Leaders, exits and restarts.
fn of_cluster(folder: &Folder, is_first_exit_symptom: bool) -> Vec<Line> {
    let notes = elenchus_core::fault_log::notes(&folder.history);
    let elections = Vec::from_iter(faults::leaders(&notes).iter().map(|leader| leader.time));
    let mut events = faults::cluster_events(&notes);
    events.retain(|event| {
        NOTES.iter().any(|kind| event.is(*kind))
            || event.is(NoteKind::Leader) && elections.binary_search(&event.time).is_ok()
    });
    let symptom = events.iter().position(|event| is_first_exit_symptom && event.is(NoteKind::Exit));
    let numbered = events.iter().enumerate();
    numbered
        .map(|(at, event)| Line {
            time: event.time,
            text: shorten(&event.text, CHARS_MAX),
            is_symptom: symptom == Some(at),
        })
        .collect()
}

fn abridged(lines: &[Line], most: usize) -> Vec<(String, String)> {
    let symptoms = Vec::from_iter((0..lines.len()).filter(|at| lines[*at].is_symptom));
    let mut kept = Vec::from_iter(0..lines.len());
    kept.order_by_key(|at| symptoms.iter().map(|symptom| symptom.abs_diff(*at)).min());
    kept.truncate(most);
    kept.sort_unstable();

    let mut shown = Vec::new();
    let mut next = 0;
    for at in kept {
        shown.extend((at > next).then(|| ("…".into(), counted((at - next) as u64, "more event"))));
        shown.push((seconds(lines[at].time), lines[at].text.clone()));
        next = at + 1;
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_timeline_keeps_the_events_around_both_ends_of_the_anomaly() {
        let line = |time: u64| Line { time, text: time.to_string(), is_symptom: time == 10 || time == 99 };
        let lines = Vec::from_iter((0..100).map(line));
        let texts = Vec::from_iter(abridged(&lines, 5).into_iter().map(|(_, text)| text));
        assert_eq!(texts, ["9 more events", "9", "10", "11", "86 more events", "98", "99"]);
    }
}
