//! Adds to the verdict on an application what its trial has kept it from doing, and which other servers it has used.

use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::command_run::{CommandRun, Phase};
use elenchus_core::fault_log::{self, Noted};
use elenchus_core::figure::{self, Figure};
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Validity, Verdict};

/// The addresses of the servers outside the trial that the application has reached.
pub(crate) const DESTINATIONS: Figure<Vec<String>> = Figure::new("destinations");

const LISTED_MAX: usize = 10;
/// How the addresses of container engines end.
const ENGINES: [&str; 5] = ["/docker.sock", "/docker.raw.sock", "/podman.sock", ":2375", ":2376"];

struct Containment(Box<dyn Checker>);

pub(super) fn around(command: Box<dyn Checker>) -> Box<dyn Checker> {
    Box::new(Containment(command))
}

impl Checker for Containment {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let notes = fault_log::notes(history);
        let destinations = fields(&notes, NoteKind::Destination, "address");
        if let Some(why) = own_containers(&destinations, history) {
            return Ok(Verdict::new(self.name(), Validity::Unknown, why));
        }
        // Whether it then passed or failed, the application did not run as it does for its user.
        if let Some(why) = fields(&notes, NoteKind::StoppedConnection, "why").first() {
            return Ok(Verdict::new(self.name(), Validity::Unknown, why));
        }
        let mut verdict = self.0.check(history, budget)?;
        let has_failed_at_once = CommandRun::all(history)
            .first()
            .is_some_and(|(run, _)| run.phase == Phase::Before && run.failure.is_some());
        if let Some(address) = fields(&notes, NoteKind::Redirected, "address").first()
            && has_failed_at_once
            && verdict.validity == Validity::Unknown
        {
            verdict.why += &format!(
                "; {address} led to the trial's new server, and not to yours. If the tests need their own user, database \
                 or data, create them first, as in `--setup ./setup.sh`"
            );
        }
        if let Some(why) = fields(&notes, NoteKind::CutOutput, "why").into_iter().next() {
            if verdict.validity == Validity::Valid {
                verdict.validity = Validity::Unknown;
                verdict.why = format!("{why}; {}", verdict.why);
            }
            let mut gaps = figure::NOT_SEARCHED.of(&verdict).unwrap_or_default();
            gaps.push(why);
            verdict = verdict.with(figure::NOT_SEARCHED, gaps);
        }
        if let Some(sentence) = describe(&destinations) {
            let mut warnings = figure::WARNINGS.of(&verdict).unwrap_or_default();
            warnings.push(sentence);
            verdict = verdict.with(figure::WARNINGS, warnings).with(DESTINATIONS, destinations);
        }
        Ok(verdict)
    }
}

/// The refusal of tests that start their database in a container instead of using the trial's, if these do.
fn own_containers(destinations: &[String], history: &History) -> Option<String> {
    let engine =
        destinations.iter().find(|address| ENGINES.iter().any(|ending| address.ends_with(ending)))?;
    let runs = CommandRun::all(history);
    if runs.is_empty() || runs.iter().any(|(run, _)| run.requests > 0) {
        return None;
    }
    Some(format!(
        "the tests used the container engine at {engine} and sent nothing to the cluster, so they probably start their \
         own server, as with Testcontainers. No fault can reach that server. Make their fixture start no container if \
         ELENCHUS_TRIAL_DIR is set, and use the variables that `elenchus up` prints instead"
    ))
}

fn fields(notes: &[Noted], kind: NoteKind, name: &str) -> Vec<String> {
    notes.iter().filter(|note| note.is(kind)).filter_map(|note| note.field(name)).map(str::to_owned).collect()
}

/// The sentence that names these destinations, if there are any.
pub(crate) fn describe(destinations: &[String]) -> Option<String> {
    let listed = destinations[..destinations.len().min(LISTED_MAX)].join(", ");
    let rest = match destinations.len() {
        0 => return None,
        1..=LISTED_MAX => String::new(),
        all => format!(" and {} more", all - LISTED_MAX),
    };
    Some(format!(
        "the application also connects to servers outside the trial, and every run repeats that: {listed}{rest}"
    ))
}
