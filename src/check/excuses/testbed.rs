//! Excuses the silence of nodes that the testbed has let down.

use super::Guarantee::{self, Convergence, Progress, Recovery, Replicas, Restart};
use super::{Excuse, LIVENESS, Scope};
use crate::check::trial::RecordedTrial;
use crate::plan::Testbed;
use crate::run::testbed::kubernetes::PodsRecord;
use elenchus_core::fault_log::Noted;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::Verdict;

/// The trouble that the controller has noticed itself.
pub(super) fn noted(trial: &RecordedTrial<'_>, _verdicts: &[Verdict]) -> Vec<Excuse> {
    if trial.plan.testbed().can().virtual_time {
        return Vec::new();
    }
    let Some(outline) = &trial.outline else {
        let reason = "the history was not examined for trouble of the testbed";
        return vec![Excuse::new(reason, Scope::Guarantees(LIVENESS))];
    };
    let excuse = |note: &Noted| {
        let covered = disturbed_by(note.kind()?)?;
        Some(Excuse::new(note.field("why")?, Scope::Guarantees(covered)))
    };
    outline.notes.iter().filter_map(excuse).collect()
}

fn disturbed_by(trouble: NoteKind) -> Option<&'static [Guarantee]> {
    match trouble {
        NoteKind::Shortage | NoteKind::LostHost | NoteKind::StoppedConnection => Some(LIVENESS),
        // A relay can only make nodes seem silent.
        NoteKind::LostRelay => Some(&[Recovery, Progress, Convergence, Restart]),
        // A stall is much shorter than the time that nodes get to recover.
        NoteKind::StalledRelay => Some(&[Progress]),
        NoteKind::FailedHook => Some(&[Recovery, Progress, Convergence, Restart, Replicas]),
        _ => None,
    }
}

/// A pod that Elenchus could not reach, or that Kubernetes held up.
pub(super) fn pods(trial: &RecordedTrial<'_>, _verdicts: &[Verdict]) -> Vec<Excuse> {
    if trial.plan.testbed() != Testbed::Kubernetes {
        return Vec::new();
    }
    Vec::from_iter(of_pods(PodsRecord::read(trial.directory).ok()))
}

fn of_pods(record: Option<PodsRecord>) -> Option<Excuse> {
    let Some(PodsRecord { failure: None, delayed, .. }) = record else {
        let reason = "a pod may have been out of reach (see `trial`)";
        return Some(Excuse::new(reason, Scope::Guarantees(&[Recovery, Convergence, Progress])));
    };
    let reason = format!("{} may have waited for the kubelet or for DNS", delayed.first()?);
    Some(Excuse::new(reason, Scope::Guarantees(&[Recovery, Convergence])))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn only_silence_that_kubernetes_may_have_caused_is_excused() {
        let excused = |failure: Value, delayed: Value| {
            let record = json!({ "version": 1, "pods": [], "failure": failure, "delayed": delayed });
            match of_pods(Some(serde_json::from_value(record).unwrap())) {
                Some(Excuse { scope: Scope::Guarantees(covered), .. }) => covered,
                Some(_) => panic!("wrong answers are excused"),
                None => &[],
            }
        };
        assert_eq!(excused(Value::Null, json!([])), []);
        assert_eq!(excused(Value::Null, json!(["db-0"])), [Recovery, Convergence]);
        assert_eq!(excused(json!("its stream ended"), json!([])), [Recovery, Convergence, Progress]);
    }
}
