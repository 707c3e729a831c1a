//! Reduces a live trial to a campaign file with a few scheduled faults.
//!
//! A live trial cannot be repeated exactly. Each candidate is therefore a campaign file that runs several
//! times, as `elenchus test` would run it. The runs that select a candidate overestimate how often it
//! reproduces the violation, so the rate of the result is measured in further runs.
//!
//! | module | what it does |
//! |---|---|
//! | `original` | reads the violation and the faults of the trial |
//! | `candidate` | a schedule with a time limit, and smaller versions of it |
//! | `search` | decides which candidates are tried, and how often |
//! | `campaign`, `old_stores` | turn the trial's settings, or else its plan, and a candidate into a campaign file |
//! | `runs` | runs campaign files within the budget, and records the outcomes for resuming |

mod campaign;
mod candidate;
mod old_stores;
mod original;
mod runs;
mod search;

pub(crate) use campaign::Template;
pub(crate) use original::Original;
pub(crate) use runs::{Budget, Runs, Stop, Tally, claim_output};

use crate::files;
use crate::settings::toml_text;
use candidate::Candidate;
use std::path::{Path, PathBuf};

/// The result, in the output directory.
const RESULT: &str = "shrunk.toml";

/// The result of shrinking.
pub(crate) struct Shrunk {
    pub candidate: Candidate,
    /// Its campaign file, unless no run has reproduced the violation.
    pub file: Option<PathBuf>,
    /// Its runs after the search.
    pub measured: Tally,
    /// Whether the budget was enough for the whole search.
    pub is_complete: bool,
}

/// Moves a result that differs from the new `text` aside, since the user may have tuned it.
fn keep_earlier(path: &Path, text: &str) -> std::io::Result<()> {
    if std::fs::read(path).is_ok_and(|earlier| earlier != text.as_bytes()) {
        let mut names = (1..).map(|number| path.with_extension(format!("{number}.toml")));
        let aside = names.find(|name| name.symlink_metadata().is_err()).unwrap_or_default();
        std::fs::rename(path, &aside)?;
        message!("the earlier result is now {}", aside.display());
    }
    Ok(())
}

/// Searches for a small candidate, measures it, and writes its file into `out`.
pub(crate) fn shrink(original: &Original, runs: &mut Runs<'_>, out: &Path) -> Result<Shrunk, String> {
    let found = search::search(original, &mut |candidate, nth, result| runs.search(candidate, nth, result));
    let measured = runs.measure(&found.best);
    let path = out.join(RESULT);
    let file = (found.has_reproduced || measured.reproduced > 0).then(|| path.clone());
    if file.is_some() {
        let version = original.plan.server.as_ref().and_then(|server| server.version.as_ref());
        let mut header =
            vec![format!("{original}: {measured}."), format!("Run it with: elenchus test {RESULT}")];
        header.extend(version.map(|version| format!("Server of the original trial: {version}")));
        let text = toml_text::comments(&header) + "\n" + &runs.template.text(&found.best);
        keep_earlier(&path, &text)
            .and_then(|()| files::write_verbatim(&path, text.as_bytes()))
            .map_err(|e| format!("cannot write {}: {e}", path.display()))?;
    }
    Ok(Shrunk { candidate: found.best, file, measured, is_complete: found.is_complete })
}
