//! Excuses the loss of data by servers that may lack a setting on which their guarantee relies.

use super::{Excuse, Scope};
use crate::check::outline::Outline;
use crate::check::trial::RecordedTrial;
use crate::settings::Hazard;
use elenchus_core::event::Index;
use elenchus_core::fault_traits::Trait;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::Verdict;

pub(super) fn excuses(trial: &RecordedTrial<'_>, _verdicts: &[Verdict]) -> Vec<Excuse> {
    let unconfirmed = trial.plan.server.iter().flat_map(|server| &server.unconfirmed);
    let excuse = |(setting, hazard): (&String, &Hazard)| {
        let reason = format!(
            "the guarantee relies on {setting}, which your containers may lack (once they have it, set \
             `containers.configured = true`)"
        );
        let first = trial.outline.as_ref().map_or(Some(0), |outline| first_event(*hazard, outline))?;
        Some(Excuse::new(reason, Scope::DataAfter(first)))
    };
    unconfirmed.filter_map(excuse).collect()
}

fn first_event(hazard: Hazard, outline: &Outline) -> Option<Index> {
    let faults = outline.spans().filter(|span| match hazard {
        Hazard::PowerLoss => Trait::NeedsDisk.is_of(&span.fault),
        Hazard::Restart => Trait::Restarts.is_of(&span.fault),
        Hazard::AnyFault => true,
    });
    let injections = faults.filter_map(|span| span.inject).map(|(index, _)| index);
    if hazard == Hazard::PowerLoss {
        return injections.min();
    }
    let other_restarts =
        [NoteKind::Exit, NoteKind::FinalRestart].into_iter().flat_map(|kind| outline.noted(kind));
    injections.chain(other_restarts.map(|note| note.index)).min()
}
