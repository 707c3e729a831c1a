//! Exits during an outage of another role (`depends-on`, `docs/reference/nodes.md`).

use super::cause::Cause;
use super::exits::Exit;
use crate::plan::TrialSpec;
use crate::run::live::{OUTAGE_FIELD, UNAVAILABLE_FIELD};
use elenchus_core::fault_log::Noted;
use elenchus_core::process::NodeId;
use std::fmt;

pub(super) const EXCUSE: &str = "of a role with `depends-on`";

/// An instance that starts before the one that exited, and was unavailable to it.
pub(super) struct Outage {
    instance: NodeId,
    /// `was down`
    how: String,
}

impl Outage {
    /// The one that the note of an exit names.
    pub fn of(note: &Noted) -> Option<Outage> {
        let instance = NodeId::new(note.field(UNAVAILABLE_FIELD)?);
        Some(Outage { instance, how: note.field(OUTAGE_FIELD)?.into() })
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.instance, self.how)
    }
}

/// The outage because of which the process may have stopped on purpose. A missing server justifies no accident.
fn explanation<'e>(exit: &'e Exit, cause: &Cause) -> Option<&'e Outage> {
    if exit.status.is_fatal_signal() || cause.is_accident {
        return None;
    }
    exit.outage.as_ref()
}

fn is_declared(plan: &TrialSpec, exit: &Exit, outage: &Outage) -> bool {
    match (&plan.cluster, exit.instance.role(), outage.instance.role()) {
        (Some(cluster), Some(role), Some(needed)) => cluster.dependencies(role).contains(needed),
        _ => false,
    }
}

pub(super) fn excuses(plan: &TrialSpec, exit: &Exit, cause: &Cause) -> bool {
    explanation(exit, cause).is_some_and(|outage| is_declared(plan, exit, outage))
}

/// The clause that suggests `depends-on`, if that would excuse the exit.
pub(super) fn advice(plan: &TrialSpec, exit: &Exit, cause: &Cause) -> Option<String> {
    let outage = explanation(exit, cause).filter(|outage| !is_declared(plan, exit, outage))?;
    let role = exit.instance.role()?;
    let needed = outage.instance.role()?;
    Some(format!(
        "{outage}: if `{role}` may exit without `{needed}`, add `depends-on = [\"{needed}\"]` to [cluster.role.{role}]"
    ))
}
