//! Decides isolation levels for rows that are read by predicates (Adya, Liskov & O'Neil 2000, §4.4).
//!
//! A predicate read is a read of each row that it returned. For every other row, it saw a version that does not match.
//! So for each period in which that row matched, the reader precedes the transaction that moved the row in, or follows
//! the one that moved it out. A level holds if these choices can be made without an anomaly that it excludes.
//!
//! | module | contents |
//! |---|---|
//! | `statements` | the recorded steps, as reads and writes of single rows |
//! | `timeouts` | the indeterminate transactions that are taken to have aborted |
//! | `versions` | the order of each row's versions, and the dependencies and choices that follow |
//! | `guess` | choices that are likely to satisfy a level |
//! | `explain` | names and sentences |

mod explain;
mod guess;
mod statements;
#[cfg(test)]
mod tests;
mod timeouts;
mod versions;

pub(super) use statements::Statements;

use super::cycles::{CycleKind, Order};
use super::evidence;
use super::examined::{self, Effort, Examined};
use super::finding::Anomaly;
use super::levels::{LEVELS, Level};
use super::shown::Shown;
use super::steps::Transactions;
use elenchus_core::sorting::OrderBy;
use versions::{Reads, Side, Versions};

/// How many steps are examined in all for the levels that were not requested, which may then stay undecided.
const OTHER_LEVELS_WORK: usize = 100_000;
/// What an examination costs beside its steps.
const EXAMINATION_WORK: usize = 200;
/// How deep the search may recurse. The level is undecided beyond that.
const ASSUMED_MAX: usize = 200;

/// Finds the anomalies of a history of rows, and the levels that hold.
pub(super) fn examine(all: &Transactions<'_>, statements: &Statements, effort: &Effort<'_>) -> Examined {
    let timeouts = timeouts::Timeouts::of(all, statements);
    let mut result = examine_without(all, statements, timeouts.aborted(), effort);
    let is_decided = |result: &Examined| {
        effort.levels.iter().all(|level| result.holds.contains(level) || result.is_ruled_out(level))
    };
    let mut guesses = timeouts.guesses();
    while !is_decided(&result)
        && !effort.budget.is_over()
        && let Some(is_aborted) = guesses.next()
    {
        let mut holds = examine_without(all, statements, is_aborted, effort).holds;

        holds.retain(|level| !result.is_ruled_out(level));
        result.holds.extend(holds);
    }
    result
}

/// The same if these transactions aborted.
fn examine_without(
    all: &Transactions<'_>,
    statements: &Statements,
    is_aborted: Vec<bool>,
    effort: &Effort<'_>,
) -> Examined {
    let trusts_time = all.is_timed && effort.levels.iter().all(|level| level.order == Order::RealTime);
    let versions = Versions::of(all, statements, is_aborted, trusts_time);
    let (assumed, result) = (vec![None; versions.choices.len()], Examined::of(all, Shown::default(), false));
    let mut search = Search { all, versions, effort, assumed, work_left: usize::MAX, result };
    search.result.has_read = search.versions.has_selected;
    if search.examine_certain() {
        return search.result;
    }
    // Guesses are best at the strongest level that holds, and they decide the weaker levels too.
    let mut levels: Vec<&Level> = LEVELS.iter().collect();
    levels.order_by_key(|level| std::cmp::Reverse((level.order, level.cycles, level.is_internal)));
    for &level in effort.levels {
        if let Some(strongest) = levels.iter().find(|it| it.implies(level) && search.is_open(it))
            && search.is_open(level)
        {
            search.try_guess(strongest);
        }
        if let Err(why) = search.decide(level) {
            search.result.gaps.push((Anomaly::Cycle(CycleKind::Writes, Order::None), why));
        }
    }
    search.work_left = if effort.budget.evidence_max.is_zero() { 0 } else { OTHER_LEVELS_WORK };
    levels.into_iter().for_each(|level| drop(search.decide(level)));
    search.result
}

struct Search<'s, 'h> {
    all: &'s Transactions<'h>,
    versions: Versions<'s, 'h>,
    effort: &'s Effort<'s>,
    assumed: Vec<Option<Side>>,
    work_left: usize,
    result: Examined,
}

impl Search<'_, '_> {
    fn is_open(&self, level: &Level) -> bool {
        let can_hold = self.all.is_timed || level.order != Order::RealTime;
        can_hold && !self.result.holds.contains(&level) && !self.result.is_ruled_out(level)
    }

    /// The anomalies that follow from the assumed choices.
    fn with_assumed(&self, reads: Reads, effort: &Effort<'_>) -> Examined {
        examined::examine(self.all, self.versions.shown(&self.assumed, reads, false), effort)
    }

