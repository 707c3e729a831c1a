//! Reduces a live trial to a campaign file with a few scheduled faults, and says what causes its violation.
//!
//! A live trial cannot be repeated exactly. Each candidate is therefore a campaign file that runs several
//! times, as `elenchus test` would run it. The runs that select a candidate overestimate how often it
//! reproduces the violation, so the rate of the result is measured in further runs.
//!
//! | module | what it does |
//! |---|---|
//! | `original` | reads the violation and the faults of the trial |
//! | `candidate` | a schedule with a time limit, and smaller versions of it |
//! | `milder` | the plain restart that may do instead of a fault |
//! | `search` | decides which candidates are tried, and how often |
//! | `campaign`, `old_stores` | turn the trial's settings, or else its plan, and a candidate into a campaign file |
//! | `reductions` | the settings that a candidate can do without |
//! | `investigation`, `experiment` | chooses the next run within the budget; carries it out |
//! | `runs` | records the outcomes for resuming |
//! | `needs` | decides whether the runs establish a fault as the cause |
//! | `conclusion` | names the cause, its symptoms, and the log lines that go with it |

mod campaign;
mod candidate;
mod conclusion;
mod experiment;
mod investigation;
mod milder;
mod needs;
mod old_stores;
mod original;
mod reached_points;
mod reductions;
mod runs;
mod search;

pub(crate) use experiment::{Experiment, Finished};
pub(crate) use investigation::{Budget, Investigation};
pub(crate) use original::Original;
pub(crate) use runs::{Tally, claim_output};
pub(crate) use search::Goal;

use crate::check::report;
use crate::check::report::cause::{CAUSE, Cause};
use crate::files::{self, file};
use crate::plan::TrialSpec;
use crate::settings::measured::checksum;
use crate::settings::toml_text;
use candidate::Candidate;
use serde_json::json;
use std::path::{Path, PathBuf};

/// The result, in the output directory.
pub(crate) const RESULT: &str = "shrunk.toml";

/// The result of shrinking.
pub(crate) struct Shrunk {
    pub candidate: Candidate,
    /// Its campaign file, unless no run has reproduced the violation.
    pub file: Option<PathBuf>,
    /// Its runs after the search.
    pub measured: Tally,
    pub cause: Cause,
}

/// What a trial runs on, if that belongs to the user, so that experiments need permission.
pub(crate) fn shared_cluster(plan: &TrialSpec) -> Option<&'static str> {
    if plan.cluster.as_ref().is_some_and(|cluster| cluster.has_units()) {
        return Some("systemd units");
    }
    plan.testbed().can().shared.then_some("an external cluster")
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

/// Writes the best candidate so far and the cause into the investigation's directory, and the cause into the reports.
pub(crate) fn conclude(investigation: &Investigation) -> Result<Shrunk, String> {
    let found = investigation.found();
    let measured = investigation.measured(&found.best);
    let cause = conclusion::of(investigation, &found);
    let out = &investigation.out;
    let unwritable = |name: &str, error| format!("cannot write {}: {error}", out.join(name).display());
    let file = (found.has_reproduced || measured.reproduced > 0).then(|| out.join(RESULT));
    if let Some(path) = &file {
        let text = result(investigation, &found.best, &measured);
        let written = keep_earlier(path, &text).and_then(|()| files::write_verbatim(path, text.as_bytes()));
        written.map_err(|error| unwritable(RESULT, error))?;
    }
    files::write_json(&out.join(CAUSE), &cause).map_err(|error| unwritable(CAUSE, error))?;
    let trial = if out.ends_with(file::SHRUNK) { out.parent() } else { None };
    for directory in trial.into_iter().chain(measured.example.as_deref()).filter(|it| files::is_trial(it)) {
        // The earlier report stays, which only lacks the cause.
        let _ = report::build(directory);
    }
    Ok(Shrunk { candidate: found.best, file, measured, cause })
}

/// The server's program, if `--binary` can take its place. In a container, the image decides.
fn replaceable_program(plan: &TrialSpec) -> Option<&String> {
    if plan.testbed().is_in_docker() { None } else { plan.server.as_ref()?.binary.as_ref() }
}

/// The campaign file of the best candidate.
fn result(investigation: &Investigation, best: &Candidate, measured: &Tally) -> String {
    let original = &investigation.original;
    let version = original.plan.server.as_ref().and_then(|server| server.version.as_ref());
    let mut header = vec![format!("{original}: {measured}."), format!("Run it with: elenchus test {RESULT}")];
    let campaign = investigation.template.text(best);
    let mut about = String::new();
    if measured.reproduced > 0 {
        header.push(format!("Find out whether it is fixed with: elenchus retest {RESULT}"));
        let keys = json!({ "about": {
            "reproduced": measured.reproduced,
            "runs": measured.runs,
            "finding": original.leading_signature,
            "checksum": checksum(&campaign),
            "program": replaceable_program(&original.plan).map(|path| [path]),
        }});
        about = toml_text::table("", keys.as_object().into_iter().flatten());
    }
    header.extend(version.map(|version| format!("Server of the original trial: {version}")));
    toml_text::comments(&header) + "\n" + &campaign + &about
}
