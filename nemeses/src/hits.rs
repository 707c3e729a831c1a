//! Whether faults hit, as far as a running trial can tell. The checker `faults` decides it from the history.

use elenchus_core::fault::FaultId;
use elenchus_core::generator::{Event, What};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Hits {
    invoked: u64,
    completed: u64,
    active: BTreeMap<FaultId, Injected>,
}

#[derive(Clone, Debug)]
struct Injected {
    has_effect: bool,
    /// The operations that had ended before it.
    completed: u64,
}

impl Hits {
    /// The fault that this event heals, if it was injected but had no effect. Ask before [`Hits::ends_a_hit`].
    pub fn ends_without_effect<O, R>(&self, event: &Event<O, R>) -> Option<FaultId> {
        let What::Healed(id, Ok(proof)) = &event.what else { return None };
        let had_effect = self.active.get(id)?.has_effect || proof.hit;
        if had_effect { None } else { Some(*id) }
    }

    /// Sees an event. Returns whether it heals a fault that had an effect while an operation was open.
    pub fn ends_a_hit<O, R>(&mut self, event: &Event<O, R>) -> bool {
        match &event.what {
            What::Invoked(_) => self.invoked += 1,
            What::Done(..) => self.completed += 1,
            What::Injected(id, Ok(proof)) => {
                self.active.insert(*id, Injected { has_effect: proof.hit, completed: self.completed });
            }
            What::Healed(id, Ok(proof)) => {
                let fault = self.active.remove(id);
                return fault.is_some_and(|it| (it.has_effect || proof.hit) && self.invoked > it.completed);
            }
            _ => {}
        }
        false
    }
}