    /// Records the anomalies that need no choice. The result is whether that decides every level.
    fn examine_certain(&mut self) -> bool {
        let whole = self.with_assumed(Reads::All, self.effort);
        let is_complete = self.versions.choices.is_empty() && self.versions.unordered.is_none();
        self.result.holds.extend(whole.holds.iter().filter(|_| is_complete));
        if LEVELS.iter().any(|level| whole.is_ruled_out(level)) {
            // A search shows one cycle of a kind, so items and phantoms would hide each other.
            let is_asked = self.effort.levels.iter().any(|level| whole.is_ruled_out(level));
            let phantoms = (is_asked || self.all.steps.len() < OTHER_LEVELS_WORK).then_some(Reads::Phantoms);
            for reads in phantoms.into_iter().chain([Reads::Items]) {
                let part = self.with_assumed(reads, self.effort);
                self.add_part(part, reads, |_| true);
            }
            if LEVELS.iter().any(|it| !it.allows_phantoms() && whole.is_ruled_out(it) && self.is_open(it)) {
                self.add_part(whole, Reads::All, |_| true);
            }
        }
        !LEVELS.iter().any(|level| self.is_open(level))
    }

    /// Keeps anomalies as the evidence against those levels that they rule out and that `is_proven`.
    fn add_part(&mut self, mut part: Examined, reads: Reads, is_proven: impl Fn(&Level) -> bool) {
        let counts = |level: &&Level| reads == Reads::Items || !level.allows_phantoms();
        let levels =
            LEVELS.iter().filter(counts).filter(|level| is_proven(level) && part.is_ruled_out(level));
        let levels =
            levels.filter(|level| !self.versions.needs_time || level.order == Order::RealTime).collect();
        part.shown.causes.sort_unstable();
        self.result.parts.push((levels, part));
    }

    /// Completes the assumed choices, and records the levels that hold with them.
    fn try_guess(&mut self, level: &'static Level) -> (Vec<Option<Side>>, Examined) {
        let (sides, reads) =
            (guess::sides(self.all, &self.versions, &self.assumed, level), Reads::under(level));
        let effort = Effort { levels: &[level], ..*self.effort };
        let guessed = examined::examine(self.all, self.versions.shown(&sides, reads, true), &effort);
        self.result
            .holds
            .extend(guessed.holds.iter().filter(|it| reads == Reads::All || it.allows_phantoms()));
        (sides, guessed)
    }

    /// An error says why the level stays undecided.
    fn decide(&mut self, level: &'static Level) -> Result<(), String> {
        if self.is_open(level)
            && let Some(mut case) = self.refute(level, 0)?
        {
            // The other anomalies of this case need not occur in the other cases.
            case.cycles.retain(|(anomaly, _)| level.excludes(*anomaly));
            case.shown.findings.0.retain(|anomaly, _| level.excludes(*anomaly));
            case.cycles.iter_mut().for_each(|(_, proof)| proof.is_one_case = true);
            self.add_part(case, Reads::under(level), |other| other.implies(level));
        }
        Ok(())
    }

    /// The anomalies of the likeliest case, if the level is violated however the open choices are made.
    fn refute(&mut self, level: &'static Level, depth: usize) -> Result<Option<Examined>, String> {
        const SEARCH: &str = "the search for the versions that predicate reads saw reached";
        self.work_left = self.work_left.saturating_sub(self.all.steps.len() + EXAMINATION_WORK);
        if self.work_left == 0 || self.effort.budget.is_over() {
            return Err(format!("{SEARCH} the time limit (--check-timeout)"));
        } else if depth > ASSUMED_MAX {
            return Err(format!("{SEARCH} its limit of {ASSUMED_MAX} assumptions (ASSUMED_MAX)"));
        }
        let case = self.with_assumed(Reads::under(level), &Effort { levels: &[level], ..*self.effort });
        if let Some(case) = Some(case).filter(|case| case.is_ruled_out(level)) {
            return Ok(Some(case));
        }
        let Some((choice, side)) = self.suspect(level)? else { return Ok(None) };
        let mut cases = Vec::new();
        for side in [side.opposite(), side] {
            self.assumed[choice] = Some(side);
            cases.push(self.refute(level, depth + 1));
            self.assumed[choice] = None;
            if !matches!(cases.last(), Some(Ok(Some(_)))) {
                break;
            }
        }
        cases.pop().expect("one side was tried")
    }

    /// A guess that may be why the level is violated; `None` if it holds.
    fn suspect(&mut self, level: &'static Level) -> Result<Option<(usize, Side)>, String> {
        let (sides, guessed) = self.try_guess(level);
        if guessed.holds.contains(&level) {
            return Ok(None);
        } else if !guessed.is_ruled_out(level) {
            return Err(guessed.why_undecided(level).to_owned());
        }
        let evidence = evidence::select(self.all, &guessed, &[level]);
        let involved = evidence.first().map(|first| first.transactions(self.all)).unwrap_or_default();
        let open = sides.into_iter().enumerate().filter(|(choice, _)| self.assumed[*choice].is_none());
        let open = open.filter_map(|(choice, side)| Some((choice, side?)));
        let ends_involved = |&(choice, side): &(usize, Side)| {
            let edge = self.versions.edge(self.versions.choices[choice].cause(side));
            [edge.from, edge.to].iter().filter(|end| involved.binary_search(end).is_ok()).count()
        };
        match (open.max_by_key(ends_involved), self.versions.unordered) {
            (Some(best), unordered) if unordered.is_none() || ends_involved(&best) == 2 => Ok(Some(best)),
            (_, key) => Err(format!(
                "it depends on the order of the writes to a row, such as key {}; write unique values, and record the \
                 value that each write replaced, as in [:update key [old new]]",
                self.all.keys[key.unwrap_or(0) as usize].1
            )),
        }
    }
}
