//! Runs a doubtful trial again before its result is recorded, and stores the outcome in its directory.

use super::Deadline;
use super::lateness::{Lateness, PATIENCE, Patience};
use crate::campaigns::examine::{Examined, Neighbours, Trial};
use crate::check::checks::audit::RESTART;
use crate::check::confirmation::{Confirmation, Outcome};
use crate::check::judge;
use crate::files;
use crate::settings::quantity::Span;
use crate::store::remove::{Part, remove};
use crate::store::results::{Ending, Row};
use crate::terminal;
use elenchus_checkers::{progress, recovery};
use elenchus_core::command_run::COMMAND;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// After so many suspects with one signature have not recurred, the others are not repeated.
const ATTEMPTS_MAX: usize = 3;

/// How a doubtful trial runs again.
pub(crate) enum Method {
    Alone,
    /// Its command is paused after the fault, to tell late work from lost work.
    WithPatience(Box<Patience>),
}

impl Method {
    /// The method for a result that its neighbours may have caused. Each confirmation leaves the machine half idle, so
    /// one that is among the `earlier` results stands.
    pub fn against_neighbours<'r>(
        examined: &Examined,
        mut earlier: impl Iterator<Item = &'r Row>,
    ) -> Option<Method> {
        let Examined { row, neighbours, .. } = examined;
        let is_same = |known: &Row| known.end != Ending::Valid && known.signature() == row.signature();
        let is_doubtful = match neighbours {
            Neighbours::None => false,
            Neighbours::Sharing if row.end != Ending::Valid => true,
            Neighbours::Busy | Neighbours::Sharing => may_be_load(row) && !earlier.any(is_same),
        };
        is_doubtful.then_some(Method::Alone)
    }
}

