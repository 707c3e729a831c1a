//! The verdicts on whether a trial ran and checked everything that its campaign asked for.

use crate::check::trial::RecordedTrial;
use crate::files::file;
use crate::plan::TrialSpec;
use elenchus_checkers::{consensus, faults};
use elenchus_core::figure;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Validity, Verdict};

/// Several checks are left out without an outline, so the trial must not pass. Usually the child process has reached
/// a limit, and the first verdict already says so.
pub(super) fn missing_outline(trial: &RecordedTrial<'_>, earlier: &[Verdict]) -> Option<Verdict> {
    if trial.outline.is_some() || Verdict::merge(earlier) != Validity::Valid {
        return None;
    }
    let why = "the checker process did not report the trial's faults and notes, so the nodes were not audited; run \
        `elenchus check` on the trial again";
    Some(Verdict::new("check", Validity::Unknown, why))
}

/// A simulation checks the invariants while it runs, and stores their verdict.
pub(super) fn consensus(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    if trial.consensus.is_none() && trial.plan.testbed().can().replay {
        let why = format!(
            "{} is missing, so the invariants were not checked; run `elenchus replay`",
            file::CONSENSUS
        );
        return Some(Verdict::new(consensus::NAME, Validity::Unknown, why));
    }
    trial.consensus.clone()
}

/// A trial that ended early cannot pass, since the rest was not examined.
pub(super) fn early_end(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    Some(Verdict::new("trial", Validity::Unknown, trial.early_end()?))
}

/// The faults that were due after the violation that ended a trial need neither more time nor any other advice.
pub(super) fn preempted_faults(trial: &RecordedTrial<'_>, verdict: &Verdict) -> Option<Verdict> {
    if verdict.checker != faults::NAME || !trial.plan.fail_fast {
        return None;
    }
    let has_violation = trial.outline.as_ref()?.noted(NoteKind::Violation).next().is_some();
    let only_lacks_hits = verdict.validity == Validity::Unknown && figure::UNHEALED.of(verdict).is_none();
    if !(has_violation && only_lacks_hits) {
        return None;
    }
    let why = "the trial ended at its first violation, before all its faults had hit".into();
    Some(Verdict { why, ..verdict.clone() })
}

/// Says so if the cluster could have earlier data. That is harmless, because a trial's keys have their own prefix.
pub(super) fn unwiped(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    let why = "the cluster was not wiped before the trial; the trial used its own key prefix, so it read \
        no earlier data";
    let is_unwiped = trial.record.as_ref()?.wiped == Some(false);
    is_unwiped.then(|| Verdict::new("wipe", Validity::Valid, why))
}

/// Lists the parts of the campaign that the trial's testbed does not allow.
pub(crate) fn not_run(plan: &TrialSpec) -> Option<Verdict> {
    let parts = Vec::from_iter(plan.server.as_ref()?.left_out().map(String::as_str));
    if parts.is_empty() {
        return None;
    }
    Some(Verdict::new("not-run", Validity::Valid, parts.join("; ")).with(figure::UNCHECKED, true))
}
