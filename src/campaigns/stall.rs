//! Confirms a result that other trials on this machine may have caused, by running its trial again alone.

use crate::check::checks::audit::RESTART;
use crate::store::remove::{Part, remove};
use crate::store::results::{Ending, Row};
use elenchus_checkers::{progress, recovery};
use std::fs;
use std::path::{Path, PathBuf};

/// The directory of a trial's first run, which is kept beside that of its next one.
pub(super) struct Aside {
    folder: PathBuf,
    path: PathBuf,
    is_moved: bool,
}

impl Aside {
    pub fn of(folder: &Path) -> Aside {
        let path = PathBuf::from(format!("{}.unconfirmed", folder.display()));
        let is_moved = remove(&path, Part::Whole).is_ok() && fs::rename(folder, &path).is_ok();
        Aside { folder: folder.into(), path, is_moved }
    }

    pub fn discard(self) {
        if self.is_moved {
            let _ = remove(&self.path, Part::Whole);
        }
    }

    /// Puts it in the place of the later run's directory.
    pub fn restore(self) {
        let Aside { folder, path, is_moved } = self;
        if is_moved && (remove(&folder, Part::Whole).is_err() || fs::rename(&path, &folder).is_err()) {
            message!("elenchus: the first run of {} is in {}", folder.display(), path.display());
        }
    }
}

/// Whether a lack of CPU time could explain the result. It cannot explain a wrong answer.
pub(super) fn may_be_load(row: &Row) -> bool {
    match row.end {
        Ending::Valid => row.has_stall,
        Ending::Unknown => false,
        Ending::Broken => true,
        Ending::Invalid if row.has_node_down => false,
        Ending::Invalid => {
            row.found.iter().all(|found| [progress::NAME, recovery::NAME, RESTART].contains(&&*found.checker))
        }
    }
}

/// The result of the trial in `folder`, given its `first` one. `run` runs it again in that directory.
pub(super) fn confirm(first: Row, folder: &Path, run: impl FnOnce() -> Row) -> Row {
    if first.end != Ending::Invalid {
        return run();
    }
    // A real stall need not happen twice, so its evidence is kept until it has.
    let aside = Aside::of(folder);
    if aside.is_moved {
        let second = run();
        if second.end == Ending::Invalid {
            aside.discard();
            return second;
        }
        aside.restore();
    }
    let why = format!("seen beside other trials, but not confirmed alone: {}", first.why);
    Row { end: Ending::Unknown, why, ..first }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_slowness_explains_is_run_again() {
        for (found, expected) in [
            (&["progress/stall"][..], true),
            (&["progress/stall", "recovery/no-recovery"], true),
            (&["linearizability/stale-read", "recovery/no-recovery"], false),
        ] {
            assert_eq!(may_be_load(&Row::example(Ending::Invalid, found)), expected, "{found:?}");
        }
        assert!(!may_be_load(&Row {
            has_node_down: true,
            ..Row::example(Ending::Invalid, &["recovery/no-recovery"])
        }));
        assert!(!may_be_load(&Row::example(Ending::Valid, &[])));
    }

    #[test]
    fn a_stall_that_does_not_recur_is_unknown_and_keeps_its_evidence() {
        for (alone, end, kept) in
            [(Ending::Valid, Ending::Unknown, "first"), (Ending::Invalid, Ending::Invalid, "second")]
        {
            let campaign = tempfile::tempdir().unwrap();
            let folder = campaign.path().join("trial");
            let run = |end, log| {
                fs::create_dir(&folder).unwrap();
                fs::write(folder.join("plan.json"), r#"{"workload": "set", "seed": 1, "again": ""}"#)
                    .unwrap();
                fs::write(folder.join("setup.log"), log).unwrap();
                Row::example(end, &["progress/stall"])
            };
            assert_eq!(confirm(run(Ending::Invalid, "first"), &folder, || run(alone, "second")).end, end);
            assert_eq!(fs::read_to_string(folder.join("setup.log")).unwrap(), kept);
            assert_eq!(fs::read_dir(campaign.path()).unwrap().count(), 1);
        }
    }
}
