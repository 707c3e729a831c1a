//! Looks for the programs of several known systems, each as if it were the only one.

use super::{Reach, Setup};
use crate::preflight::doctor::Finding;
use crate::registry::Registry;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use crate::settings::source::Source;

/// What was found for all of them. It is empty for a single system.
#[derive(Default)]
pub(super) struct Members {
    /// What their version commands print.
    pub versions: Vec<String>,
    /// Which of them are newer than the versions that were tested.
    pub notes: Vec<String>,
    /// Why the first one that cannot run cannot.
    pub problem: Option<Finding>,
}

impl Members {
    /// Puts their programs into the `source`.
    pub fn find(registry: &Registry, source: &mut Source) -> Result<Members, String> {
        let mut members = Members::default();
        for system in source.members() {
            let flags = Campaign { system: Some(system.into()), ..Campaign::default() };
            let alone = Setup::new(registry, None, (&flags, &Selection::default()), Reach::ThisMachine)?;
            let version = alone.version();
            source
                .set_program(system, alone.binary.clone(), version.clone())
                .map_err(|why| why.to_string())?;
            members.versions.extend(version);
            members.notes.extend(alone.version_note().map(|note| format!("{system}: {note}")));
            members.problem = members.problem.or(alone.problem.map(|problem| of_member(system, problem)));
        }
        Ok(members)
    }
}

/// `--binary` cannot say which system it means, so the remedy does not offer it.
fn of_member(system: &str, problem: Finding) -> Finding {
    let remedy = problem.remedy.trim_end_matches(super::OR_BINARY).to_owned();
    Finding { why: format!("{system}: {}", problem.why), remedy, ..problem }
}
