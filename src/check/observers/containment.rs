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
                 or data, create them first, as in `-- sh -c './setup.sh && pytest'`"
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
        let destinations = fields(&notes, NoteKind::Destination, "address");
        if let Some(sentence) = describe(&destinations) {
            let mut warnings = figure::WARNINGS.of(&verdict).unwrap_or_default();
            warnings.push(sentence);
            verdict = verdict.with(figure::WARNINGS, warnings).with(DESTINATIONS, destinations);
        }
        Ok(verdict)
    }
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