/// Whether a lack of CPU time could explain the result. It cannot explain a wrong answer.
fn may_be_load(row: &Row) -> bool {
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

/// The results that can be recorded now.
type Settled<P> = Vec<(P, Examined)>;
/// [`super::Series::doubt`].
type Doubt<'d, P> = &'d dyn Fn(&P, &Examined) -> Option<Method>;

/// The first run of a doubtful trial.
struct Case {
    first: Examined,
    method: Method,
    /// It has failed alike when its workers were given so much more time.
    failed_with_patience: Option<Span>,
}

/// A case that waits for its repetition.
pub(super) struct Suspect<P> {
    purpose: P,
    case: Case,
}

/// A case whose trial is running again.
pub(super) struct Repetition {
    case: Case,
    evidence: Aside,
}

impl<P> Suspect<P> {
    pub fn repeat(self) -> (Trial, P, Repetition) {
        let Suspect { purpose, case } = self;
        let mut trial = case.first.trial.again();
        if let Method::WithPatience(patience) = &case.method {
            trial.plan = patience.plan.clone();
        }
        let evidence = Aside::of(&trial.directory);
        (trial, purpose, Repetition { case, evidence })
    }

    fn conclude(self, outcome: Outcome) -> (P, Examined) {
        (self.purpose, self.case.conclude(outcome))
    }
}

impl Repetition {
    pub fn must_be_alone(&self) -> bool {
        self.case.must_be_alone()
    }
}

impl Case {
    fn must_be_alone(&self) -> bool {
        matches!(self.method, Method::Alone)
    }

    fn is_violation(&self) -> bool {
        self.first.row.end == Ending::Invalid
    }

    fn signatures(&self) -> BTreeSet<String> {
        self.first.row.signatures()
    }

    /// Stores the outcome with the trial, and changes its verdicts, its report and its row alike.
    fn conclude(self, outcome: Outcome) -> Examined {
        let Case { mut first, failed_with_patience, .. } = self;
        let confirmation = Confirmation::new(outcome, failed_with_patience);
        let Examined { trial, row, verdicts, .. } = &mut first;
        if let Ok(verdicts) = verdicts
            && let Err(why) = judge::add_confirmation(&trial.directory, verdicts, confirmation)
        {
            message!("elenchus: cannot store the confirmation in {}: {why}", trial.directory.display());
        }
        row.confirm(confirmation);
        first.is_doubted = confirmation.doubt().is_some();
        first
    }
}

/// Those that wait for their repetition.
pub(super) struct Suspects<P> {
    waiting: Vec<Suspect<P>>,
    /// The signatures of those that are running alone.
    in_progress: BTreeSet<BTreeSet<String>>,
    failed_attempts: BTreeMap<BTreeSet<String>, usize>,
}

impl<P> Default for Suspects<P> {
    fn default() -> Suspects<P> {
        Suspects { waiting: Vec::new(), in_progress: BTreeSet::new(), failed_attempts: BTreeMap::new() }
    }
}

impl<P> Suspects<P> {
    /// Holds back the result of a trial's first run if its series doubts it.
    pub fn admit(&mut self, purpose: P, first: Examined, doubt: Doubt<'_, P>) -> Settled<P> {
        match doubt(&purpose, &first) {
            None => vec![(purpose, first)],
            Some(method) => self.add(purpose, Case { first, method, failed_with_patience: None }),
        }
    }

    fn add(&mut self, purpose: P, mut case: Case) -> Settled<P> {
        let is_like =
            |other: &Suspect<P>| other.case.must_be_alone() && other.case.signatures() == case.signatures();
        let has_like = self.waiting.iter().any(is_like) || self.in_progress.contains(&case.signatures());
        if case.is_violation() && has_like {
            // One repetition settles both.
            case.method = Method::Alone;
        } else if case.is_violation() && case.must_be_alone() {
            let why = terminal::in_line(&case.first.row.why);
            message!("possible violation, which a trial on its own must confirm: {why}");
        }
        self.waiting.push(Suspect { purpose, case });
        Vec::new()
    }

    pub fn has_any_to_run_alone(&self) -> bool {
        self.waiting.iter().any(|suspect| self.is_due_alone(suspect))
    }

    /// A repetition in progress may settle it.
    fn is_due_alone(&self, suspect: &Suspect<P>) -> bool {
        suspect.case.must_be_alone() && !self.in_progress.contains(&suspect.case.signatures())
    }

    /// One with a single fault is easier to understand. One whose fault has no duration depends less on timing, and
    /// so does one at a worker's call: a server that stops at the command's call finds the workers in any state.
    pub fn take_to_run_alone(&mut self) -> Option<Suspect<P>> {
        let cost = |row: &Row| {
            let faults = row.sweep.as_ref().map_or(&[][..], |swept| &swept.faults);
            let is_slow = faults.iter().any(|fault| fault.action.is_slow());
            let is_unaimed =
                faults.iter().any(|fault| fault.action.stops_server() && fault.caller == COMMAND);
            (faults.len(), is_slow, is_unaimed, row.trial)
        };
        let eligible = self.waiting.iter().enumerate().filter(|(_, suspect)| self.is_due_alone(suspect));
        let (position, _) = eligible.min_by_key(|(_, suspect)| cost(&suspect.case.first.row))?;
        let suspect = self.waiting.remove(position);
        self.in_progress.insert(suspect.case.signatures());
        Some(suspect)
    }

    /// One whose command is to be paused, if there is enough time for that.
    pub fn take_to_wait_for(&mut self, deadline: Option<Deadline>) -> Option<Suspect<P>> {
        if deadline.is_some_and(|deadline| !deadline.leaves(PATIENCE)) {
            return None;
        }
        let position = self.waiting.iter().position(|suspect| !suspect.case.must_be_alone())?;
        let suspect = self.waiting.remove(position);
        message!(
            "a test has waited in vain; to tell late work from lost work, trial {} runs again and waits {}",
            suspect.case.first.row.trial,
            Span(PATIENCE)
        );
        Some(suspect)
    }

    /// Takes back a case whose repetition was cut off.
    pub fn put_back(&mut self, purpose: P, Repetition { case, evidence }: Repetition) -> Settled<P> {
        evidence.restore();
        self.waiting.push(Suspect { purpose, case });
        Vec::new()
    }

    /// Decides a case, now that its trial has run `again`.
    pub fn settle(
        &mut self,
        purpose: P,
        repetition: Repetition,
        mut again: Examined,
        doubt: Doubt<'_, P>,
    ) -> Settled<P> {
        let Repetition { mut case, evidence } = repetition;
        if case.must_be_alone() {
            self.in_progress.remove(&case.signatures());
        }
        let has_recurred = case.first.row.recurs_in(&again.row);
        let lateness = match &case.method {
            Method::Alone => None,
            Method::WithPatience(patience) => Some(patience.judge(&case.first.row, &again.row)),
        };
        let is_replaced = match lateness {
            Some(lateness) => lateness == Lateness::Passed,
            None if !case.is_violation() => true,
            // Another violation that needs no confirmation says more than one that has not recurred.
            None => again.row.end == Ending::Invalid && !has_recurred && doubt(&purpose, &again).is_none(),
        };
        if is_replaced {
            evidence.discard();
            if lateness.is_some() {
                again.row.note_lateness();
            }
            return vec![(purpose, again)];
        }
        evidence.restore();
        match lateness {
            None => self.after_running_alone(Suspect { purpose, case }, has_recurred),
            Some(Lateness::Doubtful(outcome)) => vec![(purpose, case.conclude(outcome))],
            Some(Lateness::Lost | Lateness::Passed) if !case.is_violation() => vec![(purpose, case.first)],
            Some(Lateness::Lost | Lateness::Passed) => {
                case.failed_with_patience = has_recurred.then_some(Span(PATIENCE));
                case.method = Method::Alone;
                match doubt(&purpose, &case.first) {
                    Some(_) => self.add(purpose, case),
                    None => vec![(purpose, case.conclude(Outcome::Known))],
                }
            }
        }
    }

    /// Its repetition also settles the suspects with the same signatures.
    fn after_running_alone(&mut self, suspect: Suspect<P>, has_recurred: bool) -> Settled<P> {
        let own = suspect.case.signatures();
        let attempts = self.failed_attempts.entry(own.clone()).or_default();
        *attempts += usize::from(!has_recurred);
        let (outcome, of_others) = match has_recurred {
            true => (Outcome::Recurred, Some(Outcome::Known)),
            false => (Outcome::NotRecurred, (*attempts >= ATTEMPTS_MAX).then_some(Outcome::NotRecurred)),
        };
        let mut settled = vec![suspect.conclude(outcome)];
        if let Some(outcome) = of_others {
            let is_like =
                |other: &mut Suspect<P>| other.case.is_violation() && other.case.signatures() == own;
            settled.extend(self.waiting.extract_if(.., is_like).map(|other| other.conclude(outcome)));
        }
        settled
    }

    /// The results of those that will not run again. A trial that may have failed only from the load has none.
    pub fn give_up(&mut self) -> Settled<P> {
        let result = |suspect: Suspect<P>| match suspect.case.first.row.end {
            Ending::Valid => Some((suspect.purpose, suspect.case.first)),
            Ending::Unknown | Ending::Broken if suspect.case.must_be_alone() => None,
            _ => Some(suspect.conclude(Outcome::Unfinished)),
        };
        self.waiting.drain(..).filter_map(result).collect()
    }
}

/// The directory of a trial's first run, which is kept beside that of its next one.
struct Aside {
    folder: PathBuf,
    path: PathBuf,
    is_moved: bool,
}

impl Aside {
    fn of(folder: &Path) -> Aside {
        let path = files::first_run(folder);
        let is_moved = remove(&path, Part::Whole).is_ok() && fs::rename(folder, &path).is_ok();
        Aside { folder: folder.into(), path, is_moved }
    }

    fn discard(self) {
        if self.is_moved {
            let _ = remove(&self.path, Part::Whole);
        }
    }

    /// Puts it in the place of the later run's directory.
    fn restore(self) {
        let Aside { folder, path, is_moved } = self;
        if is_moved && (remove(&folder, Part::Whole).is_err() || fs::rename(&path, &folder).is_err()) {
            message!("elenchus: the first run of {} is in {}", folder.display(), path.display());
        }
    }
}

#[cfg(test)]
mod tests;
